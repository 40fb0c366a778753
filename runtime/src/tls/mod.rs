//! Encrypted connections: TLS on the same port as plain HTTP, for messages and for requests.
//!
//! The settings come from the process's environment, as for Apache Mesos, so they are the same for all nodes
//! of a process. The certificates are read again when their files change.

mod algorithms;
mod configs;
mod files;
mod names;
mod network;
mod pinned;
mod senders;
mod setting_error;
mod settings;
mod unverified;
mod verifier;
mod watch;
mod zookeeper;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, RwLock};
use std::time::SystemTime;

use crate::machine::log::warn;
use crate::machine::sync::{read, write};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use thiserror::Error;

use self::configs::Configs;
pub use self::files::FileError;
pub(crate) use self::network::Network;
pub use self::setting_error::SettingError;
pub use self::settings::EXECUTOR_PREFIX;
use self::settings::Settings;
pub use self::unverified::connect_unverified;
pub use self::zookeeper::PemTexts;
use crate::machine::metrics::Metrics;
pub use crate::machine::platform::PeerCertificate;
use crate::machine::platform::Transport as _;
use crate::machine::socket::Socket;
use crate::machine::socket::errors::explain;

/// The reason why connections can't be encrypted.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum TlsError {
    /// An environment variable can't be honoured.
    #[error(transparent)]
    Setting(#[from] SettingError),
    /// A file can't be used.
    #[error("LIBPROCESS_SSL_*: {0}")]
    File(#[from] FileError),
    /// The settings contradict each other.
    #[error("the LIBPROCESS_SSL_* settings don't fit together: {0}")]
    Unusable(String),
    /// A process that others connect to needs a certificate.
    #[error(
        "encryption needs a certificate: set LIBPROCESS_SSL_CERT_FILE and LIBPROCESS_SSL_KEY_FILE"
    )]
    NoCertificate,
}

/// The encryption of a process's connections.
pub struct Tls {
    settings: Settings,
    configs: RwLock<Arc<Configs>>,
    /// Whether changed files can't be used.
    is_outdated: AtomicBool,
    /// Number of plain connections, accepted and made.
    plain: AtomicU64,
    /// The organizational units, of which a server's certificate must have one. `None` accepts any.
    server_units: Option<Vec<String>>,
    /// Whether a server's certificate must be for the name or address by which it was reached.
    checks_names: bool,
    /// Whether it was created by [`Self::pinned`].
    is_pinned: bool,
}

/// The encryption of the process if its environment asks for none that verifies servers.
static DEFAULT: OnceLock<Arc<Tls>> = OnceLock::new();

/// Returns the environment variables that are valid UTF-8.
fn environment() -> BTreeMap<String, String> {
    let text = |(name, value): (OsString, OsString)| {
        Some((name.into_string().ok()?, value.into_string().ok()?))
    };
    std::env::vars_os().filter_map(text).collect()
}

/// Returns the URL of a node of this process, or of another one with the same settings.
pub fn url(address: SocketAddr) -> String {
    let scheme = match Tls::of_process() {
        Ok(Some(_)) => "https",
        _ => "http",
    };
    format!("{scheme}://{address}/")
}

/// Returns the variables with which an agent's own executors connect to it.
///
/// # Errors
///
/// If a setting is invalid.
pub fn executor_variables() -> Result<BTreeMap<String, String>, TlsError> {
    Ok(settings::for_executors(&environment())?)
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.settings.fmt(f)
    }
}

impl Tls {
    /// Returns the encryption that the process's environment asks for, or `None` if it asks for none.
    ///
    /// # Errors
    ///
    /// If a setting can't be honoured, or a file can't be used.
    pub fn of_process() -> Result<Option<Arc<Self>>, TlsError> {
        static TLS: OnceLock<Result<Option<Arc<Tls>>, TlsError>> = OnceLock::new();
        let load = || {
            let tls = match Self::new(&environment())? {
                Some(tls) if tls.settings.verify_servers => Some(Arc::new(tls)),
                tls => DEFAULT.get().cloned().or(tls.map(Arc::new)),
            };
            Ok(tls.inspect(watch::start))
        };
        TLS.get_or_init(load).clone()
    }

