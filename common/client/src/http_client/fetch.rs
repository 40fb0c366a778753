//! Single requests, each over a connection of its own. A [`Client`] adds its credentials and limits to them.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, HOST};
use http::{HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use runtime::Node;
use runtime::units::DurationText;
use thiserror::Error;

use super::connection::{cause, connect};
use super::{Authorization, Endpoint};
use crate::gateway;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
const DEFAULT_MAX_RESPONSE_BYTES: usize = 256 << 20;

/// An HTTP client with credentials and limits. It uses the sockets and the TLS settings of its node, so it works in a
/// simulation too.
#[derive(Debug, Clone)]
pub struct Client {
    node: Node,
    authorization: Option<Authorization>,
    timeout: Duration,
    max_response_bytes: usize,
}

impl Client {
    /// Creates a client that waits 30 seconds for a response, and reads at most 256 MB of it.
    pub const fn new(node: Node, authorization: Option<Authorization>) -> Self {
        Self {
            node,
            authorization,
            timeout: DEFAULT_TIMEOUT,
            max_response_bytes: DEFAULT_MAX_RESPONSE_BYTES,
        }
    }

    /// Sets the maximum time for a response.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets the maximum size of a response.
    #[must_use]
    pub fn with_max_response_bytes(self, max_response_bytes: usize) -> Self {
        Self {
            max_response_bytes,
            ..self
        }
    }

    /// Sends a request without headers of its own, and returns the whole response.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::send`].
    pub async fn request(
        &self,
        method: Method,
        endpoint: &Endpoint,
        body: Bytes,
    ) -> Result<Response<Bytes>, FetchError> {
        let mut request = Request::new(body);
        *request.method_mut() = method;
        self.send(endpoint, request).await
    }

    /// Sends a request to the endpoint's path, and returns the whole response.
    ///
    /// # Errors
    ///
    /// If there is no response in time, or it is too large.
    pub async fn send(
        &self,
        endpoint: &Endpoint,
        request: Request<Bytes>,
    ) -> Result<Response<Bytes>, FetchError> {
        let (request, size) = (self.authorize(endpoint, request), self.max_response_bytes);
        fetch(&self.node, endpoint, request, self.timeout, size).await
    }

    /// Sends a request whose response is a stream, and returns when the head of that has arrived.
    pub(crate) async fn open(
        &self,
        endpoint: &Endpoint,
        request: Request<Bytes>,
    ) -> Result<Response<Incoming>, FetchError> {
        open(
            &self.node,
            endpoint,
            self.authorize(endpoint, request),
            self.timeout,
        )
        .await
    }

    /// Sends a request whose body is still growing. It has no time limit.
    pub(crate) async fn upload(
        &self,
        endpoint: &Endpoint,
        request: Request<impl Body<Data = Bytes, Error = Infallible> + 'static>,
    ) -> Result<Response<Incoming>, FetchError> {
        send(&self.node, endpoint, self.authorize(endpoint, request)).await
    }

    fn authorize<B>(&self, endpoint: &Endpoint, mut request: Request<B>) -> Request<B> {
        let authorization = self.authorization.as_ref();
        if let Some(value) = authorization.and_then(|it| it.header_for(endpoint.host())) {
            request.headers_mut().insert(AUTHORIZATION, value);
        }
        request
    }
}

/// The reason why there is no response to a request.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FetchError {
    /// No connection can be made.
    #[error("{0}")]
    Unreachable(String),
    /// The request is invalid, or the connection broke.
    #[error("{0}")]
    Failed(String),
    /// The server took too long.
    #[error("{authority} did not answer within {}", DurationText(*.limit))]
    TimedOut {
        /// The server's `host:port`.
        authority: String,
        /// The time limit.
        limit: Duration,
    },
    /// The response is too large.
    #[error("the answer of {authority} is larger than {limit} bytes")]
    TooLarge {
        /// The server's `host:port`.
        authority: String,
        /// The maximum size in bytes.
        limit: usize,
    },
}

/// Sends a request to a server, and returns the response when its head has arrived. The request's
/// URI is ignored in favour of the endpoint's path.
///
/// # Errors
///
/// If there is no response within `limit`.
pub async fn open(
    node: &Node,
    endpoint: &Endpoint,
    request: Request<Bytes>,
    limit: Duration,
) -> Result<Response<Incoming>, FetchError> {
    let exchange = send(node, endpoint, request.map(Full::new));
    let exchange = tokio::time::timeout(limit, exchange).await;
    exchange.map_err(|_| FetchError::TimedOut {
        authority: endpoint.authority(),
        limit,
    })?
}

/// Does the same as [`open`] without a time limit, also for bodies that are still growing.
///
/// # Errors
///
/// If there is no response.
pub async fn send<B>(
    node: &Node,
    endpoint: &Endpoint,
    mut request: Request<B>,
) -> Result<Response<Incoming>, FetchError>
where
    B: Body<Data = Bytes, Error = Infallible> + 'static,
{
    if !endpoint.is_direct() {
        gateway::authorize(request.headers_mut());
    }
    let endpoint = &*gateway::route(endpoint);
    let failed = |error: String| FetchError::Failed(error);
    let host = HeaderValue::try_from(endpoint.authority());
    let host = host.map_err(|error| failed(format!("invalid host: {error}")))?;
    request.headers_mut().insert(HOST, host);
    let path = endpoint.path().parse();
    *request.uri_mut() = path.map_err(|error| failed(format!("invalid path: {error}")))?;
    let connected = connect(node, endpoint).await;
    let mut connection = connected.map_err(|error| FetchError::Unreachable(error.to_string()))?;
    let sent = connection.send_request(request).await;
    sent.map_err(|error| {
        failed(format!(
            "the connection to {endpoint} broke: {}",
            cause(&error)
        ))
    })
    .and_then(gateway::check)
}

/// Sends a request to a server, and returns the whole response.
///
/// # Errors
///
/// If there is no response within `limit`, or its body has more than `max_bytes`.
pub async fn fetch(
    node: &Node,
    endpoint: &Endpoint,
    request: Request<Bytes>,
    limit: Duration,
    max_bytes: usize,
) -> Result<Response<Bytes>, FetchError> {
    let whole = async {
        let (head, body) = open(node, endpoint, request, limit).await?.into_parts();
        match Limited::new(body, max_bytes).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(error) if error.is::<LengthLimitError>() => Err(FetchError::TooLarge {
                authority: endpoint.authority(),
                limit: max_bytes,
            }),
            Err(error) => Err(FetchError::Failed(format!(
                "the connection to {endpoint} broke: {error}"
            ))),
        }
    };
    let whole = tokio::time::timeout(limit, whole).await;
    whole.map_err(|_| FetchError::TimedOut {
        authority: endpoint.authority(),
        limit,
    })?
}
