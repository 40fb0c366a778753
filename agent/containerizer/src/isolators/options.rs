//! The settings of the isolators.

use std::path::PathBuf;
use std::time::Duration;

use messages::v1::{CapabilityInfo, DeviceWhitelist};

use super::cni::NetworkOptions;
use super::confinement;
use super::docker_volume::DockerVolumeOptions;
use super::gpu::Gpus;
use super::isolation::Isolation;
use crate::launcher::Launcher;

/// Settings of the isolators.
#[derive(Debug, Clone)]
#[cfg_attr(test, derive(Default))]
pub struct IsolatorOptions {
    /// `--isolation`.
    pub isolation: Isolation,
    /// `--work_dir`, which has the persistent volumes of the root disk.
    pub work_dir: PathBuf,
    /// `--launcher`. `None` selects the best that this machine and user allow.
    pub launcher: Option<Launcher>,
    /// `--cgroups_hierarchy`: the folder in which cgroups are mounted.
    pub cgroups_hierarchy: PathBuf,
    /// `--cgroups_root`: the cgroup that contains those of the containers.
    pub cgroups_root: String,
    /// `--cgroups_enable_cfs`: limit each container to the processors that it has requested.
    pub cgroups_enable_cfs: bool,
    /// `--cgroups_limit_swap`: count swap space against the memory limit.
    pub cgroups_limit_swap: bool,
    /// `--cgroups_pids_limit`: the maximum number of processes and threads in a container.
    pub cgroups_pids_limit: Option<u64>,
    /// `--revocable_cpu_low_priority`: let containers with revocable processors yield to all others.
    pub revocable_cpu_low_priority: bool,
    /// `--allowed_devices`, in addition to the standard ones.
    pub allowed_devices: Option<DeviceWhitelist>,
    /// `--enforce_container_disk_quota`: kill containers whose sandbox or persistent volume is too large.
    pub enforce_disk_quota: bool,
    /// `--container_disk_watch_interval`: the time between measurements of a sandbox.
    pub disk_watch_interval: Duration,
    /// `--effective_capabilities`, for tasks that don't request any.
    pub effective_capabilities: Option<CapabilityInfo>,
    /// `--bounding_capabilities`, which limits the capabilities that tasks can request.
    pub bounding_capabilities: Option<CapabilityInfo>,
    /// `--seccomp_config_dir`: the folder with the seccomp profiles.
    pub seccomp_config_dir: PathBuf,
    /// `--seccomp_profile_name`: the profile of tasks that request none.
    pub seccomp_profile_name: Option<String>,
    /// `--disallow_sharing_agent_pid_namespace`: refuse containers that ask to see the agent's processes.
    pub disallow_sharing_agent_pid_namespace: bool,
    /// `--disallow_sharing_agent_ipc_namespace`: refuse containers that ask for the agent's shared memory.
    pub disallow_sharing_agent_ipc_namespace: bool,
    /// `--default_container_shm_size`, in bytes.
    pub default_shm_bytes: Option<u64>,
    /// `--host_path_volume_force_creation`: the folders in which missing host paths of volumes are created.
    pub host_path_creation: Vec<PathBuf>,
    /// The settings of named networks.
    pub networks: NetworkOptions,
    /// The GPUs that `gpu/nvidia` assigns.
    pub gpus: Gpus,
    /// The settings of `docker/volume`.
    pub docker_volumes: DockerVolumeOptions,
}

impl IsolatorOptions {
    /// Returns the flags that are set although their isolator is not in use, each with that isolator.
    pub fn ignored_flags(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let flags = [
            ("cgroups_enable_cfs", "cgroups/cpu", self.cgroups_enable_cfs),
            (
                "cgroups_pids_limit",
                "cgroups/pids",
                self.cgroups_pids_limit.is_some(),
            ),
            (
                "allowed_devices",
                "cgroups/devices",
                self.allowed_devices.is_some() && !self.isolation.contains(confinement::NAME),
            ),
            (
                "enforce_container_disk_quota",
                "disk/du",
                self.enforce_disk_quota,
            ),
            (
                "effective_capabilities",
                "linux/capabilities",
                self.effective_capabilities.is_some(),
            ),
            (
                "bounding_capabilities",
                "linux/capabilities",
                self.bounding_capabilities.is_some(),
            ),
            (
                "seccomp_profile_name",
                "linux/seccomp",
                self.seccomp_profile_name.is_some(),
            ),
            (
                "docker_volume_chown",
                "docker/volume",
                self.docker_volumes.changes_owner,
            ),
            ("cgroups_limit_swap", "cgroups/mem", self.cgroups_limit_swap),
            (
                "disallow_sharing_agent_pid_namespace",
                "namespaces/pid",
                self.disallow_sharing_agent_pid_namespace,
            ),
            (
                "disallow_sharing_agent_ipc_namespace",
                "namespaces/ipc",
                self.disallow_sharing_agent_ipc_namespace,
            ),
            (
                "default_container_shm_size",
                "namespaces/ipc",
                self.default_shm_bytes.is_some(),
            ),
            (
                "host_path_volume_force_creation",
                "volume/host_path",
                !self.host_path_creation.is_empty(),
            ),
        ];
        let ignored = flags
            .into_iter()
            .filter(|(_, isolator, is_set)| *is_set && !self.isolation.contains(isolator));
        ignored.map(|(flag, isolator, _)| (flag, isolator))
    }
}
