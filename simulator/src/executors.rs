//! Starts an actor for each container that an agent launches.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::rc::Rc;

use actors::connection::ContentType;
use actors::executor_driver::{ExecutorActor, ExecutorDriver};
use runtime::{Node, Placement};

use crate::cluster::Cluster;
use crate::commands::{CommandExecutor, Commands};
use crate::daemons::LAUNCHER_DIR;
use crate::journal::Journal;
use crate::parts::Launch;

/// Spawns an executor under a name, and returns its node.
type Spawn = Box<dyn Fn(ExecutorDriver, &ExecutorNodes, &str) -> Node>;

/// The nodes of a machine's executors. As in production, only one that speaks libprocess has a port.
pub(crate) struct ExecutorNodes {
    pub(crate) without_port: Node,
    pub(crate) with_port: Node,
}

impl Cluster {
    /// Runs the actor that `create` returns in place of each executor whose ID starts with `id`. Its container
    /// exits when it stops.
    pub fn executor<A: ExecutorActor>(
        &mut self,
        id: &str,
        create: impl Fn(ExecutorDriver) -> A + 'static,
    ) {
        let spawn: Spawn = Box::new(move |driver, nodes, name| spawn(nodes, name, create(driver)));
        self.executors
            .custom
            .borrow_mut()
            .insert(id.to_owned(), spawn);
    }
}

/// The executors that the agents can run. Clones share them.
#[derive(Clone)]
pub(crate) struct Executors {
    pub(crate) commands: Commands,
    /// The framework's own executors, by the start of their IDs.
    custom: Rc<RefCell<BTreeMap<String, Spawn>>>,
    pub(crate) journal: Journal,
}

impl Executors {
    pub(crate) fn new(commands: Commands, journal: Journal) -> Self {
        Self {
            commands,
            custom: Rc::default(),
            journal,
        }
    }

    /// Starts the executor of a container, on the agent with this number.
    pub(crate) fn start(&self, launch: Launch, agent: usize, nodes: &ExecutorNodes) {
        let Some(environment) = launch.environment() else {
            return;
        };
        let driver = ExecutorDriver::new(&environment, ContentType::Protobuf);
        let Launch { config, fake } = launch;
        let (id, name) = (
            environment.executor_id.as_str(),
            config.container_id.to_string(),
        );
        let node = if config.command.value().starts_with(LAUNCHER_DIR) {
            let is_shared = config.command.arguments.iter().any(|it| it == "--shared");
            let executor = CommandExecutor::new(driver, self.commands.clone(), agent, is_shared);
            spawn(nodes, &name, executor)
        } else {
            let custom = self.custom.borrow();
            // In reverse order, the longest match comes first.
            let Some((_, spawn)) = custom.iter().rfind(|(start, _)| id.starts_with(*start)) else {
                panic!("can't run the executor '{id}': add it with Cluster::executor");
            };
            self.journal
                .note(format_args!("executor {id} starts on agent {agent}"));
            spawn(driver.delivering_last_updates(), nodes, &name)
        };
        tokio::task::spawn_local(async move {
            let executor = node.pid(name.as_str());
            tokio::select! {
                biased;
                _ = containerizer::Containerizer::wait(&fake, &config.container_id) => node.terminate(&executor),
                () = node.wait(&executor) => {
                    fake.exit(&config.container_id, ExitStatus::default());
                }
            }
        });
    }
}

fn spawn(nodes: &ExecutorNodes, name: &str, mut executor: impl ExecutorActor) -> Node {
    let node = if executor.driver().needs_port() {
        &nodes.with_port
    } else {
        &nodes.without_port
    };
    if let Err(error) = node.spawn(name, executor, Placement::Here) {
        panic!("{error}");
    }
    node.clone()
}
