//! The `TaskInfo` of an instance, with the names and variables that Marathon and Chronos give it.

use std::collections::BTreeMap;
use std::time::Duration;

use extensions::images::FilesId;
use extensions::task::CheckAddress;
use imbl::OrdMap;
use messages::v1::environment::{Variable, variable};
use messages::v1::health_check::{self, HttpCheckInfo, TcpCheckInfo};
use messages::v1::{self, CommandInfo, DiscoveryInfo, TaskInfo, command_info, discovery_info};
use model::TaskId;

use super::arguments::{split, with_text, with_words};
use super::container::container_info;
use super::{files, image};
use crate::Name;
use crate::access::Identity;
use crate::request::UsedPort;
use crate::spec::references::expand;
use crate::spec::{
    Command, EnvValue, Fetch, HealthCheck, Network, Port, PortRef, Probe, Restart, Task,
};
use crate::state::{Instance, Revision, Run, Secret};

/// Maximum length of a value that replaces a reference. `env` could otherwise multiply a long text of its own.
const MAX_ADDRESS_BYTES: usize = 300;

/// The variables that the scheduler sets, by their names.
pub(crate) type Variables = BTreeMap<String, String>;

/// Everything that a task is made of, except its resources.
pub(crate) struct TaskParts<'a> {
    pub(crate) name: &'a Name,
    pub(crate) revision: &'a Revision,
    pub(crate) instance: &'a Instance,
    /// The variables of the services that it uses.
    pub(crate) variables: Variables,
    /// The numbers in those variables.
    pub(crate) used_ports: Vec<UsedPort>,
    /// The ID under which its changes to the image outlive it.
    pub(crate) files: Option<FilesId>,
    /// The run, if the task belongs to a job.
    pub(crate) run: Option<&'a Run>,
    pub(crate) secrets: &'a OrdMap<Name, Secret>,
    /// The user of the workload's group, if it has one.
    pub(crate) group_user: Option<&'a str>,
}

/// Returns the task to launch.
pub(crate) fn task_info(parts: &TaskParts<'_>, resources: Vec<v1::Resource>) -> TaskInfo {
    let (spec, mut variables) = (&parts.revision.spec, Variables::new());
    let mut set = |name: &str, value: String| drop(variables.insert(name.to_owned(), value));
    parts.port_variables(&mut set);
    match parts.run {
        Some(run) => parts.job_variables(run, &mut set),
        None => parts.service_variables(&mut set),
    }
    let check = spec
        .service()
        .and_then(|it| it.health_checks.get(it.agent_check()?));
    let mut info = TaskInfo {
        name: parts.name.task_name(),
        resources,
        container: container_info(parts),
        health_check: check.and_then(|it| parts.health_check(it)),
        discovery: spec.service().map(|_| parts.discovery(parts.ports())),
        max_completion_time: spec.job().and_then(|job| job.time_limit).map(duration),
        ..parts.basic_info(&spec.task, &parts.instance.task_id, variables)
    };
    if check.is_some_and(|check| {
        check.dials_like_proxy && spec.task.proxied_port(&check.probe).is_some()
    }) {
        let address = match spec.task.network {
            Network::Host => CheckAddress::Agent(parts.instance.agent.address().to_owned()),
            _ => CheckAddress::Container,
        };
        address.add_to(&mut info.labels);
    }
    let identity = parts.identity();
    if let Some(command) = &mut info.command {
        command.user = identity.user.map(str::to_owned);
        // Earlier agents change the owner of a shared volume, and enforce the 1 MB of a volume without a size.
        if spec.task.has_group_volumes() || spec.task.disks.values().any(|it| it.is_unsized) {
            image::require_recent_agent(command);
        }
    }
    if let Some(user) = identity.image_user {
        info.labels.get_or_insert_default().labels.push(v1::Label {
            key: model::image_rules::USER_LABEL.to_owned(),
            value: Some(user.to_owned()),
        });
    }
    if (spec.service()).is_some_and(|it| it.restart != Restart::Always) {
        model::own_exit::mark(&mut info.labels);
    }
    if spec.conceals_values() {
        model::concealed::conceal_command(&mut info);
    }
    if spec.job().is_some_and(|it| it.is_one_off) {
        extensions::task::mark_one_off(&mut info.labels);
    }
    // Marathon's clients compare the labels of their tasks.
    if spec.task.container.iter().any(|it| !it.rules.is_apache()) || spec.uses().next().is_some() {
        let needed = spec.dependencies().iter().chain(spec.uses());
        extensions::task::mark_stop_before(&mut info.labels, needed.map(Name::task_name));
    }
    if let Some(container) = &spec.task.container {
        container.rules.mark(&mut info);
    }
    files::attach(parts.name, &spec.task.files, parts.secrets, &mut info);
    image::apply(parts, &mut info);
    info
}

