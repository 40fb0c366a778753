//! A simple blocking HTTP/1.1 client, so that tests don't depend on the code under test.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

use crate::process::EVENT_TIMEOUT;

/// An HTTP response.
#[derive(Debug)]
pub struct Answer {
    /// Status code.
    pub status: u16,
    /// Headers with names in lower case.
    pub headers: Vec<(String, String)>,
    /// Complete body.
    pub body: Vec<u8>,
}

impl Answer {
    /// Returns the value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Parses the body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|error| panic!("{error}: {} {}", self.status, self.text()))
    }
}

/// A client connection.
pub struct Connection {
    socket: TcpStream,
    buffer: Vec<u8>,
}

/// Framing of a response body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Framing {
    Length(usize),
    Chunked,
    UntilClose,
}

impl Connection {
    /// Connects to a server.
    pub fn open(address: SocketAddr) -> Self {
        Self::over(TcpStream::connect(address).unwrap())
    }

    /// Uses a connected socket.
    pub fn over(socket: TcpStream) -> Self {
        socket.set_read_timeout(Some(EVENT_TIMEOUT)).unwrap();
        socket.set_nodelay(true).unwrap();
        Self {
            socket,
            buffer: Vec::new(),
        }
    }

    /// Sends bytes, ignoring errors because the server may close the connection early.
    pub fn try_send(&mut self, bytes: &[u8]) {
        let _ = self.socket.write_all(bytes);
    }

    /// Returns whether data arrives or the connection ends within `time`.
    pub fn has_answer_within(&mut self, time: Duration) -> bool {
        self.socket.set_read_timeout(Some(time)).unwrap();
        let mut part = [0; 4096];
        let read = self.socket.read(&mut part);
        self.socket.set_read_timeout(Some(EVENT_TIMEOUT)).unwrap();
        let count = read.as_ref().copied().unwrap_or_default();
        self.buffer.extend_from_slice(&part[..count]);
        read.is_ok()
    }

    /// Sends raw bytes.
    pub fn send(&mut self, bytes: &[u8]) {
        self.socket.write_all(bytes).unwrap();
    }

    /// Sends a request with additional headers and a `Content-Length`.
    pub fn request(&mut self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) {
        let mut head = format!("{method} {path} HTTP/1.1\r\nHost: test\r\n");
        for (name, value) in headers {
            head.push_str(&format!("{name}: {value}\r\n"));
        }
        head.push_str(&format!("Content-Length: {}\r\n\r\n", body.len()));
        let mut bytes = head.into_bytes();
        bytes.extend_from_slice(body);
        self.send(&bytes);
    }

    /// Reads until the server closes the connection.
    pub fn read_to_end(mut self) -> Vec<u8> {
        let mut all = std::mem::take(&mut self.buffer);
        let _ = self.socket.read_to_end(&mut all);
        all
    }

    /// Reads the next response. `is_head` must be set for responses to HEAD requests, which have no
    /// body.
    pub fn answer(&mut self, is_head: bool) -> Answer {
        let (status, headers, framing) = self.head();
        let body = match framing {
            _ if is_head || status == 204 => Vec::new(),
            Framing::Length(length) => self.take(length),
            Framing::Chunked => {
                let mut body = Vec::new();
                while let Some(chunk) = self.chunk() {
                    body.extend_from_slice(&chunk);
                }
                body
            }
            Framing::UntilClose => {
                let mut body = std::mem::take(&mut self.buffer);
                self.socket.read_to_end(&mut body).unwrap();
                body
            }
        };
        Answer {
            status,
            headers,
            body,
        }
    }

    /// Reads the head of a response with a streamed body. Use [`Connection::chunk`] to read the
    /// body.
    pub fn stream_head(&mut self) -> Answer {
        let (status, headers, framing) = self.head();
        let body = match framing {
            Framing::Length(length) => self.take(length),
            _ => Vec::new(),
        };
        Answer {
            status,
            headers,
            body,
        }
    }

    fn head(&mut self) -> (u16, Vec<(String, String)>, Framing) {
        loop {
            let mut headers = [httparse::EMPTY_HEADER; 64];
            let mut response = httparse::Response::new(&mut headers);
            if let httparse::Status::Complete(length) = response.parse(&self.buffer).unwrap() {
                let headers: Vec<_> = response
                    .headers
                    .iter()
                    .map(|header| {
                        let value = String::from_utf8_lossy(header.value).into_owned();
                        (header.name.to_lowercase(), value)
                    })
                    .collect();
                let status = response.code.unwrap();
                let find = |name: &str| headers.iter().find(|(key, _)| key == name);
                let framing = if find("transfer-encoding").is_some() {
                    Framing::Chunked
                } else {
                    find("content-length").map_or(Framing::UntilClose, |(_, value)| {
                        Framing::Length(value.parse().unwrap())
                    })
                };
                self.buffer.drain(..length);
                return (status, headers, framing);
            }
            self.fill();
        }
    }

    fn fill(&mut self) {
        let mut part = [0; 16 << 10];
        let count = loop {
            match self.socket.read(&mut part) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                count => break count.unwrap(),
            }
        };
        assert_ne!(
            count,
            0,
            "the connection ended early: {:?}",
            String::from_utf8_lossy(&self.buffer)
        );
        self.buffer.extend_from_slice(&part[..count]);
    }

    fn take(&mut self, length: usize) -> Vec<u8> {
        while self.buffer.len() < length {
            self.fill();
        }
        self.buffer.drain(..length).collect()
    }

    /// Reads the next chunk, or returns `None` at the end of the body.
    pub fn chunk(&mut self) -> Option<Vec<u8>> {
        let line = loop {
            if let Some(end) = self.buffer.windows(2).position(|pair| pair == b"\r\n") {
                break self.take(end + 2);
            }
            self.fill();
        };
        let size = std::str::from_utf8(&line).unwrap().trim();
        let size = usize::from_str_radix(size, 16).unwrap();
        let mut chunk = self.take(size + 2);
        chunk.truncate(size);
        (size > 0).then_some(chunk)
    }
}

/// Sends a GET request on a new connection.
pub fn get(address: SocketAddr, path: &str) -> Answer {
    call(address, "GET", path, &[], b"")
}

/// Sends a request on a new connection.
pub fn call(
    address: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> Answer {
    let mut connection = Connection::open(address);
    connection.request(method, path, headers, body);
    connection.answer(method == "HEAD")
}

/// Sends a POST request with JSON on a new connection.
pub fn post(address: SocketAddr, path: &str, body: &Value) -> Answer {
    let headers = [
        ("Content-Type", "application/json"),
        ("Accept", "application/json"),
    ];
    call(address, "POST", path, &headers, body.to_string().as_bytes())
}
