//! The flags for containers in Docker.

use agent_core::{Config, DockerConfig};
use containerizer::DockerOptions;
use runtime::flags::{Flag, Flags, Secret};
use serde_json::Value;

use super::{OptionError, unfit};

pub(crate) const FLAGS: &[Flag] = &[
    Flag::text(
        "containerizers",
        "What runs containers: mesos, or docker,mesos to run those of type DOCKER in Docker.",
    )
    .default("mesos"),
    Flag::text(
        "docker",
        "Accepted for compatibility: the agent uses the engine's socket, and no client program.",
    )
    .default("docker"),
    Flag::json(
        "docker_config",
        "Credentials for image registries: JSON as in ~/.docker/config.json, or file:// and its path.",
    )
    .secret(Secret::All),
    Flag::bool(
        "docker_kill_orphans",
        "Kill this agent's Docker containers whose executor has ended.",
    )
    .default("true"),
    Flag::duration(
        "docker_remove_delay",
        "Time for which ended Docker containers are kept.",
    )
    .default("6hrs"),
    Flag::path("docker_socket", "Socket of the Docker engine.").default("/var/run/docker.sock"),
    Flag::duration(
        "docker_stop_timeout",
        "Time between SIGTERM and SIGKILL for Docker tasks without a kill policy;\n\
         that of --executor_shutdown_grace_period if not given.",
    ),
];

/// Returns whether Docker runs containers.
fn uses_docker(flags: &Flags) -> Result<bool, OptionError> {
    let value: String = flags.get("containerizers")?;
    let mut names: Vec<_> = value.split(',').map(str::trim).collect();
    names.sort_unstable();
    match names.as_slice() {
        ["mesos"] => Ok(false),
        // Executors are processes in any case.
        ["docker"] | ["docker", "mesos"] => Ok(true),
        _ => unfit("containerizers", value, "expected mesos, or docker,mesos"),
    }
}

/// Returns the settings of Docker executors, or `None` if Docker isn't used.
pub(super) fn config(flags: &Flags) -> Result<Option<DockerConfig>, OptionError> {
    if !uses_docker(flags)? {
        return Ok(None);
    }
    let registry_config: Option<Value> = flags.get("docker_config")?;
    Ok(Some(DockerConfig {
        socket: flags.get("docker_socket")?,
        stop_timeout: flags.get("docker_stop_timeout")?,
        registry_config: registry_config.map(|config| config.to_string()),
        limits_cpus: flags.get("cgroups_enable_cfs")?,
    }))
}

/// Returns the settings with which the agent watches Docker containers.
pub(super) fn options(
    flags: &Flags,
    core: &Config,
    docker: &DockerConfig,
) -> Result<DockerOptions, OptionError> {
    Ok(DockerOptions {
        socket: docker.socket.display().to_string(),
        work_dir: core.work_dir.display().to_string(),
        remove_delay: flags.get("docker_remove_delay")?,
        kills_orphans: flags.get("docker_kill_orphans")?,
    })
}
