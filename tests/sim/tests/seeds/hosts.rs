//! The processes on the simulated hosts.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use client::detector::{Detector, FixedDetector, detector};
use containerizer::fake::FakeContainerizer;
use daemon::store::MemoryStore;
use master::registrar::RegistryCopy;
use runtime::{Limits, Node, Placement, World};
use simulator::parts::{EPOCH, Lives, Processes, load, node_config, place, run_agent_process};
use tokio::sync::mpsc;
use zookeeper::ZooKeeper;
use zookeeper::election::ZooKeeperDetector;
use zookeeper::model::Ensemble;

use crate::checkpoints::Disk;
use crate::events::Event;
use crate::executor;
use crate::faults;
use crate::framework::Framework;
use crate::ledger::Ledger;
use crate::observer::Observer;
use crate::operator::Orders;
use crate::plan::{AgentPlan, FrameworkPlan, MasterPlan, Speech};
use crate::scheduler::Site;
use crate::scheduler::images;
use crate::seams::{Seams, Tap};
use crate::storage::Storage;
use crate::timing::Timing;
use crate::visible::{Machine, Visible};
use crate::volumes::Volumes;
use crate::zookeeper::WatchedClient;

/// Time after which an agent that has ended is started again.
const SUPERVISOR_PAUSE: Duration = Duration::from_secs(1);

/// Data shared by all hosts.
#[derive(Clone)]
pub struct Scene {
    pub lives: Lives,
    pub observer: Observer,
    pub seams: Seams,
    pub visible: Visible,
    pub timing: Timing,
    pub processes: Processes,
    /// The ensemble that elects the leader, if there is one.
    pub zookeeper: Option<Ensemble>,
    /// Number of masters, if agents and frameworks ask them for the leader instead of ZooKeeper.
    pub listed_masters: Option<usize>,
    pub orders: Orders,
    /// The schedulers and their tasks, in a cluster that has them instead of frameworks.
    pub site: Option<Site>,
}

impl Scene {
    /// Creates a simulated environment for a process.
    pub fn world(&self, host: &str) -> World {
        self.world_of_life(self.lives.begin(), host)
    }

    /// Creates a simulated environment that intercepts the messages of a daemon.
    fn watched_world(&self, role: &'static str, host: &str) -> World {
        let life = self.lives.begin();
        self.world_of_life(life, host).filtered(Tap {
            role,
            host: host.to_owned(),
            life,
            observer: self.observer.clone(),
            seams: self.seams.clone(),
        })
    }

    fn world_of_life(&self, life: u64, host: &str) -> World {
        let now = turmoil::since_epoch().unwrap_or(EPOCH);
        World::simulated(life, now).with_clock_steps(self.timing.clock_steps(host))
    }

    /// Returns a client of the ensemble, if there is one. Its paths are below `root`.
    pub fn zookeeper(&self, host: &str, root: &'static str) -> Option<Arc<dyn ZooKeeper>> {
        let client = self.zookeeper.as_ref()?.client(host);
        let seams = self.seams.clone();
        Some(Arc::new(WatchedClient {
            client,
            root,
            seams,
        }))
    }

    /// Returns the detector with which a host finds the leading master.
    pub fn detector(&self, host: &str) -> Arc<dyn Detector> {
        if let Some(count) = self.listed_masters {
            let addresses = (0..count).map(|number| format!("{}:5050", faults::master(number)));
            let list = Vec::from_iter(addresses).join(",");
            return detector(&list.parse().expect("this is a list"));
        }
        match self.zookeeper(host, "") {
            Some(zookeeper) => Arc::new(ZooKeeperDetector::new(zookeeper)),
            None => Arc::new(FixedDetector::at("master-0:5050").expect("this is an address")),
        }
    }
}

/// The disks of a master.
#[derive(Clone)]
pub struct MasterDisk {
    /// The registry of a cluster without ZooKeeper.
    pub log: Storage,
    /// The copy of a registry in ZooKeeper.
    pub copy: MemoryStore,
}

/// Returns shorter timeouts than real daemons have, to shorten the simulation.
pub fn limits() -> Limits {
    Limits {
        peer_silence: Duration::from_secs(20),
        ..Limits::default()
    }
}

pub async fn run_master(
    number: usize,
    plan: MasterPlan,
    disk: MasterDisk,
    scene: Scene,
) -> turmoil::Result {
    let host = faults::master(number);
    scene.observer.note(Event::Started(host.clone()));
    let mut args = place(&host, 5050);
    args.extend([
        // Reserved disks are offered even when another role holds all CPUs and memory.
        "--min_allocatable_resources=cpus:0.01|mem:32|disk:1".to_owned(),
        "--allocator_recovery_timeout=20secs".to_owned(),
    ]);
    let flags = load(&master::PROGRAM, &args);
    let mut options = master::Options::read(&flags, |_| None)?;
    // Flags don't allow values as short as these, which cause more events per simulation.
    options.core.agent_ping_timeout = plan.ping_timeout;
    options.core.max_agent_ping_timeouts = plan.ping_timeouts;
    options.core.agent_reregister_timeout = plan.reregister_timeout;
    options.core.agent_restart_timeout = plan.restart_timeout;
    options.core.offer_timeout = plan.offer_timeout;
    options.core.idle_offer_timeout = plan.idle_offer_timeout;
    options.core.preemption = plan.preemption;
    options.core.team_shares = plan.team_shares;
    options.core.fair_share_timeout = plan.fair_share_timeout;
    options
        .core
        .weights
        .extend(plan.weight.map(|it| (model::Role::any(), it)));
    let surroundings = master::Surroundings {
        world: scene.watched_world("master", &host),
        shown: flags.shown(),
        limits: limits(),
    };
    let ports = match scene.zookeeper(&host, "") {
        Some(zookeeper) => {
            let copy = RegistryCopy::new(disk.copy, "/sim/registry_copy");
            master::Ports::shared(zookeeper, &"zk://zookeeper:2181/mesos".parse()?, copy)
        }
        None => master::Ports {
            log: Arc::new(disk.log),
            zookeeper: None,
            copier: None,
        },
    };
    let mut running = master::start(options, ports, surroundings).await?;
    let (_, never) = tokio::sync::oneshot::channel();
    let ended = std::mem::replace(&mut running.ended, never);
    scene.visible.set_master(number, Some(running));
    let why = ended.await.unwrap_or_default();
    scene.observer.note(Event::Ended(host, why));
    scene.visible.set_master(number, None);
    Ok(())
}

