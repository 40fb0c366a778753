//! The table of frameworks.

use crate::cell::Cell;
use crate::format::{amount, megabytes};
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
}

/// Returns the part of a table of frameworks that a query asks for.
pub fn framework_table(
    frameworks: impl Iterator<Item = FrameworkRow>,
    query: &Query,
    frame: &Frame<'_>,
) -> Table {
    listing().table(frameworks, query, frame)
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
        name.cell = |it, _| Cell::link(or_id(&it.name, &it.id), it.link().map(str::to_owned));
    }
    listing.table(schedulers, query, frame)
}

fn listing() -> Listing<FrameworkRow> {
    Listing {
        noun: "frameworks",
        columns: columns(),
        default_sort: "tasks",
        state: |it| it.state,
        groups: &[("registered", |state| state != "completed")],
        is_found: |it, search| any_contains(&[&it.id, &it.name], search),
    }
}

fn columns() -> Vec<Column<FrameworkRow>> {
    vec![
        Column {
            name: "name",
            title: "Framework",
            class: "name",
            key: |it| Key::Text(&it.name),
            cell: |it, frame| Cell {
                tooltip: it.id.clone(),
                external: it.link().map(str::to_owned),
                ..Cell::link(or_id(&it.name, &it.id), frame.link("framework", &[&it.id]))
            },
        },
        Column {
            name: "state",
            title: "State",
            class: "",
            key: |it| Key::Text(it.state),
            cell: |it, _| Cell::state(it.state),
        },
        Column {
            name: "user",
            title: "User",
            class: "name extra",
            key: |it| Key::Text(&it.user),
            cell: |it, _| Cell::text(&it.user),
        },
        Column {
            name: "roles",
            title: "Roles",
            class: "name extra",
            key: |it| Key::Text(&it.roles),
            cell: |it, _| Cell::text(&it.roles),
        },
        Column {
            name: "tasks",
            title: "Tasks",
            class: "n",
            key: |it| Key::Number(Some(it.tasks as f64)),
            cell: |it, frame| {
                let page = frame.link("framework", &[&it.id]);
                Cell::link(it.tasks, page.map(|page| page + "?state=active#tasks"))
            },
        },
        Column {
            name: "cpu",
            title: "CPUs allocated",
            class: "n extra",
            key: |it| Key::Number(Some(it.cpus)),
            cell: |it, _| Cell::text(amount(it.cpus)),
        },
        Column {
            name: "mem",
            title: "Memory allocated",
            class: "n",
            key: |it| Key::Number(Some(it.mem)),
            cell: |it, _| Cell::text(megabytes(it.mem)),
        },
        Column {
            name: "since",
            title: "Since",
            class: "n extra",
            key: |it| Key::Number(Some(it.registered)),
            cell: |it, frame| Cell::age(Some(it.registered), frame),
        },
    ]
}
