//! A blocking HTTP/1.1 connection, for clients and servers.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use crate::closed::{AUTHORIZATION, Closed};

/// Maximum time to wait for a peer.
pub const PEER_TIMEOUT: Duration = Duration::from_secs(60);

/// Size of the buffer for responses.
const BUFFER_BYTES: usize = 256 << 10;
/// Size of the buffer for messages. Each buffer is zeroed, and a master connects anew for each agent that returns.
const ACCEPTED_BUFFER_BYTES: usize = 16 << 10;

/// The other side of connections.
#[derive(Debug, Clone)]
pub struct Peer {
    pub address: SocketAddr,
    /// Set if it belongs to a closed cluster.
    pub closed: Option<Arc<Closed>>,
}

/// A socket, with or without TLS.
pub trait Stream: Read + Write + Send {}

impl<T: Read + Write + Send> Stream for T {}

impl Peer {
    /// Returns the header with the login, if the peer needs one.
    pub fn login(&self) -> &'static str {
        self.closed.as_ref().map_or("", |_| AUTHORIZATION)
    }

    /// Encrypts a new connection to the peer, if that needs it.
    pub fn secure(&self, socket: TcpStream) -> io::Result<Box<dyn Stream>> {
        socket.set_nodelay(true)?;
        Ok(match &self.closed {
            Some(closed) => Box::new(closed.connect(socket)?),
            None => Box::new(socket),
        })
    }
}

impl From<SocketAddr> for Peer {
    fn from(address: SocketAddr) -> Self {
        let closed = None;
        Self { address, closed }
    }
}

/// A connection. Reading from it returns the body that belongs to the last [`Head`].
pub struct Connection {
    socket: BufReader<Socket>,
    /// Number of unread bytes in the body or its current chunk.
    unread: usize,
    is_chunked: bool,
    /// The latest line. Kept to reuse its memory, since the master shares the processors.
    line: String,
}

/// The first line of a request or response, and the only header that is needed.
pub struct Head {
    pub first_line: String,
    pub stream_id: Option<String>,
}

impl Connection {
    /// Connects to a server. Reads fail if no data arrives for `timeout`.
    pub fn open(peer: impl Into<Peer>, timeout: Duration) -> io::Result<Self> {
        let peer = peer.into();
        let address = peer.address;
        let explain = |error| io::Error::other(format!("cannot connect to {address}: {error}"));
        let socket = TcpStream::connect_timeout(&address, timeout).map_err(explain)?;
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))?;
        Ok(Self::new(peer.secure(socket)?, peer, BUFFER_BYTES))
    }

    /// Wraps a connection that a peer has opened. Reads have no timeout.
    pub fn accepted(socket: TcpStream, peer: impl Into<Peer>) -> io::Result<Self> {
        let peer = peer.into();
        socket.set_nodelay(true)?;
        let stream: Box<dyn Stream> = match &peer.closed {
            Some(closed) => Box::new(closed.accept(socket)?),
            None => Box::new(socket),
        };
        Ok(Self::new(stream, peer, ACCEPTED_BUFFER_BYTES))
    }

    fn new(stream: Box<dyn Stream>, peer: Peer, buffer_bytes: usize) -> Self {
        Self {
            socket: BufReader::with_capacity(buffer_bytes, Socket { stream, peer }),
            unread: 0,
            is_chunked: false,
            line: String::new(),
        }
    }

    /// Returns the address of the other side.
    pub fn peer(&self) -> SocketAddr {
        self.socket.get_ref().peer.address
    }

    /// Sends requests or responses.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let socket = self.socket.get_mut();
        let written = socket.stream.write_all(bytes);
        written.map_err(|error| socket.explain(error))
    }

    /// Returns whether all received data has been read, so that the next read may block.
    pub fn is_drained(&self) -> bool {
        // The line break after the last chunk is read together with the next head.
        self.socket.buffer().len() <= "\r\n".len()
    }

    /// Reads the head of a request or response.
    pub fn head(&mut self) -> io::Result<Head> {
        let mut head = Head {
            first_line: self.line()?.to_owned(),
            stream_id: None,
        };
        (self.unread, self.is_chunked) = (0, false);
        loop {
            let line = self.line()?;
            let Some((name, value)) = line.split_once(':') else {
                return Ok(head);
            };
            if name.eq_ignore_ascii_case("content-length") {
                self.unread = value.trim().parse().map_err(io::Error::other)?;
            } else if name.eq_ignore_ascii_case("transfer-encoding") {
                self.is_chunked = true;
            } else if name.eq_ignore_ascii_case("mesos-stream-id") {
                head.stream_id = Some(value.trim().to_owned());
            }
        }
    }

    /// Reads a response into `body`, replacing its contents. Fails if the status differs from
    /// `status`.
    pub fn response(&mut self, status: &str, body: &mut Vec<u8>) -> io::Result<()> {
        let head = self.head()?;
        body.clear();
        self.read_to_end(body)?;
        if head.first_line.split(' ').nth(1) == Some(status) {
            return Ok(());
        }
        let (peer, text) = (self.peer(), String::from_utf8_lossy(body));
        Err(io::Error::other(format!(
            "{peer} answered '{}': {text}",
            head.first_line
        )))
    }

    /// Gets a page into `body`, replacing its contents.
    pub fn get(&mut self, path: &str, body: &mut Vec<u8>) -> io::Result<()> {
        let (host, login) = (self.peer(), self.socket.get_ref().peer.login());
        self.send(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n{login}\r\n").as_bytes())?;
        self.response("200", body)
    }

    fn line(&mut self) -> io::Result<&str> {
        self.line.clear();
        self.socket.read_line(&mut self.line)?;
        Ok(self.line.trim_ascii_end())
    }
}

