//! Checks that master, agent and scheduler all get the settings, endpoints and metrics of the shared start.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Instant;

use tests::agent::Agent;
use tests::cluster::{address, metric};
use tests::http;
use tests::process::{EVENT_TIMEOUT, Process, may_retry, program};

fn command(name: &str) -> Command {
    let mut command = Command::new(program(name));
    command.args(["--ip=127.0.0.1", "--port=0"]);
    command.env("LIBPROCESS_REQUIRE_PEER_ADDRESS_IP_MATCH", "true");
    command
}

/// Sends a message that nobody handles from 127.0.0.1, and returns the status of the response.
fn send_as(daemon: SocketAddr, actor: &str, sender: &str) -> u16 {
    let path = format!("/{actor}/test.Unknown");
    http::call(daemon, "POST", &path, &[("Libprocess-From", sender)], b"").status
}

fn check(daemon: SocketAddr, actor: &str) {
    assert_eq!(send_as(daemon, actor, "test@127.0.0.1:1"), 202, "{actor}");
    assert_eq!(send_as(daemon, actor, "test@127.0.0.2:1"), 400, "{actor}");
    for path in ["/flags".to_owned(), format!("/{actor}/flags")] {
        assert_eq!(http::get(daemon, &path).json()["flags"]["ip"], "127.0.0.1");
    }
    assert!(http::get(daemon, "/version").json()["version"].is_string());
    assert!(metric(daemon, "system/cpus_total") > 0.0);
    // The disk is measured in the background.
    let deadline = Instant::now() + EVENT_TIMEOUT;
    while http::get(daemon, "/metrics/snapshot").json()["system/disk_free_bytes"].is_null() {
        assert!(may_retry(deadline), "{actor} has no disk metrics");
    }
    assert!(metric(daemon, "system/disk_total_bytes") > 0.0);
}

#[test]
fn all_daemons_check_the_senders_of_messages_and_measure_their_disk() {
    let folder = tempfile::tempdir().unwrap();
    let work_dir = |name| format!("--work_dir={}", folder.path().join(name).display());
    let master = Process::start(command("mesos-master").arg(work_dir("master")));
    let at_master = format!("--master={}", address(&master));
    let agent = Agent::start(
        command("mesos-agent").arg(&at_master),
        &folder.path().join("agent"),
    );
    let scheduler =
        Process::start(command("mesos-scheduler").args([at_master, work_dir("scheduler")]));
    check(address(&master), "master");
    check(address(&agent), "slave(1)");
    check(address(&scheduler), "mesos-scheduler");
}
