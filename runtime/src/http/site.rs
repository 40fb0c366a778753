//! Routing: the endpoints of actors, and the built-in ones.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, RwLock};

use crate::actors::mailbox::Mailbox;
use crate::actors::node::Node;
use crate::machine::sync::{read, write};
use runtime_core::ActorId;

use crate::http::access::{Access, Guard};
use crate::http::endpoints::{Pack, is_path_prefix};
use crate::http::published::{Help, Published};
use crate::http::request::{Method, Request, decode_component};
use crate::http::response::Response;

type Interceptor = dyn Fn(&Request) -> Option<Response> + Send + Sync;

/// An endpoint that takes some paths from all others.
#[derive(Clone)]
pub(crate) struct Diversion {
    pub(crate) name: &'static str,
    pub(crate) takes: fn(&str) -> bool,
    pub(crate) published: Published,
}

/// The endpoints of a node that belong to no actor.
#[derive(Default)]
pub(crate) struct Site {
    services: RwLock<BTreeMap<(String, String), Published>>,
    interceptor: RwLock<Option<Arc<Interceptor>>>,
    pub(crate) diversion: RwLock<Option<Diversion>>,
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
        pack: Arc<Pack>,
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
        (access, endpoint): (Access, &str),
        request: &Request,
    ) -> Result<Option<String>, Response> {
        let guard = read(&self.guard).clone();
        guard.map_or(Ok(None), |guard| guard(access, endpoint, request))
    }

    /// Removes all endpoints.
    pub(crate) fn clear(&self) {
        drop(write(&self.interceptor).take());
        drop(write(&self.diversion).take());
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
pub(crate) fn route(site: &Site, node: &Node, delegate: Option<&ActorId>, path: &str) -> Target {
    if path.contains("/..") {
        return Target::Nobody;
    }
    if let Some(it) = read(&site.diversion).as_ref().filter(|it| (it.takes)(path)) {
        return Target::Published {
            published: it.published.clone(),
            name: it.name.to_owned(),
            path: String::new(),
        };
    }
    let path = path.trim_matches('/');
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    let first = decode_component(first, false);
    let rest = decode_component(rest.trim_end_matches('/'), false);
    if let Some(target) = within(site, node, &first, &rest) {
        return target;
    }
    let Some(delegate) = delegate else {
        return Target::Nobody;
    };
    let whole = decode_component(path, false);
    within(site, node, delegate.as_str(), &whole).unwrap_or(Target::Nobody)
}

/// Finds the endpoint of a path below `id`. Returns `None` if nothing has that id.
fn within(site: &Site, node: &Node, id: &str, path: &str) -> Option<Target> {
    let Some(mailbox) = node.find(id) else {
        return site.find(id, path);
    };
    let endpoints = &mailbox.declared.attached.endpoints;
    Some(
        match (
            endpoints.find_published(path),
            endpoints.find_declared(path),
        ) {
            (Some((prefix, published)), declared)
                if declared.is_none_or(|declared| prefix.len() >= declared.path.len()) =>
            {
                Target::Published {
                    published,
                    name: endpoint_name(id, &prefix),
                    path: path.to_owned(),
                }
            }
            (_, Some(declared)) => Target::Actor {
                pack: Arc::clone(&declared.pack),
                name: declared.path,
                path: path.to_owned(),
                mailbox,
            },
            _ => Target::Nobody,
        },
    )
}
