//! The recommended limits, isolation and sharing: one list for `mesos init` and `mesos-local`.

use crate::defaults::{self, NewDefault};

/// The free space that tasks and uploads leave on each machine.
pub const DISK_RESERVE: &str = "2GB";

/// The isolator that keeps the root of an image from being root of the machine.
pub const CONFINEMENT: &str = "docker/confinement";

/// The isolators, each with the protection that a user would miss without it.
pub const ISOLATORS: [(&str, Option<&str>); 12] = [
    ("cgroups/cpu", Some("CPU limits")),
    ("cgroups/mem", Some("memory limits")),
    ("cgroups/pids", Some("process limits")),
    ("disk/du", Some("disk limits")),
    ("filesystem/linux", Some("read-only volumes")),
    ("volume/secret", Some("secrets as files")),
    ("namespaces/pid", Some("hidden processes")),
    ("namespaces/ipc", None),
    (CONFINEMENT, Some("confined images")),
    ("network/low_ports", None),
    ("volume/owner", None),
    ("filesystem/home", Some("a private /tmp")),
];

/// The daemon that reads a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Daemon {
    /// `mesos-master`.
    Master,
    /// `mesos-agent`.
    Agent,
    /// `mesos-scheduler`.
    Scheduler,
}

/// The recommended value of a flag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    /// The daemon that has the flag.
    pub daemon: Daemon,
    /// The flag's name, without dashes.
    pub flag: &'static str,
    /// The value as on a command line.
    pub value: String,
}

/// Returns the settings of a cluster that has adopted some of the [`defaults`].
pub fn settings(is_adopted: impl Fn(NewDefault) -> bool) -> Vec<Setting> {
    use Daemon::{Agent, Master, Scheduler};
    let isolation = ISOLATORS.map(|(name, _)| name).join(",");
    let always = [
        // An agent that misses five pings is unreachable, so a dead host's tasks move after 15 to 18 seconds.
        (Master, "agent_ping_timeout", "3secs"),
        (Master, "max_agent_ping_timeouts", "5"),
        (Master, "agent_restart_timeout", "2mins"),
        (Agent, "cgroups_limit_swap", "true"),
        (Agent, "cgroups_pids_limit", "4096"),
        (Agent, "enforce_container_disk_quota", "true"),
        (Agent, "image_providers", "docker"),
        (Agent, "isolation", isolation.as_str()),
    ];
    #[rustfmt::skip]
    let optional = [
        (defaults::PREEMPTION, (Master, "preemption", "true")),
        (defaults::PREEMPTION_GRACE, (Master, "max_preemption_grace", "1mins")),
        (defaults::TEAM_SHARES, (Master, "team_shares", "true")),
        (defaults::IDLE_OFFERS, (Master, "idle_offer_timeout", "10secs")),
        (defaults::DISK_RESERVE, (Agent, "disk_reserve", DISK_RESERVE)),
        // Uploads are on the agent's disk.
        (defaults::DISK_RESERVE, (Scheduler, "disk_reserve", DISK_RESERVE)),
    ];
    let adopted = optional
        .into_iter()
        .filter_map(|(default, setting)| is_adopted(default).then_some(setting));
    (always.into_iter().chain(adopted))
        .map(|(daemon, flag, value)| Setting {
            daemon,
            flag,
            value: value.to_owned(),
        })
        .collect()
}
