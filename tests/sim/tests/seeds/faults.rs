//! Faults: what can go wrong in a simulated cluster.

mod draw;
mod injector;

use std::collections::BTreeSet;
use std::time::Duration;

pub use self::draw::draw;
pub use self::injector::{Daemons, Host, Injector};

/// A temporary fault.
#[derive(Debug, Clone)]
pub struct Fault {
    pub at: Duration,
    pub lasts: Duration,
    pub kind: Kind,
}

/// Kind of a fault. Hosts are identified by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// Delays all segments between two hosts until the fault ends, like TCP during a network
    /// outage.
    Hold(String, String),
    /// Delays the segments in one direction.
    HoldOneWay(String, String),
    /// Drops all segments between two hosts. This breaks their connections, but neither side is
    /// notified.
    Lose(String, String),
    /// Drops the segments in one direction.
    LoseOneWay(String, String),
    /// Adds latency between two hosts.
    Delay(String, String, Duration),
    /// Kills a process and restarts it.
    Crash(String),
    /// Cuts the power of a machine, so its peers are not notified.
    PowerLoss(String),
    /// Kills a container of an agent, if it has any.
    Container(usize),
    /// Fails the next launch on an agent.
    Launch(usize),
    /// Marks an agent as gone.
    Gone(usize),
    /// Stops a process for a while, and then continues it.
    Pause(String),
    /// Moves a host's wall clock by a number of seconds.
    ClockStep(String, i64),
    /// Separates a host from the ZooKeeper ensemble.
    CutOff(String),
    /// Ends the ZooKeeper sessions of a host.
    Expire(String),
    /// Takes the majority from the ZooKeeper ensemble.
    NoQuorum,
    /// Cuts the power of an agent's machine. It returns with less memory, and so with a new ID.
    NewId(String),
    /// Fails the next check of each task on an agent's machine.
    Hiccup(String),
    /// Fails all further checks of one task on an agent's machine.
    Sickness(String),
    /// Fails all launches on an agent's machine.
    BrokenAgent(String),
    /// Separates a host from all agents.
    CutFromAgents(String, Cut),
    /// Separates a host from all masters.
    CutFromMasters(String, Cut),
    /// Lets no host open a connection to this one. Its open connections, and those that it opens, work.
    Firewall(String),
    /// Does that for the connections from the first host to the second.
    HoldConnects(String, String),
}

/// The fate of the segments between separated hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    Hold,
    Lose,
}

impl Kind {
    /// Puts the host of a leader in the place of [`LEADER`] or [`LEADING_SCHEDULER`].
    fn with_leader(mut self, placeholder: &str, leader: &str) -> Self {
        let hosts = match &mut self {
            Self::Hold(a, b)
            | Self::HoldOneWay(a, b)
            | Self::Lose(a, b)
            | Self::LoseOneWay(a, b)
            | Self::HoldConnects(a, b)
            | Self::Delay(a, b, _) => vec![a, b],
            Self::Crash(host)
            | Self::PowerLoss(host)
            | Self::Pause(host)
            | Self::ClockStep(host, _)
            | Self::CutOff(host)
            | Self::CutFromAgents(host, _)
            | Self::CutFromMasters(host, _)
            | Self::Firewall(host)
            | Self::Expire(host) => vec![host],
            _ => Vec::new(),
        };
        for host in hosts {
            if host == placeholder {
                leader.clone_into(host);
            }
        }
        self
    }

    /// Returns whether the fault blocks all messages from one host to another.
    fn silences(&self, from: &str, to: &str) -> bool {
        match self {
            Self::Hold(a, b) | Self::Lose(a, b) => [a, b] == [from, to] || [b, a] == [from, to],
            Self::HoldOneWay(a, b) | Self::LoseOneWay(a, b) => [a, b] == [from, to],
            Self::Pause(host) => host == from,
            _ => false,
        }
    }

    /// Returns the link or process that has the fault, unless it ends at once.
    fn subject(&self) -> Option<BTreeSet<&str>> {
        Some(match self {
            Self::Hold(a, b)
            | Self::HoldOneWay(a, b)
            | Self::Lose(a, b)
            | Self::LoseOneWay(a, b)
            | Self::HoldConnects(a, b)
            | Self::Delay(a, b, _) => BTreeSet::from([a.as_str(), b.as_str()]),
            Self::Pause(host) => BTreeSet::from([host.as_str()]),
            Self::CutOff(host) => BTreeSet::from([host.as_str(), "zookeeper"]),
            Self::NoQuorum => BTreeSet::from(["zookeeper"]),
            Self::BrokenAgent(host) => BTreeSet::from([host.as_str(), "disk"]),
            _ => return None,
        })
    }
}

/// Stands for the host of the leading master in a fault that has not begun yet.
pub const LEADER: &str = "leader";
/// Does the same for the leading scheduler.
pub const LEADING_SCHEDULER: &str = "leading-scheduler";

/// Returns the host name of a master.
pub fn master(number: usize) -> String {
    format!("master-{number}")
}

/// Returns the host name of an agent.
pub fn agent(number: usize) -> String {
    format!("agent-{number}")
}

/// Returns the number of the agent on a host, if there is one.
pub fn agent_number(host: &str) -> Option<usize> {
    host.strip_prefix("agent-")?.parse().ok()
}

/// Returns the host name of a framework.
pub fn framework(number: usize) -> String {
    format!("framework-{number}")
}
