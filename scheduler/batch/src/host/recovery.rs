//! A new leader asks the agents what has run, before it launches anything.
//!
//! After a failover they tell nothing new. But the records may be those of a backup, and nobody can be sure that they
//! are not. Then commands have finished that the records take for waiting.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use extensions::results::{Found, FoundTask, MAX_FOUND_TASKS, Survey};
use messages::v1::{TaskState, TaskStatus};
use tracing::{info, warn};

use super::agents::Agents;
use super::batch::Batch;
use super::{Effect, Host};
use crate::api::BatchId;

/// Maximum time for which launches wait for an agent's answer. A later one still counts.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The same after a restore. It is the time that a new master gives its agents by default.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(600);

/// The first launch that is wanted of each batch.
type Since = BTreeMap<BatchId, u64>;

#[derive(Debug)]
pub(super) struct Recovery {
    /// The first question for each agent. It names the batches that had not ended.
    since: Since,
    /// The rest of the question for each agent that has begun to answer. Empty once it has ended.
    rest: BTreeMap<SocketAddr, Since>,
    timeout: Duration,
    stage: Stage,
}

#[derive(Debug, PartialEq)]
enum Stage {
    NoMaster,
    /// Launches wait for the agents, at most until this time.
    Asking(Duration),
    Over,
}

impl Recovery {
    pub(super) fn new(batches: &[Batch], is_restored: bool) -> Self {
        let first_doubtful = |batch: &Batch| {
            let running = batch.tasks.iter().map(|it| it.1.number).min();
            (batch.id, running.unwrap_or(batch.tasks.launched() + 1))
        };
        let unfinished = batches.iter().filter(|it| it.header.ended.is_none());
        let since: Since = unfinished.map(first_doubtful).collect();
        Self {
            stage: if since.is_empty() {
                Stage::Over
            } else {
                Stage::NoMaster
            },
            since,
            rest: BTreeMap::new(),
            timeout: if is_restored {
                RESTORE_TIMEOUT
            } else {
                TIMEOUT
            },
        }
    }

    /// Returns whether launches must wait.
    pub(super) fn is_active(&self) -> bool {
        self.stage != Stage::Over
    }

    pub(super) const fn deadline(&self) -> Option<Duration> {
        match self.stage {
            Stage::Asking(until) => Some(until),
            Stage::NoMaster | Stage::Over => None,
        }
    }

    /// Starts the wait for the agents, when there is a master that can name them.
    pub(super) fn begin(&mut self, now: Duration) {
        if self.stage == Stage::NoMaster {
            self.stage = Stage::Asking(now + self.timeout);
        }
    }

    pub(super) fn end_if_due(&mut self, agents: &Agents, now: Duration) {
        let Some(until) = self.deadline() else {
            return;
        };
        if agents.are_complete() && agents.keepers().all(|it| self.question(it).is_empty()) {
            info!("the agents have told what has run of the batches");
            self.stage = Stage::Over;
        } else if until <= now {
            warn!("batches go on, although not all agents have told what has run");
            self.stage = Stage::Over;
        }
    }

    fn question(&self, agent: SocketAddr) -> &Since {
        self.rest.get(&agent).unwrap_or(&self.since)
    }
}

impl Host {
    /// Asks each agent that has not told all.
    pub(super) fn send_surveys(&self, effects: &mut Vec<Effect>) {
        effects.extend(self.agents.keepers().filter_map(|it| self.survey(it)));
    }

    fn survey(&self, agent: SocketAddr) -> Option<Effect> {
        let since = Some(self.recovery.question(agent))
            .filter(|it| !it.is_empty())?
            .clone();
        let scheduler = self.config.name.clone();
        Some(Effect::Survey(agent, Survey { scheduler, since }))
    }

    pub(super) fn tasks_found(
        &mut self,
        agent: SocketAddr,
        found: Found,
        effects: &mut Vec<Effect>,
    ) {
        let mut rest = Since::new();
        if let Some(last) = found
            .tasks
            .last()
            .filter(|_| found.tasks.len() >= MAX_FOUND_TASKS)
        {
            rest = self.recovery.question(agent).clone().split_off(&last.batch);
            // The answer may be the repetition of an earlier one.
            (rest.entry(last.batch)).and_modify(|it| *it = last.launch.saturating_add(1).max(*it));
        }
        let has_advanced = rest != *self.recovery.question(agent);
        self.recovery.rest.insert(agent, rest);
        effects.extend(self.survey(agent).filter(|_| has_advanced));
        for task in found.tasks {
            self.task_found(&task, effects);
        }
    }

    fn task_found(&mut self, task: &FoundTask, effects: &mut Vec<Effect>) {
        let Some(key) = self.batches.get(&task.batch).map(|it| it.pool.clone()) else {
            return;
        };
        let status = task.status().unwrap_or_else(|| TaskStatus {
            task_id: task.task.to_proto(),
            agent_id: Some(task.agent.to_proto()),
            state: TaskState::TaskStaging.into(),
            ..TaskStatus::default()
        });
        let is_known = self.knows(task.task.as_str())
            || self.adopt(&key, &status, Some(task.started), effects);
        if is_known && task.end.is_some() {
            self.apply(&key, &status, Some(task.framework.as_str()));
        }
    }
}
