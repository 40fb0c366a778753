//! The page of actors, `mesos actors` and `mesos trace` with a real cluster.

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cluster::{Cluster, write_credentials};
use tests::http;
use tests::process::{Process, program};
use tests::scheduler::{Scheduler, command_task, framework_info};

pub(super) fn start(master: SocketAddr, arguments: &[&str]) -> Process {
    let mut command = Command::new(program("mesos"));
    command.env("MESOS_MASTER", master.to_string());
    Process::start(command.args(arguments))
}

/// Returns the output of `mesos`. Panics if it ends with another status.
#[track_caller]
pub(super) fn mesos(master: SocketAddr, status: i32, arguments: &[&str]) -> String {
    let mut process = start(master, arguments);
    let code = process.wait().code();
    assert_eq!(code, Some(status), "{arguments:?}: {}", process.printed());
    process.printed()
}

/// Asserts that lines with these words follow each other.
#[track_caller]
pub(super) fn assert_in_order(text: &str, expected: &[&[&str]]) {
    let mut lines = text.lines();
    for words in expected {
        let has_them = |line: &str| words.iter().all(|word| line.contains(word));
        assert!(lines.any(has_them), "{words:?} in:\n{text}");
    }
}

/// Launches a task that fetches a file from the returned server, so that its launch lasts until that responds.
pub(crate) fn launch_slowly(scheduler: &mut Scheduler, id: &str) -> TcpListener {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let offer = scheduler.offer();
    let mut task = command_task(id, &offer, "sleep 1000");
    let uri = format!("http://{}/file", server.local_addr().unwrap());
    task["command"]["uris"] = json!([{"value": uri}]);
    scheduler.launch(&offer, &[task], 0.0);
    server
}

#[test]
fn commands_follow_a_launch_and_show_the_actors() {
    // A periodic allocation could make the offer before the traced one does.
    let mut cluster = Cluster::master(&["--allocation_interval=1hrs"]);
    cluster.add_agent(&["--resources=cpus:8;mem:4096"]);
    let (master, agent) = (cluster.address, cluster.agents[0].1.to_string());
    let files = ["perfetto", "otlp"].map(|name| cluster.folder.path().join(name));
    let [perfetto, otlp] = files.each_ref().map(|it| it.to_str().unwrap());
    let arguments = [
        "trace",
        "--all",
        "--perfetto",
        perfetto,
        "--otlp",
        otlp,
        "--",
        "echo",
        "a  b",
    ];
    let text = mesos(master, 0, &arguments);
    let expected: &[&[&str]] = &[
        &["master", "SUBSCRIBE"],
        &["allocator", "AddFramework"],
        &["master", "OFFERS → scheduler"],
        &["master", "ACCEPT ← scheduler"],
        &["slave(1)", "RunTaskMessage"],
        &["slave(1)", "write checkpoint"],
        &["slave(1)", "launch"],
        &["slave(1)", "LAUNCH → executor"],
        &["slave(1)", "UPDATE TASK_"],
        &["master", "UPDATE TASK_RUNNING → scheduler"],
        &["Launch of trace-"],
    ];
    assert_in_order(&text, expected);
    assert!(
        text.contains("a  b") && !text.contains("not finished"),
        "{text}"
    );
    for (file, key) in files.iter().zip(["traceEvents", "resourceSpans"]) {
        let saved: Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
        assert!(saved[key].to_string().contains(&agent), "{key}");
    }

    let text = mesos(master, 0, &["actors"]);
    let expected: &[&[&str]] = &[
        &["ACTOR", "MAILBOX"],
        &["allocator"],
        &["FROM", "TO"],
        &["schedulers", "master"],
        &[&agent, "connected"],
    ];
    assert_in_order(&text, expected);
    let text = mesos(master, 0, &["actors", &agent, "--actor", "slave(1)"]);
    assert!(text.contains("result launch container"), "{text}");
    assert!(!text.contains("{{") && !text.contains('<'), "{text}");
    assert!(mesos(master, 1, &["actors", "--actor=nobody"]).contains("allocator"));
    assert!(mesos(master, 1, &["actors", "nowhere"]).contains("mesos agents"));

    // A launch of another framework, which hangs.
    let mut trace = start(master, &["trace", "--task=slow"]);
    trace.wait_for_line("Waiting for the next launch");
    let mut scheduler = Scheduler::subscribe(master, &framework_info("test"));
    let _server = launch_slowly(&mut scheduler, "slow");
    start(master, &["actors", "--watch", &agent]).wait_for_line("! slave(1) has been waiting");
    trace.signal(Signal::INT);
    assert_eq!(trace.wait().code(), Some(1));
    let expected: &[&[&str]] = &[
        &["Launch of slow", "not finished"],
        &["At", &agent],
        &["slave(1) has been waiting for \"launch container\""],
    ];
    assert_in_order(&trace.printed(), expected);
}

