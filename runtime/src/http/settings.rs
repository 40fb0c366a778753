//! The settings of the HTTP server that daemons take from their flags.

use runtime_core::units::Bytes;

use crate::http::allowed_hosts::AllowedHosts;
use crate::http::cors::AllowedOrigins;
use daemon_flags::{Flag, FlagError, Flags};

/// The flags of [`Settings`].
pub const FLAGS: &[Flag] = &[
    Flag::text(
        "allowed_hosts",
        "Comma-separated additional host names that clients may use for this daemon,\n\
         such as the name of a reverse proxy.",
    ),
    Flag::text(
        "http_cors_allowed_origins",
        "Comma-separated origins, such as https://ui.example.com:8443, whose web pages may\n\
         use this daemon's HTTP API with the browser's credentials.",
    ),
    Flag::bytes(
        "max_answer_backlog",
        "Maximum total size of large responses queued for slow clients, not counting\n\
         the newest. Above it, the largest responses are aborted.",
    )
    .default("1GB"),
];

/// The settings of a node's HTTP server, for [`Node::configure_http`](crate::Node::configure_http).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub(super) allowed_hosts: AllowedHosts,
    pub(super) allowed_origins: AllowedOrigins,
    pub(super) max_answer_bytes: usize,
    pub(super) serves_jsonp: bool,
}

impl Settings {
    /// Reads the settings from [`FLAGS`].
    pub fn from_flags(flags: &Flags) -> Result<Self, FlagError> {
        let allowed_hosts: Option<AllowedHosts> = flags.get("allowed_hosts")?;
        let origins: Option<AllowedOrigins> = flags.get("http_cors_allowed_origins")?;
        let backlog: Bytes = flags.get("max_answer_backlog")?;
        Ok(Self {
            allowed_hosts: allowed_hosts.unwrap_or_default(),
            allowed_origins: origins.unwrap_or_default(),
            max_answer_bytes: usize::try_from(backlog.get()).unwrap_or(usize::MAX),
            serves_jsonp: true,
        })
    }

    /// Refuses JSONP, by which a web page of any origin can read a response. Only clients of Apache Mesos need it.
    #[must_use]
    pub fn without_jsonp(self) -> Self {
        Self {
            serves_jsonp: false,
            ..self
        }
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            allowed_hosts: AllowedHosts::default(),
            allowed_origins: AllowedOrigins::default(),
            max_answer_bytes: 1 << 30,
            serves_jsonp: true,
        }
    }
}
