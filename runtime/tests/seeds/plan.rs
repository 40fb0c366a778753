//! The machines, work and faults that a seed decides.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use runtime::Limits;

use crate::bugs::Bug;

/// Time after which clients start nothing, and no fault begins.
pub const WORK_TIME: Duration = Duration::from_secs(180);
/// TCP's longest timeout before it first repeats a segment. The shortest is a fifth of it.
pub const MAX_RETRANSMISSION_TIMEOUT: Duration = Duration::from_secs(1);
/// The machine whose address an impostor claims.
pub const VICTIM: Machine = 0;

/// An index into [`Plan::machines`].
pub type Machine = usize;

/// The way in which a machine's node takes part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// All others reach its port.
    Open,
    /// It has an open port, and a connection for each direction like earlier releases.
    OneWay,
    NoPort,
    /// It listens on 127.0.0.1, so all such nodes have the same pids.
    Loopback,
    /// Its pids have the address of [`VICTIM`].
    Impostor,
}

impl Kind {
    /// Returns whether clients of other machines use its server.
    pub fn serves(self) -> bool {
        matches!(self, Self::Open | Self::OneWay)
    }
}

/// The fate of the segments that meet a cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// They arrive when the cut ends. As in TCP, that is at the first repetition after packets pass again, and the other
    /// direction of a one-way cut stalls for lack of acknowledgements.
    Delayed,
    /// They never arrive, as after a firewall has forgotten their connection.
    Dropped,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Cut {
        from: Machine,
        to: Machine,
        is_one_way: bool,
        loss: Loss,
        /// Time for which no packets pass.
        outage: Duration,
    },
    /// The process ends, and its system closes the connections. It returns at the same address.
    Crash(Machine),
    /// The machine stops without a last packet. It returns at the same address.
    PowerCut(Machine),
}

impl Fault {
    /// Returns the two ends of a cut in ascending order, or else its machine twice.
    pub fn ends(self) -> [Machine; 2] {
        match self {
            Self::Cut { from, to, .. } => [from.min(to), from.max(to)],
            Self::Crash(machine) | Self::PowerCut(machine) => [machine; 2],
        }
    }
}

/// A step of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Links to a server, unless it is linked.
    Link,
    /// Sends a stream of notes.
    Send,
    /// Links, and asks for a stream of notes.
    Subscribe,
    /// Sends or subscribes to more than the queue takes.
    Flood,
    Ask(Question),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Question {
    Plain,
    /// One of many whose responses together exceed the queue's limit.
    Large,
    /// The server sends the asker a note, the response, and another note.
    BetweenNotes,
    /// The server responds some seconds later.
    Later,
    /// The server holds its mailbox for longer than a link to a dead machine lasts, and then responds.
    Hold,
    Panic,
    /// The server responds and stops. Another one takes its name a little later.
    Stop,
    /// A request to an actor that doesn't exist.
    NoActor,
    /// A request that the server doesn't declare.
    Unknown,
    /// A plain message that the server doesn't declare.
    UnknownMessage,
    /// A request with a variant that the server's version lacks.
    Unreadable,
    /// A request whose response lacks a field that the client's version needs.
    UnreadableResponse,
}

/// Each action, the share of seeds that have it, and its weight in those.
const ACTIONS: [(Action, f64, u32); 16] = [
    (Action::Link, 0.6, 4),
    (Action::Send, 0.9, 8),
    (Action::Subscribe, 0.7, 6),
    (Action::Flood, 0.25, 1),
    (Action::Ask(Question::Plain), 1.0, 8),
    (Action::Ask(Question::Large), 0.4, 1),
    (Action::Ask(Question::BetweenNotes), 0.6, 6),
    (Action::Ask(Question::Later), 0.7, 4),
    (Action::Ask(Question::Hold), 0.15, 1),
    (Action::Ask(Question::Panic), 0.3, 1),
    (Action::Ask(Question::Stop), 0.15, 1),
    (Action::Ask(Question::NoActor), 0.5, 1),
    (Action::Ask(Question::Unknown), 0.5, 1),
    (Action::Ask(Question::UnknownMessage), 0.5, 1),
    (Action::Ask(Question::Unreadable), 0.5, 1),
    (Action::Ask(Question::UnreadableResponse), 0.5, 1),
];

