//! Tests of your own actors on simulated hosts, with partitions and crashes that a seed decides.
//!
//! The hosts run real nodes on one thread, with simulated sockets and time. So minutes pass in a moment, and a seed always gives the
//! same run, as long as your actors meet the world only through their [`Context`](crate::Context).
//!
//! ```
//! use std::time::Duration;
//!
//! use runtime::simulation::simulate;
//! use runtime::{Actor, Declaration, Placement, Request};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Ping;
//! runtime::message!(Ping = "example.Ping");
//!
//! impl Request for Ping {
//!     type Response = bool;
//! }
//!
//! struct Server;
//!
//! impl Actor for Server {
//!     const KIND: &'static str = "server";
//!
//!     fn declare(declaration: &mut Declaration<Self>) {
//!         declaration.on_request("Responds.", |_, _, Ping, _| true);
//!     }
//! }
//!
//! simulate(0..3, |hosts| {
//!     let server = hosts.pid("server", "one");
//!     hosts.add("one", |node| _ = node.spawn("server", Server, Placement::Here));
//!     hosts.crashes(2).run(async move |client, faults| {
//!         faults.ended().await;
//!         assert_eq!(client.ask(&server, Ping, Duration::from_secs(5)).await, Ok(true));
//!     });
//! });
//! ```

#![allow(
    clippy::panic,
    clippy::print_stdout,
    reason = "it runs in tests, which fail by panicking"
)]

mod faults;
#[doc(hidden)]
pub mod seeds;

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};
use runtime_core::{ActorId, Pid};
use tokio::task::JoinError;
use tokio::time::{Instant, sleep_until};
use tracing::{Event, subscriber};
use turmoil::Sim;

use self::faults::{Fault, FaultKind};
use crate::actors::node::Node;
use crate::machine::log::{Printer, text_of};
use crate::machine::world::World;
use crate::start::NodeConfig;

/// The port of each node.
const PORT: u16 = 7000;
/// The name of the host that runs the test's own code.
const CLIENT: &str = "client";
/// Time between two deliveries of packets.
const TICK: Duration = Duration::from_millis(20);
const MAX_LATENCY: Duration = Duration::from_millis(100);
/// Time in which a host boots.
const BOOT_TIME: Duration = Duration::from_millis(100);
/// Simulated time after which a test counts as hung.
const MAX_DURATION: Duration = Duration::from_secs(60 * 60);
/// The wall clock at the start.
const EPOCH: Duration = Duration::from_secs(1_800_000_000);

/// Calls `test` once for each seed, with a network that has no hosts yet.
///
/// The variable `SIM_SEED` replaces the seeds by one, such as `7`, or by a range, such as `0..1000`. With one seed, each
/// event that an actor handles is printed, among all that is logged by `tracing`.
///
/// # Panics
///
/// If the test panics, or has not ended after a simulated hour. The message has the seed's faults, and the command that repeats it.
/// A panic of an actor ends only that actor, as in production.
#[track_caller]
pub fn simulate(seeds: Range<u64>, mut test: impl FnMut(&mut Hosts)) {
    let seeds = seeds::chosen(seeds);
    let is_alone = seeds.end - seeds.start == 1;
    let _log = is_alone.then(|| subscriber::set_default(Printer(print)));
    for seed in seeds {
        let mut hosts = Hosts::new(seed);
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| test(&mut hosts))) {
            panic!(
                "seed {seed} failed after {:.3?}: {}\n\n{}\nTo repeat it, and see each event:\n    {}\n",
                hosts.sim.elapsed(),
                seeds::reason(&*panic),
                hosts.describe(),
                seeds::command(seed),
            );
        }
    }
}

fn print(event: &Event<'_>) {
    // The simulator holds its clock while it logs.
    if !event.metadata().target().starts_with("turmoil") {
        let now = turmoil::sim_elapsed().unwrap_or_default();
        println!("{:8.3} {}", now.as_secs_f64(), text_of(event));
    }
}

/// The hosts of one seed. Each has one node.
pub struct Hosts {
    sim: Sim<'static>,
    rng: StdRng,
    names: Vec<String>,
    /// The faults that are still to be drawn.
    wanted: Vec<FaultKind>,
    faults: Vec<Fault>,
}

impl std::fmt::Debug for Hosts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Hosts({:?})", self.names)
    }
}

impl Hosts {
    fn new(seed: u64) -> Self {
        let sim = turmoil::Builder::new()
            .rng_seed(seed)
            .tick_duration(TICK)
            .max_message_latency(MAX_LATENCY)
            .simulation_duration(MAX_DURATION)
            .enable_random_order()
            .build();
        Self {
            sim,
            rng: StdRng::seed_from_u64(seed),
            names: Vec::new(),
            wanted: Vec::new(),
            faults: Vec::new(),
        }
    }

