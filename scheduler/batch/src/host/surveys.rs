//! A new leader asks the agents what has run, before it launches anything.
//!
//! A batch counts its own launches, so each one beyond its stored count shows that the state is old. The scheduler's
//! `Recovery` then decides how long all wait for absent agents.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use extensions::results::{Found, FoundTask, MAX_FOUND_TASKS, Survey};
use messages::v1::{TaskState, TaskStatus};
use scheduler_core::RecoveryState;

use super::batch::Batch;
use super::{Call, Effect, Host};
use crate::api::BatchId;

/// Maximum time for which launches wait for an agent's answer. A later one still counts.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The first launch that is wanted of each batch.
pub(super) type Since = BTreeMap<BatchId, u64>;

#[derive(Debug, Default)]
pub(super) struct Surveys {
    state: RecoveryState,
    /// The inherited batches to ask about.
    since: Since,
    /// Those that had ended. They are asked about only if the state is old, since a user may have retried them.
    ended: Since,
    /// Whether launches wait for the agents.
    is_active: bool,
    /// The end of that wait. `None` while no master can name the agents.
    deadline: Option<Duration>,
}

impl Surveys {
    pub(super) fn new(batches: &[Batch]) -> Self {
        let first_doubtful = |batch: &Batch| {
            let running = batch.tasks.iter().map(|(_, task)| task.number).min();
            (batch.id, running.unwrap_or(batch.tasks.launched() + 1))
        };
        let those = |has_ended| {
            let chosen = batches
                .iter()
                .filter(move |batch| batch.header.ended.is_some() == has_ended);
            chosen.map(first_doubtful).collect::<Since>()
        };
        let since = those(false);
        Self {
            is_active: !since.is_empty(),
            since,
            ended: those(true),
            ..Self::default()
        }
    }

    /// Returns whether launches must wait.
    pub(super) const fn is_active(&self) -> bool {
        self.is_active
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        self.deadline
            .filter(|_| self.is_active && self.state != RecoveryState::Restoring)
    }

    /// Starts the time for the answers, when there is a master that can name the agents.
    pub(super) fn begin(&mut self, now: Duration) {
        self.deadline.get_or_insert(now + TIMEOUT);
    }

    pub(super) fn end_if_due(&mut self, have_all_told: bool, now: Duration) {
        self.is_active &= !have_all_told && self.deadline().is_none_or(|deadline| now < deadline);
    }
}

impl Host {
    pub(super) fn recovery_changed(&mut self, state: RecoveryState) {
        let surveys = &mut self.surveys;
        let before = std::mem::replace(&mut surveys.state, state);
        if state.is_old() && !before.is_old() {
            surveys.since.append(&mut surveys.ended);
            surveys.is_active = !surveys.since.is_empty();
            self.agents.survey_again();
        }
        surveys.deadline = surveys.deadline.map(|_| self.now + TIMEOUT);
    }

    /// Asks an agent about those of its batches that are in doubt, when it names them for the first time.
    pub(super) fn begin_survey<'a>(
        &mut self,
        agent: SocketAddr,
        held: impl Iterator<Item = &'a BatchId>,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(question @ None) = self.agents.question(agent) {
            let since = |id: &BatchId| Some((*id, *self.surveys.since.get(id)?));
            *question = Some(held.filter_map(since).collect());
            effects.extend(self.survey(agent));
        }
    }

    /// Returns an agent's open question.
    pub(super) fn survey(&mut self, agent: SocketAddr) -> Option<Effect> {
        let since = self
            .agents
            .question(agent)?
            .clone()
            .filter(|since| !since.is_empty())?;
        let scheduler = self.config.name.clone();
        Some(Effect::Survey(agent, Survey { scheduler, since }))
    }

    pub(super) fn tasks_found(
        &mut self,
        agent: SocketAddr,
        found: Found,
        effects: &mut Vec<Effect>,
    ) {
        let Some(Some(question)) = self.agents.question(agent) else {
            return;
        };
        let mut rest = Since::new();
        if let Some(last) = found.tasks.get(MAX_FOUND_TASKS - 1) {
            rest = question.clone().split_off(&last.batch);
            // The answer may be the repetition of an earlier one.
            let next = last.launch.saturating_add(1);
            rest.entry(last.batch)
                .and_modify(|since| *since = next.max(*since));
        }
        if std::mem::replace(question, rest) != *question {
            effects.extend(self.survey(agent));
        }
        let is_lost = |task: &&FoundTask| {
            self.batches
                .get(&task.batch)
                .is_some_and(|batch| batch.lacks_launch(task))
        };
        if let Some(task) = found.tasks.iter().find(is_lost) {
            effects.push(Effect::LostLaunch(task.task.clone()));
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
