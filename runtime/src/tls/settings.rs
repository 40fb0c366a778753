//! The `LIBPROCESS_SSL_*` variables, with the names and meaning that they have for Apache Mesos.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use rustls::{SupportedProtocolVersion, version};

use super::algorithms;
use super::setting_error::SettingError;

/// Prefix of the variables.
const PREFIX: &str = "LIBPROCESS_SSL_";
/// Prefix before version 1.0 of Apache Mesos.
const OLD_PREFIX: &str = "SSL_";
/// Prefix of the settings that an agent gives to its own executors. Tasks don't inherit them.
pub const EXECUTOR_PREFIX: &str = "MESOS_EXECUTOR_SSL_";
/// Default of `VERIFICATION_DEPTH`.
const DEFAULT_DEPTH: usize = 4;

/// The names of all variables, without the prefix. Those behind the first one of a line have the same meaning:
/// former names, and names that only the documentation of Apache Mesos has.
const NAMES: &[&[&str]] = &[
    &["ENABLED"],
    &["SUPPORT_DOWNGRADE", "ENABLE_DOWNGRADE"],
    &["CERT_FILE"],
    &["KEY_FILE"],
    &["VERIFY_SERVER_CERT", "VERIFY_CERT"],
    &["REQUIRE_CLIENT_CERT", "REQUIRE_CERT"],
    &["VERIFY_IPADD"],
    &["VERIFICATION_DEPTH", "VERIFY_DEPTH"],
    &["CA_DIR"],
    &["CA_FILE"],
    &["CIPHERS"],
    &["ECDH_CURVES", "ECDH_CURVE"],
    &["HOSTNAME_VALIDATION_SCHEME"],
    &["ENABLE_SSL_V3"],
    &["ENABLE_TLS_V1_0"],
    &["ENABLE_TLS_V1_1"],
    &["ENABLE_TLS_V1_2"],
    &["ENABLE_TLS_V1_3"],
    // Apache Mesos lacks these.
    &["REQUIRE_SENDER_CERT"],
    &["ZOOKEEPER"],
];

/// The way in which the name in a peer's certificate is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NameCheck {
    /// With the name that the peer's address has in DNS, on both sides of a connection. Optionally, the address
    /// is sufficient.
    Legacy {
        /// Whether the address is sufficient.
        by_address: bool,
    },
    /// With the name or address that a client connects to.
    Openssl,
}

/// The values of the variables.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    /// Also allow plain connections.
    pub(super) downgrade: bool,
    /// The files with the own certificates and key.
    pub(super) identity: Option<(PathBuf, PathBuf)>,
    /// A certificate and key that the program has given, in place of those in files.
    pub(super) given_identity: Option<Arc<CertifiedKey>>,
    pub(super) verify_servers: bool,
    pub(super) require_clients: bool,
    /// Take messages only with a certificate for their sender's address. Other requests need none.
    pub(super) require_senders: bool,
    pub(super) name_check: NameCheck,
    /// Maximum number of certificates between a peer's and that of the authority.
    pub(super) depth: usize,
    pub(super) ca_file: Option<PathBuf>,
    pub(super) ca_dir: Option<PathBuf>,
    /// An authority that the program has given, in place of those in files.
    pub(super) authority: Option<CertificateDer<'static>>,
    /// The allowed ciphers and curves.
    pub(super) provider: CryptoProvider,
    pub(super) versions: Vec<&'static SupportedProtocolVersion>,
    /// Also encrypt connections to ZooKeeper.
    pub(super) zookeeper: bool,
}

