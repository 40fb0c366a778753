//! Translation of a task to the options of `docker create`.

mod limits;
mod linux;
mod network;
#[cfg(test)]
mod tests;
mod variables;
mod volumes;

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use docker::VariableError;
use docker::settings::ExecutorSettings;
use messages::v1::environment::Variable;
use messages::v1::{CommandInfo, Environment, ExecutorInfo, Parameter, TaskId, TaskInfo};
use model::image_rules::ImageRules;
use model::sandbox::TASK_FILES_URI;
use thiserror::Error;
use tracing::warn;

use executor::command::Variables;

pub(super) use variables::{ContainerVariables, is_private, read_settings};
pub(super) use volumes::Bind;

/// Short options with their long names.
const SHORT: &[(&str, &str)] = &[
    ("P", "publish-all"),
    ("a", "attach"),
    ("c", "cpu-shares"),
    ("d", "detach"),
    ("e", "env"),
    ("h", "hostname"),
    ("i", "interactive"),
    ("l", "label"),
    ("m", "memory"),
    ("p", "publish"),
    ("t", "tty"),
    ("u", "user"),
    ("v", "volume"),
    ("w", "workdir"),
];

/// Options that a parameter with an empty value turns on.
const SWITCHES: &[&str] = &[
    "init",
    "interactive",
    "no-healthcheck",
    "oom-kill-disable",
    "privileged",
    "publish-all",
    "read-only",
    "rm",
    "tty",
];

/// Settings of the agent for Docker containers.
#[derive(Debug, Clone, Default)]
pub struct Setting {
    /// The sandbox on this machine.
    pub sandbox: String,
    /// The sandbox in the container.
    pub mapped_sandbox: String,
    /// The name of the container.
    pub name: String,
    /// The agent's work directory.
    pub work_dir: String,
    /// Whether containers are limited to the processors that they have requested.
    pub limits_cpus: bool,
}

/// The reason why a task can't be a Docker container.
#[derive(Debug, PartialEq, Eq, Error)]
pub(super) enum DescriptionError {
    /// There is no image.
    #[error("the task has no Docker image")]
    NoImage,
    /// The command is incomplete.
    #[error("the task has a shell command without a value")]
    NoShellCommand,
    /// Ports of the host's network can't be mapped.
    #[error("port mappings need the network BRIDGE or USER")]
    PortsWithoutNetwork,
    /// The port was not offered.
    #[error("the host port {0} of a port mapping is not among the task's resources")]
    ForeignPort(u32),
    /// The network has no name.
    #[error("the network USER needs a name in 'network_infos'")]
    NoNetworkName,
    /// There are several networks.
    #[error("a Docker container can have only one network in 'network_infos'")]
    SeveralNetworks,
    /// The volume is of another kind.
    #[error("the volume at '{path}' has '{field}', which a Docker container can't mount")]
    Volume {
        /// Its path in the container.
        path: String,
        /// The field with its source.
        field: &'static str,
    },
    /// The engine takes only one driver for all volumes.
    #[error("a Docker container can have only one volume driver")]
    SeveralDrivers,
    /// A variable can't be set.
    #[error(transparent)]
    Variable(#[from] VariableError),
}

/// The occasions on which an image is pulled.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum PullPolicy {
    Always,
    #[default]
    Missing,
    Never,
}

/// A container in the terms of Docker's client.
#[derive(Default)]
pub(super) struct Description {
    pub(super) image: String,
    pub(super) pull: PullPolicy,
    pub(super) rules: ImageRules,
    /// Long options without their dashes, and their values. Later ones take precedence.
    pub(super) options: Vec<(String, String)>,
    /// Folders that the option `volume` can't express.
    pub(super) binds: Vec<Bind>,
    /// The environment. It is kept apart from the options, which all users of the machine can see.
    pub(super) variables: ContainerVariables,
    /// The words after the image.
    pub(super) arguments: Vec<String>,
}

impl Description {
    /// Describes a task's container. `own` is the environment of the executor.
    ///
    /// # Errors
    ///
    /// Fails if the task asks for something that Docker can't do or the agent doesn't allow.
    pub(super) fn new(
        task: &TaskInfo,
        setting: &Setting,
        agent: &ExecutorSettings,
        own: &Variables,
    ) -> Result<Self, DescriptionError> {
        let container = task.container.as_ref().ok_or(DescriptionError::NoImage)?;
        let docker = container.docker.as_ref().ok_or(DescriptionError::NoImage)?;
        let parameters: Vec<_> = docker.parameters.iter().map(long_option).collect();
        let mut this = Self {
            image: docker.image.clone(),
            rules: ImageRules::of(task.labels.as_ref()),
            variables: ContainerVariables::of_task(task, setting)?,
            ..Self::default()
        };
        if docker.force_pull_image() {
            this.pull = PullPolicy::Always;
        }
        if docker.privileged() {
            this.add("privileged", true);
        }
        if container.tty_info.is_some() {
            this.add("tty", true);
            this.add("interactive", true);
        }
        if container.mesos.is_some() {
            warn!("'container.mesos' has no effect on a container of the type DOCKER");
        }
        if let Some(command) = &task.command {
            this.add_command(command)?;
            this.add_sandbox_group(command, setting);
        }
        this.add_limits(task, setting, agent, &parameters);
        this.add_linux_settings(container);
        this.add_volumes(container, docker, setting)?;
        this.add_network(task, container, docker, &agent.dns, &parameters)?;
        for (name, value) in parameters {
            this.add_parameter(name, value, own);
        }
        // No parameter can replace these, by which the agent finds the container.
        let (work_dir, id) = (&setting.work_dir, &task.task_id.value);
        this.add("label", format!("{}={work_dir}", docker::AGENT_LABEL));
        this.add("label", format!("{}={id}", docker::TASK_LABEL));
        Ok(this)
    }

