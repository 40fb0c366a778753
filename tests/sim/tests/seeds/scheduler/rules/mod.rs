//! The scheduler's rules, as invariants. Each has its own file.
//!
//! A rule returns early only where it promises nothing. A case beyond a limit of its promise goes through [`Truth::violates`].
//! [`Rule::unmet`] is asked again when a lasting trouble has ended, so it can put a check off until then.

mod batches;
mod capacity;
mod changes;
mod clocks;
mod data;
mod demand;
mod doubt;
mod gates;
mod images;
mod limits;
mod moves;
mod names;
mod newest;
mod once;
mod order;
mod places;
mod preemption;
mod requests;
mod restores;
mod resume;
mod room;
mod shares;
mod spread;
mod turns;
mod versions;
mod victims;
mod waits;
mod written;

use std::any::Any;
use std::sync::Arc;
use std::time::Duration;

use extensions::ends::TaskEnd;
use extensions::launches::Recalled;
use master::registrar::messages::Apply;
use master_core::allocator::messages::UpdateEarmarks;
use master_core::registry::Operation;
use messages::internal::{
    ApplyOperationMessage, KillTaskMessage, RunTaskGroupMessage, RunTaskMessage,
    StatusUpdateMessage,
};
use messages::v1::{TaskInfo, TaskState};
use model::claims::{PREEMPTIBLE_LABEL, has_label};
use model::ids::{AgentId, OfferId, TaskId};
use model::task_state::TaskStateExt as _;
use serde_json::Value;

use super::facts::{self, Fact, Launch};
use super::plan::{Lasting, Plan};
use super::rivals::is_rival;
use super::truth::Truth;
use crate::auditor::Sight;
use crate::events::{Event, Request};

/// Time between two looks at the whole cluster.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// A promise of the scheduler. Each method returns a description of how it is broken.
trait Rule: Send {
    fn name(&self) -> &'static str;

    /// Checks an event, which the truth already contains.
    fn event(&mut self, _event: &Event, _truth: &Truth) -> Option<String> {
        None
    }

    /// Checks the whole cluster from time to time.
    fn look(&mut self, _truth: &Truth) -> Option<String> {
        None
    }

    /// Returns what still has to happen after the faults.
    fn unmet(
        &self,
        _expectation: &Expectation,
        _report: &Report,
        _truth: &Truth,
    ) -> Option<String> {
        None
    }
}

/// The circumstances in which the cluster should come to rest.
pub struct Expectation {
    /// Time when the faults ended.
    pub since: Duration,
    /// The trouble that goes on.
    pub despite: Option<Lasting>,
}

/// A scheduler's reports to the operator.
pub struct Report {
    pub asked: Duration,
    /// The status of each workload that exists.
    pub statuses: Vec<Option<Value>>,
    /// The list of volumes.
    pub volumes: Value,
}

/// Checks all rules.
pub struct Rules {
    pub truth: Truth,
    /// Whether the operator has done all actions of the plan.
    pub is_work_done: bool,
    /// Whether the operator has yet to do the work that follows the recovery.
    pub is_late_work_due: bool,
    /// Whether that work has reached the point at which the late faults begin.
    pub are_late_faults_due: bool,
    /// The operator's latest look at the status.
    pub report: Option<Report>,
    all: Vec<Box<dyn Rule>>,
    next_look: Duration,
}

