//! The table of deployments. Those in progress come first, and then the latest.

use scheduler_core::state::{ActionKind, Deployment, Outcome};
use webui::{Button, Cell, Column, Key, Listing, Query, Table, any_contains};

use super::{Visit, ago, seconds};

/// Maximum number of services that a row names.
const MAX_NAMES: usize = 6;

struct Row<'a> {
    visit: &'a Visit<'a>,
    deployment: &'a Deployment,
}

impl Row<'_> {
    fn word(&self) -> &'static str {
        match &self.deployment.end {
            None => "in_progress",
            Some((_, Outcome::Succeeded)) => "succeeded",
            Some((_, Outcome::Cancelled)) => "cancelled",
            Some((_, Outcome::Failed { .. })) => "failed",
        }
    }

    fn state(&self) -> Cell {
        let Deployment {
            steps, step, end, ..
        } = self.deployment;
        Cell::state(self.word()).with_note(match end {
            None if steps.len() > 1 => format!("step {} of {}", step + 1, steps.len()),
            Some((
                _,
                Outcome::Failed {
                    reason,
                    reverted_by: Some(_),
                },
            )) => {
                format!("{}. It was reverted.", reason.trim_end_matches('.'))
            }
            Some((_, Outcome::Failed { reason, .. })) => reason.clone(),
            _ if self.deployment.reverts.is_some() => "undoes an earlier one".to_owned(),
            _ if self
                .deployment
                .actions()
                .all(|it| it.kind == ActionKind::Stop) =>
            {
                "a removal".to_owned()
            }
            _ => String::new(),
        })
    }

    fn services(&self) -> Cell {
        let mut names = self.deployment.actions().map(|it| &it.name);
        let mut links =
            (names.by_ref().take(MAX_NAMES)).map(|it| (it.to_string(), self.visit.link(it)));
        let (first, href) = links.next().unzip();
        let cell = Cell {
            links: links.collect(),
            ..Cell::link(first.unwrap_or_default(), href)
        };
        match names.count() {
            0 => cell,
            more => cell.with_note(format!("and {more} more")),
        }
    }

    /// Returns its author. A deployment from an earlier release has that of its versions, while one of them is kept.
    fn author(&self) -> &str {
        let workloads = &self.visit.call.state.workloads;
        let author = self.deployment.actions().find_map(|it| {
            let revisions = &workloads.get(&it.name)?.revisions;
            revisions.get(&self.deployment.version)?.author.as_deref()
        });
        let reverts = self.deployment.reverts.as_ref();
        let author = self.deployment.author.as_deref().or(author);
        author.or(reverts.map(|_| "the scheduler")).unwrap_or("–")
    }

    fn took(&self) -> f64 {
        let end = self.deployment.end.as_ref();
        let end = end.map_or(self.visit.call.now, |(time, _)| *time);
        end.since(self.deployment.version).as_secs_f64()
    }

    fn undo(&self) -> Option<Button> {
        let mut actions = self.deployment.actions();
        let may_undo = actions.all(|it| self.visit.may_change(&it.name));
        (self.deployment.end.is_none() && may_undo).then(|| Button {
            label: "Undo",
            method: "DELETE",
            path: format!("v2/deployments/{}", self.deployment.id),
            question: "Cancel this deployment? Its services return to their earlier versions, and new ones are removed.".to_owned(),
            ..Button::default()
        })
    }
}

pub(super) fn table(query: &Query, visit: &Visit<'_>) -> Table {
    let state = visit.call.state;
    let all = state.deployments.values().chain(&state.past_deployments);
    let rows = all.filter(|it| !it.steps.is_empty());
    let listing: Listing<Row<'_>> = Listing {
        noun: "deployments",
        columns: columns(),
        default_sort: "state",
        state: |it| it.word(),
        groups: &[],
        is_found: |it, search| {
            let mut actions = it.deployment.actions();
            actions.any(|it| any_contains(&[&format!("/{}", it.name)], search))
                || any_contains(&[it.deployment.id.as_str()], search)
        },
    };
    let rows = rows.map(|deployment| Row { visit, deployment });
    listing.table(rows, query, &visit.frame())
}

fn columns<'a>() -> Vec<Column<Row<'a>>> {
    vec![
        Column {
            name: "services",
            title: "Services",
            class: "wrap",
            key: |it| {
                Key::Path(
                    it.deployment
                        .actions()
                        .next()
                        .map_or("", |it| it.name.as_str()),
                )
            },
            cell: |it, _| it.services(),
        },
        Column {
            name: "state",
            title: "State",
            class: "wrap",
            key: |it| {
                let has_ended = it.deployment.end.is_some();
                let age = it.visit.call.now.since(it.deployment.version).as_secs_f64();
                Key::Number(Some(if has_ended { age } else { -1.0 }))
            },
            cell: |it, _| it.state(),
        },
        Column {
            name: "author",
            title: "Author",
            class: "name extra",
            key: |it| Key::Text(it.author()),
            cell: |it, _| Cell::text(it.author()),
        },
        Column {
            name: "started",
            title: "Started",
            class: "n extra",
            key: |it| Key::Number(Some(seconds(it.deployment.version))),
            cell: |it, _| Cell {
                tooltip: it.deployment.version.to_string(),
                ..Cell::text(ago(it.visit.call.now, it.deployment.version))
            },
        },
        Column {
            name: "took",
            title: "Took",
            class: "n extra",
            key: |it| Key::Number(Some(it.took())),
            cell: |it, _| Cell::text(webui::format::ago(it.took())),
        },
        Column {
            name: "",
            title: "",
            class: "n",
            key: |_| Key::Number(None),
            cell: |it, _| Cell::button(it.undo()),
        },
    ]
}
