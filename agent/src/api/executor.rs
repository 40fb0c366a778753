//! `/api/v1/executor`: calls from executors.

use std::sync::Arc;

use actors::executor_driver::notes::Note;
use agent_core::Snapshot;
use daemon::v1_api::{Media, accepted, read_body};
use messages::v1::executor::{Call, call};
use model::ids::{ExecutorId, FrameworkId};
use model::validation::executor_call;
use runtime::Context;
use runtime::http::{Access, Help, Published as Endpoint, Request, Responder, Response};

use super::About;
use crate::actor::{Agent, ExecutorCall, SharedSnapshot, Waiting};
use crate::executor_tokens::{Claims, refusal};
use crate::launch_trace::EXECUTORS;

pub(crate) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Agent>) {
    let agent = context.handle();
    let tokens = about.tokens.clone().filter(|_| about.needs_tokens);
    let published = Arc::clone(published);
    let help = Help::new(
        "Calls of executors.",
        "POST a mesos.v1.executor.Call as JSON or protobuf. SUBSCRIBE is answered by a stream \
         of events in RecordIO; other calls are answered 202.",
    );
    let endpoint = Endpoint::later(help, move |request, mut responder| {
        let read = read(&request, &mut responder).and_then(|(call, media)| {
            if let Some(tokens) = &tokens {
                check(tokens.executor(&request), &call, &published.load())?;
            }
            Ok((call, media))
        });
        match read {
            Ok((mut call, media)) => {
                let note = Note::take_from_call(&mut call);
                let name = call.r#type().as_str_name();
                let call = ExecutorCall(
                    Waiting {
                        responder,
                        media,
                        note,
                    },
                    Box::new(call),
                );
                agent.send_from(EXECUTORS, name, call);
            }
            Err(response) => responder.answer(response),
        }
    });
    // Executors have tokens in place of credentials.
    context.publish("api/v1/executor", endpoint.gives(Access::Open));
}

/// Checks that an executor speaks for itself.
fn check(claims: Option<Claims>, call: &Call, snapshot: &Snapshot) -> Result<(), Response> {
    let claims = claims.ok_or_else(refusal)?;
    let (framework, executor) = (
        FrameworkId::from(&call.framework_id),
        ExecutorId::from(&call.executor_id),
    );
    let known = snapshot.state.executor(&framework, &executor);
    let is_itself = claims.framework == framework
        && claims.executor == executor
        && known.is_none_or(|known| known.container_id == claims.container);
    match is_itself {
        true => Ok(()),
        false => Err(Response::text(
            403,
            "The token belongs to another executor.\n",
        )),
    }
}

/// Reads a call, and the media type for its response. The executor can only choose that for a
/// stream. `Accept` is ignored for invalid calls, so that the agent can refuse them with its own
/// error.
fn read(request: &Request, responder: &mut Responder) -> Result<(Call, Media), Response> {
    let call: Call = read_body(request, responder)?;
    let media = match call.r#type() {
        call::Type::Subscribe if executor_call::validate(&call).is_ok() => accepted(request)?,
        _ => Media::Json,
    };
    Ok((call, media))
}
