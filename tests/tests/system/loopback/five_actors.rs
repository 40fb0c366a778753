//! Master, allocator, registrar, agent and executor as visible actors.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tests::cluster::{self, Cluster, write_credentials};
use tests::http::{self, Answer, Connection};
use tests::process::{Process, program};
use tests::scheduler::{Scheduler, command_task, framework_info};

use super::introspection::{assert_in_order, mesos, start};

fn view_path(scheduler: &Scheduler, task: &str) -> String {
    format!(
        "/executor-actors?framework_id={}&task_id={task}",
        scheduler.framework
    )
}

/// Starts `mesos trace` for the next launch.
fn await_launch(master: SocketAddr) -> Process {
    let trace = start(master, &["trace", "--all"]);
    trace.wait_for_line("Waiting for the next launch");
    trace
}

/// Returns the waterfall of a trace, which must finish.
#[track_caller]
fn waterfall(mut trace: Process) -> String {
    assert!(trace.wait().success(), "{}", trace.printed());
    trace.printed()
}

/// Returns the names of the messages that an actor of a daemon has handled from a sender.
fn handled(daemon: SocketAddr, from: &str, to: &str) -> String {
    let view = http::get(daemon, "/__actors__/data").json();
    let is = |party: &Value, name| party["name"].as_str().unwrap().starts_with(name);
    let mut flows = view["flows"].as_array().unwrap().iter();
    let flow = flows.find(|it| is(&it["from"], from) && is(&it["to"], to));
    flow.unwrap_or_else(|| panic!("{from} to {to}: {view:#}"))["names"].to_string()
}

#[test]
fn all_five_are_actors_with_named_messages() {
    let cluster = Cluster::start();
    let (master, agent) = (cluster.address, cluster.agents[0].1);

    // A launch is traced through the executor.
    let trace = await_launch(master);
    let mut scheduler = Scheduler::subscribe(master, &framework_info("test"));
    let offer = scheduler.offer();
    let id = "ct:1:0:web:";
    let mut task = command_task(id, &offer, "sleep 1000");
    task["name"] = json!("web");
    scheduler.launch(&offer, &[task], 0.0);
    scheduler.wait_for_state(id, "TASK_RUNNING");
    let expected: &[&[&str]] = &[
        &["master", "ACCEPT"],
        &["slave(1)", "LAUNCH → executor"],
        &["task-executor(1)", "Launch"],
        &["task-executor(1)", "start task"],
        &["task-executor(1)", "UPDATE TASK_RUNNING → agent"],
        &["slave(1)", "UPDATE TASK_RUNNING"],
        &["master", "UPDATE TASK_RUNNING → scheduler"],
    ];
    assert_in_order(&waterfall(trace), expected);

    // Each of the daemons' four declares its messages, and has handled them under those names.
    for (daemon, from, to, message) in [
        (
            master,
            "slave",
            "master",
            "mesos.internal.RegisterSlaveMessage",
        ),
        (
            master,
            "master",
            "hierarchical-allocator",
            "mesos.allocator.AddAgent",
        ),
        (master, "master", "registrar", "mesos.registrar.Apply"),
        (agent, "master", "slave(1)", "mesos.internal.RunTaskMessage"),
    ] {
        let help = http::get(daemon, "/help").text();
        let is_declared =
            |line: &str| line.starts_with(&format!("## {to}")) && line.contains(message);
        assert!(help.lines().any(is_declared), "{message}: {help}");
        let handled = handled(daemon, from, to);
        assert!(handled.contains(message), "{message}: {handled}");
    }

    // So does the executor, which has no port.
    let view = cluster.get(&view_path(&scheduler, id));
    assert_eq!(view["messages"]["mesos.executor.Launch"], "Starts a task.");
    assert!(view["address"].as_str().unwrap().ends_with(":0"), "{view}");
    let expected: &[&[&str]] = &[
        &["Actors of the executor of web"],
        &["task-executor(1)", "idle"],
        &["agent", "task-executor(1)", "Launch"],
    ];
    assert_in_order(&mesos(master, 0, &["actors", "web"]), expected);
    assert!(mesos(master, 0, &["actors", id, "--json"]).contains("mesos.executor.Kill"));

    // A framework in Rust is an actor, and so is its own executor.
    scheduler.teardown();
    let mut framework = Command::new(program("example-primes"));
    framework.args([&master.to_string(), "127.0.0.1:0"]);
    let framework = Process::start(framework.arg(cluster.folder.path().join("primes.json")));
    let (address, trace) = (cluster::address(&framework), await_launch(master));
    let job = http::call(address, "POST", "/primes/jobs", &[], b"100000000");
    assert_eq!(job.status, 201);
    let expected: &[&[&str]] = &[
        &["slave(1)", "LAUNCH → executor"],
        &["executor", "Launch"],
        &["executor", "UPDATE TASK_RUNNING → agent"],
    ];
    assert_in_order(&waterfall(trace), expected);
    assert!(handled(address, "HTTP clients", "primes").contains("jobs"));
    let events = mesos(master, 0, &["actors", "primes", "--actor=primes"]);
    assert!(events.contains("call OFFERS"), "{events}");
    let ended = mesos(master, 1, &["actors", "web", "--framework=test"]);
    assert!(ended.contains("has ended"), "{ended}");
}

