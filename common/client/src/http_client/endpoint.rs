//! The address of an API, and redirects to another one.

use std::fmt;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use thiserror::Error;

/// The host, port and path of an API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// Whether the connection must be encrypted.
    is_https: bool,
    host: String,
    port: u16,
    path: String,
    domain_socket: Option<PathBuf>,
    /// Whether the server is no daemon, so that no gateway leads to it.
    is_direct: bool,
}

/// The reason why an address is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum EndpointError {
    /// The address is not `host:port`.
    #[error("'{0}' is not of the form host:port")]
    BadAuthority(String),
    /// A redirect leads to an unsupported scheme.
    #[error("cannot follow the redirect to '{0}': only http and https are supported")]
    UnsupportedScheme(String),
}

impl Endpoint {
    /// Creates an endpoint. `host` is a name or an IP address.
    pub fn new(host: impl Into<String>, port: u16, path: impl Into<String>) -> Self {
        Self {
            is_https: false,
            host: host.into(),
            port,
            path: path.into(),
            domain_socket: None,
            is_direct: false,
        }
    }

    /// Sets a Unix domain socket that serves the same API. The port is only used if connecting to it fails.
    #[must_use]
    pub fn with_domain_socket(self, domain_socket: Option<PathBuf>) -> Self {
        Self {
            domain_socket,
            ..self
        }
    }

    /// Makes single requests go past the process's [gateway](crate::gateway), which leads only to daemons.
    #[must_use]
    pub fn direct(self) -> Self {
        Self {
            is_direct: true,
            ..self
        }
    }

    pub(crate) const fn is_direct(&self) -> bool {
        self.is_direct
    }

    pub(super) fn domain_socket(&self) -> Option<&Path> {
        self.domain_socket.as_deref()
    }

    /// Creates an endpoint from `host:port` or `[v6 address]:port`, with `https://` before it if the connection must
    /// be encrypted.
    ///
    /// # Errors
    ///
    /// If `authority` has another form.
    pub fn at(authority: &str, path: impl Into<String>) -> Result<Self, EndpointError> {
        let bad = || EndpointError::BadAuthority(authority.to_owned());
        let (is_https, address) = match authority.strip_prefix("https://") {
            Some(address) => (true, address),
            None => (false, authority),
        };
        let (host, port) = address.rsplit_once(':').ok_or_else(bad)?;
        let port: u16 = port.parse().map_err(|_| bad())?;
        let bracketed = host
            .strip_prefix('[')
            .and_then(|host| host.strip_suffix(']'));
        let is_host = match bracketed {
            Some(address) => address.parse::<Ipv6Addr>().is_ok(),
            None => !host.is_empty() && !host.contains(NOT_IN_HOSTS),
        };
        if !is_host {
            return Err(bad());
        }
        Ok(Self {
            is_https,
            ..Self::new(bracketed.unwrap_or(host), port, path)
        })
    }

    /// Returns the endpoint that a `Location` header refers to. Parts that the header omits stay
    /// the same. Apache Mesos' redirects to the leader omit the scheme.
    ///
    /// # Errors
    ///
    /// If the scheme is neither http nor https, or the address is not `host:port`.
    pub fn redirected(&self, location: &str) -> Result<Self, EndpointError> {
        let (is_https, rest) = match location.split_once("//") {
            Some(("", rest)) => (self.is_https, rest),
            Some(("http:", rest)) => (false, rest),
            Some(("https:", rest)) => (true, rest),
            _ if location.starts_with('/') => {
                return Ok(Self {
                    path: location.to_owned(),
                    ..self.clone()
                });
            }
            _ => return Err(EndpointError::UnsupportedScheme(location.to_owned())),
        };
        let (authority, path) = match rest.find('/') {
            Some(slash) => rest.split_at(slash),
            None => (rest, self.path.as_str()),
        };
        let endpoint = Self::at(authority, path)?;
        Ok(Self {
            is_https,
            ..endpoint
        })
    }

    /// Returns whether the connection must be encrypted, whatever the process's environment asks for.
    pub fn is_https(&self) -> bool {
        self.is_https
    }

    /// Returns the host's name or IP address. A v6 address has no brackets.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the socket address, or `None` if the host is a name.
    pub fn address(&self) -> Option<SocketAddr> {
        let host = self.host.parse().ok()?;
        Some(SocketAddr::new(host, self.port))
    }

    /// Returns the path, including its query.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns `host:port`, as used in the `Host` header.
    pub fn authority(&self) -> String {
        match self.address() {
            Some(address) => address.to_string(),
            None => format!("{}:{}", self.host, self.port),
        }
    }
}

/// Characters that are not allowed in a host name.
const NOT_IN_HOSTS: [char; 9] = [':', '/', '?', '#', '@', '[', ']', ' ', ','];

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority(), self.path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn here() -> Endpoint {
        Endpoint::at("a.example:5050", "/api/v1/scheduler").unwrap()
    }

    #[test]
    fn a_redirect_without_scheme_keeps_the_scheme() {
        let there = here()
            .redirected("//10.0.0.2:5051/master/api/v1/scheduler")
            .unwrap();
        assert_eq!(
            there,
            Endpoint::new("10.0.0.2", 5051, "/master/api/v1/scheduler")
        );
        assert_eq!(
            there.to_string(),
            "http://10.0.0.2:5051/master/api/v1/scheduler"
        );
    }

    #[test]
    fn a_redirect_keeps_omitted_parts() {
        assert_eq!(
            here().redirected("//b:1").unwrap(),
            Endpoint::new("b", 1, "/api/v1/scheduler")
        );
        assert_eq!(
            here().redirected("/x").unwrap(),
            Endpoint::new("a.example", 5050, "/x")
        );
        assert_eq!(
            here().redirected("http://c:2/y").unwrap(),
            Endpoint::new("c", 2, "/y")
        );
        let encrypted = here().redirected("https://c:2/y").unwrap();
        assert!(encrypted.is_https());
        let next = encrypted.redirected("//d:3").unwrap();
        assert_eq!(next.to_string(), "https://d:3/y");
    }

    #[test]
    fn bad_redirects_are_errors() {
        assert!(matches!(
            here().redirected("ftp://c:2/y"),
            Err(EndpointError::UnsupportedScheme(_))
        ));
        for location in ["//c/y", "//:1/y", "//c:port/y", "//u@c:1/y", "//c:99999/"] {
            assert!(
                matches!(
                    here().redirected(location),
                    Err(EndpointError::BadAuthority(_))
                ),
                "{location}"
            );
        }
    }

    #[test]
    fn v6_addresses_are_bracketed() {
        let endpoint = Endpoint::at("[::1]:80", "/").unwrap();
        assert_eq!(
            (endpoint.host(), endpoint.authority()),
            ("::1", "[::1]:80".to_owned())
        );
        assert!(Endpoint::at("::1:80", "/").is_err());
        assert!(Endpoint::at("[a]:80", "/").is_err());
    }
}
