//! Removal of agents that are unreachable, gone, unregistered or replaced.

use messages::v1::TaskState;
use messages::v1::master::event as operator_event;
use messages::v1::task_status::Reason;
use model::ids::{AgentId, FrameworkId};
use runtime_core::Time;

use super::lifecycle::{End, History};
use crate::allocator::messages::RemoveAgent;
use crate::effect::DriverDetail;
use crate::input::Timer;
use crate::master::Master;
use crate::offers::offer_ids;
use crate::registry::Operation;
use crate::removals::{Failure, Waiting};
use crate::status::Verdict;
use crate::turn::Turn;
use crate::writes::{Removal, Stage};
use crate::{events, operators};

impl Master {
    /// Schedules an agent to be marked unreachable, because it did not answer pings or did not
    /// return. The rate limit for removals may delay this.
    pub(crate) fn schedule_removal(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent: &AgentId,
        failure: Failure,
        why: &str,
    ) {
        let waiting = Waiting {
            why: why.to_owned(),
            failure,
        };
        let interval = self.config.agent_removal_interval;
        let Some(delay) = self
            .removals
            .add(agent.clone(), waiting, interval, turn.env.now)
        else {
            return;
        };
        self.metrics_mut().slave_unreachable_scheduled += 1;
        if delay.is_zero() {
            self.remove_in_turn(turn, agent);
        } else {
            turn.set_timer(
                Timer::AgentRemoval {
                    agent: agent.clone(),
                },
                delay,
            );
        }
    }

    /// Marks a scheduled agent unreachable, unless it has recovered in the meantime.
    pub(crate) fn remove_in_turn(&mut self, turn: &mut Turn<'_, '_>, agent: &AgentId) {
        let Some(Waiting { why, failure }) = self.removals.take(agent) else {
            return;
        };
        let is_recovered = self.agents.view().recovered().contains_key(agent);
        let still_lost = match failure {
            Failure::Pings => self.agents.get(agent).is_some() || is_recovered,
            Failure::Return => self.agents.get(agent).is_some_and(|it| !it.is_connected()),
            Failure::Recovery => is_recovered,
        };
        if still_lost && self.writes.transition(agent).is_none() {
            tracing::info!(%agent, why, "marking an agent unreachable");
            let since = turn.env.time;
            let operation = Operation::MarkUnreachable {
                agent: agent.clone(),
                since,
            };
            let stage = Stage::Unreachable {
                agent: agent.clone(),
                since,
                why,
            };
            self.writes.start(turn, operation, stage);
        } else {
            self.metrics_mut().slave_unreachable_canceled += 1;
        }
    }

    /// Removes an agent after the registry has marked it as unreachable.
    pub(crate) fn marked_unreachable(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent: &AgentId,
        since: Time,
        why: &str,
    ) {
        let count = self.metrics_mut();
        count.slave_unreachable_completed += 1;
        count.slave_removals += 1;
        count.slave_removals_reason_unhealthy += 1;
        self.agents.add_unreachable(agent.clone(), since);
        self.agents.record_last_seen(agent, why);
        if self.agents.forget_recovered(agent).is_some() {
            self.metrics_mut().recovery_slave_removals += 1;
            self.tell_agent_lost(turn, agent);
            self.resume_offers(turn);
        } else {
            self.hold_unreachable_tasks(agent);
            self.lose_agent(turn, agent, Loss::Unreachable(since), why);
        }
    }

    /// Handles an agent that unregisters.
    pub(crate) fn unregister_agent(
        &mut self,
        turn: &mut Turn<'_, '_>,
        from: &runtime_core::Pid,
        message: &messages::internal::UnregisterSlaveMessage,
    ) {
        self.metrics_mut().messages_unregister_slave += 1;
        let agent = AgentId::from(&message.slave_id);
        if self.agents.get(&agent).is_some_and(|it| it.pid() == from) {
            self.remove_agent(turn, &agent, Removal::Unregistered);
        } else {
            tracing::warn!(%agent, %from, "ignoring an unknown agent that unregisters");
        }
    }

