//! Descriptions of tasks, from which `TaskInfo`s are made.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use bytes::Bytes;
use messages::v1::environment::Variable;
use messages::v1::{
    CommandInfo, DiscoveryInfo, Environment, ExecutorId, ExecutorInfo, Port, Ports, TaskId,
    TaskInfo, discovery_info, executor_info,
};
use model::Role;
use model::claims::{Claim, make_preemptible};
use model::image_container::{any_container, mesos_container};
use model::resources::Scalar;

use super::check::Check;
use super::needs::Needs;
use crate::scheduler_driver::Room;

/// The description of a task. It needs a [command](Self::command), an [image](Self::image), or both.
///
/// ```
/// use actors::framework::{Check, Room, TaskSpec, port_of};
/// use actors::messages::v1::Offer;
/// use actors::model::{Resources, Role};
///
/// let web = TaskSpec::new("cpus:0.1;mem:64".parse()?)
///     .image("python:3")
///     .command("python3 -m http.server $PORT_HTTP")
///     .port("http")
///     .check(Check::http("http", "/"));
///
/// # let offered = Resources::parse("cpus:1;mem:128;ports:[31000-31000]", &Role::any())?;
/// # let offer = Offer { resources: offered.to_proto(), ..Default::default() };
/// let mut room = Room::of(&offer, &Role::any());
/// let task = web.place("web-1", &mut room).unwrap();
/// assert_eq!(port_of(&task, "http"), Some(31000));
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone, PartialEq)]
#[must_use]
pub struct TaskSpec {
    needs: Needs,
    command: Option<String>,
    image: Option<String>,
    env: BTreeMap<String, String>,
    ports: Vec<String>,
    check: Option<Check>,
    executor: Option<(ExecutorId, Needs)>,
    data: Option<Bytes>,
    /// `None` leaves the choice to the default, which differs for workers.
    is_preemptible: Option<bool>,
}

impl TaskSpec {
    /// Creates the description of a task with these resources.
    pub fn new(needs: Needs) -> Self {
        Self {
            needs,
            command: None,
            image: None,
            env: BTreeMap::new(),
            ports: Vec::new(),
            check: None,
            executor: None,
            data: None,
            is_preemptible: None,
        }
    }

    /// Runs a shell command. Without one, the task runs the command of its image.
    pub fn command(mut self, command: &str) -> Self {
        self.command = Some(command.to_owned());
        self
    }

