//! Encrypted connections: TLS on the same port as plain HTTP, for messages and for requests.
//!
//! The settings come from the process's environment, as for Apache Mesos, so they are the same for all nodes
//! of a process. The certificates are read again when their files change.

mod algorithms;
mod configs;
mod connections;
pub(crate) mod errors;
mod files;
mod names;
mod setting_error;
mod settings;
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

use runtime_actors::sync::{read, write};
use rustls::pki_types::ServerName;
use thiserror::Error;
use tracing::warn;

use self::configs::Configs;
pub(crate) use self::connections::Network;
use self::errors::explain;
pub use self::files::FileError;
pub use self::setting_error::SettingError;
pub use self::settings::EXECUTOR_PREFIX;
use self::settings::Settings;
pub use self::zookeeper::PemTexts;
use crate::metrics::Metrics;
use crate::world::Socket;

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
}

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
            let tls = Self::new(&environment())?;
            Ok(tls.map(|tls| {
                let tls = Arc::new(tls);
                watch::start(&tls);
                tls
            }))
        };
        TLS.get_or_init(load).clone()
    }

    /// Creates the encryption that these environment variables ask for.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::of_process`].
    pub fn new(variables: &BTreeMap<String, String>) -> Result<Option<Self>, TlsError> {
        let Some(settings) = Settings::parse(variables)? else {
            return Ok(None);
        };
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
        };
        tls.for_zookeeper()?;
        Ok(Some(tls))
    }

    /// Creates encryption that accepts any server, and servers that don't encrypt.
    fn unchecked() -> Result<Option<Self>, TlsError> {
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
    async fn connect(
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
        if self.settings.verify_servers {
            let certificates = stream.get_ref().1.peer_certificates();
            let name_check = self.settings.name_check;
            names::verify_server(certificates, name_check, host, address.ip()).await?;
        }
        Ok(Socket::Encrypted(Box::new(stream.into())))
    }

    /// Encrypts a connection that this process has accepted.
    async fn accept(&self, socket: Socket, peer: SocketAddr) -> io::Result<Socket> {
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

    /// Returns whether plain connections are allowed, too.
    fn allows_plain(&self) -> bool {
        self.settings.downgrade
    }

    fn count_plain(&self) {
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
