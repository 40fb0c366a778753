//! The world outside a node: sockets, wall time and the seed of randomness, either the machine's or
//! the simulator's.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
#[cfg(feature = "simulator")]
use std::{
    any::Any,
    sync::atomic::{AtomicI64, Ordering},
    sync::{Arc, Mutex},
};

use rand::rngs::StdRng;
#[cfg(feature = "simulator")]
use rand::{Rng, SeedableRng};
use tokio::net::UnixStream;
#[cfg(feature = "simulator")]
use tokio::time::Instant;

use super::platform::{Machine, Platform as _};
use super::socket::{Listener, Socket};
#[cfg(feature = "simulator")]
use super::sync::lock;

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
    /// The argument of [`World::filtered`]. Its trait belongs to the layer above.
    pub(crate) filter: Option<Box<dyn Any + Send + Sync>>,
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
