//! HTTP/1 request framing: finds the end of a request's head and body in a stream of bytes.
//!
//! It is strict where two readers could disagree about a request's end, since the bytes may go on to
//! another reader. It refuses two lengths, a length beside chunks, unknown transfer codings, and bare
//! line feeds in chunk framing.

mod body;
mod boundary;
mod head;

use thiserror::Error;

pub use body::Framing;
pub(crate) use body::{BodyDecoder, Step};
pub use boundary::Boundary;
pub use head::{Head, HeadScan, MAX_HEADERS};

/// The limits of one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum size of a head, with its blank line.
    pub head_bytes: usize,
    /// Maximum number of headers, up to [`MAX_HEADERS`].
    pub headers: usize,
    /// Maximum size of a body, without chunk framing.
    pub body_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            head_bytes: 64 << 10,
            headers: MAX_HEADERS,
            body_bytes: 64 << 20,
        }
    }
}

/// The reason why a connection can't be read further. Respond with [`HttpError::status`] and close
/// it, since the next request's beginning is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum HttpError {
    /// The head is not that of an HTTP/1 request.
    #[error("the request head is malformed: {0}")]
    BadHead(httparse::Error),
    /// The client begins to encrypt, which is only possible where it is enabled.
    #[error("connections can't be encrypted here: use http")]
    Encrypted,
    /// `CONNECT` asks for a tunnel, which has no end.
    #[error("CONNECT is not supported")]
    Tunnel,
    /// The head is over the limit.
    #[error("the request head is over {0} bytes")]
    HeadTooLong(usize),
    /// There are more header lines than the limit.
    #[error("the request has more than {0} headers")]
    TooManyHeaders(usize),
    /// `Content-Length` is not one decimal number.
    #[error("Content-Length must be one decimal number")]
    BadLength,
    /// `Content-Length` is given twice.
    #[error("Content-Length is given more than once")]
    RepeatedLength,
    /// Both `Content-Length` and `Transfer-Encoding` are given.
    #[error("Content-Length and Transfer-Encoding exclude each other")]
    LengthAndCoding,
    /// The transfer coding is something else than `chunked`, or comes with HTTP/1.0.
    #[error("the only Transfer-Encoding supported is 'chunked', with HTTP/1.1")]
    UnknownCoding,
    /// The chunk framing is broken; the text says where.
    #[error("malformed chunk: {0}")]
    BadChunk(&'static str),
    /// The body is over the limit.
    #[error("the request body is over {0} bytes")]
    BodyTooLong(u64),
    /// The trailers after the last chunk are over their limit.
    #[error("the request trailers are over {0} bytes")]
    TrailersTooLong(usize),
}

impl HttpError {
    /// Returns the status code to respond with: 400, 413 or 431.
    pub fn status(&self) -> u16 {
        match self {
            Self::BodyTooLong(_) => 413,
            Self::HeadTooLong(_) | Self::TooManyHeaders(_) | Self::TrailersTooLong(_) => 431,
            _ => 400,
        }
    }
}
