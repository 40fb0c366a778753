//! Blocking HTTP requests to registries, with the proxies and certificates of other downloads.

use std::io::{self, Cursor, ErrorKind, Read};
use std::time::Duration;

use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, LOCATION, WWW_AUTHENTICATE};
use reqwest::{StatusCode, Url};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::challenge::Challenge;
use crate::download::{client, is_of_tls, reasons};

/// The kind of errors after which another attempt may succeed.
pub(super) const TRANSIENT: ErrorKind = ErrorKind::ConnectionAborted;
/// Maximum number of redirects, as in Docker.
const MAX_REDIRECTS: usize = 10;

/// A request. Only the server of `url` gets its authorization and its form, whatever it redirects to.
pub(super) struct Request<'a> {
    pub(super) url: Url,
    pub(super) accept: &'a str,
    pub(super) authorization: Option<&'a str>,
    /// An encoded form to post. Without one, the method is `GET`.
    pub(super) form: Option<&'a str>,
    /// Zero is no limit.
    pub(super) stall_timeout: Duration,
}

/// A response, and the reader of its body.
pub(super) struct Response {
    response: reqwest::Response,
    /// Whether it comes from the server of the request's URL.
    is_direct: bool,
    chunk: Cursor<Vec<u8>>,
    stall_timeout: Duration,
    runtime: Runtime,
}

impl Request<'_> {
    /// Sends the request, and follows redirects.
    pub(super) fn send(&self) -> io::Result<Response> {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build()?;
        let mut url = self.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let is_direct = url.origin() == self.url.origin();
            let sending = async {
                let client = client(&url).map_err(io::Error::other)?;
                let mut request = match self.form.filter(|_| is_direct) {
                    Some(form) => client
                        .post(url.clone())
                        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                        .body(form.to_owned()),
                    None => client.get(url.clone()),
                };
                if let Some(authorization) = self.authorization.filter(|_| is_direct) {
                    request = request.header(AUTHORIZATION, authorization);
                }
                wait(
                    &url,
                    self.stall_timeout,
                    request.header(ACCEPT, self.accept).send(),
                )
                .await
            };
            let response = runtime.block_on(sending)?;
            let location = response.headers().get(LOCATION);
            let Some(location) = location.filter(|_| response.status().is_redirection()) else {
                return Ok(Response {
                    response,
                    is_direct,
                    chunk: Cursor::default(),
                    stall_timeout: self.stall_timeout,
                    runtime,
                });
            };
            let next = url.join(&String::from_utf8_lossy(location.as_bytes()));
            url = next.map_err(|error| io::Error::other(format!("invalid redirect: {error}")))?;
        }
        let server = server(&self.url);
        let reason = format!("{server} redirects more than {MAX_REDIRECTS} times");
        Err(io::Error::other(reason))
    }
}

impl Response {
    pub(super) fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Returns the scheme, host and port of the server that has answered.
    pub(super) fn server(&self) -> String {
        server(self.response.url())
    }

    /// Returns the way to log in, if the request was refused for lack of that. The target of a redirect can't ask.
    pub(super) fn challenge(&self) -> Option<Challenge> {
        if self.status() != StatusCode::UNAUTHORIZED || !self.is_direct {
            return None;
        }
        let headers = self.response.headers().get_all(WWW_AUTHENTICATE).iter();
        let challenges = headers.filter_map(|header| Challenge::parse(header.to_str().ok()?));
        challenges.min_by_key(|challenge| *challenge == Challenge::Basic)
    }
}

impl Read for Response {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.chunk.read(buffer)?;
            if read > 0 || buffer.is_empty() {
                return Ok(read);
            }
            let url = self.response.url().clone();
            let receiving = wait(&url, self.stall_timeout, self.response.chunk());
            match self.runtime.block_on(receiving)? {
                Some(chunk) => self.chunk = Cursor::new(chunk.into()),
                None => return Ok(0),
            }
        }
    }
}

/// Waits for one step of a transfer, and explains its failure.
async fn wait<T>(
    url: &Url,
    stall_timeout: Duration,
    step: impl Future<Output = reqwest::Result<T>>,
) -> io::Result<T> {
    let limit = Some(stall_timeout).filter(|it| !it.is_zero());
    let error = match timeout(limit.unwrap_or(Duration::MAX), step).await {
        Ok(Ok(result)) => return Ok(result),
        // The URLs of storage servers contain signatures.
        Ok(Err(error)) => error.without_url(),
        Err(_) => {
            return Err(io::Error::other(format!(
                "{} has sent nothing for {} seconds (--fetcher_stall_timeout)",
                server(url),
                stall_timeout.as_secs_f64()
            )));
        }
    };
    let (server, reasons) = (server(url), reasons(&error));
    let (kind, advice) = if is_of_tls(&error) {
        let advice = "add its authority to the machine's certificates or to the agent's SSL_CERT_FILE, or, if it \
                      has no TLS, name it in --docker_registry with http://";
        (ErrorKind::Other, advice)
    } else if error.is_connect() || error.is_builder() {
        (
            ErrorKind::Other,
            "check the address, and the agent's proxy variables",
        )
    } else {
        (TRANSIENT, "check the server and the network")
    };
    let text = format!("the connection to {server} has failed: {reasons}; {advice}");
    Err(io::Error::new(kind, text))
}

fn server(url: &Url) -> String {
    url.origin().ascii_serialization()
}
