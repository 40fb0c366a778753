//! The true state of a cluster with schedulers: what the operator has asked for, which tasks run
//! and serve, and which volumes have data.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use master_core::Snapshot;
use messages::v1::TaskState;
use model::ids::{AgentId, TaskId};
use model::task_state::TaskStateExt as _;
use scheduler_core::plan::StopReason;
use scheduler_core::proxy::PublishedPort;

use super::facts::{Address, Change, Fact, Launch, Run};
use super::holdings::Holdings;
use super::plan::{BACKUP, Part, Plan};
use super::workloads::{Flaw, Layout, Program, Service};
use crate::cases::{Case, Cases, Limit};
use crate::events::Event;
use crate::faults;

/// Maximum time from an event until the scheduler's last call that was decided without knowing of
/// it, while nothing disturbs the daemons. It includes a check's interval and the handover.
pub const LAG: Duration = Duration::from_secs(8);
/// Maximum time from the end of a disturbance until all daemons are in touch again. A stream that
/// has lost data is only given up after five heartbeats of 15 seconds each.
const RECOVERY: Duration = Duration::from_secs(100);

pub struct Truth {
    pub plan: Arc<Plan>,
    pub now: Duration,
    /// The operator's requests for each workload, without those that were refused.
    pub wishes: Vec<Vec<Wish>>,
    /// The program of each workload's latest version.
    pub defined: Vec<Option<Program>>,
    /// The last time at which each program was replaced by another.
    pub replaced: BTreeMap<Program, Duration>,
    pub tasks: BTreeMap<TaskId, Task>,
    /// The first task of each sidecar's pod.
    pub pods: BTreeMap<TaskId, TaskId>,
    /// The proxies that run.
    pub proxies: BTreeMap<TaskId, Proxy>,
    /// The scheduler's latest decision to end each task, whose launch may still be on its way.
    pub stops: BTreeMap<TaskId, Decision>,
    /// The tasks whose success an agent has reported.
    pub reported: BTreeSet<TaskId>,
    /// Time of the operator's export.
    pub exported: Duration,
    /// Time of the operator's restore.
    pub restored: Option<Duration>,
    /// The tasks that were launched between the export and the restore.
    forgotten: BTreeSet<TaskId>,
    /// The agent that the scheduler has chosen for each task, and when.
    pub assigned: BTreeMap<TaskId, (AgentId, Duration)>,
    /// The agents that the master has ever given up waiting for.
    pub unreachable: BTreeSet<AgentId>,
    /// The volumes on which a task was launched, by their IDs.
    pub volumes: BTreeMap<String, Volume>,
    /// The time at which each volume was created on its agent, by its ID.
    pub created: BTreeMap<String, Duration>,
    /// The last time at which the operator wanted a volume's instances stopped for a move, by its ID.
    pub stops_asked: BTreeMap<String, Duration>,
    /// The IDs of those that have got the data of an archive.
    pub filled: BTreeSet<String>,
    /// The volumes into which the operator has copied data, by their IDs.
    pub copies: BTreeMap<String, VolumeCopy>,
    pub agents: Vec<Agent>,
    /// The agent with each ID that was ever registered.
    pub agent_ids: BTreeMap<AgentId, usize>,
    pub gone: BTreeSet<AgentId>,
    pub has_clock_stepped: bool,
    /// Time until which the scheduler's role last had a quota.
    pub quota_until: Option<Duration>,
    pub rivals: Holdings,
    /// The first moment of the latest series of disturbances, and the time by which the daemons have recovered.
    disturbance: Option<(Duration, Duration)>,
    pub cases: RefCell<Cases>,
}

/// Time in which an executor's update reaches its agent.
const UPDATE_TIME: Duration = Duration::from_millis(200);

/// A request for one workload.
#[derive(Debug)]
pub struct Wish {
    pub asked: Duration,
    pub answered: Option<Duration>,
    pub change: Change,
    /// The number of instances from now on. `None` if the workload should not exist.
    pub count: Option<u32>,
    /// The number of the run that it has made due.
    pub run: Option<u64>,
    /// Number of times that the scheduler may have carried it out.
    pub attempts: usize,
}

