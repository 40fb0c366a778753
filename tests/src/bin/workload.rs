//! A framework that launches tasks until it is told to finish. It prints each task that it launches
//! and each status, which [`tests::workload::Workload`] checks.
//!
//! Each task adds a line to a file of its name. Some tasks then wait for a file named `finish`. With the variable
//! `MIXED`, the others take turns among all [`KINDS`]. They need the image `busybox` and the network `apps`.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::PathBuf;

use actors::framework::{Driver, Needs, Room, Scheduler, TaskSpec, run};
use actors::messages::v1::framework_info::{Capability, capability};
use actors::messages::v1::offer::{Operation, operation};
use actors::messages::v1::task_status::Reason;
use actors::messages::v1::{
    AgentId, ContainerInfo, ExecutorId, ExecutorInfo, FrameworkId, FrameworkInfo, Image,
    NetworkInfo, Offer, OfferId, TaskGroupInfo, TaskId, TaskInfo, TaskState, TaskStatus, Volume,
    container_info, executor_info, image, volume,
};
use actors::model::{Resources, Role, task_state::TaskStateExt as _};
use tests::workload::{DRAINED, LONG_TASKS};

/// Maximum number of short tasks on an agent at the same time. So others go on if one is cut off.
const MAX_SHORT_TASKS: usize = 3;
/// The same for tasks of several kinds.
const MAX_MIXED_TASKS: usize = 12;

/// The container in which a task runs.
#[derive(Debug, Clone, Copy)]
enum Kind {
    Command,
    Docker,
    Group,
    /// A command in an image and a named network.
    Image,
    /// A group in a named network, whose tasks have images.
    Pod,
}

const KINDS: [Kind; 5] = [
    Kind::Command,
    Kind::Docker,
    Kind::Group,
    Kind::Image,
    Kind::Pod,
];

struct Workload {
    folder: PathBuf,
    /// Number of tasks launched so far.
    launched: usize,
    /// Number of launches so far. `None` if all are of the same kind.
    launches: Option<usize>,
    /// Tasks that have not ended, with their agents.
    running: BTreeMap<String, String>,
    /// The kinds of those tasks.
    kinds: BTreeMap<String, Kind>,
    /// Tasks that were reported as unreachable, until their agent is offered again.
    unreachable: Vec<(TaskId, Option<AgentId>)>,
}

impl Workload {
    /// Returns the name and command of the next task. `short` is the number of short tasks on the agent.
    fn next_task(&self, launched: usize, short: usize) -> Option<(String, String)> {
        let folder = self.folder.display();
        if launched < LONG_TASKS {
            let wait = format!("until [ -e {folder}/finish ]; do sleep 0.1; done");
            return Some((format!("long-{launched}"), wait));
        }
        let max = match self.launches {
            Some(_) => MAX_MIXED_TASKS,
            None => MAX_SHORT_TASKS,
        };
        let is_wanted = short < max && !self.is_finishing();
        is_wanted.then(|| (format!("short-{launched}"), "sleep 0.2".to_owned()))
    }

    /// Launches tasks of one kind.
    fn launch(
        &mut self,
        offer: OfferId,
        mut tasks: Vec<TaskInfo>,
        driver: &mut Driver<'_>,
    ) -> bool {
        let kind = match &mut self.launches {
            // Long tasks come first. They must not share the fate of others.
            Some(launches) if self.launched >= LONG_TASKS => {
                *launches += 1;
                KINDS[*launches % KINDS.len()]
            }
            _ => Kind::Command,
        };
        let folder = self.folder.display().to_string();
        for task in &mut tasks {
            self.kinds.insert(task.task_id.value.clone(), kind);
            task.container = match kind {
                Kind::Command | Kind::Group => None,
                Kind::Docker => Some(in_docker(&folder)),
                Kind::Image => Some(in_network(in_image(&folder))),
                Kind::Pod => Some(in_image(&folder)),
            };
        }
        if matches!(kind, Kind::Group | Kind::Pod) {
            let container = matches!(kind, Kind::Pod).then(|| in_network(ContainerInfo::default()));
            let group = group(
                self.launched,
                tasks,
                container,
                driver.framework_info().id.clone(),
            );
            return driver.accept(vec![offer], vec![group], None).is_ok();
        }
        driver.launch(vec![offer], tasks, None).is_ok()
    }

    /// Asks for the unreachable tasks of an agent that is back. The agent doesn't report a launch that never arrived.
    fn reconcile(&mut self, agent: &AgentId, driver: &mut Driver<'_>) {
        let returned = self
            .unreachable
            .extract_if(.., |(_, on)| on.as_ref() == Some(agent));
        let returned: Vec<_> = returned
            .filter(|(id, _)| self.running.contains_key(&id.value))
            .collect();
        if !returned.is_empty() {
            // The driver reconciles all tasks when it has subscribed again.
            let _ = driver.reconcile(returned);
        }
    }

    fn is_finishing(&self) -> bool {
        self.folder.join("finish").exists()
    }
}

