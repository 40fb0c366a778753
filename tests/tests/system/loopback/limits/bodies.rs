//! Tests the limits on request bodies: their size, their decompressed size and their duration.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::thread;

use flate2::Compression;
use flate2::write::GzEncoder;
use tests::cluster::Cluster;
use tests::http::{Connection, call, get};
use tests::process::EVENT_TIMEOUT;

use super::{FLAT, MEGABYTE, Peak};

/// The allocator keeps up to ten times this much after some refused bodies, which must stay far below [`FLAT`].
const SMALL_LIMIT: &str = "--max_request_body=2MB";

/// Sends a head and then up to `count` megabytes, until the server stops reading. Returns the
/// response.
fn flood(
    to: SocketAddr,
    head: &str,
    before_each: &[u8],
    after_each: &[u8],
    count: usize,
) -> String {
    let mut socket = TcpStream::connect(to).unwrap();
    socket.set_read_timeout(Some(EVENT_TIMEOUT)).unwrap();
    socket.set_write_timeout(Some(EVENT_TIMEOUT)).unwrap();
    let mut reading = socket.try_clone().unwrap();
    let reader = thread::spawn(move || {
        let mut answer = Vec::new();
        let _ = reading.read_to_end(&mut answer);
        String::from_utf8_lossy(&answer).into_owned()
    });
    socket.write_all(head.as_bytes()).unwrap();
    let megabyte = [before_each, &vec![b'x'; MEGABYTE], after_each].concat();
    for _ in 0..count {
        if socket.write_all(&megabyte).is_err() {
            break;
        }
    }
    let _ = socket.shutdown(Shutdown::Write);
    reader.join().unwrap()
}

#[test]
fn a_body_of_256_megabytes_is_refused_and_not_buffered() {
    let cluster = Cluster::master(&[SMALL_LIMIT]);
    let peak = Peak::of(cluster.master.id());
    let json = "Host: h\r\nContent-Type: application/json\r\n";
    let refusals = cluster.metric("runtime/requests_refused_too_large");
    let length = 256 * MEGABYTE;
    for path in ["/api/v1", "/api/v1/scheduler", "/master/x.Message"] {
        let head = format!("POST {path} HTTP/1.1\r\n{json}Content-Length: {length}\r\n\r\n");
        let answer = flood(cluster.address, &head, b"", b"", 256);
        assert!(answer.starts_with("HTTP/1.1 413 "), "{path}: {answer:?}");
        let head = format!("POST {path} HTTP/1.1\r\n{json}Transfer-Encoding: chunked\r\n\r\n");
        let answer = flood(cluster.address, &head, b"100000\r\n", b"\r\n", 256);
        assert!(answer.starts_with("HTTP/1.1 413 "), "{path}: {answer:?}");
    }
    // Send it as a libprocess message.
    let head = "POST /master/x.Message HTTP/1.1\r\nLibprocess-From: x@127.0.0.1:1\r\n\
                Transfer-Encoding: chunked\r\n\r\n";
    let answer = flood(cluster.address, head, b"100000\r\n", b"\r\n", 256);
    assert!(answer.starts_with("HTTP/1.1 413 "), "{answer:?}");
    assert!(cluster.metric("runtime/requests_refused_too_large") >= refusals + 7.0);
    cluster.wait_for_metric("runtime/request_bytes_held", |bytes| bytes == 0.0);
    let grown = peak.grown("256 MB bodies");
    assert!(grown < FLAT, "grew by {grown} MB");
    assert_eq!(get(cluster.address, "/health").status, 200);
}

#[test]
fn a_gzip_bomb_is_refused_and_not_decompressed() {
    let cluster = Cluster::master(&[SMALL_LIMIT]);
    let mut member = GzEncoder::new(Vec::new(), Compression::best());
    member.write_all(&vec![b' '; MEGABYTE]).unwrap();
    // Consecutive gzip members are decompressed as one stream.
    let bomb = member.finish().unwrap().repeat(1024);
    assert!(bomb.len() < 2 * MEGABYTE);
    let peak = Peak::of(cluster.master.id());
    let headers = [
        ("Content-Type", "application/json"),
        ("Content-Encoding", "gzip"),
    ];
    for path in ["/api/v1", "/api/v1/scheduler", "/state"] {
        let answer = call(cluster.address, "POST", path, &headers, &bomb);
        assert_eq!(answer.status, 413, "{path}: {}", answer.text());
    }
    let grown = peak.grown("gzip bomb of 1 GB");
    assert!(grown < FLAT, "grew by {grown} MB");
}

