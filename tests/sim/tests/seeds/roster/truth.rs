//! The true state of the machines, and the rules that are judged at the moment of an event.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use membership::Secret;
use membership::cluster::Cluster;
use membership::machine::Machine;
use membership::protocol::{Grant, Receipt, Ticket};
use model::host_secret::hash;
use simulator::parts::EPOCH;

pub const LASTS: &str = "a confirmed change lasts";
pub const REFUSED: &str = "a refused change has no effect";
pub const REVOKED: &str = "nothing revoked returns";
pub const CONVERGES: &str = "after the last fault, all machines apply the same roster";
pub const RENEWS: &str = "after the last fault, no certificate expires";
pub const MAJORITY: &str = "our restarts never take ZooKeeper's majority";

/// Time within which a server can't know that a fault has ended another one's ZooKeeper.
const PROBE_AGE: Duration = Duration::from_secs(2);

/// A fault that a test plants in the machines, to show that a rule notices it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// All servers but the first confirm writes, and lose them.
    ForgetsWrites,
    /// Agents lose the revision of their grant when they restart.
    ForgetsRevision,
    /// A ZooKeeper that is down seems to serve.
    TrustsEveryZooKeeper,
    /// Agents keep their first certificate.
    KeepsCertificate,
}

/// A machine's disk and programs.
#[derive(Default)]
pub struct TrueMachine {
    /// `None` until it has joined.
    pub machine: Option<Machine>,
    pub cluster: Option<Arc<Cluster>>,
    pub receipt: Receipt,
    pub grant: Option<Grant>,
    pub certificate: Option<Range<Duration>>,
    pub is_disk_full: bool,
    pub zookeeper: ZooKeeper,
    /// The seconds by which its clock is ahead of the simulation's.
    pub clock: Arc<AtomicI64>,
    /// The secrets that it has accepted, and those that it has dropped after their revocation was confirmed.
    pub accepted: BTreeSet<Secret>,
    pub dropped: BTreeSet<Secret>,
}

#[derive(Debug, Clone, Default)]
pub struct ZooKeeper {
    /// The certificate that it has read at its start.
    pub certificate: Option<Range<Duration>>,
    /// Whether the machine has got another certificate since.
    pub is_restart_due: bool,
    /// The end of our latest restart.
    pub starts_until: Duration,
    /// The time at which its machine has lost power.
    pub off_since: Option<Duration>,
}

/// The states that a login may have in the end, and the fate of all its secrets.
#[derive(Default)]
pub struct Login {
    pub allowed: BTreeSet<Option<Secret>>,
    pub sent: BTreeSet<Secret>,
    pub revoked: BTreeSet<Secret>,
    pub refused: BTreeSet<Secret>,
}

#[derive(Default)]
pub struct Truth {
    pub now: Duration,
    pub servers: Vec<Ipv4Addr>,
    pub machines: BTreeMap<Ipv4Addr, TrueMachine>,
    pub logins: BTreeMap<String, Login>,
    /// Whether the team may have each right in the end, by its object.
    pub rights: BTreeMap<String, BTreeSet<bool>>,
    /// The addresses whose removal an operator has asked for, and the machines for which one was confirmed.
    pub removal_attempts: BTreeSet<Ipv4Addr>,
    pub removed_ids: BTreeSet<String>,
    /// The token of the agents, once it is made.
    pub group_ticket: Option<Ticket>,
    pub operators_work: bool,
    pub bug: Option<Bug>,
    /// The events that a seed is meant to reach, with their times.
    pub events: Vec<(Duration, &'static str)>,
    pub violation: Option<(&'static str, String)>,
}

#[derive(Clone, Default)]
pub struct Shared(Arc<Mutex<Truth>>);

impl Shared {
    pub fn lock(&self) -> MutexGuard<'_, Truth> {
        self.0.lock().unwrap()
    }
}

impl ZooKeeper {
    pub fn serves(&self, now: Duration) -> bool {
        self.off_since.is_none() && now >= self.starts_until
    }
}

impl TrueMachine {
    pub fn wall_time(&self, now: Duration) -> Duration {
        let seconds = (EPOCH + now)
            .as_secs()
            .saturating_add_signed(self.clock.load(Ordering::Relaxed));
        Duration::from_secs(seconds)
    }

    pub fn is_valid(&self, certificate: Option<&Range<Duration>>, now: Duration) -> bool {
        certificate.is_some_and(|it| it.contains(&self.wall_time(now)))
    }
}

impl Truth {
    pub fn at(&mut self, address: Ipv4Addr) -> &mut TrueMachine {
        self.machines.get_mut(&address).unwrap()
    }

    pub fn majority(&self) -> usize {
        self.servers.len() / 2 + 1
    }

    pub fn note(&mut self, event: &'static str) {
        self.events.push((self.now, event));
    }

    pub fn check(&mut self, rule: &'static str, holds: bool, detail: impl FnOnce() -> String) {
        if !holds && self.violation.is_none() {
            self.violation = Some((rule, format!("at {:?}: {}", self.now, detail())));
        }
    }

    /// Judges the logins that a machine accepts from now on.
    pub fn judge_grant(&mut self, address: Ipv4Addr, grant: &Grant) {
        let (host, machine) = (
            address.to_string(),
            self.machines.get_mut(&address).unwrap(),
        );
        let mut broken = None;
        for (name, login) in &self.logins {
            let is_granted =
                |it: &&Secret| grant.hashes.get(name) == Some(&hash(it.derive(&host).expose()));
            let granted = login.sent.iter().find(is_granted);
            if granted.is_some_and(|it| machine.dropped.contains(it)) {
                broken = Some((REVOKED, name.clone()));
            }
            if granted.is_some_and(|it| login.refused.contains(it)) {
                broken = Some((REFUSED, name.clone()));
            }
            machine.accepted.extend(granted.cloned());
            let gone = login
                .revoked
                .intersection(&machine.accepted)
                .filter(|it| Some(*it) != granted);
            machine.dropped.extend(gone.cloned());
        }
        if let Some((rule, name)) = broken {
            self.check(rule, false, || {
                format!("{address} accepts such a secret of {name}")
            });
        }
    }

    /// Judges that a server restarts its ZooKeeper now.
    pub fn judge_restart(&mut self, address: Ipv4Addr) {
        let (now, servers) = (self.now, || {
            self.servers.iter().map(|it| (*it, &self.machines[it]))
        });
        let seems_up = |it: &ZooKeeper| {
            now >= it.starts_until && it.off_since.is_none_or(|since| now < since + PROBE_AGE)
        };
        let others = servers()
            .filter(|(other, it)| *other != address && seems_up(&it.zookeeper))
            .count();
        // A majority is of no use to clients that refuse the certificate of each of its servers.
        let is_usable = servers().any(|(_, it)| {
            it.zookeeper.serves(now) && it.is_valid(it.zookeeper.certificate.as_ref(), now)
        });
        let state = |(_, it): (_, &TrueMachine)| (it.wall_time(now), it.zookeeper.clone());
        let states: Vec<_> = servers().map(state).collect();
        self.note(if is_usable {
            "restart of ZooKeeper"
        } else {
            "restart of an expired ZooKeeper"
        });
        self.check(MAJORITY, others >= self.majority() || !is_usable, || {
            format!("{address} restarts beside {others} others: {states:?}")
        });
    }
}
