//! Only preemptible tasks are killed, and only for a launch. Every batch ends, and no command fails for its preemption
//! or finishes twice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::v1::TaskState;
use model::{AgentId, TaskId};

use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::rivals::{Manner, is_rival, team_of};
use crate::scheduler::truth::{LAG, Truth};

/// Time from a preemption until the launch for which it has made room.
const USED_WITHIN: Duration = Duration::from_secs(20);

#[derive(Default)]
pub struct Preemption {
    /// The agent of each rival's task, and whether it is preemptible.
    tasks: BTreeMap<TaskId, (AgentId, bool)>,
    /// The commands whose latest task was preempted.
    preempted: BTreeSet<String>,
    finished: BTreeSet<String>,
    /// The finished tasks whose agents have yet to report that, by their containers.
    unreported: BTreeMap<String, TaskId>,
    /// The preemptions that no launch has followed yet, with their times.
    unused: BTreeMap<TaskId, Duration>,
    ended_batches: usize,
}

pub(super) fn command_of(task: &TaskId) -> String {
    task.as_str()
        .split('.')
        .next()
        .unwrap_or_default()
        .to_owned()
}

impl Preemption {
    fn check_success(&mut self, container: &str, task: &TaskId, truth: &Truth) -> Option<String> {
        self.unreported.insert(container.to_owned(), task.clone());
        let limits = [(!truth.is_calm_since(Duration::ZERO), Limit::Unconfirmed)];
        let is_repeated = !self.finished.insert(command_of(task));
        (is_repeated && truth.violates("preemption", true, &limits))
            .then(|| format!("{task} is the second to finish its command"))
    }

    fn check_kill(&mut self, task: &TaskId, truth: &Truth) -> Option<String> {
        let (agent, is_preemptible) = self.tasks.remove(task)?;
        // A batch kills a task that it has given up.
        let limits = [(truth.unreachable.contains(&agent), Limit::Unreachable)];
        let is_protected = !is_preemptible || !truth.plan.cluster.master.preemption;
        let is_violation = truth.violates("preemption", is_protected, &limits);
        if !truth.unreachable.contains(&agent) {
            self.preempted.insert(command_of(task));
            self.unused.insert(task.clone(), truth.now);
        }
        is_violation.then(|| format!("{task} was killed, and may not be"))
    }
}

impl Rule for Preemption {
    fn name(&self) -> &'static str {
        "preemption"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::RivalSent(task, agent, is_preemptible)) => {
                self.tasks
                    .insert(task.clone(), (agent.clone(), *is_preemptible));
                self.preempted.remove(&command_of(task));
                if truth.plan.cluster.master.team_shares {
                    let team = |task: &TaskId| team_of(task, &truth.plan);
                    self.unused.retain(|victim, _| team(victim) == team(task));
                }
            }
            Event::Fact(Fact::RivalKilled(task)) => return self.check_kill(task, truth),
            Event::Accepted(_, _, tasks, _) if tasks.iter().any(|it| !is_rival(it.0.as_str())) => {
                self.unused.clear()
            }
            // A move makes room for the volumes and reservations on its destination.
            Event::Requested(Some(_), request) if request.creates.is_some() => self.unused.clear(),
            Event::Said {
                container,
                task,
                state: TaskState::TaskFinished,
                ..
            } if is_rival(task.as_str()) => return self.check_success(container, task, truth),
            Event::Fact(Fact::SuccessReported(task)) => {
                self.unreported.retain(|_, other| other != task)
            }
            // A fault has killed the container, and nobody can know that its command had ended.
            Event::Exited {
                container,
                how: "killed",
            } => {
                let task = self.unreported.remove(container)?;
                self.finished.remove(&command_of(&task));
            }
            Event::Fact(Fact::BatchEnded(failed)) => {
                self.ended_batches += 1;
                let is_own_fault = failed.iter().all(|it| !self.preempted.contains(it));
                let is_outage =
                    !failed.is_empty() && is_own_fault && !truth.is_calm_since(Duration::ZERO);
                let limits = [(is_outage, Limit::Outage)];
                return truth
                    .violates("preemption", !failed.is_empty(), &limits)
                    .then(|| format!("{failed:?} have failed"));
            }
            _ => {}
        }
        None
    }

    fn look(&mut self, truth: &Truth) -> Option<String> {
        let (task, at) = self
            .unused
            .iter()
            .find(|it| *it.1 + USED_WITHIN < truth.now)
            .map(|it| (it.0.clone(), *it.1))?;
        self.unused.remove(&task);
        let since = at.saturating_sub(LAG);
        let requests = truth.wishes.iter().flatten().map(|it| it.asked);
        let drains = truth.agents.iter().filter_map(|it| it.drained);
        let limits = [
            (!truth.is_calm_since(since), Limit::Outage),
            (
                requests
                    .chain(truth.replaced.values().copied())
                    .chain(truth.stops_asked.values().copied())
                    .chain(drains)
                    .any(|it| it + truth.plan.cluster.latency * 10 >= at),
                Limit::LaterRequest,
            ),
        ];
        truth
            .violates("preemption", true, &limits)
            .then(|| format!("{task} was killed at {at:?}, and nothing was launched"))
    }

    fn unmet(&self, expectation: &Expectation, _: &Report, truth: &Truth) -> Option<String> {
        let batches = truth
            .plan
            .rivals
            .iter()
            .filter(|it| matches!(it.manner, Manner::Batch { .. }));
        (expectation.despite.is_none() && self.ended_batches < batches.count())
            .then(|| "a batch has not ended".to_owned())
    }
}
