//! DRAIN_AGENT, DEACTIVATE_AGENT and REACTIVATE_AGENT.
//!
//! A deactivated agent is not offered. A draining one also kills its tasks, and is drained when their
//! ends and those of its operations are acknowledged. The ends of a batch's tasks need no acknowledgement.

use messages::internal::DrainSlaveMessage;
use messages::protocol::MasterToAgent;
use messages::v1::agent_info::capability::Type as Capability;
use messages::v1::master::call::DrainAgent;
use messages::v1::{DrainConfig, DrainInfo, DrainState, DurationInfo, TaskState};
use model::batch::Progress;
use model::ids::AgentId;
use model::task_state::TaskStateExt as _;
use tracing::info;

use crate::agents::{Agent, Deactivation};
use crate::connection::{Outcome, Token};
use crate::master::Master;
use crate::registry::Operation;
use crate::turn::Turn;
use crate::writes::{Stage, Transition};

const NANOSECONDS_PER_SECOND: i64 = 1_000_000_000;

impl Master {
    pub(crate) fn check_drain_agent(&self, call: &DrainAgent) -> Result<Operation, Outcome> {
        let id = AgentId::from(&call.agent_id);
        if let Some(agent) = self.agents.get(&id) {
            if agent.unavailability().is_some() {
                return Err(Outcome::BadRequest(format!(
                    "Agent {id} is part of a maintenance schedule under Machine {} ({})",
                    agent.hostname(),
                    agent.pid().address.ip()
                )));
            }
            if !agent.capabilities().has(Capability::AgentDraining) {
                let why = format!("Agent {id} is not capable of draining");
                return Err(Outcome::BadRequest(why));
            }
        }
        self.check_known(&id)?;
        if self.writes.transition(&id) == Some(Transition::MarkingGone) {
            let why = "Agent is currently being marked gone";
            return Err(Outcome::Conflict(why.to_owned()));
        }
        let max_grace_period = call.max_grace_period.as_ref().map(|period| {
            let whole = period.seconds.saturating_mul(NANOSECONDS_PER_SECOND);
            let nanoseconds = whole.saturating_add(period.nanos.into());
            DurationInfo { nanoseconds }
        });
        if max_grace_period.is_some_and(|it| it.nanoseconds < 0) {
            let why = "'max_grace_period' must not be negative";
            return Err(Outcome::BadRequest(why.to_owned()));
        }
        let drain = Some(DrainInfo {
            state: DrainState::Draining.into(),
            config: DrainConfig {
                max_grace_period,
                mark_gone: Some(call.mark_gone()),
            },
        });
        Ok(Operation::SetDeactivation {
            agent: id,
            deactivation: Some(Deactivation { drain }),
        })
    }

    pub(crate) fn check_deactivate_agent(&self, agent: AgentId) -> Result<Operation, Outcome> {
        self.check_known(&agent)?;
        // A drain continues.
        let current = self.agents.view().deactivated().get(&agent);
        let deactivation = Some(current.copied().unwrap_or_default());
        Ok(Operation::SetDeactivation {
            agent,
            deactivation,
        })
    }

    pub(crate) fn check_reactivate_agent(&self, agent: AgentId) -> Result<Operation, Outcome> {
        let why = match self.agents.view().deactivated().get(&agent) {
            None => "Agent is not deactivated",
            Some(it) if it.is_draining() => "Agent is still in the DRAINING state",
            Some(_) => {
                return Ok(Operation::SetDeactivation {
                    agent,
                    deactivation: None,
                });
            }
        };
        Err(Outcome::BadRequest(why.to_owned()))
    }

    fn check_known(&self, agent: &AgentId) -> Result<(), Outcome> {
        match self.agents.view().may_return(agent) {
            true => Ok(()),
            false => Err(Outcome::BadRequest("Unknown agent".to_owned())),
        }
    }

    /// Applies a stored deactivation or reactivation.
    pub(crate) fn deactivation_set(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &AgentId,
        deactivation: Option<Deactivation>,
    ) -> Outcome {
        if !self.agents.view().may_return(id) {
            return Outcome::Conflict("Agent removed while processing the call".to_owned());
        }
        self.agents.set_deactivation(id, deactivation);
        self.keep_room_on_new_agent(turn, id);
        self.tell_allocator_of_maintenance(turn, id);
        if deactivation.is_some() {
            self.rescind_all_offers(turn, id);
        }
        self.continue_maintenance(turn, id);
        Outcome::Ok
    }

