//! The messages that the routes send to the leader's actor, and the responses that follow.

use std::sync::Arc;

use runtime::http::{Responder, Response};
use runtime::{LocalMessage, Node, Pid, local_message};
use scheduler_core::access::Client;
use scheduler_core::request::{Accepted, Answer, Request};
use scheduler_core::state::State;
use scheduler_formats::Definitions;
use tokio::sync::oneshot;
use tracing::warn;

use crate::audit::{self, Entry};
use crate::call::Call;
use crate::error::{Dialect, Error};

/// Maximum number of a request's warnings in headers and in the log, and of the characters in each.
const MAX_WARNINGS: usize = 10;
const MAX_WARNING_CHARS: usize = 200;

const FAILED: &str = "The scheduler has failed, and may have made the change. See `mesos status`";

/// A user's request for a change.
#[derive(Debug)]
pub struct Submit {
    /// The request.
    pub request: Request,
    /// Its sender.
    pub client: Box<Client>,
    /// Receives the answer once the change is stored. Dropped if the scheduler fails before.
    pub reply: oneshot::Sender<Stored>,
}

/// The reply to a [`Submit`].
#[derive(Debug)]
pub struct Stored {
    /// The core's answer.
    pub answer: Answer,
    /// The snapshot that includes the change.
    pub state: Arc<State>,
}

/// A client's request for a stream of Marathon's events. See [`EventStreams`](crate::EventStreams).
#[derive(Debug)]
pub struct Follow {
    /// The types of events that the client wants. Empty means all.
    pub(crate) kinds: Vec<String>,
    pub(crate) principal: Option<String>,
    pub(crate) responder: Responder,
}

/// A user's request to give up the leadership. The process exits, and its supervisor starts it again.
#[derive(Debug)]
pub struct Abdicate;

local_message!(
    Submit = "scheduler.Submit",
    Follow = "scheduler.Follow",
    Abdicate = "scheduler.Abdicate",
);

/// The means by which the threads that serve HTTP reach the leader's actor.
#[derive(Debug, Clone)]
pub struct LeaderMailbox {
    /// The node of both actors.
    pub node: Node,
    /// The actor that publishes the routes.
    pub from: Pid,
    /// The actor that handles these messages.
    pub leader: Pid,
}

impl LeaderMailbox {
    pub(crate) fn send(&self, message: impl LocalMessage) {
        self.node.send_local(&self.from, &self.leader, message);
    }
}

/// The form of the response to a request.
pub(crate) enum Reply {
    /// From the snapshot.
    Now(Response),
    /// Once a change is stored.
    Later(Box<Submission>),
}

/// Forms the response to a stored change.
type Respond = Box<dyn FnOnce(&Accepted, &State) -> Response>;

pub(crate) struct Submission {
    request: Request,
    /// The definitions in the request, for the paths of their mistakes and for their warnings.
    source: Definitions,
    respond: Respond,
}

impl Reply {
    pub(crate) fn after(
        request: Request,
        respond: impl FnOnce(&Accepted, &State) -> Response + 'static,
    ) -> Self {
        let (source, respond) = (Definitions::default(), Box::new(respond));
        Self::Later(Box::new(Submission {
            request,
            source,
            respond,
        }))
    }

    /// Answers with 204 once the request is stored.
    pub(crate) fn empty_after(request: Request) -> Self {
        Self::after(request, |_, _| Response::empty(204))
    }

    /// Returns whether it submits a request that has no dry run.
    pub(crate) fn always_acts(&self) -> bool {
        matches!(self, Self::Later(it) if !matches!(it.request, Request::Deploy { .. }))
    }

    /// Names the definitions that the request was made from.
    pub(crate) fn about(mut self, source: Definitions) -> Self {
        if let Self::Later(submission) = &mut self {
            submission.source = source;
        }
        self
    }
}

impl Submission {
    pub(crate) fn submit(self, call: &Call<'_>, dialect: Dialect, responder: Responder) {
        let Self {
            request,
            mut source,
            respond,
        } = self;
        source.warnings.extend(call.warnings.take());
        let unknown = source.unknown_dependencies(call.state);
        source.warnings.extend(unknown);
        source.warnings.extend(source.misplaced_volumes(call.state));
        source.warnings.extend(source.outside_networks(call.state));
        source.warnings.extend(source.ended_schedules(call.now));
        let entry = Entry::new(call.request).about(&request);
        let is_dry_run = matches!(request, Request::Deploy { dry_run: true, .. });
        let (rights, body) = (call.rights.clone(), call.request.body().clone());
        let finish = move |answer: Answer, state: Arc<State>| match answer {
            Ok(accepted) => {
                if !is_dry_run {
                    entry.accepted(&accepted);
                }
                with_warnings(respond(&accepted, &rights.visible_state(state)), &source)
            }
            Err(refusal) => {
                let mut definitions = source.workloads.iter();
                let wrong = definitions.find(|it| refusal.workload() == Some(&it.name));
                let mut error = Error::refused(refusal, wrong.map(|it| &it.origins));
                entry.refused(&error);
                let request = String::from_utf8_lossy(&body);
                error.reword(|text| rights.hide_names(text, &state, &request));
                error.response(dialect)
            }
        };
        let (reply, stored) = oneshot::channel();
        let client = Box::new(Client {
            author: audit::author(call.request),
            rights: call.rights.clone(),
        });
        call.leader.send(Submit {
            request,
            client,
            reply,
        });
        tokio::task::spawn_local(async move {
            responder.answer(match stored.await {
                Ok(Stored { answer, state }) => finish(answer, state),
                // Not a 503, after which clients repeat a request.
                Err(_) => Error::new(500, FAILED).response(dialect),
            });
        });
    }
}

/// Reports the fields that have no effect, in headers and in the log. The body can't have them,
/// because clients fail on keys that they don't know.
fn with_warnings(mut response: Response, source: &Definitions) -> Response {
    let name = source.workloads.first().map_or("", |it| it.name.as_str());
    for warning in source.warnings.iter().take(MAX_WARNINGS) {
        let is_plain = |it: &char| matches!(it, ' '..='~') && !matches!(it, '"' | '\\');
        let text = format!("{} {}", warning.path, warning.message);
        let text: String = text
            .chars()
            .filter(is_plain)
            .take(MAX_WARNING_CHARS)
            .collect();
        warn!("in the request for '{name}', {text}");
        response = response.with("Warning", format!("299 - \"{text}\""));
    }
    if source.warnings.len() > MAX_WARNINGS {
        warn!("the request for '{name}' has more warnings; `mesos deploy --dry-run` shows them");
    }
    response
}
