//! The HTTP request of a health or readiness check, for executors and the scheduler.
//!
//! The caller connects, limits the time, and judges the response. An executor reads it to its end and follows
//! redirects, like Apache Mesos. The scheduler looks only at the first status, like Marathon.

mod response;

use std::io;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

pub use response::{Outcome, Response};

/// A `GET` request.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The host's name or address for TLS, or `None` for plain HTTP. Any certificate is accepted.
    pub tls_host: Option<&'a str>,
    /// The value of the header `Host`.
    pub authority: &'a str,
    /// The path with its query.
    pub target: &'a str,
    /// The names and values of further headers.
    pub headers: &'a [(&'a str, &'a str)],
}

/// A connection, which may be encrypted.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Sends a request on a new connection, and returns when the first line of the response has arrived.
///
/// # Errors
///
/// If the connection breaks, or the response is not HTTP.
pub async fn get(
    socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    request: Request<'_>,
) -> io::Result<Response> {
    let mut stream: Box<dyn Stream> = Box::new(socket);
    if let Some(host) = request.tls_host {
        // Boxed, so that plain probes need no memory for a handshake.
        stream = Box::new(Box::pin(runtime::tls::connect_unverified(stream, host)).await?);
    }
    let (target, host) = (request.target, request.authority);
    let mut head = format!("GET {target} HTTP/1.1\r\nHost: {host}\r\n");
    for (name, value) in request.headers {
        head += &format!("{name}: {value}\r\n");
    }
    head += "\r\n";
    stream.write_all(head.as_bytes()).await?;
    stream.flush().await?;
    Response::begin(stream).await
}
