//! The flags for containers in Docker.

pub(super) mod dns;

use std::{env, path};

use agent_core::{Config, DockerConfig};
use containerizer::DockerOptions;
use daemon::flags::{Flag, Flags, Secret};
use docker::settings::{DefaultDns, ExecutorSettings};
use serde_json::{Value, json};
use tracing::warn;

use super::{OptionError, given_environment, unfit};

pub(crate) const FLAGS: &[Flag] = &[
    Flag::text(
        "containerizers",
        "Comma-separated containerizers: mesos, or docker,mesos to run containers of type\n\
         DOCKER in Docker.",
    )
    .default("mesos"),
    Flag::json(
        "default_container_dns",
        "JSON with name servers, search domains and options for CNI and Docker networks, such as\n\
         {\"docker\": [{\"network_mode\": \"BRIDGE\", \"dns\": {\"nameservers\": [\"10.0.0.2\"]}}]}.",
    ),
    Flag::text(
        "docker",
        "Path or name of the Docker client. Without a client, tasks can use only the\n\
         common parameters of docker run, and no credential helpers.",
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
        "Time to keep a Docker container after it has exited.",
    )
    .default("6hrs"),
    Flag::path("docker_socket", "Socket of the Docker engine.").default("/var/run/docker.sock"),
    Flag::duration(
        "docker_stop_timeout",
        "Time between SIGTERM and SIGKILL for Docker tasks without a kill policy;\n\
         at least --executor_shutdown_grace_period.",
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
    let dns = dns::read(flags)?;
    if !uses_docker(flags)? {
        return Ok(None);
    }
    let registry_config: Option<Value> = flags.get("docker_config")?;
    Ok(Some(DockerConfig {
        socket: flags.get("docker_socket")?,
        stop_timeout: flags.get("docker_stop_timeout")?,
        registry_config: registry_config.map(|config| config.to_string()),
        limits_cpus: flags.get("cgroups_enable_cfs")?,
        executor_settings: json!(executor_settings(flags, dns)?).to_string(),
    }))
}

/// Returns the settings that executors get as JSON.
fn executor_settings(flags: &Flags, dns: DefaultDns) -> Result<ExecutorSettings, OptionError> {
    let mut client: String = flags.get("docker")?;
    if client.contains('/')
        && let Ok(path) = path::absolute(&client)
    {
        // Executors have another working directory.
        client = path.display().to_string();
    }
    let variables = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let is_flag = |name: &str| name.starts_with("MESOS_") || name.starts_with("LIBPROCESS_");
    Ok(ExecutorSettings {
        client,
        agent_variables: variables.filter(|(name, _)| !is_flag(name)).collect(),
        executor_variables: given_environment(flags)?,
        dns,
        limits_swap: flags.is_given("cgroups_limit_swap") && flags.get("cgroups_limit_swap")?,
        pids_limit: flags.get("cgroups_pids_limit")?,
    })
}

/// Logs warnings about settings that can't take effect.
pub(crate) fn advise(flags: &Flags) {
    dns::advise(flags);
    if let Ok(true) = uses_docker(flags)
        && let Ok(settings) = executor_settings(flags, DefaultDns::default())
        && settings.find_program(&settings.client).is_none()
    {
        warn!(
            "Docker's client '{}' is missing, so tasks can use only the common Docker parameters, \
             and no credential helpers; install it, or give its path as --docker",
            settings.client
        );
    }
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
        limits_cpus: docker.limits_cpus,
    })
}
