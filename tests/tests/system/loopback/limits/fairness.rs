//! Tests that agents and frameworks keep working while another client takes all that it can.

use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use rustix::net::{self, AddressFamily, SocketType};
use serde_json::{Value, json};
use tests::cluster::{Cluster, spawn_agent, write_credentials};
use tests::http::Connection;
use tests::scheduler::{Scheduler, command_task, framework_info};

use super::messages::field;

/// Connects from another loopback address than that of the honest clients.
fn connect_greedy(master: SocketAddr) -> TcpStream {
    let socket = net::socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    net::bind(&socket, &SocketAddr::from(([127, 0, 0, 2], 0))).unwrap();
    net::connect(&socket, &master).unwrap();
    socket.into()
}

/// Subscribes a framework that outlives its connection, and returns its first event.
fn subscribe_greedy(master: SocketAddr, label_bytes: usize) -> Value {
    let mut info = framework_info("greedy");
    info["failover_timeout"] = json!(1000);
    info["labels"] = json!({"labels": [{"key": "x".repeat(label_bytes)}]});
    let call = json!({"type": "SUBSCRIBE", "subscribe": {"framework_info": info}});
    let mut stream = Connection::over(connect_greedy(master));
    let headers = [("Content-Type", "application/json")];
    stream.request(
        "POST",
        "/api/v1/scheduler",
        &headers,
        call.to_string().as_bytes(),
    );
    assert_eq!(stream.stream_head().status, 200);
    let record = String::from_utf8(stream.chunk().unwrap()).unwrap();
    serde_json::from_str(record.split_once('\n').unwrap().1).unwrap()
}

/// Opens a connection for messages, whose responses are discarded.
fn connect_flood(master: SocketAddr) -> TcpStream {
    let flood = connect_greedy(master);
    let mut answers = flood.try_clone().unwrap();
    thread::spawn(move || io::copy(&mut answers, &mut io::sink()));
    flood
}

fn send(flood: &mut TcpStream, from: &str, name: &str, body: &[u8]) {
    let head = format!(
        "POST /master/mesos.internal.{name} HTTP/1.1\r\nHost: h\r\n\
         Libprocess-From: {from}\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    flood.write_all(&[head.as_bytes(), body].concat()).unwrap();
}

/// Returns the registration of an agent without resources.
fn registration() -> Vec<u8> {
    [field(1, &field(1, b"greedy")), field(2, b"1.11.0")].concat()
}

/// Checks that a new agent can register, and that a new framework can run a task on it.
fn honest_clients_work(cluster: &mut Cluster, agent_flags: &[&str]) {
    cluster.add_agent(agent_flags);
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("honest"));
    let offer = scheduler.offer();
    scheduler.launch(&offer, &[command_task("t", &offer, "true")], 0.0);
    scheduler.wait_for_state("t", "TASK_FINISHED");
}

#[test]
fn idle_connections_make_room_for_others() {
    let mut cluster = Cluster::master(&["--max_connections=40"]);
    cluster.add_agent(&[]);
    let from_elsewhere = (0..100).map(|_| connect_greedy(cluster.address));
    // Even from the address of the agents.
    let from_here = (0..100).map(|_| TcpStream::connect(cluster.address).unwrap());
    let _idle: Vec<_> = from_elsewhere.chain(from_here).collect();
    cluster.wait_for_metric("runtime/connections_evicted", |count| count >= 160.0);
    honest_clients_work(&mut cluster, &[]);
    assert_eq!(cluster.metric("master/slaves_connected"), 2.0);
    assert_eq!(cluster.metric("master/slave_reregistrations"), 0.0);
}

