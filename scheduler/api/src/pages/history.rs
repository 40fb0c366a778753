//! The tables of a workload's versions, and of a job's runs that have ended.

use scheduler_core::spec::Spec;
use scheduler_core::state::{FinishedRun, Revision, RunResult};
use scheduler_formats::status::{VersionResult, VersionStatus};
use webui::{Button, Cell, Column, Key, Listing, Table, any_contains};

use super::workload::Subject;
use super::{ago, seconds};

/// Maximum number of differences that are shown of a version.
const MAX_CHANGES: usize = 12;

struct Version<'a> {
    subject: &'a Subject<'a>,
    revision: &'a Revision,
    status: &'a VersionStatus,
    /// Whether it gets a button for a rollback.
    is_offered: bool,
}

impl Version<'_> {
    /// Returns its outcome as the style sheet names it. A job's versions have none, and old deployments are forgotten.
    fn word(&self) -> &'static str {
        match self.status.result {
            Some(VersionResult::InProgress) => "in_progress",
            Some(VersionResult::Succeeded) => "succeeded",
            Some(VersionResult::Cancelled) => "cancelled",
            Some(VersionResult::Failed { .. }) => "failed",
            None => "unknown",
        }
    }

    fn outcome(&self) -> Cell {
        match &self.status.result {
            Some(VersionResult::Failed { reason }) => Cell::state(self.word()).with_note(reason),
            _ => Cell::state(self.word()),
        }
    }

    fn name(&self) -> Cell {
        let (visit, version) = (self.subject.visit, &self.status.version);
        let page = visit.link(&self.subject.workload.name);
        let link = format!("{page}?version={version}#definition");
        let (number, age) = (
            self.status.number,
            ago(visit.call.now, self.revision.version),
        );
        Cell::link(
            format!("{} ({age})", number.unwrap_or_default()),
            Some(link),
        )
        .with_note(version)
    }

    fn author(&self) -> &str {
        self.status.author.as_deref().unwrap_or("–")
    }

    fn changes(&self) -> Cell {
        let changes = &self.status.changes;
        let oldest = self.subject.workload.revisions.keys().next();
        let note = match changes.len() {
            0 if oldest == Some(&self.revision.version) => "oldest version".to_owned(),
            0 => "none".to_owned(),
            1..=MAX_CHANGES => String::new(),
            count => format!("and {} more", count - MAX_CHANGES),
        };
        Cell {
            lines: changes.iter().take(MAX_CHANGES).cloned().collect(),
            note,
            ..Cell::default()
        }
    }

    fn action(&self) -> Cell {
        match self.revision.version == self.subject.workload.current.version {
            true => Cell::text("current"),
            false => Cell::button(self.rollback().filter(|_| self.is_offered)),
        }
    }

    fn rollback(&self) -> Option<Button> {
        let (name, version) = (&self.subject.workload.name, &self.status.version);
        let question = format!("Return {name} to the version of {version}?");
        let query = format!("?force=true&version={version}");
        self.subject
            .button("Roll back", "rollback", &query, question)
    }
}

/// Returns the table of a workload's `versions`, of which the latest is the first.
pub(super) fn version_table(subject: &Subject<'_>, versions: &[VersionStatus]) -> Table {
    let mut columns = version_columns();
    columns.retain(|it| it.name != "outcome" || !subject.status.is_job);
    let listing: Listing<Version<'_>> = Listing {
        noun: "versions",
        columns,
        default_sort: "version",
        state: |it| it.word(),
        groups: &[],
        is_found: |it, search| any_contains(&[it.author(), &it.status.changes.join("\n")], search),
    };
    let pairs = subject.workload.revisions.values().rev().zip(versions);
    // A rollback is offered once for each other definition, unless that is known to fail.
    let mut seen = vec![subject.workload.spec()];
    let rows = pairs.map(|(revision, status)| {
        let mut row = Version {
            subject,
            revision,
            status,
            is_offered: false,
        };
        if row.word() != "failed" && !seen.iter().any(|it| has_same_effect(it, &revision.spec)) {
            seen.push(&revision.spec);
            row.is_offered = !subject.workload.is_removed;
        }
        row
    });
    let visit = subject.visit;
    listing.table(rows, &visit.query(Some("versions")), &visit.frame())
}

/// Returns whether rollbacks to two definitions are the same. They keep the number of instances.
fn has_same_effect(one: &Spec, other: &Spec) -> bool {
    match one.job() {
        Some(_) => one == other,
        None => one.has_same_instances(other),
    }
}

