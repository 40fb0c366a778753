//! The certificates of peers that send messages.

use std::net::IpAddr;

use runtime_core::libprocess::{Incoming, Peer};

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
