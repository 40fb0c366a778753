//! The settings of processes on simulated hosts.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use daemon::flags::{Flags, Loaded, Program};
use runtime::{NodeConfig, World};

/// Time of the wall clock at the start of a simulation.
pub const EPOCH: Duration = Duration::from_secs(1_795_000_000);
/// The port of frameworks and executors.
pub(crate) const NODE_PORT: u16 = 7000;

/// Numbers each start of a simulated process, called a life. The number seeds its random numbers.
#[derive(Debug, Clone)]
pub struct Lives(Arc<AtomicU64>);

impl Lives {
    /// Creates the numbers for a simulation's seed.
    pub fn new(seed: u64) -> Self {
        let first = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 1;
        Self(Arc::new(AtomicU64::new(first)))
    }

    /// Returns the number of a new life.
    pub fn begin(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Returns the clock and the random numbers for a process that starts.
    pub(crate) fn world(&self) -> World {
        World::simulated(self.begin(), turmoil::since_epoch().unwrap_or(EPOCH))
    }
}

/// Parses the flags of a daemon. Panics if they are invalid.
pub fn load(program: &Program, args: &[String]) -> Flags {
    let none: [(String, String); 0] = [];
    match program.load(args.iter().cloned(), none) {
        Ok(Loaded::Run(flags)) => flags,
        Ok(_) => panic!("{} does not run with {args:?}", program.name),
        Err(error) => panic!("{}: {error}", program.name),
    }
}

/// Returns the flags for a daemon's address and folder.
pub fn place(host: &str, port: u16) -> Vec<String> {
    vec![
        "--ip=0.0.0.0".to_owned(),
        format!("--advertise_ip={}", turmoil::lookup(host)),
        format!("--hostname={host}"),
        format!("--port={port}"),
        "--work_dir=/sim".to_owned(),
    ]
}

/// Returns the settings of a node for frameworks or executors.
pub fn node_config(host: &str, world: World) -> NodeConfig {
    NodeConfig {
        advertise: Some((turmoil::lookup(host), NODE_PORT).into()),
        world,
        ..NodeConfig::new(([0, 0, 0, 0], NODE_PORT).into())
    }
}

/// Prints the logs of all actors if `SIM_LOG` names a level.
pub fn start_logging() {
    let Ok(level) = std::env::var("SIM_LOG") else {
        return;
    };
    let Ok(level) = level.parse::<tracing::Level>() else {
        panic!("SIM_LOG is '{level}': write error, warn, info, debug or trace");
    };
    // Fails only if logging is set up already.
    let _ = tracing_subscriber::fmt()
        .with_max_level(level)
        .without_time()
        .with_ansi(false)
        .with_writer(std::io::stdout)
        .try_init();
}
