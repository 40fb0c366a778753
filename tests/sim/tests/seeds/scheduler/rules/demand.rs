//! The room that the teams' batches claim. Claims travel in HTTP calls, which no seam shows, so this follows their causes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use extensions::ends::Cause;
use model::{AgentId, TaskId};

use super::preemption::command_of;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::rivals::{Manner, number_of};
use crate::scheduler::truth::Truth;

/// Maximum time for which a batch avoids an agent that has failed a command, before it tries another one there.
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// Time for which that command must run, and in which the claim then follows.
const TRIAL_TIME: Duration = Duration::from_secs(6);

/// Time in which a batch learns from an offer that a maintenance is cancelled, and its claim follows.
const MAINTENANCE_LAG: Duration = Duration::from_secs(8);

#[derive(Default)]
pub(super) struct Demand {
    /// The commands of rivals that have been launched.
    launched: BTreeSet<String>,
    /// The agent of each of their tasks that has not failed.
    agents: BTreeMap<TaskId, AgentId>,
    /// The agents that have failed a command of a batch, by its number.
    failing: BTreeMap<(usize, AgentId), FailingAgent>,
}

struct FailingAgent {
    avoided_until: Duration,
    /// Whether the batch has launched a command there since the failure.
    is_tried: bool,
}

impl Demand {
    pub(super) fn note(&mut self, event: &Event, now: Duration) {
        match event {
            Event::Fact(Fact::RivalSent(task, agent, _)) => {
                self.launched.insert(command_of(task));
                self.agents.insert(task.clone(), agent.clone());
                if let Some(batch) = number_of(task.as_str())
                    && let Some(failing) = self.failing.get_mut(&(batch, agent.clone()))
                    && !failing.is_tried
                {
                    failing.is_tried = true;
                    failing.avoided_until = now + TRIAL_TIME;
                }
            }
            Event::Fact(Fact::RivalFailed(task, Cause::Launch | Cause::Executor)) => {
                if let Some(key) = number_of(task.as_str()).zip(self.agents.remove(task)) {
                    let failing = FailingAgent {
                        avoided_until: now + MAX_PAUSE,
                        is_tried: false,
                    };
                    self.failing.insert(key, failing);
                }
            }
            _ => {}
        }
    }

    /// Iterates over the numbers of a team's batches that have a command which was never launched.
    pub(super) fn batches(&self, team: usize, truth: &Truth) -> impl Iterator<Item = usize> {
        let rivals = truth.plan.rivals.iter().enumerate();
        rivals.filter_map(move |(number, rival)| {
            let own = (self.launched.iter()).filter(|command| number_of(command) == Some(number));
            let wants_more = rival.team == Some(team)
                && matches!(rival.manner, Manner::Batch { count, .. } if own.count() < count);
            wants_more.then_some(number)
        })
    }

    /// Returns the agents that none of those batches accepts.
    pub(super) fn refused_agents(&self, team: usize, truth: &Truth) -> BTreeSet<AgentId> {
        let batches: Vec<_> = self.batches(team, truth).collect();
        let is_refused =
            |agent: &&AgentId| (batches.iter()).all(|batch| self.avoids(*batch, agent, truth));
        truth.agent_ids.keys().filter(is_refused).cloned().collect()
    }

    fn avoids(&self, batch: usize, agent: &AgentId, truth: &Truth) -> bool {
        let failing = self.failing.get(&(batch, agent.clone()));
        let maintenance = truth.rivals.maintenance.get(agent);
        failing.is_some_and(|failing| truth.now < failing.avoided_until)
            || (truth.plan.rivals[batch].has_timeout()
                && maintenance.is_some_and(|seen| truth.now < *seen + MAINTENANCE_LAG))
    }
}
