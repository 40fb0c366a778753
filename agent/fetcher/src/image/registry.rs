//! A repository in a registry, by the OCI distribution specification and Docker's token authentication.
//!
//! The crate `oci-client` can't serve here. It doesn't take our verifier of certificates, so it refuses the self-signed
//! ones of many private registries, and it reads manifests and tokens without a limit.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read};
use std::sync::Mutex;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use engine::DockerCredentials;
use images::protocol::PullOrder;
use images::{Digest, Registry};
use reqwest::{StatusCode, Url};
use serde_json::Value;

use super::challenge::Challenge;
use super::http::{Request, Response, TRANSIENT};
use super::lock;
use super::login::{self, Login};
use super::manifest::{self, Blob, Document, MEDIA_TYPES, Manifest, Resolved};
use super::pull::Origin;

/// Maximum number of tags that the error about a missing one lists.
const MAX_LISTED_TAGS: usize = 10;
const ANY_TYPE: &str = "*/*";

/// The repository of an image.
pub(super) struct Repository<'a> {
    registry: Registry,
    path: String,
    order: &'a PullOrder,
    session: Mutex<Session>,
}

/// The login at a registry. It is empty until the registry asks for one.
#[derive(Default)]
struct Session {
    login: Option<Login>,
    /// The header `Authorization`.
    authorization: Option<String>,
}

impl Origin for Repository<'_> {
    fn resolve(&self) -> io::Result<Resolved> {
        let name = &self.order.name;
        let version = name
            .digest()
            .map_or_else(|| name.tag().to_owned(), Digest::to_string);
        let bytes = match self.get(&format!("manifests/{version}"), MEDIA_TYPES) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Err(self.missing(&version)),
            response => manifest::read(response?)?,
        };
        if let Some(digest) = name.digest() {
            manifest::verify(&Digest::of(&bytes), digest)?;
        }
        manifest::parse::<Manifest>("manifest", &bytes)?.resolve(|document, digest| {
            manifest::read(match document {
                Document::Manifest => self.get(&format!("manifests/{digest}"), MEDIA_TYPES)?,
                Document::Config => self.get(&format!("blobs/{digest}"), ANY_TYPE)?,
            })
        })
    }

    fn open(&self, blob: &Blob) -> io::Result<Box<dyn Read>> {
        let response = self.get(&format!("blobs/{}", blob.location), ANY_TYPE)?;
        Ok(Box::new(response))
    }
}

impl<'a> Repository<'a> {
    pub(super) fn new(default: &Registry, order: &'a PullOrder) -> Self {
        let (registry, path) = default.locate(&order.name);
        Self {
            registry,
            path,
            order,
            session: Mutex::default(),
        }
    }

    /// Gets a resource of the repository. Logs in if the registry asks, which it does again when a token expires.
    fn get(&self, resource: &str, accept: &str) -> io::Result<Response> {
        let url = format!("{}/v2/{}/{resource}", self.registry, self.path);
        let url = Url::parse(&url).map_err(io::Error::other)?;
        let send = |authorization: Option<String>| {
            let request = Request {
                url: url.clone(),
                accept,
                authorization: authorization.as_deref(),
                form: None,
                stall_timeout: self.order.stall_timeout,
            };
            request.send()
        };
        let authorization = lock(&self.session).authorization.clone();
        let mut response = send(authorization)?;
        if let Some(challenge) = response.challenge() {
            response = send(self.log_in(&challenge)?)?;
        }
        self.check(response)
    }

    /// Returns the header `Authorization` that answers a challenge.
    fn log_in(&self, challenge: &Challenge) -> io::Result<Option<String>> {
        let known = lock(&self.session).login.clone();
        let login = known.map_or_else(|| login::find(&self.registry, self.order), Ok)?;
        let credentials = login.credentials.clone();
        lock(&self.session).login = Some(login);
        let authorization = match (challenge, non_empty(&credentials.registrytoken)) {
            (Challenge::Basic, _) => basic(&credentials),
            (Challenge::Bearer(_), Some(token)) => Some(format!("Bearer {token}")),
            (Challenge::Bearer(parameters), None) => {
                Some(format!("Bearer {}", self.token(parameters, &credentials)?))
            }
        };
        lock(&self.session).authorization.clone_from(&authorization);
        Ok(authorization)
    }

