//! A client of an agent's operator API, for commands in running containers.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::{Body, Frame, Incoming};
use messages::binary;
use messages::table::Described;
use messages::v1::agent::{Call, ProcessIo, Response};
use runtime::recordio::{self, Decoder};
use runtime::{Node, World};
use thiserror::Error;
use tokio::sync::mpsc;

use crate::http_client::fetch::FetchError;
use crate::http_client::{Authorization, Client, Endpoint, EndpointError, MAX_RECORD_BYTES};

const PROTOBUF: HeaderValue = HeaderValue::from_static("application/x-protobuf");
const RECORDIO: HeaderValue = HeaderValue::from_static("application/recordio");
const MESSAGE_ACCEPT: &str = "message-accept";
const MESSAGE_CONTENT_TYPE: &str = "message-content-type";
const PATH: &str = "/slave(1)/api/v1";

/// Maximum size of a response in bytes.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
/// Number of pieces of input that can wait.
const MAX_WAITING: usize = 16;

/// The reason why an agent did not do what a call asks for.
#[derive(Debug, Error)]
pub enum AgentError {
    /// The agent's address is invalid.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// There is no response.
    #[error("the agent can't be reached: {0}")]
    Unreachable(#[from] FetchError),
    /// The agent refuses the call.
    #[error("{text}")]
    Refused {
        /// The status code.
        status: StatusCode,
        /// The agent's words.
        text: String,
    },
    /// The response can't be read.
    #[error("can't read the agent's response: {0}")]
    Unreadable(String),
}

/// A client of an agent.
#[derive(Debug, Clone)]
pub struct AgentClient {
    client: Client,
    endpoint: Endpoint,
}

impl AgentClient {
    /// Creates a client for the agent at `host:port`.
    ///
    /// # Errors
    ///
    /// If the address is invalid.
    pub fn new(authority: &str, authorization: Option<Authorization>) -> Result<Self, AgentError> {
        let endpoint = Endpoint::at(authority, PATH)?;
        Ok(Self::at(
            Node::offline(World::Real),
            endpoint,
            authorization,
        ))
    }

    /// Creates a client for an endpoint that takes the same calls, with the settings for encryption of `node`.
    pub const fn at(node: Node, endpoint: Endpoint, authorization: Option<Authorization>) -> Self {
        Self {
            client: Client::new(node, authorization),
            endpoint,
        }
    }

    /// Makes a call, and waits at most `limit` for its response.
    ///
    /// # Errors
    ///
    /// If the agent can't be reached or refuses the call.
    pub async fn call(&self, call: &Call, limit: Duration) -> Result<Response, AgentError> {
        let request = request(binary::encode(call), &PROTOBUF, &PROTOBUF);
        let client = self.client.clone().with_timeout(limit);
        let client = client.with_max_response_bytes(MAX_RESPONSE_BYTES);
        let response = client.send(&self.endpoint, request).await?;
        let (status, body) = (response.status(), response.into_body());
        match status {
            StatusCode::OK if body.is_empty() => Ok(Response::default()),
            StatusCode::OK => binary::decode_bytes(body)
                .map_err(|error| AgentError::Unreadable(error.to_string())),
            status => Err(refused(status, &body)),
        }
    }

    /// Makes a call whose response is the output of a command.
    ///
    /// # Errors
    ///
    /// If the agent can't be reached within `limit`, or refuses the call.
    pub async fn open(&self, call: &Call, limit: Duration) -> Result<Output, AgentError> {
        let mut request = request(binary::encode(call), &PROTOBUF, &RECORDIO);
        request.headers_mut().insert(MESSAGE_ACCEPT, PROTOBUF);
        let client = self.client.clone().with_timeout(limit);
        let response = client.open(&self.endpoint, request).await?;
        let (status, body) = (response.status(), response.into_body());
        if status != StatusCode::OK {
            let text = Limited::new(body, MAX_RECORD_BYTES).collect().await;
            return Err(refused(status, &text.unwrap_or_default().to_bytes()));
        }
        Ok(Output {
            body,
            decoder: Decoder::new(MAX_RECORD_BYTES),
        })
    }

    /// Makes a call that consists of records. It ends when the sender is dropped, and the sender closes when the call fails.
    pub fn upload(&self) -> mpsc::Sender<Call> {
        let (calls, mut waiting) = mpsc::channel::<Call>(MAX_WAITING);
        let (records, body) = mpsc::channel(MAX_WAITING);
        let mut request = request(Upload(body), &RECORDIO, &PROTOBUF);
        let headers = request.headers_mut();
        headers.insert(MESSAGE_CONTENT_TYPE, PROTOBUF);
        let (client, endpoint) = (self.client.clone(), self.endpoint.clone());
        let encode = async move {
            while let Some(call) = waiting.recv().await {
                let record = recordio::encode(&binary::encode(&call));
                if records.send(record.into()).await.is_err() {
                    return;
                }
            }
        };
        let encoding = tokio::task::spawn_local(encode);
        tokio::task::spawn_local(async move {
            let _ = client.upload(&endpoint, request).await;
            encoding.abort();
        });
        calls
    }
}

fn request<B>(body: B, content_type: &HeaderValue, accept: &HeaderValue) -> Request<B> {
    let mut request = Request::new(body);
    *request.method_mut() = Method::POST;
    let headers = request.headers_mut();
    headers.insert(CONTENT_TYPE, content_type.clone());
    headers.insert(ACCEPT, accept.clone());
    request
}

pub(crate) fn refused(status: StatusCode, text: &[u8]) -> AgentError {
    let text = String::from_utf8_lossy(text).trim().to_owned();
    let text = match text.is_empty() {
        true => format!("the agent refuses the call with status {status}"),
        false => text,
    };
    AgentError::Refused { status, text }
}

/// The output of a command.
#[derive(Debug)]
pub struct Output {
    body: Incoming,
    decoder: Decoder,
}

impl Output {
    /// Waits for the next message. Returns `None` at the end.
    ///
    /// # Errors
    ///
    /// If the connection breaks.
    pub async fn next(&mut self) -> Result<Option<ProcessIo>, AgentError> {
        let unreadable = |error: String| AgentError::Unreadable(error);
        loop {
            let record = self.decoder.next_record();
            if let Some(record) = record.map_err(|error| unreadable(error.to_string()))? {
                let message = decode(record);
                return message.map(Some).map_err(unreadable);
            }
            match self.body.frame().await {
                Some(Ok(frame)) => {
                    self.decoder
                        .feed(frame.data_ref().map_or(&[][..], |data| data));
                }
                Some(Err(error)) => return Err(unreadable(error.to_string())),
                None => return Ok(None),
            }
        }
    }
}

fn decode<M: Described>(record: Bytes) -> Result<M, String> {
    binary::decode_bytes(record).map_err(|error| error.to_string())
}

/// A request body that grows.
struct Upload(mpsc::Receiver<Bytes>);

impl Body for Upload {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let next = self.get_mut().0.poll_recv(context);
        next.map(|piece| piece.map(|piece| Ok(Frame::data(piece))))
    }
}
