//! The options of `docker run` that the short form has, and that work in both containerizers.

use std::collections::{BTreeMap, BTreeSet};

use extensions::image_settings::ExtraHost;
use messages::v1::r_limit_info::r_limit::Type;
use serde::{Deserialize, Serialize};

use super::Tmpfs;

/// The settings of a task's image. They need Docker's rules.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImageSettings {
    /// The host name of all instances.
    pub hostname: Option<String>,
    /// Whether process 1 is an init process, in place of the task's command. `None` leaves that to
    /// [`Container::docker_defaults`](super::Container::docker_defaults).
    pub init: Option<bool>,
    /// Whether the task can't change the image's files.
    pub read_only: bool,
    /// The size of `/dev/shm`.
    pub shm_megabytes: Option<u32>,
    /// Empty folders in memory, by their absolute paths.
    pub tmpfs: BTreeMap<String, Tmpfs>,
    /// Resource limits of each process, by Docker's names for them.
    pub ulimits: BTreeMap<String, Ulimit>,
    /// The folder in which the command starts, in place of the image's `WORKDIR`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub working_dir: Option<String>,
    /// The capabilities that its root loses, in upper case and without `CAP_`, or `ALL`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub cap_drop: BTreeSet<String>,
    /// Maximum number of its processes and threads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pids_limit: Option<u32>,
    /// The signal that asks it to end, in place of the image's `STOPSIGNAL`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_signal: Option<String>,
    /// Further lines of its `/etc/hosts`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub extra_hosts: Vec<ExtraHost>,
}

impl ImageSettings {
    /// Returns whether nothing is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A resource limit of a process, see getrlimit(2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    /// The limit that applies.
    pub soft: u64,
    /// The value up to which the process may raise it.
    pub hard: u64,
}

impl Ulimit {
    /// The value that stands for no limit.
    pub const UNLIMITED: u64 = u64::MAX;

    /// The names that Docker knows.
    pub const NAMES: [&str; 15] = [
        "core",
        "cpu",
        "data",
        "fsize",
        "locks",
        "memlock",
        "msgqueue",
        "nice",
        "nofile",
        "nproc",
        "rss",
        "rtprio",
        "rttime",
        "sigpending",
        "stack",
    ];

    /// The limits by which a task could take from others what no cgroup bounds.
    pub(crate) const PRIVILEGED: [&str; 4] = ["msgqueue", "nice", "rtprio", "sigpending"];

    /// Returns the type of a limit in Mesos' protocol.
    pub(crate) fn kind(name: &str) -> Option<Type> {
        Type::from_str_name(&format!("RLMT_{}", name.to_uppercase()))
    }
}
