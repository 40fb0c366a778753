//! The choice between a registry and its mirrors.

use std::io;
use std::sync::Arc;

use images::Registry;

use super::context::PullContext;
use super::endpoint::Endpoint;
use super::retry::Transient;

/// The places that have an image. Their numbers count the mirrors first, and the registry last.
pub(super) struct Endpoints {
    mirrors: Vec<Endpoint>,
    pub(super) registry: Endpoint,
    context: Arc<PullContext>,
}

impl Endpoints {
    pub(super) fn new(default: &Registry, context: &Arc<PullContext>) -> io::Result<Self> {
        let registries = &context.order.registries;
        let location = registries.locate(default, &context.order.name);
        let mirrors = registries.mirrors_of(&location);
        let mirrors = mirrors.map(|mirror| Endpoint::new(context, mirror));
        let mirrors = mirrors.collect::<io::Result<_>>()?;
        Ok(Self {
            mirrors,
            registry: Endpoint::new(context, location)?,
            context: Arc::clone(context),
        })
    }

    pub(super) fn registry_place(&self) -> usize {
        self.mirrors.len()
    }

    /// Asks each endpoint in turn, beginning with number `first`. Returns the first success, and its endpoint's number.
    pub(super) fn ask<T>(
        &self,
        first: usize,
        work: impl Fn(&Endpoint) -> io::Result<T>,
    ) -> io::Result<(usize, T)> {
        let count = self.mirrors.len() + 1;
        let (mut registry_error, mut mirror_errors) = (io::ErrorKind::NotFound.into(), Vec::new());
        for place in (first..first + count).map(|place| place % count) {
            let mirror = self.mirrors.get(place);
            match (work(mirror.unwrap_or(&self.registry)), mirror) {
                (Ok(result), _) => return Ok((place, result)),
                (Err(error), None) => registry_error = error,
                (Err(error), Some(_)) => {
                    self.context.warn(&format!("skipping a mirror: {error}"));
                    mirror_errors.push(error);
                }
            }
        }
        if self.registry.client.has_answered() {
            return Err(registry_error);
        }
        // A site may reach only its mirrors. Their failures are the ones to wait for, and to report.
        mirror_errors.sort_by_key(|error| Transient::find(error).is_none());
        Err(match mirror_errors.into_iter().next() {
            Some(error) if Transient::find(&error).is_some() => error,
            Some(error) => io::Error::other(format!("{error}; then {registry_error}")),
            None => registry_error,
        })
    }
}
