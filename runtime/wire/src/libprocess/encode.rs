//! Writing messages.

use std::io::Write as _;
use std::net::SocketAddr;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::sender;
use crate::{Codec, Pid};

const BREAKS_PATH: &AsciiSet = &CONTROLS.add(b' ').add(b'?').add(b'#');
const BREAKS_SEGMENT: &AsciiSet = &BREAKS_PATH.add(b'/').add(b'%');

/// Appends a message to `out`, exactly as libprocess writes it.
///
/// The body is one chunk, and an empty body has no headers. `Content-Type` is written only for
/// codecs other than protobuf, which libprocess assumes. Ids are written raw, parentheses
/// included, except for bytes that would break the request.
pub fn encode(from: &Pid, to: &Pid, name: &str, codec: Codec, body: &[u8], out: &mut Vec<u8>) {
    encode_traced(None, from, to, name, codec, body, out);
}

/// Appends a message to `out`, with the header `traceparent` (W3C Trace Context) if it is given.
/// libprocess ignores that header.
pub fn encode_traced(
    traceparent: Option<&str>,
    from: &Pid,
    to: &Pid,
    name: &str,
    codec: Codec,
    body: &[u8],
    out: &mut Vec<u8>,
) {
    write_target(to, name, out);
    // Some drivers look for `User-Agent` in the second line.
    out.extend_from_slice(b" HTTP/1.1\r\nUser-Agent: libprocess/");
    let start = out.len();
    write_sender(from, out);
    let sender = start..out.len();
    out.extend_from_slice(b"\r\nLibprocess-From: ");
    out.extend_from_within(sender);
    out.extend_from_slice(b"\r\nConnection: Keep-Alive\r\nHost: ");
    write_address(to.address, out);
    out.extend_from_slice(b"\r\n");
    write_options(traceparent, codec, out);
    if body.is_empty() {
        out.extend_from_slice(b"\r\n");
    } else {
        // Writing to a vector does not fail.
        let _ = write!(
            out,
            "Transfer-Encoding: chunked\r\n\r\n{:x}\r\n",
            body.len()
        );
        out.extend_from_slice(body);
        out.extend_from_slice(b"\r\n0\r\n\r\n");
    }
}

/// Like [`encode_traced`], without the headers that only libprocess needs. For connections that serve both ways.
pub fn encode_short(
    traceparent: Option<&str>,
    from: &Pid,
    to: &Pid,
    name: &str,
    codec: Codec,
    body: &[u8],
    out: &mut Vec<u8>,
) {
    write_target(to, name, out);
    out.extend_from_slice(b" HTTP/1.1\r\nLibprocess-From: ");
    write_sender(from, out);
    out.extend_from_slice(b"\r\n");
    write_options(traceparent, codec, out);
    let mut length = itoa::Buffer::new();
    write_header("Content-Length", length.format(body.len()), out);
    out.extend_from_slice(b"\r\n");
    out.extend_from_slice(body);
}

fn write_target(to: &Pid, name: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(b"POST /");
    if !to.id.as_str().is_empty() {
        write_escaped(to.id.as_str(), BREAKS_SEGMENT, out);
        out.push(b'/');
    }
    write_escaped(name, BREAKS_PATH, out);
}

fn write_options(traceparent: Option<&str>, codec: Codec, out: &mut Vec<u8>) {
    if codec != Codec::Protobuf {
        write_header("Content-Type", codec.content_type(), out);
    }
    if let Some(traceparent) = traceparent {
        write_header("traceparent", traceparent, out);
    }
}

fn write_header(name: &str, value: &str, out: &mut Vec<u8>) {
    for part in [name, ": ", value, "\r\n"] {
        out.extend_from_slice(part.as_bytes());
    }
}

pub(super) fn write_sender(from: &Pid, out: &mut Vec<u8>) {
    sender::write_id(&from.id, out);
    out.push(b'@');
    write_address(from.address, out);
}

/// Writes an address as `Display` does. That would take half of the time for a whole message.
fn write_address(address: SocketAddr, out: &mut Vec<u8>) {
    let SocketAddr::V4(address) = address else {
        return out.extend_from_slice(address.to_string().as_bytes());
    };
    let mut digits = itoa::Buffer::new();
    for (octet, separator) in address.ip().octets().into_iter().zip(*b"...:") {
        out.extend_from_slice(digits.format(octet).as_bytes());
        out.push(separator);
    }
    out.extend_from_slice(digits.format(address.port()).as_bytes());
}

fn write_escaped(text: &str, escaped: &'static AsciiSet, out: &mut Vec<u8>) {
    utf8_percent_encode(text, escaped).for_each(|part| out.extend_from_slice(part.as_bytes()));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(traceparent: Option<&str>, to: &str, codec: Codec, body: &[u8]) -> String {
        let from: Pid = "slave(1)@10.0.0.9:5051".parse().unwrap();
        let (to, name) = (to.parse().unwrap(), "mesos.internal.X");
        let mut out = Vec::new();
        encode_traced(traceparent, &from, &to, name, codec, body, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_body_is_one_chunk() {
        let body = b"0123456789abcdef";
        assert_eq!(
            text(None, "master@10.0.0.1:5050", Codec::Protobuf, body),
            "POST /master/mesos.internal.X HTTP/1.1\r\n\
             User-Agent: libprocess/slave(1)@10.0.0.9:5051\r\n\
             Libprocess-From: slave(1)@10.0.0.9:5051\r\n\
             Connection: Keep-Alive\r\n\
             Host: 10.0.0.1:5050\r\n\
             Transfer-Encoding: chunked\r\n\r\n\
             10\r\n0123456789abcdef\r\n0\r\n\r\n"
        );
    }

    #[test]
    fn an_empty_body_has_no_headers_and_an_empty_id_no_segment() {
        let traceparent = Some("00-ab-01");
        assert_eq!(
            text(traceparent, "@10.0.0.1:5050", Codec::MessagePack, b""),
            "POST /mesos.internal.X HTTP/1.1\r\n\
             User-Agent: libprocess/slave(1)@10.0.0.9:5051\r\n\
             Libprocess-From: slave(1)@10.0.0.9:5051\r\n\
             Connection: Keep-Alive\r\n\
             Host: 10.0.0.1:5050\r\n\
             Content-Type: application/x-msgpack\r\n\
             traceparent: 00-ab-01\r\n\r\n"
        );
    }

    #[test]
    fn ids_cannot_break_the_request() {
        let to = "a/b?c%d(1)\r\né@10.0.0.1:5050";
        let request = text(None, to, Codec::Protobuf, b"");
        let line = "POST /a%2Fb%3Fc%25d(1)%0D%0A%C3%A9/mesos.internal.X HTTP/1.1\r\n";
        assert!(request.starts_with(line), "{request}");
    }
}
