//! The controllers of cgroups, and their names in both versions of the kernel's interface.

use procfs::process::MountInfo;

/// A part of the kernel that limits or measures cgroups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Controller {
    Cpu,
    Cpuacct,
    Cpuset,
    Memory,
    Hugetlb,
    Pids,
    Devices,
    BlockIo,
    NetPrio,
    Freezer,
    /// The hierarchy in which systemd of version 1 keeps its units. Processes that stay in the agent's
    /// unit would be killed with it. All containers share one cgroup there.
    Systemd,
    /// The hierarchy of version 2 beside those of version 1, on a hybrid system. It has no controllers, but
    /// systemd keeps its units there, too.
    Unified,
}

/// The form that a controller has in version 2.
#[derive(Debug, Clone, Copy)]
pub(super) enum InV2 {
    /// It must be enabled by this name.
    Named(&'static str),
    /// Every cgroup has it.
    BuiltIn,
    Missing,
}

impl Controller {
    /// Returns the name in version 1.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Cpu => "cpu",
            Self::Cpuacct => "cpuacct",
            Self::Cpuset => "cpuset",
            Self::Memory => "memory",
            Self::Hugetlb => "hugetlb",
            Self::Pids => "pids",
            Self::Devices => "devices",
            Self::BlockIo => "blkio",
            Self::NetPrio => "net_prio",
            Self::Freezer => "freezer",
            Self::Systemd => "systemd",
            Self::Unified => "unified",
        }
    }

    pub(super) const fn in_v2(self) -> InV2 {
        match self {
            Self::Cpu | Self::Cpuset | Self::Memory | Self::Hugetlb | Self::Pids => {
                InV2::Named(self.name())
            }
            Self::BlockIo => InV2::Named("io"),
            Self::Cpuacct | Self::Devices | Self::Freezer => InV2::BuiltIn,
            Self::NetPrio | Self::Systemd | Self::Unified => InV2::Missing,
        }
    }

    /// Returns whether a mount is this controller's hierarchy on a system with version 1.
    pub(super) fn is_mounted_at(self, mount: &MountInfo) -> bool {
        let (is_v1, options) = (mount.fs_type == "cgroup", &mount.super_options);
        match self {
            Self::Unified => mount.fs_type == "cgroup2",
            Self::Systemd => {
                is_v1 && options.get("name").and_then(Option::as_deref) == Some(self.name())
            }
            _ => is_v1 && options.contains_key(self.name()),
        }
    }
}
