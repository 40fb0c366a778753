//! Blocking HTTP requests to registries, with the proxies and certificates of other downloads.

use std::io::{self, Cursor, ErrorKind, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use reqwest::header::{
    ACCEPT, ACCEPT_ENCODING, AUTHORIZATION, CONTENT_TYPE, HeaderName, LOCATION, RANGE, RETRY_AFTER,
    WARNING, WWW_AUTHENTICATE,
};
use reqwest::{StatusCode, Url};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::address::address;
use super::certificates;
use super::challenge::Challenge;
use super::context::PullContext;
use super::retry::Transient;
use crate::download::{client, is_of_tls, reasons};

/// The value of `Accept` for blobs.
pub(super) const ANY_TYPE: &str = "*/*";
/// Maximum number of redirects, as in Docker.
const MAX_REDIRECTS: usize = 10;

/// The client for a registry, and for the servers to which that leads.
pub(super) struct Client {
    context: Arc<PullContext>,
    /// The root of the registry.
    pub(super) registry: Url,
    has_answered: AtomicBool,
}

/// A request. Only the server of `url` gets its form, whatever it redirects to.
pub(super) struct Request<'a> {
    pub(super) url: Url,
    pub(super) accept: &'a str,
    pub(super) part: Part,
    /// An encoded form to post.
    pub(super) form: Option<&'a str>,
    /// Returns the header `Authorization` for the URL, and for each target of a redirect.
    pub(super) authorize: &'a dyn Fn(&Url) -> io::Result<Option<String>>,
}

/// The part of a resource that is needed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Headers,
    /// The content, from this byte on.
    From(u64),
}

/// A response, and the reader of its body.
pub(super) struct Response {
    response: reqwest::Response,
    /// The header `Authorization` that its server got.
    pub(super) authorization: Option<String>,
    chunk: Cursor<Vec<u8>>,
    stall_timeout: Duration,
    runtime: Runtime,
}

impl Client {
    pub(super) fn new(context: Arc<PullContext>, registry: Url) -> Self {
        Self {
            context,
            registry,
            has_answered: AtomicBool::new(false),
        }
    }

    /// Returns whether any request of this pull got a response. Until then, the address may just be wrong.
    pub(super) fn has_answered(&self) -> bool {
        self.has_answered.load(Ordering::Relaxed)
    }

    /// Sends a request, and follows redirects.
    pub(super) fn send(&self, request: &Request<'_>) -> io::Result<Response> {
        let mut url = request.url.clone();
        for _ in 0..=MAX_REDIRECTS {
            let response = self.send_to(&url, request)?;
            self.has_answered.store(true, Ordering::Relaxed);
            // The distribution specification gives registries this code for notices, such as of a deprecation.
            for notice in response.headers(WARNING) {
                if let Some(notice) = notice.strip_prefix("299 - ") {
                    let server = response.server();
                    self.context.warn(&format!("{server} warns: {notice}"));
                }
            }
            let location = response.header(LOCATION);
            let Some(location) = location.filter(|_| response.status().is_redirection()) else {
                return Ok(response);
            };
            let next = url.join(&location);
            url = next.map_err(|error| io::Error::other(format!("invalid redirect: {error}")))?;
        }
        let server = server(&request.url);
        let reason = format!("{server} redirects more than {MAX_REDIRECTS} times");
        Err(io::Error::other(reason))
    }

    fn send_to(&self, url: &Url, request: &Request<'_>) -> io::Result<Response> {
        let authorization = (request.authorize)(url)?;
        let certificates = certificates::find(&self.context, &self.registry, url);
        let stall_timeout = self.context.order.stall_timeout;
        let sending = async {
            let client = client(url, certificates).map_err(io::Error::other)?;
            let is_direct = url.origin() == request.url.origin();
            let mut builder = match request.form.filter(|_| is_direct) {
                Some(form) => client
                    .post(url.clone())
                    .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
                    .body(form.to_owned()),
                None if request.part == Part::Headers => client.head(url.clone()),
                None => client.get(url.clone()),
            };
            if let Some(authorization) = &authorization {
                builder = builder.header(AUTHORIZATION, authorization);
            }
            if let Part::From(offset @ 1..) = request.part {
                builder = builder.header(RANGE, format!("bytes={offset}-"));
            }
            // Digests and ranges refer to the bytes as they are stored.
            let builder = builder.header(ACCEPT_ENCODING, "identity");
            let sent = builder.header(ACCEPT, request.accept).send();
            let result = within(url, stall_timeout, sent).await?;
            result.map_err(|error| explain(url, error, self.has_answered()))
        };
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build()?;
        Ok(Response {
            response: runtime.block_on(sending)?,
            authorization,
            chunk: Cursor::default(),
            stall_timeout,
            runtime,
        })
    }
}

