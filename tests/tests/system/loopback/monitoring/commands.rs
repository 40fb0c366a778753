//! `mesos top`, `inspect`, `doctor` and `agents`, and commands after a failover or without a master.

use std::ffi::OsStr;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::ffi::OsStrExt as _;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::net::{AddressFamily, SocketType, bind, getsockname, socket};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cluster::{Cluster, wait_for_metric};
use tests::process::{EVENT_TIMEOUT, Process, program};
use tests::scheduler::{Scheduler, command_task};

const NODE1: [&str; 2] = ["--hostname=node1", "--resources=cpus:4;mem:4096;disk:4096"];

/// Starts `mesos` with the words of `line` as its arguments.
fn start(master: impl ToString, line: &str) -> Process {
    let mut command = Command::new(program("mesos"));
    command.env("MESOS_MASTER", master.to_string());
    Process::start(command.args(line.split(' ')))
}

/// Runs `mesos`, and returns its exit status and its output with single spaces.
fn run(master: impl ToString, line: &str) -> (i32, String) {
    let mut process = start(master, line);
    let status = process.wait().code().unwrap();
    let words = |line: &str| Vec::from_iter(line.split_whitespace()).join(" ");
    let lines = Vec::from_iter(process.printed().lines().map(words));
    (status, lines.join("\n"))
}

/// Asserts the exit status of `mesos`, and that it prints each of `wanted`.
#[track_caller]
fn assert_prints(cluster: &Cluster, line: &str, status: i32, wanted: &[&str]) {
    let (actual, printed) = run(cluster.address, line);
    let has_all = wanted.iter().all(|words| printed.contains(words));
    assert!(actual == status && has_all, "mesos {line}: {printed}");
}

/// Subscribes the framework `shop`, and launches tasks by their names and commands.
fn launch(cluster: &Cluster, tasks: &[(&str, &str)]) -> Scheduler {
    let info = json!({"user": tests::user(), "name": "shop", "checkpoint": true, "failover_timeout": 600,
        "capabilities": [{"type": "PARTITION_AWARE"}]});
    let mut framework = Scheduler::subscribe(cluster.address, &info);
    for (name, command) in tasks {
        let offer = framework.offer();
        framework.launch(&offer, &[command_task(name, &offer, command)], 0.0);
        framework.wait_for_state(name, "TASK_RUNNING");
        // The offer of the remaining resources may have come before the status.
        let early = framework
            .passed
            .drain(..)
            .filter(|it| it["type"] == "OFFERS");
        for event in Vec::from_iter(early) {
            framework.decline(&event["offers"]["offers"][0], 0.0);
        }
    }
    framework
}

#[test]
fn use_is_shown_beside_requests_and_typos_get_suggestions() {
    let mut cluster = Cluster::master(&["--allocation_interval=50ms"]);
    cluster.add_agent(&NODE1);
    let hungry = "data=$(head -c 12000000 /dev/zero | tr '\\0' x); sleep 600; echo $data";
    let _framework = launch(&cluster, &[("hungry", hungry), ("modest", "sleep 600")]);
    let deadline = Instant::now() + EVENT_TIMEOUT;
    loop {
        let usage: Value = serde_json::from_str(&run(cluster.address, "top --json").1).unwrap();
        let memory = |row: usize| usage["tasks"][row]["used"]["mem_bytes"].as_u64();
        if memory(0)
            .zip(memory(1))
            .is_some_and(|(a, b)| a > b + 10_000_000)
        {
            break;
        }
        assert!(Instant::now() < deadline, "{usage:#}");
        sleep(Duration::from_millis(200));
    }
    let first = [
        "MEMORY HISTORY ID\nhungry node1",
        "MB of 32 MB",
        "These are 1 of 2",
    ];
    assert_prints(
        &cluster,
        "top -n 1 --framework=shop --host=node1",
        0,
        &first,
    );
    assert_prints(&cluster, "top --agents", 0, &["\nnode1 ", " of 4 GB "]);
    let task = ["Command sleep 600", "USED REQUESTED PEAK", " MB 32 MB "];
    assert_prints(&cluster, "inspect modest", 0, &task);
    assert_prints(&cluster, "inspect node1", 0, &["State active", "\nMemory "]);

    for (line, meant) in [
        ("logs hungyr", "hungry"),
        ("why modets", "modest"),
        ("why shpo", "shop"),
        ("teardown shpo", "shop"),
        ("top --framework=shpo", "shop"),
        ("drain nod1", "node1"),
        ("inspect nod1", "node1"),
        ("docter", "doctor"),
    ] {
        assert_prints(&cluster, line, 1, &[&format!("Did you mean '{meant}'?")]);
    }
}

