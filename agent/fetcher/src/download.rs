//! Downloads over HTTP and FTP, with the results of `curl -L`.
//!
//! HTTP needs no other program. FTP is left to curl, and so are servers whose TLS is too old for rustls.

mod curl;
pub(crate) mod tls;

use std::error::Error;
use std::io::{self, Write};
use std::time::Duration;

use reqwest::header::LOCATION;
use reqwest::{Client, NoProxy, Proxy, Response, StatusCode, Url, redirect};
use tokio::time::timeout;

use self::tls::Certificates;

/// Maximum number of redirects of a download, as in curl.
const MAX_REDIRECTS: usize = 50;

/// The reason why a download failed.
#[derive(Debug, thiserror::Error)]
pub enum DownloadError {
    /// The HTTP client can't be set up.
    #[error("Error downloading resource: cannot set up the client: {0}")]
    Client(String),
    /// The request failed, or the response is incomplete.
    #[error("Error downloading resource: {0}")]
    Transfer(String),
    /// The response has a status other than 200.
    #[error("Error downloading resource, received HTTP return code {}", .0.as_u16())]
    Status(StatusCode),
    /// No data was received for too long.
    #[error("Error downloading resource: nothing was received for {} seconds", .0.as_secs_f64())]
    Stalled(Duration),
    /// The received data can't be written.
    #[error("Error downloading resource: cannot write: {0}")]
    Write(#[from] io::Error),
}

/// Downloads `url` to `file`. Follows redirects. Fails if no data arrives for `stall_timeout`, unless that
/// is zero.
pub(crate) fn download(
    url: &str,
    file: &mut dyn Write,
    stall_timeout: Option<Duration>,
) -> Result<(), DownloadError> {
    let stall_timeout = stall_timeout.filter(|timeout| !timeout.is_zero());
    let url = Url::parse(url).map_err(|error| failed(&error))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(follow(url, file, stall_timeout))
}

/// Requests a URL and those that it redirects to, and saves the last response.
async fn follow(
    mut url: Url,
    file: &mut dyn Write,
    stall_timeout: Option<Duration>,
) -> Result<(), DownloadError> {
    let limit = stall_timeout.unwrap_or(Duration::MAX);
    for _ in 0..=MAX_REDIRECTS {
        if matches!(url.scheme(), "ftp" | "ftps") {
            return curl::download(url.as_str(), file, stall_timeout).map_err(|it| failed(&it));
        }
        let client = client(&url, Certificates::default())?;
        let sent = timeout(limit, client.get(url.clone()).send()).await;
        let response = match sent.map_err(|_| DownloadError::Stalled(limit))? {
            Ok(response) => response,
            Err(refusal) if is_of_tls(&refusal) => {
                // curl verifies the server, too, but knows older certificates and ciphers.
                let result = curl::download(url.as_str(), file, stall_timeout);
                let both = |error| format!("{}; then {error}", reasons(&refusal));
                return result.map_err(|error| DownloadError::Transfer(both(error)));
            }
            Err(error) => return Err(failed(&error)),
        };
        match response.headers().get(LOCATION) {
            Some(location) if response.status().is_redirection() => {
                url = redirected(&url, &String::from_utf8_lossy(location.as_bytes()))?;
            }
            _ => return save(response, file, limit).await,
        }
    }
    let reason = format!("there are more than {MAX_REDIRECTS} redirects");
    Err(DownloadError::Transfer(reason))
}

/// Returns the URL of a redirect. Only the same server gets the user and password again.
fn redirected(url: &Url, location: &str) -> Result<Url, DownloadError> {
    let mut next = url.join(location).map_err(|error| failed(&error))?;
    if next.origin() == url.origin() && next.username().is_empty() && next.password().is_none() {
        // These only fail for URLs without a host.
        let _ = next.set_username(url.username());
        let _ = next.set_password(url.password());
    }
    Ok(next)
}

async fn save(
    mut response: Response,
    file: &mut dyn Write,
    stall_timeout: Duration,
) -> Result<(), DownloadError> {
    if response.status() != StatusCode::OK {
        return Err(DownloadError::Status(response.status()));
    }
    loop {
        let chunk = timeout(stall_timeout, response.chunk()).await;
        let chunk = chunk.map_err(|_| DownloadError::Stalled(stall_timeout))?;
        match chunk.map_err(|error| failed(&error))? {
            Some(bytes) => file.write_all(&bytes)?,
            None => return Ok(()),
        }
    }
}

/// Creates a client for one request. It is as lenient with old servers as curl.
pub(crate) fn client(url: &Url, certificates: Certificates) -> Result<Client, DownloadError> {
    let unusable = |error: &dyn Error| DownloadError::Client(reasons(error));
    let builder = Client::builder()
        .user_agent(concat!("mesos-fetcher/", env!("CARGO_PKG_VERSION")))
        .redirect(redirect::Policy::none())
        .http1_title_case_headers()
        .http1_allow_obsolete_multiline_headers_in_responses(true)
        .http1_allow_spaces_after_header_name_in_responses(true)
        .http1_ignore_invalid_headers_in_responses(true)
        .tls_backend_preconfigured(tls::config(certificates).map_err(|error| unusable(&error))?);
    let builder = match proxy(url)? {
        Some(proxy) => builder.proxy(proxy),
        None => builder.no_proxy(),
    };
    builder.build().map_err(|error| unusable(&error))
}

/// Returns the proxy that the environment names for a URL. As in curl, variables in lower case come first.
fn proxy(url: &Url) -> Result<Option<Proxy>, DownloadError> {
    let variable = |name: &str| {
        let mut names = [name.to_owned(), name.to_uppercase()].into_iter();
        names.find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    };
    let exceptions = variable("no_proxy").unwrap_or_default();
    let mut names = [format!("{}_proxy", url.scheme()), "all_proxy".to_owned()].into_iter();
    let found = names.find_map(|name| Some((variable(&name)?, name)));
    let Some((address, name)) = found.filter(|_| exceptions.trim() != "*") else {
        return Ok(None);
    };
    let address = match address.contains("://") {
        true => address,
        false => format!("http://{address}"),
    };
    // The address may contain a password.
    let invalid = |_| DownloadError::Client(format!("the agent's variable {name} is not a URL"));
    let proxy = Proxy::all(address).map_err(invalid)?;
    Ok(Some(proxy.no_proxy(NoProxy::from_string(&exceptions))))
}

/// Returns whether rustls has caused an error.
pub(crate) fn is_of_tls(error: &(dyn Error + 'static)) -> bool {
    // The `source` of an I/O error skips the error that it wraps.
    let wrapped = error.downcast_ref().and_then(io::Error::get_ref);
    error.is::<rustls::Error>()
        || wrapped.is_some_and(|wrapped| is_of_tls(wrapped))
        || error.source().is_some_and(is_of_tls)
}

fn failed(error: &dyn Error) -> DownloadError {
    DownloadError::Transfer(reasons(error))
}

/// Returns the texts of an error and all its causes. The first one alone is rarely helpful.
pub(crate) fn reasons(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}
