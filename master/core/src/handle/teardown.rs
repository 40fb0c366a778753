//! Removal of frameworks: on request of the framework or an operator, or after the failover
//! timeout. The registry stores the removal before the master acts on it.

use std::sync::Arc;

use messages::internal::ShutdownFrameworkMessage;
use messages::protocol::MasterToAgent;
use messages::v1;
use messages::v1::TaskState;
use messages::v1::master::event as operator_event;
use messages::v1::task_status::Reason;
use model::ids::FrameworkId;
use runtime_core::Time;

use super::lifecycle::{End, History};
use crate::allocator::messages::RemoveFramework;
use crate::connection::{Connection, Outcome, Token};
use crate::effect::Effect;
use crate::master::Master;
use crate::operators;
use crate::registry::Operation;
use crate::status::Verdict;
use crate::turn::Turn;
use crate::writes::Stage;

impl Master {
    /// Handles TEARDOWN from the framework itself. Drivers get no response.
    pub(crate) fn teardown(
        &mut self,
        turn: &mut Turn<'_, '_>,
        token: Option<Token>,
        id: &FrameworkId,
    ) {
        self.metrics_mut().messages_unregister_framework += 1;
        self.remove_framework(turn, id, token.map(|token| (token, Outcome::Accepted)));
    }

    /// Handles `/teardown` and TEARDOWN from an operator.
    pub(crate) fn operator_teardown(
        &mut self,
        turn: &mut Turn<'_, '_>,
        token: Token,
        id: &FrameworkId,
    ) {
        if self.frameworks.get(id).is_none() {
            let why = "No framework found with specified ID".to_owned();
            turn.answer(token, Outcome::BadRequest(why));
            return;
        }
        self.remove_framework(turn, id, Some((token, Outcome::Ok)));
    }

    /// Starts to remove a framework, with a write to the registry. Until it is done, the framework
    /// gets no offers and can't subscribe again. Its tasks continue to run.
    pub(crate) fn remove_framework(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        answer: Option<(Token, Outcome)>,
    ) {
        self.stop_offers(turn, id, false);
        let (framework, since) = (id.clone(), turn.env.time);
        let operation = Operation::RemoveFramework {
            framework: framework.clone(),
            since,
        };
        let stage = Stage::RemoveFramework {
            framework,
            since,
            answer,
        };
        self.writes.start(turn, operation, stage);
    }

    /// Removes a framework after the registry has stored its removal: ends its tasks and executors,
    /// and keeps its record in the history.
    pub(crate) fn framework_removed(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        since: Time,
    ) {
        let Some(framework) = self.frameworks.get(id) else {
            return;
        };
        tracing::info!(%id, "removing a framework");
        let tasks: Vec<_> = framework.tasks().keys().cloned().collect();
        let executors: Vec<_> = framework.executors().keys().cloned().collect();
        for agent in framework
            .presence()
            .keys()
            .filter_map(|id| self.agents.get(id))
        {
            let message = ShutdownFrameworkMessage {
                framework_id: id.to_proto(),
            };
            turn.tell_agent(agent.pid(), MasterToAgent::ShutdownFramework(message));
        }
        let message = format!("Framework {id} removed");
        let verdict = Verdict {
            state: TaskState::TaskKilled,
            reason: Reason::FrameworkRemoved,
            message: &message,
        };
        let end = End {
            verdict,
            unreachable_since: None,
            history: History::Completed,
            tell: false,
        };
        for task in &tasks {
            self.end_task(turn, id, task, end);
        }
        for (agent, executor) in &executors {
            self.remove_executor(turn, id, agent, executor);
        }
        turn.allocator(RemoveFramework {
            framework_id: id.clone(),
        });
        self.forget_claims(turn, id);
        self.forget_inverse_offers_to(id);
        self.complete_framework(turn, id, since, verdict);
        self.settle_operations_of(turn, id);
    }

    fn complete_framework(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        since: Time,
        verdict: Verdict<'_>,
    ) {
        let stream = self
            .frameworks
            .get(id)
            .and_then(|it| it.connection())
            .and_then(Connection::stream);
        if let Some(stream) = stream {
            turn.push(Effect::CloseStream(stream));
        }
        let Some(mut framework) = self.frameworks.remove(id) else {
            return;
        };
        let record = Arc::make_mut(&mut framework);
        for mut task in record.drain_unreachable() {
            let status = verdict.of_task(&task, turn.env.time);
            Arc::make_mut(&mut task).push_status(&status, verdict.state);
            record.add_completed(task);
        }
        record.disconnect();
        record.complete(since);
        let may_see =
            |principal: Option<&str>| self.viewer(principal).sees_framework(framework.info());
        self.operators
            .tell_those(turn, may_see, || v1::master::Event {
                framework_removed: Some(operator_event::FrameworkRemoved {
                    framework_info: framework.info().clone(),
                }),
                ..operators::event(operator_event::Type::FrameworkRemoved)
            });
        self.frameworks.complete(framework, since);
        self.clean_crowded_registry(turn);
    }
}

#[cfg(test)]
mod tests;