/// Returns the port on which the task itself listens.
pub(crate) fn inner_port(task: &Task, port: &Port, on_host: Option<u16>) -> Option<u16> {
    match task.network == Network::Host || port.container == 0 {
        true => on_host,
        false => Some(port.container),
    }
}

impl TaskParts<'_> {
    pub(super) fn task(&self) -> &Task {
        &self.revision.spec.task
    }

    pub(super) fn identity(&self) -> Identity<'_> {
        Identity::of(self.task(), self.group_user)
    }

    /// Iterates over the task's ports with their numbers on the agent.
    pub(super) fn ports(&self) -> impl Iterator<Item = (&Port, Option<u16>)> {
        self.task()
            .ports
            .iter()
            .zip(self.instance.ports.iter().copied())
    }

    /// Returns a secret by value. Agents and masters hide such values.
    pub(super) fn secret(&self, name: &Name) -> v1::Secret {
        let value = |secret: &Secret| v1::secret::Value {
            data: secret.value.0.to_vec().into(),
        };
        v1::Secret {
            r#type: Some(v1::secret::Type::Value.into()),
            value: self.secrets.get(name).map(value),
            reference: None,
        }
    }

    /// Returns the parts of a `TaskInfo` that a pod's container has as any other task does.
    /// `variables` are the scheduler's, which those of `task` override.
    pub(super) fn basic_info(
        &self,
        task: &Task,
        id: &TaskId,
        mut variables: Variables,
    ) -> TaskInfo {
        let limit = |(name, limit): (&String, &Option<f64>)| {
            let value = limit.unwrap_or(f64::INFINITY);
            (name.clone(), v1::value::Scalar { value })
        };
        variables.extend(self.variables.clone());
        let expanded = task
            .expands_addresses
            .then(|| with_addresses(task, &variables));
        let task = expanded.as_ref().unwrap_or(task);
        let environment = self.environment(task, id, variables);
        let mut labels = labels(&task.labels);
        if self.revision.has_bounded_limits {
            model::teams::mark_bounded(&mut labels);
        }
        TaskInfo {
            task_id: id.to_proto(),
            agent_id: self.instance.agent.id.to_proto(),
            command: Some(self.command(task, environment)),
            kill_policy: task.kill_grace.map(|grace| v1::KillPolicy {
                grace_period: Some(duration(grace)),
            }),
            labels,
            limits: task.limits.iter().map(limit).collect(),
            ..TaskInfo::default()
        }
    }

    fn command(&self, task: &Task, environment: v1::Environment) -> CommandInfo {
        let (is_shell, mut value, mut arguments) = match task.command.clone() {
            Command::OfImage => (false, None, Vec::new()),
            Command::Shell(text) => (true, Some(text), Vec::new()),
            Command::Arguments(words) if task.image().is_some() => (false, None, words),
            Command::Arguments(words) => (false, words.first().cloned(), words),
            Command::Program { program, arguments } => (false, Some(program), arguments),
        };
        let of_run = self.run.and_then(|run| run.arguments.as_deref()).map(split);
        let of_job = self
            .revision
            .spec
            .job()
            .and_then(|it| it.arguments.as_ref());
        let script = value.as_mut().filter(|_| is_shell);
        match (script, of_run.filter(|it| !it.is_empty()), of_job) {
            (Some(script), Some(words), _) => *script = with_words(script, &words),
            (Some(script), None, Some(text)) => *script = with_text(script, text),
            (_, words, _) => arguments.extend(words.into_iter().flatten()),
        }
        let uri = |fetch: &Fetch| command_info::Uri {
            value: fetch.uri.clone(),
            executable: Some(fetch.executable),
            extract: Some(fetch.extract),
            cache: Some(fetch.cache),
            output_file: fetch.destination.clone(),
        };
        CommandInfo {
            uris: task.fetch.iter().map(uri).collect(),
            environment: Some(environment),
            shell: Some(is_shell),
            value,
            arguments,
            user: task.user.as_deref().or(self.group_user).map(str::to_owned),
        }
    }

    fn environment(&self, task: &Task, id: &TaskId, mut texts: Variables) -> v1::Environment {
        texts.insert("HOST".to_owned(), self.instance.agent.host.clone());
        texts.insert("MESOS_TASK_ID".to_owned(), id.to_string());
        let mut all: BTreeMap<_, _> = texts
            .into_iter()
            .map(|(name, text)| (name, EnvValue::Text(text)))
            .collect();
        all.extend(task.env.clone());
        let of_run = self.run.into_iter().flat_map(|run| run.env.clone());
        all.extend(of_run.map(|(name, text)| (name, EnvValue::Text(text))));
        let variable = |(name, value)| match value {
            EnvValue::Text(text) => Variable {
                name,
                value: Some(text),
                ..Variable::default()
            },
            EnvValue::Secret(secret) => Variable {
                name,
                r#type: Some(variable::Type::Secret.into()),
                secret: Some(self.secret(&secret)),
                value: None,
            },
        };
        v1::Environment {
            variables: all.into_iter().map(variable).collect(),
        }
    }

    fn port_variables(&self, set: &mut impl FnMut(&str, String)) {
        let mut all = Vec::new();
        for (index, (port, number)) in self.ports().enumerate() {
            let Some(number) = number.map(|number| number.to_string()) else {
                continue;
            };
            set(&format!("PORT{index}"), number.clone());
            let declared = match self.task().network {
                Network::Host => port.service,
                _ => port.container,
            };
            if declared > 0 {
                set(&format!("PORT_{declared}"), number.clone());
            }
            if let Some(name) = &port.name {
                set(&format!("PORT_{}", variable_name(name)), number.clone());
            }
            all.push(number);
        }
        if let Some(first) = all.first() {
            set("PORT", first.clone());
            set("PORTS", all.join(","));
        }
    }

    fn service_variables(&self, set: &mut impl FnMut(&str, String)) {
        let (task, resources) = (self.task(), self.task().resources);
        set("MARATHON_APP_ID", format!("/{}", self.name));
        set("MARATHON_APP_VERSION", self.revision.version.to_string());
        set(
            "MARATHON_APP_RESOURCE_CPUS",
            format!("{:?}", resources.cpus),
        );
        set("MARATHON_APP_RESOURCE_MEM", format!("{:?}", resources.mem));
        set(
            "MARATHON_APP_RESOURCE_DISK",
            format!("{:?}", resources.disk),
        );
        set("MARATHON_APP_RESOURCE_GPUS", resources.gpus.to_string());
        if let Some(image) = task.image() {
            set("MARATHON_APP_DOCKER_IMAGE", image.to_owned());
        }
        label_variables(&task.labels, set);
    }

    fn job_variables(&self, run: &Run, set: &mut impl FnMut(&str, String)) {
        let (resources, notes) = (self.task().resources, &self.revision.spec.notes);
        set("mesos_task_id", self.instance.task_id.to_string());
        set("MESOS_JOB_RUN", run.number.to_string());
        set("CHRONOS_JOB_NAME", self.name.to_string());
        set(
            "CHRONOS_JOB_OWNER",
            notes.get("owner").cloned().unwrap_or_default(),
        );
        set("CHRONOS_JOB_RUN_TIME", run.due.0.to_string());
        set("CHRONOS_JOB_RUN_ATTEMPT", run.failures.to_string());
        set("CHRONOS_RESOURCE_CPU", format!("{:?}", resources.cpus));
        set("CHRONOS_RESOURCE_MEM", format!("{:?}", resources.mem));
        set("CHRONOS_RESOURCE_DISK", format!("{:?}", resources.disk));
    }

    /// Returns a check as the executor runs it, in the container's network.
    pub(super) fn health_check(&self, check: &HealthCheck) -> Option<v1::HealthCheck> {
        let number = |port: &PortRef| match *port {
            PortRef::Number(number) => Some(u32::from(number)),
            PortRef::Index(index) => {
                let (port, on_host) = self.ports().nth(index)?;
                inner_port(self.task(), port, on_host).map(u32::from)
            }
        };
        let (grace, max_failures) = check.executor_limits();
        let mut info = v1::HealthCheck {
            delay_seconds: Some(check.delay.as_secs_f64()),
            interval_seconds: Some(check.interval.as_secs_f64()),
            timeout_seconds: Some(check.timeout.as_secs_f64()),
            grace_period_seconds: Some(grace.as_secs_f64()),
            consecutive_failures: Some(max_failures),
            ..v1::HealthCheck::default()
        };
        match &check.probe {
            Probe::Command(command) => {
                info.set_type(health_check::Type::Command);
                info.command = Some(CommandInfo {
                    value: Some(command.clone()),
                    ..CommandInfo::default()
                });
            }
            Probe::Program(words) => {
                info.set_type(health_check::Type::Command);
                info.command = Some(CommandInfo {
                    shell: Some(false),
                    value: words.first().cloned(),
                    arguments: words.clone(),
                    ..CommandInfo::default()
                });
            }
            Probe::Tcp(port) => {
                info.set_type(health_check::Type::Tcp);
                info.tcp = Some(TcpCheckInfo {
                    port: number(port)?,
                    protocol: None,
                });
            }
            Probe::Http { port, path, tls } => {
                info.set_type(health_check::Type::Http);
                info.http = Some(HttpCheckInfo {
                    scheme: Some(if *tls { "https" } else { "http" }.to_owned()),
                    port: number(port)?,
                    path: Some(format!("/{}", path.trim_start_matches('/'))),
                    ..HttpCheckInfo::default()
                });
            }
        }
        Some(info)
    }

    pub(super) fn discovery<'p>(
        &self,
        own: impl Iterator<Item = (&'p Port, Option<u16>)>,
    ) -> DiscoveryInfo {
        let mut ports = Vec::new();
        for (port, on_host) in own {
            ports.extend(port.protocols().map(|protocol| v1::Port {
                number: on_host.unwrap_or(port.container).into(),
                name: port.name.clone(),
                protocol: Some(protocol.to_owned()),
                labels: labels(&port.labels),
                visibility: None,
            }));
        }
        DiscoveryInfo {
            visibility: discovery_info::Visibility::Framework.into(),
            name: Some(self.name.task_name()),
            // A restored scheduler needs these two to adopt the task.
            version: Some(self.task().fingerprint()),
            labels: (!self.used_ports.is_empty()).then(|| v1::Labels {
                labels: self.used_ports.iter().map(UsedPort::label).collect(),
            }),
            ports: Some(v1::Ports { ports }),
            ..DiscoveryInfo::default()
        }
    }
}

