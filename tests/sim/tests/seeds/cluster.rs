//! Runs a simulation: starts the cluster, injects faults, waits for it to recover and checks the
//! result.

use std::time::{Duration, SystemTime};

use daemon::store::MemoryStore;
use runtime::Node;
use simulator::parts::{EPOCH, Lives, Processes, panics};
use turmoil::Sim;
use zookeeper::model::Ensemble;

use crate::auditor::{Sight, drains, settled};
use crate::cases::Cases;
use crate::checkpoints::Disk;
use crate::faults::{self, Fault, Host, Injector, Kind};
use crate::hosts::{self, MasterDisk, Scene};
use crate::ledger::Ledger;
use crate::observer::{Hardships, Mode, Observer};
use crate::operator::{self, Orders};
use crate::plan::Plan;
use crate::scheduler::Site;
use crate::seams::Seams;
use crate::storage::Storage;
use crate::timing::Timing;
use crate::visible::{Leader, Machines, Visible};
use crate::volumes::Volumes;

/// Number of steps between checks whether the cluster is at rest.
const STEPS_BETWEEN_CHECKS: u32 = 5;
/// Maximum time from the last fault until a master leads, in addition to the session timeout.
const LEADS_WITHIN: Duration = Duration::from_secs(10);
/// Maximum time from the last fault until the cluster is at rest.
const SETTLES_WITHIN: Duration = Duration::from_secs(300);
/// Maximum time from then until all operations have ended. Agents repeat their updates with growing
/// pauses.
const CONVERGES_WITHIN: Duration = Duration::from_secs(200);
/// Maximum time from then until all resources are offered.
const OFFERS_WITHIN: Duration = Duration::from_secs(60);
/// Maximum time until frameworks know all offers. If an event was lost on a stream without other
/// events, the framework only notices it after missing five heartbeats of 15 seconds each.
const OFFERS_KNOWN_WITHIN: Duration = Duration::from_secs(120);

/// Result of a simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// Violated invariants.
    pub violations: Vec<String>,
    /// Hash of all events.
    pub hash: u64,
    /// Number of hashed lines.
    pub lines: u64,
    /// Simulated time.
    pub elapsed: Duration,
    /// Injected faults.
    pub hardships: Hardships,
    pub cases: Cases,
}

/// Runs a plan. If `tells` is set, prints all events.
pub fn run(plan: &Plan, seams: Seams, tells: bool) -> Outcome {
    let mut stage = Stage::new(plan, None, seams, tells);
    stage.play(plan);
    stage.outcome()
}

/// Creates the hosts: first the masters, then the agents, then the others.
fn make_hosts(
    plan: &Plan,
    sim: &mut Sim<'_>,
    scene: &Scene,
    ledgers: &[Ledger],
    checkpoints: &[Disk],
) -> Vec<Host> {
    let (mut hosts, seed) = (Vec::new(), plan.seed);
    let storage = plan.master.storage.clone();
    let log = Storage::new(storage, plan.seed, scene.observer.clone());
    for number in 0..plan.masters {
        let host = faults::master(number);
        hosts.push(host.clone());
        let (plan, scene) = (plan.master.clone(), scene.clone());
        let disk = MasterDisk {
            log: log.clone(),
            copy: MemoryStore::default(),
        };
        sim.host(host.clone(), move || {
            let master = hosts::run_master(number, plan.clone(), disk.clone(), scene.clone());
            scene.timing.clone().run(host.clone(), master)
        });
    }
    for (number, plan) in plan.agents.iter().enumerate() {
        let host = faults::agent(number);
        hosts.push(host.clone());
        let (plan, scene) = (plan.clone(), scene.clone());
        let checkpoints = checkpoints[number].clone();
        let volumes = Volumes::new(number, seed, &scene);
        sim.host(host.clone(), move || {
            let agent = hosts::run_agent(
                number,
                plan.clone(),
                checkpoints.clone(),
                volumes.clone(),
                scene.clone(),
            );
            scene.timing.clone().run(host.clone(), agent)
        });
    }
    for (number, (plan, ledger)) in plan.frameworks.iter().zip(ledgers).enumerate() {
        let host = faults::framework(number);
        hosts.push(host.clone());
        let (plan, ledger, scene) = (plan.clone(), ledger.clone(), scene.clone());
        sim.host(host.clone(), move || {
            let framework =
                hosts::run_framework(number, plan.clone(), ledger.clone(), scene.clone());
            scene.timing.clone().run(host.clone(), framework)
        });
    }
    if let Some(site) = &scene.site {
        hosts.extend(site.add_hosts(sim, scene));
    }
    let has_operator = |fault: &Fault| matches!(fault.kind, Kind::Gone(_));
    let late_faults = scene.site.iter().flat_map(|it| &it.plan.late_faults);
    if plan.faults.iter().chain(late_faults).any(has_operator) {
        let (masters, orders, observer) =
            (plan.masters, scene.orders.clone(), scene.observer.clone());
        sim.host("operator", move || {
            operator::run(masters, orders.clone(), observer.clone())
        });
    }
    if plan.has_teams {
        let (plan, scene) = (plan.clone(), scene.clone());
        sim.host("chores", move || {
            operator::chores::run(plan.clone(), scene.clone())
        });
    }
    let host = |name: String| Host {
        address: sim.lookup(name.as_str()),
        name,
    };
    hosts.into_iter().map(host).collect()
}