    /// Returns the last value of an option.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let option = self.options.iter().rfind(|(known, _)| known == name);
        option.map(|(_, value)| value.as_str())
    }

    fn add(&mut self, name: &str, value: impl ToString) {
        self.options.push((name.to_owned(), value.to_string()));
    }

    /// A shell command replaces the image's entry point. Other arguments are passed to it.
    fn add_command(&mut self, command: &CommandInfo) -> Result<(), DescriptionError> {
        // Apache Mesos leaves the user to the image.
        match command
            .user
            .as_deref()
            .filter(|_| self.rules == ImageRules::Docker)
        {
            // An image need not have an /etc/passwd.
            Some("root") => self.add("user", 0),
            Some(user) => self.add("user", user),
            None => {}
        }
        self.arguments = if command.shell() {
            let text = command.value.clone();
            self.add("entrypoint", "/bin/sh");
            vec!["-c".into(), text.ok_or(DescriptionError::NoShellCommand)?]
        } else if let Some(program) = command
            .value
            .as_ref()
            .filter(|_| self.rules == ImageRules::Docker)
        {
            // As without Docker, the program replaces the entry point, and is the first of the arguments.
            self.add("entrypoint", program);
            command.arguments.iter().skip(1).cloned().collect()
        } else {
            let words = command.value.iter().chain(&command.arguments);
            words.cloned().collect()
        };
        Ok(())
    }

    /// Lets the image's user enter a sandbox that has the task's files. Only the image knows that user's ID.
    fn add_sandbox_group(&mut self, command: &CommandInfo, setting: &Setting) {
        if command
            .uris
            .iter()
            .any(|it| it.value == TASK_FILES_URI || model::uploads::is_upload(it))
            && let Ok(sandbox) = fs::metadata(&setting.sandbox)
        {
            self.add("group-add", sandbox.gid());
        }
    }

    fn add_parameter(&mut self, name: &str, value: &str, own: &Variables) {
        match (name, value) {
            ("env", _) => self.variables.add_parameter(value, own),
            // The executor pulls, since only it has the credentials.
            ("pull", "always") => self.pull = PullPolicy::Always,
            ("pull", "missing") => {}
            ("pull", "never") => {
                if self.pull != PullPolicy::Always {
                    self.pull = PullPolicy::Never;
                }
                self.add(name, value);
            }
            // These tell `docker run` how to attend to the container. `docker create` refuses them.
            ("detach" | "detach-keys" | "sig-proxy", _) => {
                warn!(
                    "the Docker parameter '{name}' has no effect: a task lasts until its container ends"
                );
            }
            _ => self.add(name, value),
        }
    }
}

/// A task's parameters as long options with their values.
type Parameters<'a> = [(&'a str, &'a str)];

/// Returns the last value that the parameters have for one of these options.
fn given<'a>(parameters: &Parameters<'a>, names: &[&str]) -> Option<&'a str> {
    let found = parameters.iter().rfind(|(name, _)| names.contains(name));
    found.map(|(_, value)| *value)
}

fn long_option(parameter: &Parameter) -> (&str, &str) {
    let name = parameter.key.trim_start_matches('-');
    let long = SHORT.iter().find(|(short, _)| *short == name);
    let name = long.map_or(name, |(_, long)| long);
    match parameter.value.as_str() {
        "" if SWITCHES.contains(&name) => (name, "true"),
        value => (name, value),
    }
}

/// Describes a framework's own executor as a task, to run it in Docker. It gets the variables by which executors
/// find their agent, and those of `--executor_environment_variables`.
pub fn custom_executor_task(executor: &ExecutorInfo, variables: &Variables) -> TaskInfo {
    let mut command = executor.command.clone().unwrap_or_default();
    // The start of the container reports unreadable settings.
    let agent = read_settings(variables).unwrap_or_default();
    let is_for_it = |name: &str| {
        name.starts_with("MESOS_")
            || name.starts_with("LIBPROCESS_")
            || agent.executor_variables.contains_key(name)
    };
    let known = variables.iter().filter_map(|(name, value)| {
        let (name, value) = (name.to_str()?, value.to_str()?);
        (is_for_it(name) && !is_private(name)).then(|| Variable {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            ..Variable::default()
        })
    });
    let own = command.environment.take().unwrap_or_default();
    command.environment = Some(Environment {
        variables: known.chain(own.variables).collect(),
    });
    let mut container = executor.container.clone();
    if let Some(docker) = container.as_mut().and_then(|it| it.docker.as_mut()) {
        docker.parameters.push(Parameter {
            key: "label".to_owned(),
            value: format!("{}={}", docker::EXECUTOR_LABEL, executor.executor_id.value),
        });
    }
    TaskInfo {
        task_id: TaskId {
            value: executor.executor_id.value.clone(),
        },
        command: Some(command),
        container,
        resources: executor.resources.clone(),
        ..TaskInfo::default()
    }
}
