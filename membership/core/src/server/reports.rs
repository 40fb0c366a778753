//! The machines' reports, by which a server tells which of them lack a change.
//!
//! An agent reports to one server. The servers pass on the reports that they have received, so each has all of them.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use crate::agent::REFRESH_SECONDS;
use crate::cluster::Cluster;
use crate::protocol::{MachineState, Report};

/// Time that a machine gets to report, besides two of its intervals. It covers a server that doesn't answer, and gossip.
const GRACE: Duration = Duration::from_secs(40);

#[derive(Debug, Default)]
struct Heard {
    report: Report,
    /// The time of the report, or else the time since which one is awaited.
    time: Duration,
    source: Source,
    /// The time since which it has been seen to lack a change, and the revision that it had then.
    behind_since: Option<(Duration, Option<u64>)>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Source {
    #[default]
    Awaited,
    Machine,
    OtherServer,
}

#[derive(Debug, Default)]
pub(super) struct Reports {
    machines: BTreeMap<Ipv4Addr, Heard>,
    /// The time of the present input.
    now: Duration,
    /// Time after which a machine counts as silent or behind.
    timeout: Duration,
}

impl Reports {
    pub(super) const fn set_time(&mut self, now: Duration) {
        self.now = now;
    }

    /// Takes a report from the machine itself.
    pub(super) fn receive(&mut self, address: Ipv4Addr, report: Report) {
        let heard = self.machines.entry(address).or_default();
        (heard.report, heard.time, heard.source) = (report.shortened(), self.now, Source::Machine);
    }

    /// Forgets the reports of a machine that another one has replaced.
    pub(super) fn forget(&mut self, address: Ipv4Addr) {
        self.machines.remove(&address);
    }

    /// Returns the reports for another server, each with its age in seconds.
    pub(super) fn received(&self) -> Vec<(Ipv4Addr, u64, Report)> {
        let own = self
            .machines
            .iter()
            .filter(|(_, it)| it.source == Source::Machine);
        own.map(|(address, it)| (*address, self.age(it.time).as_secs(), it.report.clone()))
            .collect()
    }

    /// Takes the reports of another server, unless this one has later ones.
    pub(super) fn merge(&mut self, reports: Vec<(Ipv4Addr, u64, Report)>) {
        for (address, seconds, report) in reports {
            let time = self.now.saturating_sub(Duration::from_secs(seconds));
            let heard = self.machines.entry(address).or_default();
            // Ages are rounded down, so a copy of an older report can seem later by up to a second.
            let margin = Duration::from_secs((heard.source == Source::Machine).into());
            if heard.source == Source::Awaited || time >= heard.time + margin {
                (heard.report, heard.time, heard.source) = (report, time, Source::OtherServer);
            }
        }
    }

    /// Follows the roster's machines, and returns those that are silent or behind.
    pub(super) fn review(&mut self, cluster: &Cluster) -> Vec<(Ipv4Addr, MachineState)> {
        let roster = &cluster.roster;
        let interval = cluster.refresh_seconds().min(*REFRESH_SECONDS.end());
        self.timeout = GRACE + 2 * Duration::from_secs(interval);
        self.machines.retain(|it, _| roster.machine(*it).is_some());
        let joined = roster.machines.iter().filter(|(_, it)| it.value.is_some());
        for (address, _) in joined {
            let awaited = || Heard {
                time: self.now,
                ..Heard::default()
            };
            let heard = self.machines.entry(*address).or_insert_with(awaited);
            // A machine that has made progress gets its time again, since changes may follow each other for long.
            let applied = heard.report.applied;
            let since = heard.behind_since.filter(|(_, former)| *former == applied);
            heard.behind_since =
                (applied < Some(roster.revision)).then(|| since.unwrap_or((self.now, applied)));
        }
        let states = self
            .machines
            .keys()
            .map(|it| (*it, self.state(*it, roster.revision)));
        states
            .filter(|(_, it)| matches!(it, MachineState::Behind(_) | MachineState::Silent(_)))
            .collect()
    }

    pub(super) fn name(&self, address: Ipv4Addr) -> Option<String> {
        self.machines.get(&address)?.report.name.clone()
    }

    pub(super) fn has_failed_backup(&self, address: Ipv4Addr) -> bool {
        (self.machines.get(&address)).is_some_and(|it| it.report.has_failed_backup)
    }

    /// Returns how far a machine has applied the roster with this revision.
    pub(super) fn state(&self, address: Ipv4Addr, revision: u64) -> MachineState {
        let Some(heard) = self.machines.get(&address) else {
            return MachineState::Pending;
        };
        if self.age(heard.time) > self.timeout {
            MachineState::Silent(self.age(heard.time).as_secs())
        } else if let Some(error) = &heard.report.error {
            MachineState::Behind(error.clone())
        } else if heard.report.applied >= Some(revision) {
            MachineState::Current
        } else if heard
            .behind_since
            .is_some_and(|(since, _)| self.age(since) > self.timeout)
        {
            MachineState::Behind("its servers have not sent it the latest roster".to_owned())
        } else {
            MachineState::Pending
        }
    }

    const fn age(&self, time: Duration) -> Duration {
        self.now.saturating_sub(time)
    }
}
