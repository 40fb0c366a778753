//! An agent's total resources, which operations and estimates of revocable resources change.

use std::sync::Arc;

use messages::v1::agent_info::capability::Type;
use model::Resources;

use super::Agent;
use crate::offers::{Offer, Offers};

impl Agent {
    /// Returns whether the agent applies operations itself. Older ones are sent all their
    /// reservations and volumes instead.
    pub fn applies_operations(&self) -> bool {
        self.capabilities.has(Type::ResourceProvider)
    }

    /// Returns the resources that no task or executor uses up. Shared volumes are never used up.
    pub(crate) fn unused(&self) -> Resources {
        self.total() - &self.total_used().unallocated().non_shared()
    }

    /// Returns whether a task or executor uses one of these volumes, which have no allocation.
    pub(crate) fn uses_any(&self, volumes: &Resources) -> bool {
        let used = self.total_used().unallocated();
        volumes.iter().any(|volume| used.contains_one(volume))
    }

    /// Returns whether the agent still has the resources that the allocator chose for an offer. The
    /// total may have changed while they were on their way.
    pub(crate) fn can_offer(&self, resources: &Resources, offers: &Offers) -> bool {
        if !self.has_total_changed {
            return true;
        }
        let offered: Resources = offers.on_agent(self.id()).map(Offer::resources).sum();
        let free = self.unused() - offered.unallocated().non_shared();
        free.contains(&resources.unallocated())
    }

    pub(super) fn set_total(&mut self, total: Arc<Resources>) {
        self.has_total_changed |= self.total != total;
        self.total = total;
    }
}
