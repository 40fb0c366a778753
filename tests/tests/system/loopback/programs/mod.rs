//! Tests the command-line programs: flags, exit codes, `mesos-execute` and `mesos-local`.

mod chassis;
mod names;
mod settings;
mod terminal;
mod which_cluster;

use std::process::Command;

use tests::cluster::Cluster;
use tests::http;
use tests::process::{Process, may_retry, program};

pub(crate) fn run(name: &str, args: &[&str]) -> (Option<i32>, String) {
    let mut process = Process::start(Command::new(program(name)).args(args));
    let code = process.wait().code();
    (code, process.printed())
}

#[test]
fn wrong_flags_are_clear_errors_with_exit_code_1() {
    let folder = tempfile::tempdir().unwrap();
    let work_dir = &*format!("--work_dir={}", folder.path().display());
    for (name, args, words) in [
        ("mesos-master", vec!["--nonsense=1"], "nonsense"),
        ("mesos-master", vec![], "work_dir"),
        (
            "mesos-master",
            vec![work_dir, "--agent_ping_timeout=5m"],
            "agent_ping_timeout",
        ),
        (
            "mesos-master",
            vec![work_dir, "--port=5050", "--port=5051"],
            "port",
        ),
        ("mesos-agent", vec!["--master=127.0.0.1:5050"], "work_dir"),
        ("mesos-agent", vec![work_dir], "master"),
        (
            "mesos-slave",
            vec![work_dir, "--master=127.0.0.1:5050", "--foo"],
            "foo",
        ),
        (
            "mesos-agent",
            vec![work_dir, "--ip=127.0.0.1", "--master=nonsense"],
            "nonsense",
        ),
    ] {
        let (code, printed) = run(name, &args);
        assert_eq!(code, Some(1), "{name} {args:?}: {printed}");
        assert!(printed.contains(words), "{name} {args:?}: {printed}");
    }
}

#[test]
fn help_lists_every_flag_and_the_version_is_printed() {
    for name in [
        "mesos-master",
        "mesos-agent",
        "mesos-execute",
        "mesos-local",
    ] {
        let (code, printed) = run(name, &["--help"]);
        assert_eq!(code, Some(0), "{printed}");
        assert!(printed.contains("--[no-]help"), "{name}: {printed}");
        let (code, printed) = run(name, &["--version"]);
        assert_eq!(code, Some(0), "{printed}");
        assert!(printed.starts_with("mesos 1."), "{printed}");
    }
}

#[test]
fn execute_prints_each_state_and_exits_like_the_task() {
    let cluster = Cluster::start();
    let master = format!("--master={}", cluster.address);
    let (code, printed) = run(
        "mesos-execute",
        &[&master, "--name=hello", "--command=echo hello; sleep 0.1"],
    );
    assert_eq!(code, Some(0), "{printed}");
    for words in [
        "Subscribed with ID",
        "Submitted task",
        "TASK_RUNNING",
        "TASK_FINISHED",
    ] {
        assert!(printed.contains(words), "{words}: {printed}");
    }
    let (code, printed) = run(
        "mesos-execute",
        &[&master, "--name=bad", "--command=exit 7"],
    );
    assert_ne!(code, Some(0), "{printed}");
    assert!(
        printed.contains("TASK_FAILED") && printed.contains("status 7"),
        "{printed}"
    );
    // The program only closes its connection, and the master then removes the framework.
    let deadline = std::time::Instant::now() + tests::process::EVENT_TIMEOUT;
    while cluster.get("/frameworks")["frameworks"] != serde_json::json!([]) {
        assert!(may_retry(deadline), "the framework stays");
    }
}

