//! Simulates an agent's actor for private networks. Lists change and containers come and go, while the machine's
//! programs fail or hang, and the agent crashes.
//!
//! - A network has one call at a time, and its router never returns to an older list.
//! - A report without a failure means that the list is stored and in effect.
//! - Only a listed container joins.
//! - After the faults, each container has the names of the latest lists, and the last one takes its routers along.

mod machine;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::time::Duration;

use agent_network::{Applicant, Handle, Member, NetworkId};
use extensions::networks::{ACTOR, GroupName, List, Report, Subnet, Update};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use runtime::{Actor, Context, Declaration, Node, Pid, Placement, World};
use serde_json::json;
use simulator::parts::{EPOCH, Lives, node_config};
use tokio::task::spawn_local;
use tokio::time::sleep;

use self::machine::Machine;
use crate::plan::millis;
use crate::variable;

/// Default number of seeds. With `SIM_SEEDS`, a tenth of that runs.
const SEEDS: u64 = 20;

const HOST: &str = "agent";
const FRAMEWORK: &str = "scheduler";

/// The containers of `shop` are guests of `front`.
const GROUPS: [&str; 2] = ["shop", "front"];

/// The containers that lists name. One more asks to join.
const CONTAINERS: usize = 4;

/// Time for a hanging call, and for some rounds of repairs.
const SETTLE_TIME: Duration = Duration::from_secs(40);

/// The orders of a seed.
#[derive(Default)]
struct Script {
    /// The generation of each group's latest list.
    generations: [AtomicU16; 2],
    /// Whether containers should run.
    is_wanted: AtomicBool,
}

/// Sends one update after the other, and judges the reports.
struct Scheduler {
    machine: Machine,
    script: Arc<Script>,
    /// The lists in the update that has no report yet.
    sent: BTreeMap<GroupName, Option<List>>,
}

fn network(group: &str) -> NetworkId {
    NetworkId {
        framework: FRAMEWORK.into(),
        group: group.parse().unwrap(),
    }
}

/// Returns a list whose one service has the generation in its name.
fn list(group: &str, generation: u16) -> List {
    let members = (0..CONTAINERS).map(|it| (format!("c{it}"), format!("10.232.1.{it}")));
    let list = json!({
        "subnet": Subnet::DEFAULT, "port": generation,
        "services": {format!("{group}-{generation}"): {"address": "10.232.0.2", "instances": []}},
        "machines": {"10.0.0.1": {"members": BTreeMap::from_iter(members)}},
    });
    serde_json::from_value(list).unwrap()
}

impl Scheduler {
    fn send(&mut self, based_on: u64, context: &mut Context<'_, Self>) {
        let update = Update {
            id: 0,
            framework: FRAMEWORK.into(),
            subnet: Subnet::DEFAULT,
            based_on,
            changes: self.sent.clone(),
            wants_lists: true,
        };
        context.send(&context.node().pid(ACTOR), update);
    }

    fn judge(&mut self, _: &Pid, report: Report, context: &mut Context<'_, Self>) {
        let (machine, sent) = (self.machine.clone(), std::mem::take(&mut self.sent));
        let kernel = &mut *machine.kernel();
        for (group, list) in sent.into_iter().filter(|_| report.is_accepted) {
            let (id, generation) = (network(group.as_str()), list.as_ref().map(|it| it.port));
            let is_routed = kernel.routers.get(&id).is_none_or(|it| {
                Some(it.generation) == generation || it.links.is_subset(&kernel.leaving)
            });
            if report.groups[&group].failure.is_none()
                && !(is_routed && kernel.stored.get(&id) == list.as_ref())
            {
                (kernel.violations).push(format!(
                    "the list of {group} was reported, and is not in effect"
                ));
            }
        }
        for (group, latest) in GROUPS.into_iter().zip(&self.script.generations) {
            let is_changed = kernel.has_faults && kernel.rng.random_bool(0.4);
            let generation =
                latest.fetch_add(is_changed.into(), Ordering::Relaxed) + u16::from(is_changed);
            let (group, list) = (network(group).group, Some(list(group, generation + 1)));
            if report.groups.get(&group).is_none_or(|it| it.list != list) {
                self.sent.insert(group, list);
            }
        }
        let pause = millis(&mut kernel.rng, 0, 3_000);
        context.after(pause, move |actor, context| {
            actor.send(report.version, context)
        });
    }
}

impl Actor for Scheduler {
    const KIND: &'static str = FRAMEWORK;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("The agent's report.", Self::judge);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.send(0, context);
    }
}

