//! The tables of services and of jobs. Those that need attention come first.

use scheduler_core::state::{Obstacle, Workload};
use scheduler_formats::status::Status;
use webui::format::{amount, megabytes};
use webui::{Cell, Column, Key, Listing, Query, Table, any_contains};

use super::{Visit, seconds, workload};

/// Maximum number of characters that a table shows of a command or of the reason of a failure.
const MAX_NOTE_CHARS: usize = 160;

/// Minimum length of a search that looks into the IDs of tasks. A shorter one is a part of many.
const MIN_ID_SEARCH_BYTES: usize = 8;

/// The state of a service or job in one word, the most urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    InTrouble,
    NeedsPromotion,
    Deploying,
    /// A service lacks instances, or a job's run waits for its launch.
    Starting,
    Running,
    /// A job waits for its next run.
    Idle,
    Disabled,
    /// A service has no instances, and should have none.
    Stopped,
    Removed,
}

impl Condition {
    pub(super) fn of(workload: &Workload, status: &Status) -> Self {
        match (workload.spec().job(), status.availability) {
            _ if status.is_troubled => Self::InTrouble,
            _ if workload.is_removed => Self::Removed,
            _ if workload.obstacle == Some(Obstacle::Promotion) => Self::NeedsPromotion,
            _ if workload.deployment.is_some() => Self::Deploying,
            (Some(_), _) if workload.tasks().next().is_some() => Self::Running,
            (Some(_), _) if !workload.runs.active.is_empty() => Self::Starting,
            (Some(job), _) if job.disabled => Self::Disabled,
            (Some(_), _) => Self::Idle,
            (None, Some(it)) if it.available < it.wanted => Self::Starting,
            (None, Some(it)) if it.wanted > 0 => Self::Running,
            (None, _) => Self::Stopped,
        }
    }

    /// Returns its name in filters and in the style sheet.
    pub(super) const fn word(self) -> &'static str {
        match self {
            Self::InTrouble => "in_trouble",
            Self::NeedsPromotion => "needs_promotion",
            Self::Deploying => "deploying",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Idle => "idle",
            Self::Disabled => "disabled",
            Self::Stopped => "stopped",
            Self::Removed => "removed",
        }
    }

    pub(super) fn label(self) -> String {
        self.word().replace('_', " ")
    }

    pub(super) fn is_bad(self) -> bool {
        self == Self::InTrouble
    }
}

/// Returns whether a workload is in trouble because its tasks fail.
pub(super) fn is_failing(workload: &Workload, status: &Status) -> bool {
    status.is_troubled && (workload.delay.is_some() || workload.runs.errors_since_success > 0)
}

/// A service or job in a table.
pub(super) struct Row<'a> {
    visit: &'a Visit<'a>,
    pub(super) workload: &'a Workload,
    pub(super) status: Status,
    pub(super) condition: Condition,
}

/// Returns all jobs, or all services.
pub(super) fn rows<'a>(visit: &'a Visit<'a>, are_jobs: bool) -> Vec<Row<'a>> {
    let all = visit.call.state.workloads.values().map(|it| &**it);
    let row = |workload: &'a Workload| {
        let status = Status::brief(workload, visit.call.state, visit.call.now);
        Row {
            visit,
            workload,
            condition: Condition::of(workload, &status),
            status,
        }
    };
    all.filter(|it| it.spec().job().is_some() == are_jobs)
        .map(row)
        .collect()
}

impl Row<'_> {
    /// Returns the fraction of a service's instances that are available.
    fn fraction(&self) -> Option<f64> {
        let availability = self.status.availability.filter(|it| it.wanted > 0)?;
        Some(availability.available as f64 / availability.wanted as f64)
    }

    /// Returns its place by its condition, and within that by the instances that it lacks.
    fn urgency(&self) -> f64 {
        f64::from(self.condition as u8) + self.fraction().unwrap_or(0.0).min(1.0) / 2.0
    }

    fn cpus(&self) -> f64 {
        self.workload.spec().task.total_resources().cpus * f64::from(self.workload.count())
    }

    fn mem(&self) -> f64 {
        self.workload.spec().task.total_resources().mem * f64::from(self.workload.count())
    }

    fn last_run(&self) -> Option<f64> {
        self.workload
            .runs
            .history
            .back()
            .map(|it| seconds(it.ended))
    }

    fn next_run(&self) -> Option<f64> {
        let is_enabled = self.workload.spec().job().is_some_and(|it| !it.disabled);
        self.workload.runs.next.filter(|_| is_enabled).map(seconds)
    }

    fn name(&self) -> Cell {
        let link = self.visit.link(&self.workload.name);
        let name = self.status.shown_name();
        Cell {
            tooltip: name.to_owned(),
            ..Cell::link(name, Some(link)).with_note(shorten(self.status.shown_command()))
        }
    }

    /// Returns the badge, with the summary unless the other cells say it all.
    fn state(&self) -> Cell {
        use Condition::{Disabled, Idle, Running, Stopped};
        let (summary, workload) = (&self.status.summary, self.workload);
        let failure = self.status.last_failure.as_ref();
        let failure = failure.filter(|_| is_failing(workload, &self.status));
        let note = match (self.condition, failure) {
            (_, Some(it)) => format!("{summary}. Last failure {}", shorten(&it.message)),
            (Running | Idle | Disabled | Stopped, _) if workload.obstacle.is_none() => {
                String::new()
            }
            _ => summary.clone(),
        };
        Cell::state(self.condition.word()).with_note(note)
    }

    fn is_found(&self, search: &str) -> bool {
        let (name, _) = workload::split_name(search);
        let texts = [
            &format!("/{}", self.status.name),
            &self.workload.name.task_name(),
            self.status.shown_command(),
        ];
        let mut tasks = workload::known_tasks(self.workload);
        (!name.is_empty() && any_contains(&texts, name))
            || (search.len() >= MIN_ID_SEARCH_BYTES
                && tasks.any(|it| it.as_str().contains(search.trim_start_matches('@'))))
    }
}