    /// Returns the pid of an actor on a host, which need not have been added yet.
    pub fn pid(&self, id: impl Into<ActorId>, host: &str) -> Pid {
        Pid::new(id, SocketAddr::new(self.sim.lookup(host), PORT))
    }

    /// Adds a host. `boot` spawns its actors, at the start and after each crash. Whatever it captures outlasts a
    /// crash, as a disk does.
    pub fn add(&mut self, host: &str, boot: impl Fn(&Node) + 'static) -> &mut Self {
        self.names.push(host.to_owned());
        let boot = Rc::new(boot);
        let ip = self.sim.lookup(host);
        let seed = self.rng.next_u64();
        self.sim.host(host, move || {
            let boot = Rc::clone(&boot);
            async move {
                let node = start(ip, seed).await?;
                boot(&node.0);
                std::future::pending().await
            }
        });
        self
    }

    /// Cuts a host off from the other hosts this many times, for up to 90 seconds. The client still reaches all.
    pub fn partitions(&mut self, count: usize) -> &mut Self {
        self.wanted.extend(vec![FaultKind::Partition; count]);
        self
    }

    /// Crashes a host this many times, for up to 90 seconds.
    pub fn crashes(&mut self, count: usize) -> &mut Self {
        self.wanted.extend(vec![FaultKind::Crash; count]);
        self
    }

    /// Runs the hosts until `client` returns. It has a node on a further host, which never fails. Faults begin in the
    /// first minute. Call it once.
    ///
    /// # Panics
    ///
    /// If the client panics, or a simulated hour has passed.
    pub fn run(&mut self, client: impl AsyncFnOnce(Node, Faults) + 'static) {
        let draw = |kind| Fault::draw(kind, &self.names, &mut self.rng);
        self.faults = self.wanted.drain(..).filter_map(draw).collect();
        self.faults.sort_by_key(|fault| fault.time.start);
        let changes = self
            .faults
            .iter()
            .flat_map(|fault| [fault.time.start, fault.time.end]);
        let mut changes: Vec<_> = changes.collect();
        changes.sort_by(|one, other| other.cmp(one));
        let last_change = changes.first().copied().unwrap_or_default();
        let ip = self.sim.lookup(CLIENT);
        let seed = self.rng.next_u64();
        self.sim.client(CLIENT, async move {
            let end = Instant::now() + last_change + BOOT_TIME;
            let node = start(ip, seed).await?;
            tokio::time::sleep(BOOT_TIME).await;
            client(node.0.clone(), Faults { end }).await;
            Ok(())
        });
        while !self.sim.step().unwrap_or_else(|error| fail(error)) {
            if changes
                .pop_if(|change| *change <= self.sim.elapsed())
                .is_some()
            {
                faults::apply(&self.faults, &self.names, &mut self.sim);
            }
        }
    }

    /// Lists the addresses of the hosts, and the faults.
    fn describe(&self) -> String {
        let hosts = (self.names.iter())
            .map(|host| format!("{host} is at {}\n", self.sim.lookup(host.as_str())));
        hosts
            .chain(self.faults.iter().map(|fault| format!("{fault}\n")))
            .collect()
    }
}

/// Passes the panic of a host or the client on.
fn fail(error: Box<dyn Error>) -> ! {
    match error.downcast::<JoinError>() {
        Ok(error) if error.is_panic() => resume_unwind(error.into_panic()),
        Ok(error) => panic!("{error}"),
        Err(error) => panic!("{error}"),
    }
}

/// The progress of a seed's faults.
#[derive(Debug, Clone, Copy)]
pub struct Faults {
    end: Instant,
}

impl Faults {
    /// Returns whether all hosts run and reach each other from now on.
    pub fn have_ended(self) -> bool {
        Instant::now() >= self.end
    }

    /// Waits until the faults [have ended](Self::have_ended).
    pub async fn ended(self) {
        sleep_until(self.end).await;
    }
}

/// Frees a node's memory when its host crashes, or the simulation ends.
struct Running(Node);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.close();
    }
}

async fn start(ip: IpAddr, seed: u64) -> turmoil::Result<Running> {
    let now = turmoil::sim_elapsed().unwrap_or_default();
    let config = NodeConfig {
        advertise: Some((ip, PORT).into()),
        // Each boot draws other random numbers.
        world: World::simulated(seed ^ u64::try_from(now.as_millis())?, EPOCH + now),
        ..NodeConfig::new((Ipv4Addr::UNSPECIFIED, PORT).into())
    };
    Ok(Running(Node::start(config).await?))
}
