//! Reregistration of agents: after a restart, a broken connection, a network partition or a master
//! failover.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use extensions::ends::{ExecutorFate, TaskEnd};
use messages::internal::{
    KillTaskMessage, ReconcileTasksMessage, ShutdownFrameworkMessage, ShutdownMessage,
    SlaveReregisteredMessage,
};
use messages::protocol::MasterToAgent;
use messages::v1;
use messages::v1::scheduler::call::reconcile;
use messages::v1::task_status::{Reason, Source};
use model::Resources;
use model::ids::{AgentId, FrameworkId, TaskId};
use model::task_state::TaskStateExt as _;
use runtime_core::Pid;

use super::conversion::send_checkpointed;
use super::room::sender;
use crate::agents::{AwaitedTasks, Held};
use crate::allocator::messages::{ActivateAgent, RemoveAgent, UpdateAgent};
use crate::effect::Effect;
use crate::executor::Executor;
use crate::input::Unanswered;
use crate::master::Master;
use crate::registry::Operation;
use crate::report::{Report, Reregistration};
use crate::status::Verdict;
use crate::task::{SharedDetails, Task};
use crate::turn::Turn;
use crate::writes::Stage;

impl Master {
    pub(crate) fn reregister_agent(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        message: Reregistration,
    ) {
        if !self.may_register(from) {
            return;
        }
        self.metrics_mut().messages_reregister_slave += 1;
        let mut report = match Report::read(message, &mut self.task_decoder) {
            Ok(report) => report,
            Err(error) => {
                tracing::warn!(%from, %error, "ignoring an agent's re-registration");
                return;
            }
        };
        let Some(id) = report.arrival.info.id.as_ref().map(AgentId::from) else {
            return;
        };
        if !self.admit_report(sender(turn, from), &id, &mut report) {
            return;
        }
        if let Some(transition) = self.writes.transition(&id) {
            let bytes = report.bytes();
            if self.writes.renew(&id, from, report) {
                self.agents.origins.hold(&id, Held::Tasks, bytes);
            } else {
                tracing::info!(agent = %id, ?transition, "ignoring a reregistration while the agent's state is changing");
            }
            return;
        }
        if self.agents.view().gone().contains_key(&id) {
            shut_down(turn, from, "Agent has been marked gone");
            return;
        }
        if self.refuse_if_down(turn, &report.arrival.info.hostname, from) {
            return;
        }
        if let Err(reason) = self.check_domain(&report.arrival.info) {
            tracing::warn!(%from, "ignoring an agent {reason}");
            return;
        }
        if !self.agents.origins.contains(&id) {
            // It may have replaced an agent after the backup from which the registry was restored.
            if !self.remove_predecessors(turn, from.address) {
                return;
            }
            // It is not shut down, so that it keeps its tasks until there is room.
            if self.check_room_for_agent(turn, from).is_err() {
                return;
            }
            self.count_agent(turn, from, &id);
        } else if self.agents.origins.is_inherited(&id) {
            self.count_agent(turn, from, &id);
        }
        // Whether the agent has the same description as before. `None` if it was neither registered
        // nor recovered.
        let unchanged = match self.agents.get(&id) {
            Some(agent) => {
                let hostname = &report.arrival.info.hostname;
                if agent.pid().address.ip() != from.address.ip() || agent.hostname() != hostname {
                    let why = "Agent attempted to reregister with different IP / hostname";
                    shut_down(turn, from, why);
                    return;
                }
                if agent.has_later_report_than(&report.arrival) {
                    tracing::info!(agent = %id, "ignoring a reregistration that a later one has overtaken");
                    return;
                }
                Some(agent.is_as(&report.arrival))
            }
            None => {
                let recovered = self.agents.view().recovered().get(&id);
                recovered.map(|info| **info == report.arrival.full_info())
            }
        };
        if unchanged.is_none() && !self.agents.view().unreachable().contains_key(&id) {
            tracing::warn!(
                agent = %id,
                "an agent returns that the registry doesn't know; if an older registry was put back, check quota, weights and drains"
            );
        }
        let operation = match unchanged {
            Some(true) => {
                self.readmitted(turn, from, &id, report);
                return;
            }
            Some(false) => Operation::UpdateAgent {
                info: report.arrival.full_info().into(),
            },
            None => Operation::MarkReachable {
                info: report.arrival.full_info().into(),
            },
        };
        self.agents.origins.hold(&id, Held::Tasks, report.bytes());
        let stage = Stage::Readmit {
            from: from.clone(),
            agent: id,
            report: Box::new(report),
        };
        self.writes.start(turn, operation, stage);
    }

