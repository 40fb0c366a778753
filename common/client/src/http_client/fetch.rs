//! Single requests. A [`Client`] adds its credentials and limits to them.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, HOST};
use http::{HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::SendRequest;
use runtime::Node;
use runtime::units::DurationText;
use thiserror::Error;

use super::connection::{cause, connect};
use super::pool::Pool;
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
    /// Without it, each request has a connection of its own.
    pool: Option<Pool>,
}

impl Client {
    /// Creates a client that waits 30 seconds for a response, and reads at most 256 MB of it.
    pub const fn new(node: Node, authorization: Option<Authorization>) -> Self {
        Self {
            node,
            authorization,
            timeout: DEFAULT_TIMEOUT,
            max_response_bytes: DEFAULT_MAX_RESPONSE_BYTES,
            pool: None,
        }
    }

    pub(crate) fn with_pool(self, pool: Option<Pool>) -> Self {
        Self { pool, ..self }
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
        let exchange = self.exchange(endpoint, self.authorize(endpoint, request));
        let response = tokio::time::timeout(self.timeout, exchange).await;
        response.map_err(|_| FetchError::TimedOut {
            authority: endpoint.authority(),
            limit: self.timeout,
        })?
    }

    async fn exchange(
        &self,
        endpoint: &Endpoint,
        mut request: Request<Bytes>,
    ) -> Result<Response<Bytes>, FetchError> {
        let server = address_to(endpoint, &mut request)?;
        let idle = match &self.pool {
            Some(pool) => pool.take(&server.authority()).await,
            None => None,
        };
        let mut sender = match idle {
            Some(sender) => sender,
            None => dial(&self.node, &server).await?,
        };
        let (head, body) = transmit(&mut sender, &server, request.map(Full::new))
            .await?
            .into_parts();
        let body = Limited::new(body, self.max_response_bytes).collect().await;
        let body = body.map_err(|error| {
            if error.is::<LengthLimitError>() {
                FetchError::TooLarge {
                    authority: endpoint.authority(),
                    limit: self.max_response_bytes,
                }
            } else {
                FetchError::Failed(format!("the connection to {endpoint} broke: {error}"))
            }
        })?;
        if let Some(pool) = &self.pool {
            pool.put(server.authority(), sender);
        }
        Ok(Response::from_parts(head, body.to_bytes()))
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
    let server = address_to(endpoint, &mut request)?;
    transmit(&mut dial(node, &server).await?, &server, request).await
}

/// Sets a request's host and path. Returns the server that gets it, which may be a gateway.
fn address_to<B>(endpoint: &Endpoint, request: &mut Request<B>) -> Result<Endpoint, FetchError> {
    if !endpoint.is_direct() {
        gateway::authorize(request.headers_mut());
    }
    let server = gateway::route(endpoint).into_owned();
    let host = HeaderValue::try_from(server.authority());
    let host = host.map_err(|error| FetchError::Failed(format!("invalid host: {error}")))?;
    request.headers_mut().insert(HOST, host);
    let path = server.path().parse();
    *request.uri_mut() =
        path.map_err(|error| FetchError::Failed(format!("invalid path: {error}")))?;
    Ok(server)
}

async fn dial<B>(node: &Node, server: &Endpoint) -> Result<SendRequest<B>, FetchError>
where
    B: Body<Data = Bytes, Error = Infallible> + 'static,
{
    let connected = connect(node, server).await;
    connected.map_err(|error| FetchError::Unreachable(error.to_string()))
}

async fn transmit<B: Body + 'static>(
    sender: &mut SendRequest<B>,
    server: &Endpoint,
    request: Request<B>,
) -> Result<Response<Incoming>, FetchError> {
    let sent = sender.send_request(request).await;
    sent.map_err(|error| {
        FetchError::Failed(format!(
            "the connection to {server} broke: {}",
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
    let client = Client::new(node.clone(), None).with_timeout(limit);
    client
        .with_max_response_bytes(max_bytes)
        .send(endpoint, request)
        .await
}
