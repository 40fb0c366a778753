//! Requests to one registry or mirror, with the logins that they need.
//!
//! A request may be redirected to other servers. Each has a session of its own, with the credentials that are
//! configured for that very server, so no password or token follows a redirect.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use images::{Location, Registry};
use reqwest::{StatusCode, Url};

use super::address::address;
use super::challenge::Challenge;
use super::context::PullContext;
use super::http::{self, ANY_TYPE, Client, Part, Request, Response};
use super::login::{self, Login};
use super::session::Session;
use super::{lock, status};

/// Maximum number of times that a request is repeated with another authorization.
const MAX_LOGINS: usize = 4;

/// A repository in a registry or in one of its mirrors.
pub(super) struct Endpoint {
    pub(super) location: Location,
    pub(super) client: Client,
    context: Arc<PullContext>,
    /// By the server's scheme, host and port. Locked during a login, so that parallel requests share one token.
    sessions: Mutex<HashMap<String, Session>>,
}

impl Endpoint {
    pub(super) fn new(context: &Arc<PullContext>, location: Location) -> io::Result<Self> {
        let root = Url::parse(&location.registry.to_string()).map_err(io::Error::other)?;
        Ok(Self {
            location,
            client: Client::new(Arc::clone(context), root),
            context: Arc::clone(context),
            sessions: Mutex::default(),
        })
    }

    /// Gets a resource of the repository from the byte `offset` on. Logs in where that is needed.
    pub(super) fn get(&self, resource: &str, accept: &str, offset: u64) -> io::Result<Response> {
        self.request(resource, accept, Part::From(offset))
    }

    /// Gets only the headers of a resource.
    pub(super) fn head(&self, resource: &str, accept: &str) -> io::Result<Response> {
        self.request(resource, accept, Part::Headers)
    }

    fn request(&self, resource: &str, accept: &str, part: Part) -> io::Result<Response> {
        let mut url = self.client.registry.clone();
        url.set_path(&format!("/v2/{}/{resource}", self.location.path));
        if let Some(mirrored) = &self.location.mirrored {
            url.query_pairs_mut().append_pair("ns", mirrored);
        }
        let mut response = self.send(&url, accept, part)?;
        // A server that refuses a new authorization means it.
        let mut renewed = Vec::new();
        for _ in 0..MAX_LOGINS {
            if renewed.contains(&response.server()) {
                break;
            }
            let Some((server, challenge)) = self.find_challenge(&response) else {
                break;
            };
            if self.log_in(&server, challenge, &response.authorization)? {
                renewed.push(http::server(&server));
            }
            response = self.send(&url, accept, part)?;
        }
        let refusal = lock(&self.sessions)
            .get(&response.server())
            .map(|session| session.login.refusal.clone());
        status::check(response, &self.location.registry, refusal.as_deref())
    }

    /// Gets one of the `urls` of a layer. The image's author chooses them, so they never get an authorization.
    pub(super) fn get_foreign(&self, url: &Url, offset: u64) -> io::Result<Response> {
        let response = self.client.send(&Request {
            url: url.clone(),
            accept: ANY_TYPE,
            part: Part::From(offset),
            form: None,
            authorize: &|_| Ok(None),
        })?;
        status::check(response, &self.location.registry, None)
    }

    fn send(&self, url: &Url, accept: &str, part: Part) -> io::Result<Response> {
        self.client.send(&Request {
            url: url.clone(),
            accept,
            part,
            form: None,
            authorize: &|url| self.authorization(url),
        })
    }

    /// Returns the header `Authorization` for a URL's server. Renews a token that is about to expire.
    fn authorization(&self, url: &Url) -> io::Result<Option<String>> {
        let mut sessions = lock(&self.sessions);
        let Some(session) = sessions.get_mut(&http::server(url)) else {
            return Ok(None);
        };
        if session.renew_at.is_some_and(|time| time <= Instant::now()) {
            session.renew(&self.client, &self.location.path)?;
        }
        Ok(session.authorization.clone())
    }

    /// Returns a URL of the server at which a login may change this response, and the way to log in.
    fn find_challenge(&self, response: &Response) -> Option<(Url, Challenge)> {
        let (url, status) = (response.url(), response.status());
        if !matches!(status.as_u16(), 400 | 401 | 403 | 404) {
            return None;
        }
        if let Some(challenge) = response.challenge() {
            return Some((url.clone(), challenge));
        }
        if let Some(session) = lock(&self.sessions).get(&response.server()) {
            // Not all registries answer an expired token with a challenge: ECR Public sends 400.
            let may_have_expired = session.renew_at.is_some() && status != StatusCode::NOT_FOUND;
            return may_have_expired.then(|| (url.clone(), session.challenge.clone()));
        }
        // Docker begins each pull at `/v2/`, so some registries send their challenge nowhere else.
        let root = url.join("/v2/").ok();
        let root = root.filter(|root| url.path().starts_with(root.path()))?;
        let response = self.send(&root, ANY_TYPE, Part::From(0)).ok()?;
        let mut challenge = response.challenge()?;
        if let Challenge::Bearer(parameters) = &mut challenge {
            // It can't be the scope of this repository.
            parameters.remove("scope");
        }
        Some((response.url().clone(), challenge))
    }

    /// Replaces the authorization that a server has refused. Returns `false` if another thread has done so already.
    fn log_in(
        &self,
        url: &Url,
        challenge: Challenge,
        refused: &Option<String>,
    ) -> io::Result<bool> {
        let (key, mut sessions) = (http::server(url), lock(&self.sessions));
        let (server, login) = match sessions.get(&key) {
            Some(session) if session.authorization != *refused => return Ok(false),
            Some(session) => (session.server.clone(), session.login.clone()),
            None => self.find_login(url)?,
        };
        let mut session = Session {
            server,
            login,
            challenge,
            authorization: None,
            renew_at: None,
        };
        session.renew(&self.client, &self.location.path)?;
        sessions.insert(key, session);
        Ok(true)
    }

    fn find_login(&self, url: &Url) -> io::Result<(Registry, Login)> {
        let order = &self.context.order;
        if url.origin() == self.client.registry.origin() {
            let server = self.location.registry.clone();
            return login::find(&server, order).map(|login| (server, login));
        }
        let server = Registry {
            address: address(url),
            has_tls: url.scheme() == "https",
        };
        // A redirect must not make a password travel without the TLS that its registry has otherwise.
        let login = match server.has_tls || order.registries.is_plain(&server.address) {
            true => login::find(&server, order)?,
            false => Login::anonymous("redirects to a server without TLS, which gets no password"),
        };
        Ok((server, login))
    }
}