/// Runs the machine of an agent. When the agent's process is killed or ends, another one starts, and the
/// executors go on.
pub async fn run_agent(
    number: usize,
    mut plan: AgentPlan,
    checkpoints: Disk,
    volumes: Volumes,
    scene: Scene,
) -> turmoil::Result {
    let host = faults::agent(number);
    scene.observer.note(Event::Started(host.clone()));
    plan.mem -= scene.site.as_ref().map_or(0, |it| it.lost_memory(number));
    let executors = Node::offline(scene.world(&host));
    let (launches, mut launched) = mpsc::unbounded_channel();
    let containerizer =
        executor::containerizer(executors.clone(), scene.observer.clone(), launches)
            .with_images(Arc::new(images::Store::new(scene.observer.clone())));
    let machine = AgentMachine {
        number,
        boot_id: plan.has_boot_id.then(|| scene.lives.begin().to_string()),
        plan,
        checkpoints,
        volumes,
        containerizer,
        executors,
    };
    let mut is_running = scene.processes.watch(&host);
    loop {
        let start = |launch| match &scene.site {
            Some(site) => site.start_executor(number, launch, &machine.executors, &scene),
            None => executor::start(number, launch, &machine.executors, &scene),
        };
        let agent = machine.run_agent(&scene);
        run_agent_process(agent, &mut is_running, &mut launched, start).await?;
        scene.visible.set_agent(number, None);
        tokio::time::sleep(SUPERVISOR_PAUSE).await;
        let _ = is_running.wait_for(|is_running| *is_running).await;
        scene.observer.note(Event::Restarted(host.clone()));
    }
}

/// The parts of an agent's machine that outlive its process.
struct AgentMachine {
    number: usize,
    boot_id: Option<String>,
    plan: AgentPlan,
    checkpoints: Disk,
    volumes: Volumes,
    containerizer: FakeContainerizer,
    /// Node on which the executors run.
    executors: Node,
}

impl AgentMachine {
    async fn run_agent(&self, scene: &Scene) -> turmoil::Result {
        let host = faults::agent(self.number);
        let mut args = place(&host, 5051);
        args.extend([
            "--master=master-0:5050".to_owned(),
            "--launcher_dir=/sim".to_owned(),
            format!("--resources={}", self.plan.resources()),
            format!(
                "--executor_shutdown_grace_period={}ms",
                self.plan.shutdown_grace.as_millis()
            ),
        ]);
        args.extend(self.plan.zone.map(|it| format!("--attributes=zone:{it}")));
        let flags = load(&agent::PROGRAM, &args);
        let mut options = agent::Options::read(&flags, |_| None, &agent::Machine::default())?;
        options.core.command_executor = Ok(PathBuf::from("/sim/mesos-executor"));
        options.core.boot_id.clone_from(&self.boot_id);
        let site = scene
            .site
            .as_ref()
            .filter(|it| it.plan.has_networks() || it.plan.has_limits);
        if site.is_some() || scene.site.iter().any(|it| it.plan.has_images) {
            options.core.missing_abilities.clear();
        }
        let ports = agent::Ports {
            containerizer: Arc::new(self.containerizer.clone()),
            detector: scene.detector(&host),
            disk: Arc::new(self.volumes.clone()),
            checkpoints: Arc::new(self.checkpoints.clone()),
        };
        let surroundings = agent::Surroundings {
            world: scene.watched_world("agent", &host),
            limits: limits(),
        };
        let mut running = agent::start(options, ports, surroundings).await?;
        site.inspect(|it| it.start_agent_actors(self.number, &running.node, scene));
        let machine = Machine {
            node: running.node.clone(),
            containerizer: self.containerizer.clone(),
            executors: self.executors.clone(),
        };
        scene.visible.set_agent(self.number, Some(machine));
        let ended = running.ended().await;
        scene.observer.note(Event::Ended(host, ended.reason));
        Ok(())
    }
}

pub async fn run_framework(
    number: usize,
    plan: FrameworkPlan,
    ledger: Ledger,
    scene: Scene,
) -> turmoil::Result {
    let host = faults::framework(number);
    scene.observer.note(Event::Started(host.clone()));
    let node = match plan.speech {
        Speech::Protobuf | Speech::Json => Node::offline(scene.world(&host)),
        Speech::Libprocess => {
            let mut config = node_config(&host, scene.watched_world("framework", &host));
            config.limits = limits();
            Node::start(config).await?
        }
    };
    let master = scene.detector(&host);
    let framework = Framework::new(number, plan, master, ledger, scene.observer, scene.seams);
    node.spawn("framework", framework, Placement::Here)?;
    std::future::pending().await
}