/// The task of an instance, or the first task of its pod.
#[derive(Debug)]
pub struct Task {
    pub launch: Launch,
    pub sent: Duration,
    /// Whether a task that a restore has forgotten was started under the same ID.
    pub reuses_id: bool,
    pub has_arrived: bool,
    container: Option<String>,
    pub started: Option<Duration>,
    pub serves_from: Option<Duration>,
    pub is_sick: bool,
    pub has_succeeded: bool,
    /// Whether its container was killed while its last update was on the way. Its agent then reports a failure.
    pub is_cut_short: bool,
    /// Time of the scheduler's first kill.
    pub killed: Option<Duration>,
    /// Time from which the scheduler had a reason to do without it, other than its own kill. It is
    /// cleared once the scheduler must know that the task is back.
    pub lost: Option<Duration>,
    /// Whether the master has lost its agent after its kill was sent. The scheduler then forgets it, although it may run.
    pub is_stranded: bool,
    /// Time when it began to end.
    pub ending: Option<Duration>,
    pub ended: Option<Duration>,
}

/// The scheduler's decision to end a task.
#[derive(Debug)]
pub struct Decision {
    pub at: Duration,
    pub reason: StopReason,
    /// The programs that the workload was meant to run then.
    pub wanted: Vec<Program>,
}

#[derive(Debug)]
pub struct Proxy {
    pub agent: usize,
    pub started: Duration,
    /// The last time at which the master gave its agent up.
    pub lost: Option<Duration>,
    pub lists: BTreeMap<PublishedPort, Vec<Address>>,
}

#[derive(Debug)]
pub struct Volume {
    /// The workload whose removal deletes it.
    pub workload: usize,
    pub agent: usize,
    /// A time at which the scheduler already had its record.
    pub recorded: Duration,
    /// Times of the first and of the latest launch on it.
    pub first_sent: Duration,
    pub last_sent: Duration,
    pub has_data: bool,
    pub is_deleted: bool,
    /// The group's volume or the instance of which it is a copy.
    pub name: String,
    /// Whether the operator has marked its agent as gone.
    pub is_on_gone_agent: bool,
    /// Whether the operator has agreed to go on without it, since its latest launch.
    pub is_given_up: bool,
    /// The last time at which the operator has asked for it.
    pub chosen: Option<Duration>,
}

#[derive(Debug)]
pub struct VolumeCopy {
    /// The ID of the original.
    pub from: String,
    pub began: Duration,
    pub stage: CopyStage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyStage {
    Partial,
    /// The scheduler may have finished its move.
    Whole,
    Confirmed,
}

#[derive(Debug, Default, Clone)]
pub struct Agent {
    /// The ID with which it was last registered.
    pub id: Option<AgentId>,
    /// Time since which it is active, and nobody wants it empty.
    pub usable_since: Option<Duration>,
    /// The last time at which the operator wanted it empty.
    pub drained: Option<Duration>,
    pub broken_until: Duration,
    /// The last time at which a task was lost on it.
    pub last_loss: Option<Duration>,
    /// The memory that no task uses, by the master's accounts. `None` until it has registered.
    pub free_megabytes: Option<f64>,
}

impl Wish {
    /// Returns the program that it defines.
    pub const fn program(&self) -> Option<Program> {
        self.change.program()
    }
}

impl Task {
    pub const fn workload(&self) -> usize {
        self.launch.program.workload
    }

    /// Returns whether its process exists.
    pub const fn runs(&self) -> bool {
        self.started.is_some() && self.ended.is_none()
    }

    /// Returns whether it answers clients.
    pub const fn answers(&self) -> bool {
        self.serves_from.is_some() && !self.is_sick && self.ending.is_none()
    }

    /// Returns whether it answers clients, and nothing is about to end it.
    pub const fn serves(&self) -> bool {
        self.answers() && self.killed.is_none()
    }

    /// Notes that something other than the scheduler takes it out of service.
    fn lose(&mut self, now: Duration) {
        if self.killed.is_none() && self.ending.is_none() {
            self.lost = Some(now);
        }
    }

    fn end(&mut self, now: Duration) {
        self.lose(now);
        self.ending.get_or_insert(now);
        self.ended.get_or_insert(now);
    }
}

impl Truth {
    pub fn new(plan: Arc<Plan>) -> Self {
        Self {
            now: Duration::ZERO,
            wishes: plan.workloads.iter().map(|_| Vec::new()).collect(),
            defined: vec![None; plan.workloads.len()],
            replaced: BTreeMap::new(),
            tasks: BTreeMap::new(),
            pods: BTreeMap::new(),
            proxies: BTreeMap::new(),
            stops: BTreeMap::new(),
            reported: BTreeSet::new(),
            exported: Duration::ZERO,
            stops_asked: BTreeMap::new(),
            forgotten: BTreeSet::new(),
            assigned: BTreeMap::new(),
            unreachable: BTreeSet::new(),
            restored: None,
            volumes: BTreeMap::new(),
            created: BTreeMap::new(),
            filled: BTreeSet::new(),
            copies: BTreeMap::new(),
            agents: vec![Agent::default(); plan.cluster.agents.len()],
            agent_ids: BTreeMap::new(),
            gone: BTreeSet::new(),
            has_clock_stepped: false,
            quota_until: None,
            rivals: Holdings::new(&plan),
            disturbance: None,
            cases: RefCell::default(),
            plan,
        }
    }