#[derive(Debug, Clone)]
pub struct Plan {
    pub seed: u64,
    /// Time between two deliveries of segments.
    pub tick: Duration,
    pub max_latency: Duration,
    /// The default times, with small queues and mailboxes.
    pub limits: Limits,
    pub machines: Vec<Kind>,
    /// Number of clients on each machine.
    pub clients: usize,
    /// The actions that clients choose from, with their weights.
    pub actions: Vec<(Action, u32)>,
    /// Faults with their times. Those with the same ends don't overlap.
    pub faults: Vec<(Fault, Range<Duration>)>,
    pub bug: Option<Bug>,
}

impl Plan {
    pub fn new(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let tick = Duration::from_millis(*[50, 100].choose(rng).unwrap());
        let machines = draw_machines(rng);
        let actions = ACTIONS.iter().filter(|it| rng.random_bool(it.1));
        Self {
            seed,
            tick,
            actions: actions.map(|it| (it.0, it.2)).collect(),
            max_latency: tick * rng.random_range(1..=4),
            limits: Limits {
                peer: 48 << 10,
                mailbox: *[2, 20, 100_000].choose(rng).unwrap(),
                mailbox_bytes: *[8 << 10, 64 << 20].choose(rng).unwrap(),
                ..Limits::default()
            },
            clients: rng.random_range(1..=2),
            faults: draw_faults(machines.len(), rng),
            machines,
            bug: None,
        }
    }

    /// Returns the machine to which the pids of a machine's actors lead.
    pub fn owner_of_address(&self, machine: Machine) -> Machine {
        match self.machines[machine] {
            Kind::Impostor => VICTIM,
            _ => machine,
        }
    }

    /// Returns whether either machine has the wire of earlier releases.
    pub fn is_one_way(&self, one: Machine, other: Machine) -> bool {
        self.machines[one] == Kind::OneWay || self.machines[other] == Kind::OneWay
    }
}

fn draw_machines(rng: &mut StdRng) -> Vec<Kind> {
    use Kind::{Impostor, Loopback, NoPort, OneWay, Open};
    let others = [Open, OneWay, NoPort, NoPort, Loopback, Impostor];
    let mut machines = vec![Open, Open];
    for _ in 0..rng.random_range(0..=3) {
        machines.push(*others.choose(rng).unwrap());
    }
    machines
}

/// Returns the time at which TCP, which doubles its timeout with each repetition, gets a segment through.
fn first_repetition_after(outage: Duration, rng: &mut StdRng) -> Duration {
    let mut timeout = MAX_RETRANSMISSION_TIMEOUT.mul_f64(rng.random_range(0.2..1.0));
    let mut time = timeout;
    while time < outage {
        timeout *= 2;
        time += timeout;
    }
    // No connection outlasts a later one.
    time.min(Duration::from_secs(100))
}

fn draw_faults(machines: usize, rng: &mut StdRng) -> Vec<(Fault, Range<Duration>)> {
    let mut faults: Vec<(Fault, Range<Duration>)> = Vec::new();
    for _ in 0..*[0, 1, 2, 4, 8].choose(rng).unwrap() {
        let machine = rng.random_range(0..machines);
        // Too short to be noticed, short enough to be survived, about the time in which it is noticed, and longer.
        let lengths = [200..3_000, 3_000..15_000, 15_000..65_000, 65_000..100_000];
        let length = lengths.choose(rng).unwrap().clone();
        let outage = Duration::from_millis(rng.random_range(length));
        let fault = match rng.random_range(0..6) {
            0 => Fault::Crash(machine),
            1 | 2 => Fault::PowerCut(machine),
            _ => Fault::Cut {
                from: machine,
                to: (machine + rng.random_range(1..machines)) % machines,
                is_one_way: rng.random_bool(0.7),
                loss: *[Loss::Delayed, Loss::Dropped].choose(rng).unwrap(),
                outage,
            },
        };
        let start = WORK_TIME.mul_f64(rng.random_range(0.01..1.0));
        let end = start
            + match fault {
                Fault::Cut {
                    loss: Loss::Delayed,
                    ..
                } => first_repetition_after(outage, rng),
                _ => outage,
            };
        let gap = Duration::from_secs(1);
        let overlaps = |(other, time): &(Fault, Range<Duration>)| {
            other.ends() == fault.ends() && time.start < end + gap && start < time.end + gap
        };
        if !faults.iter().any(overlaps) {
            faults.push((fault, start..end));
        }
    }
    faults
}