#[test]
fn a_hoarding_framework_and_an_unreachable_agent_are_reported() {
    let mut cluster = Cluster::master(&[
        "--hostname=127.0.0.1",
        "--agent_ping_timeout=2secs",
        "--max_agent_ping_timeouts=3",
    ]);
    assert_prints(&cluster, "doctor", 1, &["FAIL agents There is no agent"]);
    let agent = cluster.add_agent(&NODE1);
    let mut framework = launch(&cluster, &[("web", "sleep 600")]);
    framework.offer();
    // The exit status depends on this machine's disk.
    let (_, report) = run(cluster.address, "doctor");
    for line in [
        "ok agents 1 connected",
        "ok addresses 2 daemons respond",
        "ok clocks",
        "ok versions",
        "ok zookeeper Not in use",
        "WARN frameworks Holding offers for more than 5 s: shop (1)\nNo other framework",
        "ok open ports",
    ] {
        assert!(report.contains(line), "{line} in\n{report}");
    }

    cluster.agents[0].0.signal(Signal::STOP);
    cluster.wait_for_metric("master/slaves_unreachable", |count| count == 1.0);
    let reason = format!("node1 at {agent} is unreachable: health check timed out.");
    let listed = ["\nnode1 unreachable ", &reason, "Its tasks: web"];
    assert_prints(&cluster, "agents", 0, &listed);
    assert_prints(
        &cluster,
        "agents --missing",
        0,
        &[" 1 health check timed out "],
    );
    assert_prints(&cluster, "ps", 0, &["web unreachable", " shop node1 "]);
    assert_prints(&cluster, "inspect web", 0, &[&reason]);
    start(cluster.address, "logs --follow web").wait_for_line("Waiting to go on");
    assert_prints(&cluster, "drain node1", 1, &[&reason]);
    let found = ["FAIL agents Unreachable: node1 (health check timed out)"];
    assert_prints(&cluster, "doctor", 1, &[found[0], "FAIL outages Frozen"]);

    cluster.agents[0].0.signal(Signal::CONT);
    cluster.wait_for_metric("master/slaves_active", |count| count == 1.0);
    assert_eq!(run(cluster.address, "agents --missing --json").1, "[]");
}

#[test]
fn a_missing_agent_is_removed_after_a_confirmation() {
    let mut cluster =
        Cluster::master(&["--agent_ping_timeout=1secs", "--max_agent_ping_timeouts=4"]);
    cluster.add_agent(&NODE1);
    cluster.agents[0].0.kill();
    cluster.wait_for_metric("master/slaves_unreachable", |count| count == 1.0);
    assert_prints(
        &cluster,
        "doctor",
        1,
        &["FAIL outages Stopped", "systemctl start mesos-agent"],
    );
    assert_prints(
        &cluster,
        "drain --gone node1",
        1,
        &["is unreachable", "Add --yes"],
    );
    assert_prints(
        &cluster,
        "drain --gone --yes node1",
        0,
        &["node1 has left the cluster"],
    );
    assert_eq!(run(cluster.address, "agents --missing --json").1, "[]");
}

#[test]
fn logs_and_lists_hold_up_after_a_failover() {
    let mut cluster = Cluster::master(&["--allocation_interval=50ms"]);
    let agent = cluster.add_agent(&NODE1);
    let signal = cluster.folder.path().join("signal");
    let waits = format!("echo before; until [ -e {signal:?} ]; do sleep 0.1; done; echo after");
    let mut framework = launch(&cluster, &[("waits", &waits), ("done", "echo old")]);
    framework.wait_for_state("done", "TASK_FINISHED");
    wait_for_metric(agent, "slave/executors_terminated", |count| count == 1.0);
    let mut follow = start(cluster.address, "logs --follow waits");
    follow.wait_for_line("before");

    cluster.agents[0].0.signal(Signal::STOP);
    cluster.restart_master();
    follow.wait_for_line("Waiting to go on");
    assert_prints(
        &cluster,
        "ps",
        0,
        &["incomplete: 1 of 1 agents have not returned"],
    );
    assert_prints(&cluster, "agents", 0, &["\nnode1 recovering "]);
    assert_prints(&cluster, "logs done", 1, &["could not be asked"]);

    cluster.agents[0].0.signal(Signal::CONT);
    cluster.wait_for_metric("master/slaves_active", |count| count == 1.0);
    assert!(!run(cluster.address, "ps").1.contains("This list"));
    assert_prints(&cluster, "ps --all", 0, &["ended under an earlier master"]);
    assert_eq!(run(cluster.address, "logs done"), (0, "old".to_owned()));
    assert_prints(&cluster, "why done", 0, &["It finished"]);
    assert!(!follow.has_ended());
    fs::write(&signal, "").unwrap();
    assert_eq!(follow.wait().code(), Some(0), "{}", follow.printed());
    let printed = follow.printed();
    let output = printed.lines().filter(|it| !it.starts_with("Waiting"));
    assert_eq!(Vec::from_iter(output), ["before", "after"]);
}

#[test]
fn a_missing_master_takes_two_lines() {
    // A socket that doesn't listen keeps its port, and refuses connections.
    let closed = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
    bind(&closed, &SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let address = SocketAddr::try_from(getsockname(&closed).unwrap()).unwrap();
    for line in [
        "ps",
        "agents",
        "top",
        "doctor",
        "logs -f x",
        "why x",
        "status",
    ] {
        let (status, printed) = run(address, line);
        assert_eq!(
            (status, printed.lines().count()),
            (1, 2),
            "{line}: {printed}"
        );
        assert!(printed.contains("Is a master running there?"), "{printed}");
    }
    let url = format!("zk://{address}/mesos");
    let (status, printed) = run(&url, "ps");
    assert_eq!((status, printed.lines().count()), (1, 2), "{printed}");
    let (status, printed) = run(&url, "doctor");
    let finding = format!("FAIL zookeeper Not serving: {address}");
    assert!(status == 1 && printed.contains(&finding), "{printed}");
}

#[test]
fn the_doctor_names_an_only_master_that_is_frozen() {
    let mute = TcpListener::bind("127.0.0.1:0").unwrap();
    let (status, printed) = run(mute.local_addr().unwrap(), "doctor");
    assert!(
        status == 1 && printed.contains("Frozen") && !printed.contains("--master"),
        "{printed}"
    );
}

#[test]
fn arguments_that_are_not_text_are_refused() {
    for name in ["mesos-execute", "mesos-local"] {
        let argument = OsStr::from_bytes(b"--name=caf\xe9");
        let mut process = Process::start(Command::new(program(name)).arg(argument));
        assert_eq!(process.wait().code(), Some(1), "{}", process.printed());
        assert!(process.printed().contains("is not UTF-8"), "{name}");
    }
}
