//! The principal of a program that users run.

use runtime::tls::Tls;
use thiserror::Error;

use crate::http_client::{Authorization, AuthorizationError};
use daemon::cram_md5::ClientLogin;

/// A principal, and its credentials if it has a secret.
#[derive(Debug, Clone, Default)]
pub struct Login {
    /// The principal.
    pub principal: Option<String>,
    /// The credentials for HTTP requests.
    pub authorization: Option<Authorization>,
    /// The credentials for libprocess.
    pub client: Option<ClientLogin>,
}

/// The reason why a login is invalid.
#[derive(Debug, Error)]
pub enum LoginError {
    /// There is a secret without a principal.
    #[error("a secret needs a principal: set --principal or MESOS_PRINCIPAL")]
    NoPrincipal,
    /// The user has asked for encryption, but anybody could answer in the server's place.
    #[error(
        "your password would go to whoever answers: set LIBPROCESS_SSL_VERIFY_SERVER_CERT=true and \
         LIBPROCESS_SSL_CA_FILE, and leave LIBPROCESS_SSL_SUPPORT_DOWNGRADE out"
    )]
    UnverifiedServer,
    /// The principal or its secret can't be sent.
    #[error(transparent)]
    Authorization(#[from] AuthorizationError),
}

impl Login {
    /// Does the same as [`Self::new`] for our commands, which never trust an encryption that checks no server.
    ///
    /// # Errors
    ///
    /// Also if there is a secret, and the process has such an encryption.
    pub fn of_command(
        principal: Option<String>,
        secret: Option<String>,
    ) -> Result<Self, LoginError> {
        let login = Self::new(principal, secret)?;
        // The first node reports invalid settings.
        let tls = Tls::of_process().ok().flatten();
        if login.authorization.is_some()
            && tls.is_some_and(|tls| !tls.reaches_only_verified_servers())
        {
            return Err(LoginError::UnverifiedServer);
        }
        Ok(login)
    }

    /// Takes what the program's flags say. The default is `MESOS_PRINCIPAL` and `MESOS_SECRET`, or else the login of
    /// the [selected](crate::settings::Settings::select) cluster.
    ///
    /// # Errors
    ///
    /// If there is a secret without a principal, or a principal that HTTP does not allow.
    pub fn new(principal: Option<String>, secret: Option<String>) -> Result<Self, LoginError> {
        let principal = principal.or_else(|| std::env::var("MESOS_PRINCIPAL").ok());
        let secret = secret.or_else(|| std::env::var("MESOS_SECRET").ok());
        let cluster = crate::settings::selected();
        let (principal, secret) = match (principal, secret, cluster) {
            (None, None, Some(it)) => (Some(it.principal.clone()), Some(it.secret.clone())),
            (principal, secret, _) => (principal, secret),
        };
        let authorization = |principal: &str, secret: &str| match cluster {
            Some(cluster) => {
                let servers = cluster.servers.iter().map(ToString::to_string);
                Authorization::scoped(principal, secret, servers.collect())
            }
            None => Authorization::basic(principal, secret),
        };
        let (authorization, client) = match (&principal, secret) {
            (_, None) => (None, None),
            (None, Some(_)) => return Err(LoginError::NoPrincipal),
            (Some(principal), Some(secret)) => (
                Some(authorization(principal, &secret)?),
                Some(ClientLogin::new(principal.clone(), secret)),
            ),
        };
        Ok(Self {
            principal,
            authorization,
            client,
        })
    }
}
