//! The table of all isolators: those that Apache Mesos 1.11 has on Linux, and ours.

use std::sync::Arc;

use messages::v1::ContainerInfo;

use super::volumes::{Origin, origins};
use super::{
    IsolatorOptions, block_io, capabilities, cni, confinement, cpu, devices, disk, docker_volume,
    gpu, home, host_path, low_ports, memory, namespaces, persistent_volumes, pids, posix, rlimits,
    sandbox_path, seccomp, secret, volume_owner,
};
use crate::cgroups::{Cgroups, Controller};
use crate::isolator::Isolator;

/// An isolator that `--isolation` can name.
pub(super) struct Known {
    pub(super) name: &'static str,
    pub(super) support: Support,
    pub(super) needs_root: bool,
    /// Whether the agent starts without it if the machine lacks its controller, since it limits nothing.
    pub(super) is_optional: bool,
    /// Whether it is used without being named.
    pub(super) is_always_on: bool,
    /// Whether an agent with images uses it without being named, for containers with an image or Docker's rules.
    pub(super) comes_with_images: bool,
    /// Whether an image with Docker's rules gets its request without it.
    pub(super) is_in_docker_rules: bool,
    pub(super) request: Option<Request>,
}

/// The way in which this agent provides an isolator.
pub(super) enum Support {
    /// There is nothing to do.
    Needless,
    /// The name selects other isolators.
    Others(&'static [&'static str]),
    Alone(fn(&IsolatorOptions) -> Box<dyn Isolator>),
    /// The isolator needs these controllers.
    InCgroups(
        &'static [Controller],
        fn(&IsolatorOptions, Arc<Cgroups>) -> Box<dyn Isolator>,
    ),
    /// Containers only get a cgroup of this controller, which other tools can use.
    OnlyCgroup(Controller),
    /// The agent starts without it, and warns with this consequence.
    Lacking(&'static str),
}

/// A part of a container's settings that only one isolator provides.
#[derive(Clone, Copy)]
pub(super) struct Request {
    /// Its name in errors.
    pub(super) field: &'static str,
    pub(super) is_made: fn(&ContainerInfo) -> bool,
}

impl Known {
    const fn new(name: &'static str, support: Support) -> Self {
        Self {
            name,
            support,
            needs_root: false,
            is_optional: false,
            is_always_on: false,
            comes_with_images: false,
            is_in_docker_rules: false,
            request: None,
        }
    }

    const fn for_root(mut self) -> Self {
        self.needs_root = true;
        self
    }

    const fn optional(mut self) -> Self {
        self.is_optional = true;
        self
    }

    const fn always_on(mut self) -> Self {
        self.is_always_on = true;
        self
    }

    const fn with_images(mut self) -> Self {
        self.comes_with_images = true;
        self
    }

    const fn in_docker_rules(mut self) -> Self {
        self.is_in_docker_rules = true;
        self
    }

    const fn provides(mut self, field: &'static str, is_made: fn(&ContainerInfo) -> bool) -> Self {
        self.request = Some(Request { field, is_made });
        self
    }

    pub(super) const fn controllers(&self) -> &[Controller] {
        match &self.support {
            Support::InCgroups(controllers, _) => controllers,
            Support::OnlyCgroup(controller) => std::slice::from_ref(controller),
            _ => &[],
        }
    }
}

const fn alone(name: &'static str, create: fn(&IsolatorOptions) -> Box<dyn Isolator>) -> Known {
    Known::new(name, Support::Alone(create))
}

const fn in_cgroups(
    name: &'static str,
    controllers: &'static [Controller],
    create: fn(&IsolatorOptions, Arc<Cgroups>) -> Box<dyn Isolator>,
) -> Known {
    Known::new(name, Support::InCgroups(controllers, create)).for_root()
}

const fn only_cgroup(name: &'static str, controller: Controller) -> Known {
    Known::new(name, Support::OnlyCgroup(controller))
        .for_root()
        .optional()
}

const fn lacking(name: &'static str, consequence: &'static str) -> Known {
    Known::new(name, Support::Lacking(consequence))
}

const VOLUMES: &[&str] = &["volume/host_path", "volume/sandbox_path"];
const LINUX_VOLUMES: &[&str] = &["volume/host_path", "volume/sandbox_path", "volume/image"];
const CGROUPS: &[&str] = &[
    "cgroups/blkio",
    "cgroups/cpu",
    "cgroups/cpuset",
    "cgroups/devices",
    "cgroups/hugetlb",
    "cgroups/mem",
    "cgroups/net_prio",
    "cgroups/pids",
];

