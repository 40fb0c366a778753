//! The certificates of peers that send messages.

use std::net::IpAddr;

use runtime_core::libprocess::{Incoming, Peer};
use rustls::pki_types::CertificateDer;
use x509_cert::Certificate;
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use crate::world::Socket;

/// Decides whether the owner of a certificate may send the named message. Returns the reason if not.
pub(crate) type MessageGuard = dyn Fn(&PeerCertificate, &str) -> Result<(), String> + Send + Sync;

/// The names in a certificate that a trusted authority has signed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerCertificate {
    /// The subject's common name (`CN`), or empty.
    pub name: String,
    /// The subject's organizational unit (`OU`), or empty.
    pub unit: String,
    /// The IP addresses among its alternative names.
    pub addresses: Vec<IpAddr>,
}

impl PeerCertificate {
    /// Returns the certificate that the client of an accepted connection has shown.
    pub(crate) fn of(socket: &Socket) -> Option<Self> {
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

/// Checks that a message came with a certificate for its sender's address, and that `guard` lets it pass.
pub(crate) fn check_sender(
    certificate: Option<&PeerCertificate>,
    message: &Incoming,
    guard: Option<&MessageGuard>,
) -> Result<(), String> {
    let certificate = certificate.ok_or("A message needs a client certificate.")?;
    match &message.from {
        Peer::Resolved(from) if certificate.addresses.contains(&from.address.ip()) => {
            guard.map_or(Ok(()), |guard| guard(certificate, &message.name))
        }
        _ => Err("The client's certificate is not for the IP address of the sender.".to_owned()),
    }
}