impl BufRead for Connection {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.unread == 0 && self.is_chunked {
            let mut size = self.line()?;
            if size.is_empty() {
                // The empty line was the end of the previous chunk.
                size = self.line()?;
            }
            self.unread = usize::from_str_radix(size, 16).map_err(io::Error::other)?;
            if self.unread == 0 {
                self.line()?;
                self.is_chunked = false;
            }
        }
        if self.unread == 0 {
            return Ok(&[]);
        }
        let buffer = self.socket.fill_buf()?;
        Ok(&buffer[..buffer.len().min(self.unread)])
    }

    fn consume(&mut self, count: usize) {
        self.socket.consume(count);
        self.unread -= count;
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

/// Appends a POST request. `headers` consists of complete lines.
pub fn put_post(out: &mut Vec<u8>, host: SocketAddr, path: &str, headers: &str, body: &[u8]) {
    let length = body.len();
    // Writing to a vector cannot fail.
    let _ = write!(
        out,
        "POST {path} HTTP/1.1\r\nHost: {host}\r\n{headers}Content-Length: {length}\r\n\r\n"
    );
    out.extend_from_slice(body);
}

/// A socket whose errors name the peer.
struct Socket {
    stream: Box<dyn Stream>,
    peer: Peer,
}

impl Socket {
    fn explain(&self, error: io::Error) -> io::Error {
        let peer = self.peer.address;
        io::Error::other(match error.kind() {
            // Sockets report timeouts with this error.
            io::ErrorKind::WouldBlock => format!("{peer} does not answer"),
            io::ErrorKind::UnexpectedEof => format!("{peer} closed the connection"),
            _ => format!("lost the connection to {peer}: {error}"),
        })
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.stream.read(buffer) {
            Ok(0) => Err(self.explain(io::ErrorKind::UnexpectedEof.into())),
            Err(error) if error.kind() != io::ErrorKind::Interrupted => Err(self.explain(error)),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::thread;

    use super::*;

    /// Handles a connection with `serve`, and returns the result of `bench` on the other end.
    fn exchange<T>(serve: impl FnOnce(TcpStream) + Send, bench: impl FnOnce(Connection) -> T) -> T {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::scope(|scope| {
            scope.spawn(move || serve(listener.accept().unwrap().0));
            bench(Connection::open(address, Duration::from_millis(100)).unwrap())
        })
    }

    #[test]
    fn bodies_end_as_declared_in_their_heads() {
        let bytes =
            b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n\
                      HTTP/1.1 202 Accepted\r\ncontent-length: 1\r\n\r\nd";
        let serve = |mut stream: TcpStream| stream.write_all(bytes).unwrap();
        exchange(serve, |mut connection| {
            let mut body = Vec::new();
            connection.response("200", &mut body).unwrap();
            assert_eq!(body, b"abc");
            connection.response("202", &mut body).unwrap();
            assert_eq!(body, b"d");
            let error = connection.head().err().unwrap().to_string();
            assert!(error.ends_with("closed the connection"), "{error}");
        });
    }

    #[test]
    fn a_silent_peer_is_an_error() {
        let serve = |stream: TcpStream| {
            // Read until the other side closes the connection.
            let _ = io::copy(&mut &stream, &mut io::sink());
        };
        let error = exchange(serve, |mut connection| connection.get("/", &mut Vec::new()));
        let error = error.unwrap_err().to_string();
        assert!(error.ends_with("does not answer"), "{error}");
    }
}