fn version_columns<'a>() -> Vec<Column<Version<'a>>> {
    vec![
        Column {
            name: "version",
            title: "Version",
            class: "name",
            // The latest comes first.
            key: |it| Key::Number(Some(-seconds(it.revision.version))),
            cell: |it, _| it.name(),
        },
        Column {
            name: "author",
            title: "Author",
            class: "name extra",
            key: |it| Key::Text(it.author()),
            cell: |it, _| Cell::text(it.author()),
        },
        Column {
            name: "changes",
            title: "Differences",
            class: "wrap differences",
            key: |it| Key::Text(it.status.changes.first().map_or("", String::as_str)),
            cell: |it, _| it.changes(),
        },
        Column {
            name: "outcome",
            title: "Outcome",
            class: "wrap",
            key: |it| Key::Text(it.word()),
            cell: |it, _| it.outcome(),
        },
        Column {
            name: "",
            title: "",
            class: "n",
            key: |_| Key::Number(None),
            cell: |it, _| it.action(),
        },
    ]
}

struct Run<'a> {
    subject: &'a Subject<'a>,
    run: &'a FinishedRun,
}

impl Run<'_> {
    fn name(&self) -> String {
        format!("{}@{}", self.subject.workload.name, self.run.number)
    }

    fn machine(&self) -> Option<&str> {
        Some(self.subject.visit.machine(self.run.host.as_deref()?))
    }

    fn took(&self) -> Option<f64> {
        Some(self.run.ended.since(self.run.started?).as_secs_f64())
    }
}

pub(super) const fn result_word(result: &RunResult) -> &'static str {
    match result {
        RunResult::Succeeded => "succeeded",
        RunResult::Failed(_) => "failed",
        RunResult::Killed => "killed",
        RunResult::Cancelled => "cancelled",
        RunResult::Skipped => "skipped",
        RunResult::Unknown => "unknown",
    }
}

pub(super) fn run_table(subject: &Subject<'_>) -> Table {
    let listing: Listing<Run<'_>> = Listing {
        noun: "runs that have ended",
        columns: run_columns(),
        default_sort: "ended",
        state: |it| result_word(&it.run.result),
        groups: &[],
        is_found: |it, search| any_contains(&[&it.name()], search),
    };
    let (visit, runs) = (subject.visit, subject.workload.runs.history.iter());
    let rows = runs.rev().map(|run| Run { subject, run });
    listing.table(rows, &visit.query(Some("runs")), &visit.frame())
}

fn run_columns<'a>() -> Vec<Column<Run<'a>>> {
    vec![
        Column {
            name: "name",
            title: "Run",
            class: "name long",
            key: |it| Key::Number(Some(it.run.number as f64)),
            cell: |it, frame| {
                let task = it.run.task_id.as_ref();
                Cell::link(
                    it.name(),
                    task.and_then(|id| it.subject.task_page(id, frame)),
                )
            },
        },
        Column {
            name: "result",
            title: "Result",
            class: "wrap",
            key: |it| Key::Text(result_word(&it.run.result)),
            cell: |it, _| match &it.run.result {
                RunResult::Failed(reason) => Cell::state("failed").with_note(reason),
                result => Cell::state(result_word(result)),
            },
        },
        Column {
            name: "host",
            title: "Host",
            class: "name extra",
            key: |it| Key::Text(it.machine().unwrap_or_default()),
            cell: |it, _| Cell::text(it.machine().unwrap_or("–")),
        },
        Column {
            name: "attempts",
            title: "Attempts",
            class: "n extra",
            key: |it| Key::Number(Some(it.run.attempts.into())),
            cell: |it, _| Cell::text(it.run.attempts),
        },
        Column {
            name: "took",
            title: "Took",
            class: "n extra",
            key: |it| Key::Number(it.took()),
            cell: |it, _| Cell::meter(it.took(), 0.0, webui::format::ago),
        },
        Column {
            name: "ended",
            title: "Ended",
            class: "n",
            key: |it| Key::Number(Some(seconds(it.run.ended))),
            cell: |it, _| Cell {
                tooltip: format!("due {}, ended {}", it.run.due, it.run.ended),
                ..Cell::text(ago(it.subject.visit.call.now, it.run.ended))
            },
        },
        Column {
            name: "",
            title: "",
            class: "n",
            key: |_| Key::Number(None),
            cell: |it, _| match &it.run.task_id {
                Some(id) => Cell::link("Output", Some(it.subject.output_link(id))),
                None => Cell::default(),
            },
        },
    ]
}
