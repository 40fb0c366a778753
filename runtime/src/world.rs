//! The world outside a node: sockets, wall time and the seed of randomness, either the machine's or
//! the simulator's.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
#[cfg(feature = "simulator")]
use std::sync::{
    Mutex,
    atomic::{AtomicI64, Ordering},
};
use std::task::{Context, Poll};
use std::time::Duration;

use crate::platform::{Machine, Platform as _, Transport};
#[cfg(feature = "simulator")]
use crate::sync::lock;
use rand::rngs::StdRng;
#[cfg(feature = "simulator")]
use rand::{Rng, SeedableRng};
#[cfg(feature = "tls")]
use tokio::io::AsyncBufRead as _;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
#[cfg(feature = "simulator")]
use tokio::time::Instant;
#[cfg(feature = "tls")]
use tokio_rustls::TlsStream;

use crate::filter::MessageFilter;
use crate::tls::PeerCertificate;

/// The world that a node lives in. Actors never see it: they have a [`crate::Context`].
#[derive(Debug)]
pub enum World {
    /// This machine: its sockets, its clock, randomness from the operating system.
    Real,
    /// A host inside a turmoil simulation: simulated sockets, virtual time, seeded
    /// randomness. One thread runs everything.
    #[cfg(feature = "simulator")]
    Simulated(Box<Simulated>),
}

/// The state of a simulated world.
#[cfg(feature = "simulator")]
#[derive(Debug)]
pub struct Simulated {
    seeds: Mutex<StdRng>,
    /// Stands for the node's secret. It differs after a reboot with the same seed.
    secret: u128,
    started: Instant,
    epoch: Duration,
    clock_steps: Arc<AtomicI64>,
    filter: Option<Arc<dyn MessageFilter>>,
}

impl World {
    /// Creates a simulated world. `seed` determines all randomness of the node, `epoch` is the
    /// present wall time since 1970.
    #[cfg(feature = "simulator")]
    pub fn simulated(seed: u64, epoch: Duration) -> Self {
        let booted = epoch + turmoil::sim_elapsed().unwrap_or_default();
        Self::Simulated(Box::new(Simulated {
            secret: (u128::from(seed) << 64) ^ booted.as_nanos(),
            seeds: Mutex::new(StdRng::seed_from_u64(seed)),
            started: Instant::now(),
            epoch,
            clock_steps: Arc::default(),
            filter: None,
        }))
    }

    /// Adds a sum of steps in seconds to the wall clock. It can change at any time.
    #[cfg(feature = "simulator")]
    #[must_use]
    pub fn with_clock_steps(mut self, steps: Arc<AtomicI64>) -> Self {
        if let Self::Simulated(simulated) = &mut self {
            simulated.clock_steps = steps;
        }
        self
    }

    /// Adds a filter for the messages that the node's actors send.
    #[cfg(feature = "simulator")]
    #[must_use]
    pub fn filtered(mut self, filter: impl MessageFilter) -> Self {
        if let Self::Simulated(simulated) = &mut self {
            simulated.filter = Some(Arc::new(filter));
        }
        self
    }

    /// Returns the filter that was added.
    pub(crate) fn filter(&self) -> Option<Arc<dyn MessageFilter>> {
        match self {
            Self::Real => None,
            #[cfg(feature = "simulator")]
            Self::Simulated(simulated) => simulated.filter.clone(),
        }
    }

    /// Reads the wall clock, as time since 1970.
    pub fn wall_time(&self) -> Duration {
        match self {
            Self::Real => Machine.wall_time(),
            #[cfg(feature = "simulator")]
            Self::Simulated(simulated) => {
                let time = simulated.epoch + simulated.started.elapsed();
                let steps = simulated.clock_steps.load(Ordering::Relaxed);
                let seconds = time.as_secs().saturating_add_signed(steps);
                Duration::new(seconds, time.subsec_nanos())
            }
        }
    }

    /// Creates a random number generator for one actor.
    pub(crate) fn rng(&self) -> StdRng {
        match self {
            Self::Real => Machine.rng(),
            #[cfg(feature = "simulator")]
            Self::Simulated(simulated) => {
                let mut seed = <StdRng as SeedableRng>::Seed::default();
                lock(&simulated.seeds).fill_bytes(&mut seed);
                StdRng::from_seed(seed)
            }
        }
    }

    /// Returns a secret for the node of this world.
    pub(crate) fn secret(&self) -> u128 {
        match self {
            Self::Real => rand::RngExt::random(&mut Machine.rng()),
            #[cfg(feature = "simulator")]
            Self::Simulated(simulated) => simulated.secret,
        }
    }

    /// Returns whether there are threads.
    pub(crate) fn has_threads(&self) -> bool {
        matches!(self, Self::Real)
    }

