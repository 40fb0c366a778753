//! Checks of a definition.

mod files;
mod image_settings;
mod pod;
mod volumes;

use std::collections::BTreeSet;
use std::time::Duration;

use thiserror::Error;

use super::{
    Checker, Command, Constraint, Count, Engine, HostPort, IpcMode, Job, Kind, Network, Operator,
    Port, PortRef, Probe, Restart, Service, Spec, Task, Trigger,
};
use crate::Timestamp;
use crate::placement::whole_match;

/// Maximum number of instances of a service.
pub const MAX_INSTANCES: u32 = 10_000;

/// Maximum size of a definition as it is stored.
const MAX_SPEC_BYTES: usize = 256 << 10;

/// Maximum amount of a resource. Mesos counts thousandths in 64 bits.
const MAX_AMOUNT: f64 = 1e12;

/// Shortest interval and timeout of a check.
const MIN_CHECK_TIME: Duration = Duration::from_millis(100);

/// Maximum number of failures that a check tolerates if it doesn't kill. Executors report only the first 800 of a series.
pub(super) const MAX_UNHEALTHY_AFTER: u32 = 500;

/// A mistake in a definition.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{path}: {message}")]
pub struct Problem {
    /// The field, by the names of the model and without `task` or `kind`: `resources/cpus`,
    /// `health_checks/0/port`, `env/TOKEN`, `trigger`.
    pub path: String,
    /// A description of the expected value.
    pub message: String,
}

impl Problem {
    pub(crate) fn new(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            path: path.into(),
            message: message.into(),
        }
    }
}

/// The path of the problems that only [`Rollout::starts_first`](super::Rollout::starts_first) causes.
pub(super) const START_FIRST_PATH: &str = "rollout/start_first";

impl Spec {
    /// Returns the mistakes that can be found without the state.
    pub fn problems(&self) -> Vec<Problem> {
        let mut found = Problems(files::problems(&self.task));
        if serde_json::to_vec(self).is_ok_and(|json| json.len() > MAX_SPEC_BYTES) {
            let message = format!("must be smaller than {MAX_SPEC_BYTES} bytes");
            // A file that is too large is the more exact reason.
            found.require(!found.0.is_empty(), "", &message);
            return found.0;
        }
        found.command(&self.task);
        found.image_settings(&self.task);
        found.resources(&self.task);
        found.pod(self);
        found.networks(&self.task);
        found.ports(&self.task);
        found.0.extend(self.publishing_problems());
        found.0.extend(self.private_network_problems());
        found.volumes(&self.task);
        found.constraints("constraints", &self.task.constraints);
        match &self.kind {
            Kind::Service(service) => {
                found.service(service, &self.task);
                found.checks(service, &self.task);
            }
            Kind::Job(job) => found.job(job, &self.task),
        }
        found.0
    }
}

struct Problems(Vec<Problem>);

impl Problems {
    fn require(&mut self, holds: bool, path: &str, message: &str) {
        if !holds {
            self.0.push(Problem::new(path, message));
        }
    }

    fn command(&mut self, task: &Task) {
        let has_command = match &task.command {
            Command::OfImage => task.image().is_some() || task.pod.is_some(),
            Command::Shell(text) | Command::Program { program: text, .. } => {
                !text.trim().is_empty()
            }
            Command::Arguments(words) => !words.is_empty() || task.image().is_some(),
        };
        self.require(has_command, "command", "needs a command or an image");
        if let Some(container) = &task.container {
            let is_docker = container.engine == Engine::Docker;
            let has_image = container
                .image
                .as_ref()
                .map_or(container.engine == Engine::Mesos, |it| !it.is_empty());
            self.require(has_image, "container/image", "must name an image");
            self.require(
                container.engine == Engine::Mesos || container.pull_config.is_none(),
                "container/pull_config",
                "needs the Mesos containerizer",
            );
            let message = "needs the Docker containerizer";
            self.require(
                is_docker || !container.privileged,
                "container/privileged",
                message,
            );
            self.require(
                is_docker || container.parameters.is_empty(),
                "container/parameters",
                message,
            );
        }
        if let Some(linux) = &task.linux {
            let message = "can't have a seccomp profile and be unconfined";
            let is_clear = !linux.unconfined || linux.seccomp_profile.is_none();
            self.require(is_clear, "linux", message);
            let is_own = linux.shm_megabytes.is_none() || linux.ipc == Some(IpcMode::Private);
            self.require(is_own, "linux", "a size of /dev/shm needs the mode PRIVATE");
        }
        for name in task.env.keys() {
            let is_valid = !name.is_empty() && !name.contains(['=', '\0']);
            self.require(
                is_valid,
                &format!("env/{name}"),
                "must be a name without '='",
            );
        }
        for (index, fetch) in task.fetch.iter().enumerate() {
            self.require(
                !fetch.uri.is_empty(),
                &format!("fetch/{index}/uri"),
                "must not be empty",
            );
        }
    }

