//! The agent's Unix domain socket for executors.

use std::fs;
use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Command;

use serde_json::json;
use tests::agent::Agent;
use tests::cluster::{Cluster, spawn_agent};
use tests::process::program;
use tests::scheduler::{Scheduler, command_task};

const SOCKET: &str = "agent-1/agent.sock";

fn subscribe(cluster: &Cluster) -> Scheduler {
    let info = json!({"user": tests::user(), "name": "socket", "checkpoint": true});
    Scheduler::subscribe(cluster.address, &info)
}

fn run_until(cluster: &Cluster, command: &str, state: &str) -> Scheduler {
    let mut scheduler = subscribe(cluster);
    let offer = scheduler.offer();
    scheduler.launch(&offer, &[command_task("t", &offer, command)], 1000.0);
    scheduler.wait_for_state("t", state);
    scheduler
}

/// Returns the number of connections that a listening socket has accepted.
fn connections(socket: &Path) -> usize {
    let all = fs::read_to_string("/proc/net/unix").unwrap();
    all.matches(socket.to_str().unwrap()).count() - 1
}

/// Sends requests on one connection, and returns the statuses of the responses.
fn statuses(socket: &Path, heads: &[&str]) -> Vec<u16> {
    let mut stream = UnixStream::connect(socket).unwrap();
    let requests =
        heads.join("\r\nHost: agent\r\n\r\n") + "\r\nHost: agent\r\nConnection: close\r\n\r\n";
    stream.write_all(requests.as_bytes()).unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let responses = text.split("HTTP/1.1 ").skip(1);
    responses.map(|rest| rest[..3].parse().unwrap()).collect()
}

#[test]
fn the_command_executor_uses_the_socket_and_the_next_agent_replaces_it() {
    let mut cluster = Cluster::start();
    let _scheduler = run_until(&cluster, "sleep 1000", "TASK_RUNNING");
    assert!(connections(&cluster.folder.path().join(SOCKET)) > 0);
    let (agent, at) = &mut cluster.agents[0];
    agent.kill();
    agent.restart(at.port());
    agent.wait_for_line("Re-registered with master");
    let socket = cluster.folder.path().join(SOCKET);
    assert_eq!(statuses(&socket, &["GET /api/v1/executor HTTP/1.1"]), [405]);
}

#[test]
fn executors_use_the_port_if_the_socket_is_gone() {
    let cluster = Cluster::start();
    fs::remove_file(cluster.folder.path().join(SOCKET)).unwrap();
    run_until(&cluster, "true", "TASK_FINISHED");
}

#[test]
fn the_socket_serves_only_the_executor_api() {
    let cluster = Cluster::start();
    let socket = cluster.folder.path().join(SOCKET);
    let heads = [
        "POST /slave(1)/mesos.internal.ShutdownMessage HTTP/1.1\r\n\
         Libprocess-From: master@127.0.0.1:1\r\nContent-Length: 0",
        "GET /api/v1/executor HTTP/1.1",
        "GET /state HTTP/1.1",
        "GET /api/v1 HTTP/1.1",
    ];
    // Messages behind other requests take another path through the server.
    assert_eq!(
        statuses(&socket, &heads.repeat(2)),
        [404, 405, 404, 404].repeat(2)
    );
}

#[test]
fn unfit_locations_are_refused() {
    let mut cluster = Cluster::master(&[]);
    let folder = cluster.folder.path().to_owned();
    fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(folder.join("file"), "").unwrap();
    let _other = UnixListener::bind(folder.join("socket")).unwrap();
    let location = |name: &str| format!("--domain_socket_location={}", folder.join(name).display());
    let long = "x".repeat(108);
    for (name, reason) in [
        ("file", "not a socket"),
        ("socket", "in use"),
        ("missing/socket", "cannot access its folder"),
        ("/tmp/socket", "other users can write"),
        (&long, "longer than 107"),
    ] {
        let flags = ["--http_executor_domain_sockets", &location(name)];
        let mut agent = spawn_agent(cluster.address, 0, &folder.join("refused"), &flags);
        agent.wait_for_line(reason);
        assert_eq!(agent.wait().code(), Some(1));
    }
    cluster.add_agent(&[&location("socket")]);
    run_until(&cluster, "test -z $MESOS_DOMAIN_SOCKET", "TASK_FINISHED");
}

#[test]
fn a_new_work_dir_gets_the_socket_despite_a_lax_umask() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command
        .args(["-c", r#"umask 002; exec "$0" "$@""#])
        .arg(program("mesos-agent"))
        .args(["--ip=127.0.0.1", "--port=0", "--master=127.0.0.1:1"]);
    let agent = Agent::start(&mut command, &folder.path().join("new"));
    agent.wait_for_line("serving executors on a domain socket");
}
