//! Cross-origin resource sharing (CORS): access for the web pages in `--http_cors_allowed_origins`.

use daemon_flags::{FromValue, Value};

use crate::http::allowed_hosts::AllowedHosts;
use crate::http::request::Request;
use crate::http::response::Response;

const ALLOWED_METHODS: &str = "GET, POST, PUT, PATCH, DELETE, OPTIONS";
const ALLOWED_HEADERS: &str =
    "Authorization, Content-Type, Accept, Mesos-Stream-Id, Message-Accept, Message-Content-Type";

/// The value of `--http_cors_allowed_origins`, spelled as browsers send it in `Origin`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct AllowedOrigins(Vec<String>);

impl AllowedOrigins {
    /// Parses a comma-separated list. Returns `None` if an entry is not an origin.
    fn parse(text: &str) -> Option<Self> {
        let entries = text.split(',').map(str::trim).filter(|it| !it.is_empty());
        entries.map(normalize).collect::<Option<_>>().map(Self)
    }

    /// Returns the origin of the page that makes a request, if it is listed.
    pub(super) fn origin_of<'a>(&self, request: &'a Request) -> Option<&'a str> {
        let origin = request.header("origin");
        origin.filter(|origin| self.0.iter().any(|it| it == origin))
    }

    /// Answers a browser's preflight request, which carries no credentials. Returns `None` for
    /// other requests, and for origins that are not listed.
    pub(super) fn preflight(&self, request: &Request) -> Option<Response> {
        self.origin_of(request)?;
        request.header("access-control-request-method")?;
        (request.method().name() == "OPTIONS").then(|| {
            Response::empty(200)
                .with("Access-Control-Allow-Methods", ALLOWED_METHODS)
                .with("Access-Control-Allow-Headers", ALLOWED_HEADERS)
        })
    }

    /// Adds the headers that let a listed page read a response.
    pub(super) fn share(&self, request: &Request, response: Response) -> Response {
        if self.0.is_empty() {
            return response;
        }
        // Otherwise a cache would give one origin's response to another.
        let response = response.with("Vary", "Origin");
        match self.origin_of(request) {
            Some(origin) => response
                .with("Access-Control-Allow-Origin", origin)
                .with("Access-Control-Allow-Credentials", "true")
                .with("Access-Control-Expose-Headers", "Mesos-Stream-Id"),
            None => response,
        }
    }
}

/// Returns an origin in lower case, without a default port or a final slash.
fn normalize(entry: &str) -> Option<String> {
    let entry = entry.trim_end_matches('/').to_ascii_lowercase();
    let (scheme, address) = entry.split_once("://")?;
    let default_port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => return None,
    };
    AllowedHosts::parse(address)?;
    Some(
        entry
            .strip_suffix(default_port)
            .unwrap_or(&entry)
            .to_owned(),
    )
}

impl FromValue for AllowedOrigins {
    const EXPECTED: &'static str = "a comma-separated list of origins with scheme, and without \
        path or wildcard, such as https://ui.example.com,http://master1.example.com:5050";

    fn from_value(value: &Value) -> Option<Self> {
        Self::parse(&String::from_value(value)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_spelled_as_browsers_send_them() {
        let parsed = AllowedOrigins::parse("HTTPS://UI.example:443/, http://[::1]:8080,").unwrap();
        assert_eq!(parsed.0, ["https://ui.example", "http://[::1]:8080"]);
        for wrong in [
            "*",
            "null",
            "ui.example",
            "https://",
            "https://*.example",
            "https://ui.example/page",
            "https://ui.example:port",
            "ftp://ui.example",
        ] {
            assert_eq!(AllowedOrigins::parse(wrong), None, "{wrong}");
        }
    }
}
