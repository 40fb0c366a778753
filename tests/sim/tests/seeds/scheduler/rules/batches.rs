//! A detached batch ends without a human, and none of its commands fails for the cluster's faults. No command runs twice
//! at once, and none that has finished runs again, while its agent can be reached. "Done" means that it has finished,
//! and that no power cut has come between its end and a sync of its agent's disk. Nobody removes a batch, so no results
//! are released, whatever the clocks and a restored state say.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::TaskId;
use model::task_state::TaskStateExt as _;
use scheduler_batch::api::State;

use super::{Expectation, Report, Rule};
use crate::events::Event;
use crate::scheduler::facts::{BatchFact, Fact};
use crate::scheduler::rivals::DETACHED_PREFIX;
use crate::scheduler::truth::Truth;

#[derive(Default)]
pub struct Batches {
    tasks: BTreeMap<TaskId, Task>,
    /// The last time at which each agent lost its power, or the master gave it up.
    away: BTreeMap<usize, Duration>,
    /// The commands that their users have seen done, and have not retried since, with their batches.
    done: BTreeMap<String, usize>,
    /// The batches whose users have begun to submit them. Each has the time and the text of her latest look, and whether
    /// that left nothing to do.
    looks: BTreeMap<usize, (Duration, String, bool)>,
    /// The tasks whose success an agent has reported.
    finished: BTreeSet<TaskId>,
}

struct Task {
    agent: usize,
    container: String,
    started: Duration,
    runs: bool,
    result: ResultFiles,
}

/// The place of a task's result.
#[derive(Clone, Copy, PartialEq)]
enum ResultFiles {
    Unwritten,
    /// Only in the machine's memory, since this time.
    Cached(Duration),
    Synced,
    LostInPowerCut,
}

fn command_of(task: &TaskId) -> &str {
    task.as_str().split('.').next().unwrap_or_default()
}

impl Batches {
    /// Returns whether the scheduler could know of a task, and of its end.
    fn is_within_reach(&self, task: &Task, truth: &Truth) -> bool {
        // Nothing tells the scheduler that a state which was put back is old, so it waits only briefly for the agents.
        let is_put_back = truth.restored.is_some() && truth.plan.has_put_back();
        self.away
            .get(&task.agent)
            .is_none_or(|it| *it < task.started)
            && (!is_put_back || truth.plan.late_faults.is_empty())
    }

    fn check_launch(&self, id: &TaskId, truth: &Truth) -> Option<String> {
        truth.count_judged("batches");
        if self.done.contains_key(command_of(id)) {
            return Some(format!(
                "{id} starts, although its command was shown as done"
            ));
        }
        let earlier = self
            .tasks
            .iter()
            .filter(|it| command_of(it.0) == command_of(id));
        earlier
            .filter(|it| self.is_within_reach(it.1, truth))
            .find_map(|(other, task)| {
                let fault = if task.runs { "runs" } else { "has finished" };
                (task.runs || self.finished.contains(other))
                    .then(|| format!("{id} starts, although {other} {fault}"))
            })
    }

    fn check_look(
        &mut self,
        batch: usize,
        commands: &[(String, State, Option<String>)],
    ) -> Option<String> {
        commands.iter().find_map(|(name, state, task)| match state {
            State::Failed => Some(format!("{name} has failed")),
            State::Done
                if task
                    .as_ref()
                    .is_none_or(|it| !self.tasks.contains_key(it.as_str())) =>
            {
                Some(format!(
                    "{name} is shown as done by {task:?}, which has never run"
                ))
            }
            State::Done
                if (task.as_ref().and_then(|id| self.tasks.get(id.as_str())))
                    .is_some_and(|task| task.result == ResultFiles::LostInPowerCut) =>
            {
                Some(format!(
                    "{name} is shown as done, although a power cut has lost its result"
                ))
            }
            State::Done => self.done.insert(name.clone(), batch).and(None),
            _ => None,
        })
    }

