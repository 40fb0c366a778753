//! The connections through a published TCP port.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use scheduler_core::proxy::{ConnectFailure, split_address};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{sleep, timeout};

use super::ACCEPT_RETRY;
use super::balancer::Address;
use super::ports::Route;
use super::relay::{prepare, relay};

/// Number of connections that may wait to be accepted.
const BACKLOG: u32 = 4096;

/// Time for one instance to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for which a connection waits for any instance to accept it.
const INSTANCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Delay before a connection tries all instances again.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Opens a port, and returns the task that accepts its connections. With `has_ipv4_socket`, one for IPv6 leaves IPv4 to that.
pub(super) fn listen(
    route: &Rc<Route>,
    address: SocketAddr,
    has_ipv4_socket: bool,
) -> io::Result<JoinHandle<()>> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    if address.is_ipv6() && has_ipv4_socket {
        SockRef::from(&socket).set_only_v6(true)?;
    }
    prepare(&SockRef::from(&socket))?;
    socket.bind(address)?;
    let listener = socket.listen(BACKLOG)?;
    Ok(spawn_local(Rc::clone(route).accept(listener)))
}

impl Route {
    async fn accept(self: Rc<Self>, listener: TcpListener) {
        let counters = &self.shared.counters;
        loop {
            let Ok((client, peer)) = listener.accept().await else {
                sleep(ACCEPT_RETRY).await;
                continue;
            };
            if self.is_internal.get() && !self.shared.insiders.include(peer.ip()) {
                counters.strangers.increment();
                continue;
            }
            counters.accepted.increment();
            let limits = [&self.clients, &self.shared.connections];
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
    pub(super) async fn attempt(&self, address: &Address) -> Option<TcpStream> {
        let connecting = TcpStream::connect(split_address(address).0);
        let failure = match timeout(CONNECT_TIMEOUT, connecting).await {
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