    /// Notes that the daemons may be out of touch at this time.
    pub fn disturb(&mut self, now: Duration) {
        self.now = self.now.max(now);
        self.extend_disturbance(now, now + RECOVERY);
    }

    fn extend_disturbance(&mut self, from: Duration, until: Duration) {
        let earlier = self.disturbance.filter(|it| from < it.1);
        self.disturbance =
            Some(earlier.map_or((from, until), |it| (it.0.min(from), it.1.max(until))));
    }

    fn disturbed_since(&self) -> Option<Duration> {
        let (from, until) = self.disturbance?;
        (self.now < until).then_some(from)
    }

    /// Returns whether the scheduler has been able to know all that has happened since a time.
    pub fn is_calm_since(&self, time: Duration) -> bool {
        self.disturbance.is_none_or(|it| it.1 <= time.min(self.now))
    }

    /// Returns whether a fault has been in force within the last `time`. The daemons may need longer to recover.
    pub fn had_fault_within(&self, time: Duration) -> bool {
        (self.disturbance).is_some_and(|(_, until)| until + time > self.now + RECOVERY)
    }

    /// Counts a case of a rule, given whether it lies beyond each of the promise's `limits`. Returns whether the promise
    /// holds there, and is broken.
    pub fn violates(&self, rule: &'static str, is_broken: bool, limits: &[(bool, Limit)]) -> bool {
        let beyond = limits.iter().find(|(is_beyond, _)| *is_beyond);
        let case = beyond.map_or(Case::Judged, |(_, limit)| Case::Beyond(*limit));
        *self.cases.borrow_mut().entry((rule, case)).or_default() += 1;
        is_broken && case == Case::Judged
    }

    /// Counts a case of a promise without limits.
    pub fn count_judged(&self, rule: &'static str) {
        self.violates(rule, false, &[]);
    }

    /// Returns the time at which the scheduler decided on a launch.
    pub fn assigned_at(&self, task: &TaskId) -> Duration {
        self.assigned.get(task).map_or(self.now, |(_, at)| *at)
    }

    /// Returns the scheduler's reason for ending a task, if it has decided to.
    pub fn stop_reason(&self, task: &Task) -> Option<&StopReason> {
        Some(&self.stops.get(&task.launch.task)?.reason)
    }

    /// Returns the count on which the stop of a task rests. `None` if it rests on a removal.
    pub fn count_at_stop(&self, task: &Task) -> Option<usize> {
        let decided = self
            .stops
            .get(&task.launch.task)
            .map_or(self.now, |stop| stop.at);
        let counts = self
            .wishes_at(task.workload(), decided)
            .map(|wish| wish.count);
        Some(counts.min()?? as usize)
    }

    /// Returns whether a fault of a daemon or link may have kept a task's success from the scheduler.
    pub fn is_success_unconfirmed(&self, task: &TaskId, agent: &AgentId, sent: Duration) -> bool {
        let is_lost = self.unreachable.contains(agent) || self.is_former(agent);
        !self.is_calm_since(sent) && (is_lost || !self.reported.contains(task))
    }

    /// Returns whether a restore has lost the record of a task's launch.
    pub fn is_forgotten(&self, task: &Task) -> bool {
        self.restored.is_some() && self.forgotten.contains(&task.launch.task)
    }

    /// Returns whether the master may have been unable to report a forgotten task, because its agent was away.
    pub fn is_hidden(&self, task: &Task) -> bool {
        let back = self.agents[task.launch.agent].usable_since;
        self.is_forgotten(task)
            && back.is_none_or(|it| Some(it) > self.restored && it >= self.horizon())
    }

    /// Returns whether an agent will never return under this ID.
    pub fn is_former(&self, id: &AgentId) -> bool {
        self.gone.contains(id) || self.agents.iter().all(|it| it.id.as_ref() != Some(id))
    }

