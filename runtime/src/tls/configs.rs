//! The configurations of rustls for both sides of a connection.

use std::sync::Arc;
use std::time::SystemTime;

use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::TlsError;
use super::files::{Identity, authorities};
use super::settings::Settings;
use super::verifier::{AnyServer, Verifier};

/// The configurations that follow from the settings and the present content of the files.
pub(super) struct Configs {
    pub(super) client: TlsConnector,
    /// `None` without a certificate.
    pub(super) server: Option<TlsAcceptor>,
    /// The time at which the certificate expires.
    pub(super) expires: Option<SystemTime>,
}

impl Configs {
    /// Reads the files.
    pub(super) fn read(settings: &Settings) -> Result<Self, TlsError> {
        let provider = Arc::new(settings.provider.clone());
        let algorithms = provider.signature_verification_algorithms;
        let unusable = |error: rustls::Error| TlsError::Unusable(error.to_string());
        let verifier = match settings.verify_servers {
            true => {
                let (file, folder) = (settings.ca_file.as_deref(), settings.ca_dir.as_deref());
                let authorities = match &settings.authority {
                    Some(authority) => vec![authority.clone()],
                    None => authorities(file, folder)?,
                };
                let verifier = Verifier::new(authorities, algorithms, settings.depth);
                Some(Arc::new(match settings.require_clients {
                    true => verifier,
                    false => verifier.optional(),
                }))
            }
            false => None,
        };
        let given = settings.given_identity.clone();
        let mut own = given.map(|it| Arc::new(SingleCertAndKey::from(it)));
        let mut expires = None;
        if let Some((certificate, key)) = &settings.identity {
            let identity = Identity::read(certificate, key, &provider)?;
            own = Some(Arc::new(SingleCertAndKey::from(identity.key)));
            expires = Some(identity.expires);
        }

        let client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&settings.versions)
            .map_err(unusable)?
            .dangerous();
        let client = match &verifier {
            Some(verifier) => client.with_custom_certificate_verifier(Arc::clone(verifier) as _),
            None => client.with_custom_certificate_verifier(Arc::new(AnyServer(algorithms))),
        };
        let client = match &own {
            Some(own) => client.with_client_cert_resolver(Arc::clone(own) as _),
            None => client.with_no_client_auth(),
        };
        let server = match own {
            None => None,
            Some(own) => {
                let server = ServerConfig::builder_with_provider(provider)
                    .with_protocol_versions(&settings.versions)
                    .map_err(unusable)?;
                let asks = settings.require_clients || settings.require_senders;
                let server = match verifier.filter(|_| asks) {
                    Some(verifier) => server.with_client_cert_verifier(verifier),
                    None => server.with_no_client_auth(),
                };
                Some(Arc::new(server.with_cert_resolver(own)).into())
            }
        };
        Ok(Self {
            client: Arc::new(client).into(),
            server,
            expires,
        })
    }
}