pub(super) fn shorten(text: &str) -> String {
    match text.char_indices().nth(MAX_NOTE_CHARS) {
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

/// Returns the listing with the columns that both tables begin with, and then `more`.
fn listing<'a>(
    noun: &'static str,
    title: &'static str,
    more: Vec<Column<Row<'a>>>,
) -> Listing<Row<'a>> {
    let mut columns: Vec<Column<Row<'a>>> = vec![
        Column {
            name: "name",
            title,
            class: "name long",
            key: |it| Key::Path(&it.status.name),
            cell: |it, _| it.name(),
        },
        Column {
            name: "state",
            title: "State",
            class: "wrap",
            key: |it| Key::Number(Some(it.urgency())),
            cell: |it, _| it.state(),
        },
    ];
    columns.extend(more);
    Listing {
        noun,
        columns,
        default_sort: "state",
        state: |it| it.condition.word(),
        groups: &[],
        is_found: |it, search| it.is_found(search),
    }
}

pub(super) fn service_table(rows: Vec<Row<'_>>, query: &Query, visit: &Visit<'_>) -> Table {
    let columns: Vec<Column<Row<'_>>> = vec![
        Column {
            name: "available",
            title: "Available",
            class: "n",
            key: |it| Key::Number(it.status.availability.map(|it| it.available as f64)),
            cell: |it, _| {
                let availability = it.status.availability.unwrap_or_default();
                let wanted = availability.wanted as f64;
                let mut cell = Cell::meter(Some(availability.available as f64), wanted, amount);
                // A rollout has more for a while, which is no excess.
                cell.bar = cell.bar.map(|length| length.min(100.0));
                cell
            },
        },
        Column {
            name: "cpu",
            title: "CPUs requested",
            class: "n extra",
            key: |it| Key::Number(Some(it.cpus())),
            cell: |it, _| Cell::text(amount(it.cpus())),
        },
        Column {
            name: "mem",
            title: "Memory requested",
            class: "n extra",
            key: |it| Key::Number(Some(it.mem())),
            cell: |it, _| Cell::text(megabytes(it.mem())),
        },
        Column {
            name: "restarts",
            title: "Restarts",
            class: "n extra",
            key: |it| Key::Number(Some(it.workload.restarts as f64)),
            cell: |it, _| Cell::text(it.workload.restarts),
        },
        Column {
            name: "changed",
            title: "Changed",
            class: "n extra",
            key: |it| Key::Number(Some(seconds(it.workload.current.version))),
            cell: |it, _| Cell::text(super::ago(it.visit.call.now, it.workload.current.version)),
        },
    ];
    listing("services", "Service", columns).table(rows.into_iter(), query, &visit.frame())
}

pub(super) fn job_table(rows: Vec<Row<'_>>, query: &Query, visit: &Visit<'_>) -> Table {
    let columns: Vec<Column<Row<'_>>> = vec![
        Column {
            name: "when",
            title: "When",
            class: "wrap extra",
            key: |it| Key::Text(it.status.trigger.as_deref().unwrap_or_default()),
            cell: |it, _| Cell::text(it.status.trigger.as_deref().unwrap_or_default()),
        },
        Column {
            name: "last",
            title: "Last run",
            class: "n",
            key: |it| Key::Number(it.last_run()),
            cell: |it, _| match it.workload.runs.history.back() {
                Some(run) => Cell::text(super::ago(it.visit.call.now, run.ended))
                    .with_note(super::history::result_word(&run.result)),
                None => Cell::text("–"),
            },
        },
        Column {
            name: "next",
            title: "Next run",
            class: "n extra",
            // A column of numbers begins with the highest, which is to be the soonest.
            key: |it| Key::Number(it.next_run().map(|time| -time)),
            cell: |it, frame| match it.next_run() {
                Some(time) => Cell::text(format!("in {}", webui::format::ago(time - frame.now))),
                None => Cell::text("–"),
            },
        },
    ];
    listing("jobs", "Job", columns).table(rows.into_iter(), query, &visit.frame())
}
