//! A keep-alive connection that carries one request at a time.

use std::cell::OnceCell;
use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, LOCATION};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use runtime::{Instant, Node};

use super::{Endpoint, SessionConfig, SessionEnd};
use crate::gateway;

/// The name of the header that assigns calls to a subscription.
pub(super) const STREAM_ID: &str = "mesos-stream-id";

/// Age from which an unused connection may have been closed by the server.
const MAX_IDLE_TIME: Duration = Duration::from_secs(5);

/// Maximum size of a response's text in bytes.
const MAX_TEXT_BYTES: usize = 1 << 20;

/// A connection that opens when it is first needed, and again after the server has closed it
/// between two requests.
pub(super) struct Connection<'a> {
    node: &'a Node,
    config: &'a SessionConfig,
    sender: Option<Sender>,
}

struct Sender {
    requests: http1::SendRequest<Full<Bytes>>,
    opened: Instant,
    /// Whether it has carried a request.
    is_used: bool,
}

impl<'a> Connection<'a> {
    pub(super) fn new(node: &'a Node, config: &'a SessionConfig) -> Self {
        Self {
            node,
            config,
            sender: None,
        }
    }

    /// Connects, unless already connected.
    pub(super) async fn open(&mut self) -> Result<(), SessionEnd> {
        self.sender().await.map(|_| ())
    }

    async fn sender(&mut self) -> Result<&mut Sender, SessionEnd> {
        let standing = match self.sender.take() {
            Some(mut sender) => sender.requests.ready().await.is_ok().then_some(sender),
            None => None,
        };
        let sender = match standing {
            Some(sender) => sender,
            None => self.connect().await?,
        };
        Ok(self.sender.insert(sender))
    }

    async fn connect(&self) -> Result<Sender, SessionEnd> {
        Ok(Sender {
            requests: connect(self.node, &gateway::route(&self.config.endpoint)).await?,
            opened: Instant::now(),
            is_used: false,
        })
    }

    /// Posts a body and returns the response when its head has arrived.
    ///
    /// A server may close an idle connection, or respond that the request timed out, just when a
    /// request is sent on it. Or it may ask for encryption. Such a request is sent once more on a new connection.
    pub(super) async fn post(
        &mut self,
        body: Bytes,
        stream_id: &OnceCell<HeaderValue>,
    ) -> Result<Response<Incoming>, SessionEnd> {
        let first = request(self.config, body.clone(), stream_id)?;
        let sender = self.sender().await?;
        let was_used = std::mem::replace(&mut sender.is_used, true);
        let may_be_stale = was_used || sender.opened.elapsed() >= MAX_IDLE_TIME;
        match sender.requests.send_request(first).await {
            Ok(response) if may_be_stale && response.status() == StatusCode::REQUEST_TIMEOUT => {}
            Ok(response)
                if response.status() == StatusCode::UPGRADE_REQUIRED
                    && self.config.encrypts_on_request
                    && self.node.encrypt_on_request() => {}
            Ok(response) => return Ok(response),
            Err(error) if may_be_stale && is_closing(&error) => {}
            Err(error) => return Err(broken(&error)),
        }
        self.sender = None;
        let second = request(self.config, body, stream_id)?;
        let sender = self.sender().await?;
        sender.is_used = true;
        let sent = sender.requests.send_request(second).await;
        sent.map_err(|error| broken(&error))
    }
}

/// Opens a connection to a server.
pub(crate) async fn connect<B>(
    node: &Node,
    endpoint: &Endpoint,
) -> Result<http1::SendRequest<B>, SessionEnd>
where
    B: Body<Data = Bytes, Error = Infallible> + 'static,
{
    let unreachable = |reason: String| SessionEnd::Unreachable {
        authority: endpoint.authority(),
        reason,
    };
    if endpoint.is_https() && !node.is_encrypted() {
        return Err(unreachable(
            "https needs LIBPROCESS_SSL_ENABLED=true in the environment, with LIBPROCESS_SSL_VERIFY_SERVER_CERT=true and \
             LIBPROCESS_SSL_CA_FILE. On a cluster from `mesos init`, use `mesos login` or MESOS_LOGIN instead".to_owned(),
        ));
    }
    let connect = async {
        if let Some(path) = endpoint.domain_socket() {
            match node.world().connect_domain_socket(path).await {
                Ok(socket) => return Ok(socket),
                Err(error) => {
                    tracing::debug!(%error, "using the port instead of the domain socket")
                }
            }
        }
        let (address, name) = match endpoint.address() {
            Some(address) => (address, None),
            None => {
                let (host, port) = (endpoint.host(), endpoint.port());
                (node.world().resolve(host, port).await?, Some(host))
            }
        };
        node.connect(address, name).await
    };
    let socket = match tokio::time::timeout(node.limits().connect_time, connect).await {
        Ok(connected) => connected.map_err(|error| unreachable(error.to_string()))?,
        Err(_) => return Err(unreachable("timed out".to_owned())),
    };
    let (requests, driver) = http1::handshake(TokioIo::new(socket))
        .await
        .map_err(|error| unreachable(error.to_string()))?;
    // The task ends when the sender and the last response are dropped. Errors reach the caller
    // that waits for a response.
    tokio::task::spawn_local(async {
        let _ = driver.await;
    });
    Ok(requests)
}

