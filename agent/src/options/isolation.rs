//! The flags of the isolators.

use std::path::Path;

use containerizer::{DockerVolumeOptions, Gpus, Isolation, IsolatorOptions};
use daemon::flags::{Flag, Flags};
use messages::json;
use messages::v1::CapabilityInfo;
use runtime::units::Bytes;
use serde_json::Value;

use super::{OptionError, message};
use crate::resources::given_gpus;

pub(crate) const FLAGS: &[Flag] = &[
    Flag::json(
        "allowed_devices",
        "JSON of a DeviceWhitelist: devices that containers can use besides the standard ones.\n\
         Needs the isolator cgroups/devices.",
    ),
    Flag::json(
        "bounding_capabilities",
        "JSON of a CapabilityInfo: the Linux capabilities that tasks can have at most.\n\
         Needs the isolator linux/capabilities.",
    ),
    Flag::bool(
        "cgroups_cpu_enable_pids_and_tids_count",
        "Has no effect: the statistics of containers in cgroups always count processes and threads.",
    )
    .default("false"),
    Flag::bool(
        "cgroups_enable_cfs",
        "Limit containers to the CPU time that they requested. By default they can also\n\
         use idle CPUs.",
    )
    .default("false"),
    Flag::path("cgroups_hierarchy", "Directory in which cgroups are mounted.")
        .default("/sys/fs/cgroup"),
    Flag::bool(
        "cgroups_limit_swap",
        "Keep containers from exceeding their memory limit by swapping. Needs the isolator cgroups/mem.",
    )
    .default("false"),
    Flag::integer(
        "cgroups_pids_limit",
        "Maximum number of processes and threads in a container. Needs the isolator cgroups/pids.",
    ),
    Flag::text(
        "cgroups_root",
        "Cgroup that contains those of the containers, as a path below --cgroups_hierarchy.",
    )
    .default("mesos"),
    Flag::duration(
        "container_disk_watch_interval",
        "Interval between measurements of a sandbox's size. Needs the isolator disk/du.",
    )
    .default("15secs"),
    Flag::bytes(
        "default_container_shm_size",
        "Size of /dev/shm in containers that request none. By default, half of the memory.\n\
         Needs the isolator namespaces/ipc.",
    ),
    Flag::bool(
        "disallow_sharing_agent_ipc_namespace",
        "Fail tasks that ask for the shared memory of the host. Needs the isolator namespaces/ipc.",
    )
    .default("false"),
    Flag::bool(
        "disallow_sharing_agent_pid_namespace",
        "Fail tasks that ask to see the processes of the host. Needs the isolator namespaces/pid.",
    )
    .default("false"),
    Flag::bool(
        "docker_volume_chown",
        "Give the top directory of a plugin's volume to the user of each container that mounts it.\n\
         Needs the isolator docker/volume.",
    )
    .default("false"),
    Flag::json(
        "effective_capabilities",
        "JSON of a CapabilityInfo: the Linux capabilities of tasks that request none.\n\
         Needs the isolator linux/capabilities.",
    )
    .deprecated(&["allowed_capabilities"]),
    Flag::bool(
        "enforce_container_disk_quota",
        "Kill containers whose sandbox exceeds their disk resources. Needs the isolator disk/du.",
    )
    .default("false"),
    Flag::text(
        "host_path_volume_force_creation",
        "Colon-separated directories in which the missing host path of a volume is created.\n\
         Needs the isolator volume/host_path.",
    ),
    Flag::text(
        "isolation",
        "Comma-separated isolators. Use cgroups/cpu,cgroups/mem to enforce limits.",
    )
        .default("posix/cpu,posix/mem")
        .checked(|text| text.parse::<Isolation>().map(drop).map_err(|error| error.to_string())),
    Flag::text(
        "launcher",
        "linux gives each container a cgroup, which only root can leave. posix finds processes by their\n\
         sessions and parents. auto selects linux if the agent runs as root and cgroups are available.",
    )
    .default("auto"),
    Flag::text(
        "nvidia_gpu_devices",
        "Comma-separated indexes of the GPUs to offer, as nvidia-smi lists them. By default, all.\n\
         Needs the isolator gpu/nvidia.",
    )
    .checked(|text| gpu_indexes(text).map(drop)),
    Flag::bool(
        "revocable_cpu_low_priority",
        "Give containers with revocable CPUs about a hundredth of the usual CPU share. Needs the isolator cgroups/cpu.",
    )
    .default("true"),
    Flag::path(
        "seccomp_config_dir",
        "Directory of the seccomp profiles, in the format of Docker.",
    )
    .default("/etc/mesos/seccomp"),
    Flag::text(
        "seccomp_profile_name",
        "The seccomp profile of tasks that request none. Needs the isolator linux/seccomp.",
    ),
];

