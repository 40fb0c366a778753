//! HTTP responses.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::remote::bodies::Held;
use bytes::Bytes;
use serde::Serialize;
use tokio::sync::oneshot;

use crate::http::chunks::{BodyWriter, Chunks};
use crate::http::stream::{StreamHead, StreamReader, StreamWriter, Streams};

/// The body of a response.
#[derive(Debug)]
pub enum Body {
    /// The whole body.
    Full(Bytes),
    /// Chunks that are written while the client reads.
    Chunks(Chunks),
    /// Chunks of a known total length. If fewer bytes come, the connection breaks, so that the client
    /// notices.
    Sized {
        /// The chunks.
        chunks: Chunks,
        /// Number of bytes.
        length: u64,
    },
    /// Records as they come. Each becomes one HTTP chunk.
    Stream(StreamReader),
    /// The next `length` bytes of an open file.
    File {
        /// The file.
        file: std::fs::File,
        /// Number of bytes.
        length: u64,
    },
}

/// An HTTP response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, without those that the server adds (`Date`, `Content-Length` …).
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub body: Body,
}

impl Response {
    /// Creates a response without a body.
    pub fn empty(status: u16) -> Self {
        Self {
            status,
            headers: Vec::new(),
            body: Body::Full(Bytes::new()),
        }
    }

    /// Creates a response in plain text, as errors of Apache Mesos are.
    pub fn text(status: u16, text: impl Into<String>) -> Self {
        Self::of(
            status,
            "text/plain; charset=utf-8",
            text.into().into_bytes(),
        )
    }

    /// Creates a web page.
    pub fn html(text: impl Into<String>) -> Self {
        Self::of(200, "text/html; charset=utf-8", text.into().into_bytes())
    }

    /// Creates a response of encoded JSON.
    pub fn json_bytes(body: impl Into<Bytes>) -> Self {
        Self::of(200, "application/json", body)
    }

    /// Creates a response with a value as JSON.
    pub fn json(value: &impl Serialize) -> Self {
        match serde_json::to_vec(value) {
            Ok(body) => Self::json_bytes(body),
            Err(error) => Self::text(500, format!("Failed to write the response: {error}")),
        }
    }

    /// Creates a response with a body of any media type.
    pub fn of(status: u16, content_type: &str, body: impl Into<Bytes>) -> Self {
        Self {
            status,
            headers: vec![("Content-Type", content_type.to_owned())],
            body: Body::Full(body.into()),
        }
    }

    /// Creates a response with a large body, which `write` writes while the client reads it.
    /// `write` returns the writer when it has finished.
    pub fn chunked<W>(content_type: &str, write: impl FnOnce(BodyWriter) -> W) -> Self
    where
        W: Future<Output = BodyWriter> + Send + 'static,
    {
        Self {
            body: Body::Chunks(Chunks::new(write)),
            ..Self::of(200, content_type, Bytes::new())
        }
    }

    /// Declares the length of a body that was created with [`Response::chunked`].
    #[must_use]
    pub fn with_length(mut self, length: u64) -> Self {
        if let Body::Chunks(chunks) = self.body {
            self.body = Body::Sized { chunks, length };
        }
        self
    }

    /// Creates a 404, in the words of Apache Mesos.
    pub fn not_found() -> Self {
        Self::text(404, "404 Not Found.")
    }

    /// Creates a 405 that lists the allowed methods, in the words of Apache Mesos.
    pub fn method_not_allowed(allowed: &[&str], received: &str) -> Self {
        let list = allowed
            .iter()
            .map(|name| format!("'{name}'"))
            .collect::<Vec<_>>()
            .join(", ");
        Self::text(
            405,
            format!(
                "405 Method Not Allowed. Expecting one of {{ {list} }}, but received '{received}'."
            ),
        )
        .with("Allow", allowed.join(", "))
    }

    /// Collects a body that is made of chunks.
    pub(super) async fn collect(&mut self) {
        if let Body::Chunks(chunks) = &mut self.body {
            let mut whole = Vec::new();
            while let Some(chunk) = chunks.next().await {
                whole.extend_from_slice(&chunk);
            }
            self.body = Body::Full(whole.into());
        }
    }

    /// Returns whether the body is JSON.
    pub(super) fn is_json(&self) -> bool {
        self.headers.iter().any(is_json)
    }

    /// Wraps JSON in a call of `callback` (JSONP). Other responses stay as they are.
    pub(super) fn into_script(mut self, callback: &str) -> Self {
        let content_type = self.headers.iter_mut().find(|header| is_json(header));
        let (Body::Full(body), Some((_, content_type))) = (&self.body, content_type) else {
            return self;
        };
        let is_name = |c: char| c.is_ascii_alphanumeric() || "_.$[]".contains(c);
        if callback.is_empty() || !callback.chars().all(is_name) {
            return Self::text(400, "'jsonp' is not a name.");
        }
        "text/javascript".clone_into(content_type);
        let script = [callback.as_bytes(), b"(", body, b")"].concat();
        self.body = Body::Full(script.into());
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }
}

fn is_json((name, value): &(&str, String)) -> bool {
    *name == "Content-Type" && value == "application/json"
}

/// Responds to a request. If it is dropped before, because its actor ended for example, the client
/// gets a 503.
#[derive(Debug)]
pub struct Responder {
    answer: oneshot::Sender<Response>,
    client: Option<SocketAddr>,
    streams: Arc<Streams>,
    held: Held,
}

impl Responder {
    /// Returns whether the client has closed its connection.
    pub(super) fn is_abandoned(&self) -> bool {
        self.answer.is_closed()
    }

    pub(crate) fn new(
        client: Option<SocketAddr>,
        streams: &Arc<Streams>,
        held: Held,
    ) -> (Self, oneshot::Receiver<Response>) {
        let (answer, answered) = oneshot::channel();
        let streams = Arc::clone(streams);
        let responder = Self {
            answer,
            client,
            streams,
            held,
        };
        (responder, answered)
    }

    /// Returns the address of the client, or `None` if it uses a domain socket.
    pub fn peer(&self) -> Option<SocketAddr> {
        self.client
    }

    /// Counts the memory that a decoded request takes as part of
    /// [`Limits::bodies`](crate::Limits::bodies), until the request is answered. Returns false if
    /// that is too much.
    pub fn hold(&mut self, bytes: usize) -> bool {
        self.held.set(bytes)
    }

    /// Sends the response. It is dropped if the client has gone.
    pub fn answer(self, response: Response) {
        let _ = self.answer.send(response);
    }

    /// Responds with a stream of records. `closed` is called if the client leaves before the stream is finished.
    pub fn stream(self, head: StreamHead, closed: Box<dyn FnOnce() + Send>) -> StreamWriter {
        let (writer, reader) = StreamWriter::new(self.streams, self.client, closed);
        let StreamHead { status, headers } = head;
        // If the client has gone, dropping the reader tells the writer.
        let _ = self.answer.send(Response {
            status,
            headers,
            body: Body::Stream(reader),
        });
        writer
    }
}
