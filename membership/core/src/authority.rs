//! The cluster's certificate authority, and the other keys that only servers have.
//!
//! The root signs the certificates of agents and frameworks. Those of servers come from a second authority below it,
//! and ZooKeeper trusts only that one.

use std::net::Ipv4Addr;
use std::ops::Range;
use std::time::Duration;

use model::certificate_role::CertificateRole;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SignatureAlgorithm, date_time_ymd,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;
use time::OffsetDateTime;
use x509_cert::der::Decode as _;

use crate::protocol::Admission;
use crate::roster::Entry;
use crate::secret::Secret;
use crate::token::{Ticket, Token, TokenKind, fingerprint, first_bytes};

/// The usual validity of a token.
pub const DAY: Duration = Duration::from_secs(86_400);
/// Time for which a machine's certificate is valid.
const LIFETIME: Duration = DAY.saturating_mul(90);
/// Age at which a machine renews its certificate. That leaves two months to notice a failure.
const RENEWAL_AGE: Duration = DAY.saturating_mul(30);
/// Time by which a certificate begins before its creation, for machines whose clocks are behind.
const BACKDATING: Duration = Duration::from_secs(3600);

/// The keys of a cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Authority {
    /// The certificate that all machines and clients trust.
    pub certificate: String,
    key: Secret,
    /// The certificate of the authority for servers.
    pub servers_certificate: String,
    servers_key: Secret,
    /// The source of all keys that are not for certificates.
    seed: Secret,
    /// Further host names and addresses in the certificates of servers, as given to `mesos init`.
    pub names: Vec<String>,
}

/// A public key of the curve P-256, as an uncompressed point.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PublicKey(Vec<u8>);

/// The owner of a certificate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Member {
    /// The messages that it may send.
    pub role: CertificateRole,
    /// The common name, by which the certificate is revoked. It is a hash, so nobody can choose another's.
    pub id: String,
    /// The certified key.
    pub key: PublicKey,
}

fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Creates a private key in PEM format, and its public key.
///
/// # Errors
///
/// If the system has no randomness.
pub fn new_key() -> Result<(Secret, PublicKey), rcgen::Error> {
    let key = generate_key()?;
    let public = PublicKey(key.public_key_raw().to_vec());
    Ok((key.serialize_pem().into(), public))
}

impl PublicKeyData for PublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> Self {
        base64::Engine::encode(&base64::prelude::BASE64_STANDARD, key.0)
    }
}

impl TryFrom<String> for PublicKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        const POINT_BYTES: usize = 65;
        let bytes = base64::Engine::decode(&base64::prelude::BASE64_STANDARD, text).ok();
        let bytes = bytes.filter(|it| it.len() == POINT_BYTES);
        bytes.map(Self).ok_or("expected a public key of P-256")
    }
}

/// Returns the properties of an authority. It never expires, so neither the years nor a wrong clock can spoil it.
fn authority_params(name: &str, key: &KeyPair) -> CertificateParams {
    // Browsers refuse two authorities of one name.
    let number = hex::encode(first_bytes::<4>(&Sha256::digest(key.public_key_raw())));
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    (params.distinguished_name).push(DnType::CommonName, format!("{name} {number}"));
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params.not_before = date_time_ymd(2000, 1, 1);
    params.not_after = date_time_ymd(9999, 1, 1);
    params
}

const ROOT_NAME: &str = "Mesos cluster";
const SERVERS_NAME: &str = "Mesos servers";

fn issuer(name: &str, key: &Secret) -> Result<Issuer<'static, KeyPair>, rcgen::Error> {
    let key = KeyPair::from_pem(key.expose())?;
    Ok(Issuer::new(authority_params(name, &key), key))
}

/// Creates an authority for servers below the root with this key. Returns its certificate and its key.
fn servers_authority(root_key: &Secret) -> Result<(String, Secret), rcgen::Error> {
    let key = generate_key()?;
    let mut params = authority_params(SERVERS_NAME, &key);
    params.use_authority_key_identifier_extension = true;
    let certificate = params.signed_by(&key, &issuer(ROOT_NAME, root_key)?)?;
    Ok((certificate.pem(), key.serialize_pem().into()))
}