    /// Protects the tasks again that were unreachable or frozen, and have been back for long enough.
    pub fn forget_losses(&mut self) {
        let horizon = self.horizon();
        if !self.is_calm_since(horizon) {
            return;
        }
        for task in self.tasks.values_mut().filter(|it| it.serves()) {
            let agent = &self.agents[task.launch.agent];
            let is_back = agent.id.as_ref() == Some(&task.launch.agent_id)
                && agent.usable_since.is_some_and(|it| it < horizon);
            task.lost.take_if(|lost| is_back && *lost < horizon);
            // A stop that no kill has followed was lost with its leader.
            if task.lost.is_none()
                && self
                    .stops
                    .get(&task.launch.task)
                    .is_some_and(|stop| stop.at < horizon)
            {
                self.stops.remove(&task.launch.task);
            }
        }
        for proxy in self.proxies.values_mut() {
            let is_back = (self.agents[proxy.agent].usable_since).is_some_and(|it| it < horizon);
            proxy.lost.take_if(|lost| is_back && *lost < horizon);
        }
    }

    /// Returns the time before which the scheduler knew everything when it decided on a call that
    /// arrives now.
    pub fn horizon(&self) -> Duration {
        self.disturbed_since()
            .unwrap_or(self.now)
            .saturating_sub(LAG)
    }

    pub fn service(&self, workload: usize) -> Option<&Service> {
        self.plan.workloads[workload].service()
    }

    /// Returns whether the scheduler must know that a task has been available.
    pub fn is_established(&self, task: &Task) -> bool {
        task.lost.is_none()
            && task.ending.is_none()
            && task.serves_from.is_some_and(|it| it < self.horizon())
    }

    /// Returns the service whose rollouts wait for a job.
    pub fn service_after(&self, job: usize) -> Option<usize> {
        let waits = |it: &usize| self.service(*it).is_some_and(|it| it.job == Some(job));
        (0..self.wishes.len()).find(waits)
    }

    pub fn tasks_of(&self, workload: usize) -> impl Iterator<Item = &Task> {
        self.tasks
            .values()
            .filter(move |it| it.workload() == workload)
    }

    /// Returns the number of instances that the operator wants. `None` if it wants no such workload.
    pub fn count(&self, workload: usize) -> Option<usize> {
        let count = self.wishes[workload].last()?.count?;
        Some(match self.plan.workloads[workload].layout() {
            Some(Layout::PerAgent) => self.agents.len(),
            _ => count as usize,
        })
    }

    /// Returns the wishes that may have been in force at some moment since a time.
    pub fn wishes_since(&self, workload: usize, time: Duration) -> &[Wish] {
        let wishes = &self.wishes[workload];
        let is_older = |it: &Wish| it.answered.is_some_and(|it| it < time);
        &wishes[wishes.iter().rposition(is_older).unwrap_or(0)..]
    }

    /// Iterates over the wishes that the scheduler may have followed at a time: the last one that it had answered, and one
    /// that it was handling. A restore brings back those since the export, until the user asks anew.
    pub fn wishes_at(&self, workload: usize, time: Duration) -> impl Iterator<Item = &Wish> {
        let oldest = self.wishes_since(workload, time).first();
        let is_lost = self.restored.is_some_and(|restored| {
            restored <= time && oldest.is_some_and(|wish| wish.asked < restored)
        });
        let since = if is_lost { self.exported } else { time };
        let wishes = self.wishes_since(workload, since).iter();
        wishes.take_while(move |wish| wish.asked <= time)
    }

    /// Returns the lowest count that a call which arrives now may rest on. `None` if it may rest on
    /// a removal.
    pub fn least_count(&self, workload: usize) -> Option<usize> {
        let wishes = self.wishes_since(workload, self.horizon()).iter();
        Some(wishes.map(|it| it.count).min()?? as usize)
    }

    /// Returns whether the operator has asked for a workload's removal since a time.
    pub fn was_removed_since(&self, workload: usize, time: Duration) -> bool {
        self.wishes_since(workload, time)
            .iter()
            .any(|it| it.count.is_none())
    }

    /// Returns whether the scheduler may think that the operator wants an agent empty.
    pub fn is_draining(&self, agent: usize) -> bool {
        self.agents[agent]
            .drained
            .is_some_and(|it| self.horizon() < it + RECOVERY)
    }

    /// Returns whether the operator has asked for a task's stop, in order to move its volume.
    pub fn is_stopped_for_move(&self, task: &Task) -> bool {
        let launched = self.assigned_at(&task.launch.task);
        let mut asked = task
            .launch
            .volumes()
            .filter_map(|id| self.stops_asked.get(id));
        asked.any(|at| *at >= launched.min(self.horizon()))
    }

    /// Returns whether a task has been launched on a copy of this volume.
    pub fn is_old_copy(&self, id: &str) -> bool {
        let mut copies = self.copies.iter();
        copies.any(|(copy, it)| it.from == id && self.volumes.contains_key(copy))
    }

