//! Routing: the endpoints of actors, and the built-in ones.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, RwLock};

use crate::actor::is_path_prefix;
use crate::http::access::{Access, Guard};
use crate::http::request::{Method, Request, decode_component};
use crate::http::response::{Responder, Response};
use crate::mailbox::Mailbox;
use crate::node::Node;
use crate::sync::{read, write};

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
    access: Option<Access>,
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

type Interceptor = dyn Fn(&Request) -> Option<Response> + Send + Sync;

/// The endpoints of a node that belong to no actor.
#[derive(Default)]
pub(crate) struct Site {
    services: RwLock<BTreeMap<(String, String), Published>>,
    interceptor: RwLock<Option<Arc<Interceptor>>>,
    guard: RwLock<Option<Arc<Guard>>>,
}

/// The receiver of a request.
pub(crate) enum Target {
    Published {
        published: Published,
        /// The actor, and the path at which the endpoint was published.
        name: String,
        path: String,
    },
    Actor {
        mailbox: Arc<Mailbox>,
        endpoint: usize,
        /// The path that the actor declared.
        name: &'static str,
        path: String,
    },
    Nobody,
}

impl Target {
    /// Returns the access that a request with this method gets.
    pub(crate) fn access(&self, method: &Method) -> Access {
        let declared = match self {
            Self::Published { published, .. } => published.access,
            Self::Actor { .. } | Self::Nobody => None,
        };
        declared.unwrap_or_else(|| Access::by(method))
    }

    /// Returns the endpoint's name, such as `/metrics/snapshot`.
    pub(crate) fn endpoint(&self) -> Cow<'_, str> {
        match self {
            Self::Published { name, .. } => name.into(),
            Self::Actor { mailbox, name, .. } => {
                endpoint_name(mailbox.pid.id.as_str(), name).into()
            }
            Self::Nobody => "".into(),
        }
    }
}

impl Site {
    /// Serves `/<id>/<path>`, or `/<id>` and everything below it if `path` is empty.
    pub(crate) fn add(&self, id: &str, path: &str, published: Published) {
        write(&self.services).insert((id.to_owned(), path.to_owned()), published);
    }

    /// Sets the function that sees each request before its endpoint.
    pub(crate) fn intercept(&self, interceptor: Arc<Interceptor>) {
        *write(&self.interceptor) = Some(interceptor);
    }

    /// Returns the interceptor's response, if it has one.
    pub(crate) fn intercepted(&self, request: &Request) -> Option<Response> {
        let interceptor = read(&self.interceptor).clone();
        interceptor.and_then(|interceptor| interceptor(request))
    }

    /// Sets the function that decides about access.
    pub(crate) fn set_guard(&self, guard: Arc<Guard>) {
        *write(&self.guard) = Some(guard);
    }

    /// Returns the principal that makes a request, if it is known, or the refusal.
    pub(crate) fn admit(
        &self,
        target: &Target,
        request: &Request,
    ) -> Result<Option<String>, Response> {
        let guard = read(&self.guard).clone();
        guard.map_or(Ok(None), |guard| {
            let access = target.access(request.method());
            guard(access, &target.endpoint(), request)
        })
    }

    /// Removes all endpoints.
    pub(crate) fn clear(&self) {
        drop(write(&self.interceptor).take());
        let services = std::mem::take(&mut *write(&self.services));
        drop(services);
    }

    /// Returns ids, paths and help of all endpoints.
    pub(crate) fn list(&self) -> Vec<(String, String, Help)> {
        read(&self.services)
            .iter()
            .map(|((id, path), published)| (id.clone(), path.clone(), published.help.clone()))
            .collect()
    }

    fn find(&self, id: &str, path: &str) -> Option<Target> {
        let services = read(&self.services);
        services
            .range((id.to_owned(), String::new())..)
            .take_while(|((known, _), _)| known == id)
            .filter(|((_, prefix), _)| prefix.is_empty() || is_path_prefix(prefix, path))
            .max_by_key(|((_, prefix), _)| prefix.len())
            .map(|((_, prefix), published)| Target::Published {
                published: published.clone(),
                name: endpoint_name(id, prefix),
                path: path.to_owned(),
            })
    }
}

fn endpoint_name(id: &str, path: &str) -> String {
    let mut name = ["/", id, "/", path].concat();
    name.truncate(name.trim_end_matches('/').len());
    name
}

/// Finds the endpoint of a path. The first segment names an actor. If there is no such actor, the
/// path belongs to the delegate.
pub(crate) fn route(node: &Node, path: &str) -> Target {
    if path.contains("/..") {
        return Target::Nobody;
    }
    let path = path.trim_matches('/');
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    let first = decode_component(first, false);
    let rest = decode_component(rest.trim_end_matches('/'), false);
    if let Some(target) = within(node, &first, &rest) {
        return target;
    }
    let Some(delegate) = &node.inner.delegate else {
        return Target::Nobody;
    };
    let whole = decode_component(path, false);
    within(node, delegate.as_str(), &whole).unwrap_or(Target::Nobody)
}

/// Finds the endpoint of a path below `id`. Returns `None` if nothing has that id.
fn within(node: &Node, id: &str, path: &str) -> Option<Target> {
    let Some(mailbox) = node.find(id) else {
        return node.inner.site.find(id, path);
    };
    let published = read(&mailbox.published)
        .iter()
        .filter(|(prefix, _)| is_path_prefix(prefix, path))
        .max_by_key(|(prefix, _)| prefix.len())
        .map(|(prefix, published)| (prefix.clone(), published.clone()));
    Some(match (published, mailbox.declared.find_endpoint(path)) {
        (Some((prefix, published)), declared)
            if declared.is_none_or(|(_, declared)| prefix.len() >= declared.len()) =>
        {
            Target::Published {
                published,
                name: endpoint_name(id, &prefix),
                path: path.to_owned(),
            }
        }
        (_, Some((endpoint, name))) => Target::Actor {
            mailbox,
            endpoint,
            name,
            path: path.to_owned(),
        },
        _ => Target::Nobody,
    })
}
