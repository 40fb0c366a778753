//! `/executor-actors`: the actors of a task's executor.

use agent_core::state::Executor;
use agent_core::{Snapshot, Viewer};
use model::ids::{FrameworkId, TaskId};
use runtime::Context;
use runtime::http::{Help, Published as Endpoint, Response};

use super::About;
use crate::actor::{Agent, SharedSnapshot};
use crate::inspection::InspectExecutor;

pub(super) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Agent>) {
    let (published, authorization) = (published.clone(), about.authorization.clone());
    let agent = context.handle();
    let help = Help::new(
        "The actors of a task's executor.",
        "`?framework_id=&task_id=`: as `/__actors__/data`, with the help texts of the executor's `messages`. \
         The agent asks the executor, which needs no port.",
    );
    let endpoint = Endpoint::later(help, move |request, responder| {
        let Some((framework, task)) = request.query("framework_id").zip(request.query("task_id"))
        else {
            let text = "Expecting 'framework_id=value' and 'task_id=value' in query.\n";
            return responder.answer(Response::text(400, text));
        };
        let (acls, principal) = (&authorization.acls(), request.principal());
        let visible = published
            .load()
            .with_containers_for(Viewer { acls, principal });
        // A hidden task gets the same response as an unknown one. A 404 would mean that the agent lacks this endpoint.
        let Some(executor) = executor_of(&visible, &framework.into(), &task.into()) else {
            let text = "No executor on this agent runs the task, or the rules for view_containers hide it from you.\n";
            return responder.answer(Response::text(409, text));
        };
        let request = InspectExecutor {
            framework: executor.framework_id.clone(),
            executor: executor.id.clone(),
            responder,
        };
        agent.send_from("HTTP clients", "InspectExecutor", request);
    });
    context.publish("executor-actors", endpoint);
}

fn executor_of<'a>(
    snapshot: &'a Snapshot,
    framework: &FrameworkId,
    task: &TaskId,
) -> Option<&'a Executor> {
    let mut executors = snapshot.state.frameworks.get(framework)?.executors.values();
    let found =
        executors.find(|it| it.task(task).is_some() || it.queued_work_of(task).is_some())?;
    Some(found)
}
