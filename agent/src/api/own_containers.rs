//! `/api/v1/executor/containers`: the calls of `/api/v1` by which the default executor runs its tasks.
//!
//! Groups must run whatever credentials and rules the operator API has, and in networks that reach only the domain
//! socket. So this endpoint asks for nothing but a token that the agent gives to each such executor.

use std::sync::Arc;

use agent_core::Snapshot;
use agent_core::nested::NestedKind;
use agent_core::rights::{OTHER_USER, Owner};
use messages::v1::ContainerId as ContainerIdProto;
use messages::v1::agent::{Call, call::Type};
use model::ids::ContainerId;
use runtime::Context;
use runtime::http::{Access, Help, Published as Endpoint, Response};

use super::authorization::{container, launched_command};
use super::nested::{Nested, check_recovered};
use super::operator::read;
use super::sessions::Sessions;
use crate::actor::{Agent, SharedSnapshot};
use crate::executor_tokens::{Claims, ExecutorTokens};

pub(super) fn publish(
    published: &SharedSnapshot,
    tokens: Option<ExecutorTokens>,
    nested: Nested,
    context: &Context<'_, Agent>,
) {
    let (published, sessions) = (
        Arc::clone(published),
        Sessions::new(&nested, NestedKind::Check),
    );
    let help = Help::new(
        "Calls of the default executor.",
        "POST a mesos.v1.agent.Call for a nested container, with the token that the agent has \
         given to the executor.",
    );
    let endpoint = Endpoint::later(help, move |request, mut responder| {
        let Some(executor) = tokens.as_ref().and_then(|it| it.executor(&request)) else {
            let text = "Only default executors may use this endpoint. Others use /api/v1.\n";
            return responder.answer(Response::text(403, text));
        };
        let admitted = read(&request, &mut responder).and_then(|(call, media)| {
            let snapshot = published.load();
            check_recovered(&snapshot, &call)?;
            authorize(&executor, &call, &snapshot).map(|()| (call, media))
        });
        let (call, media) = match admitted {
            Ok(admitted) => admitted,
            Err(response) => return responder.answer(response),
        };
        match nested.serve(&call, media, responder) {
            Some(responder) if call.r#type() == Type::LaunchNestedContainerSession => {
                sessions.launch(call, &request, responder);
            }
            Some(responder) => {
                responder.answer(Response::text(400, "Use /api/v1 for this call.\n"))
            }
            None => {}
        }
    });
    context.publish("api/v1/executor/containers", endpoint.gives(Access::Open));
}

/// Decides about a call that comes with the token of an executor, here or at `/api/v1`.
pub(super) fn authorize(
    executor: &Claims,
    call: &Call,
    snapshot: &Snapshot,
) -> Result<(), Response> {
    admit(executor, container(call))?;
    if call.r#type() == Type::UpdateContainerMemoryLimit {
        let text = "Only operators may change the limits of a container.\n";
        return Err(Response::text(403, text));
    }
    // Tasks of the same user may have read the token.
    let Some(user) = launched_command(call).and_then(|it| it.user.as_deref()) else {
        return Ok(());
    };
    let owner = Owner::of(snapshot, &executor.container);
    let checked = owner.map_or_else(|| Err(OTHER_USER.to_owned()), |it| it.check_user(user));
    checked.map_err(|text| Response::text(403, format!("{text}\n")))
}

/// Decides whether an executor may use a container.
pub(super) fn admit(
    executor: &Claims,
    container: Option<&ContainerIdProto>,
) -> Result<(), Response> {
    let container = container.map(|id| ContainerId::from(id).root());
    if container.as_ref() == Some(&executor.container) {
        return Ok(());
    }
    let text = "Executors may use only their own containers.\n";
    Err(Response::text(403, text))
}