    /// Returns whether the operator has finished a move of a copy's data.
    pub fn is_superseded(&self, id: &str) -> bool {
        let mut copies = self.copies.values();
        self.is_old_copy(id) || copies.any(|it| it.from == id && it.stage == CopyStage::Confirmed)
    }

    /// Returns whether the operator has chosen another copy of the same volume since this one was first used.
    pub fn is_passed_over(&self, id: &str) -> bool {
        let own = &self.volumes[id];
        let mut others = self
            .volumes
            .iter()
            .filter(|(other, copy)| *other != id && copy.name == own.name);
        others.any(|(_, copy)| copy.chosen > Some(own.first_sent))
    }

    /// Returns whether a trigger has made a run. If its answer was lost, only the run's time tells.
    pub fn is_triggered(&self, workload: usize, run: Run) -> bool {
        let mut triggers = self.wishes[workload]
            .iter()
            .filter(|wish| wish.change == Change::Trigger);
        triggers.any(|wish| {
            wish.run
                .map_or(!run.is_scheduled(), |number| number == run.number)
        })
    }

    /// Returns whether the operator knows that a service runs nowhere, because the agent of its last
    /// task has a new ID. Nobody can prove that to the scheduler.
    pub fn is_stranded(&self, workload: usize) -> bool {
        let last = self.tasks_of(workload).max_by_key(|it| it.sent);
        let is_former =
            |it: &Task| self.agents[it.launch.agent].id.as_ref() != Some(&it.launch.agent_id);
        last.is_none_or(is_former)
            && self.agent_ids.len() > self.agents.len()
            && !self.tasks_of(workload).any(Task::runs)
    }

    /// Returns whether the cluster may have been full since a time. Rivals count only until they have ended.
    pub fn was_filled_since(&self, since: Duration) -> bool {
        self.rivals.until >= Some(since) || self.has_had_filler()
    }

    pub fn has_had_filler(&self) -> bool {
        let mut workloads = self.plan.workloads.iter().zip(&self.wishes);
        workloads.any(|(it, wishes)| it.layout() == Some(Layout::Filler) && !wishes.is_empty())
    }

    /// Returns whether a service, its job or a service that it waits for has given cause since a time to undo a version.
    pub fn has_had_own_trouble(&self, workload: usize, since: Duration) -> bool {
        let Some(service) = self.service(workload) else {
            return false;
        };
        let is_flawed = |it: &Wish| it.program().is_some_and(|it| it.flaw != Flaw::None);
        let takes_back = |it: &Wish| it.count.is_none() || it.change == Change::Rollback;
        let has_failed = |attempt: &Task| {
            attempt.ended >= Some(since) && (attempt.is_cut_short || !attempt.has_succeeded)
        };
        let mut attempts = self
            .plan
            .jobs_before(workload)
            .flat_map(|it| self.tasks_of(it));
        self.wishes_since(workload, since).iter().any(is_flawed)
            || self.tasks_of(workload).any(|it| it.lost >= Some(since))
            || attempts.any(has_failed)
            || service.after.is_some_and(|it| {
                self.has_had_own_trouble(it, since)
                    || self.wishes_since(it, since).iter().any(takes_back)
            })
    }

    /// Returns whether a launch may have found no room since a time.
    pub fn has_lacked_room(&self, since: Duration) -> bool {
        self.was_filled_since(since)
            || self.quota_until >= Some(since)
            || self
                .agents
                .iter()
                .any(|agent| agent.drained.is_some_and(|end| since < end + RECOVERY))
    }

    /// Returns whether a service has exactly the wanted instances, and all serve its latest version, or have finished it.
    pub fn is_complete(&self, workload: usize) -> bool {
        let program = self.defined[workload];
        let running = || self.tasks_of(workload).filter(|it| it.runs());
        if self.plan.part(workload) == Some(Part::Setup) {
            let own = self
                .tasks_of(workload)
                .filter(|it| Some(it.launch.program) == program);
            let finished = own.filter(|it| it.has_succeeded).count();
            return running().count() == 0 && Some(finished) >= self.count(workload);
        }
        running().count() == self.count(workload).unwrap_or(0)
            && running().all(|it| it.serves() && Some(it.launch.program) == program)
    }