/// A running simulation.
pub struct Stage<'a> {
    sim: Sim<'a>,
    faults: Injector,
    pub observer: Observer,
    site: Option<Site>,
    visible: Visible,
    timing: Timing,
    orders: Orders,
    ledgers: Vec<Ledger>,
    checkpoints: Vec<Disk>,
    masters: usize,
    /// Time after which ZooKeeper ends a silent session.
    session_timeout: Duration,
    /// Whether the leading master can't receive messages from each agent.
    away: Vec<bool>,
    /// Nodes of the running daemons.
    nodes: Vec<(String, Node)>,
}

impl Stage<'_> {
    /// Creates the cluster of a plan. With a `site`, it has schedulers and their operator.
    pub fn new(plan: &Plan, site: Option<Site>, seams: Seams, tells: bool) -> Self {
        panics::watch();
        let visible = Visible::new(plan.masters, plan.agents.len());
        let timing = Timing::default();
        let settings = plan.zookeeper.clone().unwrap_or_default();
        let session_timeout = settings.session_timeout;
        let clock = || turmoil::sim_elapsed().unwrap_or_default();
        let zookeeper = Ensemble::with_clock(settings, plan.seed, clock);
        let observer = Observer::new(plan, zookeeper.clone(), tells);
        let ledgers: Vec<_> = plan
            .frameworks
            .iter()
            .map(|plan| Ledger::new(plan.jobs.len()))
            .collect();
        let mut sim = turmoil::Builder::new()
            .rng_seed(plan.seed)
            .epoch(SystemTime::UNIX_EPOCH + EPOCH)
            .tick_duration(plan.tick)
            .simulation_duration(Duration::MAX)
            .max_message_latency(plan.latency)
            .tcp_capacity(1 << 12)
            .enable_random_order()
            .build();
        let orders = Orders::default();
        let processes = Processes::default();
        let scene = Scene {
            lives: Lives::new(plan.seed),
            observer: observer.clone(),
            seams,
            visible: visible.clone(),
            timing: timing.clone(),
            processes: processes.clone(),
            zookeeper: plan.zookeeper.is_some().then(|| zookeeper.clone()),
            listed_masters: (plan.masters > 1 && plan.seed % 4 >= 2).then_some(plan.masters),
            orders: orders.clone(),
            site: site.clone(),
        };
        let disk = |number| Disk::new(number as u64, scene.seams.clone());
        let checkpoints: Vec<_> = (0..plan.agents.len()).map(disk).collect();
        let hosts = make_hosts(plan, &mut sim, &scene, &ledgers, &checkpoints);
        let faults = Injector::new(
            plan.faults.clone(),
            hosts,
            plan.latency,
            timing.clone(),
            processes,
            zookeeper,
            observer.clone(),
        );
        Self {
            faults,
            sim,
            observer,
            site,
            visible,
            timing,
            orders,
            ledgers,
            checkpoints,
            masters: plan.masters,
            session_timeout,
            away: vec![false; plan.agents.len()],
            nodes: Vec::new(),
        }
    }

    pub fn outcome(&self) -> Outcome {
        let (hash, lines) = self.observer.trace();
        Outcome {
            violations: self.observer.violations(),
            hash,
            lines,
            elapsed: self.sim.elapsed(),
            hardships: self.observer.hardships(),
            cases: self.observer.cases(),
        }
    }

    /// Runs until the last of these faults is over, and heals the cluster. Their times count from now.
    pub fn run_faults(&mut self, faults: &[Fault]) {
        let now = self.sim.elapsed();
        let end = faults.iter().map(|it| it.at + it.lasts).max();
        self.faults.schedule(faults, now);
        self.run_until(now + end.unwrap_or_default());
        self.step();
        self.heal();
    }

    /// Ends all faults.
    pub fn heal(&mut self) {
        self.faults.heal(&mut self.sim);
    }

    /// Runs the simulation until a time, or until an invariant is violated.
    pub fn run_until(&mut self, time: Duration) {
        while self.sim.elapsed() < time && !self.is_broken() {
            self.step();
        }
    }

    fn play(&mut self, plan: &Plan) {
        self.run_until(plan.quiet_from);
        if self.is_broken() {
            return;
        }
        self.heal();
        // A few lost requests in a row rightly cost a master its lease.
        self.faults.zookeeper.stop_losing();
        self.observer.set_mode(match plan.has_teams {
            true => Mode::Restoring,
            false => Mode::Settling,
        });
        let limit = self.session_timeout + LEADS_WITHIN;
        let leaderless = |sight: &Sight<'_>, _: &Observer| {
            let is_missing = sight.snapshot.is_none();
            is_missing.then(|| "there is no leading master".to_owned())
        };
        if let Some(why) = self.wait(limit, leaderless) {
            return self.observer.complain("leader", why);
        }
        let agents = self.away.len();
        if plan.has_teams {
            let unfinished =
                self.wait(SETTLES_WITHIN, |sight, _| drains::unfinished(sight, agents));
            if let Some(why) = unfinished {
                return self.observer.complain("drains", why);
            }
            self.observer.set_mode(Mode::Settling);
        }
        let unsettled = self.wait(SETTLES_WITHIN, |sight, observer| {
            settled::unsettled(sight, agents).or_else(|| observer.unsettled())
        });
        if let Some(why) = unsettled {
            return self.observer.complain("settled", why);
        }
        let unconverged = self.wait(CONVERGES_WITHIN, |sight, observer| {
            observer.unconverged(sight)
        });
        if let Some((invariant, why)) = unconverged {
            return self.observer.complain(invariant, why);
        }
        self.observer.set_mode(Mode::Probing);
        if let Some(why) = self.wait(OFFERS_WITHIN, |sight, _| settled::withheld(sight)) {
            return self.observer.complain("settled", why);
        }
        let differs = self.wait(OFFERS_KNOWN_WITHIN, |sight, observer| {
            observer.disagreement(sight)
        });
        if let Some(why) = differs {
            self.observer.complain("offers", why);
        }
    }

    fn is_broken(&self) -> bool {
        !self.observer.violations().is_empty()
    }

    /// Runs the simulation until `in_the_way` returns `None`. Returns the last reason if that takes
    /// longer than `within`.
    pub fn wait<Why>(
        &mut self,
        within: Duration,
        in_the_way: impl Fn(&Sight<'_>, &Observer) -> Option<Why>,
    ) -> Option<Why> {
        if self.is_broken() {
            return None;
        }
        let until = self.sim.elapsed() + within;
        loop {
            for _ in 0..STEPS_BETWEEN_CHECKS {
                self.step();
                if self.is_broken() {
                    return None;
                }
            }
            let why = self.with_sight(|sight, observer| in_the_way(sight, observer))?;
            if self.sim.elapsed() >= until {
                return Some(why);
            }
        }
    }

    fn step(&mut self) {
        let machines = Machines {
            visible: &self.visible,
            observer: &self.observer,
            orders: &self.orders,
            site: self.site.as_ref(),
        };
        self.faults.act(&mut self.sim, &machines);
        let (hosts, sim) = (self.faults.hosts(), &mut self.sim);
        self.visible.retain(|index| hosts[index].is_running(sim));
        if let Err(error) = self.sim.step() {
            self.observer.complain("hosts", error.to_string());
        }
        self.observer.advance(self.sim.elapsed());
        if let Some(site) = &self.site {
            site.look(self.faults.is_disturbing(), &self.observer);
        }
        self.with_sight(|sight, observer| observer.look(sight));
    }

    fn with_sight<T>(&mut self, see: impl FnOnce(&Sight<'_>, &Observer) -> T) -> T {
        if let Some(nodes) = self.visible.changed_nodes() {
            self.nodes = nodes;
        }
        let leader = self.visible.leader();
        let is_paused = |leader: &Leader| self.timing.is_paused(&faults::master(leader.number));
        let leader = leader.filter(|leader| !is_paused(leader));
        if let Some(leader) = &leader {
            let agents = &self.faults.hosts()[self.masters..];
            for (agent, is_away) in agents.iter().zip(&mut self.away) {
                let master = faults::master(leader.number);
                *is_away = !self.faults.hears(&mut self.sim, &master, agent);
            }
        }
        let sight = Sight {
            snapshot: leader.as_ref().map(|leader| &leader.snapshot),
            nodes: &self.nodes,
            ledgers: &self.ledgers,
            away: &self.away,
            checkpoints: &self.checkpoints,
            containers: &|| self.visible.containers(),
        };
        see(&sight, &self.observer)
    }
}
