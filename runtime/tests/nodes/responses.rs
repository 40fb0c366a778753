//! Tests of HTTP responses: large ones, streams, and several on one connection.

use std::io::{Read as _, Write as _};

use flate2::read::GzDecoder;
use runtime::http::{Help, Published, Responder, Response, StreamHead, StreamWriter};
use runtime::{Actor, Context, Declaration, Node, NodeConfig, Placement};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::oneshot;

/// Serves a large text, echoes calls, and keeps event streams open.
#[derive(Default)]
struct Server {
    streams: Vec<StreamWriter>,
    closed: Option<oneshot::Sender<()>>,
}

impl Actor for Server {
    const KIND: &'static str = "server";

    fn declare(_: &mut Declaration<Self>) {}

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        let help = Help::new("Text.", "Text.");
        let large = Published::new(help.clone(), |_| {
            Response::chunked("application/json", |mut writer| async move {
                for line in lines() {
                    writer.write_all(line.as_bytes()).unwrap();
                    writer.pause().await;
                }
                writer
            })
        });
        context.publish("large", large);
        let server = context.handle();
        let call = Published::later(help, move |request, responder| {
            let text = String::from_utf8(request.body().to_vec()).unwrap();
            server.call(move |server, context| server.call(text, responder, context));
        });
        context.publish("call", call);
    }
}

impl Server {
    fn call(&mut self, text: String, responder: Responder, context: &mut Context<'_, Self>) {
        match text.as_str() {
            "stream" => {
                let headers = vec![("Stream", "yes".to_owned())];
                let head = StreamHead {
                    status: 200,
                    headers,
                };
                let stream = context.stream(responder, head, |server, _| {
                    let _ = server.closed.take().map(|closed| closed.send(()));
                });
                stream.send(&b"one"[..]).unwrap();
                stream.send(&b"two"[..]).unwrap();
                self.streams.push(stream);
            }
            "end" => {
                self.streams.clear();
                responder.answer(Response::text(200, "ended"));
            }
            _ => responder.answer(Response::text(200, text)),
        }
    }
}

fn lines() -> impl Iterator<Item = String> {
    (0..400_000).map(|number| format!("{number:08}\n"))
}

async fn start(server: Server) -> Node {
    let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into()));
    let node = node.await.unwrap();
    node.spawn("server", server, Placement::Here).unwrap();
    node
}

fn call(body: &str, headers: &str) -> String {
    let length = body.len();
    format!(
        "POST /server/call HTTP/1.1\r\nHost: h\r\n{headers}Content-Length: {length}\r\n\r\n{body}"
    )
}

/// Sends requests and returns everything that the server sends until it closes the connection.
async fn exchange(node: &Node, requests: &str) -> Vec<u8> {
    let mut socket = TcpStream::connect(node.address()).await.unwrap();
    socket.write_all(requests.as_bytes()).await.unwrap();
    let mut responses = Vec::new();
    socket.read_to_end(&mut responses).await.unwrap();
    responses
}

/// Requests the large text on a new connection. Returns the head in lower case, and the body.
async fn get(query: &str, version: &str, headers: &str) -> (String, Vec<u8>) {
    let node = start(Server::default()).await;
    let request = format!(
        "GET /server/large{query} HTTP/{version}\r\nHost: h\r\n{headers}Connection: close\r\n\r\n"
    );
    split(&exchange(&node, &request).await)
}

fn split(response: &[u8]) -> (String, Vec<u8>) {
    let end = response.windows(4).position(|end| end == b"\r\n\r\n");
    let (head, body) = response.split_at(end.unwrap() + 4);
    (
        String::from_utf8(head.to_vec()).unwrap().to_lowercase(),
        body.to_vec(),
    )
}

fn join_chunks(mut chunks: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    loop {
        let end = chunks.iter().position(|byte| *byte == b'\r').unwrap();
        let (size, rest) = chunks.split_at(end);
        let size = usize::from_str_radix(std::str::from_utf8(size).unwrap(), 16).unwrap();
        let (chunk, rest) = rest.split_at(2 + size);
        body.extend_from_slice(chunk.strip_prefix(b"\r\n").unwrap());
        chunks = rest.strip_prefix(b"\r\n").unwrap();
        if size == 0 {
            assert!(chunks.is_empty());
            return body;
        }
    }
}

#[test]
fn a_large_response_comes_in_chunks() {
    runtime::run(async {
        let (head, body) = get("", "1.1", "").await;
        assert!(head.contains("transfer-encoding: chunked"), "{head}");
        assert!(join_chunks(&body) == lines().collect::<String>().into_bytes());
    });
}

#[test]
fn a_large_response_is_compressed_in_chunks() {
    runtime::run(async {
        let (head, body) = get("", "1.1", "Accept-Encoding: gzip\r\n").await;
        assert!(head.contains("content-encoding: gzip"), "{head}");
        let mut text = String::new();
        GzDecoder::new(&*join_chunks(&body))
            .read_to_string(&mut text)
            .unwrap();
        assert!(text == lines().collect::<String>());
    });
}

#[test]
fn old_clients_and_scripts_get_a_whole_response() {
    runtime::run(async {
        let (head, body) = get("", "1.0", "Accept-Encoding: gzip\r\n").await;
        assert!(head.contains("content-length: 3600000"), "{head}");
        assert!(body == lines().collect::<String>().into_bytes());
        let (head, body) = get("?jsonp=f", "1.1", "").await;
        assert!(head.contains("text/javascript"), "{head}");
        assert!(body == format!("f({})", lines().collect::<String>()).into_bytes());
    });
}