/// Returns the settings of the isolators.
///
/// # Errors
///
/// If a flag is invalid.
pub fn read(flags: &Flags) -> Result<IsolatorOptions, OptionError> {
    let isolation: Isolation = flags.get::<String>("isolation")?.parse()?;
    let launcher = Some(flags.get::<String>("launcher")?).filter(|launcher| launcher != "auto");
    let shm_size: Option<Bytes> = flags.get("default_container_shm_size")?;
    let creation: Option<String> = flags.get("host_path_volume_force_creation")?;
    let creation = creation.iter().flat_map(|list| list.split(':'));
    Ok(IsolatorOptions {
        gpus: gpus(flags, &isolation)?,
        docker_volumes: DockerVolumeOptions {
            changes_owner: flags.get("docker_volume_chown")?,
            ..DockerVolumeOptions::default()
        },
        isolation,
        work_dir: super::work_dir(flags)?,
        launcher: launcher.map(|launcher| launcher.parse()).transpose()?,
        cgroups_hierarchy: flags.get("cgroups_hierarchy")?,
        cgroups_root: flags.get("cgroups_root")?,
        cgroups_enable_cfs: flags.get("cgroups_enable_cfs")?,
        cgroups_limit_swap: flags.get("cgroups_limit_swap")?,
        cgroups_pids_limit: flags.get("cgroups_pids_limit")?,
        revocable_cpu_low_priority: flags.get("revocable_cpu_low_priority")?,
        allowed_devices: message(flags, "allowed_devices")?,
        enforce_disk_quota: flags.get("enforce_container_disk_quota")?,
        disk_watch_interval: flags.get("container_disk_watch_interval")?,
        effective_capabilities: capabilities(flags, "effective_capabilities")?,
        bounding_capabilities: capabilities(flags, "bounding_capabilities")?,
        seccomp_config_dir: flags.get("seccomp_config_dir")?,
        seccomp_profile_name: flags.get("seccomp_profile_name")?,
        disallow_sharing_agent_pid_namespace: flags.get("disallow_sharing_agent_pid_namespace")?,
        disallow_sharing_agent_ipc_namespace: flags.get("disallow_sharing_agent_ipc_namespace")?,
        default_shm_bytes: shm_size.map(|size| size.get()),
        networks: super::networks::read(flags)?,
        host_path_creation: creation
            .filter(|path| !path.is_empty())
            .map(Into::into)
            .collect(),
    })
}

/// Finds the GPUs that the agent offers.
fn gpus(flags: &Flags, isolation: &Isolation) -> Result<Gpus, OptionError> {
    let indexes: Option<String> = flags.get("nvidia_gpu_devices")?;
    if !isolation.assigns_gpus() {
        if indexes.is_some() {
            tracing::warn!("--nvidia_gpu_devices has no effect without gpu/nvidia in --isolation");
        }
        return Ok(Gpus::default());
    }
    let indexes = indexes.as_deref().map(gpu_indexes).transpose();
    let indexes = indexes.map_err(OptionError::Gpus)?;
    let given: Option<String> = flags.get("resources")?;
    let count = given_gpus(given.as_deref().unwrap_or_default())?;
    let found = Gpus::find(Path::new("/"), indexes.as_deref(), count);
    found.map_err(|error| OptionError::Gpus(error.to_string()))
}

fn gpu_indexes(text: &str) -> Result<Vec<usize>, String> {
    let words = text.split(',').map(str::trim).filter(|it| !it.is_empty());
    let indexes = words.map(str::parse).collect::<Result<_, _>>();
    indexes.map_err(|_| "expected indexes such as 0,1".to_owned())
}

/// Reads a set of capabilities. A misspelled one is an error, since tasks would silently lack it.
fn capabilities(flags: &Flags, flag: &'static str) -> Result<Option<CapabilityInfo>, OptionError> {
    let value = flags.get::<Option<Value>>(flag)?;
    let read = value.as_ref().map(json::from_value_strictly).transpose();
    read.map_err(|error| OptionError::Json { flag, error })
}
