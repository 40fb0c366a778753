//! Makes the runs of jobs due, and ends them.

use std::collections::BTreeMap;

use super::{rollouts, secrets, stops};
use crate::event::Event;
use crate::plan::StopReason;
use crate::plan::runs::MAX_ACTIVE_RUNS;
use crate::request::{Accepted, Answer, Refusal};
use crate::scheduler::Turn;
use crate::scheduler::admission::invalid;
use crate::scheduler::parts::{Settings, Store};
use crate::state::{FinishedRun, RunResult, Runs, Stage};
use crate::{Name, Timestamp, teams};

/// Makes a run due if its time has come or its parents have finished.
pub(crate) fn advance(store: &mut Store, name: &Name, turn: &mut Turn<'_, '_>) -> Option<()> {
    let may_be_due =
        |it: &Runs| it.next.is_some_and(|it| it <= turn.now) || !it.finished_parents.is_empty();
    let workload = store.workload(name).filter(|it| may_be_due(&it.runs))?;
    let (job, mut runs) = (workload.spec().job()?, workload.runs.clone());
    if let Some(skipped) = runs.advance(job, turn.now) {
        turn.publish(Event::RunEnded(name.clone(), skipped));
    }
    if runs != workload.runs {
        store.edit(name)?.runs = runs;
    }
    Some(())
}

/// Keeps a restored state from repeating the scheduled runs of the lost one, and from using their numbers again.
pub(super) fn skip_lost(store: &mut Store, turn: &mut Turn<'_, '_>) {
    let lost = store.time_of_lost_state(turn.now);
    for (name, workload) in store.workloads.clone().iter() {
        if let Some(job) = workload.spec().job()
            && let Some(edited) = store.edit(name)
        {
            for number in edited.runs.leave_to_lost_state(job, &lost) {
                finish(store, name, number, RunResult::Skipped, turn);
            }
        }
    }
}

/// Checks a requested run against the limits of the job's team.
pub(crate) fn check_team(store: &Store, settings: &Settings, name: &Name) -> Result<(), Refusal> {
    let job = store.workload(name).filter(|it| it.spec().job().is_some());
    match job.zip(settings.team_usage(name.top_group())?) {
        Some((job, usage)) => teams::check_run(usage, store, job).map_err(Refusal::Limit),
        None => Ok(()),
    }
}

/// Makes a run due on request.
pub(crate) fn trigger(
    store: &mut Store,
    name: &Name,
    arguments: Option<String>,
    env: BTreeMap<String, String>,
    now: Timestamp,
) -> Answer {
    secrets::check_size(name, "arguments", arguments.as_ref().map_or(0, String::len))?;
    check_variables(name, &env)?;
    let mut accepted = Accepted::new(store.version, None);
    let arguments = arguments.filter(|it| !it.is_empty());
    let is_plain = arguments.is_none() && env.is_empty();
    let runs = with_room(store, name)?;
    let number = runs.add(now, arguments);
    accepted.run = Some(number);
    if let Some(run) = runs.active.last_mut() {
        run.env = env;
    }
    // If the deployment's run has failed, let this run decide the version's outcome.
    let job = store.edit_job(name)?;
    if is_plain && job.deployment.is_none() && job.stage != Stage::Done {
        rollouts::await_run(job, number, now);
    }
    Ok(accepted)
}

/// Counts a successful run that has no task.
pub(crate) fn mark_success(
    store: &mut Store,
    name: &Name,
    turn: &mut Turn<'_, '_>,
) -> Result<(), Refusal> {
    let number = with_room(store, name)?.add(turn.now, None);
    finish(store, name, number, RunResult::Succeeded, turn);
    Ok(())
}

/// Ends all due and running runs of a job.
pub(crate) fn kill_all(
    store: &mut Store,
    name: &Name,
    reason: &StopReason,
    turn: &mut Turn<'_, '_>,
) -> Result<(), Refusal> {
    let job = store.edit_job(name)?.clone();
    for run in &job.runs.active {
        match job.tasks().find(|it| it.run == Some(run.number)) {
            Some(attempt) => stops::stop(store, &job, attempt, reason, turn),
            None => finish(store, name, run.number, RunResult::Killed, turn),
        }
    }
    Ok(())
}

/// Tells listeners and the job's children that a run has ended.
pub(crate) fn announce_end(
    store: &mut Store,
    name: &Name,
    run: FinishedRun,
    turn: &mut Turn<'_, '_>,
) {
    let job = store.workload(name).and_then(|it| it.spec().job());
    let starts_children = match run.result {
        RunResult::Succeeded => true,
        RunResult::Failed(_) => job.is_some_and(|job| job.soft_error),
        RunResult::Killed | RunResult::Skipped => false,
    };
    turn.publish(Event::RunEnded(name.clone(), run));
    let children = store.children_of(name).filter(|_| starts_children);
    for child in children.map(|it| it.name.clone()).collect::<Vec<_>>() {
        if let Some(child) = store.edit(&child) {
            child.runs.finished_parents.insert(name.clone());
        }
    }
}

/// Returns the runs of a job, if it may have another one.
fn with_room<'a>(store: &'a mut Store, name: &Name) -> Result<&'a mut Runs, Refusal> {
    let runs = &mut store.edit_job(name)?.runs;
    if runs.active.len() >= MAX_ACTIVE_RUNS {
        let message = format!("'{name}' has {MAX_ACTIVE_RUNS} unfinished runs already");
        return Err(Refusal::Limit(message));
    }
    Ok(runs)
}

/// Ends a run that has no attempt in progress.
fn finish(store: &mut Store, name: &Name, number: u64, result: RunResult, turn: &mut Turn<'_, '_>) {
    let job = store.edit(name);
    if let Some(run) = job.and_then(|it| it.runs.finish(number, None, result, turn.now)) {
        announce_end(store, name, run, turn);
    }
}

fn check_variables(job: &Name, env: &BTreeMap<String, String>) -> Result<(), Refusal> {
    let mut bytes = 0;
    for (name, value) in env {
        if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
            let message = format!("{name:?} needs a name without '=', and no zero byte");
            return Err(invalid(job, "env", message));
        }
        bytes += name.len() + value.len();
    }
    secrets::check_size(job, "env", bytes)
}
