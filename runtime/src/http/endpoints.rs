//! The endpoints of one actor.

use std::any::Any;
use std::sync::{Arc, RwLock};

use crate::machine::sync::{read, write};

use crate::http::published::{Help, Published};
use crate::http::request::Request;
use crate::http::response::Responder;

/// Packs a request as an event for the actor, whose type the server doesn't know.
pub(super) type Pack = dyn Fn(Request, Responder) -> Box<dyn Any + Send> + Send + Sync;

/// An endpoint that the actor handles itself.
pub(super) struct Endpoint {
    pub(super) path: &'static str,
    help: Help,
    pub(super) pack: Arc<Pack>,
}

/// The endpoints of an actor.
#[derive(Default)]
pub(crate) struct Endpoints {
    declared: Vec<Endpoint>,
    /// Endpoints that are served without asking the actor.
    pub(crate) published: RwLock<Vec<(String, Published)>>,
}

impl Endpoints {
    /// Adds an endpoint that the actor handles itself.
    pub(crate) fn declare(
        &mut self,
        path: &'static str,
        help: Help,
        pack: impl Fn(Request, Responder) -> Box<dyn Any + Send> + Send + Sync + 'static,
    ) {
        let pack = Arc::new(pack);
        self.declared.push(Endpoint { path, help, pack });
    }

    /// Adds or replaces an endpoint that is served without the actor.
    pub(crate) fn publish(&self, path: &str, published: Published) {
        let path = path.trim_matches('/').to_owned();
        let mut all = write(&self.published);
        all.retain(|(known, _)| *known != path);
        all.push((path, published));
    }

    /// Returns path and help of all endpoints.
    pub(crate) fn list(&self) -> Vec<(String, Help)> {
        let declared = self
            .declared
            .iter()
            .map(|it| (it.path.to_owned(), it.help.clone()));
        let published = read(&self.published);
        let published = published
            .iter()
            .map(|(path, it)| (path.clone(), it.help.clone()));
        declared.chain(published).collect()
    }

    /// Finds the declared endpoint with the longest path that is a prefix of `path`.
    pub(super) fn find_declared(&self, path: &str) -> Option<&Endpoint> {
        self.declared
            .iter()
            .filter(|it| is_path_prefix(it.path, path))
            .max_by_key(|it| it.path.len())
    }

    /// Finds the published endpoint with the longest path that is a prefix of `path`.
    pub(super) fn find_published(&self, path: &str) -> Option<(String, Published)> {
        read(&self.published)
            .iter()
            .filter(|(prefix, _)| is_path_prefix(prefix, path))
            .max_by_key(|(prefix, _)| prefix.len())
            .cloned()
    }
}

/// Returns whether `prefix` is `path` or one of its parents. The empty prefix is a prefix of the
/// empty path only, so that a page at `/` does not respond for all paths.
pub(super) fn is_path_prefix(prefix: &str, path: &str) -> bool {
    match path.strip_prefix(prefix) {
        Some(rest) => rest.is_empty() || (rest.starts_with('/') && !prefix.is_empty()),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::is_path_prefix;

    #[test]
    fn prefixes_are_whole_path_segments() {
        assert!(is_path_prefix("api/v1", "api/v1/scheduler"));
        assert!(is_path_prefix("state", "state"));
        assert!(is_path_prefix("", ""));
        assert!(!is_path_prefix("", "anything"));
        assert!(!is_path_prefix("state", "state-summary"));
        assert!(!is_path_prefix("state/x", "state"));
    }
}