    /// Connects to a listening socket of this world.
    pub async fn connect(&self, address: SocketAddr) -> io::Result<Socket> {
        match self {
            Self::Real => Machine::open(address).await.map(Socket::Real),
            #[cfg(feature = "simulator")]
            Self::Simulated(_) => turmoil::net::TcpStream::connect(address)
                .await
                .map(Socket::Simulated),
        }
    }

    /// Connects to a Unix domain socket. A simulation has none.
    pub async fn connect_domain_socket(&self, path: &Path) -> io::Result<Socket> {
        match self {
            Self::Real => UnixStream::connect(path).await.map(Socket::Domain),
            #[cfg(feature = "simulator")]
            Self::Simulated(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    pub(crate) async fn listen(&self, address: SocketAddr) -> io::Result<Listener> {
        match self {
            Self::Real => Machine::listen(address).map(Listener::Real),
            #[cfg(feature = "simulator")]
            Self::Simulated(_) => turmoil::net::TcpListener::bind(address)
                .await
                .map(Listener::Simulated),
        }
    }

    /// Looks up a host's name.
    pub async fn resolve(&self, host: &str, port: u16) -> io::Result<SocketAddr> {
        match self {
            Self::Real => Machine.resolve(host, port).await,
            #[cfg(feature = "simulator")]
            Self::Simulated(_) => Ok(SocketAddr::new(turmoil::lookup(host), port)),
        }
    }
}

/// A listening socket of either world.
pub(crate) enum Listener {
    Real(TcpListener),
    #[cfg_attr(not(feature = "http"), expect(dead_code))]
    Domain(UnixListener),
    #[cfg(feature = "simulator")]
    Simulated(turmoil::net::TcpListener),
}

impl Listener {
    /// Accepts a connection. Clients of a domain socket have no address.
    pub(crate) async fn accept(&self) -> io::Result<(Socket, Option<SocketAddr>)> {
        match self {
            Self::Real(listener) => {
                let (stream, peer) = Machine::accept(listener).await?;
                Ok((Socket::Real(stream), Some(peer)))
            }
            Self::Domain(listener) => Ok((Socket::Domain(listener.accept().await?.0), None)),
            #[cfg(feature = "simulator")]
            Self::Simulated(listener) => {
                let (stream, peer) = listener.accept().await?;
                Ok((Socket::Simulated(stream), Some(peer)))
            }
        }
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(listener) => listener.local_addr(),
            Self::Domain(_) => Err(io::ErrorKind::Unsupported.into()),
            #[cfg(feature = "simulator")]
            Self::Simulated(listener) => listener.local_addr(),
        }
    }
}

/// A connected socket of either world.
#[derive(Debug)]
pub enum Socket {
    /// A socket of this machine.
    Real(TcpStream),
    /// An encrypted connection of this machine.
    #[cfg(feature = "tls")]
    Encrypted(Box<TlsStream<TcpStream>>),
    /// A Unix domain socket of this machine.
    Domain(UnixStream),
    /// A socket of the simulation.
    #[cfg(feature = "simulator")]
    Simulated(turmoil::net::TcpStream),
}

macro_rules! delegate {
    ($self:ident, $method:ident ( $($argument:expr),* )) => {
        match $self.get_mut() {
            Self::Real(stream) => Pin::new(stream).$method($($argument),*),
            Self::Domain(stream) => Pin::new(stream).$method($($argument),*),
            #[cfg(feature = "tls")]
            Self::Encrypted(stream) => Pin::new(stream).$method($($argument),*),
            #[cfg(feature = "simulator")]
            Self::Simulated(stream) => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl Transport for Socket {
    fn peer_certificate(&self) -> Option<PeerCertificate> {
        PeerCertificate::of(self)
    }

    /// Simulated sockets can't tell: reading them waits.
    fn poll_readable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Real(stream) => stream.poll_read_ready(cx),
            Self::Domain(stream) => stream.poll_read_ready(cx),
            // Decrypts what has arrived, and keeps it.
            #[cfg(feature = "tls")]
            Self::Encrypted(stream) => match &mut **stream {
                TlsStream::Client(stream) => Pin::new(stream).poll_fill_buf(cx).map_ok(|_| ()),
                TlsStream::Server(stream) => Pin::new(stream).poll_fill_buf(cx).map_ok(|_| ()),
            },
            #[cfg(feature = "simulator")]
            Self::Simulated(_) => Poll::Ready(Ok(())),
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = delegate!(self, poll_read(cx, buffer));
        #[cfg(feature = "tls")]
        let read = read.map_err(crate::tls::errors::explain);
        read
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        delegate!(self, poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        delegate!(self, poll_shutdown(cx))
    }
}