    /// Makes this the encryption of the process, unless its environment asks for one that verifies servers. Has an
    /// effect only before the first node is created.
    pub fn use_by_default(self) {
        DEFAULT.get_or_init(|| Arc::new(self));
    }

    /// Creates the encryption of a client without a certificate. It accepts the servers of an `authority` in PEM
    /// format, or any server if there is none.
    ///
    /// # Errors
    ///
    /// If the authority is no certificate.
    pub fn client(authority: Option<&str>) -> Result<Self, TlsError> {
        let variables = [
            ("ENABLED", "true"),
            ("HOSTNAME_VALIDATION_SCHEME", "openssl"),
        ];
        let variables = variables.map(|(name, it)| (format!("LIBPROCESS_SSL_{name}"), it.into()));
        let mut settings = Settings::parse(&variables.into())?.ok_or(SettingError::NotEnabled)?;
        let authority = authority.map(|text| CertificateDer::from_pem_slice(text.as_bytes()));
        let invalid = |error| TlsError::Unusable(format!("the authority is invalid: {error}"));
        settings.authority = authority.transpose().map_err(invalid)?;
        settings.verify_servers = settings.authority.is_some();
        Self::with(settings)
    }

    /// Accepts only servers whose certificates have one of these organizational units (`OU`).
    #[must_use]
    pub fn only_units(self, units: &[&str]) -> Self {
        Self {
            server_units: Some(units.iter().map(ToString::to_string).collect()),
            ..self
        }
    }

    /// Returns whether each connection that a client opens is encrypted, and leads to a verified server.
    pub fn reaches_only_verified_servers(&self) -> bool {
        self.verifies_servers() && !self.allows_plain()
    }

    /// Returns a copy for servers that get secrets: it accepts only those of this organizational unit. Returns `None`
    /// if the settings can't ensure that, or a file can't be used.
    pub fn restricted_to(&self, unit: &str) -> Option<Self> {
        let copy = Self::with(
            self.reaches_only_verified_servers()
                .then(|| self.settings.clone())?,
        );
        Some(copy.ok()?.only_units(&[unit]))
    }

    /// Accepts only servers of this organizational unit, but under any name, as at the end of a tunnel.
    #[must_use]
    pub fn unit_under_any_name(self, unit: &str) -> Self {
        Self {
            checks_names: false,
            ..self.only_units(&[unit])
        }
    }

    /// Creates the encryption that these environment variables ask for.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::of_process`].
    pub fn new(variables: &BTreeMap<String, String>) -> Result<Option<Self>, TlsError> {
        Settings::parse(variables)?.map(Self::with).transpose()
    }

    fn with(settings: Settings) -> Result<Self, TlsError> {
        let configs = Configs::read(&settings)?;
        if settings.downgrade && settings.verify_servers {
            warn!(
                "LIBPROCESS_SSL_SUPPORT_DOWNGRADE is true: attackers can avoid the checks of certificates by plain connections"
            );
        }
        let tls = Self {
            configs: RwLock::new(Arc::new(configs)),
            settings,
            is_outdated: AtomicBool::new(false),
            plain: AtomicU64::new(0),
            server_units: None,
            checks_names: true,
            is_pinned: false,
        };
        tls.for_zookeeper()?;
        Ok(tls)
    }

    /// Creates encryption that accepts any server, and servers that don't encrypt.
    pub(crate) fn unchecked() -> Result<Option<Self>, TlsError> {
        let settings = ["LIBPROCESS_SSL_ENABLED", "LIBPROCESS_SSL_SUPPORT_DOWNGRADE"];
        let settings = settings.map(|name| (name.to_owned(), "true".to_owned()));
        Self::new(&BTreeMap::from(settings))
    }

    /// Checks that others can connect.
    pub(crate) fn check_server(&self) -> Result<(), TlsError> {
        let is_ready = self.configs().server.is_some();
        is_ready.then_some(()).ok_or(TlsError::NoCertificate)
    }

    fn configs(&self) -> Arc<Configs> {
        Arc::clone(&read(&self.configs))
    }

    /// Reads the files again. Continues with the former ones if that fails.
    fn reload(&self) -> Result<(), TlsError> {
        let configs = Configs::read(&self.settings);
        self.is_outdated.store(configs.is_err(), Ordering::Relaxed);
        *write(&self.configs) = Arc::new(configs?);
        Ok(())
    }