    /// Describes the instances of a workload that run.
    pub fn describe(&self, workload: usize) -> String {
        let describe = |it: &Task| {
            let (program, agent) = (it.launch.program, it.launch.agent);
            let state = if it.serves() { "serves" } else { "is useless" };
            format!("#{} {state} on {agent}", program.generation)
        };
        let running = Vec::from_iter(self.tasks_of(workload).filter(|it| it.runs()).map(describe));
        let (count, defined) = (
            self.count(workload),
            self.defined[workload].map(|it| it.generation),
        );
        format!("w{workload} should have {count:?} of #{defined:?}, and has {running:?}")
    }

    /// Notes the state of the leading master.
    pub fn see(&mut self, snapshot: &Snapshot) {
        let now = self.now;
        let mut usable = vec![false; self.agents.len()];
        for (id, agent) in snapshot.agents.registered() {
            let Some(number) = faults::agent_number(agent.hostname()) else {
                continue;
            };
            if !self.agent_ids.contains_key(id) {
                self.agent_ids.insert(id.clone(), number);
                self.agents[number].id = Some(id.clone());
            }
            if agent.deactivation().is_some() || agent.unavailability().is_some() {
                self.agents[number].drained = Some(now);
            }
            let used: f64 = agent.used().values().map(|used| used.mem().to_f64()).sum();
            self.agents[number].free_megabytes = Some(agent.total().mem().to_f64() - used);
            usable[number] = agent.is_active() && !self.is_draining(number);
        }
        for (agent, is_usable) in self.agents.iter_mut().zip(usable) {
            agent.usable_since = is_usable.then(|| agent.usable_since.unwrap_or(now));
        }
        if !snapshot.quotas.is_empty() {
            self.quota_until = Some(now);
        }
    }

    /// Ends the tasks that the master has dropped. It sends no message about them to a scheduler that is away.
    pub fn see_dropped(&mut self, snapshot: &Snapshot) {
        let now = self.now;
        let is_dropped = |id: &TaskId, task: &Task| {
            !task.has_arrived && task.ended.is_none() && {
                let mut all = snapshot.frameworks.registered().values();
                all.any(|it| {
                    it.task(id)
                        .is_some_and(|it| it.state() == TaskState::TaskDropped)
                })
            }
        };
        self.change(is_dropped, |it| it.end(now));
    }

    pub fn apply(&mut self, event: &Event) {
        let now = self.now;
        match event {
            Event::Fact(fact) => self.learn(fact),
            Event::Ended(..) => self.disturb(now),
            Event::Healed => self
                .agents
                .iter_mut()
                .for_each(|it| it.broken_until = it.broken_until.min(now)),
            Event::Launched {
                task, container, ..
            } => {
                let Some(task) = self.tasks.get_mut(task) else {
                    return;
                };
                (task.started, task.container) = (Some(now), Some(container.clone()));
                task.has_arrived = true;
                for id in task.launch.volumes() {
                    self.volumes
                        .entry(id.clone())
                        .and_modify(|it| it.has_data = true);
                }
            }
            Event::Said { task, state, .. } if state.is_terminal() => {
                self.change(|id, _| id == task, |it| it.end(now));
                if let Some(task) = self.tasks.get_mut(task) {
                    task.has_succeeded = *state == TaskState::TaskFinished;
                }
            }
            Event::Said {
                task,
                state: TaskState::TaskKilling,
                ..
            } => {
                self.change(
                    |id, _| id == task,
                    |it| {
                        it.lose(now);
                        it.ending.get_or_insert(now);
                    },
                );
            }
            Event::Exited { container, how } => {
                self.change(
                    |_, it| it.container.as_ref() == Some(container),
                    |it| {
                        it.is_cut_short =
                            *how == "killed" && it.ended.is_some_and(|at| now <= at + UPDATE_TIME);
                        it.end(now);
                    },
                );
            }
            Event::VolumeMade(_, id) => _ = self.created.entry(id.clone()).or_insert(now),
            Event::VolumeDeleted(_, id) => {
                self.volumes
                    .get_mut(id)
                    .into_iter()
                    .for_each(|it| it.is_deleted = true);
            }
            _ => {}
        }
    }

    /// Changes some tasks, and notes on their agents if a service has lost one.
    fn change(&mut self, is_meant: impl Fn(&TaskId, &Task) -> bool, change: impl Fn(&mut Task)) {
        for (_, task) in self.tasks.iter_mut().filter(|(id, it)| is_meant(id, it)) {
            change(task);
            let is_failure = task.launch.run.is_none() || task.launch.program.flaw != Flaw::None;
            if task.lost == Some(self.now) && is_failure {
                self.agents[task.launch.agent].last_loss = Some(self.now);
            }
        }
    }