/// All isolators, in the order in which they prepare a container.
pub(super) const KNOWN: &[Known] = &[
    alone(persistent_volumes::NAME, |options| {
        Box::new(persistent_volumes::PersistentVolumes::new(options))
    })
    .always_on(),
    Known::new("filesystem/linux", Support::Others(LINUX_VOLUMES)),
    Known::new("filesystem/shared", Support::Others(VOLUMES)),
    // Before the volumes, so that a task's own /etc/hosts hides the one of its network.
    alone(cni::NAME, |options| Box::new(cni::Cni::new(options))).always_on(),
    Known::new("environment_secret", Support::Needless),
    alone("posix/cpu", |_| Box::new(posix::Cpu)),
    alone("posix/mem", |_| Box::new(posix::Mem)),
    alone("posix/rlimits", |_| Box::new(rlimits::Rlimits))
        .in_docker_rules()
        .provides("rlimit_info", rlimits::is_requested),
    Known::new("cgroups/all", Support::Others(CGROUPS)),
    in_cgroups(
        "cgroups/cpu",
        &[Controller::Cpu, Controller::Cpuacct],
        |options, cgroups| Box::new(cpu::Cpu::new(options, cgroups)),
    ),
    in_cgroups("cgroups/mem", &[Controller::Memory], |options, cgroups| {
        Box::new(memory::Memory::new(options, cgroups))
    }),
    in_cgroups("cgroups/pids", &[Controller::Pids], |options, cgroups| {
        Box::new(pids::Pids::new(options, cgroups))
    }),
    in_cgroups(
        "cgroups/devices",
        &[Controller::Devices],
        |options, cgroups| Box::new(devices::Devices::new(options, cgroups)),
    ),
    in_cgroups("cgroups/blkio", &[Controller::BlockIo], |_, cgroups| {
        Box::new(block_io::BlockIo(cgroups))
    })
    .optional(),
    only_cgroup("cgroups/cpuset", Controller::Cpuset),
    only_cgroup("cgroups/hugetlb", Controller::Hugetlb),
    only_cgroup("cgroups/net_prio", Controller::NetPrio),
    alone(disk::NAME, |options| Box::new(disk::Disk::new(options))),
    alone("volume/sandbox_path", |options| {
        Box::new(sandbox_path::SandboxPaths::new(options))
    })
    .with_images()
    .provides(
        "volumes with a sandbox_path or a relative host_path",
        |info| origins(info).any(|origin| matches!(origin, Origin::Sandbox(..))),
    ),
    alone("volume/host_path", |options| {
        Box::new(host_path::HostPaths::new(options))
    })
    .for_root()
    .with_images()
    .provides("volumes with a host_path", |info| {
        origins(info).any(|origin| matches!(origin, Origin::Host(_)))
    }),
    alone("volume/secret", |_| Box::new(secret::Secrets))
        .for_root()
        .with_images()
        .provides("volumes with a secret", |info| {
            origins(info).any(|origin| matches!(origin, Origin::Secret(_)))
        }),
    alone("namespaces/pid", |options| {
        Box::new(namespaces::Pid::new(options))
    })
    .for_root(),
    alone("namespaces/ipc", |options| {
        Box::new(namespaces::Ipc::new(options))
    })
    .for_root()
    .in_docker_rules()
    .provides(
        "linux_info.ipc_mode PRIVATE and shm_size",
        namespaces::requests_own_ipc,
    ),
    alone("linux/devices", |options| {
        Box::new(devices::DeviceNodes::new(options))
    }),
    alone("linux/capabilities", |options| {
        Box::new(capabilities::Capabilities::new(options))
    })
    .for_root()
    .provides(
        "linux_info.effective_capabilities and bounding_capabilities",
        capabilities::is_requested,
    ),
    // Profiles depend on the capabilities.
    alone("linux/seccomp", |options| {
        Box::new(seccomp::Seccomp::new(options))
    })
    .provides("linux_info.seccomp.profile_name", seccomp::is_requested),
    alone("linux/nnp", |_| Box::new(capabilities::NoNewPrivileges)),
    // After the three above, whose restrictions it narrows.
    in_cgroups(
        confinement::NAME,
        &[Controller::Devices],
        |options, cgroups| Box::new(confinement::ImageConfinement::new(options, cgroups)),
    ),
    alone("network/low_ports", |_| Box::new(low_ports::LowPorts)).for_root(),
    // The isolator of persistent volumes does its work.
    Known::new(volume_owner::NAME, Support::Needless),
    // The stage that provisions images does the work of these two.
    Known::new("docker/runtime", Support::Needless),
    Known::new("volume/image", Support::Needless)
        .with_images()
        .provides("a volume with an image", |info| {
            origins(info).any(|origin| matches!(origin, Origin::Image))
        }),
    lacking("appc/runtime", "tasks with an appc image fail"),
    alone(docker_volume::NAME, |options| {
        Box::new(docker_volume::DockerVolumes::new(options))
    })
    .for_root()
    .provides("a volume with a docker_volume", |info| {
        origins(info).any(|origin| matches!(origin, Origin::Docker))
    }),
    // After all volumes, which its /tmp must not hide.
    alone(home::NAME, |_| Box::new(home::Home)).for_root(),
    lacking("volume/csi", "tasks with a CSI volume fail")
        .provides("a volume with a csi_volume", |info| {
            origins(info).any(|origin| matches!(origin, Origin::Csi))
        }),
    // After `cgroups/devices`, whose rules it extends.
    in_cgroups(gpu::NAME, &[Controller::Devices], |options, cgroups| {
        Box::new(gpu::Nvidia::new(options, cgroups))
    })
    .optional(),
    lacking(
        "disk/xfs",
        "it sets no quotas; use disk/du with --enforce_container_disk_quota",
    ),
    lacking(
        "network/port_mapping",
        "containers share the host's network, with no limits on ports or bandwidth",
    ),
    lacking(
        "network/ports",
        "tasks can listen on ports that they have not requested",
    ),
    lacking(
        "cgroups/net_cls",
        "packets have no class ID, so firewall and traffic rules that match one don't apply",
    ),
    lacking(
        "cgroups/perf_event",
        "the statistics of containers have no perf counters",
    ),
];

/// Former names that Apache Mesos still accepts, with their replacements.
pub(super) const FORMER_NAMES: [(&str, &str); 3] = [
    ("process", "posix/cpu,posix/mem"),
    ("cgroups", "cgroups/cpu,cgroups/mem"),
    ("posix/disk", "disk/du"),
];
