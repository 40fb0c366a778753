//! A new leader asks the agents what has run, before it launches anything.
//!
//! The records may come from a backup, and list commands as waiting that have finished since. Nothing shows that for
//! sure, so every new leader asks.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::SocketAddr;
use std::time::Duration;

use extensions::results::{Found, FoundTask, MAX_FOUND_TASKS, Survey};
use messages::v1::{TaskState, TaskStatus};
use tracing::{info, warn};

use super::agents::Agents;
use super::batch::Batch;
use super::{Call, Effect, Host};
use crate::api::BatchId;

/// Maximum time for which launches wait for an agent's answer. A later one still counts.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The same after a restore. It is the time that a new master gives its agents by default.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(600);

/// The first launch that is wanted of each batch.
type Since = BTreeMap<BatchId, u64>;

#[derive(Debug)]
pub(super) struct Recovery {
    /// The batches to ask about.
    since: Since,
    /// The open question for each agent that has named its batches. Empty once it has told all.
    questions: BTreeMap<SocketAddr, Since>,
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
        let is_unfinished = |it: &Batch| it.header.ended.is_none();
        // A user may have retried a batch after its end in the backup.
        let doubtful = batches.iter().filter(|it| is_restored || is_unfinished(it));
        let since: Since = doubtful.map(first_doubtful).collect();
        Self {
            stage: if since.is_empty() {
                Stage::Over
            } else {
                Stage::NoMaster
            },
            since,
            questions: BTreeMap::new(),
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
        let has_told_all = |agent| self.questions.get(&agent).is_some_and(Since::is_empty);
        if agents.are_complete() && agents.with_results().all(has_told_all) {
            info!("the agents have told what has run of the batches");
            self.stage = Stage::Over;
        } else if until <= now {
            warn!("batches go on, although not all agents have told what has run");
            self.stage = Stage::Over;
        }
    }
}

impl Host {
    /// Asks an agent about those of its batches that are in doubt, when it names them for the first time.
    pub(super) fn begin_survey<'a>(
        &mut self,
        agent: SocketAddr,
        held: impl Iterator<Item = &'a BatchId>,
        effects: &mut Vec<Effect>,
    ) {
        let Recovery {
            since, questions, ..
        } = &mut self.recovery;
        if let Entry::Vacant(question) = questions.entry(agent) {
            question.insert(held.filter_map(|id| Some((*id, *since.get(id)?))).collect());
            effects.extend(self.survey(agent));
        }
    }

    /// Repeats the open questions.
    pub(super) fn send_surveys(&self, effects: &mut Vec<Effect>) {
        effects.extend(self.agents.with_results().filter_map(|it| self.survey(it)));
    }

    fn survey(&self, agent: SocketAddr) -> Option<Effect> {
        let since = self
            .recovery
            .questions
            .get(&agent)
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
        let Some(question) = self.recovery.questions.get_mut(&agent) else {
            return;
        };
        let mut rest = Since::new();
        if let Some(last) = found
            .tasks
            .last()
            .filter(|_| found.tasks.len() >= MAX_FOUND_TASKS)
        {
            rest = question.clone().split_off(&last.batch);
            // The answer may be the repetition of an earlier one.
            (rest.entry(last.batch)).and_modify(|it| *it = last.launch.saturating_add(1).max(*it));
        }
        if std::mem::replace(question, rest) != *question {
            effects.extend(self.survey(agent));
        }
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
        } else if is_known && self.deferred.remove(task.task.as_str()).is_some() {
            // The master has not known the task, and is asked again now that its agent is there.
            effects.push(Effect::Call(
                key,
                Call::Adopt(task.task.clone(), task.agent.clone()),
            ));
        }
    }
}