impl Authority {
    /// Creates the keys of a new cluster.
    pub fn new(names: Vec<String>) -> Result<Self, rcgen::Error> {
        let root = generate_key()?;
        let key = Secret::from(root.serialize_pem());
        let (servers_certificate, servers_key) = servers_authority(&key)?;
        Ok(Self {
            certificate: authority_params(ROOT_NAME, &root).self_signed(&root)?.pem(),
            servers_certificate,
            key,
            servers_key,
            seed: Secret::random(),
            names,
        })
    }

    /// Creates a new authority for servers. The root still accepts the certificates of the former one.
    pub(crate) fn replace_servers_authority(&mut self) -> Result<(), rcgen::Error> {
        (self.servers_certificate, self.servers_key) = servers_authority(&self.key)?;
        Ok(())
    }

    /// Checks that the root's key belongs to its certificate, as it must in a backup.
    pub fn check(&self) -> Result<(), &'static str> {
        let fits = || {
            let key = KeyPair::from_pem(self.key.expose()).ok()?;
            let der = CertificateDer::from_pem_slice(self.certificate.as_bytes()).ok()?;
            let certificate = x509_cert::Certificate::from_der(&der).ok()?;
            let certified = certificate.tbs_certificate().subject_public_key_info();
            (certified.subject_public_key.raw_bytes() == key.public_key_raw()).then_some(())
        };
        fits().ok_or("the authority's key or its certificate is damaged")
    }

    /// Returns a member's certificate for an address, followed by that of its authority unless this is the root.
    pub fn certify(
        &self,
        member: &Member,
        address: Ipv4Addr,
        further_names: impl IntoIterator<Item = String>,
        now: Duration,
    ) -> Result<String, rcgen::Error> {
        let is_server = member.role == CertificateRole::Server;
        let mut names = vec![address.to_string()];
        names.extend(further_names);
        let mut params = CertificateParams::new(names)?;
        let subject = &mut params.distinguished_name;
        subject.push(DnType::CommonName, &member.id);
        subject.push(DnType::OrganizationalUnitName, member.role.name());
        let serial = Sha256::digest(format!("{} {address} {}", member.id, now.as_nanos()));
        params.serial_number = Some(first_bytes::<16>(&serial).to_vec().into());
        params.use_authority_key_identifier_extension = true;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let at = |time: Duration| {
            let seconds = time.as_secs().try_into().unwrap_or(i64::MAX);
            OffsetDateTime::from_unix_timestamp(seconds).map_err(|_| rcgen::Error::Time)
        };
        params.not_before = at(now.saturating_sub(BACKDATING))?;
        params.not_after = match member.role {
            // Nothing beside a framework could renew it. It ends with the framework's login.
            CertificateRole::Framework => date_time_ymd(9999, 1, 1),
            CertificateRole::Server | CertificateRole::Agent => at(now.saturating_add(LIFETIME))?,
        };
        let (issuer, chain) = match is_server {
            true => (
                issuer(SERVERS_NAME, &self.servers_key)?,
                &*self.servers_certificate,
            ),
            false => (issuer(ROOT_NAME, &self.key)?, ""),
        };
        Ok(params.signed_by(&member.key, &issuer)?.pem() + chain)
    }

    /// Returns a token that is valid from `now` on. `member` is the login that a token of that kind gives.
    pub fn sign_token(
        &self,
        kind: TokenKind,
        member: Option<&str>,
        servers: &[Ipv4Addr],
        now: Duration,
        validity: Duration,
    ) -> Token {
        let mut ticket = Ticket {
            kind,
            issued: now.as_secs(),
            seconds: validity.as_secs().try_into().unwrap_or(u32::MAX),
            signature: [0; 16],
            member: member.map(str::to_owned),
        };
        ticket.signature = self.signature(&ticket);
        Token {
            servers: servers.to_vec(),
            authority: fingerprint(&self.certificate),
            ticket,
        }
    }

    /// Does the same for any other kind.
    pub fn invite(
        &self,
        kind: TokenKind,
        servers: &[Ipv4Addr],
        now: Duration,
        validity: Duration,
    ) -> Token {
        self.sign_token(kind, None, servers, now, validity)
    }

    /// Returns whether a ticket is from this authority. It may have expired.
    pub fn has_signed(&self, ticket: &Ticket) -> bool {
        self.signature(ticket).ct_eq(&ticket.signature).into()
    }

    fn signature(&self, ticket: &Ticket) -> [u8; 16] {
        let (kind, issued, seconds) = (ticket.kind.name(), ticket.issued, ticket.seconds);
        let member = String::from_iter(ticket.member.iter().flat_map(|it| [" ", it]));
        let signed = self
            .seed
            .derive(&format!("token {kind} {issued} {seconds}{member}"));
        first_bytes(&Sha256::digest(signed.expose()))
    }

    /// Signs a machine's entry of the roster.
    pub(crate) fn admit(&self, address: Ipv4Addr, entry: Entry<Option<Member>>) -> Admission {
        // A restore replaces this certificate. The restored roster may lack the removal of an admitted machine.
        let text = serde_json::to_string(&(&entry, &self.servers_certificate)).unwrap_or_default();
        let signature = self.seed.derive(&format!("machine {address} {text}"));
        Admission { entry, signature }
    }

    /// Returns whether this authority has signed the admission for this address.
    pub(crate) fn has_admitted(&self, address: Ipv4Addr, admission: &Admission) -> bool {
        let expected = self.admit(address, admission.entry.clone());
        expected.signature.matches(&admission.signature)
    }

    /// Returns the secret by which servers know each other.
    pub fn servers_secret(&self) -> Secret {
        self.seed.derive("servers")
    }

    /// Returns the key with which the schedulers encrypt the secrets of services.
    pub fn secrets_key(&self) -> Secret {
        self.seed.derive("secrets")
    }
}

