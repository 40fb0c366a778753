//! The published ports: their sockets, their instances and their state.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use scheduler_core::proxy::{Protocol, PublishedPort, Report, is_for_machine};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::balancer::{Address, Balancer};
use super::insiders::Insiders;
use super::interfaces::{bridge_address, listen_address, machine_addresses};
use super::metrics::Counters;
use super::wire::{Audience, Lists};
use super::{log, tcp, udp};

/// Maximum number of connections. Each has two buffers of 8 kB. Further ones are reset at once.
const MAX_CONNECTIONS: u32 = 4096;

/// Maximum number of UDP flows. Each has a socket.
pub(super) const MAX_FLOWS: usize = 4096;

/// Maximum number of connections or flows of one port, so that one service can't shut the others out.
pub(super) const MAX_PORT_CLIENTS: usize = 3072;

/// Delay between two attempts to listen on taken ports and on new addresses.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Time after which the machine's addresses are read again, while a UDP port is published.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Delay between two rounds of attempts to reach the instances that have failed.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of those attempts at a time.
const MAX_RECHECKS: usize = 64;

/// All published ports.
pub(super) struct Ports {
    /// The address of the proxy's agent, as lists name it.
    machine: String,
    ip: IpAddr,
    /// Whether it listens on all addresses of IPv6, beside those of IPv4.
    adds_ipv6: bool,
    /// The address for containers, if `ip` is on loopback.
    bridge: Cell<Option<IpAddr>>,
    /// The addresses for which an unspecified `ip` stands, and the time at which they were read.
    interfaces: RefCell<Option<(Vec<IpAddr>, Instant)>>,
    ports: RefCell<BTreeMap<PublishedPort, Port>>,
    shared: Rc<Shared>,
}

/// The limits and counters of all ports.
pub(super) struct Shared {
    /// The permits for [`MAX_CONNECTIONS`].
    pub(super) connections: Arc<Semaphore>,
    /// The permits for [`MAX_FLOWS`].
    pub(super) flows: Arc<Semaphore>,
    /// The routes of the UDP ports.
    udp_routes: RefCell<Vec<Weak<Route>>>,
    /// The datagram that is being forwarded.
    pub(super) datagram: RefCell<Vec<u8>>,
    pub(super) counters: Counters,
    pub(super) insiders: Insiders,
    pub(super) started: Instant,
}

struct Port {
    route: Rc<Route>,
    /// The task that serves each address.
    listeners: BTreeMap<IpAddr, JoinHandle<()>>,
    /// The first reason why it can't be opened on an address.
    failure: Option<String>,
}

/// The part of a port that its clients share. Connections outlive the port, and flows don't.
pub(super) struct Route {
    pub(super) balancer: RefCell<Balancer>,
    /// Whether it answers only [`Insiders`]. Only ports of TCP are.
    pub(super) is_internal: Cell<bool>,
    /// The permits for [`MAX_PORT_CLIENTS`].
    pub(super) clients: Arc<Semaphore>,
    pub(super) flows: udp::Flows,
    pub(super) shared: Rc<Shared>,
}

// === impl Ports ===

impl Ports {
    /// Creates the ports of the proxy whose agent has this address.
    pub(super) fn new(machine: String, wants_ipv6: bool) -> Self {
        let ip = listen_address(&machine);
        let has_ipv6 = || UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok();
        Self {
            ip,
            adds_ipv6: wants_ipv6 && ip == Ipv4Addr::UNSPECIFIED && has_ipv6(),
            machine,
            bridge: Cell::default(),
            interfaces: RefCell::default(),
            ports: RefCell::default(),
            shared: Rc::new(Shared {
                connections: Arc::new(Semaphore::new(MAX_CONNECTIONS as usize)),
                flows: Arc::new(Semaphore::new(MAX_FLOWS)),
                udp_routes: RefCell::default(),
                datagram: RefCell::new(vec![0; udp::MAX_DATAGRAM_BYTES]),
                counters: Counters::default(),
                insiders: Insiders::default(),
                started: Instant::now(),
            }),
        }
    }