    /// Readmits an agent after the registry has stored its current description.
    pub(crate) fn readmitted(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &Pid,
        id: &AgentId,
        report: Report,
    ) {
        tracing::info!(agent = %id, %from, "an agent returned");
        self.agents.origins.hold(id, Held::Tasks, 0);
        self.agents
            .origins
            .hold(id, Held::Description, report.description_bytes);
        if self.agents.get(id).is_some() {
            self.take_back(turn, from, id, report);
        } else {
            self.take_in(turn, from, id, report);
        }
        self.continue_maintenance(turn, id);
    }

    /// Adds an agent that was unreachable, or registered with an earlier master. Its report
    /// determines which tasks and executors it runs.
    fn take_in(&mut self, turn: &mut Turn<'_, '_>, from: &Pid, id: &AgentId, report: Report) {
        self.forgive_missed_pings(id);
        let was_recovered = self.agents.forget_recovered(id).is_some();
        let was_unreachable = self.agents.view().unreachable().contains_key(id);
        let Report {
            arrival,
            executors,
            mut tasks,
            frameworks,
            completed,
            ..
        } = report;
        tasks.retain(|task| {
            !self.frameworks.is_removed(task.framework()) && !self.is_acknowledged(task)
        });
        if !was_recovered {
            let message = if was_unreachable {
                "Unreachable agent re-reregistered"
            } else {
                "Unknown agent reregistered"
            };
            for task in &tasks {
                self.revive_task(turn, task, message);
            }
        }
        let lost = self.forget_unreachable_tasks(id);
        let known: Vec<_> = self.known_frameworks(&frameworks);
        self.recover_frameworks(turn, &frameworks);
        let mut agent = arrival.into_agent(id.clone(), from.clone(), turn.env.time);
        agent.mark_returned(turn.env.time);
        self.agents.insert(agent);
        self.metrics_mut().slave_reregistrations += 1;
        for (framework, executor) in executors {
            self.add_executor(&framework, executor);
        }
        for task in tasks {
            self.add_task(turn, task);
        }
        for archive in completed {
            self.recover_history(archive);
        }
        if was_recovered {
            self.keep_room_after_failover(turn, id);
        }
        self.begin_with_agent(turn, id);
        if was_recovered {
            self.resume_offers(turn);
        }
        for (framework, tasks) in lost {
            self.answer_some(turn, &framework, Unanswered::Tasks(tasks));
        }
        let message = SlaveReregisteredMessage {
            slave_id: id.to_proto(),
            reconciliations: Vec::new(),
            connection: Some(self.agent_connection()),
        };
        turn.tell_agent(from, MasterToAgent::Reregistered(message));
        self.end_removed_frameworks(turn, from, &frameworks);
        self.send_frameworks(turn, from, &known);
    }

    /// Forgets the tasks of an agent that was unreachable. Returns those that it did not report, by
    /// framework: their launches were lost, or the agent has forgotten them.
    fn forget_unreachable_tasks(
        &mut self,
        id: &AgentId,
    ) -> BTreeMap<FrameworkId, VecDeque<reconcile::Task>> {
        let mut lost: BTreeMap<_, VecDeque<_>> = BTreeMap::new();
        for (framework, task) in self.agents.remove_unreachable(id) {
            let Some(record) = self.frameworks.get_mut(&framework) else {
                continue;
            };
            let Some(removed) = record.remove_unreachable(&task) else {
                continue;
            };
            // Its framework may have heard that end, and must not get another one.
            if removed.has_reported_end() {
                record.add_completed(removed);
                self.frameworks.recount(&framework);
            } else if removed.is_missing() {
                // The agent's answer may still arrive, and must not be a second end.
                record.add_unlisted_end(task.clone(), v1::TaskState::TaskDropped);
            }
            lost.entry(framework)
                .or_default()
                .push_back(reconcile::Task {
                    task_id: task.to_proto(),
                    agent_id: Some(id.to_proto()),
                });
        }
        lost
    }

    /// Returns whether the framework has acknowledged the end of this task, but the agent had not
    /// received the acknowledgement when it sent its report. Such a task must not be added again:
    /// once the agent receives the acknowledgement, it does not mention the task any more, so
    /// nothing would remove it. If the acknowledgement was lost, the agent repeats the terminal
    /// update.
    fn is_acknowledged(&self, task: &Task) -> bool {
        let framework = self.frameworks.get(task.framework());
        framework.is_some_and(|it| it.has_acknowledged(task))
    }

