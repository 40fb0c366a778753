//! Tests small requests that would take a lot of memory once decoded, or cause large responses.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::time::Instant;

use flate2::Compression;
use flate2::write::GzEncoder;
use tests::cluster::Cluster;
use tests::http::{Answer, call, get};
use tests::process::{EVENT_TIMEOUT, may_retry};
use tests::scheduler::{Scheduler, framework_info};

use super::messages::field;
use super::{FLAT, Peak};

/// Number of empty messages in a body. Decoded, they would take a gigabyte or more.
const COUNT: usize = 1_000_000;

const PROTOBUF: &str = "application/x-protobuf";
const JSON: &str = "application/json";

/// Posts a compressed body.
fn post(at: SocketAddr, path: &str, content_type: &str, body: &[u8]) -> Answer {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(body).unwrap();
    let headers = [("Content-Type", content_type), ("Content-Encoding", "gzip")];
    call(at, "POST", path, &headers, &gzip.finish().unwrap())
}

/// Returns a protobuf message whose field `outer` is a message with a million empty messages in
/// field `inner`.
fn binary(outer: u32, inner: u32) -> Vec<u8> {
    field(outer, &field(inner, b"").repeat(COUNT))
}

/// Returns the same message in JSON.
fn json(outer: &str, inner: &str) -> Vec<u8> {
    let more = ",{}".repeat(COUNT - 1);
    format!(r#"{{"{outer}":{{"{inner}":[{{}}{more}]}}}}"#).into_bytes()
}

#[test]
fn empty_messages_are_refused_and_not_decoded() {
    let cluster = Cluster::start();
    let (master, agent) = (cluster.address, cluster.agents[0].1);
    let daemons = [cluster.master.id(), cluster.agents[0].0.id()];
    let peaks = daemons.map(Peak::of);
    let accept = (binary(4, 2), json("accept", "operations"));
    let subscribe = (binary(4, 1), json("subscribe", "unacknowledged_tasks"));
    let reserve = (binary(7, 2), json("reserve_resources", "resources"));
    let launch = (binary(13, 3), json("launch_container", "resources"));
    for (at, path, (binary, json)) in [
        (master, "/api/v1/scheduler", &accept),
        (agent, "/api/v1/executor", &subscribe),
        (master, "/api/v1", &reserve),
        (agent, "/api/v1", &launch),
    ] {
        for (content_type, body) in [(PROTOBUF, binary), (JSON, json)] {
            let answer = post(at, path, content_type, body);
            let text = "The message takes more than 268435456 bytes of memory once it is decoded.";
            assert_eq!(
                (answer.status, answer.text().as_str()),
                (413, text),
                "{path}"
            );
        }
    }
    // Send them as libprocess messages.
    for (at, actor, name, (binary, json)) in [
        (master, "master", "mesos.scheduler.Call", &accept),
        (
            agent,
            "slave(1)",
            "mesos.internal.RunTaskGroupMessage",
            &(binary(3, 1), json("task_group", "tasks")),
        ),
    ] {
        let undecodable =
            || get(at, &format!("/__processes__/{actor}")).json()["undecodable"].as_u64();
        let before = undecodable().unwrap();
        for (content_type, body) in [(PROTOBUF, binary), (JSON, json)] {
            let headers = [
                ("Content-Type", content_type),
                ("Libprocess-From", "x@127.0.0.1:1"),
            ];
            let answer = call(at, "POST", &format!("/{actor}/{name}"), &headers, body);
            assert_eq!(answer.status, 202, "{}", answer.text());
        }
        let deadline = Instant::now() + EVENT_TIMEOUT;
        while undecodable() < Some(before + 2) {
            assert!(may_retry(deadline), "{:?}", undecodable());
        }
    }
    for peak in peaks {
        let grown = peak.grown("a million empty messages");
        assert!(grown < FLAT, "grew by {grown} MB");
    }
}

#[test]
fn a_large_text_with_an_error_at_its_end_is_refused() {
    let cluster = Cluster::master(&[]);
    let peak = Peak::of(cluster.master.id());
    // Parsed into a tree, the text would take half a gigabyte.
    let unknown = r#"{"":0},"#.repeat(COUNT);
    let body = format!(r#"{{"x":[{unknown}0],"type":true}}"#);
    let answer = post(cluster.address, "/api/v1/scheduler", JSON, body.as_bytes());
    assert_eq!(answer.status, 400);
    let text = answer.text();
    assert!(
        text.contains("Not expecting a JSON boolean for field 'type'"),
        "{text}"
    );
    let grown = peak.grown("a large text");
    assert!(grown < FLAT, "grew by {grown} MB");
}

#[test]
fn reconciliation_of_many_tasks_is_answered_as_fast_as_it_is_read() {
    const COUNT: usize = 60_000;
    let cluster = Cluster::master(&[]);
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("asks"));
    let peak = Peak::of(cluster.master.id());
    // Both the large call and the small ones ask for more than the stream's limit.
    let task = serde_json::json!({"task_id": {"value": "t".repeat(200)}});
    for count in [COUNT].into_iter().chain([1000; COUNT / 1000]) {
        let answer = scheduler.call(serde_json::json!({
            "type": "RECONCILE",
            "reconcile": {"tasks": vec![&task; count]},
        }));
        assert_eq!(answer.status, 202, "{}", answer.text());
    }
    assert!(cluster.metric("runtime/stream_bytes_waiting") < 2e6);
    for _ in 0..2 * COUNT {
        scheduler.wait_for("UPDATE", |_| true);
    }
    assert_eq!(cluster.metric("runtime/streams_ended_reader_slow"), 0.0);
    let grown = peak.grown("120,000 tasks to reconcile");
    assert!(grown < 200, "grew by {grown} MB");
}

#[test]
fn a_driver_gets_its_answers_as_fast_as_it_reads() {
    const COUNT: usize = 40_000;
    let cluster = Cluster::master(&["--max_peer_backlog=2MB"]);
    let driver = TcpListener::bind("127.0.0.1:0").unwrap();
    let from = format!("scheduler@{}", driver.local_addr().unwrap());
    let send = |name: &str, body: serde_json::Value| {
        let (path, body) = (format!("/master/mesos.internal.{name}"), body.to_string());
        let headers = [("Libprocess-From", from.as_str()), ("Content-Type", JSON)];
        let answer = call(cluster.address, "POST", &path, &headers, body.as_bytes());
        assert_eq!(answer.status, 202, "{}", answer.text());
    };
    let info = serde_json::json!({"user": "nobody", "name": "asks"});
    send(
        "RegisterFrameworkMessage",
        serde_json::json!({"framework": info}),
    );
    cluster.wait_for_metric("master/frameworks_connected", |count| count == 1.0);
    let id = &cluster.get("/master/state")["frameworks"][0]["id"];
    let status =
        serde_json::json!({"task_id": {"value": "t".repeat(200)}, "state": "TASK_RUNNING"});
    let asked =
        serde_json::json!({"framework_id": {"value": id}, "statuses": vec![&status; COUNT]});
    send("ReconcileTasksMessage", asked);
    cluster.wait_for_metric("runtime/peer_bytes_waiting", |bytes| bytes > 250e3);

    let (socket, _) = driver.accept().unwrap();
    socket.set_read_timeout(Some(EVENT_TIMEOUT)).unwrap();
    let lines = BufReader::new(socket).split(b'\n').map(Result::unwrap);
    let answers = lines.filter(|it| it.ends_with(b".StatusUpdateMessage HTTP/1.1\r"));
    assert_eq!(answers.take(COUNT).count(), COUNT);
    assert_eq!(cluster.metric("runtime/messages_dropped_peer_full"), 0.0);
}
