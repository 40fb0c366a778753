//! The table of detached batches, and the requests for all that pages show of them.

use runtime::http::{Request, Response};
use scheduler_batch::api::{BatchStatus, CommandStatus, State};
use scheduler_batch::host::{self, BatchRequest, Reply};
use scheduler_core::backend::Backend;
use webui::{Cell, Column, Key, Listing, Query, Table, any_contains};

use super::workloads::{Condition, shorten};
use super::{Visit, ago, batch, overview, seconds};
use crate::batches::ask;
use crate::error::Error;
use crate::submission::LeaderMailbox;

/// Maximum number of commands in each state that the page of a batch lists.
pub(super) const MAX_LISTED: usize = 1000;

/// The states of commands, in the order in which that page lists them.
pub(super) const STATES: [State; 6] = [
    State::Failed,
    State::Lost,
    State::Running,
    State::Done,
    State::Waiting,
    State::Cancelled,
];

/// The batches of a page.
#[derive(Default)]
pub(super) struct Shown {
    pub(super) batches: Vec<BatchStatus>,
    /// On the page of a batch, its first commands in each state.
    pub(super) commands: Vec<CommandStatus>,
    /// There, the command that the client has chosen.
    pub(super) chosen: Option<CommandStatus>,
}

/// Asks for the batches of the page below `path`. Without an answer, it has none.
pub(super) async fn read(
    backend: &dyn Backend,
    leader: &LeaderMailbox,
    path: &str,
    request: &Request,
) -> Shown {
    let mut shown = Shown::default();
    let name = request
        .path()
        .strip_prefix(path)
        .unwrap_or_default()
        .trim_matches('/');
    let names = match (path, name) {
        ("" | "batches" | "summary", "") => Vec::new(),
        ("batches" | "ui" | "output", _) => vec![name.to_owned()],
        _ => return shown,
    };
    let ask = async |asked| {
        ask(leader, backend.rights(request.principal()), asked)
            .await
            .ok()
    };
    if let Some(Reply::Batches(batches)) = ask(host::Request::List(names)).await {
        shown.batches = batches;
    }
    shown
        .batches
        .retain(|it| name.is_empty() || it.name.as_str() == name);
    let Some(id) = shown
        .batches
        .first()
        .filter(|_| !name.is_empty())
        .map(|it| it.id)
    else {
        return shown;
    };
    let commands = async |from, limit, state| match ask(host::Request::Batch(
        id,
        BatchRequest::Commands { from, limit, state },
    ))
    .await
    {
        Some(Reply::Commands(commands)) => commands,
        _ => Vec::new(),
    };
    let mut all = Vec::new();
    for state in STATES.into_iter().filter(|_| path != "output") {
        all.extend(commands(1, MAX_LISTED, Some(state)).await);
    }
    if let Some(number) = request.query("command").and_then(|it| it.parse().ok()) {
        shown.chosen = commands(number, 1, None).await.pop();
    }
    Shown {
        commands: all,
        ..shown
    }
}

pub(super) fn page(visit: &Visit<'_>, path: &[&str]) -> Result<Response, Error> {
    if path.is_empty() {
        return Ok(overview::list(
            visit,
            "Batches",
            "batches",
            table(&visit.query(None), visit),
        ));
    }
    let unknown = || {
        Error::new(
            404,
            format!(
                "No batch is called '{}'. It may have expired",
                path.join("/")
            ),
        )
    };
    Ok(batch::page(
        visit,
        visit.batches.batches.first().ok_or_else(unknown)?,
    ))
}

/// Returns the place of a state in a list, the most urgent first.
pub(super) fn urgency(state: State) -> Option<f64> {
    STATES
        .iter()
        .position(|it| *it == state)
        .map(|it| it as f64)
}

/// Returns a batch's place among services and jobs. One with failures is in trouble until its results are collected.
pub(super) fn condition(batch: &BatchStatus) -> Condition {
    match batch.state {
        _ if batch.counts.failed + batch.counts.lost > 0 && !batch.is_collected => {
            Condition::InTrouble
        }
        State::Waiting => Condition::Starting,
        State::Running => Condition::Running,
        _ => Condition::Stopped,
    }
}

/// Returns the address of a batch's page.
pub(super) fn link(visit: &Visit<'_>, batch: &BatchStatus) -> String {
    format!("{}batches/{}", visit.root, batch.name)
}

pub(super) fn table<'a>(query: &Query, visit: &'a Visit<'a>) -> Table {
    let columns: Vec<Column<(&'a Visit<'a>, &'a BatchStatus)>> = vec![
        Column {
            name: "name",
            title: "Batch",
            class: "name long",
            key: |(_, it)| Key::Path(it.name.as_str()),
            cell: |(visit, it), _| {
                Cell::link(&it.name, Some(link(visit, it))).with_note(shorten(&it.command))
            },
        },
        Column {
            name: "state",
            title: "State",
            class: "wrap",
            // Those that have not ended come first.
            key: |(_, it)| {
                Key::Number(
                    urgency(it.state).map(|rank| rank + if it.is_over() { 10.0 } else { 0.0 }),
                )
            },
            cell: |(_, it), _| Cell::state(it.state.word()).with_note(it.summary()),
        },
        Column {
            name: "owner",
            title: "Submitted by",
            class: "extra",
            key: |(_, it)| Key::Text(it.owner.as_deref().unwrap_or_default()),
            cell: |(_, it), _| Cell::text(it.owner.as_deref().unwrap_or("–")),
        },
        Column {
            name: "created",
            title: "Submitted",
            class: "n extra",
            key: |(_, it)| Key::Number(Some(seconds(it.created))),
            cell: |(visit, it), _| Cell::text(ago(visit.call.now, it.created)),
        },
    ];
    let listing = Listing {
        noun: "batches",
        columns,
        default_sort: "state",
        state: |(_, it)| it.state.word(),
        groups: &[],
        is_found: |(_, it), search| any_contains(&[it.name.as_str(), &it.command], search),
    };
    listing.table(
        visit.batches.batches.iter().map(|it| (visit, it)),
        query,
        &visit.frame(),
    )
}
