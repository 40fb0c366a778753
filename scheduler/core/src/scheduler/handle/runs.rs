//! Makes the runs of jobs due, and ends them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{rollouts, secrets, stops};
use crate::event::Event;
use crate::plan::StopReason;
use crate::plan::runs::MAX_ACTIVE_RUNS;
use crate::request::{Accepted, Answer, Refusal};
use crate::scheduler::Turn;
use crate::scheduler::admission::invalid;
use crate::scheduler::parts::{Agents, ListState, Settings, Store};
use crate::state::{
    Cause, FinishedRun, Instance, Obstacle, Run, RunDoubt, RunResult, Runs, Stage, Workload,
};
use crate::{Name, Timestamp, Version, teams};

/// Makes a run due if its time has come or its parents have finished.
pub(crate) fn advance(
    store: &mut Store,
    agents: &Agents,
    name: &Name,
    turn: &mut Turn<'_, '_>,
) -> Option<()> {
    for number in runs_beyond_recall(store, agents, name, turn.now) {
        finish(store, name, number, RunResult::Unknown, turn);
    }
    let may_be_due =
        |it: &Runs| it.next.is_some_and(|it| it <= turn.now) || !it.finished_parents.is_empty();
    let workload = store.workload(name).filter(|it| may_be_due(&it.runs))?;
    let (job, mut runs) = (workload.spec().job()?, workload.runs.clone());
    let doubt = store.doubt();
    if runs.advance(job, turn.now).is_some()
        && let Some(skipped) = runs.history.back_mut()
    {
        if doubt.is_some_and(|doubt| !doubt.is_resolved() && skipped.due < doubt.began) {
            skipped.result = RunResult::Unknown;
        }
        turn.publish(Event::RunEnded(name.clone(), skipped.clone()));
    }
    if let Some(doubt) = doubt {
        runs.mark_doubtful(job, doubt, workload.runs.total + 1);
    }
    if runs != workload.runs {
        store.edit(name)?.runs = runs;
    }
    Some(())
}

/// Returns the held runs of a job that no agent will tell about, or whose place the next run takes.
fn runs_beyond_recall(store: &Store, agents: &Agents, name: &Name, now: Timestamp) -> Vec<u64> {
    let doubt = store.doubt().filter(|doubt| doubt.has_asked);
    let workload = store.workload(name);
    let Some(((doubt, workload), job)) = doubt
        .zip(workload)
        .zip(workload.and_then(|workload| workload.spec().job()))
    else {
        return Vec::new();
    };
    let is_replaced = workload.runs.has_fresh_cause(job, doubt, now);
    // Agents remember one automatic and one requested run of a job, so a later one erases the answer.
    let is_overtaken = |run: &Run| {
        workload.runs.active.iter().any(|later| {
            later.number > run.number
                && later.doubt.is_none()
                && later.cause.is_automatic() == run.cause.is_automatic()
        })
    };
    let is_over = |run: &&Run| match &run.doubt {
        None => false,
        Some(RunDoubt::MayHaveRun) if doubt.is_open() => is_replaced || is_overtaken(run),
        Some(RunDoubt::MayHaveRun) => doubt.has_lost_agent,
        Some(RunDoubt::Running(_, agent)) => {
            is_replaced
                && agents.list_state() == ListState::Available
                && agents.get(agent).is_none()
        }
        Some(RunDoubt::Over) => true,
    };
    let waiting = workload
        .runs
        .active
        .iter()
        .filter(|run| workload.attempt_of(run).is_none());
    waiting.filter(is_over).map(|run| run.number).collect()
}

/// Stops waiting for the ends of the attempts that a lost state has launched for a job.
pub(super) fn stop_waiting(store: &mut Store, name: &Name) {
    for run in store
        .edit(name)
        .into_iter()
        .flat_map(|job| &mut job.runs.active)
    {
        if matches!(run.doubt, Some(RunDoubt::Running(..))) {
            run.doubt = Some(RunDoubt::Over);
        }
    }
}

