//! The scheduler API, `/api/v1/scheduler`.

use messages::v1::scheduler::{Call, call};
use model::validation;
use runtime::http::{Access, Help, Published as Endpoint, Request, Responder, Response};
use runtime::{Context, Handle};

use crate::actor::{Master, SharedSnapshot};
use crate::calls::{self, Audience, SchedulerCall};
use crate::launch_trace::SCHEDULERS;
use crate::media::{Media, accepted, read_body};

/// Maximum size of a call that gets its response before the master has handled it.
const MAX_WAITING_CALL_BYTES: usize = 64 << 10;
/// Maximum number of events that wait for the master when such a call is added.
const MAX_WAITING_CALLS: usize = 1000;

pub(crate) fn publish(published: &SharedSnapshot, context: &Context<'_, Master>) {
    let master = context.handle();
    let published = published.clone();
    let help = Help::new(
        "Calls of schedulers.",
        "POST a mesos.v1.scheduler.Call as JSON or protobuf. SUBSCRIBE is answered by a \
         stream of events in RecordIO; other calls carry its Mesos-Stream-Id and are \
         answered 202.",
    );
    context.publish(
        "api/v1/scheduler",
        Endpoint::later(help, move |request, mut responder| {
            if let Some(response) = super::reads::not_leading(&published.load()) {
                return responder.answer(response);
            }
            let (call, media) = match read(&request, &mut responder) {
                Ok(read) => read,
                Err(response) => return responder.answer(response),
            };
            let principal = request.principal().map(str::to_owned);
            let stream = request.header("mesos-stream-id").map(str::to_owned);
            let frameworks = &published.load().frameworks;
            let is_known = frameworks.caller(stream.as_deref(), None, &call).is_ok();
            let kind = call.r#type();
            let waiting = if is_known && is_always_accepted(kind) && is_small(&request, &master) {
                responder.answer(Response::empty(202));
                None
            } else {
                Some(calls::Call {
                    responder,
                    media,
                    audience: Audience::Scheduler,
                })
            };
            let call = SchedulerCall {
                call: Box::new(call),
                stream,
                principal,
                client: request.peer().map(|peer| peer.ip()),
                waiting,
            };
            master.send_from(SCHEDULERS, kind.as_str_name(), call);
        })
        .gives(Access::Client),
    );
}

/// Returns whether the master accepts all calls of this type from a known framework. Such a call gets its
/// response at once, so that the next one on the same connection need not wait for the master. Its
/// results are events.
const fn is_always_accepted(kind: call::Type) -> bool {
    use call::Type;
    matches!(
        kind,
        Type::Accept
            | Type::Acknowledge
            | Type::Decline
            | Type::Kill
            | Type::Message
            | Type::Reconcile
    )
}

/// Returns whether a call may wait without holding back its sender.
fn is_small(request: &Request, master: &Handle<Master>) -> bool {
    request.body().len() <= MAX_WAITING_CALL_BYTES && master.waiting() <= MAX_WAITING_CALLS
}

/// Decodes a call. The scheduler can choose a media type only for its event stream.
fn read(request: &Request, responder: &mut Responder) -> Result<(Call, Media), Response> {
    let call: Call = read_body(request, responder)?;
    validation::scheduler_call::validate(&call, request.principal()).map_err(|error| {
        Response::text(400, format!("Failed to validate scheduler::Call: {error}"))
    })?;
    let media = match call.r#type() {
        call::Type::Subscribe => accepted(request)?,
        _ => Media::Json,
    };
    Ok((call, media))
}
