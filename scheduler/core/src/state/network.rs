//! The private network of a group: its list, and the rules by which addresses are given.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use extensions::networks::{
    HostName, List, MAX_MACHINES, MAX_MEMBERS, MAX_SERVICES, Obstacle, PublicKey, Service, Subnet,
};
use model::{ExecutorId, TaskId};
use serde::{Deserialize, Serialize};

use super::segments::Segments;
use super::{Agent, Instance, Workload};
use crate::spec::{Spec, stable_hash};
use crate::{Name, Timestamp};

/// The private network of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupNetwork {
    /// The list that its agents should have.
    pub list: Arc<List>,
    /// The members that a lost state has launched, each with the names for which it got connections.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unknown: BTreeMap<TaskId, BTreeSet<HostName>>,
    /// The owner of each short name that a guest wants. It may have left.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub guest_names: BTreeMap<HostName, Name>,
    /// The position of the next member's address. It only grows, and wraps around in the subnet.
    next_member: u64,
}

/// All that a list should have, apart from addresses.
#[derive(Default)]
pub(crate) struct Contents {
    /// The tasks that have not ended.
    pub(crate) tasks: BTreeSet<TaskId>,
    /// The host names, each with the tasks that get its new connections.
    pub(crate) names: BTreeMap<HostName, BTreeSet<TaskId>>,
    /// The separation among the tasks.
    pub(crate) segments: Segments,
    /// The latest keys of the machines that have answered. The others keep theirs.
    pub(crate) keys: BTreeMap<IpAddr, Option<PublicKey>>,
}

/// An agent's answer to the question whether it can have private networks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum NetworkSupport {
    /// It has not been asked, or its answer is on the way.
    #[default]
    Unknown,
    /// It has not answered in time, which proves nothing.
    Silent,
    /// It can.
    Present,
    /// It can't, for this reason.
    Missing(Obstacle),
}

/// The reason why connections in a private network may fail. Machines are named by their hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkFault {
    /// An agent doesn't answer the scheduler, so its list may be out of date.
    AgentSilent(String),
    /// An agent can't put the list into effect, or has no tunnel.
    AgentFailed {
        /// The agent's host.
        host: String,
        /// The agent's words, with the remedy.
        reason: String,
    },
    /// Two machines have had no handshake.
    TunnelBlocked {
        /// The host that says so.
        from: String,
        /// The host that doesn't answer it.
        to: String,
        /// The tunnel's UDP port.
        port: u16,
    },
    /// A host name or a task has no address: the subnet is full, or a restore has lost it.
    NoAddress(String),
}

impl Agent {
    /// Returns the address of its daemon, if an offer or the master's list has named it.
    pub(crate) fn daemon(&self) -> Option<SocketAddr> {
        Some(SocketAddr::new(self.ip.as_ref()?.parse().ok()?, self.port?))
    }
}

impl Workload {
    /// Iterates over the definitions that run or may be launched.
    pub(crate) fn live_specs(&self) -> impl Iterator<Item = &Spec> {
        let defined = [self.spec(), self.serving_spec()].into_iter();
        let running = self.tasks().map(|it| self.spec_of(it));
        defined.filter(|_| !self.is_removed).chain(running)
    }

    /// Returns whether any of its tasks is, or is going to be, in the private network of its group.
    pub(crate) fn is_member(&self) -> bool {
        self.live_specs().any(Spec::is_member)
    }

    /// Returns the groups in whose networks any of its tasks is, or is going to be.
    pub(crate) fn networks(&self) -> BTreeSet<Name> {
        self.live_specs()
            .flat_map(|it| it.networks(&self.name))
            .collect()
    }

    /// Returns whether an instance's task is in a group's network.
    pub(crate) fn has_joined(&self, instance: &Instance, group: &Name) -> bool {
        self.spec_of(instance)
            .networks(&self.name)
            .any(|it| it == *group)
    }

    /// Iterates over the instances whose tasks are in a group's network.
    pub(crate) fn tasks_in<'a>(&'a self, group: &'a Name) -> impl Iterator<Item = &'a Instance> {
        self.tasks().filter(|it| self.has_joined(it, group))
    }
}

impl GroupNetwork {
    pub(crate) fn new(subnet: Subnet, port: u16) -> Self {
        let list = List {
            subnet,
            port,
            services: BTreeMap::new(),
            machines: BTreeMap::new(),
            serial: None,
            segments: BTreeSet::new(),
        };
        Self {
            list: Arc::new(list),
            unknown: BTreeMap::new(),
            guest_names: BTreeMap::new(),
            next_member: 0,
        }
    }

    /// Returns the address of an instance's task.
    pub fn address_of(&self, instance: &Instance) -> Option<Ipv4Addr> {
        let machine = self.list.machines.get(&instance.agent.daemon()?.ip())?;
        machine.members.get(&executor(&instance.task_id)).copied()
    }

    /// Iterates over its tasks, each with its machine and its address.
    pub(crate) fn members(&self) -> impl Iterator<Item = (TaskId, IpAddr, Ipv4Addr)> {
        members(&self.list)
    }

    /// Returns whether the limits and the subnet allow one more member on a machine.
    pub(crate) fn has_room_on(&self, machine: IpAddr) -> bool {
        let (machines, names) = (&self.list.machines, self.list.services.len());
        let count: usize = machines.values().map(|it| it.members.len()).sum();
        count < MAX_MEMBERS
            && ((count + names) as u64) < size(self.list.subnet)
            && (machines.len() < MAX_MACHINES || machines.contains_key(&machine))
    }

