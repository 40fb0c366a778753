//! The login at one server, by a password or by Docker's token authentication.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use docker::DockerCredentials;
use images::Registry;
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;

use super::challenge::Challenge;
use super::http::{Client, Part, Request};
use super::login::Login;
use super::{json, manifest, status};

/// Lifetime of a token whose server names none, as in the specification of tokens.
const DEFAULT_TOKEN_LIFETIME: Duration = Duration::from_secs(60);
/// Fraction of its lifetime after which a token is renewed.
const RENEWAL_FRACTION: f64 = 0.8;

/// A server that has asked for a login.
pub(super) struct Session {
    pub(super) server: Registry,
    pub(super) login: Login,
    pub(super) challenge: Challenge,
    /// The header `Authorization`.
    pub(super) authorization: Option<String>,
    /// Set if the authorization is a token that expires.
    pub(super) renew_at: Option<Instant>,
}

/// The response of a token server.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Grant {
    token: String,
    access_token: String,
    /// Seconds, which some servers put in quotes.
    expires_in: Value,
}

impl Session {
    /// Answers the challenge anew. `path` is the repository, for a challenge that names no scope.
    pub(super) fn renew(&mut self, client: &Client, path: &str) -> io::Result<()> {
        let credentials = &self.login.credentials;
        let fixed = non_empty(&credentials.registrytoken);
        (self.authorization, self.renew_at) = match (&self.challenge, fixed) {
            (Challenge::Basic, _) => (basic(credentials), None),
            (Challenge::Bearer(_), Some(token)) => (Some(format!("Bearer {token}")), None),
            (Challenge::Bearer(parameters), None) => {
                let start = Instant::now();
                let (token, lifetime) = self.fetch_token(client, parameters, path)?;
                let renew_at = start.checked_add(lifetime.mul_f64(RENEWAL_FRACTION));
                (Some(format!("Bearer {token}")), renew_at)
            }
        };
        Ok(())
    }

    /// Gets a token and its lifetime from the server that the challenge names.
    fn fetch_token(
        &self,
        client: &Client,
        challenge: &BTreeMap<String, String>,
        path: &str,
    ) -> io::Result<(String, Duration)> {
        let (server, credentials) = (&self.server, &self.login.credentials);
        let invalid = |what| io::Error::other(format!("the registry {server} {what}"));
        let root = Url::parse(&server.to_string()).map_err(io::Error::other)?;
        let realm = challenge.get("realm").and_then(|it| root.join(it).ok());
        let realm = realm.ok_or_else(|| invalid("names no server for tokens"))?;
        let own_scope = format!("repository:{path}:pull");
        let scope = challenge.get("scope").filter(|it| !it.is_empty());
        let scope = scope.unwrap_or(&own_scope);
        let mut url = realm.clone();
        let service = challenge.get("service").map(|it| ("service", it));
        url.query_pairs_mut().extend_pairs(service);
        let origin = realm.origin();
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
        let response = client.send(&Request {
            url,
            accept: "application/json",
            part: Part::From(0),
            form: form.as_deref(),
            authorize: &|url| Ok(authorization.clone().filter(|_| url.origin() == origin)),
        })?;
        let response = status::check(response, server, Some(&self.login.refusal));
        let response = response.map_err(|error| match error.kind() {
            // It isn't the image that is missing.
            ErrorKind::NotFound => invalid("names a server for tokens that has none"),
            _ => error,
        })?;
        let grant: Grant = json::parse(&manifest::read(response)?).unwrap_or_default();
        let lifetime = grant.lifetime();
        let mut tokens = [grant.token, grant.access_token].into_iter();
        let token = tokens.find(|it| !it.is_empty());
        Ok((token.ok_or_else(|| invalid("gives no token"))?, lifetime))
    }
}

impl Grant {
    fn lifetime(&self) -> Duration {
        let quoted = || self.expires_in.as_str()?.parse().ok();
        let seconds = self.expires_in.as_f64().or_else(quoted);
        let lifetime = seconds.and_then(|it| Duration::try_from_secs_f64(it).ok());
        let lifetime = lifetime.filter(|it| !it.is_zero());
        lifetime.unwrap_or(DEFAULT_TOKEN_LIFETIME)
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