    fn resources(&mut self, task: &Task) {
        let resources = task.resources;
        let amounts = [
            ("cpus", resources.cpus),
            ("mem", resources.mem),
            ("disk", resources.disk),
        ];
        for (name, amount) in amounts {
            let message = "must be a number from 0 to 10^12";
            self.require(
                (0.0..=MAX_AMOUNT).contains(&amount),
                &format!("resources/{name}"),
                message,
            );
        }
        let is_something = resources.cpus >= 0.001 || resources.mem >= 0.001;
        self.require(is_something, "resources", "needs some CPU or memory");
        for (name, limit) in &task.limits {
            let request = match name.as_str() {
                "cpus" => Some(resources.cpus),
                "mem" => Some(resources.mem),
                _ => None,
            };
            let covers = |request| limit.is_none_or(|it| (request..=MAX_AMOUNT).contains(&it));
            let message = "must be a limit of cpus or mem, and not below the request";
            self.require(
                request.is_some_and(covers),
                &format!("limits/{name}"),
                message,
            );
        }
    }

    fn networks(&mut self, task: &Task) {
        let is_host = task.network == Network::Host;
        self.require(
            is_host || task.container.is_some(),
            "network",
            "needs a container",
        );
        if task.more_networks.is_empty() {
            return;
        }
        let is_named = matches!(task.network, Network::Named(_));
        let message =
            "can be several only if all have names and the Mesos containerizer runs the task";
        self.require(
            is_named && task.engine() == Engine::Mesos,
            "network",
            message,
        );
        let names = BTreeSet::from_iter(task.named_networks().map(|it| it.0));
        let are_distinct = names.len() == task.named_networks().count();
        self.require(are_distinct, "network", "must have distinct names");
        for (index, port) in task.ports.iter().enumerate() {
            let path = format!("ports/{index}/networks");
            let are_known = port.networks.iter().all(|it| names.contains(it.as_str()));
            self.require(are_known, &path, "must be networks of the task");
            let has_one = port.host == HostPort::None || port.networks.len() == 1;
            self.require(has_one, &path, "must name the one that gets the host port");
        }
    }

    fn ports(&mut self, task: &Task) {
        let (mut names, mut numbers) = (BTreeSet::new(), BTreeSet::new());
        for (index, port) in task.ports.iter().enumerate() {
            let path = |field| format!("ports/{index}/{field}");
            let is_new = port.name.as_ref().is_none_or(|name| names.insert(name));
            self.require(is_new, &path("name"), "must be unique");
            let is_known = port.protocols().all(|it| matches!(it, "tcp" | "udp"));
            self.require(is_known, &path("protocol"), "must be tcp, udp or udp,tcp");
            match port.host {
                HostPort::Any => {}
                HostPort::Fixed(number) => {
                    let is_new = port.protocols().all(|it| numbers.insert((number, it)));
                    self.require(
                        number > 0 && is_new,
                        &path("host"),
                        "must be unique, and not 0",
                    );
                }
                HostPort::None => {
                    let is_named = matches!(task.network, Network::Named(_));
                    let message = "may only be left out in a named network";
                    self.require(is_named || task.is_private(port), &path("host"), message);
                }
            }
        }
    }

    fn constraints(&mut self, list: &str, constraints: &[Constraint]) {
        for (index, constraint) in constraints.iter().enumerate() {
            let path = format!("{list}/{index}");
            self.require(!constraint.field.is_empty(), &path, "needs a field");
            match &constraint.operator {
                Operator::Like(pattern) | Operator::Unlike(pattern) => {
                    self.require(
                        whole_match(pattern).is_some(),
                        &path,
                        "needs a regular expression",
                    );
                }
                Operator::MaxPer(0) | Operator::GroupBy(Some(0)) => {
                    self.require(false, &path, "needs a number above 0");
                }
                _ => {}
            }
        }
    }

    fn service(&mut self, service: &Service, task: &Task) {
        let has_volumes = task.has_persistent_volumes();
        match service.count {
            Count::Fixed(count) => {
                self.require(
                    count <= MAX_INSTANCES,
                    "count",
                    &format!("must be at most {MAX_INSTANCES}"),
                );
            }
            Count::PerAgent => {
                let message =
                    "one instance on each agent can't have persistent volumes: mount a host path";
                self.require(!has_volumes, "count", message);
            }
        }
        let (rollout, message) = (service.rollout, "must be from 0 to 1");
        self.require(
            (0.0..=1.0).contains(&rollout.min_healthy),
            "rollout/min_healthy",
            message,
        );
        self.require(
            (0.0..=1.0).contains(&rollout.max_over),
            "rollout/max_over",
            message,
        );
        self.require(
            rollout.max_failures != Some(0),
            "rollout/max_failures",
            "must be 1 or more",
        );
        self.require(
            rollout.early_failures != Some(0),
            "rollout/early_failures",
            "must be 1 or more",
        );
        if rollout.starts_first {
            let message = "can't start a second instance beside one with a volume of its own, also for an image's VOLUME: \
                           give each volume a name, or remove this key";
            self.require(
                task.own_volumes().next().is_none(),
                START_FIRST_PATH,
                message,
            );
            let message = "can't start a second instance on the same port of the machine: publish the port, or remove this key";
            let is_fixed = |port: &Port| matches!(port.host, HostPort::Fixed(_));
            self.require(!task.ports.iter().any(is_fixed), START_FIRST_PATH, message);
        }
        let can_overlap =
            !has_volumes && !service.is_singleton() && service.count != Count::PerAgent;
        self.require(
            rollout.canary == 0 || can_overlap,
            "rollout/canary",
            "can't run beside a singleton, persistent volumes, or an instance on each agent",
        );
        if service.restart != Restart::Always {
            let message = "can't be 'on-failure' or 'never' for an instance on each agent";
            self.require(service.count != Count::PerAgent, "restart", message);
            let message = "needs the Mesos containerizer for 'on-failure' and 'never': Docker doesn't tell whether it has \
                           stopped a container itself";
            self.require(task.engine() == Engine::Mesos, "restart", message);
        }
        let factor = service.backoff.factor;
        self.require(
            factor.is_finite() && factor >= 1.0,
            "backoff/factor",
            "must be 1 or more",
        );
        let is_ordered = service
            .unreachable
            .is_none_or(|it| it.replace_after <= it.forget_after);
        self.require(
            is_ordered,
            "unreachable",
            "must not forget an instance before replacing it",
        );
    }

