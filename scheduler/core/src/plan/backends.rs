//! The instances that get the new connections to a workload's names in its private network.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use extensions::networks::{HostName, List};
use model::TaskId;

use crate::state::{GroupNetwork, Instance, NetworkFault, Obstacle, Workload};
use crate::{Name, Timestamp};

/// The facts about a private network that the plan of a member depends on.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct NetworkFacts<'a> {
    pub(crate) network: &'a GroupNetwork,
    /// The agents on which members may connect to others.
    pub(crate) routers: Vec<RouterFacts<'a>>,
    pub(crate) fault: Option<&'a NetworkFault>,
    /// The last time at which a silent agent answered again, or left the network.
    pub(crate) recovered: Timestamp,
}

/// An agent in a private network.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RouterFacts<'a> {
    pub(crate) host: &'a str,
    /// Whether it has told this leader its lists. Until then, it may have any.
    pub(crate) is_read: bool,
    /// The list that it has confirmed.
    pub(crate) list: Option<&'a List>,
    pub(crate) is_silent: bool,
    /// The machines that its tunnel doesn't reach, if it has said so.
    pub(crate) unanswered: Option<&'a BTreeSet<IpAddr>>,
}

impl RouterFacts<'_> {
    /// Returns whether nothing is known to block the way to a member.
    fn reaches(&self, member: &Ipv4Addr) -> bool {
        let unanswered = self.unanswered.into_iter().flatten();
        let mut machines = unanswered.filter_map(|it| self.list?.machines.get(it));
        !machines.any(|it| it.members.values().any(|own| own == member))
    }
}

/// The instances behind a workload's names in one network, while its plan is made.
#[derive(Default)]
pub(super) struct Backends<'a> {
    facts: Option<NetworkFacts<'a>>,
    name: Option<HostName>,
    tasks: BTreeSet<TaskId>,
    /// The addresses of those that the plan does not stop.
    staying: BTreeSet<Ipv4Addr>,
}

impl<'a> Backends<'a> {
    pub(super) fn new(
        workload: &Workload,
        group: &Name,
        receivers: &[&Instance],
        facts: Option<NetworkFacts<'a>>,
    ) -> Self {
        let all = receivers.iter();
        let members = all.filter(|it| workload.has_joined(it, group));
        let address = |it: &&Instance| facts.as_ref()?.network.address_of(it);
        Self {
            name: workload.name.host_name_in(group).ok(),
            tasks: members.clone().map(|it| it.task_id.clone()).collect(),
            staying: members.filter_map(address).collect(),
            facts,
        }
    }

    pub(super) fn facts(&self) -> Option<&NetworkFacts<'a>> {
        self.facts.as_ref()
    }

    /// Returns the reason why an instance must stay: it is the last address that some agent knows and reaches, and that
    /// agent may still learn or reach another one.
    pub(super) fn holds(&self, instance: &Instance) -> Option<Obstacle> {
        let facts = self.facts()?;
        let own = facts.network.address_of(instance)?;
        let is_other = |it: &Ipv4Addr| *it != own && self.staying.contains(it);
        let has_others = self.staying.iter().any(is_other);
        let needs_it = |router: &&RouterFacts<'_>| {
            !router.is_read
                || self.known_to(router).is_some_and(|known| {
                    (has_others || router.is_silent)
                        && known.contains(&own)
                        && router.reaches(&own)
                        && !known.iter().any(|it| is_other(it) && router.reaches(it))
                })
        };
        facts.routers.iter().find(needs_it).map(behind)
    }

    /// Records that the plan stops an instance.
    pub(super) fn release(&mut self, instance: &Instance) {
        if let Some(own) = self.facts().and_then(|it| it.network.address_of(instance)) {
            self.staying.remove(&own);
        }
    }

    /// Returns an agent that answers, and on which the name doesn't lead to an instance yet.
    pub(super) fn unserved(&self) -> Option<Obstacle> {
        let facts = self.facts().filter(|_| !self.staying.is_empty())?;
        let serves = |router: &RouterFacts<'a>| {
            let mut known = self.known_to(router).into_iter().flatten();
            known.any(|it| self.staying.contains(it) && router.reaches(it))
        };
        let mut awaited = facts.routers.iter().filter(|it| !it.is_silent);
        awaited.find(|it| !serves(it)).map(behind)
    }

    pub(super) fn take_tasks(&mut self) -> BTreeSet<TaskId> {
        std::mem::take(&mut self.tasks)
    }

    fn known_to(&self, router: &RouterFacts<'a>) -> Option<&'a BTreeSet<Ipv4Addr>> {
        Some(&router.list?.services.get(self.name.as_ref()?)?.instances)
    }
}

fn behind(router: &RouterFacts<'_>) -> Obstacle {
    Obstacle::NetworkBehind(router.host.to_owned())
}