    /// Opens and closes ports, and replaces their instances. Connections go on, and flows to former instances end.
    pub(super) fn replace(&self, lists: Lists) {
        let mut ports = self.ports.borrow_mut();
        ports.retain(|id, _| lists.contains_key(id));
        for (id, mut addresses) in lists {
            addresses.retain(|it| is_for_machine(it, &self.machine));
            let addresses: Vec<Address> = addresses.into_iter().map(Into::into).collect();
            let port = ports.entry(id).or_insert_with(|| Port::new(&self.shared));
            port.route.flows.retain_instances(&addresses);
            port.route.balancer.borrow_mut().replace(addresses);
            self.listen(id, port);
        }
        let udp = ports.iter().filter(|it| it.0.protocol == Protocol::Udp);
        let routes = udp.map(|it| Rc::downgrade(&it.1.route));
        self.shared.udp_routes.replace(routes.collect());
    }

    /// Sets the clients that the ports answer. Connections go on.
    pub(super) fn restrict(&self, audience: Audience) {
        self.shared.insiders.machines.replace(audience.machines);
        let ports = self.ports.borrow();
        for (id, is_internal) in audience.is_internal {
            if let Some(port) = ports.get(&id) {
                port.route.is_internal.set(is_internal);
            }
        }
    }

    /// Returns the addresses on which a port should be open.
    fn addresses(&self, id: PublishedPort, route: &Route) -> Vec<IpAddr> {
        if id.is_local() && route.balancer.borrow().addresses().is_empty() {
            return Vec::new();
        }
        if id.is_loopback {
            return vec![Ipv4Addr::LOCALHOST.into()];
        }
        let mut all: Vec<_> = if id.protocol == Protocol::Tcp || !self.ip.is_unspecified() {
            let six = self.adds_ipv6.then_some(Ipv6Addr::UNSPECIFIED.into());
            [self.ip]
                .into_iter()
                .chain(six)
                .chain(self.bridge.get())
                .collect()
        } else {
            // Bind each address separately. A wildcard socket may reply from another address, and clients drop such replies.
            let mut known = self.interfaces.borrow_mut();
            known.take_if(|(_, read)| read.elapsed() >= ADDRESS_INTERVAL);
            let read = || {
                (
                    machine_addresses(self.ip.is_ipv6() || self.adds_ipv6),
                    Instant::now(),
                )
            };
            known.get_or_insert_with(read).0.clone()
        };
        all.retain(|ip| !id.is_direct || ip.is_ipv6());
        all
    }

