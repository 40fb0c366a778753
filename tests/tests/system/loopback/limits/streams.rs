//! Tests event streams that clients don't read.

use std::net::TcpStream;

use rustix::net::sockopt::set_socket_recv_buffer_size;
use serde_json::json;
use tests::cluster::Cluster;
use tests::http::Connection;
use tests::scheduler::{Scheduler, framework_info};

use super::Peak;

const UPDATES: usize = 120;
/// Approximate size of an event in bytes.
const LABEL: usize = 60_000;

/// Subscribes to the operator event stream. If it won't be read, reduces the kernel's buffer.
fn subscribe(cluster: &Cluster, is_read: bool) -> Connection {
    let socket = TcpStream::connect(cluster.address).unwrap();
    if !is_read {
        // Reduces the data needed to fill the buffer.
        set_socket_recv_buffer_size(&socket, 4096).unwrap();
    }
    let mut connection = Connection::over(socket);
    let headers = [
        ("Content-Type", "application/json"),
        ("Accept", "application/x-protobuf"),
    ];
    connection.request("POST", "/api/v1", &headers, b"{\"type\":\"SUBSCRIBE\"}");
    assert_eq!(connection.stream_head().status, 200);
    connection
}

#[test]
fn a_hundred_stalled_event_streams_are_closed_and_others_continue() {
    let cluster = Cluster::master(&["--max_stream_backlog=64KB"]);
    let mut info = framework_info("large");
    let scheduler = Scheduler::subscribe(cluster.address, &info);
    let stopped: Vec<_> = (0..100).map(|_| subscribe(&cluster, false)).collect();
    let mut reader = subscribe(&cluster, true);
    let mut read = 0;
    let peak = Peak::of(cluster.master.id());
    info["id"] = json!({"value": scheduler.framework});
    for number in 0..UPDATES {
        // Only an update that changes something causes an event.
        let value = format!("{number}{}", "x".repeat(LABEL));
        info["labels"] = json!({"labels": [{"key": "k", "value": value}]});
        let answer = scheduler.call(json!({
            "type": "UPDATE_FRAMEWORK",
            "update_framework": {"framework_info": info},
        }));
        assert_eq!(answer.status, 200, "{}", answer.text());
        // Keep this reader at most one event behind.
        while read < (number + 1) * LABEL {
            read += reader.chunk().expect("the stream goes on").len();
        }
    }
    cluster.wait_for_metric("runtime/streams_ended_reader_slow", |ended| ended >= 100.0);
    assert!(cluster.metric("runtime/stream_bytes_waiting") < 1e6);
    let grown = peak.grown("100 stopped event readers");
    assert!(grown < 64, "grew by {grown} MB");
    cluster.master.wait_for_line("its reader is too slow");
    drop(stopped);
}

#[test]
fn operators_leave_connections_for_the_frameworks_of_their_address() {
    let cluster = Cluster::master(&["--max_connections=40"]);
    let mut streams: Vec<_> = (0..60).map(|_| subscribe(&cluster, true)).collect();
    // The oldest streams end together with their connections.
    for stream in streams.drain(..40) {
        stream.read_to_end();
    }
    cluster.master.wait_for_line("half of --max_connections");
    cluster.wait_for_metric("master/operator_streams_over_limit", |count| count == 40.0);
    let scheduler = Scheduler::subscribe(cluster.address, &framework_info("late"));
    assert_eq!(scheduler.call(json!({"type": "REVIVE"})).status, 202);
    assert_eq!(cluster.metric("runtime/connections_evicted"), 0.0);

    let connect = |_| TcpStream::connect(cluster.address).unwrap();
    let _silent: Vec<_> = (0..40).map(connect).collect();
    cluster.master.wait_for_line("Raise --max_connections");
}
