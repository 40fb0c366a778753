//! Adds, updates and removes tasks, executors and offers. All accounting of their resources happens
//! here.

use std::sync::Arc;

use messages::v1;
use messages::v1::master::event as operator_event;
use messages::v1::scheduler::Event;
use messages::v1::task_status::{Reason, Source};
use model::Resources;
use model::ids::{AgentId, ExecutorId, FrameworkId, OfferId, TaskId};
use model::task_state::TaskStateExt as _;
use model::values::Values as _;
use runtime_core::Time;

use crate::allocator::messages::RecoverResources;
use crate::effect::DriverDetail;
use crate::executor::Executor;
use crate::master::Master;
use crate::offers::Offer;
use crate::status::Verdict;
use crate::task::Task;
use crate::turn::Turn;
use crate::{events, operators};

impl Master {
    /// Sends an event to a framework. Returns whether the framework is connected.
    pub(crate) fn tell(
        &self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        event: Event,
        driver: DriverDetail,
    ) -> bool {
        let Some(framework) = self.frameworks.get(framework) else {
            return false;
        };
        match framework.connection() {
            Some(to) if framework.is_connected() => {
                turn.event(Some(framework.id()), to, event, driver);
                true
            }
            _ => false,
        }
    }

    /// Sends a status that the master created itself.
    pub(crate) fn tell_status(
        &self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        status: v1::TaskStatus,
    ) {
        self.tell(
            turn,
            framework,
            events::update(status),
            DriverDetail::Update(None),
        );
    }

    /// Adds a task to its framework and agent. Its resources count as used if it is live.
    pub(crate) fn add_task(&mut self, turn: &mut Turn<'_, '_>, mut task: Task) {
        let live = task.is_live();
        let Some(framework) = self.frameworks.get_mut(task.framework()) else {
            return;
        };
        framework.remove_unlisted_end(task.id());
        framework.share(&mut task);
        let task = Arc::new(task);
        if live {
            framework.use_resources(task.resources());
        }
        framework.add_task(Arc::clone(&task));
        self.task_logins.add(&task);
        self.frameworks.recount(task.framework());
        if let Some(agent) = self.agents.get_mut(task.agent()) {
            agent.add_task(task.framework(), task.id());
            if live {
                agent.use_resources(task.framework(), &task.resources_shared());
            }
        }
        if live && !self.holds.on(task.agent()).is_empty() {
            self.holds.consume(
                turn,
                task.agent(),
                task.framework(),
                task.resources().quantities(),
            );
        }
        self.tell_of_task(turn, &task, || v1::master::Event {
            task_added: Some(operator_event::TaskAdded {
                task: task.to_proto(),
            }),
            ..operators::event(operator_event::Type::TaskAdded)
        });
    }

    /// Sends an event about a task to the operators who may see it.
    fn tell_of_task(
        &self,
        turn: &mut Turn<'_, '_>,
        task: &Task,
        make: impl Fn() -> v1::master::Event,
    ) {
        let Some(info) = self.frameworks.get(task.framework()).map(|own| own.info()) else {
            return;
        };
        for reads_values in [true, false] {
            let may_see = |principal: Option<&str>| {
                let viewer = self.viewer(principal);
                viewer.sees_task(task, info)
                    && viewer.reads_values(task.owner(info)) == reads_values
            };
            self.operators.tell_those(turn, may_see, || {
                let mut event = make();
                if !reads_values {
                    event
                        .task_added
                        .iter_mut()
                        .for_each(|added| added.task.hide_values());
                    event
                        .task_updated
                        .iter_mut()
                        .for_each(|updated| updated.status.hide_values());
                }
                event
            });
        }
    }

    /// Updates a task with a new status. If the task has ended, frees its resources immediately,
    /// without waiting for the acknowledgement.
    pub(crate) fn update_task(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        task_id: &TaskId,
        status: &v1::TaskStatus,
        latest: Option<v1::TaskState>,
    ) {
        self.record_task_status(turn, (framework_id, task_id), status, latest, true);
    }