    /// Publishes the metrics of the process's encryption.
    pub(crate) fn publish(self: &Arc<Self>, metrics: &Metrics) {
        let tls = Arc::clone(self);
        metrics.pull_gauge("runtime/tls_certificate_days_left", move || {
            tls.configs().expires.map_or(f64::NAN, days_until)
        });
        let tls = Arc::clone(self);
        metrics.pull_gauge("runtime/tls_files_unusable", move || {
            f64::from(u8::from(tls.is_outdated.load(Ordering::Relaxed)))
        });
        for (name, is_so) in [
            ("runtime/tls_required", !self.allows_plain()),
            (
                "runtime/tls_certificates_required",
                self.requires_certificates(),
            ),
        ] {
            metrics.gauge(name).set(f64::from(u8::from(is_so)));
        }
        let tls = Arc::clone(self);
        metrics.pull_gauge("runtime/tls_plain_connections", move || {
            tls.plain.load(Ordering::Relaxed) as f64
        });
    }

    /// Encrypts a connection that this process has made. `host` is the server's name, if it was found by name.
    pub(crate) async fn connect(
        &self,
        socket: Socket,
        address: SocketAddr,
        host: Option<&str>,
    ) -> io::Result<Socket> {
        let stream = match socket {
            Socket::Real(stream) => stream,
            socket => return Ok(socket),
        };
        let name = match host.map(|host| ServerName::try_from(host.to_owned())) {
            Some(Ok(name)) => name,
            _ => ServerName::IpAddress(address.ip().into()),
        };
        let connected = self.configs().client.connect(name, stream).await;
        let stream = connected.map_err(explain)?;
        if self.settings.verify_servers && self.checks_names {
            let certificates = stream.get_ref().1.peer_certificates();
            let name_check = self.settings.name_check;
            names::verify_server(certificates, name_check, host, address.ip()).await?;
        }
        let socket = Socket::Encrypted(Box::new(stream.into()));
        if let Some(units) = &self.server_units
            && !socket
                .peer_certificate()
                .is_some_and(|it| units.contains(&it.unit))
        {
            return Err(io::Error::other(format!(
                "its certificate lacks the role {}",
                units.join(" or ")
            )));
        }
        Ok(socket)
    }

    /// Encrypts a connection that this process has accepted.
    pub(crate) async fn accept(&self, socket: Socket, peer: SocketAddr) -> io::Result<Socket> {
        let stream = match socket {
            Socket::Real(stream) => stream,
            socket => return Ok(socket),
        };
        let configs = self.configs();
        let Some(server) = &configs.server else {
            return Err(io::Error::other(TlsError::NoCertificate));
        };
        let stream = server.accept(stream).await.map_err(explain)?;
        if self.settings.require_clients {
            let certificates = stream.get_ref().1.peer_certificates();
            names::verify_client(certificates, self.settings.name_check, peer.ip()).await?;
        }
        Ok(Socket::Encrypted(Box::new(stream.into())))
    }

    /// Returns whether only clients with a certificate can connect.
    pub(crate) fn requires_certificates(&self) -> bool {
        self.settings.require_clients && !self.settings.downgrade
    }

    /// Returns whether a message needs a certificate for its sender's address.
    pub(crate) fn requires_sender_certificates(&self) -> bool {
        self.settings.require_senders
    }

    /// Returns whether the certificates of servers are verified.
    pub(crate) fn verifies_servers(&self) -> bool {
        self.settings.verify_servers
    }

    /// Returns whether plain connections are allowed, too.
    pub(crate) fn allows_plain(&self) -> bool {
        self.settings.downgrade
    }

    pub(crate) fn count_plain(&self) {
        self.plain.fetch_add(1, Ordering::Relaxed);
    }
}

/// Returns the time until `time` in days, which is negative if it has passed.
fn days_until(time: SystemTime) -> f64 {
    const SECONDS_PER_DAY: f64 = 86_400.0;
    let seconds = match time.duration_since(SystemTime::now()) {
        Ok(left) => left.as_secs_f64(),
        Err(passed) => -passed.duration().as_secs_f64(),
    };
    seconds / SECONDS_PER_DAY
}
