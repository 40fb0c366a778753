//! Tests that frameworks complete their work although the master, the agents and the framework
//! crash at random times.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use actors::scheduler_driver::{SchedulerConfig, Transport};
use daemon::store::{MemoryStore, StoreError};
use messages::v1::framework_info::{Capability, capability};
use messages::v1::{FrameworkInfo, TaskInfo, TaskState};
use model::Role;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use run::commands::Commands;
use run::{Framework, Settings};
use runtime::{Node, Placement};
use simulator::{Cluster, Fault, MASTER, Outcome, simulate};
use zookeeper::detector::FixedDetector;

const SEEDS: u64 = 30;
const COMMANDS: usize = 30;
const AGENTS: usize = 2;
/// Maximum time from the last crash until all commands are done.
const DONE_WITHIN: Duration = Duration::from_secs(20 * 60);

async fn run_framework(
    transport: Transport,
    store: MemoryStore,
    node: Node,
    done: &OnceCell<Commands>,
) -> turmoil::Result {
    let framework_info = FrameworkInfo {
        user: "sim".to_owned(),
        name: "mesos-run".to_owned(),
        failover_timeout: Some(3600.0),
        checkpoint: Some(true),
        capabilities: vec![Capability {
            r#type: Some(capability::Type::PartitionAware.into()),
        }],
        ..FrameworkInfo::default()
    };
    let master = FixedDetector::at(MASTER)?;
    let settings = Settings {
        scheduler: SchedulerConfig {
            transport,
            ..SchedulerConfig::new(master, framework_info)
        },
        role: Role::any(),
        unreachable_timeout: Duration::from_secs(60),
        teardown: false,
    };
    let texts = (0..COMMANDS).map(|number| format!("command {number} takes {}", 1 + number % 6));
    let (framework, over) =
        Framework::new::<StoreError>(settings, store, |plan: &mut Commands| {
            plan.set(
                texts.collect(),
                "cpus:0.5;mem:64".to_owned().try_into().unwrap(),
                1,
            )
            .expect("these are the commands of the state");
            Ok(())
        })?;
    node.spawn("framework", framework, Placement::Here)?;
    let state = over.await??;
    done.set(state.plan).ok();
    Ok(())
}

fn command_of(task: &TaskInfo) -> String {
    task.command.as_ref().unwrap().value().to_owned()
}

/// Starts a batch in which each command has one attempt. The cell gets its result.
fn start_batch(cluster: &mut Cluster) -> Rc<OnceCell<Commands>> {
    cluster.add_agents(AGENTS, "cpus:2;mem:1024");
    // The last word of a command is its duration in seconds.
    cluster.commands(|task| {
        let seconds = command_of(task).rsplit(' ').next().unwrap().parse();
        Outcome::Finishes(Duration::from_secs(seconds.unwrap()))
    });
    let transport = match cluster.seed() % 2 {
        0 => Transport::default(),
        _ => Transport::Libprocess { login: None },
    };
    let (store, done) = (MemoryStore::default(), Rc::new(OnceCell::new()));
    let result = Rc::clone(&done);
    cluster.spawn(async move |node| {
        run_framework(transport.clone(), store.clone(), node, &result).await
    });
    done
}

/// Crashes the master, the framework, and agents in the given way.
fn crash_at_random(cluster: &mut Cluster, agent_fault: fn(usize) -> Fault) {
    let mut rng = StdRng::seed_from_u64(cluster.seed());
    for _ in 0..rng.random_range(0..6) {
        let fault = match rng.random_range(0..4) {
            0 => Fault::RestartMaster,
            1 => agent_fault(rng.random_range(0..AGENTS)),
            _ => Fault::RestartFramework,
        };
        let outage = Duration::from_millis(rng.random_range(0..5_000));
        cluster.advance(Duration::from_millis(rng.random_range(0..12_000)));
        cluster.inject(fault, outage);
        cluster.advance(outage);
    }
}

fn assert_all_finish(cluster: &mut Cluster, done: &OnceCell<Commands>) {
    cluster.set_time_limit(DONE_WITHIN);
    cluster.wait_until("all commands", |_| done.get().is_some());
    let commands = done.get().unwrap();
    assert!(commands.succeeded(), "{}", commands.table());
    let mut tasks = cluster.tasks();
    tasks.retain(|task| task.state == TaskState::TaskFinished);
    let finished = BTreeSet::from_iter(tasks.iter().map(|task| command_of(&task.info)));
    assert_eq!(finished.len(), COMMANDS, "{finished:?}");
}

#[test]
fn all_commands_complete_despite_crashes() {
    simulate(0..SEEDS, |cluster| {
        let done = start_batch(cluster);
        let tasks_survive = cluster.seed() % 4 < 2;
        match tasks_survive {
            true => crash_at_random(cluster, Fault::RestartAgent),
            false => crash_at_random(cluster, Fault::ReplaceAgent),
        }
        assert_all_finish(cluster, &done);
        if tasks_survive {
            assert_eq!(cluster.tasks().len(), COMMANDS, "a command ran twice");
        }
    });
}

// Seed 48 with rivals.
#[test]
fn a_machine_that_reboots_after_it_was_unreachable_fails_no_command() {
    simulate(0..2, |cluster| {
        let done = start_batch(cluster);
        cluster.advance(Duration::from_secs(5));
        cluster.inject(Fault::RebootAgent(0), Duration::from_secs(110));
        assert_all_finish(cluster, &done);
    });
}

#[test]
fn an_agent_whose_containers_die_is_avoided_and_fails_no_command() {
    simulate(0..2, |cluster| {
        let done = start_batch(cluster);
        cluster.add_agents(1, "cpus:2;mem:1024");
        while done.get().is_none() && cluster.now() < DONE_WITHIN {
            cluster.inject(Fault::KillContainer(AGENTS), Duration::ZERO);
            cluster.advance(Duration::from_millis(100));
        }
        assert_all_finish(cluster, &done);
        let tasks = cluster.tasks();
        let wasted = tasks.iter().filter(|task| task.agent == AGENTS).count();
        // Four fit at first. Then it gets one after each pause.
        assert!((1..=10).contains(&wasted), "{wasted}");
    });
}
