//! The table of tasks.

use std::borrow::Cow;

use extensions::task_names::TaskName;
use messages::v1::{TaskState, TaskStatus};
use model::task_reason;
use model::usage::{Amounts, Sample};

use crate::cell::Cell;
use crate::format::{bytes, cpus, percent};
use crate::table::{Column, Frame, Key, Listing, Query, Table, any_contains};

/// The columns that say nothing about an ended task.
const USAGE_COLUMNS: [&str; 4] = ["cpu", "mem", "disk", "throttled"];

/// Maximum number of characters that a table shows of the reason of an end.
const MAX_REASON_CHARS: usize = 160;

/// A task in a table. Sorting calls one method for all tasks, and the others only for those that are
/// shown.
pub trait ListedTask {
    /// Returns its ID and its name.
    fn task(&self) -> [&str; 2];
    /// Returns the ID and the name of its framework.
    fn framework(&self) -> [&str; 2];
    /// Returns the ID and the host name of its agent.
    fn agent(&self) -> [&str; 2];
    /// Returns its state.
    fn state(&self) -> TaskState;
    /// Returns its latest status.
    fn status(&self) -> Option<TaskStatus>;
    /// Returns the time of its latest status, in seconds since 1970.
    fn changed(&self) -> Option<f64>;
    /// Returns its resources.
    fn requested(&self) -> Amounts;
    /// Returns its latest sample, which has no figures if there is none.
    fn used(&self) -> Sample;

    /// Returns the name in its `DiscoveryInfo`, if it has one.
    fn discovery_name(&self) -> Option<&str> {
        None
    }

    /// Returns its name as an instance of a service or a run of a job, if it is one.
    fn instance_name(&self) -> Option<TaskName> {
        let [id, name] = self.task();
        TaskName::from_wire(id, self.discovery_name().unwrap_or(name))
    }
}

/// Returns the part of a table of tasks that a query asks for.
pub fn task_table<T: ListedTask>(
    tasks: impl Iterator<Item = T>,
    query: &Query,
    frame: &Frame<'_>,
) -> Table {
    let mut columns = columns();
    if query
        .state()
        .is_some_and(|it| it != "active" && !is_active(it))
    {
        columns.retain(|it| !USAGE_COLUMNS.contains(&it.name));
        columns.insert(2, reason_column());
    }
    let listing: Listing<T> = Listing {
        noun: "tasks",
        columns,
        default_sort: "since",
        state: |it| word(it.state()),
        groups: &[("active", is_active), ("completed", |it| !is_active(it))],
        is_found,
    };
    listing.table(tasks, query, frame)
}

/// Returns the column that a table of ended tasks has in place of their usage.
fn reason_column<T: ListedTask>() -> Column<T> {
    Column {
        name: "reason",
        title: "Reason",
        class: "wrap",
        key: |it| Key::Derived(reason(it).into()),
        cell: |it, _| Cell::text(reason(it)),
    }
}

fn reason<T: ListedTask>(task: &T) -> String {
    let whole = task.status().map(|it| task_reason::describe(&it));
    let reason = whole.as_ref().and_then(|it| it.split_once(": "));
    reason
        .map_or("", |it| it.1)
        .chars()
        .take(MAX_REASON_CHARS)
        .collect()
}

