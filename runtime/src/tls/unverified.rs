//! Encryption without a check of the server's certificate.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::verifier::AnyServer;

/// Encrypts a connection to `host`, and accepts any certificate. For health checks: they send no secrets, and tasks
/// rarely have a certificate for the checked address.
///
/// # Errors
///
/// If the handshake fails.
pub async fn connect_unverified<S: AsyncRead + AsyncWrite + Send + Unpin>(
    stream: S,
    host: &str,
) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<S>> {
    let provider = aws_lc_rs::default_provider();
    let verifier = AnyServer(provider.signature_verification_algorithms);
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    // The server is told a valid name, but no address.
    let name = ServerName::try_from(host.to_owned()).unwrap_or(Ipv4Addr::LOCALHOST.into());
    let connector = TlsConnector::from(Arc::new(config));
    connector.connect(name, stream).await
}
