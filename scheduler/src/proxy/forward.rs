//! The published ports, and the connections through them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use scheduler_core::proxy::{ConnectFailure, Report};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep, timeout};

use super::balancer::{Address, Balancer};
use super::interfaces::bridge_address;
use super::metrics::Counters;
use super::relay::{prepare, relay};
use super::wire::Lists;
use super::{ACCEPT_RETRY, log};

/// Maximum number of connections. Each has two buffers of 8 kB. Further ones are reset at once.
const MAX_CONNECTIONS: u32 = 4096;

/// Maximum number of connections to one port, so that one service can't shut the others out.
const MAX_PORT_CONNECTIONS: usize = 3072;

/// Number of connections that may wait to be accepted.
const BACKLOG: u32 = 4096;

/// Time for one instance to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for which a connection waits for any instance to accept it.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay before a connection tries all instances again, and before the next attempt to listen on a taken port.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Delay between two rounds of attempts to reach the instances that have failed.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum number of those attempts at a time.
const MAX_RECHECKS: usize = 64;

/// All published ports.
pub(super) struct Ports {
    ip: IpAddr,
    /// The address for containers, if `ip` is on loopback.
    bridge: Cell<Option<IpAddr>>,
    ports: RefCell<BTreeMap<u16, Port>>,
    shared: Rc<Shared>,
}

struct Shared {
    /// The permits for [`MAX_CONNECTIONS`].
    connections: Arc<Semaphore>,
    counters: Counters,
    started: Instant,
}

struct Port {
    route: Rc<Route>,
    /// The tasks that accept connections, one for each address.
    listeners: Vec<JoinHandle<()>>,
    /// The reason why it can't be opened on the next address.
    failure: Option<String>,
}

/// The part of a port that its connections share. They outlive the port.
struct Route {
    balancer: RefCell<Balancer>,
    /// The permits for [`MAX_PORT_CONNECTIONS`].
    connections: Arc<Semaphore>,
    shared: Rc<Shared>,
}

// === impl Ports ===

impl Ports {
    pub(super) fn new(ip: IpAddr) -> Self {
        Self {
            ip,
            bridge: Cell::default(),
            ports: RefCell::default(),
            shared: Rc::new(Shared {
                connections: Arc::new(Semaphore::new(MAX_CONNECTIONS as usize)),
                counters: Counters::default(),
                started: Instant::now(),
            }),
        }
    }

    /// Opens and closes ports, and replaces their instances. Connections are not affected.
    pub(super) fn replace(&self, lists: Lists) {
        let mut ports = self.ports.borrow_mut();
        ports.retain(|number, _| lists.contains_key(number));
        for (number, addresses) in lists {
            let port = ports.entry(number).or_insert_with(|| self.open(number));
            let addresses = addresses.into_iter().map(Into::into).collect();
            port.route.balancer.borrow_mut().replace(addresses);
        }
    }

    fn open(&self, number: u16) -> Port {
        let route = Rc::new(Route {
            balancer: RefCell::default(),
            connections: Arc::new(Semaphore::new(MAX_PORT_CONNECTIONS)),
            shared: Rc::clone(&self.shared),
        });
        let mut port = Port {
            route,
            listeners: Vec::new(),
            failure: None,
        };
        self.listen(number, &mut port);
        match &port.failure {
            Some(reason) => log(&format!("can't listen on port {number} yet: {reason}")),
            None => log(&format!("listening on port {number}")),
        }
        port
    }

    /// Opens a port on the addresses that it still lacks.
    fn listen(&self, number: u16, port: &mut Port) {
        let all = [self.ip].into_iter().chain(self.bridge.get());
        let result = all.skip(port.listeners.len()).try_for_each(|ip| {
            let accept = Rc::clone(&port.route).accept(bind((ip, number).into())?);
            port.listeners.push(spawn_local(accept));
            io::Result::Ok(())
        });
        port.failure = result.err().map(|error| match error.kind() {
            io::ErrorKind::AddrInUse => "another program listens on it".to_owned(),
            io::ErrorKind::PermissionDenied => "only root may listen on it".to_owned(),
            _ => error.to_string(),
        });
    }

