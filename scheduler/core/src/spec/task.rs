//! The task that a service or job launches.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::image_rules::ImageRules;
use serde::{Deserialize, Serialize};

use super::{
    DiskChoice, Edition, File, ImageSettings, Pod, PrivateNetwork, ResolvedImage, Volume,
    VolumeSource,
};
use crate::Name;

/// The template of a workload's tasks.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Task {
    /// The command of the task.
    pub command: Command,
    /// The container, if the task needs an image or a certain containerizer.
    pub container: Option<Container>,
    /// Resources of each task, without its ports and persistent volumes.
    pub resources: Resources,
    /// Upper limits for `cpus` and `mem`. `None` means unlimited.
    pub limits: BTreeMap<String, Option<f64>>,
    /// Variables. They override those that the scheduler sets.
    pub env: BTreeMap<String, EnvValue>,
    /// Whether `${NAME}` in `env` and in a list of arguments takes a variable of `uses` or `ports`. Marathon leaves such
    /// text alone. A change replaces no instance.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub expands_addresses: bool,
    /// Labels of the Mesos task.
    pub labels: BTreeMap<String, String>,
    /// The Unix user. By default that of the framework.
    pub user: Option<String>,
    /// Files to download into the sandbox.
    pub fetch: Vec<Fetch>,
    /// Files to write into the sandbox or the image, sorted by their paths.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<File>,
    /// The network of the container.
    pub network: Network,
    /// Labels for the plugin of that network. Docker doesn't get them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub network_labels: BTreeMap<String, String>,
    /// Further networks, beside a named one. Need [`Engine::Mesos`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub more_networks: Vec<NamedNetwork>,
    /// Its membership in the private network of its group. The bridge is then its way out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub private_network: Option<PrivateNetwork>,
    /// Ports, in the order of `$PORT0`, `$PORT1` and so on.
    pub ports: Vec<Port>,
    /// The services whose addresses it gets in variables.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<Name>,
    /// Folders and files to mount.
    pub volumes: Vec<Volume>,
    /// The disks of the persistent volumes that are not on the root disk, by the volumes' paths.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub disks: BTreeMap<String, DiskChoice>,
    /// The volumes of its group that must be imported. It never starts on an empty one in their place.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub external_volumes: BTreeSet<String>,
    /// Rules that an agent must satisfy.
    pub constraints: Vec<Constraint>,
    /// The roles whose resources may be used: `*` for unreserved ones, or the scheduler's role. Empty means both.
    pub accepted_roles: Vec<String>,
    /// Time between SIGTERM and SIGKILL. By default the agent's.
    pub kill_grace: Option<Duration>,
    /// The containers that run instead of the command, if the service is a pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<Pod>,
    /// Whether the task asks for a terminal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tty: bool,
    /// Settings for the isolators of the Mesos containerizer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub linux: Option<Linux>,
    /// Options of `docker run` for its image.
    #[serde(skip_serializing_if = "ImageSettings::is_empty")]
    pub image_settings: ImageSettings,
    /// The readers that have produced it.
    #[serde(default = "Edition::first", skip_serializing_if = "Edition::is_first")]
    pub edition: Edition,
}

/// The program of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The entry point and command of the image.
    #[default]
    OfImage,
    /// A command for `sh -c`.
    Shell(String),
    /// Arguments for the image's entry point. Without an image, the first one is the program.
    Arguments(Vec<String>),
    /// A program and its whole `argv`, as in Mesos' `CommandInfo` with `shell` false.
    Program {
        /// Path or name of the program.
        program: String,
        /// Its arguments, passed to Mesos unchanged.
        arguments: Vec<String>,
    },
}

/// Scalar resources.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Resources {
    /// Number of CPUs.
    pub cpus: f64,
    /// Memory in MB.
    pub mem: f64,
    /// Disk space of the sandbox in MB.
    pub disk: f64,
    /// Number of GPUs.
    pub gpus: u32,
}

impl Default for Resources {
    /// Returns a tenth of a CPU and 32 MB.
    fn default() -> Self {
        Self {
            cpus: 0.1,
            mem: 32.0,
            disk: 0.0,
            gpus: 0,
        }
    }
}

