//! HTTP requests, as endpoints see them.

use std::borrow::Cow;
use std::net::SocketAddr;

use actix_web::HttpRequest;
use actix_web::http::header::{HeaderName, HeaderValue};
use bytes::Bytes;

use crate::http::upload::Upload;

/// A request method.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Method {
    /// GET
    Get,
    /// HEAD. Endpoints treat it as GET, and the server leaves out the body.
    Head,
    /// POST
    Post,
    /// PUT
    Put,
    /// DELETE
    Delete,
    /// Any other method.
    Other(String),
}

impl Method {
    /// Parses a method's name.
    pub fn parse(name: &str) -> Self {
        match name {
            "GET" => Self::Get,
            "HEAD" => Self::Head,
            "POST" => Self::Post,
            "PUT" => Self::Put,
            "DELETE" => Self::Delete,
            other => Self::Other(other.to_owned()),
        }
    }

    /// Returns the method's name.
    pub fn name(&self) -> &str {
        match self {
            Self::Get => "GET",
            Self::Head => "HEAD",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Delete => "DELETE",
            Self::Other(name) => name,
        }
    }
}

/// An HTTP request with its whole body, inflated if it was compressed. Only a body of records arrives later.
#[derive(Debug, Clone)]
pub struct Request {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) target: String,
    pub(crate) query: Vec<(String, String)>,
    pub(crate) headers: Vec<(HeaderName, HeaderValue)>,
    pub(crate) body: Bytes,
    pub(crate) upload: Option<Upload>,
    pub(crate) peer: Option<SocketAddr>,
    pub(crate) principal: Option<String>,
}

impl Request {
    /// Converts a request of actix-web, without its body.
    pub(super) fn from_http(request: &HttpRequest) -> Self {
        let uri = request.uri();
        let target = uri.path_and_query().map_or("", |target| target.as_str());
        let headers = request.headers().iter();
        Self {
            headers: headers
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
            ..Self::new(
                Method::parse(request.method().as_str()),
                target,
                request.peer_addr(),
            )
        }
    }

    pub(super) fn new(method: Method, target: &str, peer: Option<SocketAddr>) -> Self {
        let query = target.split_once('?').map_or("", |(_, query)| query);
        Self {
            method,
            path: String::new(),
            target: target.to_owned(),
            query: parse_query(query),
            headers: Vec::new(),
            body: Bytes::new(),
            upload: None,
            peer,
            principal: None,
        }
    }

    /// Returns a copy without the body.
    pub(super) fn head(&self) -> Self {
        Self {
            body: Bytes::new(),
            upload: None,
            ..self.clone()
        }
    }

    /// Returns the method.
    pub fn method(&self) -> &Method {
        &self.method
    }

    /// Returns the decoded path below the actor's id, without slashes at its ends.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the request's target as it was sent: path and query.
    pub fn target(&self) -> &str {
        &self.target
    }