/// Clients such as `nc -N` close their sending side after the request.
#[test]
fn a_client_that_stops_sending_gets_the_whole_response() {
    runtime::run(async {
        let node = start(Server::default()).await;
        let mut socket = TcpStream::connect(node.address()).await.unwrap();
        let request = b"GET /server/large HTTP/1.1\r\nHost: h\r\n\r\n";
        socket.write_all(request).await.unwrap();
        socket.shutdown().await.unwrap();
        let mut response = Vec::new();
        socket.read_to_end(&mut response).await.unwrap();
        let (_, body) = split(&response);
        assert!(join_chunks(&body) == lines().collect::<String>().into_bytes());
    });
}

#[test]
fn pipelined_calls_are_answered_in_their_order() {
    runtime::run(async {
        let node = start(Server::default()).await;
        let texts: Vec<_> = (0..100).map(|number| format!("text {number}")).collect();
        let mut requests: String = texts.iter().map(|text| call(text, "")).collect();
        requests += &call("last", "Connection: close\r\n");
        let responses = exchange(&node, &requests).await;
        let responses = String::from_utf8(responses).unwrap();
        let bodies = responses.split("HTTP/1.1 200 OK\r\n").skip(1);
        let bodies = bodies.map(|response| response.split_once("\r\n\r\n").unwrap().1);
        assert!(bodies.eq(texts.iter().map(String::as_str).chain(["last"])));
    });
}

#[test]
fn the_next_response_follows_a_stream() {
    runtime::run(async {
        let node = start(Server::default()).await;
        let mut socket = TcpStream::connect(node.address()).await.unwrap();
        let requests = call("stream", "") + &call("next", "Connection: close\r\n");
        socket.write_all(requests.as_bytes()).await.unwrap();
        let mut stream = Vec::new();
        while !stream.ends_with(b"3\r\ntwo\r\n") {
            assert_ne!(socket.read_buf(&mut stream).await.unwrap(), 0);
        }
        assert!(
            String::from_utf8(stream)
                .unwrap()
                .contains("\r\nStream: yes\r\n")
        );
        exchange(&node, &call("end", "Connection: close\r\n")).await;
        let mut rest = String::new();
        socket.read_to_string(&mut rest).await.unwrap();
        assert!(rest.starts_with("0\r\n\r\nHTTP/1.1 200 OK\r\n"), "{rest}");
        assert!(rest.ends_with("\r\n\r\nnext"), "{rest}");
    });
}

#[test]
fn a_client_that_leaves_its_stream_is_noticed() {
    runtime::run(async {
        for only_sending_side in [false, true] {
            let (tell, closed) = oneshot::channel();
            let server = Server {
                closed: Some(tell),
                ..Server::default()
            };
            let node = start(server).await;
            let mut socket = TcpStream::connect(node.address()).await.unwrap();
            let request = call("stream", "");
            socket.write_all(request.as_bytes()).await.unwrap();
            socket.read_exact(&mut [0; 10]).await.unwrap();
            if only_sending_side {
                socket.shutdown().await.unwrap();
                closed.await.unwrap();
            } else {
                drop(socket);
                closed.await.unwrap();
            }
        }
    });
}

#[test]
fn a_body_that_takes_long_to_write_holds_up_no_other_connection() {
    runtime::run(async {
        let mut config = NodeConfig::new(([127, 0, 0, 1], 0).into());
        config.http_threads = 1;
        let node = Node::start(config).await.unwrap();
        let server = node.spawn("server", Server::default(), Placement::Here);
        let (started, mut has_started) = tokio::sync::mpsc::unbounded_channel();
        let barrier = std::sync::Arc::new(std::sync::Barrier::new(2));
        let blocks = barrier.clone();
        let slow = Published::new(Help::new("Text.", "Text."), move |_| {
            let (started, blocks) = (started.clone(), blocks.clone());
            Response::chunked("text/plain", |mut writer| async move {
                started.send(()).unwrap();
                blocks.wait();
                writer.write_all(b"at last").unwrap();
                writer
            })
        });
        let server = server.unwrap();
        let published = server.ask(|_, context| context.publish("slow", slow));
        published.await.unwrap();
        let other = async {
            has_started.recv().await.unwrap();
            let response = exchange(&node, &call("meanwhile", "Connection: close\r\n")).await;
            barrier.wait();
            response
        };
        let both =
            async { tokio::join!(exchange(&node, "GET /server/slow HTTP/1.0\r\n\r\n"), other) };
        let limit = std::time::Duration::from_secs(60);
        let (slow, other) = tokio::time::timeout(limit, both).await.unwrap();
        assert_eq!(split(&other).1, b"meanwhile");
        assert_eq!(split(&slow).1, b"at last");
    });
}

#[test]
fn libprocess_gets_a_response_for_each_message_of_a_quick_series() {
    runtime::run(async {
        let mut config = NodeConfig::new(([127, 0, 0, 1], 0).into());
        config.http_threads = 0;
        let node = Node::start(config).await.unwrap();
        node.spawn("server", Server::default(), Placement::Here)
            .unwrap();
        let message = "POST /server/name HTTP/1.1\r\nUser-Agent: libprocess/a@127.0.0.1:1\r\n\r\n";
        let mut socket = TcpStream::connect(node.address()).await.unwrap();
        for _ in 0..10 {
            socket.write_all(message.as_bytes()).await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(socket.read_u8().await.unwrap());
            }
            assert!(head.starts_with(b"HTTP/1.1 202 "));
        }
    });
}
