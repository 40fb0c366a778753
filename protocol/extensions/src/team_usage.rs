//! The table of what each team holds, and of its limits.
//!
//! The master knows the limits and the tasks. The scheduler adds the definitions, the uploads, and the bytes that
//! agents [measure](Measure). Both refuse a request by [`TeamUsage::check`].

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Index, IndexMut};

use serde::{Deserialize, Serialize};

/// The name of the agent's actor that takes [`Measure`].
pub const ACTOR: &str = "storage";

/// The fraction of a limit from which a team is told.
const WARNING_FRACTION: f64 = 0.9;

/// The usage of teams, by their names.
pub type UsageTable = BTreeMap<String, TeamUsage>;

/// Something that a team can use up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Item {
    /// The CPUs of all its tasks.
    Cpus,
    /// Their memory.
    Mem,
    /// The CPUs of its work that can't be preempted.
    UnpreemptibleCpus,
    /// The memory of that work.
    UnpreemptibleMem,
    /// Its volumes, results and uploads, and the `disk` of its work that can't be preempted.
    Disk,
    /// Its private networks.
    Networks,
    /// Its published ports.
    PublishedPorts,
}

/// A team's use of one item. Memory and disk space are in megabytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Meter {
    /// The amount in use.
    pub used: f64,
    /// The team's quota, or else its default share.
    pub limit: Option<f64>,
}

/// A row of the table.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TeamUsage {
    cpus: Meter,
    mem: Meter,
    unpreemptible_cpus: Meter,
    unpreemptible_mem: Meter,
    disk: Meter,
    networks: Meter,
    published_ports: Meter,
    /// The parts of [`Item::Disk`].
    pub stored: DiskParts,
    /// Whether the master has `--team_shares`. Otherwise a team above its limit of disk space is only told.
    pub has_shares: bool,
    /// Number of the cluster's agents, on each of which a per-agent service runs.
    pub agents: usize,
}

/// The megabytes that a team keeps on disks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskParts {
    /// Its volumes. One with a size counts in full.
    pub volumes: f64,
    /// The sandboxes of its detached batches.
    pub results: f64,
    /// Its uploads, without those of old versions.
    pub uploads: f64,
    /// The `disk` that its work requests, unless that can be preempted.
    pub requests: f64,
}

/// A scheduler's request for [`Measured`]. An agent measures only while it gets these.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Measure;

/// An agent's latest measurement, in bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    /// The volumes without a size, by their IDs.
    pub volumes: BTreeMap<String, u64>,
    /// The kept sandboxes of detached batches, by role.
    pub results: BTreeMap<String, u64>,
}

runtime_core::message!(
    Measure = "mesos.storage.v1.Measure",
    Measured = "mesos.storage.v1.Measured",
);

// === impl Item ===

impl Item {
    /// All items, in the order of the table's columns.
    pub const ALL: [Self; 7] = [
        Self::Cpus,
        Self::Mem,
        Self::UnpreemptibleCpus,
        Self::UnpreemptibleMem,
        Self::Disk,
        Self::Networks,
        Self::PublishedPorts,
    ];

    /// Returns its name in a quota.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Cpus => "cpus",
            Self::Mem => "mem",
            Self::UnpreemptibleCpus => "unpreemptible_cpus",
            Self::UnpreemptibleMem => "unpreemptible_mem",
            Self::Disk => "disk",
            Self::Networks => "networks",
            Self::PublishedPorts => "published_ports",
        }
    }

    /// Returns its name in a sentence.
    const fn noun(self) -> &'static str {
        match self {
            Self::Cpus => "CPUs",
            Self::Mem => "memory",
            Self::UnpreemptibleCpus => "CPUs for work that can't be preempted",
            Self::UnpreemptibleMem => "memory for work that can't be preempted",
            Self::Disk => "disk space",
            Self::Networks => "private networks",
            Self::PublishedPorts => "published ports",
        }
    }

    /// Returns its heading.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Cpus => "CPUs",
            Self::Mem => "Memory",
            Self::UnpreemptibleCpus => "Unpreemptible CPUs",
            Self::UnpreemptibleMem => "Unpreemptible memory",
            Self::Disk => "Disk space",
            Self::Networks => "Networks",
            Self::PublishedPorts => "Published ports",
        }
    }

    /// Formats an amount of it.
    pub fn format(self, amount: f64) -> String {
        match self {
            Self::Mem | Self::UnpreemptibleMem | Self::Disk => format!("{} MB", amount.ceil()),
            _ => ((amount * 1000.0).round() / 1000.0).to_string(),
        }
    }
}

/// Converts bytes to the unit of the table.
pub fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

// === impl Meter ===

