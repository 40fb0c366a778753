//! The agent's settings: parsed flags, and detected properties of the machine.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use messages::v1;
use model::abilities::Ability;
use model::resources::Resources;
use runtime_core::Pid;

use crate::input::Load;

/// Changes of its configuration that an agent with tasks accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReconfigurationPolicy {
    /// None.
    Equal,
    /// More resources and attributes, and a domain if it had none.
    Additive,
    /// Every change. The agent keeps its ID, unless it has to end running tasks for a change that is no addition.
    Any,
}

/// A Unix domain socket that serves the executor API.
#[derive(Debug, Clone)]
pub struct DomainSocket {
    /// `--domain_socket_location`. An absolute path.
    pub path: PathBuf,
    /// Whether the executors of frameworks are told about it, and not only the agent's own.
    pub is_for_all_executors: bool,
}

/// A flag whose change matters to containers that already run.
#[derive(Debug, Clone)]
pub struct ContainerSetting {
    /// Name of the flag.
    pub name: &'static str,
    /// Its value as text. It is written to the checkpoints and the log, so it must not be a secret.
    pub value: String,
    /// Whether running tasks would not survive a change. An agent with tasks refuses it then.
    pub is_fixed: bool,
    /// The consequence of a change for running containers, in words for the operator.
    pub consequence: &'static str,
}

/// Settings for Docker containers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DockerConfig {
    /// `--docker_socket`.
    pub socket: PathBuf,
    /// `--docker_stop_timeout`: the minimum of the default time between SIGTERM and SIGKILL.
    pub stop_timeout: Option<Duration>,
    /// `--docker_config`: credentials for image registries, as JSON.
    pub registry_config: Option<String>,
    /// `--cgroups_enable_cfs`.
    pub limits_cpus: bool,
    /// Further settings that only the program reads, as JSON. They can contain secrets.
    pub executor_settings: String,
}

/// Time for a login and its registration, after which the agent tries again. It is random, and its
/// range grows with each attempt.
#[derive(Debug, Clone, Copy)]
pub struct LoginTimeout {
    /// `--authentication_timeout_min`.
    pub min: Duration,
    /// `--authentication_timeout_max`.
    pub max: Duration,
    /// `--authentication_backoff_factor`: half of the first attempt's range.
    pub backoff_factor: Duration,
}

/// The settings for revocable resources.
#[derive(Debug, Clone, Default)]
pub struct Oversubscription {
    /// The revocable resources that the fixed estimator offers on top of the agent's own.
    pub resources: Resources,
    /// `--oversubscribed_resources_interval`.
    pub update_interval: Duration,
    /// The load above which the load controller preempts tasks. `None` without that controller.
    pub max_load: Option<Load>,
    /// `--qos_correction_interval_min`.
    pub correction_interval: Duration,
}

/// The agent's settings. They don't change while the agent runs.
#[derive(Debug, Clone)]
pub struct Config {
    /// The agent's libprocess address for masters and executors: `slave(1)@ip:port`.
    pub pid: Pid,
    /// The hostname that users see instead of the address.
    pub hostname: String,
    /// Version of this program, as `x.y.z`. Masters check it, and `/state` shows it.
    pub version: String,
    /// `--work_dir`, which contains the sandboxes. An absolute path.
    pub work_dir: PathBuf,
    /// `--launcher_dir`, which contains the helper programs.
    pub launcher_dir: PathBuf,
    /// Path of the command executor, or the reason why it can't be run. The reason is printed in
    /// the task's sandbox.
    pub command_executor: Result<PathBuf, String>,
    /// Path of the sandbox inside containers that have their own root filesystem.
    pub sandbox_directory: String,
    /// All resources of the agent, from `--resources` and from detection.
    pub resources: Resources,
    /// The settings for revocable resources.
    pub oversubscription: Oversubscription,
    /// Whether `--agent_features` lets frameworks and operators resize volumes.
    pub resizes_volumes: bool,
    /// `--attributes`.
    pub attributes: Vec<v1::Attribute>,
    /// `--domain`.
    pub domain: Option<v1::DomainInfo>,
    /// `--default_container_info`, for executors without one.
    pub default_container_info: Option<v1::ContainerInfo>,
    /// Settings for Docker containers. `None` if there can be none.
    pub docker: Option<DockerConfig>,
    /// `--executor_environment_variables`: variables for all executors.
    pub executor_environment: BTreeMap<String, String>,
    /// The variables with which the agent's own executors encrypt their connections.
    pub executor_encryption: BTreeMap<String, String>,
    /// The socket for executors. `None` if all use the agent's port.
    pub domain_socket: Option<DomainSocket>,
    /// The agent's `LIBPROCESS_IP`, passed on to executors.
    pub libprocess_ip: Option<String>,
    /// `--switch_user`: run executors as the task's user.
    pub switch_user: bool,
    /// `--framework_users`: give each framework's login a Unix user of its own.
    pub framework_users: bool,
    /// `--http_command_executor`, passed to executors as `MESOS_HTTP_COMMAND_EXECUTOR`.
    pub http_command_executor: bool,
    /// Whether an isolator enforces cpu limits above the requested resources.
    pub cpu_limits: bool,
    /// Whether an isolator enforces memory limits above the requested resources.
    pub mem_limits: bool,
    /// The isolators that `--isolation` selects.
    pub isolators: BTreeSet<&'static str>,
    /// The kinds of containers that the agent can't run. It tells its master.
    pub missing_abilities: Vec<Ability>,
    /// `--registration_backoff_factor`.
    pub registration_backoff_factor: Duration,
    /// The time for a login. `None` without `--credential`.
    pub login_timeout: Option<LoginTimeout>,
    /// `--executor_registration_timeout`.
    pub executor_registration_timeout: Duration,
    /// `--executor_shutdown_grace_period`.
    pub executor_shutdown_grace_period: Duration,
    /// `--executor_reregistration_timeout`: time for executors to subscribe again to a restarted agent.
    pub executor_reregistration_timeout: Duration,
    /// `--reconfiguration_policy`.
    pub reconfiguration_policy: ReconfigurationPolicy,
    /// The flags that are compared with those of the former process.
    pub container_settings: Vec<ContainerSetting>,
    /// The ID that the kernel has chosen when the machine was started, if it is known.
    pub boot_id: Option<String>,
    /// `--recovery_timeout`, passed to executors as `MESOS_RECOVERY_TIMEOUT`.
    pub recovery_timeout: Duration,
    /// `--gc_delay`.
    pub gc_delay: Duration,
    /// `--gc_disk_headroom`, as a fraction of the disk in `[0, 1]`.
    pub gc_disk_headroom: f64,
    /// `--disk_reserve`: the space that tasks must leave free. With 0, the agent evicts none.
    pub disk_reserve_bytes: u64,
    /// `--disk_watch_interval`.
    pub disk_watch_interval: Duration,
    /// `--max_completed_executors_per_framework`.
    pub max_completed_executors_per_framework: usize,
    /// All flags as text, for `/state`.
    pub flags: BTreeMap<String, String>,
}