/// Runs one container after the other under the same ID. A new agent ends the one that it finds.
async fn run_containers(number: usize, networks: Handle, machine: Machine, script: Arc<Script>) {
    let applicant = Applicant {
        container: format!("c{number}").as_str().into(),
        framework: FRAMEWORK.into(),
        executor: format!("c{number}").as_str().into(),
        group: network(GROUPS[number % 2]).group,
        further: Vec::from_iter(number.is_multiple_of(2).then(|| network("front").group)),
        hostname: "host".to_owned(),
        own_names: Vec::new(),
    };
    let is_wanted = || script.is_wanted.load(Ordering::Relaxed);
    let pause = || {
        let time = millis(&mut machine.kernel().rng, 100, 5_000);
        sleep(time)
    };
    loop {
        let present = machine.kernel().members.get(&applicant.container).cloned();
        if let Some(member) = present {
            machine.kernel().leaving.insert(member.container.clone());
            if networks.leave(&member).await.is_ok() {
                let kernel = &mut *machine.kernel();
                kernel.members.remove(&member.container);
                kernel.names.remove(&member.container);
                kernel.leaving.remove(&member.container);
            }
        } else if is_wanted()
            && let Ok((member, _)) = networks.admit(applicant.clone()).await
            && join(&member, &networks, &machine).await.is_ok()
        {
            if number >= CONTAINERS {
                (machine.kernel().violations).push("a stranger has joined".to_owned());
            }
            while is_wanted() && !machine.kernel().has_faults {
                pause().await;
            }
        }
        pause().await;
    }
}

async fn join(member: &Member, networks: &Handle, machine: &Machine) -> Result<(), String> {
    (machine.kernel().members).insert(member.container.clone(), member.clone());
    networks.link(member).await?;
    networks.name(member).await
}

async fn run_agent(machine: Machine, script: Arc<Script>, life: u64) -> turmoil::Result {
    let node = Node::start(node_config(HOST, World::simulated(life, EPOCH))).await?;
    let networks =
        agent_network::start(Arc::new(machine.clone()), &node).map_err(|it| it.to_string())?;
    for number in 0..=CONTAINERS {
        spawn_local(run_containers(
            number,
            networks.clone(),
            machine.clone(),
            Arc::clone(&script),
        ));
    }
    let sent = BTreeMap::new();
    node.spawn(
        FRAMEWORK,
        Scheduler {
            machine,
            script,
            sent,
        },
        Placement::Here,
    )?;
    std::future::pending().await
}

/// Returns the promises that a seed breaks.
fn simulate(seed: u64, ignores_lists: bool) -> Vec<String> {
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .tick_duration(Duration::from_millis(20))
        .simulation_duration(Duration::MAX)
        .build();
    let (machine, script) = (
        Machine::new(StdRng::seed_from_u64(seed), ignores_lists),
        Arc::<Script>::default(),
    );
    let (own, orders, lives) = (machine.clone(), Arc::clone(&script), Lives::new(seed));
    sim.host(HOST, move || {
        run_agent(own.clone(), Arc::clone(&orders), lives.begin())
    });
    let pass = |sim: &mut turmoil::Sim<'_>, time| {
        let end = sim.elapsed() + time;
        while sim.elapsed() < end {
            sim.step().unwrap();
        }
    };
    script.is_wanted.store(true, Ordering::Relaxed);
    let rng = &mut StdRng::seed_from_u64(!seed);
    for _ in 0..3 {
        pass(&mut sim, millis(rng, 0, 30_000));
        sim.bounce(HOST);
    }
    pass(&mut sim, millis(rng, 0, 30_000));
    machine.kernel().has_faults = false;
    pass(&mut sim, SETTLE_TIME);
    let mut broken = outdated(&machine, &script);
    script.is_wanted.store(false, Ordering::Relaxed);
    pass(&mut sim, SETTLE_TIME);
    let kernel = &mut *machine.kernel();
    broken.extend(
        kernel
            .routers
            .keys()
            .map(|it| format!("the router of {} is left", it.group)),
    );
    broken.append(&mut kernel.violations);
    broken
}

/// Returns what lacks the latest lists.
fn outdated(machine: &Machine, script: &Script) -> Vec<String> {
    let (kernel, mut broken) = (machine.kernel(), Vec::new());
    if kernel.members.len() != CONTAINERS {
        broken.push(format!("{} containers have joined", kernel.members.len()));
    }
    for (group, latest) in GROUPS.into_iter().zip(&script.generations) {
        let (id, generation) = (network(group), latest.load(Ordering::Relaxed) + 1);
        let name = format!("{group}-{generation}");
        for member in kernel
            .members
            .values()
            .filter(|it| it.links().any(|it| *it.0 == id))
        {
            let (router, names) = (kernel.routers.get(&id), kernel.names.get(&member.container));
            if !router.is_some_and(|it| {
                it.generation == generation && it.links.contains(&member.container)
            }) || !names.is_some_and(|it| it.hosts.iter().any(|it| it.1 == name))
            {
                broken.push(format!("{} doesn't reach {name}", member.container));
            }
        }
    }
    broken
}

#[test]
fn seeds() {
    let first = variable("SIM_FIRST").unwrap_or(0);
    for seed in first..first + variable("SIM_SEEDS").map_or(SEEDS, |it| it.div_ceil(10)) {
        let command = format!("SIM_FIRST={seed} SIM_SEEDS=1 cargo sim -- networks_of_agent::seeds");
        assert_eq!(
            simulate(seed, false),
            [""; 0],
            "seed {seed}: a list is not in effect\n    {command}"
        );
    }
}

#[test]
fn planted_bugs_are_found() {
    assert!(
        simulate(0, true)
            .iter()
            .any(|it| it.contains("is not in effect"))
    );
}
