//! Intervals follow the monotonic clock: steps of the wall clock neither delay checks nor shorten the
//! delay before a retry. Schedules go on after a step.

use std::collections::BTreeMap;
use std::time::Duration;

use model::ids::TaskId;

use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact, Launch};
use crate::scheduler::truth::{LAG, Truth};
use crate::scheduler::workloads::{CHECK_INTERVAL, Checks, RETRY_DELAY, Trigger};

#[derive(Default)]
pub struct Clocks {
    /// Time of the scheduler's latest check of each task.
    probed: BTreeMap<TaskId, Duration>,
}

fn check_retry(launch: &Launch, truth: &Truth) -> Option<String> {
    // A job that resumes has no retries.
    let run = launch
        .run
        .filter(|_| !truth.plan.workloads[launch.program.workload].resumes())?;
    let attempts = truth
        .tasks_of(launch.program.workload)
        .filter(|it| it.launch.run == Some(run));
    let mut earlier = attempts.filter(|it| it.started.is_some());
    earlier.find_map(|attempt| {
        let (delay, tick) = (truth.now - attempt.ended?, truth.plan.cluster.tick);
        let limits = [(
            truth.gone.contains(&attempt.launch.agent_id),
            Limit::GivenUp,
        )];
        truth
            .violates("clocks", delay + tick < RETRY_DELAY, &limits)
            .then(|| format!("{} is a retry after only {delay:?}", launch.task))
    })
}

impl Rule for Clocks {
    fn name(&self) -> &'static str {
        "clocks"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Probed(task)) => {
                let last = self.probed.insert(task.clone(), truth.now)?;
                truth.violates(
                    "clocks",
                    false,
                    &[(!truth.is_calm_since(last), Limit::Outage)],
                );
                None
            }
            Event::Fact(Fact::Sent(launch)) => check_retry(launch, truth),
            _ => None,
        }
    }

    fn look(&mut self, truth: &Truth) -> Option<String> {
        let workloads = &truth.plan.workloads;
        let checked = truth
            .tasks
            .values()
            .filter(|it| workloads[it.workload()].checks() == Checks::Scheduler);
        checked.filter(|it| it.serves()).find_map(|task| {
            let last = self
                .probed
                .get(&task.launch.task)
                .copied()
                .or(task.started)?;
            (truth.now > last + CHECK_INTERVAL + LAG && truth.is_calm_since(last))
                .then(|| format!("{} was last checked at {last:?}", task.launch.task))
        })
    }

    fn unmet(&self, expectation: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        if expectation.despite.is_some() {
            return None;
        }
        let mut workloads = truth.plan.workloads.iter().enumerate();
        workloads.find_map(|(workload, it)| {
            it.job().filter(|it| it.trigger == Trigger::Periodic)?;
            truth.count(workload)?;
            let is_paused =
                truth.wishes[workload]
                    .iter()
                    .rev()
                    .find_map(|it| match &it.change {
                        Change::Define(settings, _) => Some(settings.is_paused),
                        _ => None,
                    })?;
            let mut runs = truth
                .tasks_of(workload)
                .filter(|it| it.sent > expectation.since);
            let summary = report.statuses[workload].as_ref().map(|it| &it["summary"]);
            let has_stopped = !runs.any(|it| it.launch.run.is_some_and(|it| it.is_scheduled()));
            (!is_paused && truth.violates("clocks", has_stopped, &[]))
                .then(|| format!("the schedule of w{workload} has stopped: {summary:?}"))
        })
    }
}
