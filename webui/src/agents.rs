//! The table of agents.

use model::usage::{Amounts, Sample};

use crate::cell::Cell;
use crate::format::{bytes, cpus};
use crate::table::{Column, Frame, Key, Listing, Query, Table, any_contains};
use crate::tasks::float;

/// An agent in a table. Sorting calls one method for all agents, and the others only for those that
/// are shown.
pub trait ListedAgent {
    /// Returns its ID and its host name.
    fn agent(&self) -> [&str; 2];
    /// Returns its address as `ip:port`, if it is known.
    fn address(&self) -> Option<String>;
    /// Returns its state as a word in lower case.
    fn state(&self) -> &'static str;
    /// Returns the reason why it is missing, if it is.
    fn absence(&self) -> Option<String>;
    /// Returns the time at which it registered or went missing, in seconds since 1970.
    fn since(&self) -> Option<f64>;
    /// Returns the number of its tasks that have not ended.
    fn tasks(&self) -> usize;
    /// Returns all its resources.
    fn total(&self) -> Amounts;
    /// Returns the resources of its tasks and executors.
    fn requested(&self) -> Amounts;
    /// Returns the latest sample of its machine, which has no figures if there is none.
    fn used(&self) -> Sample;
}

/// Returns the part of a table of agents that a query asks for.
pub fn agent_table<T: ListedAgent>(
    agents: impl Iterator<Item = T>,
    query: &Query,
    frame: &Frame<'_>,
) -> Table {
    let listing: Listing<T> = Listing {
        noun: "agents",
        columns: columns(),
        default_sort: "state",
        state: T::state,
        groups: &[
            ("missing", is_missing),
            ("out_of_service", is_out_of_service),
        ],
        is_found: |it, search| any_contains(&it.agent(), search),
    };
    listing.table(agents, query, frame)
}

fn is_missing(state: &str) -> bool {
    matches!(state, "disconnected" | "recovering" | "unreachable")
}

fn is_out_of_service(state: &str) -> bool {
    matches!(state, "deactivated" | "draining" | "drained")
}

/// Sorts agents that need attention first.
fn urgency(state: &str) -> f64 {
    match state {
        _ if is_missing(state) => 0.0,
        _ if is_out_of_service(state) => 1.0,
        "gone" => 3.0,
        _ => 2.0,
    }
}

fn columns<T: ListedAgent>() -> Vec<Column<T>> {
    vec![
        Column {
            name: "host",
            title: "Host",
            class: "name",
            key: |it| Key::Text(it.agent()[1]),
            cell: |it, frame| {
                let [id, host] = it.agent();
                Cell {
                    note: it.address().unwrap_or_default(),
                    tooltip: id.to_owned(),
                    ..Cell::link(host, frame.link("agent", &[id]))
                }
            },
        },
        Column {
            name: "state",
            title: "State",
            class: "reason",
            key: |it| Key::Number(Some(urgency(it.state()))),
            cell: |it, _| Cell {
                note: it.absence().unwrap_or_default(),
                ..Cell::state(it.state())
            },
        },
        Column {
            name: "tasks",
            title: "Tasks",
            class: "n",
            key: |it| Key::Number(Some(it.tasks() as f64)),
            cell: |it, frame| {
                let page = frame.link("agent", &[it.agent()[0]]);
                Cell::link(it.tasks(), page.map(|page| page + "?state=active#tasks"))
            },
        },
        Column {
            name: "cpu",
            title: "CPUs used",
            class: "n extra",
            key: |it| Key::Number(it.used().cpus),
            cell: |it, _| Cell::meter(it.used().cpus, 0.0, cpus),
        },
        Column {
            name: "requested_cpu",
            title: "CPUs allocated",
            class: "n extra",
            key: |it| Key::Number(Some(it.requested().cpus)),
            cell: |it, _| allocated(it.requested().cpus, it.total().cpus, cpus),
        },
        Column {
            name: "mem",
            title: "Memory used",
            class: "n",
            key: |it| Key::Number(float(it.used().mem_bytes)),
            cell: |it, _| Cell::meter(float(it.used().mem_bytes), 0.0, bytes),
        },
        Column {
            name: "requested_mem",
            title: "Memory allocated",
            class: "n extra",
            key: |it| Key::Number(Some(it.requested().mem_bytes as f64)),
            cell: |it, _| {
                let (part, whole) = (it.requested().mem_bytes, it.total().mem_bytes);
                allocated(part as f64, whole as f64, bytes)
            },
        },
        Column {
            name: "disk",
            title: "Disk used",
            class: "n extra",
            key: |it| Key::Number(float(it.used().disk_bytes)),
            cell: |it, _| Cell::meter(float(it.used().disk_bytes), 0.0, bytes),
        },
        Column {
            name: "requested_disk",
            title: "Disk allocated",
            class: "n extra",
            key: |it| Key::Number(Some(it.requested().disk_bytes as f64)),
            cell: |it, _| {
                let (part, whole) = (it.requested().disk_bytes, it.total().disk_bytes);
                allocated(part as f64, whole as f64, bytes)
            },
        },
        Column {
            name: "since",
            title: "Since",
            class: "n extra",
            key: |it| Key::Number(it.since()),
            cell: |it, frame| Cell::age(it.since(), frame),
        },
    ]
}

/// Returns the cell of a resource. Those of a missing agent are not known.
fn allocated(part: f64, whole: f64, show: fn(f64) -> String) -> Cell {
    Cell::meter((whole > 0.0).then_some(part), whole, show)
}