#[test]
fn local_runs_a_whole_cluster_and_exits_on_ctrl_c() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(program("mesos-local"));
    command
        .arg("--port=0")
        .arg("--agent_port=0")
        .arg("--num_agents=2")
        .arg(format!("--work_dir={}", folder.path().display()));
    let mut local = Process::start(&mut command);
    let line = local.wait_for_line("Ready. Open http://");
    let address = line
        .split("http://")
        .nth(1)
        .unwrap()
        .split('/')
        .next()
        .unwrap();
    let address: std::net::SocketAddr = address.parse().unwrap();
    let slaves = http::get(address, "/slaves").json();
    assert_eq!(slaves["slaves"].as_array().unwrap().len(), 2, "{slaves:#}");
    let page = http::get(address, "/");
    assert_eq!(page.status, 200);
    assert!(page.text().contains("<title>"));
    let master = format!("--master={address}");
    let (code, printed) = run("mesos-execute", &[&master, "--name=x", "--command=true"]);
    assert_eq!(code, Some(0), "{printed}");
    local.signal(rustix::process::Signal::INT);
    assert_eq!(local.wait().code(), Some(0));
}

#[test]
fn local_ends_the_tasks_of_an_agent_that_it_no_longer_starts() {
    let folder = tempfile::tempdir().unwrap();
    let start = |agents: &str| {
        let mut command = Command::new("env");
        command
            .arg("--default-signal=HUP")
            .arg(program("mesos-local"));
        command.env("XDG_STATE_HOME", folder.path());
        command.arg(format!("--work_dir={}", folder.path().display()));
        Process::start(command.args(["--port=0", agents]))
    };
    let mut local = start("--num_agents=1");
    let ready = local.wait_for_line("Ready");
    let master = format!("--master={}", ready.split('/').nth(2).unwrap());
    let file = folder.path().join("db.yaml");
    let service =
        "service: db\ncommand: exec sleep 26991\nports: []\nvolumes: [{path: data, size: 1MB}]";
    std::fs::write(&file, service).unwrap();
    let (code, printed) = run("mesos", &["deploy", &master, file.to_str().unwrap()]);
    assert_eq!(code, Some(0), "{printed}");
    // As root, the task has process IDs of its own.
    let is_running = || {
        let mut processes = std::fs::read_dir("/proc").unwrap().flatten();
        processes.any(|process| {
            std::fs::read(process.path().join("cmdline"))
                .is_ok_and(|words| words == b"sleep\x0026991\0")
        })
    };
    crate::loopback::scheduler_api::eventually("the task runs", is_running);
    local.signal(rustix::process::Signal::KILL);
    local.wait();
    assert!(is_running());

    let mut local = start("--num_agents=0");
    local.wait_for_line("until you give --num_agents=1");
    assert!(!is_running());
    local.wait_for_line("Ready");
    local.signal(rustix::process::Signal::HUP);
    assert_eq!(local.wait().code(), Some(0));
}

#[test]
fn local_names_the_proxy_that_has_its_port_after_a_crash_and_cleans_up() {
    const ADDRESS: &str = "127.0.0.1:26990";
    let folder = tempfile::tempdir().unwrap();
    let start = |flags: &[&str]| {
        let mut command = Command::new(program("mesos-local"));
        command.arg(format!("--work_dir={}", folder.path().display()));
        Process::start(command.arg("--scheduler_port=0").args(flags))
    };
    let mut local = start(&["--port=26990"]);
    local.wait_for_line("Ready");
    let file = folder.path().join("web.yaml");
    let service = "service: web\ncommand: sleep 600\nports: [{publish: 26990}]";
    std::fs::write(&file, service).unwrap();
    let master = format!("--master={ADDRESS}");
    let (_, printed) = run("mesos", &["deploy", &master, file.to_str().unwrap()]);
    assert!(printed.contains("Free port 26990"), "{printed}");
    local.signal(rustix::process::Signal::KILL);
    local.wait();
    crate::loopback::scheduler_api::eventually("the proxy takes the port", || {
        std::net::TcpStream::connect(ADDRESS).is_ok()
    });

    let mut refused = start(&["--port=26990"]);
    let code = refused.wait().code();
    let mut cleaned = start(&["--port=0", "--recover=cleanup"]);
    let ready = cleaned.wait_for_line("Ready");
    let master = format!("--master={}", ready.split('/').nth(2).unwrap());
    let (status, printed) = run("mesos", &["status", &master]);
    assert!(status.is_some() && printed.contains("web"), "{printed}");
    cleaned.signal(rustix::process::Signal::INT);
    assert_eq!((code, cleaned.wait().code()), (Some(1), Some(0)));
    let printed = refused.printed();
    assert!(printed.contains("First end it with `kill "), "{printed}");
}