    /// Runs in a Docker image, on the agent's network. An agent without Docker uses the Mesos containerizer.
    pub fn image(mut self, image: &str) -> Self {
        self.image = Some(image.to_owned());
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.env.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Adds a free port of the agent. The task finds the number of the port `http` in `$PORT_HTTP`, and the
    /// framework with [`port_of`]. The number depends on the task's ID.
    pub fn port(mut self, name: &str) -> Self {
        if !self.ports.iter().any(|known| known == name) {
            self.ports.push(name.to_owned());
        }
        self
    }

    /// Sets the health check, and adds the port that it names.
    pub fn check(mut self, check: Check) -> Self {
        if let Some(port) = check.port() {
            self = self.port(port);
        }
        self.check = Some(check);
        self
    }

    /// Makes the command an [executor](crate::executor_driver), which runs all tasks with this `id` on its agent.
    /// These tasks must have the same command, image and variables. The executor gets their ports, checks and
    /// data in each `TaskInfo`.
    ///
    /// `needs` are the executor's own resources, which are always unreserved. An image needs the Mesos
    /// containerizer.
    pub fn executor(mut self, id: &str, needs: Needs) -> Self {
        let value = id.to_owned();
        self.executor = Some((ExecutorId { value }, needs));
        self
    }

    /// Sets data for the executor, such as a [`Payload`](crate::payload::Payload).
    pub fn data(mut self, data: impl Into<Bytes>) -> Self {
        self.data = Some(data.into());
        self
    }

    /// Sets whether the master may kill the task to make room for a service. By default, only workers are preemptible.
    pub fn preemptible(mut self, is_preemptible: bool) -> Self {
        self.is_preemptible = Some(is_preemptible);
        self
    }

    /// Returns a claim for the room of one such task. It doesn't count the resources of an executor.
    pub fn claim(&self, role: Role) -> Claim {
        let mut needs = self.needs.resources().quantities();
        let ports = self
            .ports
            .iter()
            .map(|_| ("ports", Scalar::from_thousandths(1000)));
        needs += &ports.collect();
        Claim::new(role, needs)
    }

    /// Fills in the defaults of a worker.
    #[cfg(feature = "tls")]
    pub(crate) fn for_worker(mut self, command: &str) -> Self {
        self.command.get_or_insert_with(|| command.to_owned());
        self.is_preemptible.get_or_insert(true);
        self
    }

    #[cfg(feature = "tls")]
    pub(crate) fn needs(&self) -> &Needs {
        &self.needs
    }

    /// Returns a task with a part of an offer. Returns `None`, and takes nothing, if too little is left. The ID
    /// must be unique in the framework. Set further fields on the result.
    pub fn place(&self, id: &str, room: &mut Room) -> Option<TaskInfo> {
        let mut rest = room.clone();
        let executor = match &self.executor {
            Some((id, needs)) => Some(self.place_executor(id, needs, &mut rest)?),
            None => None,
        };
        let mut resources = rest.take(self.needs.resources())?;
        let mut ports = Vec::new();
        for name in &self.ports {
            // The lowest port would fail each retry if another program has it, and agents that share a
            // machine would all choose it. A hash needs no random numbers.
            let choice = BuildHasherDefault::<DefaultHasher>::new().hash_one((id, name));
            let (number, resource) = rest.take_port(choice)?;
            ports.push((name.as_str(), number));
            resources.extend(resource);
        }
        *room = rest;

        let number = |name: &str| ports.iter().find(|it| it.0 == name).map(|it| it.1);
        let mut task = TaskInfo {
            name: id.to_owned(),
            task_id: TaskId {
                value: id.to_owned(),
            },
            agent_id: room.agent_id().clone(),
            resources,
            executor,
            health_check: self.check.as_ref().and_then(|it| it.to_proto(number)),
            discovery: discovery(&ports),
            data: self.data.clone(),
            ..TaskInfo::default()
        };
        if task.executor.is_none() {
            task.command = self.command_info(&ports);
            task.container = self.image.as_deref().map(any_container);
        }
        if self.is_preemptible == Some(true) {
            make_preemptible(&mut task);
        }
        Some(task)
    }

    fn place_executor(
        &self,
        id: &ExecutorId,
        needs: &Needs,
        room: &mut Room,
    ) -> Option<ExecutorInfo> {
        Some(ExecutorInfo {
            r#type: Some(executor_info::Type::Custom.into()),
            executor_id: id.clone(),
            framework_id: Some(room.framework_id().clone()),
            command: self.command_info(&[]),
            container: self.image.as_deref().map(mesos_container),
            resources: room.take_for_executor(id, needs.resources())?,
            ..ExecutorInfo::default()
        })
    }

    /// Returns `None` if there is nothing to run. The master then refuses the task, and says why.
    fn command_info(&self, ports: &[(&str, u16)]) -> Option<CommandInfo> {
        self.command.as_ref().or(self.image.as_ref())?;
        let mut env = self.env.clone();
        for (name, number) in ports {
            let name = name.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
            env.insert(format!("PORT_{}", name.to_uppercase()), number.to_string());
        }
        let variables = Vec::from_iter(env.into_iter().map(|(name, value)| Variable {
            name,
            value: Some(value),
            ..Variable::default()
        }));
        Some(CommandInfo {
            shell: Some(self.command.is_some()),
            value: self.command.clone(),
            environment: (!variables.is_empty()).then_some(Environment { variables }),
            ..CommandInfo::default()
        })
    }
}

/// Returns the number of a task's [port](TaskSpec::port) with this name.
pub fn port_of(task: &TaskInfo, name: &str) -> Option<u16> {
    let ports = &task.discovery.as_ref()?.ports.as_ref()?.ports;
    let port = ports.iter().find(|port| port.name() == name)?;
    port.number.try_into().ok()
}

fn discovery(ports: &[(&str, u16)]) -> Option<DiscoveryInfo> {
    let ports = Vec::from_iter(ports.iter().map(|&(name, number)| Port {
        number: number.into(),
        name: Some(name.to_owned()),
        ..Port::default()
    }));
    (!ports.is_empty()).then(|| DiscoveryInfo {
        visibility: discovery_info::Visibility::Framework.into(),
        ports: Some(Ports { ports }),
        ..DiscoveryInfo::default()
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use messages::v1::Offer;
    use model::Resources;

    use super::*;

    fn resources(text: &str) -> Resources {
        Resources::parse(text, &Role::any()).unwrap()
    }

    fn offer(text: &str) -> Offer {
        Offer {
            resources: resources(text).to_proto(),
            ..Offer::default()
        }
    }

    fn spec() -> TaskSpec {
        TaskSpec::new("cpus:1".parse().unwrap())
    }

    #[test]
    fn ports_reach_the_variables_and_the_check() {
        let offer = offer("cpus:4;ports(ads):[80-80];ports:[90-90]");
        let mut room = Room::of(&offer, &Role::parse("ads").unwrap());
        let spec = spec().command("serve").env("A", "1").port("admin-ui");
        let spec = spec.check(Check::http("web", "health")).port("web");
        let task = spec.place("1", &mut room).unwrap();

        let [admin, web] = ["admin-ui", "web"].map(|name| port_of(&task, name).unwrap());
        assert_eq!((admin.min(web), admin.max(web)), (80, 90));
        assert_eq!(port_of(&task, "other"), None);
        let taken = Resources::from_proto(&task.resources).unwrap();
        assert_eq!(taken, resources("cpus:1;ports(ads):[80-80];ports:[90-90]"));
        let variables = task.command.unwrap().environment.unwrap().variables;
        let number = |it: &Variable| it.value().parse().unwrap();
        let variables = Vec::from_iter(variables.iter().map(|it| (it.name.as_str(), number(it))));
        assert_eq!(
            variables,
            [("A", 1), ("PORT_ADMIN_UI", admin), ("PORT_WEB", web)]
        );
        let http = task.health_check.unwrap().http.unwrap();
        assert_eq!((http.port, http.path()), (web.into(), "/health"));

        assert_eq!(spec.place("2", &mut room), None);
        assert_eq!(*room.left(), resources("cpus:3"));
    }

    #[test]
    fn tasks_use_all_valid_ports_of_an_offer() {
        let offer = offer("cpus:1;ports:[0-1,80-81,65535-70000]");
        let spec = spec().command("serve").port("web");
        let ports = BTreeSet::from_iter((0..200).map(|id| {
            let task = spec.place(&id.to_string(), &mut Room::of(&offer, &Role::any()));
            port_of(&task.unwrap(), "web").unwrap()
        }));
        assert_eq!(Vec::from_iter(ports), [1, 80, 81, 65535]);
    }

    #[test]
    fn an_image_without_a_command_runs_its_own() {
        let mut room = Room::of(&offer("cpus:1"), &Role::any());
        let task = spec().image("nginx").place("1", &mut room).unwrap();
        let (command, container) = (task.command.unwrap(), task.container.unwrap());
        assert_eq!((command.shell(), command.value), (false, None));
        assert_eq!(container.docker.unwrap().image, "nginx");
        assert!(container.mesos.unwrap().image.is_some());
    }

    #[test]
    fn an_executor_takes_its_resources_once() {
        let spec = spec()
            .command("work")
            .executor("worker", "cpus:0.5".parse().unwrap());
        let role = Role::parse("ads").unwrap();
        let mut offer = offer("cpus(ads):1;cpus:2");
        let mut room = Room::of(&offer, &role);
        let tasks = ["1", "2"].map(|id| spec.place(id, &mut room).unwrap());
        assert_eq!(*room.left(), resources("cpus:0.5"));
        assert_eq!(tasks[0].executor, tasks[1].executor);
        assert_eq!(tasks[0].command, None);

        let executor = tasks[0].executor.as_ref().unwrap();
        offer.executor_ids.push(executor.executor_id.clone());
        let mut room = Room::of(&offer, &role);
        assert_eq!(
            spec.place("3", &mut room).unwrap().executor,
            tasks[0].executor
        );
        assert_eq!(*room.left(), resources("cpus:2"));
    }
}
