//! Endpoints that are served without their actor, and the help text of all endpoints.

use std::fmt;
use std::sync::Arc;

use crate::http::access::Access;
use crate::http::request::Request;
use crate::http::response::{Responder, Response};

/// The help text of an endpoint, shown by `/help`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Help {
    /// One line.
    pub summary: &'static str,
    /// Parameters and response.
    pub description: &'static str,
}

impl Help {
    /// Creates a help text.
    pub const fn new(summary: &'static str, description: &'static str) -> Self {
        Self {
            summary,
            description,
        }
    }
}

type Now = dyn Fn(&Request) -> Response + Send + Sync;
pub(crate) type Later = dyn Fn(Request, Responder) + Send + Sync;

/// The way in which a published endpoint responds.
#[derive(Clone)]
pub(crate) enum Serve {
    /// At once, on the connection's thread.
    Now(Arc<Now>),
    /// On a thread that may block.
    Blocking(Arc<Now>),
    /// When the responder is used.
    Later(Arc<Later>),
}

/// An endpoint that is served without an event in the actor's mailbox.
#[derive(Clone)]
pub struct Published {
    pub(crate) help: Help,
    pub(crate) serve: Serve,
    pub(super) access: Option<Access>,
}

impl Published {
    /// Creates an endpoint that responds at once, from shared data.
    pub fn new(help: Help, serve: impl Fn(&Request) -> Response + Send + Sync + 'static) -> Self {
        Self::of(help, Serve::Now(Arc::new(serve)))
    }

    /// Creates an endpoint whose responses take long to make, or need the disk.
    pub fn blocking(
        help: Help,
        serve: impl Fn(&Request) -> Response + Send + Sync + 'static,
    ) -> Self {
        Self::of(help, Serve::Blocking(Arc::new(serve)))
    }

    /// Creates an endpoint that responds later, typically through a call of its actor.
    pub fn later(help: Help, serve: impl Fn(Request, Responder) + Send + Sync + 'static) -> Self {
        Self::of(help, Serve::Later(Arc::new(serve)))
    }

    fn of(help: Help, serve: Serve) -> Self {
        Self {
            help,
            serve,
            access: None,
        }
    }

    /// Sets the access that the endpoint gives. By default, GET reads and other methods write.
    #[must_use]
    pub fn gives(self, access: Access) -> Self {
        Self {
            access: Some(access),
            ..self
        }
    }
}

impl fmt::Debug for Published {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Published")
            .field("help", &self.help)
            .finish_non_exhaustive()
    }
}
