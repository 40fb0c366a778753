//! Connections of a node, encrypted or not.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rand::rngs::StdRng;
use runtime_core::libprocess::TLS_HANDSHAKE;
use tokio::time::timeout;
use tracing::debug;

use super::senders::Guards;
use super::{Tls, TlsError};
use crate::actors::node::Node;
use crate::machine::limits::Limits;
use crate::machine::metrics::Metrics;
use crate::machine::platform::{IoFuture, Platform, Transport};
use crate::machine::socket::Socket;
use crate::machine::world::World;

/// A node's world with its encryption: the platform of its actors.
pub(crate) struct Network {
    pub(crate) world: World,
    /// The encryption of connections, if there is any.
    pub(crate) tls: Result<Option<Arc<Tls>>, TlsError>,
    /// The encryption that a server has asked for although the process's environment does not.
    requested_tls: OnceLock<Arc<Tls>>,
    pub(super) guards: Guards,
    limits: Limits,
}

impl Network {
    pub(crate) fn new(
        world: World,
        tls: Result<Option<Arc<Tls>>, TlsError>,
        limits: &Limits,
        metrics: &Metrics,
    ) -> Arc<Self> {
        if let Ok(Some(tls)) = &tls {
            tls.publish(metrics);
        }
        Arc::new(Self {
            world,
            tls,
            requested_tls: OnceLock::new(),
            guards: Guards::new(metrics),
            limits: limits.clone(),
        })
    }

    /// Connects to a server. `host` is its name, if it was found by name.
    pub(crate) async fn open(&self, address: SocketAddr, host: Option<&str>) -> io::Result<Socket> {
        let socket = self.world.connect(address).await?;
        let tls = self
            .tls
            .as_ref()
            .map_err(|error| io::Error::other(error.clone()))?;
        let Some(tls) = tls.as_ref().or_else(|| self.requested_tls.get()) else {
            return Ok(socket);
        };
        // A handshake has kilobytes of state, which would otherwise be part of every caller's future.
        let encrypted = Box::pin(tls.connect(socket, address, host));
        if !tls.allows_plain() {
            return encrypted.await;
        }
        // Leaves time for the second connection.
        match timeout(self.limits.connect_time / 2, encrypted).await {
            Ok(Ok(socket)) => return Ok(socket),
            Ok(Err(error)) => debug!(peer = %address, %error, "connecting without encryption"),
            Err(_) => debug!(peer = %address, "connecting without encryption after a timeout"),
        }
        tls.count_plain();
        self.world.connect(address).await
    }

    /// Encrypts further connections without checks. Returns false if the process's environment decides.
    pub(crate) fn encrypt_on_request(&self) -> bool {
        if !self.world.has_threads() || !matches!(self.tls, Ok(None)) {
            return false;
        }
        match Tls::unchecked() {
            Ok(Some(tls)) => {
                self.requested_tls.get_or_init(|| Arc::new(tls));
                true
            }
            _ => false,
        }
    }

    /// Encrypts an accepted connection if its client does.
    pub(crate) async fn accept(
        &self,
        socket: Socket,
        peer: Option<SocketAddr>,
    ) -> io::Result<Socket> {
        let (Ok(Some(tls)), Socket::Real(stream), Some(peer)) = (&self.tls, &socket, peer) else {
            return Ok(socket);
        };
        let limits = &self.limits;
        let mut first = [0];
        if timeout(limits.keep_alive, stream.peek(&mut first)).await?? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if first == [TLS_HANDSHAKE] {
            return timeout(limits.head_time, Box::pin(tls.accept(socket, peer))).await?;
        }
        if tls.allows_plain() {
            tls.count_plain();
        }
        Ok(socket)
    }

    /// Returns whether a connection must be encrypted, but is not.
    pub(crate) fn lacks_required_encryption(&self, socket: &Socket) -> bool {
        let is_required = matches!(&self.tls, Ok(Some(tls)) if !tls.allows_plain());
        is_required && matches!(socket, Socket::Real(_))
    }
}

impl Platform for Network {
    fn connect(&self, address: SocketAddr) -> IoFuture<'_, Box<dyn Transport>> {
        Box::pin(async move { Ok(Box::new(self.open(address, None).await?) as Box<dyn Transport>) })
    }

    fn resolve<'a>(&'a self, host: &'a str, port: u16) -> IoFuture<'a, SocketAddr> {
        Box::pin(self.world.resolve(host, port))
    }

    fn wall_time(&self) -> Duration {
        self.world.wall_time()
    }

    fn rng(&self) -> StdRng {
        self.world.rng()
    }

    fn has_threads(&self) -> bool {
        self.world.has_threads()
    }
}

/// # Plumbing: sockets and encryption
impl Node {
    /// Returns the world that the node lives in. For adapters, never for actors.
    pub fn world(&self) -> &World {
        &self.attached().network.world
    }

    /// Connects to another node or to an HTTP server, with encryption if the process's environment asks for it.
    /// `host` is the server's name, if it was found by name.
    ///
    /// # Errors
    ///
    /// If there is no connection, or the server's certificate is not acceptable.
    pub async fn connect(&self, address: SocketAddr, host: Option<&str>) -> io::Result<Socket> {
        self.attached().network.open(address, host).await
    }

    /// Encrypts further connections because a server asks for it, without checks of certificates. Returns false if the
    /// process's environment decides.
    ///
    /// So executors that were started before encryption was turned on don't lose their agent.
    pub fn encrypt_on_request(&self) -> bool {
        self.attached().network.encrypt_on_request()
    }

    /// Returns whether connections are encrypted.
    pub fn is_encrypted(&self) -> bool {
        matches!(self.attached().network.tls, Ok(Some(_)))
    }

    /// Returns whether only clients with a certificate can connect.
    pub fn requires_certificates(&self) -> bool {
        matches!(&self.attached().network.tls, Ok(Some(tls)) if tls.requires_certificates())
    }
}
