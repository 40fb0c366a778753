//! Draws a simulation from its seed: the cluster, the workloads, the operator's work and the faults.

mod batches;
mod group_volumes;
mod half_dead;
mod late_work;
mod limits;
mod moving;
mod networks;
mod order;
mod ports;
mod project;
mod resuming;
mod sharing;
mod teams;

use std::fmt;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use zookeeper::model::Settings;

pub use self::batches::DetachedBatch;
pub use self::group_volumes::{BACKUP, DATABASE};
pub use self::limits::{LIMITED, MAX_INSTANCES};
pub use self::moving::MoveEnd;
pub use self::order::Part;
pub use self::project::Remedy;
use super::rivals::Rival;
use super::workloads::{Checks, Flaw, Form, Job, Layout, Publish, Service, Trigger, Workload};
use crate::faults::{self, Cut, Fault, Kind, LEADER, LEADING_SCHEDULER};
use crate::plan::{AgentPlan, Chore, Members, choose, millis};

/// Time by which the first deployment has usually ended, in milliseconds. Most faults and changes
/// come later.
const DEPLOYED: u64 = 12_000;
/// Duration of a fault that only ends when the cluster is healed.
const LASTING: Duration = Duration::from_secs(86_400);
/// CPUs of each agent.
pub const CPUS: u32 = 4;

/// Setup of a simulation.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The masters, the agents and all faults. The schedulers have the hosts of frameworks.
    pub cluster: crate::plan::Plan,
    pub schedulers: usize,
    /// Maximum duration of a write to the store of a single scheduler, in milliseconds.
    pub write_millis: u64,
    /// Numbers of the writes that end the leader, each with whether the write has an effect.
    pub fatal_writes: Vec<(u32, bool)>,
    pub workloads: Vec<Workload>,
    /// The operator's work, with the times when it is due.
    pub actions: Vec<(Duration, Action)>,
    /// Its work once the daemons have recovered from all faults, when no outage limits the rules.
    pub late_actions: Vec<Action>,
    /// The faults around a restore. Their times count from [`Action::StartFaults`].
    pub late_faults: Vec<Fault>,
    /// A trouble that outlasts the other faults.
    pub lasting: Option<Lasting>,
    /// Without one, the operator waits for the machines that have volumes.
    pub remedy: Option<Remedy>,
    /// The workload whose group has a role of its own, with a quota.
    pub team: Option<usize>,
    /// The other frameworks.
    pub rivals: Vec<Rival>,
    /// The weight of each team among those.
    pub weights: Vec<f64>,
    pub batches: Vec<DetachedBatch>,
    /// The number of the first workload that is a [`Part`].
    pub application: Option<usize>,
    /// Whether the first workloads are in one group, and share its volumes.
    pub has_group_volumes: bool,
    /// Whether the services in the short form have images.
    pub has_images: bool,
    /// Whether the groups of the database and of [`LIMITED`] are teams with limits.
    pub has_limits: bool,
}