#[test]
fn the_total_size_of_bodies_is_limited() {
    // The limit on all bodies is 512 MB. Each of these takes up 60 MB and never ends.
    let cluster = Cluster::master(&[]);
    let head = format!(
        "POST /api/v1 HTTP/1.1\r\nHost: h\r\nContent-Length: {}\r\n\r\n",
        60 * MEGABYTE
    );
    let megabyte = vec![b'x'; MEGABYTE];
    let mut held = Vec::new();
    let refused = loop {
        assert!(held.len() < 12, "nothing bounds bodies together");
        let mut socket = TcpStream::connect(cluster.address).unwrap();
        socket.set_write_timeout(Some(EVENT_TIMEOUT)).unwrap();
        socket.set_read_timeout(Some(EVENT_TIMEOUT)).unwrap();
        socket.write_all(head.as_bytes()).unwrap();
        let sent = (0..59).all(|_| socket.write_all(&megabyte).is_ok());
        held.push(socket);
        if !sent || cluster.metric("runtime/requests_refused_no_room") > 0.0 {
            break cluster.metric("runtime/requests_refused_no_room");
        }
    };
    assert!(refused >= 1.0);
    // Small bodies are accepted again as soon as the large ones are gone.
    drop(held);
    cluster.wait_for_metric("runtime/request_bytes_held", |held| held == 0.0);
    let answer = call(cluster.address, "POST", "/api/v1", &[], b"{}");
    assert_eq!(answer.status, 400, "{}", answer.text());
}

#[test]
fn a_slow_body_times_out() {
    let cluster = Cluster::master(&["--request_body_timeout=200ms"]);
    for (headers, path) in [
        ("Content-Type: application/json\r\n", "/api/v1"),
        ("Libprocess-From: x@127.0.0.1:1\r\n", "/master/x.Message"),
    ] {
        let mut connection = Connection::open(cluster.address);
        let head = format!("POST {path} HTTP/1.1\r\nHost: h\r\n{headers}");
        connection.send(format!("{head}Content-Length: 10\r\n\r\nx").as_bytes());
        let answer = connection.answer(false);
        assert_eq!(answer.status, 408, "{}", answer.text());
    }
    assert!(cluster.metric("runtime/requests_refused_too_slow") >= 2.0);
}

#[test]
fn a_client_that_sends_its_whole_body_before_it_reads_gets_the_refusal() {
    let cluster = Cluster::master(&["--max_request_body=1MB"]);
    // More than the sockets can buffer, so the client is still sending when it is refused.
    let body = vec![b'x'; 16 * MEGABYTE];
    for (header, status) in [
        (("Content-Type", "application/recordio"), 415),
        (("Content-Type", "application/json"), 413),
        (("Sec-Fetch-Site", "cross-site"), 403),
    ] {
        let mut connection = Connection::open(cluster.address);
        // A connection's first request would be refused for its size alone.
        connection.request("GET", "/health", &[], b"");
        connection.answer(false);
        connection.request("POST", "/api/v1", &[header], &body);
        let answer = connection.answer(false);
        assert_eq!(answer.status, status, "{}", answer.text());
    }
}

#[test]
fn a_connection_serves_the_next_request_after_refusing_a_chunked_body() {
    let cluster = Cluster::master(&[]);
    let mut connection = Connection::open(cluster.address);
    connection.send(
        b"POST /api/v1 HTTP/1.1\r\nHost: h\r\nSec-Fetch-Site: cross-site\r\n\
          Transfer-Encoding: chunked\r\n\r\n",
    );
    let refusal = connection.answer(false);
    assert_eq!((refusal.status, refusal.header("connection")), (403, None));
    connection.send(b"2\r\n{}\r\n0\r\n\r\n");
    connection.request("GET", "/health", &[], b"");
    assert_eq!(connection.answer(false).status, 200);
}