    /// Informs a framework that a task of an unreachable agent is back. Sends the state from the
    /// agent's last update to the framework, because the agent continues with the updates after it.
    fn revive_task(&mut self, turn: &mut Turn<'_, '_>, task: &Task, message: &str) {
        if let Some(framework) = self.frameworks.get_mut(task.framework()) {
            framework.remove_unreachable(task.id());
            framework.remove_completed(task.id());
            let is_connected = framework.is_connected();
            self.frameworks.recount(task.framework());
            if !is_connected {
                return;
            }
        }
        let verdict = Verdict {
            state: task.reported_state(),
            reason: Reason::AgentReregistered,
            message,
        };
        self.tell_status(
            turn,
            task.framework(),
            verdict.of_running(task, turn.env.time),
        );
    }

    /// Updates an agent that the master still has as registered, and reconciles its tasks and
    /// executors.
    fn take_back(&mut self, turn: &mut Turn<'_, '_>, from: &Pid, id: &AgentId, report: Report) {
        let Report {
            mut arrival,
            executors,
            tasks,
            frameworks,
            ..
        } = report;
        self.forgive_missed_pings(id);
        let was_connected = self.agents.get(id).is_some_and(|it| it.is_connected());
        let is_behind = self.compare_checkpointed(id, &mut arrival);
        let is_undone = self.account_for_operations(id, &arrival);
        self.agents.return_as(id, from, arrival, turn.env.time);
        turn.push(Effect::Link {
            to: from.clone(),
            reconnect: !was_connected,
        });
        if let Some(agent) = self.agents.get(id) {
            turn.allocator(UpdateAgent {
                agent_id: id.clone(),
                facts: Some(agent.facts()),
                total: Some(Arc::clone(agent.total_shared())),
            });
        }
        let reported: BTreeSet<_> = tasks
            .iter()
            .map(|task| (task.framework().clone(), task.id().clone()))
            .collect();
        if is_undone {
            self.release_outdated_launches(turn, id, &reported);
        }
        self.rescind_unfit_offers(turn, id);
        let message = SlaveReregisteredMessage {
            slave_id: id.to_proto(),
            reconciliations: self.ask_for_missing_tasks(turn, id, &reported),
            connection: Some(self.agent_connection()),
        };
        turn.tell_agent(from, MasterToAgent::Reregistered(message));
        if is_behind && let Some(agent) = self.agents.get(id) {
            send_checkpointed(turn, agent);
        }
        self.compare_executors(turn, id, &executors, &reported);
        self.repeat_kills(turn, from, id, &tasks);
        self.end_removed_frameworks(turn, from, &frameworks);
        if was_connected {
            // The allocator is up to date.
        } else if self.adopt(turn, id, tasks, executors) {
            turn.allocator(RemoveAgent {
                agent_id: id.clone(),
            });
            self.give_to_allocator(turn, id);
        } else {
            turn.allocator(ActivateAgent {
                agent_id: id.clone(),
            });
        }
        let known = self.known_frameworks(&frameworks);
        self.recover_frameworks(turn, &frameworks);
        self.send_frameworks(turn, from, &known);
    }

    /// Frees the resources of launches that a returned agent has not accepted and never will. They may
    /// name volumes or reservations that its report has just undone. The tasks stay until the agent has
    /// confirmed their end to their frameworks.
    fn release_outdated_launches(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &AgentId,
        reported: &BTreeSet<(FrameworkId, TaskId)>,
    ) {
        let Some(agent) = self.agents.get(id) else {
            return;
        };
        let now = turn.env.time;
        let dropped = |(framework_id, task_id): &(FrameworkId, TaskId)| {
            let framework = self.frameworks.get(framework_id)?;
            let task = framework.task(task_id)?;
            let verdict = Verdict {
                state: match framework.capabilities().partition_aware() {
                    true => v1::TaskState::TaskDropped,
                    false => v1::TaskState::TaskLost,
                },
                reason: Reason::Reconciliation,
                message: "The agent reregistered with other resources before it had the task",
            };
            (task.state() == v1::TaskState::TaskStaging).then(|| {
                (
                    framework_id.clone(),
                    task_id.clone(),
                    verdict.of_task(task, now),
                )
            })
        };
        let missing = agent.tasks().iter().filter(|it| !reported.contains(it));
        let ended: Vec<_> = missing.filter_map(dropped).collect();
        for (framework, task, status) in ended {
            self.update_task(turn, &framework, &task, &status, None);
        }
    }

