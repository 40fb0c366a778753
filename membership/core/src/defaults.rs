//! Recommended settings that could stop what runs. A new cluster has all of them, and an older one adopts them on request.

use std::collections::BTreeSet;

/// The names of the defaults that a cluster has. Unknown ones are from other releases.
pub type Adopted = BTreeSet<String>;

/// A setting that not every cluster has.
#[derive(Debug, Clone, Copy)]
pub struct NewDefault {
    /// Its name in commands and files.
    pub name: &'static str,
    /// Its effect, with the risk for a running cluster.
    pub effect: &'static str,
}

/// The proxy runs as a user of its own.
pub const PROXY_USER: NewDefault = NewDefault {
    name: "proxy-user",
    effect: "The proxy always has its own user. It restarts, and needs upgraded agents.",
};
/// The scheduler leaves port 8080 to services.
pub const SCHEDULER_PORT: NewDefault = NewDefault {
    name: "scheduler-port",
    effect: "The scheduler moves from port 8080 to 5054. Firewalls and its clients must follow.",
};
/// Batches make way for services.
pub const PREEMPTION: NewDefault = NewDefault {
    name: "preemption",
    effect: "Commands of `mesos run` make way for services and jobs, and then run again.",
};
/// A batch can't keep a service waiting for long by its grace period.
pub const PREEMPTION_GRACE: NewDefault = NewDefault {
    name: "preemption-grace",
    effect: "A preempted task has at most a minute to end, even if it asks for more.",
};
/// Unused offers return to the pool.
pub const IDLE_OFFERS: NewDefault = NewDefault {
    name: "idle-offers",
    effect: "A framework loses an offer after 10 seconds, if another one wants offers.",
};
/// Tasks can't fill the disk of their machine.
pub const DISK_RESERVE: NewDefault = NewDefault {
    name: "disk-reserve",
    effect: "Agents keep 2 GB free: they kill a task that fills the disk, and refuse new ones.",
};
/// Default limits for teams, and preemption for fair shares.
pub const TEAM_SHARES: NewDefault = NewDefault {
    name: "team-shares",
    effect: "Teams get default limits, can't grow above their disk quota, and preempt for their fair shares.",
};
/// Sites can be reached over IPv6.
pub const PUBLISH_IPV6: NewDefault = NewDefault {
    name: "publish-ipv6",
    effect: "Published ports also open on IPv6, so check the firewall. The proxy restarts.",
};

/// All defaults of this release.
pub const ALL: [NewDefault; 8] = [
    PROXY_USER,
    SCHEDULER_PORT,
    PREEMPTION,
    IDLE_OFFERS,
    DISK_RESERVE,
    PREEMPTION_GRACE,
    TEAM_SHARES,
    PUBLISH_IPV6,
];

/// Returns the defaults of a new cluster.
pub fn all() -> Adopted {
    ALL.iter().map(|it| it.name.to_owned()).collect()
}
