//! The datagrams through a published UDP port.
//!
//! The datagrams of one client form a *flow*. It has a socket of its own that is connected to one instance, so replies
//! find their way back. A flow ends when it is idle, when its instance refuses it or leaves the list, or to make room for
//! a new one. The client's next datagram then begins another. Nothing is queued: what can't be sent at once is dropped.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use scheduler_core::proxy::{ConnectFailure, split_address};
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::{UdpSocket, lookup_host};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::coop::consume_budget;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, timeout, timeout_at};

use super::balancer::Address;
use super::ports::Route;

/// No datagram is larger.
pub(super) const MAX_DATAGRAM_BYTES: usize = 1 << 16;

/// Time without a datagram in either direction after which a flow ends.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// Time to resolve an agent's name, if a list has one in place of its address. The port waits meanwhile.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of flows of which the idlest makes room for a new one.
const EVICTION_SAMPLE: usize = 16;

/// The flows of one port.
#[derive(Default)]
pub(super) struct Flows {
    open: RefCell<BTreeMap<FlowKey, OpenFlow>>,
    /// The last flow of the previous sample. The next sample begins behind it.
    sampled: Cell<Option<FlowKey>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FlowKey {
    client: SocketAddr,
    /// The address of this machine to which the client sends.
    local: IpAddr,
}

/// Dropping it ends the flow.
struct OpenFlow {
    flow: Rc<Flow>,
    replies: JoinHandle<()>,
    _permits: [OwnedSemaphorePermit; 2],
}

struct Flow {
    key: FlowKey,
    instance: Address,
    socket: UdpSocket,
    /// The port that the kernel has chosen for `socket`.
    number: u16,
    last_used: Cell<Instant>,
}

/// Opens a port on one address, and returns the task that forwards its datagrams.
pub(super) fn listen(route: &Rc<Route>, address: SocketAddr) -> io::Result<JoinHandle<()>> {
    let listener = Rc::new(bind(address)?);
    Ok(spawn_local(
        Rc::clone(route).receive(listener, address.ip()),
    ))
}

fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = std::net::UdpSocket::bind(address)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(socket)
}

async fn connect(instance: &Address) -> io::Result<UdpSocket> {
    let mut found = timeout(LOOKUP_TIMEOUT, lookup_host(split_address(instance).0)).await??;
    let address = found.next().ok_or(ErrorKind::NotFound)?;
    let socket = bind(match address {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    })?;
    socket.connect(address).await?;
    Ok(socket)
}

// === impl Flows ===

impl Flows {
    /// Ends the flows whose instance is not in `instances`.
    pub(super) fn retain_instances(&self, instances: &[Address]) {
        let mut flows = self.open.borrow_mut();
        if !flows.is_empty() {
            let listed: BTreeSet<_> = instances.iter().collect();
            flows.retain(|_, it| listed.contains(&it.flow.instance));
        }
    }

    /// Ends the flows at an address of this machine, which would keep its socket open.
    pub(super) fn end_those_at(&self, local: IpAddr) {
        self.open.borrow_mut().retain(|key, _| key.local != local);
    }

    /// Ends the flow whose own socket has this port.
    pub(super) fn free_number(&self, number: u16) {
        self.open
            .borrow_mut()
            .retain(|_, it| it.flow.number != number);
    }

    fn get(&self, key: FlowKey) -> Option<Rc<Flow>> {
        Some(Rc::clone(&self.open.borrow().get(&key)?.flow))
    }

    fn end(&self, key: FlowKey) {
        self.open.borrow_mut().remove(&key);
    }

    /// Ends the idlest of the next few flows. A search of all would slow each datagram of a flood.
    fn evict(&self) -> Option<()> {
        let mut flows = self.open.borrow_mut();
        let start = self.sampled.get().map_or(Bound::Unbounded, Bound::Excluded);
        let next = flows.range((start, Bound::Unbounded)).chain(flows.iter());
        let sample = next.take(EVICTION_SAMPLE);
        self.sampled.set(sample.clone().last().map(|it| *it.0));
        let idlest = *sample.min_by_key(|it| it.1.flow.last_used.get())?.0;
        flows.remove(&idlest).map(drop)
    }
}

impl Drop for OpenFlow {
    fn drop(&mut self) {
        self.replies.abort();
    }
}

// === impl Route ===

impl Route {
    /// Passes the clients' datagrams on.
    async fn receive(self: Rc<Self>, listener: Rc<UdpSocket>, local: IpAddr) {
        while listener.readable().await.is_ok() {
            // A flood on one port must not stop the others, which share the thread.
            consume_budget().await;
            let received = listener.try_recv_from(&mut self.shared.datagram.borrow_mut());
            let Ok((length, client)) = received else {
                continue;
            };
            let key = FlowKey { client, local };
            let datagram = {
                let buffer = self.shared.datagram.borrow();
                let datagram = buffer.get(..length).unwrap_or_default();
                if let Some(flow) = self.flows.get(key) {
                    self.send(&flow, datagram);
                    continue;
                }
                // Other ports use the buffer while the flow opens.
                datagram.to_vec()
            };
            match self.open_flow(key, &listener).await {
                Some(flow) => self.send(&flow, &datagram),
                None => self.shared.counters.datagrams_dropped.increment(),
            }
        }
    }

