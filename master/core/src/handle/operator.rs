//! Calls of operators, and their event streams.

use messages::v1::master::event;
use model::acls::{Action, Unauthorized};
use model::ids::FrameworkId;

use super::WaitingChange;
use crate::confinement::Confinement;
use crate::connection::{Outcome, StreamId, Token};
use crate::effect::Effect;
use crate::input::{OperatorCall, Timer};
use crate::limits::HEARTBEAT_INTERVAL;
use crate::master::Master;
use crate::operators;
use crate::turn::Turn;

impl Master {
    pub(crate) fn operator_call(
        &mut self,
        turn: &mut Turn<'_, '_>,
        token: Token,
        principal: Option<String>,
        call: OperatorCall,
    ) {
        let who = principal.as_deref();
        if let Err(error) = self.authorize_removal(who, &call) {
            tracing::warn!(?call, "audit: {error}");
            return turn.answer(token, Outcome::Forbidden(format!("{error:#}")));
        }
        match call {
            OperatorCall::Teardown(framework) => self.operator_teardown(turn, token, &framework),
            OperatorCall::MarkAgentGone(agent) => self.mark_gone(turn, token, &agent),
            OperatorCall::KillTask(task) => self.operator_kill(turn, token, *task),
            OperatorCall::Subscribe => self.operator_subscribe(turn, token, principal),
            OperatorCall::Operate { agent, operation } => {
                let outcome = self.convert_unused(turn, who, &agent, *operation);
                turn.answer(token, outcome);
            }
            OperatorCall::Configure(change) => {
                self.configure(
                    turn,
                    WaitingChange {
                        token,
                        principal,
                        change,
                    },
                );
            }
        }
    }

    /// Decides whether an operator may remove a framework, a task or an agent, and writes that to the
    /// audit log. Who may tear down a framework may also kill its tasks. The handlers of other calls
    /// apply the ACLs themselves.
    fn authorize_removal(
        &self,
        principal: Option<&str>,
        call: &OperatorCall,
    ) -> Result<(), Unauthorized> {
        let info = |id: &FrameworkId| self.frameworks.get(id).map(|it| it.info());
        let (action, framework) = match call {
            OperatorCall::MarkAgentGone(_) => (Action::MarkAgentsGone, None),
            OperatorCall::Teardown(framework) => (Action::TeardownFrameworks, info(framework)),
            OperatorCall::KillTask(task) => (
                Action::TeardownFrameworks,
                info(&(&task.framework_id).into()),
            ),
            OperatorCall::Subscribe | OperatorCall::Operate { .. } | OperatorCall::Configure(_) => {
                return Ok(());
            }
        };
        let acls = &self.config.acls;
        // A hosted framework has the batches of all members.
        let is_kill = matches!(call, OperatorCall::KillTask(_));
        let confinement = framework.and_then(Confinement::of);
        let confinement = confinement.filter(|it| is_kill || !it.is_hosted());
        if !confinement.is_some_and(|it| it.has_member(acls, principal)) {
            acls.authorize(principal, action, framework.map(|it| it.principal()))?;
        }
        tracing::info!(principal, ?call, "audit: an operator changes the cluster");
        Ok(())
    }

    fn operator_subscribe(
        &mut self,
        turn: &mut Turn<'_, '_>,
        token: Token,
        principal: Option<String>,
    ) {
        let stream = StreamId::new(turn.env.uuid());
        let limit = self.config.max_operator_streams;
        if let Some(oldest) = self.operators.add(stream, principal.clone(), limit) {
            tracing::warn!(
                limit,
                "ending the oldest event stream of an operator: their limit is \
                 --max_operator_event_stream_subscribers, and half of --max_connections or of \
                 what the limit on open files allows"
            );
            self.metrics_mut().operator_streams_over_limit += 1;
            turn.push(Effect::CloseStream(oldest));
        }
        turn.push(Effect::OpenStream { token, stream });
        turn.push(Effect::OperatorSubscribed {
            to: stream,
            principal,
        });
        self.operator_heartbeat(turn, stream);
    }

    pub(crate) fn operator_heartbeat(&self, turn: &mut Turn<'_, '_>, stream: StreamId) {
        if self.operators.contains(stream) {
            let event = operators::event(event::Type::Heartbeat).into();
            turn.push(Effect::Operator { to: stream, event });
            turn.set_timer(Timer::OperatorHeartbeat { stream }, HEARTBEAT_INTERVAL);
        }
    }
}

#[cfg(test)]
mod tests;
