//! The updates of tasks, also of those that the state doesn't know.
//!
//! An unknown task is adopted if its command still needs it: an older state was restored. It is killed if its batch has
//! given it up or was removed. A task of a batch that the state has never had runs on.

use std::time::Duration;

use messages::v1::{TaskState, TaskStatus};
use model::task_state::TaskStateExt as _;

use super::batch::TaskName;
use super::{Call, Effect, Host, PoolKey, STORE_DELAY};
use crate::{DETAILS_TIMEOUT, Task, is_end_without_details};

/// Maximum number of characters that are kept of a task's message.
const MAX_MESSAGE_CHARS: usize = 500;

impl Host {
    pub(super) fn update(
        &mut self,
        key: &PoolKey,
        mut status: TaskStatus,
        effects: &mut Vec<Effect>,
    ) {
        let (now, id, state) = (self.now, status.task_id.value.clone(), status.state());
        if let Some(message) = status
            .message
            .as_mut()
            .filter(|it| it.len() > MAX_MESSAGE_CHARS)
        {
            *message = message.chars().take(MAX_MESSAGE_CHARS).collect();
        }
        let has_ended = state.is_terminal() || state == TaskState::TaskUnknown;
        let is_known = self.knows(&id)
            || (state != TaskState::TaskUnknown && self.adopt(key, &status, None, effects));
        if let Some(pool) = self.pools.get_mut(key) {
            let batch = TaskName::parse(&id).map(|it| it.batch);
            let is_ours = batch
                .is_some_and(|it| self.batches.contains_key(&it) || self.retention.is_removed(it));
            if has_ended || (state == TaskState::TaskUnreachable && !is_known) {
                pool.forget_kill(&id);
            } else if let Some(agent) = status.agent_id.as_ref().filter(|_| is_ours && !is_known) {
                pool.kill(id.as_str().into(), agent.into());
            }
        }
        // An agent may know that a task has finished, although the master has forgotten it.
        let is_doubtful = has_ended && status.uuid.is_none() && self.surveys.is_active();
        if is_known && (is_doubtful || is_end_without_details(&status)) {
            let delay = if is_end_without_details(&status) {
                DETAILS_TIMEOUT
            } else {
                Duration::ZERO
            };
            self.deferred.add(now + delay, key.clone(), status.clone());
        } else if is_known {
            self.deferred.remove(&id);
            self.apply(key, &status, None);
        }
        if status.uuid.is_some() && has_ended {
            self.unstored.updates.push((key.clone(), status));
            self.unstored.store_by(now + STORE_DELAY);
        } else if status.uuid.is_some() {
            effects.push(Effect::Call(
                key.clone(),
                Call::Acknowledge(Box::new(status)),
            ));
        }
    }

    pub(super) fn apply_deferred(&mut self) {
        while !self.surveys.is_active()
            && let Some((key, status)) = self.deferred.pop_due(self.now)
        {
            self.apply(&key, &status, None);
        }
    }

    pub(super) fn knows(&self, task: &str) -> bool {
        let name = TaskName::parse(task);
        name.is_some_and(|it| {
            self.batches
                .get(&it.batch)
                .is_some_and(|batch| batch.tasks.get(it.id).is_some())
        })
    }

    /// Offers an unknown task to its batch. Returns whether that takes it.
    pub(super) fn adopt(
        &mut self,
        key: &PoolKey,
        status: &TaskStatus,
        started: Option<Duration>,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let (Some(name), Some(agent)) = (TaskName::parse(&status.task_id.value), &status.agent_id)
        else {
            return false;
        };
        let host = self.agents.host(&agent.value).to_owned();
        let task = Task::new(
            name.command.to_owned(),
            name.launch,
            agent.value.clone(),
            host,
            started.unwrap_or(self.now),
        );
        let has_finished = status.state() == TaskState::TaskFinished;
        let (is_away, now) = (self.agents.is_away(&agent.value), self.now);
        let batch = self.edit(name.batch).filter(|it| it.pool == *key);
        let is_adopted = batch.is_some_and(|it| it.adopt(task, has_finished, is_away, now));
        if is_adopted && !status.state().is_terminal() {
            effects.push(Effect::Call(
                key.clone(),
                Call::Adopt((&status.task_id).into(), agent.into()),
            ));
        }
        is_adopted
    }

    /// Applies the status of a known task. It has run in the pool's framework, unless another is given.
    pub(super) fn apply(&mut self, key: &PoolKey, status: &TaskStatus, framework: Option<&str>) {
        let own = self.pools.get(key).and_then(|it| it.framework.as_ref());
        let framework = framework.or(own.map(|it| it.as_str())).unwrap_or_default();
        if let Some(name) = TaskName::parse(&status.task_id.value)
            && let Some(batch) = self.batches.get_mut(&name.batch)
        {
            batch.apply(name.id, status, framework, self.now);
            self.touched.insert(name.batch);
        }
    }
}
