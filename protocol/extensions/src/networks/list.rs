//! All that an agent knows of one group's network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use model::ExecutorId;
use serde::{Deserialize, Serialize};

use super::{HostName, PublicKey, Subnet};

/// Maximum number of names in a network.
pub const MAX_SERVICES: usize = 1000;
/// Maximum number of containers in a network.
pub const MAX_MEMBERS: usize = 10_000;
/// Maximum number of machines in a network.
pub const MAX_MACHINES: usize = 1000;

/// The names, addresses and machines of a group's network. All agents of the group get the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct List {
    /// It can't change while a container of the group runs on the machine.
    pub subnet: Subnet,
    /// The UDP port of the group's tunnel, on all its machines. No other group has it.
    pub port: u16,
    /// The services by their names. One with several names has equal entries.
    pub services: BTreeMap<HostName, Service>,
    /// The machines that have members, by their addresses. Agents with one address are one machine.
    pub machines: BTreeMap<IpAddr, Machine>,
    /// A number that grows with each new member. It tells a new leader whether the list can have members that its state
    /// has never had. Release 1.14 drops it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<u64>,
    /// If there are any, two members reach each other only if one of these has both. Release 1.15 drops them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub segments: BTreeSet<BTreeSet<Ipv4Addr>>,
}

/// A service in its network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Service {
    /// The address behind its name, for its whole life.
    pub address: Ipv4Addr,
    /// The members that take turns to get new connections. Without any, connections are refused.
    pub instances: BTreeSet<Ipv4Addr>,
}

/// A machine in a network.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The key from its latest report. Without one, other machines don't reach it.
    pub key: Option<PublicKey>,
    /// The addresses of its containers, from before their launch until their end. The executor of a plain task has
    /// the ID of that task.
    pub members: BTreeMap<ExecutorId, Ipv4Addr>,
}

/// The reason why a list is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ListError {
    /// A limit is exceeded.
    #[error("a network can have at most {0} {1}")]
    TooMany(usize, &'static str),
    /// An address is not among the [assignable](Subnet::assignable) ones.
    #[error("the address {0} can't be assigned in the subnet {1}")]
    Outside(Ipv4Addr, Subnet),
    /// An address has two owners.
    #[error("the address {0} is assigned twice")]
    Twice(Ipv4Addr),
    /// An instance is on no machine.
    #[error("the instance {0} is on no machine")]
    NoMember(Ipv4Addr),
    /// The port is 0.
    #[error("the tunnel has no port")]
    NoPort,
}

impl List {
    /// Iterates over the addresses of all containers.
    pub fn members(&self) -> impl Iterator<Item = Ipv4Addr> {
        let machines = self.machines.values();
        machines.flat_map(|it| it.members.values().copied())
    }

    /// Returns the address of an executor's container.
    pub fn address_of(&self, executor: &ExecutorId) -> Option<Ipv4Addr> {
        let mut machines = self.machines.values();
        machines.find_map(|it| it.members.get(executor).copied())
    }

    /// Checks the limits, and that each address has one owner.
    ///
    /// # Errors
    ///
    /// Returns the first fault.
    pub fn check(&self) -> Result<(), ListError> {
        let services: BTreeSet<_> = self.services.values().collect();
        let instances = || services.iter().flat_map(|it| &it.instances);
        for (count, limit, noun) in [
            (self.services.len(), MAX_SERVICES, "names"),
            (self.machines.len(), MAX_MACHINES, "machines"),
            (self.members().count(), MAX_MEMBERS, "containers"),
            (instances().count(), MAX_MEMBERS, "instances"),
        ] {
            if count > limit {
                return Err(ListError::TooMany(limit, noun));
            }
        }
        if self.port == 0 {
            return Err(ListError::NoPort);
        }
        let mut assigned = BTreeSet::new();
        for address in self.members().chain(services.iter().map(|it| it.address)) {
            if !self.subnet.assignable().contains(&address) {
                return Err(ListError::Outside(address, self.subnet));
            }
            if !assigned.insert(address) {
                return Err(ListError::Twice(address));
            }
        }
        let members: BTreeSet<_> = self.members().collect();
        match instances().find(|it| !members.contains(it)) {
            Some(address) => Err(ListError::NoMember(*address)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_is_in_the_subnet_and_has_one_owner() {
        let at = |last| Ipv4Addr::new(10, 232, 0, last);
        let check = |service, instance, member| {
            let service = Service {
                address: at(service),
                instances: [at(instance)].into(),
            };
            let machine = Machine {
                key: None,
                members: [("db.1".into(), at(member))].into(),
            };
            let list = List {
                subnet: Subnet::DEFAULT,
                port: 61001,
                services: [("db".parse().unwrap(), service)].into(),
                machines: [(Ipv4Addr::LOCALHOST.into(), machine)].into(),
                serial: None,
                segments: BTreeSet::new(),
            };
            list.check()
        };
        assert_eq!(check(2, 3, 3), Ok(()));
        assert_eq!(check(3, 3, 3), Err(ListError::Twice(at(3))));
        assert_eq!(check(2, 4, 3), Err(ListError::NoMember(at(4))));
        assert_eq!(
            check(1, 3, 3),
            Err(ListError::Outside(at(1), Subnet::DEFAULT))
        );
    }
}