#[test]
fn the_page_and_its_traces_obey_the_rules() {
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "ops", "secret");
    fs::write(&credentials, "ops secret\ndev secret\nweb secret\n").unwrap();
    let only = |principals: &[&str], object: &str| {
        json!([
            {"principals": {"values": principals}, object: {"type": "ANY"}},
            {"principals": {"type": "NONE"}, object: {"type": "ANY"}},
        ])
    };
    let acls = json!({
        "get_endpoints": only(&["ops", "dev"], "paths"),
        "view_tasks": only(&["ops", "web"], "users"),
    });
    let cluster = Cluster::master(&[
        "--authenticate_http_readonly",
        "--authenticate_http_readwrite",
        &format!("--credentials={}", credentials.display()),
        &format!("--acls={acls}"),
    ]);
    for (basic, expected) in [
        ("", [401, 401, 401, 401]),
        ("Basic b3BzOnNlY3JldA==", [200, 200, 200, 200]), // ops
        ("Basic ZGV2OnNlY3JldA==", [200, 200, 403, 403]), // dev
        ("Basic d2ViOnNlY3JldA==", [403, 403, 403, 403]), // web
    ] {
        let requests = [
            ("GET", ""),
            ("GET", "data"),
            ("GET", "traces"),
            ("POST", "traces"),
        ];
        let found = requests.map(|(method, path)| {
            let (path, headers) = (format!("/__actors__/{path}"), [("Authorization", basic)]);
            http::call(cluster.address, method, &path, &headers, b"").status
        });
        assert_eq!(found, expected, "{basic}");
    }
    let refusal = mesos(
        cluster.address,
        1,
        &["actors", &cluster.address.to_string()],
    );
    assert!(refusal.contains("MESOS_PRINCIPAL"), "{refusal}");

    let rules = json!({"disabled_endpoints": {"paths": ["/__processes__"]}});
    let cluster = Cluster::master(&[&format!("--firewall_rules={rules}")]);
    assert_eq!(http::get(cluster.address, "/__actors__/data").status, 403);
}

#[test]
#[expect(unreachable_pub, reason = "a public method is a request")]
fn the_trace_of_a_request_without_a_response_fails() {
    use actors::runtime::{self, Node, NodeConfig, Placement, Reply, World, actor};

    struct Fetcher(Vec<Reply<u64>>);

    #[actor]
    impl Fetcher {
        pub fn fetch(&mut self, reply: Reply<u64>) {
            self.0.push(reply);
        }
    }

    runtime::run(async {
        let node = Node::start(NodeConfig::new(([127, 0, 0, 1], 0).into()))
            .await
            .unwrap();
        let fetcher = node
            .spawn("fetcher", Fetcher(Vec::new()), Placement::Here)
            .unwrap();
        let (client, address) = (Node::offline(World::Real), node.address());
        let mut printed = tokio::task::spawn_blocking(move || {
            let node = format!("--node={address}");
            let trace = mesos(
                address,
                1,
                &["trace", "--message=fetcher.fetch", "--timeout=15s", &node],
            );
            trace + &mesos(address, 0, &["actors", &address.to_string()])
        });
        let fetcher =
            client.client_with_timeout::<Fetcher>(fetcher.pid(), Duration::from_millis(200));
        let printed = loop {
            tokio::select! {
                printed = &mut printed => break printed.unwrap(),
                response = fetcher.fetch() => assert!(response.is_err()),
            }
        };
        let lines: [&[&str]; 2] = [
            &["fetcher has not finished fetcher.fetch yet"],
            &["fetcher", "waits for fetcher.fetch"],
        ];
        assert_in_order(&printed, &lines);
    });
}