impl Response {
    pub(super) fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// Returns the URL that has answered, after all redirects.
    pub(super) fn url(&self) -> &Url {
        self.response.url()
    }

    /// Returns the scheme, host and port of the server that has answered.
    pub(super) fn server(&self) -> String {
        server(self.url())
    }

    pub(super) fn header(&self, name: HeaderName) -> Option<String> {
        self.headers(name).next()
    }

    fn headers(&self, name: HeaderName) -> impl Iterator<Item = String> {
        let values = self.response.headers().get_all(name).into_iter();
        values.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
    }

    /// Returns the way to log in, if the request was refused for lack of that.
    pub(super) fn challenge(&self) -> Option<Challenge> {
        if self.status() != StatusCode::UNAUTHORIZED {
            return None;
        }
        let headers = self.headers(WWW_AUTHENTICATE);
        let challenges = headers.filter_map(|header| Challenge::parse(&header));
        challenges.min_by_key(|challenge| *challenge == Challenge::Basic)
    }

    /// Returns the delay in `Retry-After`, which is a number of seconds or a date.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        let value = self.header(RETRY_AFTER)?;
        if let Ok(seconds) = value.parse() {
            return Duration::try_from_secs_f64(seconds).ok();
        }
        let date = httpdate::parse_http_date(&value).ok()?;
        date.duration_since(SystemTime::now()).ok()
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
            let receiving = within(&url, self.stall_timeout, self.response.chunk());
            let received = self.runtime.block_on(receiving)?;
            match received.map_err(|error| explain(&url, error, true))? {
                Some(chunk) => self.chunk = Cursor::new(chunk.into()),
                None => return Ok(0),
            }
        }
    }
}

/// Waits for one step of a transfer. Fails with [`ErrorKind::TimedOut`] if it stalls. Zero is no limit.
async fn within<T>(
    url: &Url,
    stall_timeout: Duration,
    step: impl Future<Output = T>,
) -> io::Result<T> {
    let limit = Some(stall_timeout).filter(|it| !it.is_zero());
    let result = timeout(limit.unwrap_or(Duration::MAX), step).await;
    result.map_err(|_| {
        let text = format!(
            "{} has sent nothing for {} seconds (--fetcher_stall_timeout)",
            server(url),
            stall_timeout.as_secs_f64()
        );
        io::Error::new(ErrorKind::TimedOut, text)
    })
}

/// Explains a failed connection. One that is refused counts as transient only if the registry has answered before.
fn explain(url: &Url, error: reqwest::Error, has_answered: bool) -> io::Error {
    // The URLs of storage servers contain signatures.
    let error = error.without_url();
    let (server, reasons) = (server(url), reasons(&error));
    let text = |advice: &str| format!("the connection to {server} has failed: {reasons}; {advice}");
    if is_of_tls(&error) {
        io::Error::other(text(&format!(
            "add its authority to the machine's certificates or to the agent's SSL_CERT_FILE, or put it and any \
             client certificate into the folder '{}' of --docker_certs_dir, or, if it has no TLS, name it in \
             --docker_http_registries",
            address(url)
        )))
    } else if error.is_builder() || error.is_connect() && !has_answered {
        io::Error::other(text("check the address, and the agent's proxy variables"))
    } else {
        Transient::connection(text("check the server and the network"))
    }
}

/// Returns the scheme, host and port of a URL.
pub(super) fn server(url: &Url) -> String {
    url.origin().ascii_serialization()
}