/// The container of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Container {
    /// The containerizer that runs it.
    pub engine: Engine,
    /// The Docker image. Only [`Engine::Mesos`] works without one.
    pub image: Option<String>,
    /// Whether to ask the registry even if the group has the tag: at each deployment and restart if the image is
    /// resolved, and otherwise at each start.
    pub force_pull: bool,
    /// Whether it runs as with `docker run --privileged`. Needs [`Engine::Docker`].
    pub privileged: bool,
    /// Options of `docker run`, as keys and values. Need [`Engine::Docker`].
    pub parameters: Vec<(String, String)>,
    /// The secret with Docker's `config.json` for the registry. Needs [`Engine::Mesos`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pull_config: Option<Name>,
    /// The rules for its image and volumes: Docker's in the short form.
    #[serde(skip_serializing_if = "ImageRules::is_apache")]
    pub rules: ImageRules,
    /// Whether the entry point is process 1, `HOST` and `PORT` are left to the image, and the host name stays with the data.
    /// Like the rules, this changes only with a rollout, so it is `false` in what releases before 1.13 have stored.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub docker_defaults: bool,
    /// The image that its name stood for when it was deployed. Only the scheduler sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolved: Option<Box<ResolvedImage>>,
}

/// The filter of system calls and the IPC namespace of a container. The defaults are the agent's.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Linux {
    /// The name of a seccomp profile on the agent.
    pub seccomp_profile: Option<String>,
    /// Whether it runs without any seccomp profile.
    pub unconfined: bool,
    /// Its IPC namespace and `/dev/shm`.
    pub ipc: Option<IpcMode>,
    /// The size of a private `/dev/shm`.
    pub shm_megabytes: Option<u32>,
}

/// The owner of a container's IPC namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum IpcMode {
    /// The container itself.
    Private,
    /// Its pod, or else the agent.
    ShareParent,
}

/// A containerizer of the agent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Engine {
    /// The Docker containerizer.
    #[default]
    Docker,
    /// The Mesos containerizer.
    Mesos,
    /// The Docker containerizer on agents that have it, and the Mesos containerizer on others.
    Any,
}

/// The value of a variable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EnvValue {
    /// A plain text.
    Text(String),
    /// The value that a secret has when the task is launched.
    Secret(Name),
}

/// A file to download.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// Its address.
    pub uri: String,
    /// Whether to unpack it, if it is an archive.
    pub extract: bool,
    /// Whether to make it executable.
    pub executable: bool,
    /// Whether the agent may cache it.
    pub cache: bool,
    /// Its path in the sandbox. By default the last part of the address.
    pub destination: Option<String>,
}

/// The network of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Network {
    /// The agent's own.
    #[default]
    Host,
    /// A bridge on the agent, with port mappings.
    Bridge,
    /// A named Docker or CNI network. The API replaces an empty name by the default network's.
    Named(String),
}

/// A further CNI network of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NamedNetwork {
    /// Its name.
    pub name: String,
    /// Labels for its plugin.
    pub labels: BTreeMap<String, String>,
}

/// A port of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Port {
    /// Its name, for `$PORT_<NAME>` and service discovery.
    pub name: Option<String>,
    /// `tcp`, `udp` or `udp,tcp`. Empty means `tcp`.
    pub protocol: String,
    /// Labels for service discovery.
    pub labels: BTreeMap<String, String>,
    /// The port on the agent.
    pub host: HostPort,
    /// The port in the container, unless the network is the host's. 0 means the same as on the agent.
    pub container: u16,
    /// The port on which load balancers offer it. For a service, the scheduler replaces 0 by a free
    /// number, or by the one that this port had before.
    pub service: u16,
    /// The port on which the proxy of each agent offers it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub publish: Option<u16>,
    /// Whether `publish` opens only at 127.0.0.1 of the instance's machine. It then has no host port and no service port.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub loopback: bool,
    /// Whether `publish` opens only on the instance's machine, without the proxy, so that clients keep their addresses.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_direct: bool,
    /// Whether [`HostPort::Any`] takes the number of the service port if the agent offers it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wants_service_port: bool,
    /// The networks in which it is mapped, if the task has several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<String>,
}

