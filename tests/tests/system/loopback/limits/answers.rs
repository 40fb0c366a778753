//! Large responses that nobody reads.

use std::net::TcpStream;

use rustix::net::sockopt::set_socket_recv_buffer_size;
use serde_json::json;
use tests::cluster::Cluster;
use tests::http::{Connection, get};
use tests::scheduler::{Scheduler, framework_info};

use super::{FLAT, Peak};

const READERS: usize = 40;
/// Number of frameworks. Each has a label of [`LABEL_BYTES`], to make the state large. The kernel
/// holds up to four megabytes of it for each reader.
const FRAMEWORKS: usize = 140;
const LABEL_BYTES: usize = 60_000;

fn enlarge_state(cluster: &Cluster) -> Vec<Scheduler> {
    let subscribe = |number| {
        let mut info = framework_info(&format!("f{number}"));
        let label = json!({"key": "k", "value": "x".repeat(LABEL_BYTES)});
        info["labels"] = json!({"labels": [label]});
        Scheduler::subscribe(cluster.address, &info)
    };
    (0..FRAMEWORKS).map(subscribe).collect()
}

/// Requests the state, and reads only the head of the response.
fn request_state(cluster: &Cluster, version: &str) -> Connection {
    let socket = TcpStream::connect(cluster.address).unwrap();
    // The kernel then holds less, but whole segments. Otherwise it would take minutes to go on.
    set_socket_recv_buffer_size(&socket, 64 << 10).unwrap();
    let mut connection = Connection::over(socket);
    let request = format!("GET /state HTTP/{version}\r\nHost: test\r\nConnection: close\r\n\r\n");
    connection.send(request.as_bytes());
    assert_eq!(connection.answer(true).status, 200);
    connection
}

#[test]
fn states_that_nobody_reads_take_no_memory() {
    let cluster = Cluster::master(&[]);
    let _schedulers = enlarge_state(&cluster);
    let peak = Peak::of(cluster.master.id());
    let readers: Vec<_> = (0..READERS)
        .map(|_| request_state(&cluster, "1.1"))
        .collect();
    let grown = peak.grown("40 states of 8 MB that nobody reads");
    assert!(grown < FLAT, "grew by {grown} MB");
    let state = get(cluster.address, "/state").json();
    assert_eq!(state["frameworks"].as_array().unwrap().len(), FRAMEWORKS);
    // Each reader gets the whole state when it goes on. One that waited for the others might time out.
    std::thread::scope(|scope| {
        for reader in readers {
            scope.spawn(|| assert!(reader.read_to_end().len() > FRAMEWORKS * LABEL_BYTES));
        }
    });
}

#[test]
fn states_for_old_clients_wait_within_the_limit() {
    // With metrics for each framework, their snapshot would be a large response, too.
    let cluster = Cluster::master(&[
        "--max_answer_backlog=10MB",
        "--no-publish_per_framework_metrics",
    ]);
    let _schedulers = enlarge_state(&cluster);
    let readers: Vec<_> = (0..6).map(|_| request_state(&cluster, "1.0")).collect();
    // One fits into the limit, and the newest is not counted.
    assert_eq!(cluster.metric("runtime/answers_ended_reader_slow"), 4.0);
    let waiting = cluster.metric("runtime/answer_bytes_waiting");
    assert!((16e6..20e6).contains(&waiting), "{waiting}");
    cluster.master.wait_for_line("--max_answer_backlog");
    let sizes = readers.into_iter().map(|it| it.read_to_end().len());
    let whole = sizes.filter(|&size| size > FRAMEWORKS * LABEL_BYTES);
    assert_eq!(whole.count(), 2);
    cluster.wait_for_metric("runtime/answer_bytes_waiting", |bytes| bytes == 0.0);
}
