//! Limits that keep one client from taking all agents, all frameworks or all memory of the master.
//!
//! They only refuse what is new, so known agents can return. The tasks and frameworks that they report
//! have a higher limit (`report_room.rs`).

use model::ids::{AgentId, FrameworkId};
use runtime_core::Pid;
use thiserror::Error;

use crate::frameworks::Client;
use crate::limits::MAX_UNACKNOWLEDGED_TASKS;
use crate::master::Master;
use crate::turn::Turn;

/// The limit that a client has reached.
#[derive(Debug, Error)]
pub(crate) enum NoRoom {
    #[error(
        "The master has {total} agents, {own} of them from this address. Mark unreachable ones as \
         gone, or raise its --max_agents"
    )]
    Agents { total: usize, own: usize },
    #[error(
        "The master has {total} frameworks, {own} of them from this address. Tear down unused \
         ones, or raise its --max_frameworks"
    )]
    Frameworks { total: usize, own: usize },
    #[error(
        "Frameworks and their tasks take {total} MB of the master's memory, those from this address \
         {own} MB. Wait for tasks to end, or raise its --max_framework_memory"
    )]
    Memory { total: usize, own: usize },
    #[error(
        "The framework has not acknowledged the end of {MAX_UNACKNOWLEDGED_TASKS} tasks. It must \
         acknowledge their status updates before it launches more"
    )]
    Unacknowledged,
}

/// Returns whether a client may get more of something. The last quarter is kept for clients that have less
/// than a tenth, so that a greedy one is refused while there is still room for the others.
pub(super) const fn may_grow(own: usize, total: usize, limit: usize) -> bool {
    total < limit - limit / 4 || (total < limit && own < limit.div_ceil(10))
}

/// Returns the client that sends an agent's message. The address in `from` is only claimed.
pub(super) fn sender(turn: &Turn<'_, '_>, from: &Pid) -> Client {
    turn.client.or(Some(from.address.ip()))
}

impl Master {
    /// Checks that the sender of a message may add an agent.
    pub(crate) fn check_room_for_agent(
        &mut self,
        turn: &Turn<'_, '_>,
        from: &Pid,
    ) -> Result<(), NoRoom> {
        let origins = &self.agents.origins;
        let (own, total) = (origins.of(sender(turn, from)), origins.total());
        if may_grow(own, total, self.config.max_agents) {
            return Ok(());
        }
        self.metrics_mut().registrations_over_limit += 1;
        let error = NoRoom::Agents { total, own };
        tracing::warn!(%from, %error, "refusing an agent");
        Err(error)
    }

    /// Counts a new agent towards the share of its sender, until it can no longer return.
    pub(crate) fn count_agent(&mut self, turn: &Turn<'_, '_>, from: &Pid, id: &AgentId) {
        self.agents.origins.add(id, sender(turn, from));
    }

    /// Checks that a client may add a framework.
    pub(crate) fn check_room_for_framework(&mut self, client: Client) -> Result<(), NoRoom> {
        let shares = self.frameworks.shares();
        let (own, total) = (shares.of(client).frameworks, shares.total().frameworks);
        if !may_grow(own, total, self.config.max_frameworks) {
            self.metrics_mut().subscriptions_over_limit += 1;
            return Err(NoRoom::Frameworks { total, own });
        }
        self.check_memory(client)
            .inspect_err(|_| self.metrics_mut().subscriptions_over_limit += 1)
    }

    /// Checks that a framework may launch a task or a group.
    pub(crate) fn check_room_for_tasks(&mut self, id: &FrameworkId) -> Result<(), NoRoom> {
        let Some(framework) = self.frameworks.get(id) else {
            return Ok(());
        };
        if framework.task_counts().ended() >= MAX_UNACKNOWLEDGED_TASKS {
            self.metrics_mut().launches_refused_unacknowledged += 1;
            return Err(NoRoom::Unacknowledged);
        }
        self.check_memory(framework.client())
            .inspect_err(|_| self.metrics_mut().launches_refused_no_memory += 1)
    }

    /// Checks that a client's frameworks may take more memory.
    pub(crate) fn check_memory(&self, client: Client) -> Result<(), NoRoom> {
        let shares = self.frameworks.shares();
        let (own, total) = (shares.of(client).bytes, shares.total().bytes);
        if may_grow(own, total, self.config.max_framework_bytes) {
            return Ok(());
        }
        Err(NoRoom::Memory {
            total: total >> 20,
            own: own >> 20,
        })
    }
}

#[cfg(test)]
mod tests;
