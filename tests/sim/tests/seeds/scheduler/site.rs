//! State that the hosts of a cluster with schedulers share: the running schedulers, and the ailments of
//! machines and tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agent_network::NetworkId;
use extensions::networks::List;
use model::ids::TaskId;
use runtime::Node;
use scheduler_core::backend::Backend;
use scheduler_core::state::{Outcome, State};
use scheduler_core::{Name, Version};
use simulator::parts::Launch;
use tokio::sync::Notify;
use turmoil::Sim;

use super::facts::Fact;
use super::plan::Plan;
use super::stops::program_of;
use super::store::Disk;
use super::workloads::Program;
use super::{executor, host, operator, rivals, router, storage};
use crate::events::Event;
use crate::faults::{self, Kind};
use crate::hosts::Scene;
use crate::observer::Observer;

/// The parts of a simulation that belong to schedulers. Clones share them.
#[derive(Clone)]
pub struct Site {
    pub plan: Arc<Plan>,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
struct Shared {
    schedulers: BTreeMap<usize, Process>,
    lives: u64,
    /// The latest version of each workload that any scheduler has shown, and its program.
    versions: BTreeMap<Name, (Version, Program)>,
    /// The latest version of each service that any scheduler has shown as stable.
    stable: BTreeMap<Name, Option<Version>>,
    /// The versions that have succeeded without becoming stable.
    untried: BTreeSet<(Name, Version)>,
    /// Megabytes that each machine has lost.
    lost_memory: BTreeMap<usize, u32>,
    /// Time until which launches fail, by agent.
    broken: BTreeMap<usize, Duration>,
    /// The lists of private networks on each agent's disk.
    lists: BTreeMap<usize, router::Lists>,
    /// The number of actors for those lists that have started.
    routers: u64,
    /// The megabytes in each volume of the database.
    volume_size: u64,
    /// The tasks that have passed a check.
    patients: BTreeMap<TaskId, Patient>,
    /// Signals the operator's kill to each task.
    kills: BTreeMap<TaskId, Arc<Notify>>,
}

/// The process of a scheduler.
struct Process {
    life: u64,
    backend: Arc<dyn Backend>,
    shown: Arc<State>,
}

struct Patient {
    agent: usize,
    health: Health,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Health {
    Well,
    FailsOnce,
    /// It passes the next check, so that hiccups don't add up.
    Recovering,
    Sick,
}

/// Keeps a scheduler in the list of those that run.
pub struct Presence(Site, usize);

impl Drop for Presence {
    fn drop(&mut self) {
        let process = self.0.shared().schedulers.remove(&self.1);
        drop(process);
    }
}

impl Site {
    pub fn new(plan: Plan) -> Self {
        Self {
            plan: Arc::new(plan),
            shared: Arc::default(),
        }
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates the hosts of the schedulers and of their operator. Returns those that can have faults.
    pub fn add_hosts(&self, sim: &mut Sim<'_>, scene: &Scene) -> Vec<String> {
        let disk = Disk::new(&self.plan, scene);
        let hosts = Vec::from_iter((0..self.plan.schedulers).map(faults::framework));
        for (number, name) in hosts.iter().cloned().enumerate() {
            let (disk, site, scene) = (disk.clone(), self.clone(), scene.clone());
            sim.host(name.clone(), move || {
                let scheduler = host::run(number, disk.clone(), site.clone(), scene.clone());
                scene.timing.clone().run(name.clone(), scheduler)
            });
        }
        for (number, rival) in self.plan.rivals.iter().copied().enumerate() {
            let scene = scene.clone();
            sim.host(rivals::host(number), move || {
                rivals::run(number, rival, scene.clone())
            });
        }
        let (site, scene) = (self.clone(), scene.clone());
        sim.host(operator::HOST, move || {
            operator::run(site.clone(), disk.clone(), scene.clone())
        });
        hosts
    }

    pub fn start_executor(&self, agent: usize, launch: Launch, node: &Node, scene: &Scene) {
        executor::start(agent, launch, node, self.clone(), scene.observer.clone());
    }

    pub fn start_agent_actors(&self, agent: usize, node: &Node, scene: &Scene) {
        let life = {
            let mut shared = self.shared();
            shared.routers += 1;
            shared.routers
        };
        router::start(agent, life, node, self, scene);
        if self.plan.has_limits {
            storage::start(node, self, scene);
        }
    }

    pub fn volume_size(&self) -> u64 {
        self.shared().volume_size
    }

    pub fn set_volume_size(&self, megabytes: u64) {
        self.shared().volume_size = megabytes;
    }

    pub fn lists(&self, agent: usize) -> router::Lists {
        self.shared().lists.get(&agent).cloned().unwrap_or_default()
    }

    pub fn store_list(&self, agent: usize, id: &NetworkId, list: Option<List>) {
        let mut shared = self.shared();
        let lists = shared.lists.entry(agent).or_default();
        lists.remove(id);
        lists.extend(list.map(|it| (id.clone(), it)));
    }

    pub fn add_scheduler(&self, number: usize, backend: Arc<dyn Backend>) -> Presence {
        let mut shared = self.shared();
        shared.lives += 1;
        let process = Process {
            life: shared.lives,
            shown: backend.snapshot(),
            backend,
        };
        shared.schedulers.insert(number, process);
        Presence(self.clone(), number)
    }

    /// Returns a number that is different for each process of a scheduler, while one runs.
    pub fn life(&self, scheduler: usize) -> Option<u64> {
        self.shared().schedulers.get(&scheduler).map(|it| it.life)
    }

    /// Returns a scheduler that is subscribed with a master.
    pub fn leader(&self) -> Option<usize> {
        let shared = self.shared();
        let mut schedulers = shared.schedulers.iter();
        let leader = schedulers.find(|(_, it)| it.backend.info().master_url.is_some());
        leader.map(|(number, _)| *number)
    }

    /// Lets the versions of a restored state count as news, although the lost state's clock may have been ahead.
    pub fn rewind_versions(&self, leader: usize) {
        let shared = &mut *self.shared();
        let state = shared.schedulers[&leader].backend.snapshot();
        for (name, (known, _)) in &mut shared.versions {
            let restored = state.workloads.get(name).map(|it| it.current.version);
            *known = restored.unwrap_or_default().min(*known);
        }
        for (name, known) in &mut shared.stable {
            let restored = state.workloads.get(name).and_then(|it| it.stable);
            *known = restored.min(*known);
        }
    }

    /// Tells the observer what has changed in the last step.
    pub fn look(&self, is_disturbed: bool, observer: &Observer) {
        if is_disturbed {
            let now = observer.now();
            observer.with_rules(|rules| rules.truth.disturb(now));
        }
        for fact in self.shared().news() {
            observer.note(Event::Fact(fact));
        }
    }

    /// Applies the effects of a fault on machines and tasks.
    pub fn begin(&self, kind: &Kind, lasts: Duration, observer: &Observer) {
        let now = observer.now();
        let facts = self.shared().begin(kind, now, lasts);
        facts
            .into_iter()
            .for_each(|it| observer.note(Event::Fact(it)));
    }

    /// Lets launches succeed on all machines.
    pub fn repair_agents(&self) {
        self.shared().broken.clear();
    }

    pub fn lost_memory(&self, agent: usize) -> u32 {
        self.shared().lost_memory.get(&agent).copied().unwrap_or(0)
    }

    pub fn is_broken(&self, agent: usize, now: Duration) -> bool {
        self.shared().broken.get(&agent).is_some_and(|it| now < *it)
    }

    /// Returns whether a task that serves passes a check.
    pub fn check(&self, task: &TaskId, agent: usize, observer: &Observer) -> bool {
        let health = {
            let (mut shared, health) = (self.shared(), Health::Well);
            let patient = shared.patients.entry(task.clone());
            let patient = patient.or_insert(Patient { agent, health });
            let next = match patient.health {
                Health::Well | Health::Recovering => Health::Well,
                Health::FailsOnce => Health::Recovering,
                Health::Sick => Health::Sick,
            };
            std::mem::replace(&mut patient.health, next)
        };
        if health == Health::FailsOnce {
            observer.note(Event::Fact(Fact::FailedCheck(task.clone())));
        }
        matches!(health, Health::Well | Health::Recovering)
    }

    /// Ends a task without the scheduler, as `mesos kill` does.
    pub fn kill(&self, task: TaskId) {
        self.shared().kills.entry(task).or_default().notify_one();
    }

    pub async fn await_kill(self, task: TaskId) {
        let kill = Arc::clone(self.shared().kills.entry(task).or_default());
        kill.notified().await;
    }

    /// Forgets a task that has ended.
    pub fn discharge(&self, task: &TaskId) {
        self.shared().patients.remove(task);
    }
}

impl Shared {
    /// Returns the programs that the schedulers show for the first time, or again, and the services
    /// that have a new stable version.
    fn news(&mut self) -> Vec<Fact> {
        let mut facts = Vec::new();
        for process in self.schedulers.values_mut() {
            let state = process.backend.snapshot();
            if Arc::ptr_eq(&state, &process.shown) {
                continue;
            }
            let workloads = state.workloads.iter();
            for (name, workload) in workloads.filter(|it| !it.1.is_proxy()) {
                let program =
                    |version: Version| program_of(name, &workload.revisions[&version], &state);
                let (version, known) = (
                    workload.current.version,
                    self.stable.entry(name.clone()).or_default(),
                );
                let mut stable = workload.stable.filter(|it| *known < Some(*it));
                *known = workload.stable.max(*known);
                let established = |version| Fact::Established(program(version));
                if let Some(earlier) = stable.take_if(|it| *it < version) {
                    facts.push(established(earlier));
                    // A version can come and go within one batch, and the next one must then count as news.
                    let unseen = self
                        .versions
                        .get_mut(name)
                        .filter(|(known, _)| *known < earlier);
                    if let Some(latest) = unseen {
                        *latest = (earlier, program(earlier));
                    }
                }
                if self
                    .versions
                    .get(name)
                    .is_none_or(|(known, _)| *known < version)
                {
                    let current = program(version);
                    let before = self.versions.insert(name.clone(), (version, current));
                    if before.is_none_or(|(_, before)| before != current) {
                        facts.push(Fact::Defined(current));
                    }
                }
                facts.extend(stable.map(established));
                for (version, outcome) in &workload.outcomes {
                    if *outcome == Outcome::Succeeded
                        && Some(*version) > workload.stable
                        && workload
                            .revisions
                            .get(version)
                            .is_some_and(|revision| revision.spec.service().is_some())
                        && self.untried.insert((name.clone(), *version))
                    {
                        facts.push(Fact::Untried(program(*version)));
                    }
                }
            }
            process.shown = state;
        }
        facts
    }

