//! Messages between frameworks and executors, forwarded by the master.

use messages::internal::{ExecutorToFrameworkMessage, FrameworkToExecutorMessage};
use messages::protocol::MasterToAgent;
use messages::v1::scheduler::call::Message;
use model::ids::{AgentId, FrameworkId};

use crate::effect::DriverDetail;
use crate::events;
use crate::master::Master;
use crate::turn::Turn;

impl Master {
    /// Handles MESSAGE: forwards a framework's message to the executor's agent, unless it has claims.
    pub(crate) fn framework_message(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        call: Message,
    ) {
        if call.agent_id.value == model::claims::ADDRESS {
            return self.claim(turn, framework, &call.data);
        }
        self.metrics_mut().messages_framework_to_executor += 1;
        let agent = self.agents.get(&AgentId::from(&call.agent_id));
        let Some(agent) = agent.filter(|agent| agent.is_connected()) else {
            self.metrics_mut().invalid_framework_to_executor_messages += 1;
            return;
        };
        let message = FrameworkToExecutorMessage {
            slave_id: call.agent_id,
            framework_id: framework.to_proto(),
            executor_id: call.executor_id,
            data: call.data,
        };
        turn.tell_agent(agent.pid(), MasterToAgent::FrameworkToExecutor(message));
        self.metrics_mut().valid_framework_to_executor_messages += 1;
    }

    /// Forwards an executor's message to its framework.
    pub(crate) fn executor_message(
        &mut self,
        turn: &mut Turn<'_, '_>,
        message: ExecutorToFrameworkMessage,
    ) {
        self.metrics_mut().messages_executor_to_framework += 1;
        let framework = FrameworkId::from(&message.framework_id);
        let known = self.agents.get(&AgentId::from(&message.slave_id)).is_some();
        let event = events::message(message.slave_id, message.executor_id, message.data);
        if known && self.tell(turn, &framework, event, DriverDetail::None) {
            self.metrics_mut().valid_executor_to_framework_messages += 1;
        } else {
            self.metrics_mut().invalid_executor_to_framework_messages += 1;
        }
    }
}

#[cfg(test)]
mod tests;