    fn send(&self, flow: &Flow, datagram: &[u8]) {
        flow.last_used.set(Instant::now());
        // Tokio would refuse to send on a new socket until it has seen that it is writable.
        if let Err(error) = SockRef::from(&flow.socket).send(datagram) {
            self.shared.counters.datagrams_dropped.increment();
            self.end_if_unreachable(flow, &error);
        }
    }

    async fn open_flow(
        self: &Rc<Self>,
        key: FlowKey,
        listener: &Rc<UdpSocket>,
    ) -> Option<Rc<Flow>> {
        let now = self.shared.started.elapsed();
        let instance = self.balancer.borrow_mut().choose(&[], now)?;
        let permits = self.make_room()?;
        let socket = connect(&instance).await;
        let socket = socket
            .map_err(|it| self.note_failure(&instance, &it))
            .ok()?;
        // The list may have changed while a name was resolved.
        if !self.balancer.borrow().addresses().contains(&instance) {
            return None;
        }
        let flow = Rc::new(Flow {
            key,
            instance,
            number: socket.local_addr().ok()?.port(),
            socket,
            last_used: Cell::new(Instant::now()),
        });
        let replies = Rc::clone(self).pass_replies(Rc::clone(&flow), Rc::clone(listener));
        let open = OpenFlow {
            flow: Rc::clone(&flow),
            replies: spawn_local(replies),
            _permits: permits,
        };
        self.flows.open.borrow_mut().insert(key, open);
        self.shared.counters.flows.increment();
        Some(flow)
    }

    /// Returns the permits for a new flow. At a limit it takes those of an idle flow, since clients of DNS use a new port
    /// for each query. At the limit of all ports, the one with the most flows gives way.
    fn make_room(&self) -> Option<[OwnedSemaphorePermit; 2]> {
        let acquire = || {
            let [own, all] = [&self.clients, &self.shared.flows].map(Arc::clone);
            Some([own.try_acquire_owned().ok()?, all.try_acquire_owned().ok()?])
        };
        acquire().or_else(|| {
            if self.clients.available_permits() == 0 {
                self.flows.evict()?;
            } else {
                let routes = self.shared.udp_routes().into_iter();
                let busiest = routes.min_by_key(|it| it.clients.available_permits())?;
                busiest.flows.evict()?;
            }
            self.shared.counters.flows_evicted.increment();
            acquire()
        })
    }

    /// Passes an instance's datagrams to the client, until the flow ends.
    async fn pass_replies(self: Rc<Self>, flow: Rc<Flow>, listener: Rc<UdpSocket>) {
        let deadline = || flow.last_used.get() + IDLE_TIMEOUT;
        while Instant::now() < deadline() {
            consume_budget().await;
            let waiting = flow.socket.ready(Interest::READABLE | Interest::ERROR);
            if timeout_at(deadline(), waiting).await.is_err() {
                continue;
            }
            // A refusal arrives as the socket's error, which doesn't make it readable.
            let take_error = || {
                flow.socket
                    .take_error()?
                    .ok_or(ErrorKind::WouldBlock.into())
            };
            let mut buffer = self.shared.datagram.borrow_mut();
            let received = match flow.socket.try_io(Interest::ERROR, take_error) {
                Ok(error) => Err(error),
                Err(_) => flow.socket.try_recv(&mut buffer),
            };
            match received {
                Ok(length) => {
                    flow.last_used.set(Instant::now());
                    let (socket, client) = (SockRef::from(&*listener), flow.key.client.into());
                    let reply = buffer.get(..length).unwrap_or_default();
                    if socket.send_to(reply, &client).is_err() {
                        self.shared.counters.datagrams_dropped.increment();
                    }
                }
                Err(error) if self.end_if_unreachable(&flow, &error) => return,
                Err(_) => {}
            }
        }
        self.flows.end(flow.key);
    }

    /// Ends a flow, and returns `true`, if an error says that its datagrams don't arrive.
    fn end_if_unreachable(&self, flow: &Flow, error: &io::Error) -> bool {
        let has_failed = self.note_failure(&flow.instance, error);
        if has_failed {
            self.flows.end(flow.key);
        }
        has_failed
    }

    /// Tells the balancer if an error is an instance's failure, and returns whether it is.
    fn note_failure(&self, instance: &Address, error: &io::Error) -> bool {
        let failure = match error.kind() {
            ErrorKind::ConnectionRefused => ConnectFailure::Refused,
            ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable => ConnectFailure::Silent,
            _ => return false,
        };
        let now = self.shared.started.elapsed();
        self.balancer.borrow_mut().failed(instance, failure, now);
        self.shared.counters.connect_failures.increment();
        true
    }
}
