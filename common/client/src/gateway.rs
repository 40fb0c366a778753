//! The way to all daemons of a cluster from `mesos init` through one port of one server.
//!
//! Once a process has [selected](select) a gateway, a request for `10.0.0.4:5051/state` goes to the gateway's
//! `/to/10.0.0.4:5051/state`. The code above the HTTP client doesn't notice that.

use std::borrow::Cow;
use std::sync::OnceLock;

use daemon::CertificateRole;
use http::header::PROXY_AUTHORIZATION;
use http::{HeaderMap, Response, StatusCode};
use runtime::tls::{Tls, TlsError};

use crate::http_client::fetch::FetchError;
use crate::http_client::{Authorization, Endpoint, EndpointError};
use crate::settings;

/// The port of a server's gateway. It is that of `mesos-membership`.
pub const PORT: u16 = 5055;

/// The start of the gateway's paths that name a daemon.
pub const DAEMON_PREFIX: &str = "/to/";

/// The header with the reason why the daemon has not responded. The status is 503 if the request was not sent.
pub const FAILURE_HEADER: &str = "Mesos-Gateway-Failure";

static SELECTED: OnceLock<Endpoint> = OnceLock::new();

/// Parses the address of a gateway: a host, perhaps with a port, or the same as a URL.
///
/// # Errors
///
/// If it has another form.
pub fn parse(address: &str) -> Result<Endpoint, EndpointError> {
    let address = address
        .trim()
        .trim_start_matches("https://")
        .trim_end_matches('/');
    Endpoint::at(address, "")
        .or_else(|error| Endpoint::at(&format!("{address}:{PORT}"), "").map_err(|_| error))
}

/// Makes all further requests of this process go through a gateway. Only the first call counts.
pub fn select(gateway: Endpoint) {
    SELECTED.get_or_init(|| gateway);
}

/// Returns the gateway that this process uses, if any.
pub fn selected() -> Option<&'static Endpoint> {
    SELECTED.get()
}

/// Returns the encryption for a cluster with this authority. A gateway must be a server, but may have any address.
///
/// # Errors
///
/// If the authority is no certificate.
pub fn tls(authority: &str) -> Result<Tls, TlsError> {
    let tls = Tls::client(Some(authority))?;
    Ok(match selected() {
        Some(_) => tls.unit_under_any_name(CertificateRole::Server.name()),
        None => tls,
    })
}

/// Returns the endpoint to which a request for `endpoint` is really sent.
pub(crate) fn route(endpoint: &Endpoint) -> Cow<'_, Endpoint> {
    let Some(gateway) = selected().filter(|_| !endpoint.is_direct()) else {
        return Cow::Borrowed(endpoint);
    };
    // Every server gives the same answers on that port.
    let path = match endpoint.port() {
        PORT => endpoint.path().to_owned(),
        _ => format!("{DAEMON_PREFIX}{}{}", endpoint.authority(), endpoint.path()),
    };
    Cow::Owned(Endpoint::new(gateway.host(), gateway.port(), path))
}

/// Adds the login for the gateway. The request's own may be valid only at one agent.
pub(crate) fn authorize(headers: &mut HeaderMap) {
    let cluster = selected().and(settings::selected());
    if let Some(Ok(login)) = cluster.map(|it| Authorization::basic(&it.principal, &it.secret)) {
        headers.insert(PROXY_AUTHORIZATION, login.header().clone());
    }
}

/// Converts the gateway's report of a failure to the error that a direct request would have had.
pub(crate) fn check<B>(response: Response<B>) -> Result<Response<B>, FetchError> {
    let Some(reason) = selected().and(response.headers().get(FAILURE_HEADER)) else {
        return Ok(response);
    };
    let reason = String::from_utf8_lossy(reason.as_bytes()).into_owned();
    Err(match response.status() {
        StatusCode::SERVICE_UNAVAILABLE => FetchError::Unreachable(reason),
        _ => FetchError::Failed(reason),
    })
}