/// Returns a task in whose `env` and list of arguments the variables of `uses` and `ports` are replaced.
fn with_addresses(task: &Task, given: &Variables) -> Task {
    // As in a template, a name stands for the value that the task has in the end.
    let final_value = |(name, value): (&String, &String)| match task.env.get(name) {
        None => Some((name.clone(), value.clone())),
        Some(EnvValue::Text(own)) => Some((name.clone(), expand(own, |it| given.get(it)))),
        Some(EnvValue::Secret(_)) => None,
    };
    let possible = task.variables();
    let addresses = given.iter().filter(|it| possible.is_address(it.0));
    let addresses = addresses.filter_map(final_value);
    let addresses = Variables::from_iter(addresses.filter(|it| it.1.len() <= MAX_ADDRESS_BYTES));
    let fill = |text: &mut String| *text = expand(text, |it| addresses.get(it));
    let mut task = task.clone();
    for (name, value) in &mut task.env {
        match (value, addresses.get(name)) {
            (EnvValue::Text(text), Some(filled)) => text.clone_from(filled),
            (EnvValue::Text(text), None) => fill(text),
            (EnvValue::Secret(_), _) => {}
        }
    }
    if let Command::Arguments(words)
    | Command::Program {
        arguments: words, ..
    } = &mut task.command
    {
        words.iter_mut().for_each(fill);
    }
    task
}

