//! The port by which a node reaches sockets, the wall clock and randomness, and its adapter for this machine.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// Maximum number of connections that wait to be accepted, as in libprocess. The system's limit is
/// lower (`net.core.somaxconn`).
const BACKLOG: u32 = 500_000;

/// A call of a [`Platform`] that has not ended.
pub(crate) type IoFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// The surroundings of a node: a machine, or a simulation.
pub trait Platform: Send + Sync {
    /// Connects to another node.
    fn connect(&self, address: SocketAddr) -> IoFuture<'_, Box<dyn Transport>>;

    /// Looks up a host's name.
    fn resolve<'a>(&'a self, host: &'a str, port: u16) -> IoFuture<'a, SocketAddr>;

    /// Reads the wall clock, as time since 1970.
    fn wall_time(&self) -> Duration;

    /// Creates a random number generator for one actor.
    fn rng(&self) -> StdRng;

    /// Returns whether there are threads. A simulation has none.
    fn has_threads(&self) -> bool;
}

/// A connected socket.
pub trait Transport: AsyncRead + AsyncWrite + Send + Unpin + 'static {
    /// Waits until there may be something to read, or the end.
    fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Returns the address of this end, if it is known.
    fn local_address(&self) -> Option<SocketAddr> {
        None
    }

    /// Returns the certificate that the other side has shown, whether it was verified or not.
    fn peer_certificate(&self) -> Option<PeerCertificate> {
        None
    }
}

/// The names in a certificate that a trusted authority has signed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerCertificate {
    /// The subject's common name (`CN`), or empty.
    pub name: String,
    /// The subject's organizational unit (`OU`), or empty.
    pub unit: String,
    /// The IP addresses among its alternative names.
    pub addresses: Vec<IpAddr>,
}

impl Transport for TcpStream {
    fn local_address(&self) -> Option<SocketAddr> {
        self.local_addr().ok()
    }

    fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_read_ready(cx)
    }
}

/// This machine: plain TCP, its clock, randomness from the operating system.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Machine;

impl Machine {
    /// Listens on an address.
    pub(crate) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
        let socket = if address.is_ipv4() {
            TcpSocket::new_v4()?
        } else {
            TcpSocket::new_v6()?
        };
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    }

    /// Accepts a connection that writes without delay.
    pub(crate) async fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = listener.accept().await?;
        stream.set_nodelay(true)?;
        Ok((stream, peer))
    }

    /// Makes a connection that writes without delay.
    pub(crate) async fn open(address: SocketAddr) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

impl Platform for Machine {
    fn connect(&self, address: SocketAddr) -> IoFuture<'_, Box<dyn Transport>> {
        Box::pin(async move { Ok(Box::new(Self::open(address).await?) as Box<dyn Transport>) })
    }

    fn resolve<'a>(&'a self, host: &'a str, port: u16) -> IoFuture<'a, SocketAddr> {
        Box::pin(async move {
            tokio::net::lookup_host((host, port))
                .await?
                .find(SocketAddr::is_ipv4)
                .ok_or_else(|| io::Error::other(format!("'{host}' has no IPv4 address")))
        })
    }

    fn wall_time(&self) -> Duration {
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
    }

    fn rng(&self) -> StdRng {
        let mut seed = <StdRng as SeedableRng>::Seed::default();
        // In a program without shared libraries `rand` does not find the system call, and
        // reads files instead.
        let flags = rustix::rand::GetRandomFlags::empty();
        if rustix::rand::getrandom(&mut seed, flags) != Ok(seed.len()) {
            rand::rng().fill_bytes(&mut seed);
        }
        StdRng::from_seed(seed)
    }

    fn has_threads(&self) -> bool {
        true
    }
}