/// Ends the doubt about a run whose attempt runs. No lost state can have gone on with it.
pub(super) fn confirm(store: &mut Store, job: &Workload, attempt: &Instance) {
    let is_doubtful = |run: &Run| {
        Some(run.number) == attempt.run
            && matches!(run.doubt, Some(RunDoubt::MayHaveRun | RunDoubt::Over))
    };
    if job.runs.active.iter().any(is_doubtful)
        && let Some(run) = store
            .edit(&job.name)
            .and_then(|job| job.runs.attempted_by(attempt))
    {
        run.doubt = None;
    }
}

/// Returns the number of a job's run for the deployment with this version. Makes it due, unless a lost state has done so.
pub(super) fn for_deployment(
    store: &mut Store,
    name: &Name,
    version: Version,
    now: Timestamp,
) -> Option<u64> {
    let doubt = store.doubt().cloned();
    let workload = store.edit(name)?;
    let current = Arc::clone(&workload.current);
    let runs = &mut workload.runs;
    if let Some(number) = doubt.as_ref().and_then(|_| runs.of_deployment(version.0)) {
        return Some(number);
    }
    if runs.active.len() >= MAX_ACTIVE_RUNS {
        return None;
    }
    let number = runs.add_for(Cause::Deployment(version.0), now);
    if let Some((job, doubt)) = current.spec.job().zip(doubt) {
        runs.mark_doubtful(job, &doubt, number);
    }
    Some(number)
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
    if let Some(number) = is_plain.then(|| release_held(store, name)).flatten() {
        accepted.run = Some(number);
        return Ok(accepted);
    }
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

/// Lets a job's oldest held run start, because a user has decided that. Returns its number.
fn release_held(store: &mut Store, name: &Name) -> Option<u64> {
    let Some(Obstacle::RunInDoubt(number, _)) = store.workload(name)?.obstacle else {
        return None;
    };
    let run = store
        .edit(name)?
        .runs
        .active
        .iter_mut()
        .find(|run| run.number == number)?;
    run.doubt.take().map(|_| number)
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

/// Tells listeners and the job's children that a run has ended. `is_in_doubt` if a lost state may have seen that end.
pub(crate) fn announce_end(
    store: &mut Store,
    name: &Name,
    run: FinishedRun,
    is_in_doubt: bool,
    turn: &mut Turn<'_, '_>,
) {
    let job = store.workload(name).and_then(|it| it.spec().job());
    let starts_children = match run.result {
        RunResult::Succeeded => true,
        RunResult::Failed(_) => job.is_some_and(|job| job.soft_error),
        RunResult::Killed | RunResult::Cancelled | RunResult::Skipped | RunResult::Unknown => false,
    };
    let number = run.number;
    let is_restored = store.doubt().is_some();
    turn.publish(Event::RunEnded(name.clone(), run));
    let children = store.children_of(name).filter(|_| starts_children);
    for child in children.map(|it| it.name.clone()).collect::<Vec<_>>() {
        if let Some(child) = store.edit(&child)
            && !(is_restored && child.runs.has_used(name.as_str(), number, is_in_doubt))
        {
            child.runs.record_parent(name, number, is_in_doubt);
        }
    }
}

/// Returns the runs of a job, if it may have another one.
fn with_room<'a>(store: &'a mut Store, name: &Name) -> Result<&'a mut Runs, Refusal> {
    // The run would get the number of a lost one.
    if store.doubt().is_some_and(|doubt| !doubt.has_asked) {
        let message = "the scheduler is asking the agents what has run since its backup. Try again in a minute";
        return Err(Refusal::Unavailable(message.to_owned()));
    }
    let runs = &mut store.edit_job(name)?.runs;
    if runs.active.len() >= MAX_ACTIVE_RUNS {
        let message = format!("'{name}' has {MAX_ACTIVE_RUNS} unfinished runs already");
        return Err(Refusal::Limit(message));
    }
    Ok(runs)
}

/// Ends a run that has no attempt in progress.
pub(super) fn finish(
    store: &mut Store,
    name: &Name,
    number: u64,
    result: RunResult,
    turn: &mut Turn<'_, '_>,
) {
    let job = store.edit(name);
    if let Some(run) = job.and_then(|it| it.runs.finish(number, None, result, turn.now)) {
        announce_end(store, name, run, false, turn);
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
