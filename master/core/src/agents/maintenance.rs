//! Operators' plans for an agent: deactivation, draining and scheduled maintenance.

use messages::v1::{DrainInfo, DrainState, Unavailability};
use runtime_core::Time;
use serde::{Deserialize, Serialize};

use super::Agent;
use crate::allocator::Withdrawal;
use crate::maintenance::Machine;

/// An operator's decision that an agent is not offered. It lasts until REACTIVATE_AGENT.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
pub struct Deactivation {
    /// Set if the agent must also kill its tasks.
    pub drain: Option<DrainInfo>,
}

impl Deactivation {
    /// Returns whether the agent still has tasks to kill.
    pub fn is_draining(&self) -> bool {
        self.drain
            .is_some_and(|it| it.state() == DrainState::Draining)
    }

    /// Records the end of draining. Returns whether the agent was draining.
    pub(crate) fn finish_draining(&mut self) -> bool {
        let was_draining = self.is_draining();
        if let Some(drain) = &mut self.drain {
            drain.set_state(DrainState::Drained);
        }
        was_draining
    }

    /// Makes a drained agent a draining one again. Returns whether it was drained.
    pub(crate) fn resume_draining(&mut self) -> bool {
        let drained = (self.drain.as_mut()).filter(|it| it.state() == DrainState::Drained);
        drained
            .map(|it| it.set_state(DrainState::Draining))
            .is_some()
    }

    /// Returns the description for the allocator.
    pub(crate) fn withdrawal(self) -> Withdrawal {
        match self.drain {
            None => Withdrawal::Deactivated,
            Some(_) if self.is_draining() => Withdrawal::Draining,
            Some(_) => Withdrawal::Drained,
        }
    }
}

impl Agent {
    /// Returns the agent's deactivation, which includes the state of draining.
    pub const fn deactivation(&self) -> Option<Deactivation> {
        self.deactivation
    }

    /// Returns the time when this master first told the agent to drain.
    pub const fn drain_started(&self) -> Option<Time> {
        self.drain_started
    }

    /// Returns the scheduled maintenance of the agent's machine.
    pub const fn unavailability(&self) -> Option<Unavailability> {
        self.unavailability
    }

    /// Returns the agent's machine.
    pub fn machine(&self) -> Machine {
        Machine::of_agent(self.hostname(), &self.pid)
    }

    pub(super) fn set_deactivation(&mut self, deactivation: Option<Deactivation>) {
        self.deactivation = deactivation;
        self.drain_started = self.drain_started.filter(|_| deactivation.is_some());
    }

    pub(crate) fn start_draining(&mut self, now: Time) {
        self.drain_started.get_or_insert(now);
    }

    pub(crate) const fn set_unavailability(&mut self, unavailability: Option<Unavailability>) {
        self.unavailability = unavailability;
    }
}
