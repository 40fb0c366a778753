//! Runs a simulated master with agents. The tests provide the executors.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use actors::executor_driver::ExecutorEnvironment;
use containerizer::fake::{ContainerEvent, FakeContainerizer};
use daemon::flags::{Flags, Program};
use master::registrar::MemoryLog;
use model::ids::ContainerId;
use runtime::{Limits, Node, NodeConfig, World};
use turmoil::Sim;

use crate::cluster::EPOCH;
use crate::hosts;

/// A launched container. The test must start an executor on `node` with the container's ID as its
/// name, and report its exit to `fake`.
pub struct Launched {
    pub environment: ExecutorEnvironment,
    pub container: ContainerId,
    pub fake: FakeContainerizer,
    pub node: Node,
}

type Launch = Arc<dyn Fn(Launched) + Send + Sync>;

/// Creates a simulation with a master and agents with 2 CPUs each.
pub fn cluster(seed: u64, agents: usize, launch: Launch) -> (Sim<'static>, Seeds) {
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .epoch(SystemTime::UNIX_EPOCH + EPOCH)
        .tick_duration(Duration::from_millis(20))
        .simulation_duration(Duration::MAX)
        .tcp_capacity(1 << 12)
        .build();
    let seeds = Seeds(Arc::new(Mutex::new(seed << 32)));
    let log = MemoryLog::default();
    {
        let seeds = seeds.clone();
        sim.host("master", move || run_master(log.clone(), seeds.world()));
    }
    for number in 0..agents {
        let (seeds, launch) = (seeds.clone(), Arc::clone(&launch));
        sim.host(format!("agent-{number}"), move || {
            run_agent(number, seeds.clone(), Arc::clone(&launch))
        });
    }
    (sim, seeds)
}

/// Starts a node for frameworks or executors. It has a port, which libprocess needs.
pub async fn node(host: &str, world: World) -> Result<Node, runtime::NodeError> {
    let mut config = NodeConfig::new(([0, 0, 0, 0], 7000).into());
    config.advertise = Some((turmoil::lookup(host), 7000).into());
    config.world = world;
    Node::start(config).await
}

fn containerizer(node: Node, launch: Launch) -> FakeContainerizer {
    FakeContainerizer::observed(move |fake, event| match event {
        ContainerEvent::Launched(config) => {
            let variable = |name: &'static str| {
                let found = config.environment.iter().find(|(known, _)| known == name);
                found.map(|(_, value)| value.clone())
            };
            launch(Launched {
                environment: ExecutorEnvironment::read(variable).unwrap(),
                container: config.container_id.clone(),
                fake: fake.clone(),
                node: node.clone(),
            });
        }
        ContainerEvent::Destroyed(container) => {
            node.terminate(&node.pid(container.to_string().as_str()));
        }
        ContainerEvent::Updated(..) => {}
    })
}

/// Provides a different random seed for each life of each host.
#[derive(Clone)]
pub struct Seeds(Arc<Mutex<u64>>);

impl Seeds {
    pub fn world(&self) -> World {
        let mut next = self.0.lock().unwrap();
        *next = next.wrapping_add(1);
        World::simulated(*next, turmoil::since_epoch().unwrap_or(EPOCH))
    }
}

fn load(program: &Program, host: &str, port: u16, more: &[&str]) -> Flags {
    let mut args = hosts::place(host, port);
    args.extend(more.iter().map(|&flag| flag.to_owned()));
    hosts::load(program, &args)
}

async fn run_master(log: MemoryLog, world: World) -> turmoil::Result {
    let flags = load(&master::PROGRAM, "master", 5050, &[]);
    let surroundings = master::Surroundings {
        world,
        shown: flags.shown(),
        limits: Limits::default(),
    };
    let options = master::Options::read(&flags, |_| None)?;
    let ports = master::Ports {
        log: Arc::new(log),
        zookeeper: None,
        copier: None,
    };
    let mut running = master::start(options, ports, surroundings).await?;
    Err((&mut running.ended).await?.into())
}

async fn run_agent(number: usize, seeds: Seeds, launch: Launch) -> turmoil::Result {
    let host = format!("agent-{number}");
    let flags = load(
        &agent::PROGRAM,
        &host,
        5051,
        &[
            "--master=master:5050",
            "--launcher_dir=/sim",
            "--resources=cpus:2;mem:1024;disk:1000;ports:[]",
        ],
    );
    let mut options = agent::Options::read(&flags, |_| None, &agent::Machine::default())?;
    options.core.command_executor = Ok(PathBuf::from("/sim/mesos-executor"));
    let executors = node(&host, seeds.world()).await?;
    let ports = agent::Ports {
        containerizer: Arc::new(containerizer(executors, launch)),
        detector: zookeeper::detector::detector(&options.master),
        disk: Arc::new(agent::NoDisk),
        checkpoints: Arc::new(agent::MemoryCheckpoints::default()),
    };
    let surroundings = agent::Surroundings {
        world: seeds.world(),
        limits: Limits::default(),
    };
    let mut running = agent::start(options, ports, surroundings).await?;
    Err(running.ended().await.reason.into())
}
