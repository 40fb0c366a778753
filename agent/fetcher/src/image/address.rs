//! The address by which settings name a registry.

use reqwest::Url;

/// Returns the host of a URL, with its port unless that is the scheme's own.
pub(super) fn address(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    url.port()
        .map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}
