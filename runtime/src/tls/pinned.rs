//! Encryption between programs that know each other's certificates, without an authority or files.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::{Tls, TlsError};

impl Tls {
    /// Creates encryption that trusts only the owner of the certificate `peer`, at any address. `own` has this side's
    /// certificate and its private key, and only a client can do without. Both are in PEM format.
    ///
    /// A node with this encryption takes messages only from that owner. Other clients can make HTTP requests, so give
    /// the node a guard.
    ///
    /// # Errors
    ///
    /// If a text is malformed, or the key is that of another certificate.
    pub fn pinned(peer: &str, own: Option<&str>) -> Result<Self, TlsError> {
        let mut settings = Self::client(Some(peer))?.settings;
        let own = own.map(|text| identity(text, &settings.provider));
        settings.given_identity = own.transpose()?;
        settings.require_senders = true;
        Ok(Self {
            checks_names: false,
            is_pinned: true,
            ..Self::with(settings)?
        })
    }

    /// Returns whether a trusted certificate may send any message, whatever addresses it names.
    pub(crate) fn is_pinned(&self) -> bool {
        self.is_pinned
    }
}

fn identity(text: &str, provider: &CryptoProvider) -> Result<Arc<CertifiedKey>, TlsError> {
    // The parser's errors can quote a line of the key.
    let invalid =
        || TlsError::Unusable("expected a certificate and its key in PEM format".to_owned());
    let certificate = CertificateDer::from_pem_slice(text.as_bytes()).map_err(|_| invalid())?;
    let key = PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| invalid())?;
    let identity = CertifiedKey::from_der(vec![certificate], key, provider);
    identity.map(Arc::new).map_err(|_| invalid())
}