impl Meter {
    /// Returns whether the use would exceed the limit with a further amount.
    pub fn is_exceeded_by(self, more: f64) -> bool {
        // Mesos counts thousandths.
        (self.limit).is_some_and(|it| ((self.used + more) * 1000.0).round() > (it * 1000.0).round())
    }
}

impl fmt::Display for DiskParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [volumes, results, uploads, requests] =
            [self.volumes, self.results, self.uploads, self.requests]
                .map(|it| Item::Disk.format(it));
        write!(
            f,
            "{volumes} in volumes, {results} in results, {uploads} in uploads, {requests} requested by tasks"
        )
    }
}

// === impl TeamUsage ===

impl TeamUsage {
    /// Formats the use of an item against its limit: `3 of 8`.
    pub fn format(&self, item: Item) -> String {
        let Meter { used, limit } = self[item];
        match limit {
            Some(limit) => format!("{} of {}", item.format(used), item.format(limit)),
            None => item.format(used),
        }
    }

    /// Returns whether services and jobs count as unpreemptible work. They don't if the quota limits that resource.
    pub fn counts_services(&self, item: Item) -> bool {
        match item {
            Item::UnpreemptibleCpus => self.cpus.limit.is_none(),
            Item::UnpreemptibleMem => self.mem.limit.is_none(),
            _ => true,
        }
    }

    /// Checks that the team may use a further amount of an item.
    ///
    /// # Errors
    ///
    /// The refusal has the use, the limit and the remedies.
    pub fn check(&self, team: &str, item: Item, more: f64) -> Result<(), String> {
        if !self[item].is_exceeded_by(more) || (item == Item::Disk && !self.has_shares) {
            return Ok(());
        }
        let (state, advice) = (self.describe(team, item), self.advice(team, item));
        if more > 0.0 {
            let more = item.format(more);
            Err(format!("{state}, and this needs {more} more. {advice}"))
        } else {
            Err(format!("{state}. {advice}"))
        }
    }

    /// Returns a warning if the team's disk space is nearly used up. Only that can grow without a request.
    pub fn warning(&self, team: &str) -> Option<String> {
        let Meter { used, limit } = self.disk;
        limit.filter(|it| used > WARNING_FRACTION * it)?;
        let effect = match (self.has_shares, self.disk.is_exceeded_by(0.0)) {
            (false, _) => "",
            (true, false) => {
                " Above that, it gets no further volumes, uploads or detached batches."
            }
            (true, true) => {
                " It gets no further volumes, uploads or detached batches, and a service whose volume keeps growing \
                 is stopped."
            }
        };
        let (state, advice) = (
            self.describe(team, Item::Disk),
            self.advice(team, Item::Disk),
        );
        Some(format!("{state}.{effect} {advice}"))
    }

    /// Returns the ways to use less of an item, and to get more.
    fn advice(&self, team: &str, item: Item) -> String {
        let DiskParts {
            volumes, results, ..
        } = self.stored;
        let remedy = match item {
            Item::Disk if results > volumes => "Remove batches with `mesos remove BATCH`",
            Item::Disk => {
                "Remove services or volumes, or delete files with `mesos exec SERVICE`. In a group's volume, --new does that \
                 while the service is stopped"
            }
            Item::Networks | Item::PublishedPorts => "Remove services, since stopped ones count",
            _ => "Shrink or remove services, or let commands be preempted",
        };
        let key = item.key();
        format!(
            "{remedy}. An administrator can raise the limit: `mesos teams add {team} --limit={key}:…`"
        )
    }

    fn describe(&self, team: &str, item: Item) -> String {
        let text = format!("Team '{team}' uses {} {}", self.format(item), item.noun());
        match item {
            Item::Disk => format!("{text} ({})", self.stored),
            _ => text,
        }
    }
}

impl Index<Item> for TeamUsage {
    type Output = Meter;

    fn index(&self, item: Item) -> &Meter {
        match item {
            Item::Cpus => &self.cpus,
            Item::Mem => &self.mem,
            Item::UnpreemptibleCpus => &self.unpreemptible_cpus,
            Item::UnpreemptibleMem => &self.unpreemptible_mem,
            Item::Disk => &self.disk,
            Item::Networks => &self.networks,
            Item::PublishedPorts => &self.published_ports,
        }
    }
}

impl IndexMut<Item> for TeamUsage {
    fn index_mut(&mut self, item: Item) -> &mut Meter {
        match item {
            Item::Cpus => &mut self.cpus,
            Item::Mem => &mut self.mem,
            Item::UnpreemptibleCpus => &mut self.unpreemptible_cpus,
            Item::UnpreemptibleMem => &mut self.unpreemptible_mem,
            Item::Disk => &mut self.disk,
            Item::Networks => &mut self.networks,
            Item::PublishedPorts => &mut self.published_ports,
        }
    }
}
