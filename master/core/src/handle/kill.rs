//! KILL: kills a task.

use messages::internal::KillTaskMessage;
use messages::protocol::MasterToAgent;
use messages::v1;
use messages::v1::scheduler::call::{Kill, reconcile};
use model::ids::{AgentId, FrameworkId, TaskId};

use crate::connection::{Outcome, Token};
use crate::master::Master;
use crate::turn::Turn;

impl Master {
    /// Forwards the kill to the task's agent, or keeps it until the agent returns. For an unknown
    /// task, the framework gets a reconciliation update instead.
    pub(crate) fn kill(&mut self, turn: &mut Turn<'_, '_>, id: &FrameworkId, call: Kill) {
        self.metrics_mut().messages_kill_task += 1;
        let task_id = TaskId::from(&call.task_id);
        let task = self.frameworks.get(id).and_then(|it| it.task(&task_id));
        let Some(task) = task else {
            let asked = reconcile::Task {
                task_id: call.task_id,
                agent_id: call.agent_id,
            };
            self.reconcile(turn, id, vec![asked]);
            return;
        };
        let agent_id = task.agent().clone();
        if call
            .agent_id
            .as_ref()
            .is_some_and(|asked| asked.value != agent_id.as_str())
        {
            tracing::warn!(task = %task_id, agent = %agent_id, "dropping a kill at another agent");
            return;
        }
        self.kill_at(turn, id, &task_id, &agent_id, call.kill_policy);
    }

    /// Handles KILL_TASK from an operator. The framework sees the task end as if it had killed it.
    pub(crate) fn operator_kill(
        &mut self,
        turn: &mut Turn<'_, '_>,
        token: Token,
        call: v1::master::call::KillTask,
    ) {
        let framework_id = FrameworkId::from(&call.framework_id);
        let task_id = TaskId::from(&call.task_id);
        let Some(framework) = self.frameworks.get(&framework_id) else {
            let reason = format!("Framework '{framework_id}' is not registered");
            return turn.answer(token, Outcome::NotFound(reason));
        };
        let Some(task) = framework.task(&task_id) else {
            let reason = format!("Framework '{framework_id}' has no active task '{task_id}'");
            return turn.answer(token, Outcome::NotFound(reason));
        };
        let agent_id = task.agent().clone();
        self.kill_at(turn, &framework_id, &task_id, &agent_id, call.kill_policy);
        turn.answer(token, Outcome::Ok);
    }

    pub(super) fn kill_at(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        task: &TaskId,
        agent: &AgentId,
        kill_policy: Option<v1::KillPolicy>,
    ) {
        let Some(agent) = self.agents.get_mut(agent) else {
            return;
        };
        // Remember the kill even if it is sent: the connection may have broken unnoticed.
        agent.remember_kill(framework, task);
        if agent.is_connected() {
            let message = KillTaskMessage {
                framework_id: framework.to_proto(),
                task_id: task.to_proto(),
                kill_policy,
            };
            turn.tell_agent(agent.pid(), MasterToAgent::KillTask(message));
        }
    }
}

#[cfg(test)]
mod tests;