impl Scheduler for Workload {
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        for offer in offers {
            self.reconcile(&offer.agent_id, driver);
            let mut room = Room::of(&offer, &Role::any());
            // The tasks may become a group, whose executor needs room too.
            if self.launches.is_some() && room.take(&executor_resources()).is_none() {
                continue;
            }
            let agent = &offer.agent_id.value;
            let is_here = |(id, on): &(&String, &String)| id.starts_with("short") && *on == agent;
            let short = self.running.iter().filter(is_here).count();
            let mut tasks = Vec::new();
            while let Some((id, command)) =
                self.next_task(self.launched + tasks.len(), short + tasks.len())
            {
                let command = format!("echo ran >> {}/{id}; {command}", self.folder.display());
                let needs: Needs = "cpus:0.1;mem:32".parse().unwrap();
                let task = TaskSpec::new(needs).command(&command).place(&id, &mut room);
                let Some(task) = task else { break };
                tasks.push(task);
            }
            let ids: Vec<_> = tasks
                .iter()
                .map(|task| task.task_id.value.clone())
                .collect();
            if !tasks.is_empty() && self.launch(offer.id, tasks, driver) {
                println!("launched {}", ids.join(" "));
                self.launched += ids.len();
                self.running
                    .extend(ids.into_iter().map(|id| (id, agent.clone())));
            }
        }
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        let (id, state) = (&status.task_id.value, status.state());
        let is_drained = state.is_terminal() && status.reason() == Reason::AgentDraining;
        println!(
            "status {id} {}",
            if is_drained { DRAINED } else { state.name() }
        );
        if state.is_terminal() && state != TaskState::TaskFinished {
            println!("{id}: {}", status.message());
        }
        if state == TaskState::TaskUnreachable {
            self.unreachable
                .push((status.task_id.clone(), status.agent_id.clone()));
        }
        if state.is_terminal() {
            self.running.remove(id);
            if let (Some(kind), TaskState::TaskFinished) = (self.kinds.remove(id), state) {
                println!("finished {kind:?}");
            }
        }
        if self.running.is_empty() && self.is_finishing() {
            driver.finish();
        }
    }
}

/// Returns a Docker container that sees the folder.
fn in_docker(folder: &str) -> ContainerInfo {
    ContainerInfo {
        r#type: container_info::Type::Docker.into(),
        docker: Some(container_info::DockerInfo {
            image: "busybox".to_owned(),
            ..Default::default()
        }),
        volumes: vec![Volume {
            mode: volume::Mode::Rw.into(),
            container_path: folder.to_owned(),
            host_path: Some(folder.to_owned()),
            ..Volume::default()
        }],
        ..ContainerInfo::default()
    }
}

/// Returns a container with an image of the Mesos containerizer that sees the folder.
fn in_image(folder: &str) -> ContainerInfo {
    let image = Image {
        r#type: image::Type::Docker.into(),
        docker: Some(image::Docker {
            name: "busybox".to_owned(),
            ..Default::default()
        }),
        ..Image::default()
    };
    ContainerInfo {
        r#type: container_info::Type::Mesos.into(),
        mesos: Some(container_info::MesosInfo { image: Some(image) }),
        docker: None,
        ..in_docker(folder)
    }
}

fn in_network(container: ContainerInfo) -> ContainerInfo {
    ContainerInfo {
        r#type: container_info::Type::Mesos.into(),
        network_infos: vec![NetworkInfo {
            name: Some("apps".to_owned()),
            ..NetworkInfo::default()
        }],
        ..container
    }
}

fn executor_resources() -> Resources {
    Resources::parse("cpus:0.1;mem:32;disk:1", &Role::any()).unwrap_or_default()
}

fn group(
    number: usize,
    tasks: Vec<TaskInfo>,
    container: Option<ContainerInfo>,
    framework_id: Option<FrameworkId>,
) -> Operation {
    let executor = ExecutorInfo {
        r#type: Some(executor_info::Type::Default.into()),
        executor_id: ExecutorId {
            value: format!("group-{number}"),
        },
        resources: executor_resources().to_proto(),
        container,
        framework_id,
        ..ExecutorInfo::default()
    };
    Operation {
        r#type: Some(operation::Type::LaunchGroup.into()),
        launch_group: Some(operation::LaunchGroup {
            executor,
            task_group: TaskGroupInfo { tasks },
        }),
        ..Operation::default()
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [master, folder] = &arguments[..] else {
        return Err("usage: workload MASTER FOLDER".into());
    };
    let info = FrameworkInfo {
        checkpoint: Some(true),
        name: "workload".to_owned(),
        failover_timeout: Some(3600.0),
        capabilities: vec![Capability {
            r#type: Some(capability::Type::PartitionAware.into()),
        }],
        ..FrameworkInfo::default()
    };
    let workload = Workload {
        folder: folder.into(),
        launched: 0,
        launches: std::env::var_os("MIXED").map(|_| 0),
        running: BTreeMap::new(),
        kinds: BTreeMap::new(),
        unreachable: Vec::new(),
    };
    run(master, info, workload)?;
    Ok(())
}
