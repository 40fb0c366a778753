//! Authentication of HTTP clients by a principal and its secret (`Authorization: Basic`).

use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;

use crate::flags::{Flag, FlagError, Flags};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::acls::Checker;
use runtime::Node;
use runtime::http::{Access, Request, Response};
use thiserror::Error;
use tracing::warn;

use super::unimplemented::{ONLY_BASIC, missing_protection};
use super::{Authorization, CredentialsError, CredentialsFile};

/// The flags of an agent.
pub const AUTHENTICATION: &[Flag] = &[READONLY, READWRITE, AUTHENTICATORS];

/// The flags of a master. Only it has the old name, whose variable is often set for both daemons.
pub const MASTER_AUTHENTICATION: &[Flag] = &[
    READONLY,
    READWRITE.deprecated(&["authenticate_http"]),
    AUTHENTICATORS,
];

const READONLY: Flag = Flag::bool(
    "authenticate_http_readonly",
    "Require authentication for HTTP endpoints that only read.",
)
.default("false");
const READWRITE: Flag = Flag::bool(
    "authenticate_http_readwrite",
    "Require authentication for HTTP endpoints that can make changes.",
)
.default("false");
const AUTHENTICATORS: Flag = missing_protection("http_authenticators", ONLY_BASIC).default("basic");

/// The reason why authentication can't be set up.
#[derive(Debug, Error)]
pub enum AuthenticationError {
    /// A flag is invalid.
    #[error(transparent)]
    Flag(#[from] FlagError),
    /// The credentials can't be used.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// There are no credentials to compare with.
    #[error("--{flag} needs a file with credentials in --{credentials}")]
    NoCredentials {
        /// The flag that asks for authentication.
        flag: &'static str,
        /// The flag that names the file.
        credentials: &'static str,
    },
}

/// Logins that a daemon knows from its own state, besides those in its file.
pub trait OtherLogins: Debug + Send + Sync {
    /// Returns whether the secret is that of the principal.
    ///
    /// # Errors
    ///
    /// Returns the response if the daemon can't tell yet.
    fn are_valid(&self, principal: &str, secret: &str) -> Result<bool, Response>;
}

/// Decides which HTTP clients must log in, and lets them.
#[derive(Debug, Clone)]
pub struct Authentication {
    /// Begins the realms, such as `mesos-master`.
    daemon: &'static str,
    credentials: Option<CredentialsFile>,
    others: Option<Arc<dyn OtherLogins>>,
    /// Kinds of access that need credentials.
    protected: Vec<Access>,
}

impl Authentication {
    /// Reads the flags, and the credentials in the file that the flag `credentials` names. `clients` is the
    /// flag by which frameworks must log in, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if credentials are needed and can't be used.
    pub fn read(
        daemon: &'static str,
        credentials: &'static str,
        clients: Option<&'static str>,
        flags: &Flags,
    ) -> Result<Self, AuthenticationError> {
        let path: Option<PathBuf> = flags.get(credentials)?;
        let file = path.as_deref().map(CredentialsFile::open).transpose()?;
        let mut protected = Vec::new();
        for (flag, access) in [
            (Some("authenticate_http_readonly"), Access::Read),
            (Some("authenticate_http_readwrite"), Access::Write),
            (clients, Access::Client),
        ] {
            let Some(flag) = flag else { continue };
            if flags.get(flag)? {
                if file.is_none() {
                    return Err(AuthenticationError::NoCredentials { flag, credentials });
                }
                protected.push(access);
            }
        }
        Ok(Self {
            daemon,
            credentials: file,
            others: None,
            protected,
        })
    }

    /// Accepts further logins.
    pub fn also_accept(&mut self, others: Arc<dyn OtherLogins>) {
        self.others = Some(others);
    }

    /// Returns the credentials, if there are any.
    pub const fn credentials(&self) -> Option<&CredentialsFile> {
        self.credentials.as_ref()
    }

    /// Returns the kind of this daemon.
    pub(super) fn checker(&self) -> Checker {
        match self.daemon {
            "mesos-master" => Checker::Master,
            "mesos-scheduler" => Checker::Scheduler,
            _ => Checker::Agent,
        }
    }

    /// Returns whether everybody has this access.
    pub fn is_open(&self, access: Access) -> bool {
        !self.protected.contains(&access)
    }

    /// Guards the endpoints of a node, and watches the credentials for changes. `is_exempt` returns whether a
    /// request to an endpoint needs no credentials.
    pub fn protect(
        self,
        authorization: Authorization,
        is_exempt: impl Fn(&str, &Request) -> bool + Send + Sync + 'static,
        node: &Node,
    ) {
        node.guard(self.guard(authorization, is_exempt, node));
    }

    /// Returns the guard that [`Self::protect`] installs.
    pub(crate) fn guard<E: Fn(&str, &Request) -> bool>(
        self,
        authorization: Authorization,
        is_exempt: E,
        node: &Node,
    ) -> impl Fn(Access, &str, &Request) -> Result<Option<String>, Response> + use<E> {
        if let Some(file) = self.credentials.clone() {
            tokio::spawn(file.watch(node.clone()));
        }
        let refused = node.metrics().counter("daemon/http_logins_refused");
        move |access, endpoint, request| {
            let principal = match is_exempt(endpoint, request) {
                true => None,
                false => self
                    .admit(access, request)
                    .inspect_err(|_| refused.increment())?,
            };
            authorization.authorize_endpoint(principal.as_deref(), endpoint)?;
            Ok(principal)
        }
    }

    /// Returns the principal that makes a request, if it must have one, or the refusal.
    fn admit(&self, access: Access, request: &Request) -> Result<Option<String>, Response> {
        let Some(file) = self.credentials.as_ref().filter(|_| !self.is_open(access)) else {
            return Ok(None);
        };
        let Some((principal, secret)) = request.header("authorization").and_then(basic) else {
            return Err(self.refusal(access, "This needs a principal and its secret.\n"));
        };
        if file.current().are_valid(&principal, &secret) {
            return Ok(Some(principal));
        }
        if let Some(others) = &self.others
            && others.are_valid(&principal, &secret)?
        {
            return Ok(Some(principal));
        }
        let client = request.peer().map(|peer| peer.to_string());
        warn!(
            client,
            principal, "audit: refused a principal or its secret"
        );
        Err(self.refusal(access, "The principal or its secret is wrong.\n"))
    }

    fn refusal(&self, access: Access, text: &str) -> Response {
        let part = match access {
            Access::Open | Access::Read => "readonly",
            Access::Write => "readwrite",
            Access::Client => "scheduler",
        };
        let realm = format!("Basic realm=\"{}-{part}\"", self.daemon);
        Response::text(401, text).with("WWW-Authenticate", realm)
    }
}

/// Reads the principal and the secret in an `Authorization` header.
pub fn basic(header: &str) -> Option<(String, String)> {
    let (scheme, encoded) = header.trim().split_once(' ')?;
    let decoded = STANDARD.decode(encoded.trim()).ok()?;
    let text = String::from_utf8(decoded).ok()?;
    let (principal, secret) = text.split_once(':')?;
    let is_basic = scheme.eq_ignore_ascii_case("basic");
    is_basic.then(|| (principal.to_owned(), secret.to_owned()))
}