fn columns<T: ListedTask>() -> Vec<Column<T>> {
    vec![
        Column {
            name: "name",
            title: "Task",
            class: "name",
            key: |it| Key::Derived(shown_name(it)),
            cell: name,
        },
        Column {
            name: "state",
            title: "State",
            class: "",
            key: |it| Key::Text(word(it.state())),
            cell: |it, _| state(it.state(), it.status().as_ref()),
        },
        Column {
            name: "cpu",
            title: "CPUs used",
            class: "n",
            key: |it| Key::Number(it.used().cpus),
            cell: |it, _| Cell::meter(it.used().cpus, it.requested().cpus, cpus),
        },
        Column {
            name: "mem",
            title: "Memory used",
            class: "n",
            key: |it| Key::Number(float(it.used().mem_bytes)),
            cell: |it, _| {
                let requested = it.requested().mem_bytes as f64;
                Cell::meter(float(it.used().mem_bytes), requested, bytes)
            },
        },
        Column {
            name: "disk",
            title: "Disk used",
            class: "n extra",
            key: |it| Key::Number(float(it.used().disk_bytes)),
            cell: |it, _| {
                let requested = it.requested().disk_bytes as f64;
                Cell::meter(float(it.used().disk_bytes), requested, bytes)
            },
        },
        Column {
            name: "throttled",
            title: "Throttled",
            class: "n extra",
            key: |it| Key::Number(it.used().throttled),
            cell: |it, _| Cell::meter(it.used().throttled, 0.0, percent),
        },
        Column {
            name: "framework",
            title: "Framework",
            class: "name extra",
            key: |it| Key::Text(it.framework()[1]),
            cell: |it, frame| {
                let [id, name] = it.framework();
                Cell::link(or_id(name, id), frame.link("framework", &[id]))
            },
        },
        Column {
            name: "host",
            title: "Host",
            class: "name extra",
            key: |it| Key::Text(it.agent()[1]),
            cell: |it, frame| {
                let [id, host] = it.agent();
                Cell::link(host, frame.link("agent", &[id]))
            },
        },
        Column {
            name: "since",
            title: "Since",
            class: "n extra",
            // A task without a status was just launched.
            key: |it| Key::Number(Some(it.changed().unwrap_or(f64::MAX))),
            cell: |it, frame| Cell::age(it.changed(), frame),
        },
    ]
}

fn name<T: ListedTask>(task: &T, frame: &Frame<'_>) -> Cell {
    let ([id, _], [framework, _]) = (task.task(), task.framework());
    let name = shown_name(task);
    // The name of an instance identifies it.
    let needs_id = name != id && task.instance_name().is_none();
    Cell {
        note: if needs_id { id } else { "" }.to_owned(),
        tooltip: id.to_owned(),
        ..Cell::link(name, frame.link("task", &[framework, id]))
    }
}

fn shown_name<T: ListedTask>(task: &T) -> Cow<'_, str> {
    let [id, name] = task.task();
    let instance = task.instance_name();
    instance.map_or(or_id(name, id).into(), |it| it.to_string().into())
}

fn is_found<T: ListedTask>(task: &T, search: &str) -> bool {
    // Without these characters, a part of an instance's name is also a part of its ID.
    let instance = search.contains(['/', '@']).then(|| task.instance_name());
    let has_search = |it: TaskName| any_contains(&[&format!("/{it}")], search);
    any_contains(&task.task(), search) || instance.flatten().is_some_and(has_search)
}

/// Returns a name, or the ID if the name is empty and so can't be clicked.
pub(crate) fn or_id<'a>(name: &'a str, id: &'a str) -> &'a str {
    if name.is_empty() { id } else { name }
}

/// Returns the badge of a task's state.
pub(crate) fn state(state: TaskState, status: Option<&TaskStatus>) -> Cell {
    let mut cell = Cell::state(word(state));
    cell.tooltip = status.map(task_reason::describe).unwrap_or_default();
    if state == TaskState::TaskRunning && status.is_some_and(|it| it.healthy == Some(false)) {
        cell.text.push_str(", unhealthy");
        cell.class.push_str(" unhealthy");
    }
    cell
}

pub(crate) fn float(bytes: Option<u64>) -> Option<f64> {
    bytes.map(|bytes| bytes as f64)
}

fn is_active(word: &str) -> bool {
    matches!(
        word,
        "staging" | "starting" | "running" | "killing" | "unreachable"
    )
}

const fn word(state: TaskState) -> &'static str {
    match state {
        TaskState::TaskStaging => "staging",
        TaskState::TaskStarting => "starting",
        TaskState::TaskRunning => "running",
        TaskState::TaskKilling => "killing",
        TaskState::TaskFinished => "finished",
        TaskState::TaskFailed => "failed",
        TaskState::TaskKilled => "killed",
        TaskState::TaskError => "error",
        TaskState::TaskLost => "lost",
        TaskState::TaskDropped => "dropped",
        TaskState::TaskUnreachable => "unreachable",
        TaskState::TaskGone => "gone",
        TaskState::TaskGoneByOperator => "gone_by_operator",
        TaskState::TaskUnknown => "unknown",
    }
}
