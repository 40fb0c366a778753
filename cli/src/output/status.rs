//! Formats the status of services and jobs.

use std::fmt::Write as _;

use extensions::task_names::shown_in;
use scheduler_formats::status::{InstanceState, InstanceStatus, RunStatus, Status, VolumeStatus};
use webui::format::megabytes;

use super::hints::polish;
use super::some_of;
use crate::table::table;
use crate::terminal;

/// Number of runs, and of earlier versions, to show. `--json` has all that are kept.
const MAX_HISTORY: usize = 5;

/// Returns a table with a row for each workload.
pub(crate) fn overview(all: Vec<Status>) -> String {
    let rows = Vec::from_iter(all.into_iter().map(row));
    table(["NAME", "KIND", "STATE"], &rows)
}

/// Returns the name, kind and state of a workload.
pub(crate) fn row(status: Status) -> [String; 3] {
    if status.is_volume {
        return [
            status.shown_name().to_owned(),
            "volume".to_owned(),
            status.summary,
        ];
    }
    let kind = if status.is_job { "job" } else { "service" };
    [status.name, kind.to_owned(), polish(&status.summary)]
}

/// Returns a line with the state and the first addresses.
pub(crate) fn headline(status: &Status) -> String {
    let running = status
        .instances
        .iter()
        .filter(|it| matches!(it.state, InstanceState::Healthy | InstanceState::Running));
    let addresses = running.filter_map(|it| it.addresses.first().filter(|it| it.contains(':')));
    let addresses = Vec::from_iter(addresses.cloned());
    let mut text = format!("{} {}", status.name, status.summary);
    if !addresses.is_empty() {
        let _ = write!(text, ", at {}", some_of(&addresses));
        text.extend(status.published_text().map(|it| format!(" and {it}")));
    } else if !status.loopback.is_empty() {
        text.extend(status.published_text().map(|it| format!(", at {it}")));
    }
    text + "\n"
}

pub(crate) fn details(status: &Status) -> String {
    let mut text = format!("{} {}\n", status.name, polish(&status.summary));
    let earlier = status.versions.iter().skip(1).take(MAX_HISTORY);
    let earlier: Vec<_> = earlier.map(|it| version_name(status, it)).collect();
    let version = match version_name(status, &status.version) {
        name if name == status.version => name,
        number => format!("{number}, of {}", status.version),
    };
    let joined = status.further_networks.iter();
    let joined = Vec::from_iter(joined.map(|(group, name)| format!("{group} as {name}")));
    let facts = [
        (
            "runs",
            Some(status.shown_command().trim().replace('\n', "; ")),
        ),
        ("image", status.image_digest.clone()),
        ("published", status.published_text()),
        ("joins", (!joined.is_empty()).then(|| joined.join(", "))),
        ("when", status.trigger.clone()),
        ("next run", status.next_run.clone()),
        ("waits since", status.waiting_since.clone()),
        ("version", Some(version)),
        ("earlier", (!earlier.is_empty()).then(|| earlier.join(", "))),
        (
            "last failure",
            status
                .last_failure
                .as_ref()
                .map(|it| format!("{} {}", it.time, polish(&it.message))),
        ),
    ];
    for (name, value) in facts
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
    {
        let _ = writeln!(text, "  {name:<13}{value}");
    }
    if !status.instances.is_empty() {
        let _ = write!(text, "\n{}", instance_table(status));
    }
    if let Some(problem) = status.instances.iter().find_map(|it| it.problem.as_ref()) {
        let _ = writeln!(text, "A health check fails: {problem}");
    }
    if !status.volumes.is_empty() {
        let rows = Vec::from_iter(status.volumes.iter().map(volume_row));
        let titles = ["VOLUME", "INSTANCE", "STATE", "SIZE", "HOST", "FOLDER"];
        let _ = write!(text, "\n{}", table(titles, &rows));
    }
    for warning in status.volume_warnings.iter().chain(&status.image_warnings) {
        let _ = writeln!(text, "\nWarning: {warning}");
    }
    if let Some(advice) = &status.advice {
        let _ = writeln!(text, "\n{}", polish(advice));
    }
    if !status.runs.is_empty() {
        let rows = Vec::from_iter(status.runs.iter().take(MAX_HISTORY).map(run_row));
        let _ = write!(
            text,
            "\n{}",
            table(["RUN", "DUE", "TOOK", "ATTEMPTS", "RESULT"], &rows)
        );
    }
    text
}

/// Returns the number of a version for a terminal. Scripts expect its time.
fn version_name(status: &Status, time: &str) -> String {
    let number = status
        .version_numbers
        .get(time)
        .filter(|_| terminal::size().is_some());
    number.map_or_else(|| time.to_owned(), u32::to_string)
}

fn instance_table(status: &Status) -> String {
    let rows = status.instances.iter();
    let rows = rows.map(|it| instance_row(&status.name, it));
    if terminal::size().is_none() {
        // Scripts expect the state in the first column, and the task's ID in the last.
        let titles = ["STATE", "ADDRESSES", "AGE", "VERSION", "INSTANCE", "TASK"];
        return table(titles, &Vec::from_iter(rows));
    }
    let rows =
        rows.zip(&status.instances)
            .map(|([state, addresses, age, version, name, _], it)| {
                let host = it.machine.clone();
                let is_current = status.equivalent_versions.contains(&version);
                [
                    name,
                    state,
                    host,
                    addresses,
                    age,
                    version_name(
                        status,
                        if is_current {
                            &status.version
                        } else {
                            &version
                        },
                    ),
                ]
            });
    let titles = ["INSTANCE", "STATE", "HOST", "ADDRESSES", "AGE", "VERSION"];
    table(titles, &Vec::from_iter(rows))
}

fn instance_row(workload: &str, it: &InstanceStatus) -> [String; 6] {
    [
        it.state.word().to_owned(),
        it.addresses.join(" "),
        it.age.clone(),
        it.version.clone(),
        shown_in(workload, it.task_id.as_str()),
        it.task_id.to_string(),
    ]
}

fn volume_row(it: &VolumeStatus) -> [String; 6] {
    let size = it.megabytes.map(|size| megabytes(size as f64));
    let folder = match &it.folder {
        Some(folder) if folder.starts_with('/') => folder.clone(),
        Some(folder) => format!("WORK_DIR/{folder}"),
        None => format!("…/{}", it.id),
    };
    let (state, host) = (it.state.clone(), it.host.clone());
    let (name, instance) = match it.consumers {
        Some(_) => (it.service.clone(), "all".to_owned()),
        None => (it.path.clone(), it.instance_name()),
    };
    [
        name,
        instance,
        state,
        size.unwrap_or_default(),
        host,
        folder,
    ]
}

fn run_row(it: &RunStatus) -> [String; 5] {
    [
        &it.number.to_string(),
        &it.due,
        &it.took,
        &it.attempts.to_string(),
        &polish(&it.result),
    ]
    .map(String::clone)
}