/// Something that the operator does. Workloads and agents are identified by their numbers.
#[derive(Debug, Clone)]
pub enum Action {
    /// Deploys new programs in one request. A workload that doesn't exist gets the count.
    Deploy(Vec<(usize, Flaw, u32)>),
    /// Deploys the last definition again.
    DeployAgain(usize),
    /// Deploys a larger volume.
    Grow(usize),
    Scale(usize, u32),
    Rollback(usize),
    Rebalance(usize),
    /// Waits a while for a service's canaries to become available.
    AwaitCanary(usize),
    /// Promotes a service's canaries, whether or not they are available.
    Promote(usize),
    PauseJob(usize),
    ResumeJob(usize),
    Trigger(usize),
    /// Deletes a workload with its volumes.
    Remove(usize),
    /// Deletes the group of the consumers with its volumes.
    RemoveGroup,
    /// Updates a service's group to have no services, which leaves the volumes.
    Retire(usize),
    /// Deletes the volumes that a retired service has left.
    DestroyLeft(usize),
    /// Moves one of a service's volumes to another agent. The copy takes this long.
    Move(usize, Duration, MoveEnd),
    /// Deploys the filler with this count.
    Fill(usize, u32),
    /// Moves the instances off an agent, drains it, and reactivates it after a while.
    Drain(usize, Duration),
    /// Repairs and promotes until a service has all its instances, and for this long afterwards.
    AwaitRest(usize, Duration),
    /// Fills the database's volume beyond its team's limit, lets it grow until the database is stopped, and cleans up.
    Overfill,
    /// Copies the scheduler's state.
    Export,
    /// Lets the late faults begin, and waits for this long.
    StartFaults(Duration),
    /// Stops the schedulers, and restores the copy as `mesos state restore` does.
    Restore,
    /// Does the same with the copy as it is, like a backup of the disk or of ZooKeeper.
    PutBack,
    /// After a while, deploys a service as it was before the restore, and adopts all unknown tasks.
    Recover(usize, Duration),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lasting {
    FullCluster,
    BrokenAgent,
    DeadZone,
}

impl Plan {
    pub fn new(seed: u64) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed ^ 0x5c4e_d000_0000_0000);
        let cluster = cluster(seed, rng);
        let mut plan = Self {
            schedulers: match cluster.zookeeper {
                Some(_) => choose(rng, &[1, 2, 2, 3]),
                None => 1,
            },
            write_millis: choose(rng, &[0, 20, 300]),
            fatal_writes: Vec::new(),
            workloads: workloads(rng),
            actions: Vec::new(),
            late_actions: Vec::new(),
            late_faults: Vec::new(),
            lasting: None,
            remedy: None,
            team: None,
            rivals: Vec::new(),
            weights: Vec::new(),
            batches: Vec::new(),
            application: None,
            has_group_volumes: false,
            has_images: false,
            has_limits: false,
            cluster,
        };
        plan.add_actions(rng);
        plan.add_faults_of_tasks(rng);
        // Without these, the scheduler knows all that happens, and stricter rules apply.
        if rng.random_bool(0.6) {
            plan.add_faults_of_daemons(rng);
        }
        if rng.random_bool(0.25) {
            plan.add_lasting_trouble(rng);
        }
        if seed % 3 == 1 {
            plan.add_gates(rng);
        }
        plan.isolate_singleton(rng);
        plan.add_late_actions(rng);
        if rng.random_bool(0.4) {
            plan.add_ports(rng);
        }
        if plan.lasting.is_none() && rng.random_bool(0.2) {
            plan.add_team(rng);
        }
        if rng.random_bool(0.25) {
            plan.add_restore(rng);
        }
        plan.actions.sort_by_key(|(at, _)| *at);
        plan.cluster.chores.sort_by_key(|(at, _)| *at);
        plan.cluster.faults.sort_by_key(|fault| fault.at);
        plan
    }

    fn end_millis(&self) -> u64 {
        u64::try_from(self.cluster.quiet_from.as_millis()).unwrap_or(u64::MAX)
    }

    fn some_time(&self, rng: &mut StdRng) -> Duration {
        let from = choose(rng, &[0, DEPLOYED, DEPLOYED, DEPLOYED]);
        millis(rng, from, self.end_millis())
    }

    fn some_agent(&self, rng: &mut StdRng) -> usize {
        rng.random_range(0..self.cluster.agents.len())
    }

    fn some_count(&self, workload: usize, least: u32, rng: &mut StdRng) -> u32 {
        let most = match self.workloads[workload].layout() {
            _ if self.is_consumer(workload) && workload == DATABASE => return 1,
            Some(Layout::Anywhere | Layout::Zones) => 5,
            Some(Layout::Unique | Layout::Volumes) => 2,
            _ => return 1,
        };
        rng.random_range(least..=most)
    }

    fn some_deployment(
        &self,
        workload: usize,
        flawed: f64,
        rng: &mut StdRng,
    ) -> (usize, Flaw, u32) {
        let flaw = match self.workloads[workload].checks() {
            _ if !rng.random_bool(flawed) => Flaw::None,
            Checks::None => Flaw::Crashes,
            _ => choose(rng, &[Flaw::Crashes, Flaw::Hangs]),
        };
        (workload, flaw, self.some_count(workload, 1, rng))
    }

    fn add_actions(&mut self, rng: &mut StdRng) {
        if rng.random_bool(0.2) {
            // With less than one agent has, the master offers one agent at a time.
            let quota = Chore::Quota("scheduler", "", "cpus:3.5");
            self.cluster.chores.push((Duration::ZERO, quota));
        }
        let all = (0..self.workloads.len()).map(|it| self.some_deployment(it, 0.03, rng));
        self.actions = vec![(Duration::ZERO, Action::Deploy(all.collect()))];
        for _ in 0..rng.random_range(1..=6) {
            let (mut at, workload) = (
                self.some_time(rng),
                rng.random_range(0..self.workloads.len()),
            );
            let actions = match &self.workloads[workload] {
                Workload::Service(service) => self.change_service(workload, service, rng),
                Workload::Job(_) => self.change_job(workload, rng),
            };
            for action in actions {
                self.actions.push((at, action));
                at += millis(rng, 0, 12_000);
            }
        }
        let (at, agent) = (self.some_time(rng), self.some_agent(rng));
        match rng.random_range(0..10) {
            0 | 1 => self
                .actions
                .push((at, Action::Drain(agent, millis(rng, 0, 10_000)))),
            2 => self.cluster.chores.push((at, Chore::Schedule(agent))),
            _ => {}
        }
    }

    fn change_service(&self, workload: usize, service: &Service, rng: &mut StdRng) -> Vec<Action> {
        let deploy = |flawed, rng: &mut StdRng| {
            let all = service.after.into_iter().chain([workload]);
            Action::Deploy(
                all.map(|it| self.some_deployment(it, flawed, rng))
                    .collect(),
            )
        };
        let scale = |rng: &mut StdRng| Action::Scale(workload, self.some_count(workload, 0, rng));
        let has_count = !matches!(service.layout, Layout::PerAgent | Layout::Singleton);
        let has_volumes = service.layout == Layout::Volumes;
        match rng.random_range(0..12) {
            0..3 if has_count => vec![scale(rng)],
            3 if has_count => vec![deploy(0.0, rng), scale(rng), Action::Rollback(workload)],
            4 => vec![Action::Rollback(workload)],
            5 | 6 if has_volumes => match rng.random_range(0..3) {
                0 => vec![Action::Grow(workload)],
                1 => vec![Action::Retire(workload), Action::DestroyLeft(workload)],
                _ => vec![Action::Retire(workload), deploy(0.0, rng)],
            },
            5 => vec![Action::DeployAgain(workload)],
            7 => vec![Action::Remove(workload)],
            _ => vec![deploy(0.3, rng)],
        }
    }

    fn change_job(&self, workload: usize, rng: &mut StdRng) -> Vec<Action> {
        let deploy = Action::Deploy(vec![self.some_deployment(workload, 0.7, rng)]);
        match rng.random_range(0..12) {
            0..3 => vec![Action::PauseJob(workload), Action::ResumeJob(workload)],
            3 => vec![Action::DeployAgain(workload)],
            4..7 => vec![deploy, Action::Trigger(workload)],
            7 => vec![Action::Remove(workload)],
            _ => vec![Action::Trigger(workload)],
        }
    }

    /// Gives services in the short form a canary, a job before their rollouts, or both.
    fn add_gates(&mut self, rng: &mut StdRng) {
        for workload in 0..self.workloads.len() {
            let job = self.workloads.len();
            let Workload::Service(service) = &mut self.workloads[workload] else {
                continue;
            };
            if service.form != Form::Short || service.layout == Layout::Filler {
                continue;
            }
            if service.can_move() && rng.random_bool(0.8) {
                service.canary = choose(rng, &[1, 1, 2]);
            }
            let has_canary = service.canary > 0;
            service.job = (!has_canary || rng.random_bool(0.4)).then_some(job);
            let has_job = service.job.is_some();
            self.add_gated_change(workload, has_canary, rng);
            if has_job {
                self.add_job_before(workload, rng);
            }
        }
    }

    /// Adds a new version, perhaps another change while it waits, and a decision about its canaries.
    fn add_gated_change(&mut self, workload: usize, has_canary: bool, rng: &mut StdRng) {
        let deploy = |rng: &mut _| Action::Deploy(vec![self.some_deployment(workload, 0.15, rng)]);
        let mut actions = vec![deploy(rng)];
        match rng.random_range(0..6) {
            0 => actions.push(deploy(rng)),
            1 | 2
                if self.workloads[workload]
                    .service()
                    .is_some_and(Service::can_move) =>
            {
                actions.push(Action::Scale(workload, self.some_count(workload, 1, rng)));
            }
            3 if !has_canary => actions.push(Action::Rollback(workload)),
            _ => {}
        }
        if has_canary {
            actions.extend(
                rng.random_bool(0.8)
                    .then_some(Action::AwaitCanary(workload)),
            );
            let (promote, rollback) = (Action::Promote(workload), Action::Rollback(workload));
            actions.push(choose(rng, &[promote.clone(), promote, rollback]));
        }
        let mut at = millis(rng, DEPLOYED, self.end_millis());
        for action in actions {
            self.actions.push((at, action));
            at += millis(rng, 0, 6_000);
        }
    }

    /// Adds a job, which gets a new program with each of the service's.
    fn add_job_before(&mut self, service: usize, rng: &mut StdRng) {
        let job = self.workloads.len();
        self.workloads.push(Workload::Job(Job {
            resumes: false,
            trigger: Trigger::Manual,
            retries: choose(rng, &[0, 0, 2]),
        }));
        for (_, action) in &mut self.actions {
            if let Action::Deploy(programs) = action
                && programs.iter().any(|it| it.0 == service)
            {
                let flaw = if rng.random_bool(0.15) {
                    Flaw::Crashes
                } else {
                    Flaw::None
                };
                programs.push((job, flaw, 1));
            }
        }
    }

    /// Lets services in the short form publish their ports, and use those that they wait for. Often cuts the scheduler
    /// off from one proxy during a change.
    fn add_ports(&mut self, rng: &mut StdRng) {
        let has_port = |it: &Workload| it.service().is_some_and(|it| it.form == Form::Short);
        let have_ports = Vec::from_iter(self.workloads.iter().map(has_port));
        for workload in &mut self.workloads {
            if let Workload::Service(service) = workload
                && (service.form == Form::Short && service.layout != Layout::Filler)
            {
                service.publish = choose(rng, &[Publish::None, Publish::Fixed, Publish::Changing]);
                service.uses = service.after.is_some_and(|it| have_ports[it]);
            }
        }
        let (at, _) = choose(rng, &self.actions);
        if have_ports.contains(&true) && at > Duration::ZERO && rng.random_bool(0.4) {
            let kind = Kind::Lose(faults::framework(0), faults::agent(self.some_agent(rng)));
            self.add_fault(at.min(self.cluster.quiet_from), 40_000, kind, rng);
        }
    }

    /// Gives the first workload a quota, and a service a version that exceeds it.
    fn add_team(&mut self, rng: &mut StdRng) {
        self.team = Some(0);
        let quota = Chore::Quota("team", "", "cpus:2.5");
        self.cluster.chores.push((Duration::ZERO, quota));
        let service = self.workloads[0].service();
        if service.is_some_and(|it| it.form != Form::Pod && it.job.is_none()) {
            let at = millis(rng, DEPLOYED, self.end_millis());
            let deploy = Action::Deploy(vec![(0, Flaw::TooLarge, 1)]);
            self.actions.push((at, deploy));
        }
    }

    /// Often cuts an agent off until it is unreachable, if it may have a singleton.
    fn isolate_singleton(&mut self, rng: &mut StdRng) {
        let has_singleton =
            (self.workloads.iter()).any(|it| it.layout() == Some(Layout::Singleton));
        if has_singleton && rng.random_bool(0.4) {
            let kind = Kind::CutFromMasters(faults::agent(self.some_agent(rng)), Cut::Lose);
            let at = Duration::from_millis(DEPLOYED);
            let lasts = self.cluster.quiet_from - at;
            self.cluster.faults.push(Fault { at, lasts, kind });
        }
    }

    fn add_fault(&mut self, at: Duration, most: u64, kind: Kind, rng: &mut StdRng) {
        let lasts = millis(rng, 0, most).min(self.cluster.quiet_from.saturating_sub(at));
        self.cluster.faults.push(Fault { at, lasts, kind });
    }

    /// Adds faults that don't keep the scheduler from knowing what happens.
    fn add_faults_of_tasks(&mut self, rng: &mut StdRng) {
        for _ in 0..rng.random_range(0..=3) {
            let (at, agent) = (self.some_time(rng), self.some_agent(rng));
            let host = faults::agent(agent);
            let kinds = match rng.random_range(0..8) {
                0 => vec![Kind::Container(agent)],
                1 => vec![Kind::Launch(agent)],
                2 => vec![Kind::Sickness(host)],
                3 => vec![Kind::BrokenAgent(host)],
                4 | 5 => {
                    let hosts = (0..self.cluster.agents.len()).map(faults::agent);
                    hosts.map(Kind::Hiccup).collect()
                }
                _ => {
                    let seconds = choose(rng, &[-86_400, -3_600, -20, 20, 3_600, 86_400]);
                    vec![Kind::ClockStep(LEADING_SCHEDULER.to_owned(), seconds)]
                }
            };
            for kind in kinds {
                self.add_fault(at, 30_000, kind, rng);
            }
        }
    }

    fn members(&self) -> Members {
        Members {
            masters: self.cluster.masters,
            agents: self.cluster.agents.len(),
            frameworks: self.schedulers,
            has_zookeeper: self.cluster.zookeeper.is_some(),
        }
    }

    fn some_fault_of_daemons(&self, rng: &mut StdRng) -> Kind {
        let members = self.members();
        let leader = LEADING_SCHEDULER.to_owned();
        let (agent, cut) = (self.some_agent(rng), choose(rng, &[Cut::Hold, Cut::Lose]));
        match rng.random_range(0..12) {
            0 | 1 => Kind::CutFromAgents(leader, cut),
            2 => Kind::CutFromMasters(leader, cut),
            3 | 8 if members.has_zookeeper => Kind::CutOff(leader),
            9 if members.has_zookeeper => choose(rng, &[Kind::Expire(leader), Kind::NoQuorum]),
            3 | 8 | 9 => choose(rng, &[Kind::Crash(leader.clone()), Kind::PowerLoss(leader)]),
            10 => Kind::Pause(leader),
            4 => Kind::NewId(faults::agent(agent)),
            5 => Kind::CutFromMasters(faults::agent(agent), cut),
            6 => Kind::Crash(LEADER.to_owned()),
            7 => Kind::Gone(agent),
            _ => Kind::PowerLoss(faults::agent(agent)),
        }
    }

    fn add_faults_of_daemons(&mut self, rng: &mut StdRng) {
        let members = self.members();
        if rng.random_bool(0.6) {
            let from = Duration::from_millis(choose(rng, &[0, DEPLOYED, DEPLOYED]));
            for mut fault in faults::draw(rng, &members, self.cluster.quiet_from - from) {
                fault.at += from;
                self.cluster.faults.push(fault);
            }
        }
        for _ in 0..rng.random_range(0..=2) {
            let kind = self.some_fault_of_daemons(rng);
            // A fault is most dangerous while something changes.
            let (action, _) = choose(rng, &self.actions);
            let times = [self.some_time(rng), action + millis(rng, 0, 3_000)];
            let at = choose(rng, &times);
            self.add_fault(at.min(self.cluster.quiet_from), 40_000, kind, rng);
        }
        if rng.random_bool(0.3) {
            let write = |_| (rng.random_range(1..60), rng.random_bool(0.5));
            self.fatal_writes = (0..2).map(write).collect();
        }
        if let Some(zookeeper) = &mut self.cluster.zookeeper {
            zookeeper.loss = choose(rng, &[0.0, 0.0, 0.01]);
        }
    }

    fn add_lasting_trouble(&mut self, rng: &mut StdRng) {
        let all = [
            Lasting::FullCluster,
            Lasting::BrokenAgent,
            Lasting::DeadZone,
        ];
        self.add_one_of(&all, rng);
    }

    fn add_one_of(&mut self, troubles: &[Lasting], rng: &mut StdRng) {
        let (at, agent) = (self.some_time(rng), self.some_agent(rng));
        let agents = &self.cluster.agents;
        let lasting = *self.lasting.insert(choose(rng, troubles));
        let kinds = match lasting {
            Lasting::FullCluster => {
                let count = u32::try_from(agents.len()).unwrap_or(0) * CPUS * 2 + 1;
                self.actions
                    .push((at, Action::Fill(self.workloads.len(), count)));
                let filler = service(Form::Short, Layout::Filler, Checks::None);
                self.workloads.push(Workload::Service(filler));
                Vec::new()
            }
            Lasting::BrokenAgent => vec![Kind::BrokenAgent(faults::agent(agent))],
            Lasting::DeadZone => (0..agents.len())
                .filter(|it| agents[*it].zone == agents[agent].zone)
                .map(|it| Kind::PowerLoss(faults::agent(it)))
                .collect(),
        };
        let lasts = LASTING;
        let faults = kinds.into_iter().map(|kind| Fault { at, lasts, kind });
        self.cluster.faults.extend(faults);
    }
}