    fn learn(&mut self, fact: &Fact) {
        let now = self.now;
        match fact {
            Fact::Asked(changes) => changes
                .iter()
                .for_each(|(workload, it)| self.wish(*workload, it)),
            Fact::Answered {
                is_accepted, run, ..
            } => {
                for wishes in &mut self.wishes {
                    match wishes.last_mut().filter(|it| it.answered.is_none()) {
                        Some(wish) if *is_accepted => (wish.answered, wish.run) = (Some(now), *run),
                        Some(_) => drop(wishes.pop()),
                        None => {}
                    }
                }
            }
            Fact::Repeated => {
                let open = self.wishes.iter_mut().filter_map(|it| it.last_mut());
                open.filter(|it| it.answered.is_none())
                    .for_each(|it| it.attempts += 1);
            }
            Fact::Draining(agent) => {
                self.agents[*agent].drained = Some(now);
                self.agents[*agent].usable_since = None;
            }
            Fact::Defined(program) => {
                let before = self.defined[program.workload].replace(*program);
                self.replaced.extend(before.map(|it| (it, now)));
            }
            Fact::StopAsked(id) => _ = self.stops_asked.insert(id.clone(), now),
            Fact::Stopping(stop) => {
                let decision = Decision {
                    at: now,
                    reason: stop.reason.clone(),
                    wanted: stop.wanted.clone(),
                };
                self.stops.insert(stop.task.clone(), decision);
            }
            Fact::SuccessReported(task) => _ = self.reported.insert(task.clone()),
            Fact::Exported => self.exported = now,
            Fact::Copying(from, to) => {
                let copy = VolumeCopy {
                    from: from.clone(),
                    began: now,
                    stage: CopyStage::Partial,
                };
                self.copies.insert(to.clone(), copy);
            }
            Fact::Filled(id, origin) => {
                self.filled.insert(id.clone());
                if self.copies.get(id).is_some_and(|it| it.from == *origin) {
                    self.advance_copy(id, CopyStage::Whole);
                }
            }
            Fact::GivenUp(id) => {
                (self.volumes.get_mut(id).into_iter()).for_each(|it| it.is_given_up = true)
            }
            Fact::Chosen(id) => {
                (self.volumes.get_mut(id).into_iter()).for_each(|it| it.chosen = Some(now))
            }
            Fact::Moved(id) => self.advance_copy(id, CopyStage::Confirmed),
            Fact::Sent(launch) => self.add(launch),
            Fact::KillSent(task) => {
                self.change(|id, _| id == task, |it| it.killed = Some(now));
                self.queue_calls_of(self.tasks[task].workload());
            }
            Fact::Arrived(task) => self.change(|id, _| id == task, |it| it.has_arrived = true),
            Fact::NeverStarts(task) => self.change(|id, _| id == task, |it| it.end(now)),
            Fact::Serves(task) => self.change(|id, _| id == task, |it| it.serves_from = Some(now)),
            Fact::Sickened(task) => self.change(
                |id, _| id == task,
                |it| {
                    it.lose(now);
                    it.is_sick = true;
                },
            ),
            Fact::FailedLaunch(task) => {
                if let Some(task) = self.tasks.get(task) {
                    self.agents[task.launch.agent].last_loss = Some(now);
                }
            }
            Fact::ProxyStarted(task, agent) => {
                let proxy = Proxy {
                    agent: *agent,
                    started: now,
                    lost: None,
                    lists: BTreeMap::new(),
                };
                self.proxies.insert(task.clone(), proxy);
            }
            Fact::ProxyEnded(task) => drop(self.proxies.remove(task)),
            Fact::Routed(task, lists) => {
                let proxy = self.proxies.get_mut(task).into_iter();
                proxy.for_each(|it| it.lists.clone_from(lists));
            }
            Fact::Assigned(task, agent) => {
                if self.assigned.get(task).is_none_or(|it| it.0 != *agent) {
                    self.assigned.insert(task.clone(), (agent.clone(), now));
                }
            }
            Fact::Forgotten(task) => _ = self.forgotten.insert(task.clone()),
            Fact::Restored => {
                self.restored = Some(now);
                self.disturb(now);
            }
            Fact::Unreachable(agent) => {
                self.unreachable.insert(agent.clone());
                self.lose_proxies(agent);
                self.change(
                    |_, task| task.launch.agent_id == *agent,
                    |task| {
                        task.is_stranded |= task.killed.is_some();
                        task.lose(now);
                    },
                )
            }
            Fact::MarkedGone(id) => {
                self.gone.insert(id.clone());
                self.lose_proxies(id);
                self.change(|_, it| it.launch.agent_id == *id, |it| it.lose(now));
                let agent = self.agent_ids.get(id).copied();
                for volume in self.volumes.values_mut() {
                    volume.is_on_gone_agent |= Some(volume.agent) == agent;
                }
                self.disturb(now);
            }
            Fact::PowerLost(agent) => self.change(
                |_, it| it.launch.agent == *agent && it.runs(),
                |it| it.end(now),
            ),
            Fact::Frozen(agent) => {
                self.change(|_, it| it.launch.agent == *agent, |it| it.lose(now))
            }
            Fact::Broken(agent, lasts) => self.agents[*agent].broken_until = now + *lasts,
            Fact::ClockStepped => self.has_clock_stepped = true,
            Fact::Disturbed | Fact::FailedWrite => self.disturb(now),
            Fact::SlowWrite(took) => self.extend_disturbance(now.saturating_sub(*took), now + LAG),
            Fact::Promoting(_)
            | Fact::Established(_)
            | Fact::Untried(_)
            | Fact::Evacuated(_)
            | Fact::Probed(_)
            | Fact::Rebalancing(_)
            | Fact::Listed(..)
            | Fact::LimitReached(_)
            | Fact::Recalled(_)
            | Fact::RivalSent(..)
            | Fact::RivalKilled(_)
            | Fact::RivalFailed(..)
            | Fact::Held(..)
            | Fact::Synced(..)
            | Fact::BatchEnded(_)
            | Fact::Released(_)
            | Fact::Batch(..)
            | Fact::FailedCheck(_) => {}
        }
    }

