//! The hosts of the master and the agents.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use agent::MemoryCheckpoints;
use client::detector::detector;
use containerizer::fake::FakeContainerizer;
use master::registrar::MemoryLog;
use runtime::{Limits, Node};
use tokio::sync::{mpsc, watch};

use crate::executors::{ExecutorNodes, Executors};
use crate::journal::Journal;
use crate::parts::{self, Lives, load, node_config, place};
use crate::tasks::TaskWatch;

/// The address of the simulated master.
pub const MASTER: &str = "master:5050";
pub(crate) const MASTER_HOST: &str = "master";
/// The agents' `--launcher_dir`. A command in it is a built-in executor, which an actor stands in for.
pub(crate) const LAUNCHER_DIR: &str = "/simulator";
/// Time after which an agent that has ended is started again.
const SUPERVISOR_PAUSE: Duration = Duration::from_secs(1);

pub(crate) async fn run_master(
    registry: MemoryLog,
    lives: Lives,
    journal: Journal,
) -> turmoil::Result {
    let flags = load(&master::PROGRAM, &place(MASTER_HOST, 5050));
    let surroundings = master::Surroundings {
        world: lives.world().filtered(TaskWatch(journal)),
        shown: flags.shown(),
        limits: Limits::default(),
    };
    let options = master::Options::read(&flags, |_| None)?;
    let ports = master::Ports {
        log: Arc::new(registry),
        zookeeper: None,
        copier: None,
    };
    let mut running = master::start(options, ports, surroundings).await?;
    Err(format!("the master has ended: {}", (&mut running.ended).await?).into())
}

/// The machine of an agent. Clones share it.
#[derive(Clone)]
pub(crate) struct AgentMachine {
    pub(crate) host: String,
    /// The disk, which outlives a reboot.
    pub(crate) checkpoints: Rc<RefCell<MemoryCheckpoints>>,
    /// The containers since the last reboot.
    pub(crate) containers: Rc<RefCell<FakeContainerizer>>,
    number: usize,
    flags: Vec<String>,
}

impl AgentMachine {
    pub(crate) fn new(number: usize, flags: &[&str]) -> Self {
        Self {
            host: format!("agent-{number}"),
            checkpoints: Rc::default(),
            containers: Rc::default(),
            number,
            flags: flags.iter().map(|&flag| flag.to_owned()).collect(),
        }
    }

    /// Boots the machine. When the agent's process is killed or ends, another one starts, and the executors go on.
    pub(crate) async fn run(
        self,
        mut is_running: watch::Receiver<bool>,
        lives: Lives,
        executors: Executors,
    ) -> turmoil::Result {
        let boot_id = lives.begin().to_string();
        let nodes = ExecutorNodes {
            without_port: Node::offline(lives.world()),
            with_port: Node::start(node_config(&self.host, lives.world())).await?,
        };
        let (sender, mut launches) = mpsc::unbounded_channel();
        self.containers.replace(parts::containerizer(
            nodes.without_port.clone(),
            sender,
            |_| {},
        ));
        loop {
            let agent = self.run_agent(&boot_id, &lives, executors.journal.clone());
            let start = |launch| executors.start(launch, self.number, &nodes);
            parts::run_agent_process(agent, &mut is_running, &mut launches, start).await?;
            tokio::time::sleep(SUPERVISOR_PAUSE).await;
            let _ = is_running.wait_for(|is_running| *is_running).await;
        }
    }

    async fn run_agent(&self, boot_id: &str, lives: &Lives, journal: Journal) -> turmoil::Result {
        let mut args = place(&self.host, 5051);
        args.extend([
            format!("--master={MASTER}"),
            format!("--launcher_dir={LAUNCHER_DIR}"),
        ]);
        args.extend(self.flags.iter().cloned());
        let flags = load(&agent::PROGRAM, &args);
        let mut options = agent::Options::read(&flags, |_| None, &agent::Machine::default())?;
        options.core.command_executor = Ok(PathBuf::from(LAUNCHER_DIR).join("mesos-executor"));
        options.core.boot_id = Some(boot_id.to_owned());
        // Containers have no processes, so they can have any image.
        options.core.missing_abilities.clear();
        let ports = agent::Ports {
            containerizer: Arc::new(self.containers.borrow().clone()),
            detector: detector(&options.master),
            disk: Arc::new(agent::NoDisk),
            checkpoints: Arc::new(self.checkpoints.borrow().clone()),
        };
        let surroundings = agent::Surroundings {
            world: lives.world().filtered(TaskWatch(journal)),
            limits: Limits::default(),
        };
        let mut running = agent::start(options, ports, surroundings).await?;
        running.ended().await;
        Ok(())
    }
}