/// Draws a small cluster with short timeouts and a coarse tick, so that a seed is cheap.
fn cluster(seed: u64, rng: &mut StdRng) -> crate::plan::Plan {
    let zones = choose(rng, &[&["a", "b"][..], &["a", "b", "c"]]);
    let agent = |number: usize| AgentPlan {
        cpus: CPUS,
        mem: 4096,
        shutdown_grace: Duration::from_secs(3),
        ports: "31000-31099",
        zone: Some(zones[number % zones.len()]),
        has_boot_id: true,
    };
    let zookeeper = rng.random_bool(0.4).then(|| Settings {
        session_timeout: Duration::from_secs(choose(rng, &[5, 10])),
        latency: Duration::from_millis(choose(rng, &[1, 20])),
        lag: Duration::from_millis(choose(rng, &[0, 500])),
        loss: 0.0,
    });
    let mut plan = crate::plan::Plan {
        masters: zookeeper.as_ref().map_or(1, |_| choose(rng, &[1, 1, 2])),
        zookeeper,
        agents: (0..choose(rng, &[2, 2, 3, 3, 4, 5])).map(agent).collect(),
        frameworks: Vec::new(),
        latency: Duration::from_millis(choose(rng, &[5, 200])),
        tick: Duration::from_millis(100),
        quiet_from: millis(rng, 25_000, 55_000),
        faults: Vec::new(),
        ..crate::plan::Plan::basic(seed)
    };
    plan.master.ping_timeout = Duration::from_secs(choose(rng, &[2, 5]));
    plan.master.reregister_timeout = millis(rng, 10_000, 30_000);
    // With the coarse tick, calls can queue for seconds. Offers that end sooner would never be used.
    plan.master.offer_timeout = plan.master.offer_timeout.map(|_| Duration::from_secs(30));
    plan.master.storage.slow = Duration::ZERO;
    plan.master.storage.fails = 0.0;
    plan
}

