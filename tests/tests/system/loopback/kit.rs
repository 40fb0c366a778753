//! Tests the kit for frameworks with real daemons.

mod member;
mod workers;

use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use actors::framework::{
    Check, Driver, Needs, Receive, Room, RunError, Runner, Scheduler, Stopper, TaskSpec, channel,
};
use actors::messages::v1::{
    FrameworkId, FrameworkInfo, InverseOffer, Offer, OperationStatus, TaskStatus, offer,
};
use actors::model::Role;
use actors::model::task_state::TaskStateExt as _;
use serde_json::{Value, json};
use tests::cluster::{self, Cluster, write_credentials};
use tests::http;
use tests::process::{EVENT_TIMEOUT, Process, may_retry, program};

#[test]
fn the_example_logs_in() {
    let folder = tempfile::tempdir().unwrap();
    let credentials = folder.path().join("credentials");
    write_credentials(&credentials, "batch", "right-secret");
    let mut cluster = Cluster::master(&[
        "--authenticate_http_frameworks",
        "--http_framework_authenticators=basic",
        &format!("--credentials={}", credentials.display()),
    ]);
    cluster.add_agent(&[]);
    let run = |variables: &[(&str, &str)]| {
        let mut example = Command::new(program("example-framework"));
        example.args([&cluster.address.to_string(), "1", "true"]);
        let mut example = Process::start(example.envs(variables.iter().copied()));
        (example.wait().success(), example.printed())
    };
    let principal = ("MESOS_PRINCIPAL", "batch");
    for variables in [&[][..], &[principal, ("MESOS_SECRET", "wrong-secret")]] {
        let (is_successful, printed) = run(variables);
        assert!(!is_successful && printed.contains("401"), "{printed}");
        assert!(!printed.contains("wrong-secret"), "{printed}");
    }
    let (is_successful, printed) = run(&[principal, ("MESOS_SECRET", "right-secret")]);
    assert!(is_successful, "{printed}");
    let frameworks = cluster.get("/frameworks").to_string();
    assert!(
        frameworks.contains(r#""principal":"batch""#),
        "{frameworks}"
    );
}

/// Asks the example `primes` for its jobs until they are as wanted, and returns them.
fn wait_for_jobs(framework: SocketAddr, is_wanted: impl Fn(&Value) -> bool) -> Value {
    let deadline = Instant::now() + EVENT_TIMEOUT;
    loop {
        let jobs = http::get(framework, "/primes/jobs").json();
        if is_wanted(&jobs) {
            return jobs;
        }
        assert!(may_retry(deadline), "{jobs:#}");
    }
}

#[test]
fn the_actor_example_talks_to_its_executor_and_survives_a_restart() {
    let mut cluster = Cluster::master(&[]);
    cluster.add_agent(&["--resources=cpus:2;mem:512"]);
    let start = || {
        let mut example = Command::new(program("example-primes"));
        example.args([&cluster.address.to_string(), "127.0.0.1:0"]);
        let example = Process::start(example.arg(cluster.folder.path().join("primes.json")));
        (cluster::address(&example), example)
    };
    let (address, mut first) = start();
    // The second job takes hours.
    for below in ["100", "100000000"] {
        let answer = http::call(address, "POST", "/primes/jobs", &[], below.as_bytes());
        assert_eq!(answer.status, 201, "{}", answer.text());
    }
    let before = wait_for_jobs(address, |jobs| {
        jobs[0]["primes"] == 25 && jobs[1]["checked"].is_u64()
    });
    assert!(first.terminate().success(), "{}", first.printed());

    let (address, _second) = start();
    let after = wait_for_jobs(address, |jobs| jobs[1]["checked"].is_u64());
    assert_eq!(after[0]["primes"], 25);
    assert_eq!(after[1]["attempts"], before[1]["attempts"]);
}

/// Runs a task that another thread sends, until it is healthy or has ended.
#[derive(Default)]
struct Prober {
    task: Option<TaskSpec>,
    last: TaskStatus,
}

impl Receive<TaskSpec> for Prober {
    fn receive(&mut self, task: TaskSpec, _: &mut Driver<'_>) {
        self.task = Some(task);
    }
}

impl Scheduler for Prober {
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        if let Some(task) = self.task.take() {
            let task = task.place("1", &mut Room::of(&offers[0], &Role::any()));
            driver
                .launch(vec![offers[0].id.clone()], vec![task.unwrap()], None)
                .unwrap();
        }
    }

    fn update(&mut self, status: &TaskStatus, driver: &mut Driver<'_>) {
        self.last = status.clone();
        if status.healthy() || status.state().is_terminal() {
            driver.finish();
        }
    }
}

#[test]
fn a_task_from_another_thread_gets_its_port_and_is_checked() {
    // Listens in place of the task, so that no other test can take the port.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let mut cluster = Cluster::master(&[]);
    cluster.add_agent(&[&format!("--resources=ports:[{port}-{port}]")]);
    let runner = Runner::new(&cluster.address.to_string(), FrameworkInfo::default());
    let runner = runner.without_logging().without_signal_handlers();
    let ((sender, inbox), (outcome, ended)) = (channel(1), mpsc::channel());
    thread::spawn(move || {
        let prober = runner.run_with(Prober::default(), inbox).unwrap();
        outcome.send(prober.last).unwrap();
    });
    let task = TaskSpec::new("cpus:0.1;mem:32".parse().unwrap())
        .command("exec sleep 1000")
        .check(Check::tcp("web").interval(Duration::from_millis(200)));
    sender.blocking_send(task).unwrap();
    let last = ended.recv_timeout(EVENT_TIMEOUT).unwrap();
    assert!(last.healthy(), "{last:?}");
}

