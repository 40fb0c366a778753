//! Passes an HTTP request on to a daemon, and its response back. Streams flow both ways, no faster than they are read.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::time::Duration;

use client::detector::{LEADER_ID_HEADER, MASTER_ID_HEADER};
use client::gateway::FAILURE_HEADER;
use client::http_client::Endpoint;
use client::http_client::fetch::{self, FetchError};
use futures_util::stream;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Body as _, Bytes, Frame, Incoming};
use runtime::Node;
use runtime::http::{Request, Responder, Response, StreamHead, StreamWriter, Upload};
use tokio::sync::oneshot;
use tokio::time::sleep;

/// The only headers that pass. Without `Libprocess-From` and `User-Agent`, no request can count as a message.
const REQUEST_HEADERS: [&str; 6] = [
    "accept",
    "content-type",
    "mesos-stream-id",
    "message-accept",
    "message-content-type",
    "traceparent",
];

const RESPONSE_HEADERS: [&str; 18] = [
    "Allow",
    "Cache-Control",
    "Content-Disposition",
    "Content-Security-Policy",
    "Content-Type",
    "Date",
    "Location",
    "Marathon-Deployment-Id",
    "Mesos-Shell-Id",
    "Mesos-Stream-Id",
    "Message-Content-Type",
    "Retry-After",
    "Warning",
    "WWW-Authenticate",
    "X-Content-Type-Options",
    "X-Frame-Options",
    LEADER_ID_HEADER,
    MASTER_ID_HEADER,
];

/// Maximum time until a response begins.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
/// Number of unread bytes from which a stream waits for its client.
const MAX_QUEUED_BYTES: usize = 256 << 10;
/// Polling interval during that wait.
const QUEUE_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A daemon's response, whose body is still arriving.
pub type Upstream = http::Response<Incoming>;

/// A client's request on its way to a daemon.
pub struct Relayed<'a> {
    /// The node whose encryption the connection gets.
    pub node: &'a Node,
    /// The client's request.
    pub request: &'a Request,
    /// The login that the daemon gets.
    pub authorization: Option<HeaderValue>,
}

impl Relayed<'_> {
    /// Returns the request for the daemon, without its target.
    pub fn copy(&self) -> Result<http::Request<Bytes>, FetchError> {
        let request = self.request;
        let mut copy = http::Request::builder().method(request.method().name());
        for name in REQUEST_HEADERS {
            if let Some(value) = request.header(name) {
                copy = copy.header(name, value);
            }
        }
        if let Some(value) = &self.authorization {
            copy = copy.header(AUTHORIZATION, value);
        }
        copy.body(request.body().clone())
            .map_err(|error| FetchError::Failed(error.to_string()))
    }

    /// Sends the request to an endpoint.
    pub async fn send(&self, endpoint: &Endpoint) -> Result<Upstream, FetchError> {
        let copy = self.copy()?;
        let Some(upload) = self.request.upload().cloned() else {
            return fetch::open(self.node, endpoint, copy, RESPONSE_TIMEOUT).await;
        };
        let frames = stream::unfold(upload, async |it: Upload| {
            Some((Ok(Frame::data(it.next().await?)), it))
        });
        fetch::send(self.node, endpoint, copy.map(|_| StreamBody::new(frames))).await
    }

    /// Sends the request to the first of these machines that accepts a connection.
    pub async fn send_to_any(
        &self,
        machines: &[Ipv4Addr],
        port: u16,
        target: &str,
    ) -> Result<Upstream, FetchError> {
        let mut reasons = Vec::new();
        for machine in machines {
            match self
                .send(&Endpoint::new(machine.to_string(), port, target))
                .await
            {
                Err(FetchError::Unreachable(reason)) => reasons.push(reason),
                result => return result,
            }
        }
        reasons.dedup();
        Err(FetchError::Unreachable(reasons.join("; ")))
    }
}

/// Returns the response if the daemon has none. Clients repeat a request after a 503, so it must not have been sent.
pub fn failure(error: &FetchError) -> Response {
    let status = if matches!(error, FetchError::Unreachable(_)) {
        503
    } else {
        502
    };
    let reason = error.to_string().replace(char::is_control, " ");
    Response::text(status, format!("{reason}\n")).with(FAILURE_HEADER, reason)
}

/// Returns the headers of a response that pass.
pub fn headers(all: &HeaderMap) -> Vec<(&'static str, String)> {
    let values = RESPONSE_HEADERS.into_iter().flat_map(|name| {
        all.get_all(name)
            .into_iter()
            .map(move |value| (name, value))
    });
    values
        .map(|(name, value)| (name, String::from_utf8_lossy(value.as_bytes()).into_owned()))
        .collect()
}

/// Passes a response back. Returns when it has ended, or the client has left.
pub async fn respond(upstream: Upstream, responder: Responder) {
    let (head, mut body) = upstream.into_parts();
    let (status, headers) = (head.status.as_u16(), headers(&head.headers));
    if body.is_end_stream() {
        return responder.answer(Response {
            headers,
            ..Response::empty(status)
        });
    }
    let (client, client_has_left) = oneshot::channel::<()>();
    let Some(length) = body.size_hint().exact() else {
        let writer = responder.stream(StreamHead { status, headers }, Box::new(|| drop(client)));
        tokio::select! {
            _ = client_has_left => {}
            () = copy_stream(body, writer) => {}
        }
        return;
    };
    // If this body breaks, its length tells the client.
    let response = Response::chunked("", |mut writer| async move {
        while let Some(Ok(frame)) = body.frame().await {
            // Never fails, since the writer only keeps the bytes.
            let _ = writer.write_all(&frame.into_data().unwrap_or_default());
            writer.pause().await;
        }
        drop(client);
        writer
    });
    let response = Response {
        status,
        headers,
        ..response
    };
    responder.answer(response.with_length(length));
    let _ = client_has_left.await;
}

async fn copy_stream(mut body: Incoming, writer: StreamWriter) {
    while let Some(frame) = body.frame().await {
        let Ok(frame) = frame else {
            return writer.break_off();
        };
        if frame
            .into_data()
            .is_ok_and(|data| writer.send(data).is_err())
        {
            return;
        }
        while writer.queued() > MAX_QUEUED_BYTES {
            sleep(QUEUE_POLL_INTERVAL).await;
        }
    }
}
