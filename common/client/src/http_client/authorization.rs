//! The client's credentials in the `Authorization` header.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use daemon::host_secret;
use http::HeaderValue;
use thiserror::Error;

/// The client's credentials. `Debug` hides them.
#[derive(Clone, PartialEq, Eq)]
pub struct Authorization {
    header: HeaderValue,
    scope: Option<Arc<Scope>>,
}

/// A login whose secret only some hosts may see.
#[derive(PartialEq, Eq)]
struct Scope {
    principal: String,
    secret: String,
    hosts: Vec<String>,
}

/// The reason why credentials can't be put in a header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum AuthorizationError {
    /// The token contains characters that are not allowed in headers.
    #[error("the authentication token holds characters that no HTTP header may hold")]
    BadToken,
    /// The principal contains a colon. RFC 7617 ends the principal at the first one.
    #[error("a principal for basic authentication must not hold a ':'")]
    ColonInPrincipal,
}

impl Authorization {
    /// Creates bearer credentials from a token, such as the one an agent gives to its executors.
    ///
    /// # Errors
    ///
    /// If the token is not allowed in a header.
    pub fn bearer(token: &str) -> Result<Self, AuthorizationError> {
        Self::sensitive(&format!("Bearer {token}"))
    }

    /// Creates basic credentials from a principal and its secret.
    ///
    /// # Errors
    ///
    /// If the principal contains a colon.
    pub fn basic(principal: &str, secret: &str) -> Result<Self, AuthorizationError> {
        if principal.contains(':') {
            return Err(AuthorizationError::ColonInPrincipal);
        }
        Self::sensitive(&format!(
            "Basic {}",
            STANDARD.encode(format!("{principal}:{secret}"))
        ))
    }

    /// Creates basic credentials whose secret a [`Client`](super::Client) sends only to `hosts`. Any other host gets a
    /// secret that is [valid only there](host_secret).
    ///
    /// # Errors
    ///
    /// If the principal contains a colon.
    pub fn scoped(
        principal: &str,
        secret: &str,
        hosts: Vec<String>,
    ) -> Result<Self, AuthorizationError> {
        let scope = Scope {
            principal: principal.to_owned(),
            secret: secret.to_owned(),
            hosts,
        };
        Ok(Self {
            scope: Some(Arc::new(scope)),
            ..Self::basic(principal, secret)?
        })
    }

    /// Returns whether a host that gets these credentials can't use them elsewhere, unless it is trusted.
    pub const fn is_scoped(&self) -> bool {
        self.scope.is_some()
    }

    /// Returns the header's value for requests to a host.
    pub fn header_for(&self, host: &str) -> Option<HeaderValue> {
        match &self.scope {
            Some(scope) if !scope.hosts.iter().any(|it| it == host) => {
                let secret = host_secret::derive(&scope.secret, host);
                Some(Self::basic(&scope.principal, &secret).ok()?.header)
            }
            _ => Some(self.header.clone()),
        }
    }

    fn sensitive(value: &str) -> Result<Self, AuthorizationError> {
        let mut value = HeaderValue::from_str(value).map_err(|_| AuthorizationError::BadToken)?;
        value.set_sensitive(true);
        Ok(Self {
            header: value,
            scope: None,
        })
    }

    /// Returns the header's value.
    pub fn header(&self) -> &HeaderValue {
        &self.header
    }
}

impl std::fmt::Debug for Authorization {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Authorization(…)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn basic_is_principal_and_secret_in_base64() {
        let basic = Authorization::basic("ops", "s:e c").unwrap();
        assert_eq!(basic.header(), "Basic b3BzOnM6ZSBj");
        assert_eq!(format!("{basic:?}"), "Authorization(…)");
    }

    #[test]
    fn a_scoped_secret_goes_only_to_its_hosts() {
        let scoped = Authorization::scoped("ops", "s", vec!["10.0.0.1".to_owned()]).unwrap();
        let header = |secret: &str| Some(Authorization::basic("ops", secret).unwrap().header);
        assert_eq!(scoped.header_for("10.0.0.1"), header("s"));
        let derived = host_secret::derive("s", "10.0.0.4");
        assert_eq!(scoped.header_for("10.0.0.4"), header(&derived));
    }

    #[test]
    fn invalid_credentials_are_refused() {
        assert_eq!(
            Authorization::bearer("a\nb"),
            Err(AuthorizationError::BadToken)
        );
        assert_eq!(
            Authorization::basic("a:b", "c"),
            Err(AuthorizationError::ColonInPrincipal)
        );
    }
}