#[test]
fn a_trace_follows_a_launch_that_fails_in_a_shared_executor() {
    let cluster = Cluster::start();
    let trace = await_launch(cluster.address);
    let mut scheduler = Scheduler::subscribe(cluster.address, &framework_info("test"));
    let offer = scheduler.offer();
    let mut task = command_task("t", &offer, "/no/such/program");
    task["command"]["shell"] = json!(false);
    task["labels"] = json!({"labels": [{"key": "share_executor", "value": "true"}]});
    scheduler.launch(&offer, &[task], 0.0);
    scheduler.wait_for_state("t", "TASK_FAILED");
    let expected: &[&[&str]] = &[
        &["task-executor(1)", "UPDATE TASK_FAILED → agent"],
        &["master", "UPDATE TASK_FAILED → scheduler"],
    ];
    let text = waterfall(trace);
    assert_in_order(&text, expected);
    assert!(
        !text.contains("TASK_STARTING"),
        "the executor is not shared: {text}"
    );
}

/// An executor that the test plays, by the API of Apache Mesos.
struct ForeignExecutor {
    agent: SocketAddr,
    framework: String,
    events: Connection,
}

impl ForeignExecutor {
    /// Subscribes as the executor `e`, with a note or without.
    fn subscribe(agent: SocketAddr, framework: &str, note: Option<&str>) -> Self {
        let mut executor = Self {
            agent,
            framework: framework.to_owned(),
            events: Connection::open(agent),
        };
        let call = executor.call(json!({"type": "SUBSCRIBE", "subscribe": {}}), note);
        let headers = [("Content-Type", "application/json")];
        (executor.events).request(
            "POST",
            "/api/v1/executor",
            &headers,
            call.to_string().as_bytes(),
        );
        assert_eq!(executor.events.stream_head().status, 200);
        executor
    }

    fn call(&self, mut call: Value, note: Option<&str>) -> Value {
        call["framework_id"] = json!({"value": self.framework});
        call["executor_id"] = json!({"value": "e"});
        if let Some(note) = note {
            call["message"] = json!({"data": STANDARD.encode(note)});
        }
        call
    }

    fn post(&self, call: Value, note: Option<&str>) {
        let answer = http::post(self.agent, "/api/v1/executor", &self.call(call, note));
        assert_eq!(answer.status, 202, "{}", answer.text());
    }

    /// Reads events until one has this type.
    fn wait_for(&mut self, kind: &str) -> Value {
        loop {
            let record = String::from_utf8(self.events.chunk().unwrap()).unwrap();
            let event: Value = serde_json::from_str(record.split_once('\n').unwrap().1).unwrap();
            if event["type"] == kind {
                return event;
            }
        }
    }
}

#[track_caller]
fn assert_answer(answer: &Answer, status: u16, words: &str) {
    let text = answer.text();
    assert!(
        answer.status == status && text.contains(words),
        "{}: {text}",
        answer.status
    );
}