/// Returns whether a request failed because the server closed the connection before it responded.
fn is_closing(error: &hyper::Error) -> bool {
    let is_reset = || {
        let source = std::error::Error::source(error);
        let cause = source.and_then(|source| source.downcast_ref::<std::io::Error>());
        cause.is_some_and(|cause| {
            use std::io::ErrorKind::{BrokenPipe, ConnectionReset};
            matches!(cause.kind(), BrokenPipe | ConnectionReset)
        })
    };
    error.is_canceled() || error.is_closed() || error.is_incomplete_message() || is_reset()
}

fn request(
    config: &SessionConfig,
    body: Bytes,
    stream_id: &OnceCell<HeaderValue>,
) -> Result<Request<Full<Bytes>>, SessionEnd> {
    let media_type = HeaderValue::from_static(config.content_type.media_type());
    let endpoint = gateway::route(&config.endpoint);
    let mut builder = Request::post(endpoint.path())
        .header(HOST, endpoint.authority())
        .header(CONTENT_TYPE, media_type.clone())
        .header(ACCEPT, media_type);
    if let Some(authorization) = &config.authorization {
        builder = builder.header(AUTHORIZATION, authorization.header());
    }
    if let Some(headers) = builder.headers_mut() {
        gateway::authorize(headers);
    }
    if let Some(stream_id) = stream_id.get() {
        builder = builder.header(STREAM_ID, stream_id);
    }
    builder
        .body(Full::new(body))
        .map_err(|error| SessionEnd::Broken(format!("cannot ask {}: {error}", config.endpoint)))
}

pub(super) fn broken(error: &hyper::Error) -> SessionEnd {
    SessionEnd::Broken(format!("the connection broke: {}", cause(error)))
}

/// Returns the system's error if there is one, which says more.
pub(crate) fn cause(error: &hyper::Error) -> String {
    let source = std::error::Error::source(error);
    source.map_or_else(|| error.to_string(), ToString::to_string)
}

/// Reads the body of a response that is not a stream.
pub(super) async fn text(response: Response<Incoming>) -> Result<String, SessionEnd> {
    match Limited::new(response.into_body(), MAX_TEXT_BYTES)
        .collect()
        .await
    {
        Ok(body) => Ok(String::from_utf8_lossy(&body.to_bytes()).into_owned()),
        Err(error) if error.is::<LengthLimitError>() => Err(SessionEnd::Broken(format!(
            "an answer is longer than {MAX_TEXT_BYTES} bytes"
        ))),
        Err(error) => Err(SessionEnd::Broken(format!("the connection broke: {error}"))),
    }
}

/// Converts the response to a subscription into an error if it is not an event stream.
pub(super) async fn refusal(config: &SessionConfig, response: Response<Incoming>) -> SessionEnd {
    let status = response.status();
    if status == StatusCode::TEMPORARY_REDIRECT {
        let location = response
            .headers()
            .get(LOCATION)
            .and_then(|value| value.to_str().ok());
        return match location.map(|location| config.endpoint.redirected(location)) {
            Some(Ok(endpoint)) => SessionEnd::Redirected(endpoint),
            Some(Err(error)) => SessionEnd::Broken(error.to_string()),
            None => SessionEnd::Broken("a redirect does not say where to".to_owned()),
        };
    }
    match text(response).await {
        Ok(text) => SessionEnd::Refused {
            status: status.as_u16(),
            text,
        },
        Err(ended) => ended,
    }
}