#[test]
fn endless_frameworks_and_reads_are_refused() {
    let script = "ulimit -d 1500000; exec \"$0\" \"$@\"";
    let flags = ["--max_framework_memory=12MB"];
    let mut cluster = Cluster::wrapped_master(&["sh", "-c", script], &flags);
    let mut events = (0..200).map(|_| subscribe_greedy(cluster.address, 60_000));
    let refusal = events.find(|event| event["type"] == "ERROR").unwrap();
    let message = refusal["error"]["message"].as_str().unwrap();
    assert!(message.contains("--max_framework_memory"), "{message}");
    assert_eq!(cluster.metric("master/subscriptions_over_limit"), 1.0);

    // The state is now larger than the buffers of a socket, so no response ends.
    let read = |path| {
        let mut reader = Connection::over(connect_greedy(cluster.address));
        reader.request("GET", path, &[], b"");
        (reader.stream_head().status, reader)
    };
    assert_eq!(read("/").0, 200);
    let readers: Vec<_> = (0..101).map(|_| read("/state")).collect();
    let statuses: Vec<_> = readers.iter().map(|(status, _)| *status).collect();
    assert_eq!(statuses, [[200; 100].as_slice(), &[429]].concat());
    assert_eq!(read("/").0, 429);
    assert_eq!(
        cluster.metric("runtime/requests_refused_too_many_reads"),
        2.0
    );
    assert!(cluster.get("/slaves")["slaves"].is_array());
    honest_clients_work(&mut cluster, &[]);
}

#[test]
fn a_flood_of_logins_keeps_no_agent_out_and_fills_no_log() {
    const COUNT: usize = 3000;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("credentials");
    write_credentials(&file, "p", "secret");
    let credentials = format!("--credentials={}", file.display());
    let mut cluster = Cluster::master(&["--authenticate_agents", &credentials]);

    // The flood claims to come from the agents' address. The master's answers come back to itself.
    let mut flood = connect_flood(cluster.address);
    for number in 0..COUNT {
        let from = format!("flood-{number}@{}", cluster.address);
        for (name, body) in [
            ("AuthenticateMessage", field(1, from.as_bytes())),
            ("UnregisterSlaveMessage", field(1, &field(1, b"agent"))),
        ] {
            send(&mut flood, &from, name, &body);
        }
    }
    honest_clients_work(&mut cluster, &[&format!("--credential={}", file.display())]);
    cluster.wait_for_metric("master/logins_dropped", |count| count > 0.0);
    cluster.wait_for_metric("runtime/log_lines_dropped", |count| count > 0.0);
    cluster
        .master
        .wait_for_line("further warnings like this are left out");
}

#[test]
fn endless_agents_are_refused() {
    let mut cluster = Cluster::master(&["--max_agents=40"]);
    let mute = TcpListener::bind("127.0.0.2:0").unwrap();
    let mut flood = connect_flood(cluster.address);
    for number in 0..100 {
        let from = format!("slave({number})@{}", mute.local_addr().unwrap());
        send(&mut flood, &from, "RegisterSlaveMessage", &registration());
    }
    cluster.wait_for_metric("master/registrations_over_limit", |count| count == 70.0);
    cluster.wait_for_metric("master/slave_registrations", |count| count == 30.0);
    honest_clients_work(&mut cluster, &[]);
}

#[test]
fn an_agent_above_the_limit_says_why_it_ends() {
    let mut cluster = Cluster::master(&["--max_agents=1"]);
    cluster.add_agent(&[]);
    let agent = spawn_agent(cluster.address, 0, &cluster.folder.path().join("late"), &[]);
    agent.wait_for_line("raise its --max_agents");
    cluster.restart_master();
    cluster.wait_for_metric("master/slaves_connected", |count| count == 1.0);
}

#[test]
fn responses_to_claimed_senders_leave_files_for_others() {
    const COUNT: usize = 400;
    let script = "ulimit -n 300; exec \"$0\" \"$@\"";
    let mut cluster = Cluster::wrapped_master(&["sh", "-c", script], &[]);
    cluster.add_agent(&[]);
    let mut flood = connect_flood(cluster.address);
    let mute: Vec<_> = (0..COUNT)
        .map(|_| TcpListener::bind("127.0.0.2:0").unwrap())
        .collect();
    for listener in &mute {
        let from = format!("flood@{}", listener.local_addr().unwrap());
        send(
            &mut flood,
            &from,
            "AuthenticateMessage",
            &field(1, from.as_bytes()),
        );
    }
    cluster.wait_for_metric("runtime/peer_connections_evicted", |count| count > 340.0);
    cluster.wait_for_metric("runtime/peer_connections", |count| count <= 60.0);
    honest_clients_work(&mut cluster, &[]);
    assert_eq!(cluster.metric("master/slaves_connected"), 2.0);
    assert_eq!(cluster.metric("master/slave_reregistrations"), 0.0);
}
