//! The actor's part in the calls that launch or kill containers. The core decides, and the thread that serves the
//! request does the work, so that the output of sessions stays off the actor's thread.

use agent_core::nested::{ContainerAction, ContainerCall, ContainerRefusal};
use agent_core::{CallId, Input};
use model::ids::ContainerId;
use runtime::Context;
use tokio::sync::oneshot;

use crate::actor::Agent;

/// The sender for the core's decision about a call.
pub(crate) type DecisionSender = oneshot::Sender<Result<ContainerAction, ContainerRefusal>>;

impl Agent {
    pub(crate) fn container_call(
        &mut self,
        call: Box<ContainerCall>,
        decided: DecisionSender,
        context: &mut Context<'_, Self>,
    ) {
        let call_id = CallId(self.container_calls.add(decided));
        self.nested_input(Input::ContainerCall { call_id, call }, context);
    }

    /// Passes an input about a nested container to the core, and carries out its effects at once. So checks and
    /// shells work while the agent can't write its state, as on a full disk.
    pub(crate) fn nested_input(&mut self, input: Input, context: &mut Context<'_, Self>) {
        let mut effects = Vec::new();
        context.with_env(|env| self.core.handle(input, env, &mut effects));
        self.publish_now();
        for effect in effects {
            self.carry_out(effect, context);
        }
    }

    /// Reports the end of a nested container that an earlier agent has launched.
    pub(crate) fn watch_nested(&self, id: &ContainerId, context: &mut Context<'_, Self>) {
        let (ending, id) = (self.ports.containerizer.wait(id), id.clone());
        context.run(ending, move |agent, _, context| {
            agent.nested_input(Input::NestedEnded(id), context);
        });
    }
}