/// Reports what it hears. Uses its first offer for `operation`, if there is one.
struct Reporter {
    news: mpsc::Sender<String>,
    operation: Option<offer::Operation>,
}

impl Scheduler for Reporter {
    fn subscribed(&mut self, _: &FrameworkId, _: &mut Driver<'_>) {
        self.news.send("subscribed".to_owned()).unwrap();
    }

    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        if let Some(operation) = self.operation.take() {
            driver
                .accept(vec![offers[0].id.clone()], vec![operation], None)
                .unwrap();
        }
    }

    fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}

    fn operation_update(&mut self, status: &OperationStatus, driver: &mut Driver<'_>) {
        let origin = match status.uuid {
            Some(_) => "agent",
            None => "master",
        };
        self.news
            .send(format!("{} from {origin}", status.state().as_str_name()))
            .unwrap();
        if status.uuid.is_some() {
            let id = status.operation_id.clone().unwrap();
            driver.reconcile_operations(vec![(id, None)]).unwrap();
        }
    }
}

/// Runs a framework on a thread, without the kit's logging and signal handlers.
fn start(
    master: SocketAddr,
    role: &str,
    scheduler: impl Scheduler,
) -> (Stopper, JoinHandle<Option<RunError>>) {
    let info = json!({"user": "", "name": "kit", "roles": [role], "capabilities": [{"type": "MULTI_ROLE"}, {"type": "RESERVATION_REFINEMENT"}]});
    let info: FrameworkInfo = serde_json::from_value(info).unwrap();
    let runner = Runner::new(&master.to_string(), info)
        .without_logging()
        .without_signal_handlers();
    (
        runner.stopper(),
        thread::spawn(|| runner.run(scheduler).err()),
    )
}

#[test]
fn a_program_keeps_its_signals_and_stops_the_framework_itself() {
    let cluster = Cluster::master(&[]);
    let (news, heard) = mpsc::channel();
    let (stopper, framework) = start(
        cluster.address,
        "*",
        Reporter {
            news,
            operation: None,
        },
    );
    assert_eq!(heard.recv_timeout(EVENT_TIMEOUT).unwrap(), "subscribed");
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let caught = status.lines().find_map(|it| it.strip_prefix("SigCgt:"));
    let caught = u64::from_str_radix(caught.unwrap().trim(), 16).unwrap();
    assert_eq!(
        caught & (1 << (2 - 1) | 1 << (15 - 1)),
        0,
        "SIGINT or SIGTERM has a handler"
    );

    stopper.stop();
    assert!(matches!(
        framework.join().unwrap(),
        Some(RunError::Interrupted)
    ));
    cluster.master.wait_for_line("removing a framework");
}

#[test]
fn an_operation_is_reported_acknowledged_and_reconciled() {
    let cluster = Cluster::start();
    let cpus = json!({
        "name": "cpus", "type": "SCALAR", "scalar": {"value": 1},
        "reservations": [{"type": "DYNAMIC", "role": "ads"}],
    });
    let operation =
        json!({"type": "RESERVE", "id": {"value": "1"}, "reserve": {"resources": [cpus]}});
    let operation = Some(serde_json::from_value(operation).unwrap());
    let (news, heard) = mpsc::channel();
    let (stopper, framework) = start(cluster.address, "ads", Reporter { news, operation });
    for expected in [
        "subscribed",
        "OPERATION_FINISHED from agent",
        "OPERATION_FINISHED from master",
    ] {
        assert_eq!(heard.recv_timeout(EVENT_TIMEOUT).unwrap(), expected);
    }
    cluster.wait_for_metric(
        "master/valid_operation_status_update_acknowledgements",
        |count| count > 0.0,
    );
    stopper.stop();
    framework.join().unwrap();
}

/// Runs one task, and agrees to leave its agent.
struct Tenant {
    is_launched: bool,
}

impl Scheduler for Tenant {
    fn offers(&mut self, offers: Vec<Offer>, driver: &mut Driver<'_>) {
        if !std::mem::replace(&mut self.is_launched, true) {
            let needs: Needs = "cpus:0.1;mem:32".parse().unwrap();
            let mut room = Room::of(&offers[0], &Role::any());
            let task = actors::framework::TaskSpec::new(needs)
                .command("exec sleep 1000")
                .place("1", &mut room)
                .unwrap();
            driver
                .launch(vec![offers[0].id.clone()], vec![task], None)
                .unwrap();
        }
    }

    fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}

    fn inverse_offers(&mut self, offers: Vec<InverseOffer>, driver: &mut Driver<'_>) {
        let ids = offers.into_iter().map(|offer| offer.id).collect();
        driver.accept_inverse_offers(ids, None).unwrap();
    }
}

#[test]
fn an_inverse_offer_is_heard_and_accepted() {
    let mut cluster = Cluster::master(&[]);
    cluster.add_agent(&["--hostname=agent.example"]);
    let (stopper, framework) = start(cluster.address, "*", Tenant { is_launched: false });
    cluster.wait_for_metric("master/tasks_running", |count| count > 0.0);
    let schedule = json!({"windows": [{
        "machine_ids": [{"hostname": "agent.example", "ip": "127.0.0.1"}],
        "unavailability": {"start": {"nanoseconds": 1}},
    }]});
    let answer = http::post(cluster.address, "/master/maintenance/schedule", &schedule);
    assert_eq!(answer.status, 200, "{}", answer.text());
    let deadline = Instant::now() + EVENT_TIMEOUT;
    loop {
        let status = cluster.get("/master/maintenance/status");
        if status["draining_machines"][0]["statuses"][0]["status"] == "ACCEPT" {
            break;
        }
        assert!(may_retry(deadline), "{status:#}");
    }
    stopper.stop();
    framework.join().unwrap();
}