pub(super) fn label_variables(
    labels: &BTreeMap<String, String>,
    set: &mut impl FnMut(&str, String),
) {
    let names: Vec<_> = labels.keys().map(|key| variable_name(key)).collect();
    for (name, value) in names.iter().zip(labels.values()) {
        set(&format!("MARATHON_APP_LABEL_{name}"), value.clone());
    }
    set("MARATHON_APP_LABELS", names.join(" "));
}

/// Returns a text in upper case, with `_` for characters that the names of variables can't have.
pub(crate) fn variable_name(text: &str) -> String {
    let convert = |it: char| {
        if it.is_ascii_alphanumeric() {
            it.to_ascii_uppercase()
        } else {
            '_'
        }
    };
    text.chars().map(convert).collect()
}

pub(super) fn labels(labels: &BTreeMap<String, String>) -> Option<v1::Labels> {
    let label = |(key, value): (&String, &String)| v1::Label {
        key: key.clone(),
        value: Some(value.clone()),
    };
    (!labels.is_empty()).then(|| v1::Labels {
        labels: labels.iter().map(label).collect(),
    })
}

fn duration(time: Duration) -> v1::DurationInfo {
    v1::DurationInfo {
        nanoseconds: i64::try_from(time.as_nanos()).unwrap_or(i64::MAX),
    }
}