    fn begin(&mut self, kind: &Kind, now: Duration, lasts: Duration) -> Option<Fact> {
        let well_on = |host: &str| {
            let agent = faults::agent_number(host);
            move |(_, it): &(&TaskId, &mut Patient)| {
                Some(it.agent) == agent && it.health == Health::Well
            }
        };
        match kind {
            Kind::Hiccup(host) => {
                for (_, patient) in self.patients.iter_mut().filter(well_on(host)) {
                    patient.health = Health::FailsOnce;
                }
                None
            }
            Kind::Sickness(host) => {
                let (task, patient) = self.patients.iter_mut().find(well_on(host))?;
                patient.health = Health::Sick;
                Some(Fact::Sickened(task.clone()))
            }
            Kind::BrokenAgent(host) => {
                let agent = faults::agent_number(host)?;
                self.broken.insert(agent, now + lasts);
                Some(Fact::Broken(agent, lasts))
            }
            Kind::PowerLoss(host) | Kind::NewId(host) => {
                let agent = faults::agent_number(host)?;
                *self.lost_memory.entry(agent).or_default() +=
                    u32::from(matches!(kind, Kind::NewId(_)));
                Some(Fact::PowerLost(agent))
            }
            Kind::Pause(host) => faults::agent_number(host).map(Fact::Frozen),
            Kind::ClockStep(host, _) => host.starts_with("framework").then_some(Fact::ClockStepped),
            Kind::Expire(_) | Kind::Gone(_) => Some(Fact::Disturbed),
            _ => None,
        }
    }
}