impl Settings {
    /// Reads the settings from environment variables. Returns `None` if encryption is not enabled.
    pub(super) fn parse(
        variables: &BTreeMap<String, String>,
    ) -> Result<Option<Self>, SettingError> {
        let given = Given(variables);
        given.check_names()?;
        match given.bool("ENABLED")? {
            Some(true) => {}
            None if variables.contains_key("LIBPROCESS_SSL_KEY_FILE") => {
                return Err(SettingError::NotEnabled);
            }
            None | Some(false) => return Ok(None),
        }
        for name in ["ENABLE_SSL_V3", "ENABLE_TLS_V1_0", "ENABLE_TLS_V1_1"] {
            if given.bool(name)? == Some(true) {
                return Err(SettingError::Insecure(name));
            }
        }
        let mut versions = Vec::new();
        for (name, version) in [
            ("ENABLE_TLS_V1_3", &version::TLS13),
            ("ENABLE_TLS_V1_2", &version::TLS12),
        ] {
            if given.bool(name)?.unwrap_or(true) {
                versions.push(version);
            }
        }
        if versions.is_empty() {
            return Err(SettingError::NoProtocol);
        }
        let path = |name| given.get(name).map(PathBuf::from);
        let incomplete = |given, missing| SettingError::Incomplete { given, missing };
        let identity = match (path("CERT_FILE"), path("KEY_FILE")) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            // OpenSSL's own variable, for certificates of authorities.
            (Some(_), None) if !variables.contains_key("LIBPROCESS_SSL_CERT_FILE") => None,
            (Some(_), None) => return Err(incomplete("CERT_FILE", "KEY_FILE")),
            (None, Some(_)) => return Err(incomplete("KEY_FILE", "CERT_FILE")),
        };
        let require_clients = given.bool("REQUIRE_CLIENT_CERT")?.unwrap_or(false);
        let require_senders = given.bool("REQUIRE_SENDER_CERT")?.unwrap_or(false);
        let by_address = given.bool("VERIFY_IPADD")?.unwrap_or(false);
        let name_check = match given.get("HOSTNAME_VALIDATION_SCHEME") {
            None | Some("legacy") => NameCheck::Legacy { by_address },
            Some("openssl") => NameCheck::Openssl,
            Some(value) => {
                let expected = "legacy or openssl";
                return Err(invalid("HOSTNAME_VALIDATION_SCHEME", value, expected));
            }
        };
        let depth = match given.get("VERIFICATION_DEPTH") {
            None => DEFAULT_DEPTH,
            Some(value) => value
                .trim()
                .parse()
                .map_err(|_| invalid("VERIFICATION_DEPTH", value, "a number"))?,
        };
        Ok(Some(Self {
            downgrade: given.bool("SUPPORT_DOWNGRADE")?.unwrap_or(false),
            identity,
            given_identity: None,
            // As for Apache Mesos, who asks for certificates also verifies those of servers.
            verify_servers: require_clients
                || require_senders
                || given.bool("VERIFY_SERVER_CERT")?.unwrap_or(false),
            require_clients,
            require_senders,
            name_check,
            depth,
            ca_file: path("CA_FILE"),
            ca_dir: path("CA_DIR"),
            authority: None,
            provider: algorithms::provider(given.get("CIPHERS"), given.get("ECDH_CURVES"))?,
            versions,
            zookeeper: given.bool("ZOOKEEPER")?.unwrap_or(false),
        }))
    }
}

/// Returns the variables with which executors use the same settings as this process. Its certificate is among them
/// only if clients need one.
pub(super) fn for_executors(
    variables: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, SettingError> {
    let given = Given(variables);
    if !given.bool("ENABLED")?.unwrap_or(false) {
        return Ok(BTreeMap::new());
    }
    let needs_certificate = given.bool("REQUIRE_CLIENT_CERT")?.unwrap_or(false);
    let variable = |names: &&[&str]| {
        let name = names.first()?;
        let value = given.get(name)?.to_owned();
        let value = match *name {
            "CERT_FILE" | "KEY_FILE" if !needs_certificate => return None,
            // Executors run in another folder.
            "CERT_FILE" | "KEY_FILE" | "CA_FILE" | "CA_DIR" => {
                let path = std::path::absolute(&value).ok()?;
                path.display().to_string()
            }
            _ => value,
        };
        Some((format!("{EXECUTOR_PREFIX}{name}"), value))
    };
    Ok(NAMES.iter().filter_map(variable).collect())
}

/// The variables of the environment.
struct Given<'v>(&'v BTreeMap<String, String>);