fn service(form: Form, layout: Layout, checks: Checks) -> Service {
    Service {
        form,
        layout,
        checks,
        min_healthy: 1.0,
        max_over: 1.0,
        after: None,
        job: None,
        canary: 0,
        publish: Publish::None,
        protocol: scheduler_core::proxy::Protocol::Tcp,
        uses: false,
        is_private: false,
        front: None,
    }
}

fn workloads(rng: &mut StdRng) -> Vec<Workload> {
    let mut all: Vec<Workload> = Vec::new();
    for _ in 0..rng.random_range(1..=3) {
        if rng.random_bool(0.25) {
            all.push(Workload::Job(Job {
                resumes: false,
                trigger: choose(rng, &[Trigger::Manual, Trigger::Periodic, Trigger::Daily]),
                retries: choose(rng, &[0, 0, 2]),
            }));
            continue;
        }
        let mut service = some_service(rng);
        // The cluster has room for the volumes of one service.
        if all.iter().any(|it| it.layout() == Some(Layout::Volumes)) && !service.can_move() {
            service.layout = Layout::Anywhere;
        }
        if service.form == Form::Short && rng.random_bool(0.4) {
            service.after = all.iter().rposition(|it| it.service().is_some());
        }
        all.push(Workload::Service(service));
    }
    all
}

