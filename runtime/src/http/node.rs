//! The state that HTTP adds to a node, and its methods.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, RwLock};

use runtime_core::ActorId;

use super::answers::Answers;
use super::gate::SlowClients;
use super::readers::Readers;
use super::site::{Diversion, Site};
use super::stream::Streams;
use super::{Access, Published, Request, Response, Settings};
use crate::actors::node::Node;
use crate::machine::limits::Limits;
use crate::machine::metrics::Metrics;
use crate::machine::sync::write;

pub(crate) struct HttpState {
    /// The actor that paths without an actor's name belong to.
    pub(super) delegate: Option<ActorId>,
    pub(super) hostname: Option<String>,
    pub(crate) site: Site,
    /// Whether the node has a [guard](Node::guard).
    pub(crate) is_guarded: Arc<AtomicBool>,
    pub(super) settings: RwLock<Settings>,
    pub(super) streams: Arc<Streams>,
    pub(super) answers: Arc<Answers>,
    pub(super) slow_clients: SlowClients,
    pub(super) readers: Arc<Readers>,
}

impl HttpState {
    pub(crate) fn new(
        delegate: Option<ActorId>,
        hostname: Option<String>,
        limits: &Limits,
        metrics: &Metrics,
    ) -> Self {
        Self {
            delegate,
            hostname,
            site: Site::default(),
            is_guarded: Arc::default(),
            settings: RwLock::default(),
            streams: Streams::new(limits, metrics),
            answers: Answers::new(metrics),
            slow_clients: SlowClients::new(metrics),
            readers: Readers::new(metrics),
        }
    }
}

/// # Plumbing: HTTP
impl Node {
    /// Replaces the settings of the HTTP server.
    pub fn configure_http(&self, settings: Settings) {
        *write(&self.http().settings) = settings;
    }

    /// Calls `interceptor` for each HTTP request except messages. If it returns a response, the
    /// request doesn't reach its endpoint.
    pub fn intercept(
        &self,
        interceptor: impl Fn(&Request) -> Option<Response> + Send + Sync + 'static,
    ) {
        self.http().site.intercept(Arc::new(interceptor));
    }

    /// Gives an endpoint all requests whose paths `takes` selects, also those for actors and for built-in endpoints. That
    /// makes the node a reverse proxy. Its [guard](Self::guard) knows the endpoint by `name`.
    pub fn divert(&self, name: &'static str, takes: fn(&str) -> bool, published: Published) {
        *write(&self.http().site.diversion) = Some(Diversion {
            name,
            takes,
            published,
        });
    }

    /// Lets `guard` decide about each HTTP request except messages. It gets the name of the endpoint, such as
    /// `/metrics/snapshot`, and returns the principal that makes the request, if it is known, or the refusal.
    ///
    /// While a principal's stream or upload lasts, `guard` is asked again every second. A refusal ends it.
    pub fn guard(
        &self,
        guard: impl Fn(Access, &str, &Request) -> Result<Option<String>, Response>
        + Send
        + Sync
        + 'static,
    ) {
        self.http().is_guarded.store(true, Ordering::Relaxed);
        self.http().site.set_guard(Arc::new(guard));
    }

    pub(crate) fn http(&self) -> &HttpState {
        &self.attached().http
    }

    /// Removes the published endpoints, which refer back to the node.
    pub(crate) fn remove_endpoints(&self) {
        self.http().site.clear();
        for mailbox in self.mailboxes() {
            write(&mailbox.declared.attached.endpoints.published).clear();
        }
    }
}