type Broken = Vec<(&'static str, String)>;

impl Rules {
    pub fn new(plan: Arc<Plan>) -> Self {
        Self {
            truth: Truth::new(plan),
            is_work_done: false,
            is_late_work_due: false,
            are_late_faults_due: false,
            report: None,
            all: vec![
                Box::new(restores::Restores::default()),
                Box::<capacity::Capacity>::default(),
                Box::new(doubt::Doubt::default()),
                Box::new(data::Data),
                Box::new(newest::Newest),
                Box::new(once::Once::default()),
                Box::new(resume::Resume),
                Box::new(moves::Moves),
                Box::new(places::Places),
                Box::new(spread::Spread::default()),
                Box::new(changes::Changes),
                Box::new(versions::Versions::default()),
                Box::new(images::Images::default()),
                Box::new(written::Written::default()),
                Box::new(gates::Gates::default()),
                Box::new(order::Order::default()),
                Box::new(waits::Waits),
                Box::new(clocks::Clocks::default()),
                Box::new(requests::Requests),
                Box::new(names::Names::default()),
                Box::new(room::Room::default()),
                Box::new(preemption::Preemption::default()),
                Box::new(shares::Shares::default()),
                Box::new(turns::Turns::default()),
                Box::new(victims::Victims::default()),
                Box::new(limits::Limits::default()),
                Box::new(batches::Batches::default()),
            ],
            next_look: Duration::ZERO,
        }
    }

    pub fn event(&mut self, at: Duration, event: &Event) -> Broken {
        // Within a step, the clocks of hosts differ.
        self.truth.now = self.truth.now.max(at);
        self.truth.apply(event);
        let all = self.all.iter_mut();
        all.filter_map(|it| Some((it.name(), it.event(event, &self.truth)?)))
            .collect()
    }

    pub fn look(&mut self, at: Duration, sight: &Sight<'_>) -> Broken {
        self.truth.now = self.truth.now.max(at);
        sight.snapshot.into_iter().for_each(|it| self.truth.see(it));
        sight
            .snapshot
            .into_iter()
            .for_each(|snapshot| self.truth.rivals.see_peaks(snapshot));
        if at < self.next_look {
            return Broken::new();
        }
        self.next_look = at + LOOK_INTERVAL;
        self.truth.forget_losses();
        sight.snapshot.into_iter().for_each(|it| {
            self.truth.see_dropped(it);
            (self.truth.rivals).see_tasks(it, &self.truth.plan, self.truth.now);
        });
        let all = self.all.iter_mut();
        let broken = all
            .filter_map(|rule| Some((rule.name(), rule.look(&self.truth)?)))
            .collect();
        self.truth.rivals.peaks.fill(0.0);
        broken
    }

    /// Returns a rule whose promise is still open, and the reason.
    pub fn unmet(&self, expectation: &Expectation) -> Option<(&'static str, String)> {
        let wishes = self.truth.wishes.iter().flatten();
        let changed = wishes.map(|it| it.answered.unwrap_or(Duration::MAX));
        let since = changed.fold(expectation.since, Duration::max);
        let Some(report) = self.report.as_ref().filter(|it| it.asked > since) else {
            return Some(("waits", "the operator has no recent status".to_owned()));
        };
        // Only the look at which all promises are kept counts.
        let cases = self.truth.cases.borrow().clone();
        let mut all = self.all.iter();
        let unmet =
            all.find_map(|it| Some((it.name(), it.unmet(expectation, report, &self.truth)?)));
        unmet.inspect(|_| drop(self.truth.cases.replace(cases)))
    }

    /// Returns the number of the rivals' tasks that have succeeded.
    pub fn rivals_successes(&self) -> usize {
        let tasks = self.truth.reported.iter();
        tasks.filter(|task| is_rival(task.as_str())).count()
    }

    /// Returns the IDs of a service's volumes.
    pub fn volumes_of(&self, workload: usize) -> Vec<String> {
        let volumes = self.truth.volumes.iter();
        let own = volumes.filter(|(_, it)| it.workload == workload && !it.is_deleted);
        own.map(|(id, _)| id.clone()).collect()
    }

    /// Returns what a message between the daemons tells of the scheduler's calls and their effects.
    pub fn events_in(&self, message: &dyn Any) -> Vec<Event> {
        let instance = |id| {
            let id = TaskId::from(id);
            self.truth
                .tasks
                .get(self.truth.pods.get(&id).unwrap_or(&id))
        };
        let mut facts = Vec::new();
        if let Some(RunTaskMessage { task, .. }) = message.downcast_ref() {
            return launches(std::slice::from_ref(task));
        } else if let Some(RunTaskGroupMessage { task_group, .. }) = message.downcast_ref() {
            return launches(&task_group.tasks);
        } else if let Some(ApplyOperationMessage { operation_info, .. }) = message.downcast_ref() {
            let request = Request::of(&AgentId::from(""), operation_info);
            let destroyed = operation_info
                .destroy
                .iter()
                .flat_map(|it| &it.volumes)
                .skip(1);
            let more = destroyed.map(|it| Request {
                destroys: facts::volume_id(it),
                ..request.clone()
            });
            return more
                .chain([request.clone()])
                .map(|it| Event::Requested(Some(0), it))
                .collect();
        } else if let Some(KillTaskMessage { task_id, .. }) = message.downcast_ref() {
            let task = instance(task_id).filter(|it| it.killed.is_none());
            facts.extend(task.map(|it| Fact::KillSent(it.launch.task.clone())));
            facts.extend(is_rival(&task_id.value).then(|| Fact::RivalKilled(task_id.into())));
        } else if let Some(StatusUpdateMessage { update, .. }) = message.downcast_ref()
            && let Some(task) = instance(&update.status.task_id)
                .filter(|it| it.started.is_none() && it.ended.is_none())
            && update.status.state().is_terminal()
        {
            if update.status.state() != TaskState::TaskDropped {
                facts.push(Fact::Arrived(task.launch.task.clone()));
            }
            facts.push(Fact::NeverStarts(task.launch.task.clone()));
        } else if let Some(StatusUpdateMessage { update, .. }) = message.downcast_ref()
            && update.status.state() == TaskState::TaskFinished
        {
            facts.push(Fact::SuccessReported((&update.status.task_id).into()));
        } else if let Some(StatusUpdateMessage { update, .. }) = message.downcast_ref()
            && is_rival(&update.status.task_id.value)
            && update.status.state().is_terminal()
        {
            let cause = TaskEnd::of(&update.status).cause;
            facts.push(Fact::RivalFailed((&update.status.task_id).into(), cause));
        } else if let Some(extensions::results::Review { released, .. }) = message.downcast_ref() {
            facts.extend(released.iter().copied().map(Fact::Released));
        } else if let Some(Recalled { launches, .. }) = message.downcast_ref() {
            let task = launches
                .iter()
                .find_map(|launch| self.truth.tasks.get(&launch.task));
            facts.extend(task.map(|task| Fact::Recalled(task.launch.agent)));
        } else if let Some(UpdateEarmarks { agent_id, earmarks }) = message.downcast_ref() {
            let is_urgent = earmarks.iter().any(|earmark| earmark.is_urgent);
            facts.push(Fact::Held(agent_id.clone(), is_urgent));
        } else if let Some(Apply { operation, .. }) = message.downcast_ref() {
            facts.extend(match operation {
                Operation::MarkUnreachable { agent, .. } | Operation::RemoveAgent { agent } => {
                    Some(Fact::Unreachable(agent.clone()))
                }
                Operation::MarkGone { agent, .. } => Some(Fact::MarkedGone(agent.clone())),
                _ => None,
            });
        }
        facts.into_iter().map(Event::Fact).collect()
    }
}

fn launches(tasks: &[TaskInfo]) -> Vec<Event> {
    let ids = tasks
        .iter()
        .map(|it| ((&it.task_id).into(), (&it.agent_id).into()));
    let accepted = Event::Accepted(0, OfferId::from(""), ids.collect(), 0.0);
    let sent = Launch::of(tasks).map(|it| Event::Fact(Fact::Sent(it)));
    let of_rivals = tasks
        .iter()
        .filter(|it| is_rival(&it.task_id.value))
        .map(|it| {
            let is_preemptible = has_label(it.labels.as_ref(), PREEMPTIBLE_LABEL);
            Event::Fact(Fact::RivalSent(
                (&it.task_id).into(),
                (&it.agent_id).into(),
                is_preemptible,
            ))
        });
    [accepted]
        .into_iter()
        .chain(sent)
        .chain(of_rivals)
        .collect()
}
