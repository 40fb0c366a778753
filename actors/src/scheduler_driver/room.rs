//! The remaining resources of an offer while tasks are placed on it.

use messages::v1::{AgentId, ExecutorId, FrameworkId, Offer, Resource};
use model::resources::{Reservation, Value, ValueRef};
use model::{Resources, Role};

/// The resources of an offer that no task uses yet.
///
/// ```
/// use actors::scheduler_driver::Room;
/// use model::{Resources, Role};
///
/// let role = Role::any();
/// let offered = Resources::parse("cpus:1;mem:128", &role).unwrap();
/// let offer = messages::v1::Offer { resources: offered.to_proto(), ..Default::default() };
/// let needs = Resources::parse("cpus:0.6;mem:32", &role).unwrap();
///
/// let mut room = Room::of(&offer, &role);
/// assert!(room.take(&needs).is_some());
/// assert!(room.take(&needs).is_none());
/// ```
#[derive(Debug, Clone)]
pub struct Room {
    agent_id: AgentId,
    framework_id: FrameworkId,
    /// The executors that run on the agent, or have been placed on this offer.
    executors: Vec<ExecutorId>,
    left: Resources,
    role: Role,
}

impl Room {
    /// Returns all resources of the offer, for a framework with one role.
    pub fn of(offer: &Offer, role: &Role) -> Self {
        let mut left = Resources::from_proto_lossy(&offer.resources);
        // With only one role, the allocation info is redundant.
        left.unallocate();
        Self {
            agent_id: offer.agent_id.clone(),
            framework_id: offer.framework_id.clone(),
            executors: offer.executor_ids.clone(),
            left,
            role: role.clone(),
        }
    }

    /// Returns the agent that the resources belong to.
    pub fn agent_id(&self) -> &AgentId {
        &self.agent_id
    }

    /// Returns the remaining resources.
    pub fn left(&self) -> &Resources {
        &self.left
    }

    /// Takes the resources that a task needs, starting with those reserved for the role. Returns
    /// `None` if there are not enough.
    pub fn take(&mut self, needs: &Resources) -> Option<Vec<Resource>> {
        let wanted = if self.role.is_any() {
            needs.clone()
        } else {
            needs.push_reservation(&Reservation::new_static(self.role.clone()))
        };
        let found = self.left.find(&wanted)?;
        if !self.left.contains(&found) {
            return None;
        }
        self.left -= found.clone();
        Some(found.to_proto())
    }

    pub(crate) fn framework_id(&self) -> &FrameworkId {
        &self.framework_id
    }

    /// Takes one of the ports. Any number will do as `choice`.
    pub(crate) fn take_port(&mut self, choice: u64) -> Option<(u16, Vec<Resource>)> {
        let ports = self.left.iter().filter(|it| it.name() == "ports");
        let ranges = ports.flat_map(|ports| match ports.value() {
            ValueRef::Ranges(ranges) => ranges.as_slice(),
            _ => &[],
        });
        // A program that binds port 0 gets a random one.
        let usable = ranges.map(|&(first, last)| first.max(1)..last.min(u16::MAX.into()) + 1);
        let usable = Vec::from_iter(usable);
        let sizes = usable.iter().map(|it| it.end.saturating_sub(it.start));
        let index = choice.checked_rem(sizes.sum())?;
        let number = usable.into_iter().flatten().nth(index.try_into().ok()?)?;
        let range = Value::Ranges([(number, number)].into_iter().collect());
        let mut port = Resources::new();
        port.add_one(model::Resource::new("ports", range));
        Some((number.try_into().ok()?, self.take(&port)?))
    }

    /// Returns the resources of an executor, and takes them if it is new. They are unreserved, because the
    /// master refuses a task that describes a running executor with other resources.
    pub(crate) fn take_for_executor(
        &mut self,
        id: &ExecutorId,
        needs: &Resources,
    ) -> Option<Vec<Resource>> {
        if !self.executors.contains(id) {
            if !self.left.contains(needs) {
                return None;
            }
            self.left -= needs.clone();
            self.executors.push(id.clone());
        }
        Some(needs.to_proto())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_takes_its_reserved_resources_first() {
        let role = Role::parse("ads").unwrap();
        let mut resources = Resources::parse("cpus(ads):0.4;cpus:4;mem:512", &Role::any()).unwrap();
        resources.allocate(&role);
        let offer = Offer {
            resources: resources.to_proto(),
            ..Offer::default()
        };
        let mut room = Room::of(&offer, &role);
        let needs = Resources::parse("cpus:1;mem:128", &Role::any()).unwrap();
        let taken = room.take(&needs).unwrap();
        assert_eq!(
            Resources::from_proto(&taken).unwrap(),
            Resources::parse("cpus(ads):0.4;cpus:0.6;mem:128", &Role::any()).unwrap()
        );
        assert_eq!(
            *room.left(),
            Resources::parse("cpus:3.4;mem:384", &Role::any()).unwrap()
        );
    }
}
