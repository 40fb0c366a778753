//! Reading the names in the certificate of a peer.

use std::net::IpAddr;

use rustls::pki_types::CertificateDer;
use x509_cert::Certificate;
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use super::Socket;
use crate::machine::platform::PeerCertificate;

impl PeerCertificate {
    /// Returns the certificate that the other side of a connection has shown.
    pub(super) fn of(socket: &Socket) -> Option<Self> {
        let Socket::Encrypted(stream) = socket else {
            return None;
        };
        Self::parse(stream.get_ref().1.peer_certificates()?.first()?)
    }

    fn parse(der: &CertificateDer<'_>) -> Option<Self> {
        let certificate = Certificate::from_der(der).ok()?;
        let certificate = certificate.tbs_certificate();
        let subject = certificate.subject();
        let [name, unit] = [subject.common_name(), subject.organization_unit()]
            .map(|it| it.ok().flatten().map(|it| it.value().into_owned()));
        let names = certificate.get_extension::<SubjectAltName>().ok()?;
        let names = names.into_iter().flat_map(|(_, names)| names.0);
        Some(Self {
            name: name.unwrap_or_default(),
            unit: unit.unwrap_or_default(),
            addresses: names.filter_map(address).collect(),
        })
    }
}

fn address(name: GeneralName) -> Option<IpAddr> {
    let GeneralName::IpAddress(bytes) = name else {
        return None;
    };
    let v4 = <[u8; 4]>::try_from(bytes.as_bytes()).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes.as_bytes()).map(IpAddr::from))
        .ok()
}