    /// Removes the executors that a returned agent does not report. Keeps an executor if one of its
    /// live tasks is not reported either: the launch may still be on its way, or lost. The agent's
    /// next status of that task decides (see [`Self::update_executor_from_status`]).
    fn compare_executors(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &AgentId,
        executors: &[(FrameworkId, Executor)],
        reported_tasks: &BTreeSet<(FrameworkId, TaskId)>,
    ) {
        let Some(agent) = self.agents.get(id) else {
            return;
        };
        let reported: BTreeSet<_> = executors
            .iter()
            .map(|(framework, executor)| (framework.clone(), executor.id().clone()))
            .collect();
        let executors = agent.executors().iter();
        let missing: BTreeSet<_> = executors.filter(|it| !reported.contains(it)).collect();
        let mut awaited = AwaitedTasks::default();
        for key in agent
            .tasks()
            .iter()
            .filter(|it| !reported_tasks.contains(it))
        {
            let (framework, task) = key;
            let record = self.frameworks.get(framework).and_then(|it| it.task(task));
            let live = record.filter(|it| it.is_live());
            if let Some(executor) = live.and_then(|it| it.executor())
                && missing.contains(&(framework.clone(), executor.clone()))
            {
                awaited.add(framework, task, executor);
            }
        }
        let gone = missing.into_iter();
        let gone: Vec<_> = gone
            .filter(|(framework, executor)| !awaited.has(framework, executor))
            .cloned()
            .collect();
        if let Some(agent) = self.agents.get_mut(id) {
            agent.await_tasks(awaited);
        }
        for (framework, executor) in gone {
            self.remove_executor(turn, &framework, id, &executor);
        }
    }

    /// Uses a task's status to find out whether its executor exists. This concerns tasks that were
    /// sent to a running executor, and tasks that a returned agent did not report.
    ///
    /// The message about an executor's exit may have been lost. So the executor is removed if the
    /// agent says that it has terminated, or if the agent never received the task and no other task
    /// is on its way to the executor. If the task runs or the executor itself ended it, the
    /// executor exists. If the agent ended the task for another reason, the executor's state
    /// remains open.
    pub(crate) fn update_executor_from_status(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &AgentId,
        (framework, task): (&FrameworkId, &TaskId),
        status: &v1::TaskStatus,
    ) {
        let Some(agent) = self.agents.get_mut(id) else {
            return;
        };
        let Some(executor) = agent.awaited_by(framework, task).cloned() else {
            return;
        };
        let is_over = status.state().is_terminal();
        let is_gone = match TaskEnd::of(status).details.executor.filter(|_| is_over) {
            Some(ExecutorFate::Gone) => true,
            Some(ExecutorFate::MissedTask) => !agent.missed_task(framework, task, &executor),
            None => false,
        };
        if is_gone {
            self.remove_executor(turn, framework, id, &executor);
        } else if !is_over || status.source() == Source::Executor {
            agent.confirm_executor(framework, &executor);
        }
    }

    /// Restores tasks and executors that were given up when the agent disconnected, because their
    /// framework does not use checkpointing. They survive if only the connection broke and the
    /// agent kept running. Returns whether any of them use resources.
    fn adopt(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &AgentId,
        tasks: Vec<Task>,
        executors: Vec<(FrameworkId, Executor)>,
    ) -> bool {
        let is_lost = |master: &Self, framework: &FrameworkId| {
            let framework = master.frameworks.get(framework);
            framework.is_some_and(|it| !it.info().checkpoint())
        };
        let mut adopted = false;
        for (framework, executor) in executors {
            let known = self.frameworks.get(&framework);
            if is_lost(self, &framework)
                && known.is_some_and(|it| it.executor(id, executor.id()).is_none())
            {
                self.add_executor(&framework, executor);
                adopted = true;
            }
        }
        for task in tasks {
            let known = self.frameworks.get(task.framework());
            if is_lost(self, task.framework())
                && known.is_some_and(|it| it.task(task.id()).is_none())
                && !self.is_acknowledged(&task)
            {
                self.revive_task(turn, &task, "Disconnected agent reregistered");
                // A task that ended in the meantime must still be acknowledged, but uses no
                // resources.
                adopted |= task.is_live();
                self.add_task(turn, task);
            }
        }
        adopted
    }

