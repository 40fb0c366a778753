//! A registry whose answers a test can replace.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use tests::images::{TestImage, digest};
use tokio::net::TcpSocket;

/// A request, and the connection for its response.
pub(crate) struct Exchange {
    pub(super) target: String,
    pub(super) authorization: Option<String>,
    pub(super) form: String,
    /// The first byte in `Range`.
    pub(super) offset: usize,
    /// The right response, if the request is for a part of the image.
    pub(crate) content: Vec<u8>,
    stream: TcpStream,
}

impl Exchange {
    /// Sends a response. `head` is its status, and maybe further lines.
    pub(crate) fn respond(&mut self, head: &str, body: &[u8]) {
        self.begin(head, body.len());
        self.send(body);
    }

    pub(crate) fn serve(&mut self) {
        self.respond("200 OK", &self.content.clone());
    }

    /// Sends the first half of the right response. Returns the other one.
    pub(crate) fn serve_half(&mut self) -> Vec<u8> {
        let mut first = self.content.clone();
        self.begin("200 OK", first.len());
        let second = first.split_off(first.len() / 2);
        self.send(&first);
        second
    }

    /// Answers with the content from the byte `first` on, and breaks off after at most `length` bytes.
    pub(super) fn serve_range(&mut self, first: usize, length: usize) {
        let (size, rest) = (self.content.len(), self.content[first..].to_vec());
        let head = match first {
            0 => "200 OK".to_owned(),
            _ => format!(
                "206 Part\r\nContent-Range: bytes {first}-{}/{size}",
                size - 1
            ),
        };
        self.begin(&head, rest.len());
        self.send(&rest[..length.min(rest.len())]);
    }

    /// Redirects to the same path of another server.
    pub(super) fn redirect(&mut self, url: &str) {
        self.respond(&format!("307 Moved\r\nLocation: {url}{}", self.target), b"");
    }

    fn begin(&mut self, head: &str, length: usize) {
        self.send(format!("HTTP/1.1 {head}\r\nContent-Length: {length}\r\n\r\n").as_bytes());
    }

    pub(super) fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Sends nothing until the client leaves.
    pub(crate) fn stall(&mut self) {
        let _ = self.stream.read(&mut [0]);
    }

    /// Returns whether the request is for a layer with [`noise`](super::noise).
    pub(super) fn is_for_large_layer(&self) -> bool {
        self.content.len() > 10_000
    }
}

/// A port that refuses connections, and that no other test can take.
pub(super) struct ClosedPort(TcpSocket);

impl ClosedPort {
    pub(super) fn new() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        Self(socket)
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.0.local_addr().unwrap())
    }
}

/// The target and the authorization of a request.
type Logged = (String, Option<String>);

/// A server that has one image under all names.
pub(crate) struct Mock {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<Logged>>>,
}

impl Mock {
    pub(super) fn start(
        image: &TestImage,
        answer: impl Fn(&mut Exchange) + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (requests, answer) = (Arc::new(Mutex::new(Vec::new())), Arc::new(answer));
        let (log, (manifest, blobs)) = (Arc::clone(&requests), image.parts());
        thread::spawn(move || {
            for stream in listener.incoming() {
                let Some(mut exchange) = read(stream.unwrap()) else {
                    continue;
                };
                let blob = blobs
                    .iter()
                    .find(|it| exchange.target.contains(&digest(it)));
                exchange.content.clone_from(blob.unwrap_or(&manifest));
                let logged = (exchange.target.clone(), exchange.authorization.clone());
                log.lock().unwrap().push(logged);
                let answer = Arc::clone(&answer);
                thread::spawn(move || answer(&mut exchange));
            }
        });
        Self { url, requests }
    }

    /// Returns the number of requests whose target contains these words.
    pub(crate) fn count(&self, words: &str) -> usize {
        let requests = self.requests.lock().unwrap();
        requests.iter().filter(|it| it.0.contains(words)).count()
    }

    /// Returns the different values of `Authorization` that it got.
    pub(super) fn authorizations(&self) -> Vec<String> {
        let requests = self.requests.lock().unwrap();
        let values = requests.iter().filter_map(|it| it.1.clone());
        BTreeSet::from_iter(values).into_iter().collect()
    }
}

fn read(stream: TcpStream) -> Option<Exchange> {
    let mut reader = BufReader::new(&stream);
    let lines = (&mut reader).lines().map_while(Result::ok);
    let lines: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let header = |name| lines.iter().find_map(|line| line.strip_prefix(name));
    let length = header("Content-Length: ").map_or(0, |it| it.parse().unwrap());
    let form = std::io::read_to_string(reader.take(length)).ok()?;
    Some(Exchange {
        target: lines.first()?.split(' ').nth(1)?.to_owned(),
        authorization: header("Authorization: ").map(str::to_owned),
        form,
        offset: header("Range: bytes=").map_or(0, |it| it.trim_end_matches('-').parse().unwrap()),
        content: Vec::new(),
        stream,
    })
}
