//! The table of frameworks.

use std::ops::Deref;

use askama::Template;
use model::batch::Progress;

use crate::FrameworkView;
use crate::cell::Cell;
use crate::format::{amount, megabytes};
use crate::links::TO_SCHEDULER;
use crate::pages::since;
use crate::table::{Column, Frame, Key, Listing, Query, Table, any_contains};
use crate::tasks::or_id;

/// A framework in the list.
#[derive(Debug, Clone)]
pub struct FrameworkRow {
    /// Framework ID.
    pub id: String,
    /// Name of the framework.
    pub name: String,
    /// URL of the framework's own web page, if it has one.
    pub url: Option<String>,
    /// User that runs its tasks.
    pub user: String,
    /// Roles of the framework.
    pub roles: String,
    /// State, such as `active`.
    pub state: &'static str,
    /// Number of active tasks.
    pub tasks: usize,
    /// Allocated CPUs.
    pub cpus: f64,
    /// Allocated memory in MB.
    pub mem: f64,
    /// Time of the subscription.
    pub registered: f64,
}

/// A framework in the list, which may be a batch.
#[derive(Debug, Clone)]
pub struct ListedFramework {
    /// All that the list shows of any framework.
    pub row: FrameworkRow,
    /// The numbers of a batch's commands.
    pub progress: Option<Progress>,
}

/// The page of a batch.
#[derive(Debug, Clone, Template)]
#[template(path = "batch.html")]
pub struct BatchView {
    /// All that the page of any framework shows.
    pub framework: FrameworkView,
    /// The numbers of its commands.
    pub progress: Progress,
}

impl From<FrameworkRow> for ListedFramework {
    fn from(row: FrameworkRow) -> Self {
        Self {
            row,
            progress: None,
        }
    }
}

/// The template extends that of a framework, and so reads its fields.
impl Deref for BatchView {
    type Target = FrameworkView;

    fn deref(&self) -> &FrameworkView {
        &self.framework
    }
}

/// Returns whether a framework says that it is a `mesos-scheduler`, whatever its name is.
pub fn is_scheduler(framework: &messages::v1::FrameworkInfo) -> bool {
    let mut labels = framework.labels.iter().flat_map(|it| &it.labels);
    labels.any(|it| it.key == "scheduler" && it.value() == "mesos-scheduler")
}

impl FrameworkRow {
    /// Returns the framework's URL if it is HTTP or HTTPS. Other schemes could run scripts.
    pub fn link(&self) -> Option<&str> {
        self.url
            .as_deref()
            .filter(|url| url.starts_with("http://") || url.starts_with("https://"))
    }

    /// Returns the address of its page: its URL, or the master's redirect to a scheduler. `root` is the master's.
    pub fn href(&self, root: &str) -> Option<String> {
        let redirect = self
            .url
            .as_ref()
            .filter(|url| url.starts_with(TO_SCHEDULER));
        (redirect.map(|path| format!("{root}{path}"))).or_else(|| self.link().map(str::to_owned))
    }
}

/// Returns the part of a table of frameworks that a query asks for.
pub fn framework_table(
    frameworks: impl Iterator<Item = impl Into<ListedFramework>>,
    query: &Query,
    frame: &Frame<'_>,
) -> Table {
    listing().table(frameworks.map(Into::into), query, frame)
}

/// Returns the same for schedulers, whose names lead to their own pages.
pub fn scheduler_table(
    schedulers: impl Iterator<Item = FrameworkRow>,
    query: &Query,
    frame: &Frame<'_>,
) -> Table {
    let mut listing = listing();
    listing.noun = "schedulers";
    if let Some(name) = listing.columns.first_mut() {
        name.title = "Scheduler";
        name.cell = |it, frame| {
            Cell::link(
                or_id(&it.row.name, &it.row.id),
                it.row.href(frame.root.unwrap_or_default()),
            )
        };
    }
    listing.table(schedulers.map(Into::into), query, frame)
}

fn listing() -> Listing<ListedFramework> {
    Listing {
        noun: "frameworks",
        columns: columns(),
        default_sort: "tasks",
        state: |it| it.row.state,
        groups: &[("registered", |state| state != "completed")],
        is_found: |it, search| any_contains(&[&it.row.id, &it.row.name], search),
    }
}

fn columns() -> Vec<Column<ListedFramework>> {
    vec![
        Column {
            name: "name",
            title: "Framework",
            class: "name",
            key: |it| Key::Text(&it.row.name),
            cell: |it, frame| Cell {
                tooltip: it.row.id.clone(),
                external: it.row.href(frame.root.unwrap_or_default()),
                ..Cell::link(
                    or_id(&it.row.name, &it.row.id),
                    frame.link("framework", &[&it.row.id]),
                )
            },
        },
        Column {
            name: "state",
            title: "State",
            class: "",
            key: |it| Key::Text(it.row.state),
            cell: |it, _| match it.progress {
                Some(progress) => Cell::state(it.row.state).with_note(progress),
                None => Cell::state(it.row.state),
            },
        },
        Column {
            name: "user",
            title: "User",
            class: "name extra",
            key: |it| Key::Text(&it.row.user),
            cell: |it, _| Cell::text(&it.row.user),
        },
        Column {
            name: "roles",
            title: "Roles",
            class: "name extra",
            key: |it| Key::Text(&it.row.roles),
            cell: |it, _| Cell::text(&it.row.roles),
        },
        Column {
            name: "tasks",
            title: "Tasks",
            class: "n",
            key: |it| Key::Number(Some(it.row.tasks as f64)),
            cell: |it, frame| {
                let page = frame.link("framework", &[&it.row.id]);
                Cell::link(it.row.tasks, page.map(|page| page + "?state=active#tasks"))
            },
        },
        Column {
            name: "cpu",
            title: "CPUs allocated",
            class: "n extra",
            key: |it| Key::Number(Some(it.row.cpus)),
            cell: |it, _| Cell::text(amount(it.row.cpus)),
        },
        Column {
            name: "mem",
            title: "Memory allocated",
            class: "n",
            key: |it| Key::Number(Some(it.row.mem)),
            cell: |it, _| Cell::text(megabytes(it.row.mem)),
        },
        Column {
            name: "since",
            title: "Since",
            class: "n extra",
            key: |it| Key::Number(Some(it.row.registered)),
            cell: |it, frame| Cell::age(Some(it.row.registered), frame),
        },
    ]
}
