//! Questions to executors about their actors. An executor has no port, so a question goes out on its stream of
//! events, and the response comes back as a call.

use std::collections::BTreeMap;
use std::time::Duration;

use actors::executor_driver::notes::{ExecutorView, Note};
use agent_core::CallId;
use agent_core::state::ExecutorConnection;
use messages::v1::executor::{Call, Event, event};
use model::ids::{ExecutorId, FrameworkId};
use runtime::http::{Responder, Response};
use runtime::metrics::{Counter, Metrics};
use runtime::{Context, Timer, local_message};

use crate::actor::Agent;
use crate::effects::StreamNumber;

/// Maximum time for an executor's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of requests that wait for one executor.
const MAX_WAITING: usize = 64;

/// A client's request for the actors of an executor that it may see.
pub(crate) struct InspectExecutor {
    pub(crate) framework: FrameworkId,
    pub(crate) executor: ExecutorId,
    pub(crate) responder: Responder,
}

local_message!(InspectExecutor = "agent.InspectExecutor");

/// The agent's questions to its executors.
#[derive(Default)]
pub(crate) struct Inspections {
    /// The streams of the executors that understand notes, each with its open question.
    streams: BTreeMap<CallId, Option<Question>>,
    unanswered: Counter,
}

/// A question to an executor. Requests that arrive before the response share it.
struct Question {
    responders: Vec<Responder>,
    timeout: Timer,
}

impl Inspections {
    pub(crate) fn publish_metrics(&mut self, metrics: &Metrics) {
        self.unanswered = metrics.counter("slave/executor_inspections_unanswered");
    }

    /// Notes that the executor of a stream understands notes.
    pub(crate) fn open(&mut self, stream: CallId) {
        self.streams.insert(stream, None);
    }

    pub(crate) fn takes_notes(&self, stream: CallId) -> bool {
        self.streams.contains_key(&stream)
    }

    /// Forgets a stream, and fails its open question.
    pub(crate) fn close(&mut self, stream: CallId, context: &mut Context<'_, Agent>) {
        self.respond(stream, not_connected, context);
        self.streams.remove(&stream);
    }

    /// Ends the open question of a stream, if it has one.
    fn respond(
        &mut self,
        stream: CallId,
        response: impl Fn() -> Response,
        context: &mut Context<'_, Agent>,
    ) {
        if let Some(question) = self.streams.get_mut(&stream).and_then(Option::take) {
            context.cancel(question.timeout);
            for responder in question.responders {
                responder.answer(response());
            }
        }
    }
}

impl Agent {
    /// Asks an executor for its actors, or tells the client why that is impossible.
    pub(crate) fn inspect_executor(
        &mut self,
        request: InspectExecutor,
        context: &mut Context<'_, Self>,
    ) {
        let responder = request.responder;
        let stream = match self.connection(&request.framework, &request.executor) {
            ExecutorConnection::Stream(stream) => stream,
            ExecutorConnection::Driver(_) => return responder.answer(unsupported()),
            ExecutorConnection::None => return responder.answer(not_connected()),
        };
        match self.inspections.streams.get_mut(&stream) {
            // The stream opens when the subscription is stored.
            None if self.streams.queued(StreamNumber(stream)).is_none() => {
                responder.answer(not_connected())
            }
            None => responder.answer(unsupported()),
            Some(Some(question)) if question.responders.len() >= MAX_WAITING => {
                self.inspections.unanswered.increment();
                let text =
                    format!("{MAX_WAITING} requests wait for this executor already. Try again.\n");
                responder.answer(Response::text(503, text));
            }
            Some(Some(question)) => question.responders.push(responder),
            Some(none) => {
                let timeout = context.after_as(
                    "inspection timeout",
                    RESPONSE_TIMEOUT,
                    move |agent, context| {
                        agent.inspections.unanswered.increment();
                        agent.inspections.respond(stream, timed_out, context);
                    },
                );
                *none = Some(Question {
                    responders: vec![responder],
                    timeout,
                });
                let mut event = Event {
                    r#type: Some(event::Type::Heartbeat.into()),
                    ..Event::default()
                };
                Note::Inspect.add_to_event(&mut event);
                self.send_event(stream, &event, context);
            }
        }
    }

    /// Passes the view that came with an executor's call to the clients that wait for it.
    pub(crate) fn executor_inspected(
        &mut self,
        call: &Call,
        view: &ExecutorView,
        context: &mut Context<'_, Self>,
    ) {
        let (framework, executor) = (
            FrameworkId::from(&call.framework_id),
            ExecutorId::from(&call.executor_id),
        );
        if let ExecutorConnection::Stream(stream) = self.connection(&framework, &executor) {
            self.inspections
                .respond(stream, || Response::json(view), context);
        }
    }

    fn connection(&self, framework: &FrameworkId, executor: &ExecutorId) -> ExecutorConnection {
        let snapshot = self.core.snapshot();
        let executor = snapshot.state.executor(framework, executor);
        executor.map_or(ExecutorConnection::None, |it| it.connection.clone())
    }
}

fn not_connected() -> Response {
    let text = "The task's executor is not connected to its agent: it is starting, reconnecting or ending. Try again.\n";
    Response::text(409, text)
}

fn unsupported() -> Response {
    let text = "This executor can't be shown: it is of Apache Mesos, of an earlier release, or doesn't use the HTTP driver \
                of the kit for Rust.\n";
    Response::text(501, text)
}

fn timed_out() -> Response {
    let seconds = RESPONSE_TIMEOUT.as_secs();
    let text = format!(
        "The executor has not responded within {seconds} seconds. It is stuck, stopped, or short of CPU time.\n"
    );
    Response::text(504, text)
}