    fn checks(&mut self, service: &Service, task: &Task) {
        for (index, check) in service.health_checks.iter().enumerate() {
            let path = format!("health_checks/{index}");
            let is_command = check.probe.is_command();
            let runs = !is_command || task.pod.is_some() || service.agent_check() == Some(index);
            self.require(runs, &path, "only one check can be a command");
            self.check_times(&path, check.interval, check.timeout);
            self.require(
                check.unhealthy_after <= Some(MAX_UNHEALTHY_AFTER),
                &format!("{path}/failures"),
                &format!("must be at most {MAX_UNHEALTHY_AFTER} for a check that doesn't kill"),
            );
            match &check.probe {
                Probe::Http {
                    port, path: target, ..
                } => {
                    self.check_port(&path, *port, task);
                    self.check_target(&path, target);
                }
                Probe::Tcp(port) => self.check_port(&path, *port, task),
                Probe::Command(command) => {
                    let is_valid = check.checker != Checker::Scheduler && !command.is_empty();
                    self.require(is_valid, &path, "needs a command, which runs on the agent");
                }
                Probe::Program(words) => {
                    let has_program = words.first().is_some_and(|it| !it.is_empty());
                    let is_valid = check.checker != Checker::Scheduler && has_program;
                    self.require(is_valid, &path, "needs a program, which runs on the agent");
                }
            }
        }
        for (index, check) in service.readiness_checks.iter().enumerate() {
            let path = format!("readiness_checks/{index}");
            self.check_times(&path, check.interval, check.timeout);
            self.check_port(&path, check.port, task);
            self.check_target(&path, &check.path);
            self.require(
                !check.statuses.is_empty(),
                &format!("{path}/statuses"),
                "must not be empty",
            );
        }
    }

    fn check_times(&mut self, path: &str, interval: Duration, timeout: Duration) {
        for (name, time) in [("interval", interval), ("timeout", timeout)] {
            self.require(
                time >= MIN_CHECK_TIME,
                &format!("{path}/{name}"),
                "must be 0.1 seconds or more",
            );
        }
    }

    fn check_port(&mut self, path: &str, port: PortRef, task: &Task) {
        let exists = match port {
            PortRef::Index(index) => {
                let port = task.ports.get(index);
                port.is_some_and(|it| it.host != HostPort::None || it.container > 0)
            }
            PortRef::Number(number) => number > 0,
        };
        let message = if task.ports.is_empty() && task.private_network.is_some() {
            "is missing: add `ports: [{container: 8080}]`, with the number on which the program listens"
        } else {
            "must be one of the task's ports"
        };
        self.require(exists, &format!("{path}/port"), message);
    }

    fn check_target(&mut self, path: &str, target: &str) {
        let is_valid = target.bytes().all(|byte| byte.is_ascii_graphic());
        self.require(
            is_valid,
            &format!("{path}/path"),
            "must be the path of a URL, without spaces",
        );
    }

    fn job(&mut self, job: &Job, task: &Task) {
        let message =
            "runs can't share a persistent volume: remove 'concurrent', or mount a host path";
        self.require(
            !job.concurrent || !task.has_persistent_volumes(),
            "volumes",
            message,
        );
        match &job.trigger {
            Trigger::Manual => {}
            Trigger::Deploy(_) => {
                let message =
                    "can't be set for a job with 'on_deploy', which has no schedule to pause";
                self.require(!job.disabled, "disabled", message);
            }
            Trigger::Parents(parents) => {
                self.require(!parents.is_empty(), "trigger", "needs a parent")
            }
            Trigger::Schedule(schedule) => match schedule.times(Timestamp(0)) {
                Ok(times) => {
                    let is_possible =
                        times.count().is_some() || times.after(Timestamp(0)).is_some();
                    self.require(is_possible, "trigger", "no date matches this schedule");
                }
                Err(message) => self.require(false, "trigger", &message),
            },
        }
    }
}
