//! A change changes only what it names. A workload gets another program only from a definition, a
//! rollback or a failed deployment, and keeps its count. Pausing, resuming or deploying a job again
//! starts no run. A service starts only once the one that it waits for is available.

use simulator::parts::EPOCH;
use std::collections::BTreeSet;
use std::time::Duration;

use super::{Expectation, Report, Rule};
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact, Launch, Run};
use crate::scheduler::truth::{Truth, Wish};
use crate::scheduler::workloads::{Job, Layout, Program, Trigger};

pub struct Changes;

/// Returns why a workload must not have a program.
fn check_program(program: Program, truth: &Truth) -> Option<String> {
    let workload = program.workload;
    for wish in truth.wishes[workload].iter().rev() {
        match &wish.change {
            Change::Define(settings, _) if settings.program == program => return None,
            Change::Define(settings, _) if wish.answered.is_some() => {
                let may_revert = truth.service(workload).is_some() && truth.has_had_trouble();
                let wanted = settings.program;
                return (!may_revert)
                    .then(|| format!("w{workload} has '{program}' instead of '{wanted}'"));
            }
            Change::Rollback => return None,
            _ => {}
        }
    }
    Some(format!("nobody has asked for '{program}'"))
}

/// Returns why a service's program must not start yet.
fn check_order(launch: &Launch, truth: &Truth) -> Option<String> {
    let wishes = &truth.wishes[launch.program.workload];
    let (awaited, wish) = wishes.iter().find_map(|wish| match &wish.change {
        Change::Define(settings, awaited) if settings.program == launch.program => {
            Some(((*awaited)?, wish))
        }
        _ => None,
    })?;
    // A later request takes the place of the deployment.
    let is_last = |wishes: &[Wish]| wishes.last().is_some_and(|it| it.asked == wish.asked);
    let is_in_force = is_last(wishes) && is_last(&truth.wishes[awaited.workload]);
    let mut tasks = truth
        .tasks_of(awaited.workload)
        .filter(|it| it.launch.program == awaited);
    let is_up =
        truth.count(awaited.workload) == Some(0) || tasks.any(|it| it.serves_from.is_some());
    (is_in_force && !is_up).then(|| {
        format!(
            "{} has started before '{awaited}' was available",
            launch.task
        )
    })
}

/// Returns why a job must not have this run.
fn check_run(launch: &Launch, job: Job, truth: &Truth) -> Option<String> {
    let (workload, run) = (launch.program.workload, launch.run?);
    let wishes = &truth.wishes[workload];
    // Each definition of a service that waits for the job is a trigger.
    let awaiting = truth.service_after(workload).into_iter();
    let definitions = awaiting
        .flat_map(|it| &truth.wishes[it])
        .filter(|it| it.program().is_some());
    let triggers = wishes.iter().filter(|it| it.change == Change::Trigger);
    let triggers: usize = triggers.chain(definitions).map(|it| it.attempts).sum();
    let is_unscheduled = |it: &Run| !it.is_scheduled();
    let runs = BTreeSet::from_iter(truth.tasks_of(workload).filter_map(|it| it.launch.run));
    // A schedule that began in the past may be due when its job is created.
    let removals = wishes.iter().filter(|it| it.count.is_none()).count();
    let (count, allowed) = match job.trigger {
        Trigger::Manual => (runs.len(), triggers),
        Trigger::Daily if !truth.has_clock_stepped => (runs.len(), triggers + removals + 1),
        _ => (
            runs.iter().copied().filter(is_unscheduled).count(),
            triggers + removals + 1,
        ),
    };
    if count > allowed {
        return Some(format!(
            "w{workload} has {count} runs after {triggers} triggers: {runs:?}"
        ));
    }
    // Only a run that was due before the pause may still start.
    let due = Duration::from_millis(run.due).checked_sub(EPOCH)?;
    let definitions = truth.wishes_since(workload, due).iter();
    let mut pauses = definitions
        .filter(|it| it.asked <= due)
        .map(|it| match &it.change {
            Change::Define(settings, _) => settings.is_paused,
            _ => false,
        });
    let was_paused = pauses.next() == Some(true) && pauses.all(|it| it);
    let is_scheduled = job.trigger == Trigger::Periodic
        && !truth.was_triggered(workload)
        && !truth.has_clock_stepped;
    let began = truth.wishes_since(workload, due).first()?.answered?;
    (is_scheduled && was_paused && began < due)
        .then(|| format!("{} was due while its job was paused", launch.task))
}

impl Rule for Changes {
    fn name(&self) -> &'static str {
        "changes"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Defined(program)) => check_program(*program, truth),
            Event::Fact(Fact::Sent(launch)) => {
                match truth.plan.workloads[launch.program.workload].job() {
                    Some(job) => check_run(launch, job, truth),
                    None => check_order(launch, truth),
                }
            }
            _ => None,
        }
    }

    fn unmet(&self, _: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        report
            .statuses
            .iter()
            .enumerate()
            .find_map(|(workload, status)| {
                let (status, count) = (status.as_ref()?, truth.count(workload)?);
                let program = Program::find(status["command"].as_str()?)?;
                check_program(program, truth).or_else(|| {
                    truth
                        .service(workload)
                        .filter(|it| it.layout != Layout::PerAgent)?;
                    let (_, rest) = status["summary"].as_str()?.split_once('/')?;
                    let shown: usize = rest.split(',').next()?.parse().ok()?;
                    (shown != count)
                        .then(|| format!("w{workload} has the count {shown} instead of {count}"))
                })
            })
    }
}