    fn fact(&mut self, batch: usize, fact: &BatchFact, truth: &Truth) -> Option<String> {
        match fact {
            BatchFact::Submitting => _ = self.looks.insert(batch, Default::default()),
            BatchFact::Retrying => self.done.retain(|_, it| *it != batch),
            BatchFact::Missing(_) if truth.restored.is_none() => {
                return Some(format!("the batch {batch} has vanished"));
            }
            // It is younger than the backup.
            BatchFact::Missing(asked) => {
                _ = self.looks.insert(batch, (*asked, String::new(), true))
            }
            // An answer from before a restore says nothing about the restored state.
            BatchFact::Seen(asked, ..) if truth.restored > Some(*asked) => {}
            BatchFact::Seen(asked, summary, commands) => {
                let is_done = commands.iter().all(|it| it.1 == State::Done);
                self.looks.insert(batch, (*asked, summary.clone(), is_done));
                return self.check_look(batch, commands);
            }
        }
        None
    }

    /// Moves the results that an agent has had in its memory since `time` or longer.
    fn move_cached(&mut self, agent: usize, time: Duration, to: ResultFiles) {
        for task in self.tasks.values_mut().filter(|task| task.agent == agent) {
            if matches!(task.result, ResultFiles::Cached(since) if since <= time) {
                task.result = to;
            }
        }
    }

    fn stop(&mut self, is_stopped: impl Fn(&Task) -> bool) {
        self.tasks
            .values_mut()
            .filter(|it| is_stopped(it))
            .for_each(|it| it.runs = false);
    }
}

impl Rule for Batches {
    fn name(&self) -> &'static str {
        "batches"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Launched {
                agent,
                container,
                task,
                ..
            } if task.as_str().starts_with(DETACHED_PREFIX) => {
                let broken = self.check_launch(task, truth);
                let (agent, container, started) = (*agent, container.clone(), truth.now);
                self.tasks.insert(
                    task.clone(),
                    Task {
                        agent,
                        container,
                        started,
                        runs: true,
                        result: ResultFiles::Unwritten,
                    },
                );
                return broken;
            }
            Event::Said {
                container,
                task,
                state,
                ..
            } if state.is_terminal() => {
                self.stop(|run| run.container == *container);
                if let Some(task) = self.tasks.get_mut(task) {
                    task.result = ResultFiles::Cached(truth.now);
                }
            }
            Event::Exited { container, .. } => self.stop(|it| it.container == *container),
            Event::Fact(Fact::SuccessReported(task)) => _ = self.finished.insert(task.clone()),
            Event::Fact(Fact::Synced(agent, began)) => {
                self.move_cached(*agent, *began, ResultFiles::Synced)
            }
            Event::Fact(Fact::PowerLost(agent)) => {
                self.away.insert(*agent, truth.now);
                self.move_cached(*agent, truth.now, ResultFiles::LostInPowerCut);
            }
            Event::Fact(Fact::Unreachable(id) | Fact::MarkedGone(id)) => {
                self.away
                    .extend(truth.agent_ids.get(id).map(|it| (*it, truth.now)));
            }
            Event::Fact(Fact::Released(batch)) => {
                return Some(format!("the results of {batch} are released"));
            }
            Event::Fact(Fact::Restored) => self.done.clear(),
            Event::Fact(Fact::Batch(batch, fact)) => return self.fact(*batch, fact, truth),
            _ => {}
        }
        None
    }

    fn unmet(&self, expectation: &Expectation, _: &Report, truth: &Truth) -> Option<String> {
        let mut early = truth
            .plan
            .batches
            .iter()
            .enumerate()
            .filter(|it| it.1.starts.is_some());
        let unsubmitted = early.find(|it| !self.looks.contains_key(&it.0));
        let mut looks = self.looks.iter();
        let open = looks.find(|(_, (asked, _, is_done))| !is_done || *asked < expectation.since);
        (open.map(|(batch, (_, summary, _))| format!("the batch {batch} has not ended: {summary}")))
            .or(unsubmitted.map(|it| format!("the batch {} was not submitted", it.0)))
    }
}
