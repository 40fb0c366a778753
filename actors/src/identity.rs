//! Keys that a framework makes for one run. No authority signs them, so they open nothing else.

use rcgen::{CertificateParams, KeyPair};

/// A key with a certificate that it has signed itself, in PEM format.
pub(crate) struct Identity {
    pub(crate) certificate: String,
    pub(crate) certificate_and_key: String,
}

impl Identity {
    pub(crate) fn generate() -> Result<Self, rcgen::Error> {
        let key = KeyPair::generate()?;
        // By default a certificate is valid for centuries around today, so clocks don't matter.
        let certificate = CertificateParams::default().self_signed(&key)?.pem();
        Ok(Self {
            certificate_and_key: format!("{certificate}{}", key.serialize_pem()),
            certificate,
        })
    }
}