    /// Opens a port on the addresses that it still lacks, and closes it on others.
    fn listen(&self, id: PublishedPort, port: &mut Port) {
        let wanted = self.addresses(id, &port.route);
        let (was_open, is_udp) = (!port.listeners.is_empty(), id.protocol == Protocol::Udp);
        for (ip, task) in port.listeners.extract_if(.., |ip, _| !wanted.contains(ip)) {
            task.abort();
            port.route.flows.end_those_at(ip);
        }
        let mut first_error = None;
        for ip in wanted {
            let Entry::Vacant(entry) = port.listeners.entry(ip) else {
                continue;
            };
            let opened = match id.protocol {
                Protocol::Tcp => tcp::listen(&port.route, (ip, id.number).into(), self.adds_ipv6),
                Protocol::Udp => udp::listen(&port.route, (ip, id.number).into()),
            };
            match opened {
                Ok(task) => _ = entry.insert(task),
                // The address has just been removed, or IPv6 has not confirmed it yet.
                Err(error) if is_udp && error.kind() == io::ErrorKind::AddrNotAvailable => {}
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        // The kernel may have given this number to a flow. The next attempt then succeeds.
        if is_udp && first_error.is_some() {
            for route in self.shared.udp_routes() {
                route.flows.free_number(id.number);
            }
        }
        let failure = first_error.map(|error| match error.kind() {
            io::ErrorKind::AddrInUse => "another program listens on it".to_owned(),
            io::ErrorKind::PermissionDenied => "only root may listen on it".to_owned(),
            _ => error.to_string(),
        });
        match &failure {
            Some(reason) if failure != port.failure => {
                log(&format!("can't listen on port {id} yet: {reason}"));
            }
            None if !was_open && !port.listeners.is_empty() => {
                log(&format!("listening on port {id}"));
            }
            _ => {}
        }
        port.failure = failure;
    }

    /// Opens the taken ports once they are free, and all ports on new addresses. The proxy of another agent on this
    /// machine may have had a port, and the first container creates the bridge.
    pub(super) async fn keep_trying(&self) {
        loop {
            if self.ip.is_loopback() && self.bridge.get().is_none() {
                self.bridge.set(bridge_address());
            }
            for (id, port) in self.ports.borrow_mut().iter_mut() {
                self.listen(*id, port);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Connects to the instances that have failed until they accept, so that the report stays true without clients.
    /// Sound instances get no such connection, because servers such as MySQL block a host that makes many empty ones.
    /// UDP has no such test, so a failure there is forgotten unless clients repeat it.
    pub(super) async fn keep_rechecking(&self) {
        loop {
            sleep(RECHECK_INTERVAL).await;
            let mut suspects = Vec::new();
            for (id, Port { route, .. }) in self.ports.borrow().iter() {
                let mut balancer = route.balancer.borrow_mut();
                if id.protocol == Protocol::Udp {
                    balancer.forget_failures(self.shared.started.elapsed());
                    continue;
                }
                suspects.extend(
                    balancer
                        .suspects()
                        .map(|it| (Rc::clone(route), Rc::clone(it))),
                );
            }
            let recheck = |(route, address): (Rc<Route>, Address)| async move {
                route.attempt(&address).await;
            };
            stream::iter(suspects)
                .for_each_concurrent(MAX_RECHECKS, recheck)
                .await;
        }
    }

    /// Closes all ports, and waits until their connections have ended.
    pub(super) async fn close(&self) {
        self.replace(Lists::new());
        let _ = self.shared.connections.acquire_many(MAX_CONNECTIONS).await;
    }

    pub(super) fn lists(&self) -> Lists {
        let list = |port: &Port| {
            let balancer = port.route.balancer.borrow();
            balancer
                .addresses()
                .iter()
                .map(ToString::to_string)
                .collect()
        };
        let ports = self.ports.borrow();
        ports
            .iter()
            .map(|(number, it)| (*number, list(it)))
            .collect()
    }

    pub(super) fn report(&self) -> Report {
        let ports = self.ports.borrow();
        let failures = ports.iter().map(|(at, it)| (*at, it.failure.clone()));
        // A UDP port is never full, since a new flow replaces another.
        let is_full = |(id, it): &(&PublishedPort, &Port)| {
            let limits = [&it.route.clients, &self.shared.connections];
            id.protocol == Protocol::Tcp && limits.iter().any(|it| it.available_permits() == 0)
        };
        let failing = ports
            .iter()
            .map(|(at, it)| (*at, it.route.balancer.borrow().lasting_failures()));
        Report {
            failing: failing.filter(|(_, all)| !all.is_empty()).collect(),
            full: ports.iter().filter(is_full).map(|it| *it.0).collect(),
            ports: failures.collect(),
            bridge: self.bridge.get(),
            ..Report::default()
        }
    }

    pub(super) fn counters(&self) -> &Counters {
        &self.shared.counters
    }

    pub(super) fn metrics(&self) -> String {
        let (ports, most) = (self.ports.borrow(), MAX_CONNECTIONS as usize);
        let open = most - self.shared.connections.available_permits();
        let taken = ports.values().filter(|it| it.failure.is_some()).count();
        let counts = ports
            .values()
            .map(|it| it.route.balancer.borrow().addresses().len());
        let failing = ports
            .values()
            .map(|it| it.route.balancer.borrow().lasting_failures().len());
        self.counters().text(&[
            ("connections", open, "Open connections."),
            ("connections_max", most, "Limit of open connections."),
            (
                "udp_flows",
                MAX_FLOWS - self.shared.flows.available_permits(),
                "Open UDP flows.",
            ),
            ("udp_flows_max", MAX_FLOWS, "Limit of open UDP flows."),
            ("ports", ports.len(), "Published ports."),
            (
                "ports_taken",
                taken,
                "Published ports on which this proxy can't listen.",
            ),
            (
                "addresses",
                counts.sum(),
                "Addresses of instances behind all ports.",
            ),
            (
                "addresses_failing",
                failing.sum(),
                "Addresses to which this proxy keeps failing to connect.",
            ),
        ])
    }
}

// === impl Shared ===

impl Shared {
    pub(super) fn udp_routes(&self) -> Vec<Rc<Route>> {
        let routes = self.udp_routes.borrow();
        routes.iter().filter_map(Weak::upgrade).collect()
    }
}

// === impl Port ===

impl Port {
    fn new(shared: &Rc<Shared>) -> Self {
        Self {
            route: Rc::new(Route {
                balancer: RefCell::default(),
                is_internal: Cell::default(),
                clients: Arc::new(Semaphore::new(MAX_PORT_CLIENTS)),
                flows: udp::Flows::default(),
                shared: Rc::clone(shared),
            }),
            listeners: BTreeMap::new(),
            failure: None,
        }
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        self.listeners.values().for_each(JoinHandle::abort);
        self.route.flows.retain_instances(&[]);
    }
}