    /// Returns reconciliation requests for tasks that the agent did not report. Their launch may
    /// have been lost, or may have crossed with the report.
    fn ask_for_missing_tasks(
        &mut self,
        turn: &Turn<'_, '_>,
        id: &AgentId,
        reported: &BTreeSet<(FrameworkId, TaskId)>,
    ) -> Vec<ReconcileTasksMessage> {
        let Some(agent) = self.agents.get(id) else {
            return Vec::new();
        };
        let mut missing: BTreeMap<&FrameworkId, Vec<v1::TaskStatus>> = BTreeMap::new();
        for key in agent.tasks().iter().filter(|it| !reported.contains(it)) {
            let (framework, task) = key;
            let record = self.frameworks.get_mut(framework);
            if let Some(task) = record.and_then(|record| record.task_mut(task)) {
                task.mark_missing();
                let verdict = Verdict {
                    state: task.reported_state(),
                    reason: Reason::Reconciliation,
                    message: "Reconciliation request",
                };
                let status = verdict.of(task.id(), Some(id), turn.env.time);
                missing.entry(framework).or_default().push(status);
            }
        }
        missing
            .into_iter()
            .map(|(framework, statuses)| ReconcileTasksMessage {
                framework_id: framework.to_proto(),
                statuses,
                framework: self.frameworks.get(framework).map(|it| it.info().clone()),
            })
            .collect()
    }

    /// Repeats the kills that the agent may have missed while it was disconnected.
    fn repeat_kills(&self, turn: &mut Turn<'_, '_>, to: &Pid, id: &AgentId, tasks: &[Task]) {
        let Some(agent) = self.agents.get(id) else {
            return;
        };
        for task in tasks.iter().filter(|task| task.is_live()) {
            if agent.was_killed(task.framework(), task.id()) {
                let message = KillTaskMessage {
                    framework_id: task.framework().to_proto(),
                    task_id: task.id().to_proto(),
                    kill_policy: None,
                };
                turn.tell_agent(to, MasterToAgent::KillTask(message));
            }
        }
    }

    /// Tells the agent to shut down frameworks that were removed.
    fn end_removed_frameworks(
        &self,
        turn: &mut Turn<'_, '_>,
        to: &Pid,
        frameworks: &[v1::FrameworkInfo],
    ) {
        for id in frameworks.iter().filter_map(|it| it.id.as_ref()) {
            if self.frameworks.is_removed(&FrameworkId::from(id)) {
                let message = ShutdownFrameworkMessage {
                    framework_id: id.clone(),
                };
                turn.tell_agent(to, MasterToAgent::ShutdownFramework(message));
            }
        }
    }

    /// Returns the IDs of the frameworks that the master already knows.
    fn known_frameworks(&self, frameworks: &[v1::FrameworkInfo]) -> Vec<FrameworkId> {
        frameworks
            .iter()
            .filter_map(|it| it.id.as_ref())
            .map(FrameworkId::from)
            .filter(|id| self.frameworks.get(id).is_some())
            .collect()
    }

    /// Sends the agent the current description and address of its frameworks.
    fn send_frameworks(&self, turn: &mut Turn<'_, '_>, to: &Pid, frameworks: &[FrameworkId]) {
        for framework in frameworks.iter().filter_map(|id| self.frameworks.get(id)) {
            turn.tell_agent(
                to,
                MasterToAgent::UpdateFramework(framework.update_message()),
            );
        }
    }

    /// Adds completed tasks from the agent's report to their framework's history.
    fn recover_history(&mut self, archive: messages::internal::archive::Framework) {
        let Some(id) = archive.framework_info.id.as_ref().map(FrameworkId::from) else {
            return;
        };
        if let Some(framework) = self.frameworks.get_mut(&id) {
            for mut task in archive.tasks {
                let resources = Resources::from_proto(&task.resources).unwrap_or_default();
                let agent = AgentId::from(&task.agent_id);
                let details = SharedDetails::take_from(&mut task);
                let task = Task::reported(&task, id.clone(), agent, resources.into(), details);
                framework.add_completed(task.into());
            }
        }
        self.frameworks.recount(&id);
    }
}

pub(super) fn shut_down(turn: &mut Turn<'_, '_>, to: &Pid, why: &str) {
    let message = ShutdownMessage {
        message: Some(why.to_owned()),
    };
    turn.tell_agent(to, MasterToAgent::Shutdown(message));
}

#[cfg(test)]
mod tests;