fn some_service(rng: &mut StdRng) -> Service {
    use Layout::{Anywhere, PerAgent, Singleton, Unique, Volumes, Zones};
    let form = choose(
        rng,
        &[
            Form::Short,
            Form::Short,
            Form::Short,
            Form::App,
            Form::App,
            Form::Pod,
        ],
    );
    let (layouts, checks): (&[_], &[_]) = match form {
        Form::Short => (
            &[
                Anywhere, Anywhere, Zones, Unique, PerAgent, Singleton, Volumes, Volumes, Volumes,
            ],
            &[Checks::None, Checks::Agent, Checks::AgentAndReadiness],
        ),
        Form::App => (
            &[Anywhere, Anywhere, Zones, Zones, Unique, Singleton],
            &[
                Checks::None,
                Checks::Agent,
                Checks::Scheduler,
                Checks::Scheduler,
            ],
        ),
        Form::Pod => (&[Anywhere], &[Checks::None, Checks::Agent]),
    };
    let mut service = service(form, choose(rng, layouts), choose(rng, checks));
    (service.min_healthy, service.max_over) = match service.layout {
        Singleton => (0.0, 0.0),
        Volumes => (0.5, 0.0),
        _ => choose(rng, &[(1.0, 1.0), (1.0, 0.25), (0.5, 0.0), (0.5, 0.5)]),
    };
    service
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cluster = &self.cluster;
        let zones = Vec::from_iter(cluster.agents.iter().filter_map(|it| it.zone));
        writeln!(
            f,
            "{} schedulers, {} masters, agents in {zones:?}",
            self.schedulers, cluster.masters
        )?;
        writeln!(f, "{:?}\n{:?}", cluster.zookeeper, cluster.master)?;
        writeln!(
            f,
            "fatal writes {:?}, chores {:?}",
            self.fatal_writes, cluster.chores
        )?;
        writeln!(
            f,
            "quiet from {:?}, lasting {:?}, team {:?}",
            cluster.quiet_from, self.lasting, self.team
        )?;
        for (number, workload) in self.workloads.iter().enumerate() {
            writeln!(f, "w{number}: {workload:?}")?;
        }
        for action in &self.actions {
            writeln!(f, "{action:?}")?;
        }
        writeln!(f, "rivals: {:?}", self.rivals)?;
        writeln!(f, "batches: {:?}", self.batches)?;
        writeln!(f, "late: {:?}", self.late_actions)?;
        writeln!(f, "late faults: {:?}", self.late_faults)?;
        cluster
            .faults
            .iter()
            .try_for_each(|it| writeln!(f, "{it:?}"))
    }
}
