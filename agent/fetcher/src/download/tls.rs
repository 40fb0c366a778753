//! Verification of servers' certificates, and the choice of a client's.

use std::sync::{Arc, LazyLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    ResolvesClientCert, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_cert::Certificate;
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::ext::pkix::SubjectAltName;

/// The certificates that this machine trusts. Plain HTTP never reads them.
static TRUSTED: LazyLock<Vec<CertificateDer<'static>>> =
    LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

/// The certificates for one server, beyond those of this machine.
#[derive(Default)]
pub(crate) struct Certificates {
    pub(crate) trusted: Vec<CertificateDer<'static>>,
    identities: Identities,
}

impl Certificates {
    /// Adds a client certificate, with the chain to its authority.
    pub(crate) fn add_identity(
        &mut self,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<(), Error> {
        // `CertifiedKey::from_der` would refuse the certificates of version 1 that `openssl x509 -req` writes.
        let key = default_provider().key_provider.load_private_key(key)?;
        let identity = Arc::new(CertifiedKey::new(chain, key));
        self.identities.0.push(identity);
        Ok(())
    }
}

/// Returns the settings of TLS for downloads.
pub(super) fn config(certificates: Certificates) -> Result<ClientConfig, Error> {
    let provider = default_provider();
    let verifier = Verifier {
        algorithms: provider.signature_verification_algorithms,
        trusted: certificates.trusted,
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_safe_default_protocol_versions()?.dangerous();
    let builder = builder.with_custom_certificate_verifier(Arc::new(verifier));
    Ok(builder.with_client_cert_resolver(Arc::new(certificates.identities)))
}

/// Client certificates. A server gets the first from an authority that it names, or else the first of all.
#[derive(Debug, Default)]
struct Identities(Vec<Arc<CertifiedKey>>);

impl ResolvesClientCert for Identities {
    fn resolve(&self, authorities: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let issuer = |certificate: &CertificateDer<'_>| {
            let certificate = Certificate::from_der(certificate).ok()?;
            certificate.tbs_certificate().issuer().to_der().ok()
        };
        let accepted = self.0.iter().find(|identity| {
            let mut issuers = identity.cert.iter().filter_map(issuer);
            issuers.any(|issuer| authorities.contains(&issuer.as_slice()))
        });
        accepted.or(self.0.first()).cloned()
    }

    fn has_certs(&self) -> bool {
        !self.0.is_empty()
    }
}

/// The usual verifier, with one addition: a server may show one of the trusted certificates itself. Those of
/// `openssl req -x509` are marked as authorities, which rustls refuses for a server.
#[derive(Debug)]
struct Verifier {
    algorithms: WebPkiSupportedAlgorithms,
    /// Trusted in addition to the machine's.
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let trusted = || TRUSTED.iter().chain(&self.trusted);
        let is_trusted = trusted().any(|it| it.as_ref() == certificate.as_ref());
        let own = is_trusted.then(|| Certificate::from_der(certificate).ok());
        if let Some(own) = own.flatten().filter(|own| is_valid_at(own, now)) {
            if !has_only_common_name(&own, name) {
                verify_server_name(&parsed, name)?;
            }
            return Ok(ServerCertVerified::assertion());
        }
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted().cloned());
        verify_server_cert_signed_by_trust_anchor(
            &parsed,
            &roots,
            intermediates,
            now,
            self.algorithms.all,
        )?;
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn is_valid_at(certificate: &Certificate, now: UnixTime) -> bool {
    let validity = certificate.tbs_certificate().validity();
    let [start, end] = [validity.not_before, validity.not_after].map(|it| it.to_unix_duration());
    (start.as_secs()..=end.as_secs()).contains(&now.as_secs())
}

/// Returns whether a certificate has no alternative names, and this name in its subject.
fn has_only_common_name(certificate: &Certificate, name: &ServerName<'_>) -> bool {
    let certificate = certificate.tbs_certificate();
    let common = certificate.subject().common_name().ok().flatten();
    matches!(certificate.get_extension::<SubjectAltName>(), Ok(None))
        && common.is_some_and(|common| common.value().eq_ignore_ascii_case(&name.to_str()))
}
