//! Reading request bodies, within limits.

use std::io::{self, Write as _};
use std::pin::pin;

use crate::remote::bodies::Held;
use bytes::{Bytes, BytesMut};
use flate2::write::MultiGzDecoder;
use futures_core::Stream;
use tokio::time::timeout;

use crate::actors::node::Node;
use crate::http::response::Response;

/// Size from which compressed bodies are inflated on a blocking thread.
const INFLATE_BLOCKING_BYTES: usize = 64 << 10;

/// A body that counts as held until its last user drops it.
struct Owned {
    bytes: Bytes,
    _held: Held,
}

impl AsRef<[u8]> for Owned {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Reads the whole body of a request, and inflates it if it is compressed.
///
/// # Errors
///
/// If the body is too large, too slow or malformed: the response to send.
pub(super) async fn read<E: std::fmt::Display>(
    node: &Node,
    payload: impl Stream<Item = Result<Bytes, E>>,
    is_gzip: bool,
) -> Result<Bytes, Response> {
    let read = read_within(node, payload, is_gzip).await;
    read.inspect_err(|response| node.bodies().refused(response.status))
}

async fn read_within<E: std::fmt::Display>(
    node: &Node,
    payload: impl Stream<Item = Result<Bytes, E>>,
    is_gzip: bool,
) -> Result<Bytes, Response> {
    let limits = node.limits();
    let mut held = node.bodies().hold();
    let gather = gather(payload, limits.body, &mut held);
    let Ok(body) = timeout(limits.body_time, gather).await else {
        let seconds = limits.body_time.as_secs_f64();
        let text = format!("The body did not arrive within {seconds} seconds.");
        return Err(Response::text(408, text));
    };
    let mut bytes = body?;
    if is_gzip {
        bytes = inflate(node, bytes, limits.body).await?;
        if !held.set(bytes.len()) {
            return Err(no_room());
        }
    }
    Ok(Bytes::from_owner(Owned { bytes, _held: held }))
}

async fn gather<E: std::fmt::Display>(
    payload: impl Stream<Item = Result<Bytes, E>>,
    limit: usize,
    held: &mut Held,
) -> Result<Bytes, Response> {
    let mut payload = pin!(payload);
    let mut body = BytesMut::new();
    while let Some(piece) = std::future::poll_fn(|cx| payload.as_mut().poll_next(cx)).await {
        let piece = piece
            .map_err(|error| Response::text(400, format!("Failed to read the body: {error}")))?;
        if body.len() + piece.len() > limit {
            return Err(too_large(limit));
        }
        if !held.set(body.len() + piece.len()) {
            return Err(no_room());
        }
        body.extend_from_slice(&piece);
    }
    Ok(body.freeze())
}

fn too_large(limit: usize) -> Response {
    Response::text(413, format!("The body is larger than {limit} bytes."))
}

fn no_room() -> Response {
    Response::text(503, "Too many large requests at once. Try again.")
}

async fn inflate(node: &Node, body: Bytes, limit: usize) -> Result<Bytes, Response> {
    let inflated = if body.len() >= INFLATE_BLOCKING_BYTES && node.world().has_threads() {
        tokio::task::spawn_blocking(move || inflate_within(&body, limit))
            .await
            .map_err(|_| Response::empty(500))?
    } else {
        inflate_within(&body, limit)
    };
    inflated.map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => too_large(limit),
        _ => Response::text(400, format!("Failed to decompress the body: {error}")),
    })
}

/// Inflates at most `limit` bytes.
fn inflate_within(body: &[u8], limit: usize) -> io::Result<Bytes> {
    struct Bounded {
        bytes: Vec<u8>,
        limit: usize,
    }
    impl io::Write for Bounded {
        fn write(&mut self, part: &[u8]) -> io::Result<usize> {
            if self.bytes.len() + part.len() > self.limit {
                return Err(io::ErrorKind::FileTooLarge.into());
            }
            self.bytes.extend_from_slice(part);
            Ok(part.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let bytes = Vec::new();
    let mut decoder = MultiGzDecoder::new(Bounded { bytes, limit });
    decoder.write_all(body)?;
    decoder.try_finish()?;
    Ok(std::mem::take(&mut decoder.get_mut().bytes).into())
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    #[test]
    fn a_bomb_is_found_at_the_limit() {
        let mut bomb = GzEncoder::new(Vec::new(), Compression::best());
        bomb.write_all(&[0; 1 << 20]).unwrap();
        let bomb = bomb.finish().unwrap();
        assert!(bomb.len() < 2 << 10);
        let error = inflate_within(&bomb, (1 << 20) - 1).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
        assert_eq!(inflate_within(&bomb, 1 << 20).unwrap().len(), 1 << 20);
        let error = inflate_within(b"not gzip", 100).unwrap_err();
        assert_ne!(error.kind(), io::ErrorKind::FileTooLarge);
    }
}