    /// Does the same as [`Self::update_task`]. Without `has_room`, only the essentials of the status are kept.
    pub(crate) fn record_task_status(
        &mut self,
        turn: &mut Turn<'_, '_>,
        (framework_id, task_id): (&FrameworkId, &TaskId),
        status: &v1::TaskStatus,
        latest: Option<v1::TaskState>,
        has_room: bool,
    ) {
        let Some(framework) = self.frameworks.get_mut(framework_id) else {
            return;
        };
        let Some(task) = framework.task_mut(task_id) else {
            return;
        };
        let before = task.state();
        let was_live = task.is_live();
        let told = v1::TaskState::try_from(status.state).unwrap_or(v1::TaskState::TaskUnknown);
        let bytes_before = task.bytes();
        let is_new = task.push_status(status, latest.unwrap_or(told));
        if !has_room {
            task.shorten_statuses();
        }
        let bytes_after = task.bytes();
        let after = task.state();
        let ended = was_live && !task.is_live();
        let agent_id = task.agent().clone();
        let resources = task.resources_shared();
        if ended && let Some((role, start)) = task.role().zip(task.started()) {
            let length = turn.env.time.since(Time::from_seconds(start));
            self.starvation.task_ended(role, length, turn.env.now);
        }
        framework.resize_task(bytes_before, bytes_after);
        if before != after {
            let counts = framework.counts_mut();
            counts.remove(before);
            counts.add(after);
            if after.is_terminal() {
                framework.metrics_mut().ended(after);
            }
        }
        if ended {
            framework.release(&resources);
            if let Some(agent) = self.agents.get_mut(&agent_id) {
                agent.release(framework_id, &resources);
            }
            self.keep_place(turn, (framework_id, task_id), &agent_id, &resources);
            self.free(turn, framework_id, &agent_id, &resources);
            // The status may describe an earlier state than the latest one, and then its reason
            // does not explain the task's end.
            let reason = status.reason.filter(|_| told.is_terminal());
            let why = reason.map(|_| (status.source(), status.reason()));
            self.metrics_mut().task_ended(after, why);
        }
        if bytes_before != bytes_after {
            self.frameworks.recount(framework_id);
        }
        let checked = matches!(
            status.reason,
            Some(reason) if reason == i32::from(Reason::TaskCheckStatusUpdated)
                || reason == i32::from(Reason::TaskHealthCheckStatusUpdated)
        );
        if (is_new || checked)
            && self.operators.len() > 0
            && let Some(framework) = self.frameworks.get(framework_id)
            && let Some(task) = framework.task(task_id)
        {
            self.tell_of_task(turn, task, || v1::master::Event {
                task_updated: Some(operator_event::TaskUpdated {
                    framework_id: framework_id.to_proto(),
                    status: status.clone(),
                    state: after.into(),
                }),
                ..operators::event(operator_event::Type::TaskUpdated)
            });
        }
    }

    /// Moves a task from its framework and agent to the framework's history.
    pub(crate) fn remove_task(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        task_id: &TaskId,
        to: History,
    ) {
        let Some(framework) = self.frameworks.get_mut(framework_id) else {
            return;
        };
        let Some(task) = framework.remove_task(task_id) else {
            return;
        };
        self.task_logins.remove(&task);
        let live = task.is_live();
        if live {
            framework.release(task.resources());
        }
        match to {
            History::Completed => framework.add_completed(Arc::clone(&task)),
            History::Unreachable => framework.add_unreachable(Arc::clone(&task)),
        }
        self.frameworks.recount(framework_id);
        if let Some(agent) = self.agents.get_mut(task.agent()) {
            agent.remove_task(framework_id, task_id);
            if live {
                agent.release(framework_id, task.resources());
            }
        }
        if live {
            self.free(turn, framework_id, task.agent(), task.resources());
        }
        if to == History::Unreachable {
            let (framework, task_id) = (framework_id.clone(), task_id.clone());
            self.agents
                .add_unreachable_task(task.agent(), framework, task_id);
        }
        self.check_drain(turn, task.agent());
    }

    /// Ends a task by decision of the master: informs the framework and moves the task to the
    /// history. If the framework already knows a terminal state that it has not acknowledged, this
    /// state is sent again instead of the verdict.
    pub(crate) fn end_task(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        task: &TaskId,
        end: End<'_>,
    ) {
        let Some(record) = self.frameworks.get(framework).and_then(|it| it.task(task)) else {
            return;
        };
        let now = turn.env.time;
        let has_ended = record.reported_state().is_terminal();
        let status = match (has_ended, end.unreachable_since) {
            (true, _) => Verdict::latest(record).of_running(record, now),
            (false, None) => end.verdict.of_task(record, now),
            (false, Some(since)) => {
                crate::status::unreachable_since(end.verdict.of_task(record, now), since)
            }
        };
        if !has_ended {
            self.update_task(turn, framework, task, &status, None);
        }
        self.remove_task(turn, framework, task, end.history);
        if end.tell {
            self.tell_status(turn, framework, status);
        }
    }

