//! Responses to messages.

use std::io::Write as _;

/// The response to a message that was put into an actor's mailbox.
pub const ACCEPTED: &[u8] = b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n";

/// Appends a response other than [`ACCEPTED`] to `out`, with a line of text as its body. With
/// `close`, it tells the client that the connection ends here.
pub fn write_response(status: u16, text: &str, close: bool, out: &mut Vec<u8>) {
    let reason = match status {
        200 => "OK",
        202 => "Accepted",
        400 => "Bad Request",
        404 => "Not Found",
        408 => "Request Timeout",
        413 => "Payload Too Large",
        415 => "Unsupported Media Type",
        426 => "Upgrade Required",
        431 => "Request Header Fields Too Large",
        500 => "Internal Server Error",
        503 => "Service Unavailable",
        _ => "",
    };
    // Writing to a vector does not fail.
    let _ = write!(out, "HTTP/1.1 {status} {reason}\r\n");
    if status == 426 {
        out.extend_from_slice(b"Upgrade: TLS/1.2\r\n");
    }
    if close {
        out.extend_from_slice(b"Connection: close\r\n");
    }
    if !text.is_empty() {
        out.extend_from_slice(b"Content-Type: text/plain; charset=utf-8\r\n");
    }
    let _ = write!(out, "Content-Length: {}\r\n\r\n{text}", text.len());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_carry_their_text() {
        let mut out = Vec::new();
        write_response(404, "", false, &mut out);
        write_response(400, "no", true, &mut out);
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n\
             HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\
             Content-Type: text/plain; charset=utf-8\r\nContent-Length: 2\r\n\r\nno"
        );
    }
}
