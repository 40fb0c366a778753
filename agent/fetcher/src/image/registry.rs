//! An image in a registry and its mirrors, by the OCI distribution specification.
//!
//! The crate `oci-client` can't serve here. It doesn't take our verifier of certificates, so it refuses the self-signed
//! ones of many private registries, and it reads manifests and tokens without a limit.

use std::io::{self, ErrorKind, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use images::{Digest, Image, Name, Registry};
use reqwest::header::HeaderName;
use serde_json::Value;

use super::context::PullContext;
use super::endpoint::Endpoint;
use super::http::ANY_TYPE;
use super::manifest::{self, Blob, Document, MEDIA_TYPES, Manifest, Resolved};
use super::mirrors::Endpoints;
use super::origin::{Attempt, Origin};
use super::resume::Download;

/// Maximum number of tags that the error about a missing one lists.
const MAX_LISTED_TAGS: usize = 10;

/// The repository of an image.
pub(super) struct Repository {
    context: Arc<PullContext>,
    endpoints: Arc<Endpoints>,
    /// The endpoint that had the manifest. It is asked first for the layers.
    preferred: AtomicUsize,
}

impl Origin for Repository {
    fn resolve(&self) -> io::Result<Resolved> {
        let (place, resolved) = self.endpoints.ask(0, |it| self.resolve_at(it))?;
        self.preferred.store(place, Ordering::Relaxed);
        Ok(resolved)
    }

    fn find(&self, id: &Digest) -> io::Result<Option<Image>> {
        let found = self.endpoints.ask(0, |endpoint| {
            let bytes = read(endpoint, Document::Config, &id.to_string())?;
            manifest::verify(&Digest::of(&bytes), id).map(|()| bytes)
        });
        match found {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            found => manifest::image(&found?.1).map(Some),
        }
    }

    fn open(&self, blob: &Blob, attempt: Attempt) -> io::Result<Box<dyn Read>> {
        let first = match attempt {
            Attempt::First => self.preferred.load(Ordering::Relaxed),
            Attempt::AfterWrongBytes => self.endpoints.registry_place(),
        };
        let (context, endpoints) = (Arc::clone(&self.context), Arc::clone(&self.endpoints));
        Ok(Box::new(Download::new(context, endpoints, first, blob)))
    }
}

impl Repository {
    pub(super) fn new(default: &Registry, context: &Arc<PullContext>) -> io::Result<Self> {
        Ok(Self {
            context: Arc::clone(context),
            endpoints: Arc::new(Endpoints::new(default, context)?),
            preferred: AtomicUsize::new(0),
        })
    }

    fn resolve_at(&self, endpoint: &Endpoint) -> io::Result<Resolved> {
        let name = &self.context.order.name;
        let version = name
            .digest()
            .map_or_else(|| name.tag().to_owned(), Digest::to_string);
        let known = self.context.order.known.as_ref();
        if let Some(known) = known.filter(|known| is_unchanged(endpoint, &version, known)) {
            return Ok(Resolved {
                image: known.clone(),
                blobs: Vec::new(),
            });
        }
        let bytes = match read(endpoint, Document::Manifest, &version) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let by_tag = resolve_by_tag(endpoint, name);
                return by_tag.ok_or_else(|| explain_missing(endpoint, name, &version));
            }
            bytes => bytes?,
        };
        if let Some(digest) = name.digest() {
            manifest::verify(&Digest::of(&bytes), digest)?;
        }
        follow(endpoint, &bytes)
    }
}

/// Returns whether a tag still stands for an image. Docker Hub doesn't count such a request as a pull.
fn is_unchanged(endpoint: &Endpoint, tag: &str, image: &images::Image) -> bool {
    image.digest.as_ref().is_some_and(|digest| {
        let response = endpoint.head(&format!("manifests/{tag}"), MEDIA_TYPES).ok();
        let name = HeaderName::from_static("docker-content-digest");
        response.and_then(|response| response.header(name)) == Some(digest.to_string())
    })
}

/// Finds the image that a manifest or an index leads to.
fn follow(endpoint: &Endpoint, bytes: &[u8]) -> io::Result<Resolved> {
    let mut resolved = manifest::parse::<Manifest>("manifest", bytes)?
        .resolve(|document, digest| read(endpoint, document, &digest.to_string()))?;
    resolved.image.digest = Some(Digest::of(bytes));
    Ok(resolved)
}

/// Returns the image under a name's tag, if the name's digest stands for it. That digest may be the image's ID.
fn resolve_by_tag(endpoint: &Endpoint, name: &Name) -> Option<Resolved> {
    let bytes = read(endpoint, Document::Manifest, name.unpinned()?.tag()).ok()?;
    let resolved = follow(endpoint, &bytes).ok()?;
    resolved
        .image
        .has_digest(name.digest()?)
        .then_some(resolved)
}

/// Reads the document with a tag or a digest.
fn read(endpoint: &Endpoint, document: Document, version: &str) -> io::Result<Vec<u8>> {
    manifest::read(match document {
        Document::Manifest => endpoint.get(&format!("manifests/{version}"), MEDIA_TYPES, 0)?,
        Document::Config => endpoint.get(&format!("blobs/{version}"), ANY_TYPE, 0)?,
    })
}

/// Finds out whether the repository or only a version of it is missing. Many registries answer the same for both.
fn explain_missing(endpoint: &Endpoint, name: &Name, version: &str) -> io::Error {
    let (registry, path) = (&endpoint.location.registry, &endpoint.location.path);
    let what = if version.contains(':') {
        "digest"
    } else {
        "tag"
    };
    let list = endpoint.get("tags/list", "application/json", 0);
    let list = list.and_then(manifest::read);
    let problem = match list.and_then(|it| manifest::parse::<Value>("list of tags", &it)) {
        Ok(list) => {
            let tags = list.get("tags").and_then(Value::as_array);
            let tags = tags.into_iter().flatten().filter_map(Value::as_str);
            let tags = Vec::from_iter(tags.take(MAX_LISTED_TAGS)).join(", ");
            format!("has '{path}', but not the {what} '{version}': its tags include [{tags}]")
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            format!("has no repository '{path}': check the name, or push the image")
        }
        Err(_) => format!("has no '{path}' with the {what} '{version}': check both"),
    };
    let advice = if name.unpinned().is_some() {
        ". `mesos deploy --pull` gives a service or job the image that its tag has now"
    } else {
        ""
    };
    io::Error::other(format!("the registry {registry} {problem}{advice}"))
}
