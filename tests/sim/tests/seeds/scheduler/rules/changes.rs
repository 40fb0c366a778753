//! A change changes only what it names. A workload keeps its count, and shows the program that it was given. Pausing,
//! resuming or deploying a job again starts no run.

use std::collections::BTreeSet;
use std::time::Duration;

use simulator::parts::EPOCH;

use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact, Launch, Run};
use crate::scheduler::truth::Truth;
use crate::scheduler::workloads::{Job, Layout, Program, Trigger};

pub struct Changes;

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
    let unscheduled = runs.iter().copied().filter(is_unscheduled).count();
    let has_too_many = match job.trigger {
        // `order.rs` judges these runs.
        Trigger::Deploy => return None,
        Trigger::Manual => truth.violates("changes", runs.len() > triggers, &[]),
        _ if unscheduled > triggers + removals + 1 => true,
        Trigger::Daily => {
            let limits = [(truth.has_clock_stepped, Limit::ClockStep)];
            truth.violates("changes", runs.len() > triggers + removals + 1, &limits)
        }
        _ => truth.violates("changes", false, &[]),
    };
    if has_too_many {
        return Some(format!(
            "w{workload} has {runs:?} after {triggers} triggers"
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
    let began = truth.wishes_since(workload, due).first()?.answered?;
    let limits = [(truth.has_clock_stepped, Limit::ClockStep)];
    let is_scheduled = job.trigger == Trigger::Periodic && !truth.is_triggered(workload, run);
    (is_scheduled && was_paused && began < due && truth.violates("changes", true, &limits))
        .then(|| format!("{} was due while its job was paused", launch.task))
}

impl Rule for Changes {
    fn name(&self) -> &'static str {
        "changes"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Sent(launch)) => check_run(
                launch,
                truth.plan.workloads[launch.program.workload].job()?,
                truth,
            ),
            _ => None,
        }
    }

    fn unmet(&self, _: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        let mut statuses = report.statuses.iter().enumerate();
        statuses.find_map(|(workload, status)| {
            let (status, count) = (status.as_ref()?, truth.count(workload)?);
            let program = Program::find(status["command"].as_str()?);
            if program != truth.defined[workload] {
                return Some(format!(
                    "w{workload} shows {program:?}, which is not its version"
                ));
            }
            truth
                .service(workload)
                .filter(|it| it.layout != Layout::PerAgent)?;
            // Finished instances are not wanted any more.
            let shown = status["availability"]["wanted"].as_u64()? + status["finished"].as_u64()?;
            truth.count_judged("changes");
            (shown != count as u64)
                .then(|| format!("w{workload} has the count {shown} instead of {count}"))
        })
    }
}
