//! The remaining resources of an offer while tasks are placed on it.

use messages::v1::{AgentId, ExecutorId, FrameworkId, Offer, Resource};
use model::resources::{Reservation, Value, ValueRef};
use model::{Quantities, Resources, Role};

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
    /// The whole offer, and the fraction of it that the framework should use.
    turn: Option<(Quantities, f64)>,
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
            turn: None,
        }
    }

    /// Leaves out the reservations with labels, which other frameworks of the role keep for their own tasks.
    #[must_use]
    pub fn without_labelled_reservations(mut self) -> Self {
        self.left = (self.left).filter(|resource| !resource.has_reservation_labels());
        self
    }

    /// Notes the framework's [turn](model::claims::ClaimReport::turn), before any task is placed.
    #[must_use]
    pub fn with_turn(mut self, turn: Option<f64>) -> Self {
        self.turn = turn.map(|fraction| (self.left.quantities(), fraction));
        self
    }

    /// Returns whether the tasks so far have used the turn, and have left something for others. Then place no more,
    /// and launch them with `refuse_seconds` of zero. The allocator offers the rest to whoever has the least.
    pub fn is_turn_over(&self) -> bool {
        self.turn.as_ref().is_some_and(|(offered, turn)| {
            let used = (offered.clone() - &self.left.quantities()).largest_fraction_of(offered);
            used > 0.0 && (*turn..1.0).contains(&used)
        })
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
    fn a_turn_has_one_task_at_least_and_ends_only_if_something_is_left() {
        let role = Role::any();
        let resources = |text| Resources::parse(text, &role).unwrap();
        for (offered, turn, expected) in [
            ("cpus:8;mem:999", None, (8, false)),
            ("cpus:8;mem:999", Some(0.5), (4, true)),
            ("cpus:8;mem:999", Some(0.0), (1, true)),
            ("cpus:1;mem:999", Some(0.5), (1, false)),
        ] {
            let offer = Offer {
                resources: resources(offered).to_proto(),
                ..Offer::default()
            };
            let mut room = Room::of(&offer, &role).with_turn(turn);
            let mut tasks = 0;
            while !room.is_turn_over() && room.take(&resources("cpus:1;mem:32")).is_some() {
                tasks += 1;
            }
            assert_eq!((tasks, room.is_turn_over()), expected);
        }
    }

    #[test]
    fn a_reservation_with_labels_can_be_left_to_its_framework() {
        let role = Role::parse("ads").unwrap();
        let label = messages::v1::Label {
            key: "marathon_task_id".to_owned(),
            value: None,
        };
        let reservation = Reservation {
            kind: model::resources::ReservationKind::Dynamic,
            labels: Some(messages::v1::Labels {
                labels: vec![label],
            }),
            ..Reservation::new_static(role.clone())
        };
        let plain = Resources::parse("cpus(ads):1;cpus:1", &Role::any()).unwrap();
        let all = Resources::parse("cpus:2", &Role::any())
            .unwrap()
            .push_reservation(&reservation)
            + &plain;
        let offer = Offer {
            resources: all.to_proto(),
            ..Offer::default()
        };
        let room = Room::of(&offer, &role);
        assert_eq!(*room.left(), all);
        assert_eq!(*room.without_labelled_reservations().left(), plain);
    }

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
