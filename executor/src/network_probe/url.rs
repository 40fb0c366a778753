//! The URLs of HTTP probes. Like curl, and unlike the crate `url`, this leaves the characters of a path as they are.

use std::io;
use std::net::SocketAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::{AsciiSet, percent_decode_str, percent_encode};

/// A URL with the scheme `http` or `https`. No part has spaces or control characters.
#[derive(Debug, Clone)]
pub(super) struct Url {
    pub(super) is_encrypted: bool,
    /// A name, or an address without brackets.
    pub(super) host: String,
    pub(super) port: u16,
    /// User and password, in base64.
    pub(super) credentials: Option<String>,
    path: String,
    /// The query with its `?`. Empty if there is none.
    query: String,
}

impl Url {
    /// Creates the URL of a check, whose path may have a query.
    pub(super) fn new(is_encrypted: bool, address: SocketAddr, path: &str) -> io::Result<Self> {
        if path
            .bytes()
            .any(|byte| byte == b' ' || byte.is_ascii_control())
        {
            return Err(io::Error::other(
                "the path contains spaces or control characters",
            ));
        }
        let (path, query) = split_query(path);
        Ok(Self {
            is_encrypted,
            host: address.ip().to_string(),
            port: address.port(),
            credentials: None,
            path: without_dots(&encode(path.as_bytes())),
            query: query.to_owned(),
        })
    }

    /// Returns the URL that the header `Location` of a response to this one names.
    pub(super) fn join(&self, location: &[u8]) -> io::Result<Self> {
        if location.iter().any(u8::is_ascii_control) {
            return Err(io::Error::other("its URL contains control characters"));
        }
        let location = encode(location);
        let (path, query) = split_query(&location);
        let (mut url, path) = match split_scheme(path) {
            Some((scheme, rest)) => Self::of_server(is_encrypted(scheme)?, rest)?,
            None if path.starts_with("//") => Self::of_server(self.is_encrypted, path)?,
            None => (self.clone(), path),
        };
        let path = path.replace(' ', "%20");
        if path.starts_with('/') {
            url.path = without_dots(&path);
        } else if !path.is_empty() || query.is_empty() {
            let (folder, _) = url.path.rsplit_once('/').unwrap_or_default();
            url.path = without_dots(&format!("{folder}/{path}"));
        }
        url.query = query.replace(' ', "+");
        Ok(url)
    }

    /// Parses `//user:password@host:port/path`. Returns the URL of the server's root, and the path.
    fn of_server(is_encrypted: bool, text: &str) -> io::Result<(Self, &str)> {
        let text = text.trim_start_matches('/');
        let (authority, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        let (user, server) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (host, port) = match server.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => (host, port),
            _ => (server, ""),
        };
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let port = match port {
            "" => Some(default_port(is_encrypted)),
            port => port.parse().ok(),
        };
        let Some(port) = port.filter(|_| !host.is_empty() && !host.contains(' ')) else {
            return Err(io::Error::other("its URL has an invalid host or port"));
        };
        let url = Self {
            is_encrypted,
            host: host.to_owned(),
            port,
            credentials: (!user.is_empty()).then(|| credentials(user)),
            path: "/".to_owned(),
            query: String::new(),
        };
        Ok((url, path))
    }

    /// Returns the path with its query.
    pub(super) fn target(&self) -> String {
        format!("{}{}", self.path, self.query)
    }

    /// Returns the value of the header `Host`.
    pub(super) fn authority(&self) -> String {
        let host = match self.host.contains(':') {
            true => format!("[{}]", self.host),
            false => self.host.clone(),
        };
        match self.port == default_port(self.is_encrypted) {
            true => host,
            false => format!("{host}:{}", self.port),
        }
    }
}

const fn default_port(is_encrypted: bool) -> u16 {
    if is_encrypted { 443 } else { 80 }
}

fn is_encrypted(scheme: &str) -> io::Result<bool> {
    match scheme.to_ascii_lowercase().as_str() {
        "http" => Ok(false),
        "https" => Ok(true),
        _ => Err(io::Error::other(
            "its URL starts with neither http nor https",
        )),
    }
}

/// Converts the percent-encoded `user:password` of a URL to base64.
fn credentials(user: &str) -> String {
    let mut decoded: Vec<u8> = percent_decode_str(user).collect();
    if !user.contains(':') {
        decoded.push(b':');
    }
    BASE64_STANDARD.encode(decoded)
}

/// Splits a URL before its `?`, and drops its fragment.
fn split_query(text: &str) -> (&str, &str) {
    let text = text.split_once('#').map_or(text, |(text, _)| text);
    text.split_at(text.find('?').unwrap_or(text.len()))
}

fn split_scheme(text: &str) -> Option<(&str, &str)> {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "+-.".contains(it);
    text.split_once(':').filter(|(scheme, _)| {
        scheme.starts_with(|it: char| it.is_ascii_alphabetic()) && scheme.chars().all(is_allowed)
    })
}

/// Percent-encodes the bytes that are not ASCII.
fn encode(bytes: &[u8]) -> String {
    percent_encode(bytes, &AsciiSet::EMPTY).to_string()
}

/// Resolves the segments `.` and `..` of an absolute path.
fn without_dots(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.strip_prefix('/').unwrap_or(path).split('/') {
        match segment {
            "." => {}
            ".." => drop(segments.pop()),
            segment => segments.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}
