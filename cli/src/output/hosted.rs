//! Formats the status of hosted batches.

use std::error::Error;
use std::fmt::Write as _;

use scheduler_batch::api::{BatchStatus, CommandStatus, State};
use scheduler_core::Timestamp;
use serde_json::{Value, json};
use webui::format::utc;

use super::batch::{BatchView, MAX_FAILURES};
use super::hints::{polish, quote};
use crate::batches::hosted::Hosted;

/// Number of ended batches that a list shows without `--all`.
const MAX_ENDED: usize = 10;

/// Returns a view with only the progress of a batch.
pub(crate) fn brief(batch: &BatchStatus) -> BatchView {
    BatchView {
        name: batch.name.to_string(),
        summary: batch.summary(),
        ..BatchView::default()
    }
}

/// Returns a batch's entry in the JSON list of services and jobs.
pub(crate) fn entry(batch: &BatchStatus) -> Value {
    json!({"name": batch.name, "batch": batch, "summary": batch.summary()})
}

/// Keeps the unfinished batches and those that have ended last. Returns the number of the others.
pub(crate) fn shorten(batches: &mut Vec<BatchStatus>) -> usize {
    let mut ends: Vec<_> = batches
        .iter()
        .filter_map(|it| Some((it.ended?, it.id)))
        .collect();
    ends.sort_unstable();
    let hidden = ends.len().saturating_sub(MAX_ENDED);
    batches.retain(|it| {
        it.ended.is_none_or(|ended| {
            ends.get(hidden)
                .is_some_and(|first| (ended, it.id) >= *first)
        })
    });
    hidden
}

/// Returns the name and state of a command, with the reason if it is not done.
pub(crate) fn command_headline(batch: &BatchStatus, command: &CommandStatus) -> String {
    let reason = match command.state {
        State::Waiting => batch.wait.as_ref().map(ToString::to_string),
        State::Cancelled => batch.stop.map(|it| it.to_string()),
        State::Failed => command.reason.clone(),
        State::Lost => Some("its sandbox was removed, or its agent is away".to_owned()),
        State::Running | State::Done => None,
    };
    let reason = reason
        .map(|it| format!("; {}", polish(&it)))
        .unwrap_or_default();
    format!(
        "{}:{} {}{reason}",
        batch.name,
        command.number,
        command.state.word()
    )
}

pub(crate) fn command_details(batch: &BatchStatus, command: &CommandStatus) -> String {
    let mut text = format!("{}\n", command_headline(batch, command));
    if let Some(input) = &command.input {
        let _ = writeln!(text, "Input: {input}");
    }
    match command.run {
        Some(_) if command.state != State::Running => text + &command.record().describe(),
        _ => format!("{text}Command: {}\n", command.command),
    }
}

/// Describes a batch, with its first failed and lost commands, and with advice.
pub(crate) async fn details(batch: &Hosted<'_>) -> Result<BatchView, Box<dyn Error>> {
    let status = &batch.status;
    let time = |it: Timestamp| utc(it.since(Timestamp(0)).as_secs_f64());
    let owner = status
        .owner
        .as_ref()
        .map(|it| format!(" by {it}"))
        .unwrap_or_default();
    let facts = [
        ("Command", Some(status.command.clone())),
        ("Resources", Some(status.resources.text().to_owned())),
        (
            "Preempted",
            status.preemptions.as_ref().map(ToString::to_string),
        ),
        ("Folder", status.workdir.clone()),
        ("Submitted", Some(time(status.created) + &owner)),
        ("Ended", status.ended.map(time)),
        ("Expires", status.expires.map(time)),
        ("ID", Some(status.id.to_string())),
    ];
    let mut view = BatchView {
        facts: facts
            .into_iter()
            .filter_map(|(title, value)| Some((title, value?)))
            .collect(),
        advice: advice(status),
        ..brief(status)
    };
    for (state, count, titles) in [
        (
            State::Failed,
            status.counts.failed,
            ["FAILED", "INPUT", "REASON"],
        ),
        (State::Lost, status.counts.lost, ["LOST", "INPUT", "HOST"]),
    ] {
        if count == 0 {
            continue;
        }
        let commands = batch
            .commands(Some(state), 1, MAX_FAILURES)
            .await?
            .into_iter();
        let rows: Vec<_> = commands
            .map(|it| {
                let last = if state == State::Lost {
                    it.host
                } else {
                    it.reason
                };
                [
                    it.name,
                    it.input.unwrap_or_else(|| "-".to_owned()),
                    polish(&last.unwrap_or_default()),
                ]
            })
            .collect();
        view.add_commands(titles, &rows, count);
    }
    Ok(view)
}

fn advice(status: &BatchStatus) -> String {
    let (name, counts, mut text) = (quote(status.name.as_str()), status.counts, String::new());
    if counts.failed + counts.cancelled > 0 {
        let _ = writeln!(
            text,
            "`mesos trigger {name}` runs the commands that are not done. --mem and --cpus give them more."
        );
    }
    if counts.lost > 0 {
        let _ = writeln!(
            text,
            "The sandbox of a lost command was removed, or its agent is away. `mesos trigger {name}` makes lost results again."
        );
    }
    if status.is_over() && status.has_uncollected_results() {
        let _ = writeln!(
            text,
            "`mesos logs {name} --output=DIR` collects the results before they expire."
        );
    }
    text
}

/// Returns a batch with all its commands. It has the keys of an attached batch, too.
pub(crate) async fn to_json(batch: &Hosted<'_>) -> Result<String, Box<dyn Error>> {
    #[derive(serde::Serialize)]
    struct Whole<'a> {
        #[serde(flatten)]
        status: &'a BatchStatus,
        #[serde(flatten)]
        common: Value,
        commands: &'a [CommandStatus],
    }
    let (status, mut commands) = (&batch.status, Vec::new());
    batch
        .each_command(|it| {
            commands.push(it);
            Ok(())
        })
        .await?;
    let failed: Vec<_> = commands
        .iter()
        .filter(|it| it.state == State::Failed)
        .map(|it| &it.name)
        .collect();
    let common = json!({
        "is_over": status.is_over(), "progress": status.counts.progress(), "failed": failed, "job": null, "summary": status.summary(),
    });
    Ok(serde_json::to_string_pretty(&Whole {
        status,
        common,
        commands: &commands,
    })?)
}
