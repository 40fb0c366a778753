//! Encryption of connections to ZooKeeper, which a library makes.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rustls::pki_types::CertificateDer;

use super::files::{authorities, text};
use super::{Tls, TlsError};

/// Certificates and keys in PEM format.
#[derive(PartialEq, Eq)]
pub struct PemTexts {
    /// The trusted authorities.
    pub authorities: String,
    /// The own certificate and its private key.
    pub identity: Option<(String, String)>,
}

impl Tls {
    /// Reads the certificates for connections to ZooKeeper. Returns `None` if they are not to be encrypted.
    ///
    /// # Errors
    ///
    /// If a file can't be used.
    pub fn for_zookeeper(&self) -> Result<Option<PemTexts>, TlsError> {
        let settings = &self.settings;
        if !settings.zookeeper {
            return Ok(None);
        }
        let authorities = authorities(settings.ca_file.as_deref(), settings.ca_dir.as_deref())?;
        let identity = match &settings.identity {
            Some((certificate, key)) => Some((text(certificate)?, text(key)?)),
            None => None,
        };
        Ok(Some(PemTexts {
            authorities: authorities.iter().map(to_pem).collect(),
            identity,
        }))
    }
}

fn to_pem(certificate: &CertificateDer<'_>) -> String {
    let text = BASE64_STANDARD.encode(certificate);
    format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
}