    /// Carries out the operators' plans for an agent that has just registered, or whose plans have
    /// changed.
    pub(crate) fn continue_maintenance(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        // Nothing starts on a drained agent. So it was reactivated after the backup from which the registry is restored.
        if self
            .agents
            .get(id)
            .is_some_and(|it| self.is_drained_but_working(it))
        {
            info!(agent = %id, "a drained agent returns with running tasks, so it counts as reactivated");
            let operation = Operation::SetDeactivation {
                agent: id.clone(),
                deactivation: None,
            };
            self.writes.start(turn, operation, Stage::Background);
            self.deactivation_set(turn, id, None);
            return;
        }
        // A drained agent returns with an ended task if the acknowledgement has not reached it.
        if let Some(agent) = self.agents.get(id).filter(|it| !self.are_tasks_drained(it))
            && let Some(mut deactivation) = agent.deactivation()
            && deactivation.resume_draining()
        {
            self.agents.set_deactivation(id, Some(deactivation));
            self.tell_allocator_of_maintenance(turn, id);
        }
        if let Some(agent) = self.agents.get_mut(id)
            && let Some(Deactivation { drain: Some(drain) }) = agent.deactivation()
            && drain.state() == DrainState::Draining
        {
            agent.start_draining(turn.env.time);
            let config = drain.config;
            turn.tell_agent(
                agent.pid(),
                MasterToAgent::Drain(DrainSlaveMessage { config }),
            );
        }
        // The machine may have gone down while the registration was being stored.
        self.remove_if_down(turn, id);
        self.check_drain(turn, id);
        self.make_inverse_offers(turn, std::slice::from_ref(id));
    }

    /// Marks a draining agent as drained or gone if nothing is left on it.
    pub(crate) fn check_drain(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        let deactivation = self.agents.view().deactivated().get(id);
        let Some(drain) = deactivation.and_then(|it| it.drain) else {
            return;
        };
        // A disconnected agent may return with tasks that the master has given up.
        let is_empty = self.agents.get(id).is_some_and(|agent| {
            agent.is_connected()
                && self.are_tasks_drained(agent)
                && (agent.has_listed_operations || !agent.applies_operations())
        });
        if !is_empty || self.operations.on(id).next().is_some() {
            return;
        }
        if drain.config.mark_gone() {
            if self.writes.transition(id).is_none() {
                info!(agent = %id, "marking a drained agent as gone");
                self.mark_gone(turn, Token::ANSWERED, id);
            }
        } else if drain.state() == DrainState::Draining {
            let operation = Operation::MarkDrained { agent: id.clone() };
            let stage = Stage::Drained { agent: id.clone() };
            self.writes.start(turn, operation, stage);
        }
    }

    fn is_drained_but_working(&self, agent: &Agent) -> bool {
        let drain = agent.deactivation().and_then(|it| it.drain);
        let mut tasks = agent
            .tasks()
            .iter()
            .filter_map(|(framework, task)| self.frameworks.get(framework)?.task(task));
        drain.is_some_and(|it| it.state() == DrainState::Drained)
            && tasks.any(|it| it.state() == TaskState::TaskRunning)
    }

    /// Returns whether an agent has no tasks, apart from those of batches whose ends the master has heard.
    fn are_tasks_drained(&self, agent: &Agent) -> bool {
        agent.tasks().iter().all(|(framework, task)| {
            agent.capabilities().drains_without_batches()
                && self.frameworks.get(framework).is_some_and(|it| {
                    it.task(task)
                        .is_some_and(|task| task.reported_state().is_terminal())
                        && Progress::of(it.info()).is_some()
                })
        })
    }

    /// Shows an agent as drained after the registry has stored that.
    pub(crate) fn marked_drained(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        if let Some(mut deactivation) = self.agents.view().deactivated().get(id).copied()
            && self
                .agents
                .get(id)
                .is_none_or(|it| self.are_tasks_drained(it))
            && deactivation.finish_draining()
        {
            info!(agent = %id, "an agent is drained");
            self.agents.set_deactivation(id, Some(deactivation));
            self.tell_allocator_of_maintenance(turn, id);
        }
    }
}

#[cfg(test)]
mod tests;