    /// Gives a task the next free address, so that one which was given up is not used again until the subnet has
    /// gone round.
    pub(crate) fn add_member(
        &mut self,
        task: &TaskId,
        machine: IpAddr,
        key: Option<PublicKey>,
        now: Timestamp,
    ) {
        // The position keeps up with the clock's seconds, so a restored state skips what a lost one has given out.
        let start = self.next_member.max(now.0 / 1000);
        let is_free = |address| !is_taken(&self.list, address);
        if let Some((position, address)) = first_free(self.list.subnet, start, is_free) {
            self.next_member = position + 1;
            let list = Arc::make_mut(&mut self.list);
            list.serial = Some(self.next_member);
            let machine = list.machines.entry(machine).or_default();
            machine.key = key;
            machine.members.insert(executor(task), address);
        }
    }

    /// Takes over the members of an agent's list that this one lacks and that `may_run`, with their addresses and
    /// those of their names.
    pub(crate) fn inherit(&mut self, theirs: &List, may_run: impl Fn(&TaskId) -> bool) {
        let own: BTreeSet<_> = self.members().map(|it| it.0).collect();
        let is_new = |task: &TaskId| !own.contains(task) && may_run(task);
        let new: Vec<_> = members(theirs).filter(|it| is_new(&it.0)).collect();
        if new.is_empty() || theirs.subnet != self.list.subnet || theirs.check().is_err() {
            return;
        }
        let list = Arc::make_mut(&mut self.list);
        list.serial = list.serial.max(theirs.serial);
        self.next_member = self.next_member.max(list.serial.unwrap_or(0));
        // Running programs have looked these addresses up.
        for (name, service) in &theirs.services {
            let has_room = list.services.len() < MAX_SERVICES || list.services.contains_key(name);
            if has_room && !is_taken(list, service.address) {
                let own = list.services.entry(name.clone());
                own.or_insert_with(|| unserved(service.address)).address = service.address;
            }
        }
        for (task, ip, address) in new {
            if !self.has_room_on(ip) || is_taken(&self.list, address) {
                continue;
            }
            let machines = &mut Arc::make_mut(&mut self.list).machines;
            let machine = machines.entry(ip).or_default();
            if machine.members.is_empty() {
                machine.key = theirs.machines.get(&ip).and_then(|it| it.key.clone());
            }
            machine.members.insert(executor(&task), address);
            let served = theirs.services.iter();
            let served = served.filter(|(_, it)| it.instances.contains(&address));
            self.unknown
                .insert(task, served.map(|(name, _)| name.clone()).collect());
        }
    }

    /// Brings the list up to date. Whatever stays keeps its address.
    pub(crate) fn set_contents(&mut self, contents: Contents) {
        let mut list = List::clone(&self.list);
        for (ip, machine) in &mut list.machines {
            let is_there = |id: &ExecutorId| contents.tasks.contains(&TaskId::from(id.as_str()));
            machine.members.retain(|id, _| is_there(id));
            if let Some(key) = contents.keys.get(ip) {
                machine.key.clone_from(key);
            }
        }
        list.machines.retain(|_, it| !it.members.is_empty());
        list.services
            .retain(|name, _| contents.names.contains_key(name));
        let addresses: BTreeMap<_, _> = members(&list).map(|it| (it.0, it.2)).collect();
        let addresses_of = |tasks: &BTreeSet<TaskId>| -> BTreeSet<Ipv4Addr> {
            let known = tasks.iter().filter_map(|task| addresses.get(task));
            known.copied().collect()
        };
        let segments = contents.segments.sets(&contents.tasks);
        list.segments = segments.iter().map(addresses_of).collect();
        for (name, tasks) in contents.names {
            // The address follows from the name, so a service that is removed and deployed again gets the one that its
            // running users still have.
            if !list.services.contains_key(&name) && list.services.len() < MAX_SERVICES {
                let start = stable_hash(name.as_str()) % size(list.subnet);
                let free = first_free(list.subnet, start, |it| !is_taken(&list, it));
                let service = free.map(|(_, address)| (name.clone(), unserved(address)));
                list.services.extend(service);
            }
            if let Some(service) = list.services.get_mut(&name) {
                service.instances = addresses_of(&tasks);
            }
        }
        // An unchanged list keeps its allocation, which makes later comparisons cheap.
        if list != *self.list {
            self.list = Arc::new(list);
        }
    }
}

/// Returns the ID of a plain task's executor, by which lists name it.
fn executor(task: &TaskId) -> ExecutorId {
    task.as_str().into()
}

fn members(list: &List) -> impl Iterator<Item = (TaskId, IpAddr, Ipv4Addr)> {
    list.machines.iter().flat_map(|(ip, machine)| {
        let all = machine.members.iter();
        all.map(|(id, address)| (id.as_str().into(), *ip, *address))
    })
}

fn unserved(address: Ipv4Addr) -> Service {
    let instances = BTreeSet::new();
    Service { address, instances }
}

fn is_taken(list: &List, address: Ipv4Addr) -> bool {
    list.members().any(|it| it == address) || list.services.values().any(|it| it.address == address)
}

/// Returns the number of addresses that a subnet can give out.
fn size(subnet: Subnet) -> u64 {
    let range = subnet.assignable();
    u64::from(range.end().to_bits() - range.start().to_bits()) + 1
}

/// Returns the first position from `start` on whose address is free, and that address.
fn first_free(
    subnet: Subnet,
    start: u64,
    is_free: impl Fn(Ipv4Addr) -> bool,
) -> Option<(u64, Ipv4Addr)> {
    let (first, size) = (subnet.assignable().start().to_bits(), size(subnet));
    let at = |position| (position, Ipv4Addr::from(first + (position % size) as u32));
    let mut all = (start..start.saturating_add(size)).map(at);
    all.find(|(_, address)| is_free(*address))
}
