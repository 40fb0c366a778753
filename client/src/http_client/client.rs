//! The client on which commands and daemons make their requests.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{Method, Request, Response};
use hyper::body::{Body, Incoming};
use runtime::Node;

use super::fetch::{self, FetchError};
use super::{Authorization, Endpoint};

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
        let (request, size) = (self.authorize(request), self.max_response_bytes);
        fetch::fetch(&self.node, endpoint, request, self.timeout, size).await
    }

    /// Sends a request whose response is a stream, and returns when the head of that has arrived.
    pub(crate) async fn open(
        &self,
        endpoint: &Endpoint,
        request: Request<Bytes>,
    ) -> Result<Response<Incoming>, FetchError> {
        fetch::open(&self.node, endpoint, self.authorize(request), self.timeout).await
    }

    /// Sends a request whose body is still growing. It has no time limit.
    pub(crate) async fn upload(
        &self,
        endpoint: &Endpoint,
        request: Request<impl Body<Data = Bytes, Error = Infallible> + 'static>,
    ) -> Result<Response<Incoming>, FetchError> {
        fetch::send(&self.node, endpoint, self.authorize(request)).await
    }

    fn authorize<B>(&self, mut request: Request<B>) -> Request<B> {
        if let Some(authorization) = &self.authorization {
            let value = authorization.header().clone();
            request.headers_mut().insert(AUTHORIZATION, value);
        }
        request
    }
}