/// Checks a name for a certificate.
///
/// # Errors
///
/// If it is neither a host name nor an IP address.
pub fn parse_name(text: &str) -> Result<String, &'static str> {
    let text = text.trim();
    ServerName::try_from(text)
        .map(|_| text.to_owned())
        .map_err(|_| "expected a host name or an IP address")
}

/// Returns the time in which a certificate in PEM format is valid, since 1970.
pub fn validity(certificate: &str) -> Option<Range<Duration>> {
    let der = CertificateDer::from_pem_slice(certificate.as_bytes()).ok()?;
    let certificate = x509_cert::Certificate::from_der(&der).ok()?;
    let validity = certificate.tbs_certificate().validity();
    Some(validity.not_before.to_unix_duration()..validity.not_after.to_unix_duration())
}

/// Returns whether a machine's certificate is old, damaged, or from a time that its clock has not reached.
pub fn needs_renewal(certificate: &str, now: Duration) -> bool {
    is_due(validity(certificate).as_ref(), now)
}

/// Does the same for a certificate's [`validity`].
pub(crate) fn is_due(validity: Option<&Range<Duration>>, now: Duration) -> bool {
    validity.is_none_or(|it| !(it.start..it.start + RENEWAL_AGE).contains(&now))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_renewed_long_before_its_end() {
        let authority = Authority::new(Vec::new()).unwrap();
        let (role, id, key) = (
            CertificateRole::Server,
            "id".to_owned(),
            new_key().unwrap().1,
        );
        let (member, now) = (Member { role, id, key }, DAY * 21_000);
        let certificate = authority
            .certify(&member, Ipv4Addr::LOCALHOST, [], now)
            .unwrap();
        assert_eq!(
            validity(&certificate),
            Some(now - BACKDATING..now + LIFETIME)
        );
        for (time, is_due) in [
            (now - DAY, true),
            (now, false),
            (now + DAY * 29, false),
            (now + DAY * 30, true),
            (now + DAY * 400, true),
        ] {
            assert_eq!(needs_renewal(&certificate, time), is_due);
        }
        assert!(needs_renewal("", now));
    }
}