    fn advance_copy(&mut self, id: &str, stage: CopyStage) {
        let copy = self.copies.get_mut(id).into_iter();
        copy.for_each(|it| it.stage = stage);
    }

    fn lose_proxies(&mut self, agent: &AgentId) {
        let number = self.agent_ids.get(agent).copied();
        for proxy in (self.proxies.values_mut()).filter(|it| Some(it.agent) == number) {
            proxy.lost = Some(self.now);
        }
    }

    /// Notes that the calls for the filler's many tasks hold up all others.
    fn queue_calls_of(&mut self, workload: usize) {
        if self.plan.workloads[workload].layout() == Some(Layout::Filler) {
            self.disturb(self.now);
        }
    }

    fn wish(&mut self, workload: usize, change: &Change) {
        self.queue_calls_of(workload);
        let before = self.wishes[workload].last().and_then(|it| it.count);
        self.wishes[workload].push(Wish {
            asked: self.now,
            answered: None,
            change: change.clone(),
            count: match change {
                Change::Define(settings, _) => Some(settings.count),
                Change::Scale(count) => Some(*count),
                Change::Remove | Change::Retire => None,
                Change::Rollback | Change::Trigger | Change::Destroy(_) => before,
            },
            run: None,
            attempts: 1,
        });
    }

    fn add(&mut self, launch: &Launch) {
        let now = self.now;
        for sidecar in &launch.sidecars {
            self.pods.insert(sidecar.clone(), launch.task.clone());
        }
        let assigned = self.assigned_at(&launch.task);
        for id in launch.volumes() {
            let is_shared = launch.shared.contains(id);
            // The IDs of an instance's tasks differ only in their last part. A job has one instance at a time.
            let name = match (id.split_once(".volume-"), launch.run) {
                (Some((name, _)), _) => name,
                (None, Some(_)) => &self.plan.name(launch.program.workload),
                (None, None) => launch.task.as_str().rsplit_once('.').unwrap_or_default().0,
            };
            let volume = self.volumes.entry(id.clone()).or_insert(Volume {
                workload: if is_shared {
                    BACKUP
                } else {
                    launch.program.workload
                },
                agent: launch.agent,
                recorded: self
                    .created
                    .get(id)
                    .map_or(assigned, |made| assigned.min(*made)),
                first_sent: now,
                last_sent: now,
                has_data: false,
                is_deleted: false,
                name: name.to_owned(),
                is_on_gone_agent: false,
                is_given_up: false,
                chosen: None,
            });
            (volume.last_sent, volume.is_given_up) = (now, false);
        }
        let earlier = self.tasks.get(&launch.task).and_then(|it| it.started);
        let task = Task {
            reuses_id: earlier.is_some() && self.forgotten.remove(&launch.task),
            launch: launch.clone(),
            sent: now,
            has_arrived: false,
            container: None,
            started: None,
            serves_from: None,
            is_sick: false,
            has_succeeded: false,
            is_cut_short: false,
            killed: None,
            lost: None,
            is_stranded: false,
            ending: None,
            ended: None,
        };
        self.tasks.insert(launch.task.clone(), task);
    }
}