impl<'v> Given<'v> {
    fn get(&self, name: &str) -> Option<&'v str> {
        let names = NAMES.iter().find(|names| names.contains(&name));
        let names = names.copied().unwrap_or_default();
        let find = |prefix: &str| {
            let mut values = names
                .iter()
                .map(|name| self.0.get(&format!("{prefix}{name}")));
            values.find_map(|value| value.map(String::as_str))
        };
        find(PREFIX)
            .or_else(|| find(OLD_PREFIX))
            .or_else(|| find(EXECUTOR_PREFIX))
    }

    fn bool(&self, name: &'static str) -> Result<Option<bool>, SettingError> {
        match self.get(name).map(str::trim) {
            None => Ok(None),
            Some("true" | "1") => Ok(Some(true)),
            Some("false" | "0") => Ok(Some(false)),
            Some(value) => Err(invalid(name, value, "true or false")),
        }
    }

    /// Refuses names that don't exist: they may be meant to restrict something.
    fn check_names(&self) -> Result<(), SettingError> {
        let is_known = |name: &str| NAMES.iter().any(|names| names.contains(&name));
        let mut names = self.0.keys();
        let unknown = names.find(|name| {
            name.strip_prefix(PREFIX)
                .is_some_and(|name| !is_known(name))
        });
        unknown.map_or(Ok(()), |name| Err(SettingError::Unknown(name.clone())))
    }
}

fn invalid(name: &'static str, value: &str, expected: &'static str) -> SettingError {
    SettingError::Invalid {
        name,
        value: value.to_owned(),
        expected,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(variables: &[(&str, &str)]) -> Result<Option<Settings>, SettingError> {
        let enabled = ("LIBPROCESS_SSL_ENABLED", "true");
        let variables = variables.iter().chain([&enabled]);
        let variables = variables.map(|(name, value)| (name.to_string(), value.to_string()));
        Settings::parse(&variables.collect())
    }

    #[test]
    fn nothing_is_read_unless_enabled() {
        let parse = |name: &str| Settings::parse(&[(name.to_owned(), "1".to_owned())].into());
        assert!(parse("LIBPROCESS_SSL_ENABLE_SSL_V3").unwrap().is_none());
        assert!(parse("LIBPROCESS_SSL_ENABLE").is_err());
        assert!(parse("LIBPROCESS_SSL_KEY_FILE").is_err());
        assert!(parse("SSL_KEY_FILE").unwrap().is_none());
    }

    #[test]
    fn former_names_are_accepted() {
        let settings = parse(&[
            ("SSL_CERT_FILE", "old.pem"),
            ("LIBPROCESS_SSL_CERT_FILE", "new.pem"),
            ("SSL_KEY_FILE", "key.pem"),
            ("LIBPROCESS_SSL_REQUIRE_CERT", "1"),
            ("SSL_CERT_DIR", "/etc/ssl/certs"),
        ]);
        let settings = settings.unwrap().unwrap();
        let files = Some(("new.pem".into(), "key.pem".into()));
        assert_eq!(settings.identity, files);
        assert!(settings.require_clients && settings.verify_servers && !settings.downgrade);
        assert_eq!(settings.versions.len(), 2);
    }

    #[test]
    fn errors_say_what_to_do() {
        for (name, value, expected) in [
            ("ENABLE_TLS_V1_0", "true", "TLS 1.2"),
            ("CIPHERS", "AES128-SHA", "ECDHE-RSA-AES128-GCM-SHA256"),
            ("ECDH_CURVES", "P-521", "P-384"),
            ("REQUIRE_CLIENT_CERTS", "true", "not a setting"),
            ("VERIFY_IPADD", "yes", "true or false"),
            ("KEY_FILE", "key.pem", "needs LIBPROCESS_SSL_CERT_FILE"),
            ("HOSTNAME_VALIDATION_SCHEME", "x", "openssl"),
        ] {
            let error = parse(&[(&format!("LIBPROCESS_SSL_{name}"), value)]).unwrap_err();
            let text = error.to_string();
            assert!(text.contains(expected) && text.contains(name), "{text}");
        }
    }
}