    /// Adds an executor to its framework and agent.
    pub(crate) fn add_executor(&mut self, framework_id: &FrameworkId, executor: Executor) {
        let Some(framework) = self.frameworks.get_mut(framework_id) else {
            return;
        };
        framework.use_resources(executor.resources());
        if let Some(agent) = self.agents.get_mut(executor.agent()) {
            agent.add_executor(framework_id, executor.id());
            let resources = Arc::new(executor.resources().clone());
            agent.use_resources(framework_id, &resources);
        }
        framework.add_executor(Arc::new(executor));
        self.frameworks.recount(framework_id);
    }

    /// Removes an executor and frees its resources. Returns whether it existed.
    pub(crate) fn remove_executor(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework_id: &FrameworkId,
        agent_id: &AgentId,
        executor_id: &ExecutorId,
    ) -> bool {
        let removed = self.frameworks.get_mut(framework_id).and_then(|framework| {
            let executor = framework.remove_executor(agent_id, executor_id)?;
            framework.release(executor.resources());
            Some(executor)
        });
        let Some(executor) = removed else {
            return false;
        };
        self.frameworks.recount(framework_id);
        if let Some(agent) = self.agents.get_mut(agent_id) {
            agent.remove_executor(framework_id, executor_id);
            agent.release(framework_id, executor.resources());
        }
        self.free(turn, framework_id, agent_id, executor.resources());
        true
    }

    /// Removes and returns an offer. The caller must free or use its resources.
    pub(crate) fn remove_offer(&mut self, id: &OfferId) -> Option<Arc<Offer>> {
        let offer = self.offers.remove(id)?;
        if let Some(framework) = self.frameworks.get_mut(offer.framework()) {
            framework.remove_offer(offer.resources());
        }
        Some(offer)
    }

    /// Rescinds an offer and frees its resources.
    pub(crate) fn rescind(&mut self, turn: &mut Turn<'_, '_>, id: &OfferId) {
        if let Some(offer) = self.discard_offer(turn, id) {
            let event = events::rescind(id);
            self.tell(turn, offer.framework(), event, DriverDetail::None);
        }
    }

    /// Removes an offer without informing its framework, and frees its resources.
    pub(crate) fn discard_offer(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &OfferId,
    ) -> Option<Arc<Offer>> {
        let offer = self.remove_offer(id)?;
        self.free(turn, offer.framework(), offer.agent(), offer.resources());
        Some(offer)
    }

    /// Returns resources to the allocator. Does nothing if the agent or framework was removed,
    /// because the allocator has already removed its resources too.
    pub(crate) fn free(
        &self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        agent: &AgentId,
        resources: &Resources,
    ) {
        let known = self.agents.get(agent).is_some() && self.frameworks.get(framework).is_some();
        if known && !resources.is_empty() {
            turn.allocator(RecoverResources {
                framework_id: framework.clone(),
                agent_id: agent.clone(),
                resources: resources.clone(),
                refuse: None,
            });
        }
    }

    /// Refuses to launch a task: sends the verdict to the framework, without creating a record of
    /// the task.
    pub(crate) fn refuse_task(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        (task, agent): (&v1::TaskId, &v1::AgentId),
        verdict: Verdict<'_>,
    ) {
        let (task, agent) = (TaskId::from(task), AgentId::from(agent));
        let status = verdict.of(&task, Some(&agent), turn.env.time);
        self.metrics_mut()
            .task_ended(verdict.state, Some((Source::Master, verdict.reason)));
        if verdict.state == v1::TaskState::TaskError
            && let Some(framework) = self.frameworks.get_mut(framework)
        {
            framework.add_unlisted_end(task, verdict.state);
        }
        self.tell_status(turn, framework, status);
    }
}

/// The history that a removed task moves to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum History {
    Completed,
    Unreachable,
}

/// Describes how the master ends a task.
#[derive(Debug, Clone, Copy)]
pub(crate) struct End<'a> {
    pub(crate) verdict: Verdict<'a>,
    pub(crate) unreachable_since: Option<runtime_core::Time>,
    pub(crate) history: History,
    /// Whether to inform the framework.
    pub(crate) tell: bool,
}