#[test]
fn an_executor_that_cannot_be_shown_says_why_and_works() {
    let cluster = Cluster::start();
    let (master, agent) = (cluster.address, cluster.agents[0].1);
    let trace = await_launch(master);
    let mut info = framework_info("test");
    info["checkpoint"] = json!(true);
    let mut scheduler = Scheduler::subscribe(master, &info);
    let offer = scheduler.offer();
    // The test may subscribe only when the executor's container runs.
    let started = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = started.local_addr().unwrap().port();
    let script = format!("bash -c ': > /dev/tcp/127.0.0.1/{port}'; sleep 1000");
    let mut task = command_task("t", &offer, &script);
    let command = task.as_object_mut().unwrap().remove("command");
    task["executor"] = json!({"executor_id": {"value": "e"}, "command": command});
    scheduler.launch(&offer, &[task], 0.0);
    started.accept().unwrap();
    let path = view_path(&scheduler, "t");
    assert_answer(&http::get(master, &path), 409, "not connected");

    // It gets no notes, and the trace shows only its time.
    let mut executor = ForeignExecutor::subscribe(agent, &scheduler.framework, None);
    assert_eq!(executor.wait_for("LAUNCH").get("message"), None);
    let status = json!({
        "task_id": {"value": "t"},
        "state": "TASK_RUNNING",
        "source": "SOURCE_EXECUTOR",
        "uuid": STANDARD.encode(b"012345A7\x80ABCDEFG"),
    });
    // A reply to another trace counts for nothing.
    let reply =
        json!({"trace": {"traceparent": format!("00-{:032}-{:016}-01", 1, 1), "events": []}});
    executor.post(
        json!({"type": "UPDATE", "update": {"status": status}}),
        Some(&reply.to_string()),
    );
    scheduler.wait_for_state("t", "TASK_RUNNING");
    assert_in_order(&waterfall(trace), &[&["UPDATE TASK_RUNNING ← executor"]]);
    let refusal = mesos(master, 1, &["actors", "t"]);
    assert!(
        refusal.contains("can't be shown: it is of Apache Mesos"),
        "{refusal}"
    );

    // One that promises a view and sends nonsense times out.
    let mut executor = ForeignExecutor::subscribe(agent, &scheduler.framework, Some("\"hello\""));
    executor.wait_for("SUBSCRIBED");
    let mut client = Connection::open(master);
    client.request("GET", &path, &[], b"");
    assert!(executor.wait_for("HEARTBEAT")["message"].is_object());
    executor.post(json!({"type": "HEARTBEAT"}), Some("{\"view\": 1}"));
    assert_answer(&client.answer(false), 504, "has not responded");
    assert_eq!(
        cluster::metric(agent, "slave/executor_inspections_unanswered"),
        1.0
    );

    // The end of its stream ends an open question.
    client.request("GET", &path, &[], b"");
    executor.wait_for("HEARTBEAT");
    drop(executor);
    assert_answer(&client.answer(false), 409, "not connected");
    assert_answer(&http::get(agent, "/executor-actors"), 400, "task_id");
    assert_answer(
        &http::get(master, &view_path(&scheduler, "other")),
        404,
        "no task",
    );
}

#[test]
fn a_member_sees_only_the_executors_of_her_team() {
    let folder = tempfile::tempdir().unwrap();
    let [credentials, credential] = ["all", "agent"].map(|name| folder.path().join(name));
    write_credentials(&credentials, "agent", "secret\nshop secret\nblog secret");
    write_credentials(&credential, "agent", "secret");
    let own = |team| json!({"principals": {"values": [team]}, "users": {"values": [format!("teams/{team}")]}});
    let acls = json!({
        "view_containers": [own("shop"), own("blog"), {"principals": {"type": "NONE"}, "users": {"type": "ANY"}}],
        "register_agents": [
            {"principals": {"values": ["agent"]}, "agents": {"type": "ANY"}},
            {"principals": {"type": "NONE"}, "agents": {"type": "ANY"}},
        ],
        "get_endpoints": [{"principals": {"type": "NONE"}, "paths": {"type": "ANY"}}],
    });
    let acls = format!("--acls={acls}");
    let both = [
        "--authenticate_http_readonly",
        "--close_unlisted_endpoints",
        &acls,
    ];
    let of_master = format!("--credentials={}", credentials.display());
    let mut cluster =
        Cluster::master(&[&both[..], &[&of_master, "--authenticate_agents"]].concat());
    let of_agent = [
        format!("--http_credentials={}", credentials.display()),
        format!("--credential={}", credential.display()),
    ];
    let agent = cluster.add_agent(&[&both[..], &[&of_agent[0], &of_agent[1]]].concat());
    let mut info = framework_info("shop");
    info["role"] = json!("teams/shop");
    let mut scheduler = Scheduler::subscribe(cluster.address, &info);
    let offer = scheduler.offer();
    scheduler.launch(&offer, &[command_task("t", &offer, "sleep 1000")], 0.0);
    scheduler.wait_for_state("t", "TASK_RUNNING");

    let get = |daemon, team: &str, task| {
        let login = format!("Basic {}", STANDARD.encode(format!("{team}:secret")));
        http::call(
            daemon,
            "GET",
            &view_path(&scheduler, task),
            &[("Authorization", &login)],
            b"",
        )
    };
    for daemon in [cluster.address, agent] {
        assert_answer(&get(daemon, "shop", "t"), 200, "task-executor");
        assert_eq!(get(daemon, "stranger", "t").status, 401);
    }
    assert_answer(&get(cluster.address, "blog", "t"), 403, "view_containers");
    // The agent doesn't tell whether the task exists.
    assert_answer(
        &get(agent, "blog", "t"),
        409,
        &get(agent, "blog", "other").text(),
    );
}
