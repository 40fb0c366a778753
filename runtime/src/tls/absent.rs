//! Stands in for encryption without the feature `tls`. Whatever asks for encryption gets an error.

#[path = "network.rs"]
mod network;
#[path = "senders.rs"]
mod senders;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use thiserror::Error;

pub(crate) use self::network::Network;
use crate::machine::metrics::Metrics;
pub use crate::machine::platform::PeerCertificate;
use crate::machine::socket::Socket;

/// The reason why connections can't be encrypted.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TlsError {
    /// The program was built without encryption.
    #[error("this program can't encrypt its connections: build it with the cargo feature `tls`")]
    Absent,
    /// The settings contradict each other.
    #[error("the LIBPROCESS_SSL_* settings don't fit together: {0}")]
    Unusable(String),
}

/// The encryption of a process's connections. It has no values.
#[derive(Debug)]
pub enum Tls {}

/// Returns the URL of a node.
pub fn url(address: SocketAddr) -> String {
    format!("http://{address}/")
}

/// Fails.
///
/// # Errors
///
/// Always.
pub async fn connect_unverified<S>(_stream: S, _host: &str) -> io::Result<S> {
    Err(io::Error::other(TlsError::Absent))
}

impl Tls {
    /// Returns `None`.
    ///
    /// # Errors
    ///
    /// If the process's environment asks for encryption.
    pub fn of_process() -> Result<Option<Arc<Self>>, TlsError> {
        let is_asked_for =
            |name| std::env::var(name).is_ok_and(|it| !["", "0", "false"].contains(&it.as_str()));
        match is_asked_for("LIBPROCESS_SSL_ENABLED") {
            true => Err(TlsError::Absent),
            false => Ok(None),
        }
    }

    /// Fails.
    ///
    /// # Errors
    ///
    /// Always.
    pub fn client(_authority: Option<&str>) -> Result<Self, TlsError> {
        Err(TlsError::Absent)
    }

    /// Can't be called.
    pub fn use_by_default(self) {}

    /// Can't be called.
    #[must_use]
    pub fn unit_under_any_name(self, _unit: &str) -> Self {
        self
    }

    pub(crate) fn unchecked() -> Result<Option<Self>, TlsError> {
        Err(TlsError::Absent)
    }

    pub(crate) fn check_server(&self) -> Result<(), TlsError> {
        match *self {}
    }

    pub(crate) fn publish(&self, _: &Metrics) {}

    pub(crate) async fn connect(
        &self,
        _: Socket,
        _: SocketAddr,
        _: Option<&str>,
    ) -> io::Result<Socket> {
        match *self {}
    }

    pub(crate) async fn accept(&self, _: Socket, _: SocketAddr) -> io::Result<Socket> {
        match *self {}
    }

    pub(crate) fn requires_certificates(&self) -> bool {
        match *self {}
    }

    pub(crate) fn requires_sender_certificates(&self) -> bool {
        match *self {}
    }

    pub(crate) fn verifies_servers(&self) -> bool {
        match *self {}
    }

    pub(crate) fn is_pinned(&self) -> bool {
        match *self {}
    }

    pub(crate) fn allows_plain(&self) -> bool {
        match *self {}
    }

    pub(crate) fn count_plain(&self) {}
}