    /// Starts to remove an agent permanently, with a write to the registry.
    pub(crate) fn remove_agent(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent: &AgentId,
        removal: Removal,
    ) {
        if self.writes.transition(agent).is_some() {
            return;
        }
        let operation = Operation::RemoveAgent {
            agent: agent.clone(),
        };
        self.writes.start(
            turn,
            operation,
            Stage::Remove {
                agent: agent.clone(),
                removal,
            },
        );
    }

    /// Removes an agent after it was deleted from the registry.
    pub(crate) fn removed(&mut self, turn: &mut Turn<'_, '_>, agent: &AgentId, removal: Removal) {
        let count = self.metrics_mut();
        count.slave_removals += 1;
        match removal {
            Removal::Unregistered => count.slave_removals_reason_unregistered += 1,
            Removal::Replaced => count.slave_removals_reason_registered += 1,
            Removal::MachineDown => {}
        }
        self.agents.origins.remove(agent);
        self.agents.set_deactivation(agent, None);
        let Some(hostname) = self.agents.get(agent).map(|it| it.hostname().to_owned()) else {
            if removal == Removal::Replaced {
                self.missing_agent_replaced(turn, agent);
            }
            return;
        };
        let why = format!("Agent {hostname} removed: {}", removal.text());
        self.lose_agent(turn, agent, Loss::Removed, &why);
    }

    /// Removes a registered agent with its tasks, executors and offers, and informs the frameworks.
    pub(crate) fn lose_agent(
        &mut self,
        turn: &mut Turn<'_, '_>,
        agent_id: &AgentId,
        loss: Loss,
        why: &str,
    ) {
        let Some(agent) = self.agents.remove(agent_id) else {
            return;
        };
        turn.allocator(RemoveAgent {
            agent_id: agent_id.clone(),
        });
        for (framework, task) in agent.tasks() {
            let end = self.end_of(framework, loss, why);
            self.end_task(turn, framework, task, end);
        }
        for (framework, executor) in agent.executors() {
            self.remove_executor(turn, framework, agent_id, executor);
        }
        for offer in offer_ids(self.offers.on_agent(agent_id)) {
            self.rescind(turn, &offer);
        }
        self.forget_inverse_offers_on(turn, agent_id);
        self.lose_operations(turn, agent_id, loss);
        self.pings.end(agent_id);
        self.tell_agent_lost(turn, agent_id);
        self.operators.tell(turn, || messages::v1::master::Event {
            agent_removed: Some(operator_event::AgentRemoved {
                agent_id: agent_id.to_proto(),
            }),
            ..operators::event(operator_event::Type::AgentRemoved)
        });
    }

    /// Returns how a task of this framework ends when its agent is lost.
    fn end_of<'a>(&self, framework: &FrameworkId, loss: Loss, why: &'a str) -> End<'a> {
        let aware = self
            .frameworks
            .get(framework)
            .is_some_and(|it| it.capabilities().partition_aware());
        let (state, reason) = match (loss, aware) {
            (Loss::Unreachable(_), true) => (TaskState::TaskUnreachable, Reason::AgentRemoved),
            (Loss::Gone, true) => (
                TaskState::TaskGoneByOperator,
                Reason::AgentRemovedByOperator,
            ),
            _ => (TaskState::TaskLost, Reason::AgentRemoved),
        };
        // Tasks of an unreachable agent may come back even if they are reported as lost, so they
        // are kept with the unreachable ones.
        let (since, history) = match loss {
            Loss::Unreachable(since) => (Some(since), History::Unreachable),
            Loss::Gone | Loss::Removed => (None, History::Completed),
        };
        let verdict = Verdict {
            state,
            reason,
            message: why,
        };
        End {
            verdict,
            unreachable_since: since,
            history,
            tell: true,
        }
    }

    /// Informs all connected frameworks that an agent is lost.
    pub(crate) fn tell_agent_lost(&self, turn: &mut Turn<'_, '_>, agent: &AgentId) {
        for framework in self.frameworks.view().registered().values() {
            if let Some(to) = framework.connection()
                && framework.is_connected()
            {
                let event = events::agent_failure(agent);
                turn.event(Some(framework.id()), to, event, DriverDetail::None);
            }
        }
    }
}

/// The reason why an agent is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Unreachable since this time.
    Unreachable(Time),
    /// Marked as gone by an operator.
    Gone,
    /// Unregistered, replaced by a new agent at the same address, or on a machine that is down.
    Removed,
}
