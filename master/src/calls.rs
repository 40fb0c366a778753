//! HTTP calls on their way to the core, and while they wait for its outcome.

use std::net::IpAddr;

use master_core::{Outcome, Token};
use messages::v1;
use runtime::http::{Responder, Response};

use crate::media::Media;

/// A valid call of the scheduler API.
pub(crate) struct SchedulerCall {
    pub(crate) call: Box<v1::scheduler::Call>,
    /// The header `Mesos-Stream-Id`.
    pub(crate) stream: Option<String>,
    pub(crate) principal: Option<String>,
    pub(crate) client: Option<IpAddr>,
    /// `None` if the call was answered at once.
    pub(crate) waiting: Option<Call>,
}

/// A valid call of the operator API that does more than read.
pub(crate) struct OperatorCall {
    pub(crate) call: master_core::OperatorCall,
    pub(crate) principal: Option<String>,
    pub(crate) waiting: Call,
}

runtime::local_message!(
    SchedulerCall = "master.SchedulerCall",
    OperatorCall = "master.OperatorCall",
);

/// A waiting call.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) responder: Responder,
    /// The media type of the stream, if the response is one.
    pub(crate) media: Media,
    pub(crate) audience: Audience,
}

/// The kind of client that a stream is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    Scheduler,
    Operator,
}

/// All waiting calls. Each is answered exactly once, or dropped with the master.
#[derive(Debug, Default)]
pub(crate) struct Calls(daemon::v1_api::Calls<Call>);

impl Calls {
    pub(crate) fn add(&mut self, call: Call) -> Token {
        Token(self.0.add(call))
    }

    pub(crate) fn take(&mut self, token: Token) -> Option<Call> {
        self.0.take(token.0)
    }

    pub(crate) fn answer(&mut self, token: Token, outcome: &Outcome) {
        let Some(call) = self.take(token) else { return };
        call.responder.answer(match outcome {
            Outcome::Ok | Outcome::Accepted => Response::empty(outcome.status()),
            _ => Response::text(outcome.status(), outcome.text()),
        });
    }
}
