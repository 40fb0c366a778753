//! `Context::request`, which is [`Context::ask`] without the reason for an exit.

use std::time::Duration;

use runtime_core::Pid;
use runtime_core::units::DurationText;
use thiserror::Error;

use crate::actors::actor::Actor;
use crate::actors::context::Context;
use crate::actors::request::{AskError, Request};

/// The error of [`Context::request`]. See [`AskError`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RequestError {
    /// No response came within this time.
    #[error("no response within {}", DurationText(*.0))]
    TimedOut(Duration),
    /// The receiver has ended or refused, its response can't be read, or the connection to its node has failed.
    #[error("{0} has ended or can't be reached")]
    Exited(Pid),
    /// See [`AskError::NoPort`].
    #[error("{}", AskError::NoPort)]
    NoPort,
}

impl<A: Actor> Context<'_, A> {
    #[doc(hidden)]
    pub fn request<R: Request>(
        &mut self,
        to: &Pid,
        request: R,
        timeout: Duration,
        then: impl FnOnce(&mut A, Result<R::Response, RequestError>, &mut Context<'_, A>)
        + Send
        + 'static,
    ) {
        self.ask(to, request, timeout, |actor, response, context| {
            let response = response.map_err(|error| match error {
                AskError::TimedOut(timeout) => RequestError::TimedOut(timeout),
                AskError::Exited(pid, _)
                | AskError::NoResponse(pid)
                | AskError::Refused(pid, _)
                | AskError::UnreadableResponse(pid, _) => RequestError::Exited(pid),
                AskError::NoPort => RequestError::NoPort,
            });
            then(actor, response, context);
        });
    }
}
