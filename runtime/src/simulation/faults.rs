//! The faults of a simulation, and their times.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use turmoil::Sim;

/// The seconds in which faults begin.
const START_SECONDS: Range<f64> = 1.0..60.0;
/// The lengths of faults, in seconds: unnoticed, survived by links, and long enough to end them.
const LENGTH_SECONDS: [Range<f64>; 3] = [0.1..2.0, 2.0..15.0, 60.0..90.0];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// Nothing passes between the host and the other hosts. As with TCP, it arrives afterwards if its connection stands.
    Partition,
    /// The host's process ends, and starts again afterwards.
    Crash,
}

pub(super) struct Fault {
    kind: FaultKind,
    host: String,
    pub(super) time: Range<Duration>,
}

impl Fault {
    /// Draws a fault of one of the hosts. Returns `None` if there are none.
    pub(super) fn draw(kind: FaultKind, hosts: &[String], rng: &mut StdRng) -> Option<Self> {
        let start = Duration::from_secs_f64(rng.random_range(START_SECONDS));
        let lengths = LENGTH_SECONDS.choose(rng)?.clone();
        Some(Self {
            kind,
            host: hosts.choose(rng)?.clone(),
            time: start..start + Duration::from_secs_f64(rng.random_range(lengths)),
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match self.kind {
            FaultKind::Partition => "cut off",
            FaultKind::Crash => "down",
        };
        let Range { start, end } = self.time;
        write!(f, "{} is {state} from {start:.3?} to {end:.3?}", self.host)
    }
}

/// Brings the hosts and the network into the state that the faults have now. Faults may overlap.
pub(super) fn apply(faults: &[Fault], hosts: &[String], sim: &mut Sim<'_>) {
    let now = sim.elapsed();
    let active = |host: &str| {
        let faults = faults
            .iter()
            .filter(|fault| fault.host == host && fault.time.contains(&now));
        faults.map(|fault| fault.kind).collect::<Vec<_>>()
    };
    let is_cut_off = |host: &str| active(host).contains(&FaultKind::Partition);
    for (position, host) in hosts.iter().map(String::as_str).enumerate() {
        match (
            active(host).contains(&FaultKind::Crash),
            sim.is_host_running(host),
        ) {
            (true, true) => sim.crash(host),
            (false, false) => sim.bounce(host),
            _ => {}
        }
        for other in hosts.iter().map(String::as_str).take(position) {
            if is_cut_off(host) || is_cut_off(other) {
                sim.hold(host, other);
            } else {
                sim.release(host, other);
            }
        }
    }
}
