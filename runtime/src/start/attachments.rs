//! The state of TLS, HTTP and traces, which the core carries.

use std::sync::Arc;

use super::NodeConfig;
use crate::actors::hooks::{Attach, Recorder};
use crate::actors::node::Node;
#[cfg(feature = "http")]
use crate::http::{Endpoints, HttpState};
use crate::machine::metrics::Metrics;
#[cfg(feature = "http")]
use crate::observe::Tracer;
use crate::server::connection_check::ConnectionCheck;
use crate::tls::{Network, Tls, TlsError};

/// The state of a node outside of its core.
pub(crate) struct ToNode {
    pub(crate) network: Arc<Network>,
    pub(crate) connection_check: Option<Arc<dyn ConnectionCheck>>,
    #[cfg(feature = "http")]
    pub(crate) http: HttpState,
    #[cfg(feature = "http")]
    pub(crate) tracer: Arc<Tracer>,
}

/// The state of an actor outside of the core.
#[derive(Default)]
pub(crate) struct ToActor {
    #[cfg(feature = "http")]
    pub(crate) endpoints: Endpoints,
}

impl Attach for Node {
    type ToNode = ToNode;
    type ToActor = ToActor;

    fn detach(&self) {
        #[cfg(feature = "http")]
        self.remove_endpoints();
    }
}

impl ToNode {
    pub(super) fn new(
        config: NodeConfig,
        tls: Result<Option<Arc<Tls>>, TlsError>,
        metrics: &Metrics,
    ) -> Self {
        #[cfg(feature = "http")]
        let http = HttpState::new(config.delegate, config.hostname, &config.limits, metrics);
        Self {
            #[cfg(feature = "http")]
            tracer: Tracer::new(Arc::clone(&http.is_guarded), metrics),
            #[cfg(feature = "http")]
            http,
            connection_check: config.connection_check,
            network: Network::new(config.world, tls, &config.limits, metrics),
        }
    }

    pub(super) fn recorder(&self) -> Option<Arc<dyn Recorder>> {
        #[cfg(feature = "http")]
        return Some(self.tracer.clone());
        #[cfg(not(feature = "http"))]
        None
    }
}

#[cfg(not(feature = "http"))]
mod without_http {
    use runtime_core::Pid;

    use crate::actors::actor::{Actor, Declaration};
    use crate::actors::context::Context;
    use crate::actors::reply::Respond;
    use crate::actors::request::Request;

    impl<A: Actor> Declaration<A> {
        /// Does nothing: without HTTP, only actors can ask.
        pub(crate) fn serve_request<R: Request>(
            &mut self,
            _: &'static str,
            _: impl Fn(&mut A, &Pid, R, Respond<R::Response>, &mut Context<'_, A>),
        ) {
        }
    }
}
