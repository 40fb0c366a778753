//! The page of one detached batch.

use std::time::Duration;

use askama::Template;
use runtime::http::Response;
use scheduler_batch::api::{BatchStatus, CommandStatus, Counts, State};
use scheduler_core::Timestamp;
use webui::{Button, Cell, Column, Key, Listing, SchedulerView, Table, any_contains};

use super::batches::{MAX_LISTED, STATES, link, urgency};
use super::workloads::shorten;
use super::{Visit, ago};

#[derive(Template)]
#[template(path = "batch.html")]
struct Page<'a> {
    it: &'a BatchStatus,
    facts: Vec<(&'static str, String)>,
    buttons: Vec<Button>,
    /// The CSS class of each part of the bar of progress, with its length in percent.
    bar: [(&'static str, usize); 4],
    commands: Table,
    /// The number of commands that are listed of each state, if some are left out.
    limit: Option<usize>,
    /// The command whose output is shown, and the address of that. The name of a file completes it.
    log: Option<(&'a CommandStatus, String)>,
}

pub(super) fn page(visit: &Visit<'_>, batch: &BatchStatus) -> Response {
    let listed = &visit.batches.commands;
    let shown = (visit.batches.chosen.iter().chain(listed)).find(|it| it.run.is_some());
    let address = |number| format!("{}output/{}?command={number}&file=", visit.root, batch.name);
    let page = Page {
        it: batch,
        facts: facts(visit, batch),
        buttons: if visit.may_change(&batch.name) {
            buttons(batch)
        } else {
            Vec::new()
        },
        bar: bar(batch.counts),
        commands: table(visit, batch),
        limit: (listed.len() < batch.counts.total()).then_some(MAX_LISTED),
        log: shown.map(|it| (it, address(it.number))),
    };
    visit.respond(&SchedulerView {
        after_output: Some(String::new()),
        ..visit.view(batch.name.as_str(), "batches", &page)
    })
}

fn bar(counts: Counts) -> [(&'static str, usize); 4] {
    let parts = [
        ("done", counts.done),
        ("failed", counts.failed + counts.lost),
        ("old", counts.cancelled),
        ("used", counts.running),
    ];
    parts.map(|(class, count)| (class, (100 * count).div_ceil(counts.total().max(1))))
}

fn facts(visit: &Visit<'_>, batch: &BatchStatus) -> Vec<(&'static str, String)> {
    let now = visit.call.now;
    let owner = batch.owner.as_ref().map(|it| format!(" by {it}"));
    let left = |time: Timestamp| webui::format::ago(time.since(now).as_secs_f64());
    let results = if batch.is_collected {
        "collected"
    } else {
        "not collected yet"
    };
    let facts = [
        ("Why it waits", batch.wait.as_ref().map(ToString::to_string)),
        (
            "Preempted runs",
            batch.preemptions.as_ref().map(ToString::to_string),
        ),
        ("Each command", Some(batch.resources.text().to_owned())),
        (
            "Submitted",
            Some(ago(now, batch.created) + &owner.unwrap_or_default()),
        ),
        ("Ended", batch.ended.map(|it| ago(now, it))),
        (
            "Took",
            (batch.ended).map(|ended| webui::format::ago(ended.since(batch.created).as_secs_f64())),
        ),
        (
            "Results",
            batch
                .workdir
                .as_ref()
                .map(|it| format!("in {it}"))
                .or(Some(results.to_owned())),
        ),
        (
            "Expires",
            batch.expires.map(|it| format!("in {}", left(it))),
        ),
    ];
    (facts.into_iter())
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

fn buttons(batch: &BatchStatus) -> Vec<Button> {
    let (name, counts) = (&batch.name, batch.counts);
    let button = |label, action: &str, question| Button {
        label,
        method: "POST",
        path: format!("v1/batches/{}/{action}", batch.id),
        question,
        ..Button::default()
    };
    let undone = counts.failed + counts.lost + counts.cancelled;
    let retry = Button {
        is_safe: true,
        ..button(
            "Retry",
            "retry",
            format!("Run the {undone} failed, lost and cancelled commands of {name} again?"),
        )
    };
    let cancel_waiting = button(
        "Cancel waiting",
        "cancel?waiting=true",
        format!("Start no further commands of {name}?"),
    );
    let cancel = button(
        "Cancel",
        "cancel",
        format!("Cancel {name}, and kill its running commands?"),
    );
    let all = [
        (retry, undone > 0),
        (cancel_waiting, counts.waiting > 0 && counts.running > 0),
        (cancel, !batch.is_over()),
    ];
    all.into_iter().filter(|it| it.1).map(|it| it.0).collect()
}

/// A command in the table.
struct Row<'a> {
    it: &'a CommandStatus,
    /// The address of the batch's page.
    page: &'a str,
    machine: Option<&'a str>,
    /// The duration of its running or last attempt.
    seconds: Option<f64>,
}

fn seconds_of(command: &CommandStatus, now: Timestamp) -> Option<f64> {
    let run = command.run.as_ref()?;
    let took = match command.state {
        State::Running => now.since(Timestamp(run.start_millis)),
        _ => Duration::from_millis(run.millis),
    };
    Some(took.as_secs_f64())
}

fn table<'a>(visit: &'a Visit<'a>, batch: &BatchStatus) -> Table {
    let page = link(visit, batch);
    let columns: Vec<Column<Row<'_>>> = vec![
        Column {
            name: "name",
            title: "Command",
            class: "name long",
            key: |Row { it, .. }| Key::Number(Some(-(it.number as f64))),
            cell: |Row { it, page, .. }, _| {
                let output = it
                    .run
                    .as_ref()
                    .map(|_| format!("{page}?command={}#log", it.number));
                Cell::link(&it.name, output).with_note(shorten(&it.command))
            },
        },
        Column {
            name: "state",
            title: "State",
            class: "wrap",
            key: |Row { it, .. }| Key::Number(urgency(it.state)),
            cell: |Row { it, .. }, _| {
                Cell::state(it.state.word())
                    .with_note(shorten(it.reason.as_deref().unwrap_or_default()))
            },
        },
        Column {
            name: "took",
            title: "Duration",
            class: "n",
            key: |row| Key::Number(row.seconds),
            cell: |row, _| {
                Cell::text(
                    row.seconds
                        .map_or_else(|| "–".to_owned(), webui::format::ago),
                )
            },
        },
        Column {
            name: "host",
            title: "Host",
            class: "extra",
            key: |row| Key::Text(row.machine.unwrap_or_default()),
            cell: |row, _| Cell::text(row.machine.unwrap_or("–")),
        },
        Column {
            name: "attempts",
            title: "Attempts",
            class: "n extra",
            key: |Row { it, .. }| Key::Number(Some(it.attempts.into())),
            cell: |Row { it, .. }, _| Cell::text(it.attempts),
        },
    ];
    let listing = Listing {
        noun: "commands",
        columns,
        default_sort: "state",
        state: |Row { it, .. }| it.state.word(),
        groups: &[],
        is_found: |Row { it, .. }, search| any_contains(&[&it.name, &it.command], search),
    };
    let rows = visit.batches.commands.iter().map(|it| Row {
        it,
        page: &page,
        machine: it.host.as_deref().map(|host| visit.machine(host)),
        seconds: seconds_of(it, visit.call.now),
    });
    let mut table = listing.table(rows, &visit.query(None), &visit.frame());
    let counts = batch.counts;
    table.set_counts(
        |filter| match STATES.into_iter().find(|state| state.word() == filter) {
            Some(State::Done) => counts.done,
            Some(State::Running) => counts.running,
            Some(State::Waiting) => counts.waiting,
            Some(State::Failed) => counts.failed,
            Some(State::Cancelled) => counts.cancelled,
            Some(State::Lost) => counts.lost,
            None => counts.total(),
        },
    );
    table
}