    /// Opens the taken ports once they are free, and all ports on a bridge once there is one. The proxy of another
    /// agent on this machine may have had a port, and the first container creates the bridge.
    pub(super) async fn keep_trying(&self) {
        loop {
            if self.ip.is_loopback() && self.bridge.get().is_none() {
                self.bridge.set(bridge_address());
            }
            for (number, port) in self.ports.borrow_mut().iter_mut() {
                self.listen(*number, port);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Connects to the instances that have failed until they accept, so that the report stays true without clients.
    /// Sound instances get no such connection, because servers such as MySQL block a host that makes many empty ones.
    pub(super) async fn keep_rechecking(&self) {
        loop {
            sleep(RECHECK_INTERVAL).await;
            let mut suspects = Vec::new();
            for Port { route, .. } in self.ports.borrow().values() {
                let balancer = route.balancer.borrow();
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
        let is_full = |it: &Port| {
            let limits = [&it.route.connections, &self.shared.connections];
            limits.iter().any(|it| it.available_permits() == 0)
        };
        let failing = ports
            .iter()
            .map(|(at, it)| (*at, it.route.balancer.borrow().lasting_failures()));
        Report {
            failing: failing.filter(|(_, all)| !all.is_empty()).collect(),
            full: ports
                .iter()
                .filter(|it| is_full(it.1))
                .map(|it| *it.0)
                .collect(),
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

impl Drop for Port {
    fn drop(&mut self) {
        self.listeners.iter().for_each(JoinHandle::abort);
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    prepare(&SockRef::from(&socket))?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

// === impl Route ===

impl Route {
    async fn accept(self: Rc<Self>, listener: TcpListener) {
        let counters = &self.shared.counters;
        loop {
            let Ok((client, _)) = listener.accept().await else {
                sleep(ACCEPT_RETRY).await;
                continue;
            };
            counters.accepted.increment();
            let limits = [&self.connections, &self.shared.connections];
            let permits = limits.map(|it| Arc::clone(it).try_acquire_owned());
            if permits.iter().any(Result::is_err) {
                counters.over_limit.increment();
                continue;
            }
            let route = Rc::clone(&self);
            spawn_local(async move {
                route.forward(client).await;
                drop(permits);
            });
        }
    }

    async fn forward(&self, client: TcpStream) {
        let Ok(instance) = timeout(INSTANCE_TIMEOUT, self.connect()).await else {
            return self.shared.counters.unserved.increment();
        };
        if prepare(&SockRef::from(&instance)).is_ok() {
            relay(client, instance).await;
        }
    }

    /// Tries the instances until one accepts.
    async fn connect(&self) -> TcpStream {
        let mut tried = Vec::new();
        loop {
            let now = self.shared.started.elapsed();
            let chosen = self.balancer.borrow_mut().choose(&tried, now);
            let Some(address) = chosen else {
                tried.clear();
                sleep(RETRY_INTERVAL).await;
                continue;
            };
            if let Some(stream) = self.attempt(&address).await {
                return stream;
            }
            self.shared.counters.connect_failures.increment();
            tried.push(address);
        }
    }

    /// Connects to one instance, and tells the balancer the result.
    async fn attempt(&self, address: &Address) -> Option<TcpStream> {
        let failure = match timeout(CONNECT_TIMEOUT, TcpStream::connect(&**address)).await {
            Ok(Ok(stream)) => {
                self.balancer.borrow_mut().accepted(address);
                return Some(stream);
            }
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                ConnectFailure::Refused
            }
            _ => ConnectFailure::Silent,
        };
        let now = self.shared.started.elapsed();
        self.balancer.borrow_mut().failed(address, failure, now);
        None
    }
}