/// The port that a task gets on its agent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostPort {
    /// Any offered port.
    #[default]
    Any,
    /// Exactly this port.
    Fixed(u16),
    /// No port. The task is reached at its own address in a named network.
    None,
}

/// A rule for the agents of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Constraint {
    /// `hostname`, `@hostname`, `@region`, `@zone` or the name of an attribute.
    pub field: String,
    /// The condition on the field's value.
    pub operator: Operator,
}

/// The condition of a constraint. An agent without the field passes only [`Self::Unlike`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operator {
    /// No two instances have the same value.
    Unique,
    /// All instances have this value, or else that of the first one.
    Cluster(Option<String>),
    /// Instances are spread evenly over the values, of which there are at least this many.
    GroupBy(Option<u32>),
    /// At most this many instances have the same value.
    MaxPer(u32),
    /// The value is this one.
    Is(String),
    /// This regular expression matches the whole value.
    Like(String),
    /// This regular expression does not match the whole value.
    Unlike(String),
}

impl Task {
    /// Iterates over itself and the containers of its pod.
    fn with_containers(&self) -> impl Iterator<Item = &Self> {
        self.containers().iter().map(|it| &it.task).chain([self])
    }

    /// Returns whether it or one of its containers has a limit above the request.
    pub(crate) fn may_exceed_requests(&self) -> bool {
        self.with_containers().any(|task| {
            let requests = [("cpus", task.resources.cpus), ("mem", task.resources.mem)];
            requests.into_iter().any(|(name, request)| {
                let limit = task.limits.get(name);
                limit.is_some_and(|it| it.is_none_or(|it| it > request))
            })
        })
    }

    pub(crate) fn has_same_limits(&self, other: &Self) -> bool {
        let [own, others] = [self, other].map(|it| it.with_containers().map(|it| &it.limits));
        own.eq(others)
    }

    /// Returns the image, if the task has one.
    pub fn image(&self) -> Option<&str> {
        self.container.as_ref()?.image.as_deref()
    }

    /// Returns its container, if that has an image with Docker's rules.
    pub fn image_like_docker(&self) -> Option<&Container> {
        let container = self.container.as_ref();
        container.filter(|it| it.image.is_some() && it.rules == ImageRules::Docker)
    }

    /// Returns the containerizer that runs the task.
    pub fn engine(&self) -> Engine {
        self.container
            .as_ref()
            .map_or(Engine::Mesos, |it| it.engine)
    }

    /// Iterates over the names and labels of its named networks.
    pub fn named_networks(&self) -> impl Iterator<Item = (&str, &BTreeMap<String, String>)> {
        let first = match &self.network {
            Network::Named(name) => Some((name.as_str(), &self.network_labels)),
            Network::Host | Network::Bridge => None,
        };
        let more = self.more_networks.iter();
        let more = more.map(|it| (it.name.as_str(), &it.labels));
        first.into_iter().chain(more)
    }

    /// Iterates over the secrets that the task uses.
    pub fn secrets(&self) -> impl Iterator<Item = &Name> {
        let containers = self.containers().iter().map(|it| &it.task);
        containers.chain([self]).flat_map(Self::own_secrets)
    }

    fn own_secrets(&self) -> impl Iterator<Item = &Name> {
        let variables = self.env.values().filter_map(|value| match value {
            EnvValue::Secret(name) => Some(name),
            EnvValue::Text(_) => None,
        });
        let volumes = self.volumes.iter().filter_map(|it| match &it.source {
            VolumeSource::Secret(name) => Some(name),
            _ => None,
        });
        let logins = self.container.iter().flat_map(|it| &it.pull_config);
        let files = self.files.iter().filter_map(File::secret);
        variables.chain(volumes).chain(files).chain(logins)
    }
}

impl Port {
    /// Iterates over its protocols.
    pub fn protocols(&self) -> impl Iterator<Item = &str> {
        let protocols = self.protocol.split(',');
        protocols.map(|it| if it.is_empty() { "tcp" } else { it })
    }
}