    /// Returns the first value of a query parameter.
    pub fn query(&self, name: &str) -> Option<&str> {
        self.query
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.as_str())
    }

    /// Parses the body as a form (`application/x-www-form-urlencoded`).
    pub fn form(&self) -> Vec<(String, String)> {
        parse_query(&String::from_utf8_lossy(&self.body))
    }

    /// Returns the first value of a header, or `None` if it is not UTF-8. Case does not matter in
    /// names.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(key, _)| key.as_str().eq_ignore_ascii_case(name))
            .and_then(|(_, value)| std::str::from_utf8(value.as_bytes()).ok())
    }

    /// Returns the body.
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// Returns the address of the client.
    pub fn peer(&self) -> Option<SocketAddr> {
        self.peer
    }

    /// Returns the authenticated principal, if the node's guard has asked for one.
    pub fn principal(&self) -> Option<&str> {
        self.principal.as_deref()
    }

    /// Returns the body while it arrives, if its type is `application/recordio`.
    pub fn upload(&self) -> Option<&Upload> {
        self.upload.as_ref()
    }

    /// Returns whether the client accepts `media_type`. As in Apache Mesos, a missing header
    /// accepts everything.
    pub fn accepts(&self, media_type: &str) -> bool {
        let Some(accept) = self.header("accept") else {
            return true;
        };
        let wanted_group = media_type.split('/').next().unwrap_or_default();
        accept.split(',').any(|range| {
            let mut parts = range.split(';');
            let essence = parts.next().unwrap_or_default().trim();
            let refused = parts.any(|parameter| {
                parameter
                    .trim()
                    .strip_prefix("q=")
                    .is_some_and(|quality| quality.parse::<f32>().is_ok_and(|q| q <= 0.0))
            });
            let matches = match essence.split_once('/') {
                Some(("*", "*")) => true,
                Some((group, "*")) => group.eq_ignore_ascii_case(wanted_group),
                _ => essence.eq_ignore_ascii_case(media_type),
            };
            matches && !refused
        })
    }

    /// Returns whether the client accepts gzip.
    pub(crate) fn accepts_gzip(&self) -> bool {
        self.header("accept-encoding").is_some_and(|value| {
            value.split(',').any(|coding| {
                let mut parts = coding.split(';');
                let name = parts.next().unwrap_or_default().trim();
                let refused = parts.any(|parameter| parameter.trim() == "q=0");
                (name.eq_ignore_ascii_case("gzip") || name == "*") && !refused
            })
        })
    }
}

/// Decodes `%XX` and `+`. Invalid escapes stay as they are.
pub(crate) fn decode_component(text: &str, plus_is_space: bool) -> Cow<'_, str> {
    if !text.contains(['%', '+']) {
        return Cow::Borrowed(text);
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        match byte {
            b'%' => {
                let mut ahead = rest.clone();
                match (hex(ahead.next()), hex(ahead.next())) {
                    (Some(high), Some(low)) => {
                        bytes.push(high << 4 | low);
                        rest = ahead;
                    }
                    _ => bytes.push(b'%'),
                }
            }
            b'+' if plus_is_space => bytes.push(b' '),
            other => bytes.push(other),
        }
    }
    Cow::Owned(String::from_utf8_lossy(&bytes).into_owned())
}

fn hex(byte: Option<u8>) -> Option<u8> {
    char::from(byte?)
        .to_digit(16)
        .and_then(|digit| u8::try_from(digit).ok())
}

/// Parses a query string or a form.
pub(crate) fn parse_query(text: &str) -> Vec<(String, String)> {
    text.split(['&', ';'])
        .filter(|pair| !pair.is_empty())
        .map(|pair| {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            (
                decode_component(key, true).into_owned(),
                decode_component(value, true).into_owned(),
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use actix_web::http::header;

    use super::*;

    fn request(accept: Option<&str>) -> Request {
        let value = |accept| HeaderValue::from_str(accept).unwrap();
        Request {
            headers: Vec::from_iter(accept.map(|accept| (header::ACCEPT, value(accept)))),
            ..Request::new(Method::Get, "/", None)
        }
    }

    #[test]
    fn accept_is_read_as_apache_mesos_reads_it() {
        assert!(request(None).accepts("application/json"));
        assert!(request(Some("*/*")).accepts("application/json"));
        assert!(request(Some("text/html, application/*;q=0.5")).accepts("application/json"));
        assert!(!request(Some("application/recordio")).accepts("application/json"));
        assert!(!request(Some("application/json;q=0")).accepts("application/json"));
    }

    #[test]
    fn broken_escapes_stay_as_they_are() {
        assert_eq!(decode_component("a%2Fb%ZZ%", false), "a/b%ZZ%");
        assert_eq!(
            parse_query("a=1&b=x+y&c"),
            [
                ("a".to_owned(), "1".to_owned()),
                ("b".to_owned(), "x y".to_owned()),
                ("c".to_owned(), String::new())
            ]
        );
    }
}
