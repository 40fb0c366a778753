//! Fuzzes the detection of HTTP request boundaries.

use runtime_core::http::{Boundary, HttpError, Limits};

use crate::pieces;

const LIMITS: Limits = Limits {
    head_bytes: 1 << 10,
    headers: 16,
    body_bytes: 4 << 10,
};

/// Returns the ends of all requests in a stream, and the error that stopped reading.
fn ends<'d>(parts: impl Iterator<Item = &'d [u8]>) -> (Vec<usize>, Option<HttpError>) {
    let mut boundary = Boundary::new(LIMITS);
    let mut ends = Vec::new();
    let mut at = 0;
    for part in parts {
        let mut rest = part;
        while !rest.is_empty() {
            let taken = match boundary.advance(rest) {
                Ok(taken) => taken,
                Err(error) => return (ends, Some(error)),
            };
            at += taken;
            rest = rest.get(taken..).expect("no more than there is");
            if boundary.is_complete() {
                ends.push(at);
                boundary.next_request();
                assert!(boundary.is_idle());
            } else {
                assert!(
                    rest.is_empty(),
                    "bytes are withheld from an unfinished request"
                );
            }
        }
    }
    (ends, None)
}

/// Asserts that the result doesn't depend on how the stream is split.
pub(crate) fn run(data: &[u8]) {
    let (seed, data) = pieces::seed(data);
    let whole = ends(std::iter::once(data));
    assert_eq!(whole, ends(pieces::cut(seed, data)), "splits matter");
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    pieces::with_cuts(&[
        b"GET /a?b=c HTTP/1.1\r\nHost: a\r\n\r\nPOST /b HTTP/1.0\r\nContent-Length: 2\r\n\r\nxyGET",
        b"\r\nPUT / HTTP/1.1\nTransfer-Encoding: chunked\nExpect: 100-continue\n\n1\r\na\r\n0\r\n\r\n",
        b"POST / HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
        b"CONNECT a:1 HTTP/1.1\r\nConnection: close, keep-alive\r\n\r\n",
    ])
}
