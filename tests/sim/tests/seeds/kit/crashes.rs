//! Tests that frameworks complete their work although the master, the agents and the framework
//! crash at random times.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use actors::scheduler_driver::{SchedulerConfig, Transport};
use daemon::store::{MemoryStore, StoreError};
use frameworks::commands::Commands;
use frameworks::{Framework, Settings};
use messages::v1::FrameworkInfo;
use messages::v1::framework_info::{Capability, capability};
use model::Role;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use runtime::{Placement, World};
use zookeeper::detector::FixedDetector;

use super::cluster::{self, cluster};
use super::executor::{Observed, start};

const SEEDS: u64 = 30;
const COMMANDS: usize = 30;
const AGENTS: usize = 2;
/// Maximum time from the last crash until all commands are done.
const DONE_WITHIN: Duration = Duration::from_secs(20 * 60);

async fn run_framework(
    transport: Transport,
    store: MemoryStore,
    world: World,
    done: Arc<OnceLock<Commands>>,
) -> turmoil::Result {
    let node = cluster::node("framework", world).await?;
    let framework_info = FrameworkInfo {
        user: "sim".to_owned(),
        name: "mesos-run".to_owned(),
        failover_timeout: Some(3600.0),
        capabilities: vec![Capability {
            r#type: Some(capability::Type::PartitionAware.into()),
        }],
        ..FrameworkInfo::default()
    };
    let master = FixedDetector::at("master:5050")?;
    let settings = Settings {
        scheduler: SchedulerConfig {
            transport,
            ..SchedulerConfig::new(master, framework_info)
        },
        role: Role::any(),
        unreachable_timeout: Duration::from_secs(60),
        teardown: false,
    };
    let texts = (0..COMMANDS).map(|number| format!("command {number} takes {}", number % 7));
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

/// Runs a cluster with random crashes. Returns the number of completed runs by command.
fn run(seed: u64) -> BTreeMap<String, u32> {
    let mut rng = StdRng::seed_from_u64(seed);
    let (ends, store) = (Arc::<Mutex<Observed>>::default(), MemoryStore::default());
    let (mut sim, seeds) = {
        let ends = Arc::clone(&ends);
        let launch = move |launched| start(launched, Arc::clone(&ends));
        cluster(seed, AGENTS, Arc::new(launch))
    };
    let done = Arc::new(OnceLock::new());
    {
        let done = Arc::clone(&done);
        let transport = match seed % 2 {
            0 => Transport::default(),
            _ => Transport::Libprocess { login: None },
        };
        sim.host("framework", move || {
            let world = seeds.world();
            run_framework(transport.clone(), store.clone(), world, Arc::clone(&done))
        });
    }
    for _ in 0..rng.random_range(0..6) {
        let host = match rng.random_range(0..4) {
            0 => "master".to_owned(),
            1 => format!("agent-{}", rng.random_range(0..AGENTS)),
            _ => "framework".to_owned(),
        };
        advance(&mut sim, rng.random_range(0..12_000), &done);
        if done.get().is_none() {
            sim.crash(host.as_str());
            advance(&mut sim, rng.random_range(0..5_000), &done);
            sim.bounce(host.as_str());
        }
    }
    let last = sim.elapsed();
    while done.get().is_none() {
        assert!(
            sim.elapsed() < last + DONE_WITHIN,
            "seed {seed}: not done; came to their ends: {:?}",
            ends.lock().unwrap()
        );
        sim.step().unwrap();
    }
    let commands = done.get().unwrap();
    assert!(commands.succeeded(), "seed {seed}: {}", commands.table());
    drop(sim);
    let ends = &ends.lock().unwrap().ends;
    assert_eq!(ends.len(), COMMANDS, "seed {seed}: {ends:?}");
    ends.clone()
}

fn advance(sim: &mut turmoil::Sim<'_>, millis: u64, done: &OnceLock<Commands>) {
    let until = sim.elapsed() + Duration::from_millis(millis);
    while sim.elapsed() < until && done.get().is_none() {
        sim.step().unwrap();
    }
}

#[test]
fn all_commands_complete_despite_crashes() {
    for seed in 0..SEEDS {
        run(seed);
    }
}