    /// Gets a token from the server that a challenge names.
    fn token(
        &self,
        challenge: &BTreeMap<String, String>,
        credentials: &DockerCredentials,
    ) -> io::Result<String> {
        let invalid = |what| io::Error::other(format!("the registry {} {what}", self.registry));
        let realm = challenge.get("realm").and_then(|it| Url::parse(it).ok());
        let realm = realm.ok_or_else(|| invalid("names no server for tokens"))?;
        let own_scope = format!("repository:{}:pull", self.path);
        let scope = challenge.get("scope").unwrap_or(&own_scope);
        let mut url = realm.clone();
        let service = challenge.get("service").map(|it| ("service", it));
        url.query_pairs_mut().extend_pairs(service);
        let (url, form, authorization) = match non_empty(&credentials.identitytoken) {
            // The OAuth 2 form of the request, as for Azure's registries.
            Some(token) => {
                url.query_pairs_mut().extend_pairs([
                    ("scope", scope.as_str()),
                    ("grant_type", "refresh_token"),
                    ("client_id", "mesos"),
                    ("refresh_token", token),
                ]);
                (realm, url.query().map(str::to_owned), None)
            }
            None => {
                let scopes = scope.split(' ').map(|scope| ("scope", scope));
                url.query_pairs_mut().extend_pairs(scopes);
                (url, None, basic(credentials))
            }
        };
        let request = Request {
            url,
            accept: "application/json",
            authorization: authorization.as_deref(),
            form: form.as_deref(),
            stall_timeout: self.order.stall_timeout,
        };
        let response = self
            .check(request.send()?)
            .map_err(|error| match error.kind() {
                // It isn't the image that is missing.
                ErrorKind::NotFound => invalid("names a server for tokens that has none"),
                _ => error,
            });
        let answer: Value = serde_json::from_slice(&manifest::read(response?)?).unwrap_or_default();
        let tokens = ["token", "access_token"].into_iter();
        let mut tokens = tokens.filter_map(|key| answer.get(key)?.as_str());
        let token = tokens.find(|it| !it.is_empty()).map(str::to_owned);
        token.ok_or_else(|| invalid("gives no token"))
    }

    /// Turns a response other than 200 into an error.
    fn check(&self, response: Response) -> io::Result<Response> {
        let (status, server) = (response.status(), response.server());
        if status == StatusCode::OK {
            return Ok(response);
        }
        let detail = format!("{server} answers {status}{}", message(response));
        let refusal = lock(&self.session)
            .login
            .as_ref()
            .map(|it| it.refusal.clone());
        let (kind, problem) = match status.as_u16() {
            401 | 403 => {
                let problem = refusal.as_deref().unwrap_or("denies access");
                (ErrorKind::Other, problem)
            }
            400 if !self.registry.has_tls => {
                let problem = "refuses the request: if it has TLS, name it in --docker_registry with https://";
                (ErrorKind::Other, problem)
            }
            404 => (ErrorKind::NotFound, "lacks a part of it: push it again"),
            429 => (
                ErrorKind::Other,
                "limits the rate of pulls: log in, use a mirror, or wait",
            ),
            500 | 502..=504 => (TRANSIENT, "has a failure: try again later"),
            _ => (ErrorKind::Other, "refuses the request"),
        };
        let text = format!("the registry {} {problem} ({detail})", self.registry);
        Err(io::Error::new(kind, text))
    }

    /// Finds out whether the repository or only a version of it is missing. Many registries answer the same for both.
    fn missing(&self, version: &str) -> io::Error {
        let (registry, path) = (&self.registry, &self.path);
        let what = if version.contains(':') {
            "digest"
        } else {
            "tag"
        };
        let list = self
            .get("tags/list", "application/json")
            .and_then(manifest::read);
        let problem = match list.and_then(|it| manifest::parse::<Value>("list of tags", &it)) {
            Ok(list) => {
                let tags = list
                    .get("tags")
                    .and_then(Value::as_array)
                    .into_iter()
                    .flatten();
                let tags: Vec<_> = tags
                    .filter_map(Value::as_str)
                    .take(MAX_LISTED_TAGS)
                    .collect();
                let tags = tags.join(", ");
                format!("has '{path}', but not the {what} '{version}': its tags include [{tags}]")
            }
            Err(error) if error.kind() == ErrorKind::NotFound => {
                format!("has no repository '{path}': check the name, or push the image")
            }
            Err(_) => format!("has no '{path}' with the {what} '{version}': check both"),
        };
        io::Error::other(format!("the registry {registry} {problem}"))
    }
}

fn non_empty(text: &Option<String>) -> Option<&str> {
    text.as_deref().filter(|text| !text.is_empty())
}

fn basic(credentials: &DockerCredentials) -> Option<String> {
    let user = non_empty(&credentials.username)?;
    let password = credentials.password.as_deref().unwrap_or_default();
    let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
    Some(format!("Basic {encoded}"))
}

/// Returns the first message in the body of a registry's error, after a colon.
fn message(response: Response) -> String {
    let body = manifest::read(response).unwrap_or_default();
    let body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let places = ["/errors/0/message", "/details", "/error_description"];
    let message = places.iter().find_map(|it| body.pointer(it)?.as_str());
    message.map(|it| format!(": {it:.200}")).unwrap_or_default()
}
