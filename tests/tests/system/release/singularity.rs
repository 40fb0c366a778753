//! Tests with HubSpot's Singularity 1.5.0, unmodified. It uses the HTTP APIs of masters and agents.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tests::agent::Agent;
use tests::cluster::{address, metric, wait_for_metric};
use tests::http::{self, Answer};
use tests::masters::Masters;
use tests::process::{Process, program};
use tests::zookeeper::ZooKeeperServer;

use crate::tools::java::programs::installed;

/// Timeout of each step. Singularity needs several seconds of a core to start.
const PATIENCE: Duration = Duration::from_secs(300);

/// Returns a configuration with quick polls, and with timeouts that a busy machine can't reach.
fn configuration(master: SocketAddr, zookeeper: SocketAddr) -> Value {
    let (seconds, milliseconds) = (3_600, 3_600_000);
    json!({
        "hostname": "127.0.0.1",
        "server": {
            "type": "simple",
            "applicationContextPath": "/",
            "connector": {"type": "http", "bindHost": "127.0.0.1", "port": 0},
            "requestLog": {"appenders": []},
        },
        "mesos": {
            "master": master.to_string(),
            "frameworkName": "Singularity",
            "frameworkId": "singularity",
            "frameworkFailoverTimeout": seconds,
            "reconnectTimeoutMillis": milliseconds,
            "offerTimeout": milliseconds,
        },
        "zookeeper": {
            "quorum": zookeeper.to_string(),
            "zkNamespace": "singularity",
            "sessionTimeoutMillis": 20_000,
        },
        // It keeps its offers, so that no call is under way when the master is killed.
        "cacheOffers": true,
        "cacheOffersForMillis": milliseconds,
        "checkDeploysEverySeconds": 1,
        "checkSchedulerEverySeconds": 1,
        "cleanupEverySeconds": 1,
        "considerTaskHealthyAfterRunningForSeconds": 0,
        "checkMesosMasterHeartbeatEverySeconds": seconds,
        "deployHealthyBySeconds": seconds,
        "sandboxHttpTimeoutMillis": milliseconds,
    })
}

/// Starts an agent on port 5051, the only one that Singularity asks, with a loopback address of its own.
fn start_agent(url: &str, work_dir: &Path) -> Agent {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let ip = Ipv4Addr::new(127, 128 | high, middle, low);
    let mut command = Command::new(program("mesos-agent"));
    command
        .args([format!("--ip={ip}"), format!("--hostname={ip}")])
        .args(["--port=5051", "--no-switch_user"])
        .arg("--registration_backoff_factor=10ms")
        .arg("--resources=cpus:8;mem:4096;disk:4096;ports:[31000-32000]")
        .arg(format!("--master={url}"));
    let agent = Agent::start(&mut command, work_dir);
    agent.wait_for_line("Registered with master");
    agent
}

/// Repeats a request while Singularity answers with the status `not_yet`. Returns the successful answer.
fn retry(not_yet: u16, request: impl Fn() -> Answer) -> Value {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let answer = request();
        if answer.status != not_yet || Instant::now() > deadline {
            assert_eq!(answer.status, 200, "{}", answer.text());
            return answer.json();
        }
    }
}

/// A running Singularity. Dropping it kills it.
struct Singularity {
    process: Process,
    address: SocketAddr,
}

impl Singularity {
    /// Starts it and waits until it leads and has subscribed.
    fn start(command: &mut Command) -> Self {
        let process = Process::start(command);
        let lines = process.wait_for_lines_within(PATIENCE, 1, &["Started ", "{127.0.0.1:"]);
        let address = lines[0].rsplit('{').next().unwrap().trim_end_matches('}');
        let address = address.parse().unwrap();
        let singularity = Self { process, address };
        singularity.wait_for_subscriptions(1);
        singularity
    }

    fn wait_for_subscriptions(&self, count: usize) {
        let words = ["subscribed - Unlocking state lock"];
        self.process.wait_for_lines_within(PATIENCE, count, &words);
    }

    /// Creates a request, which is Singularity's name for a service or job.
    fn create(&self, id: &str, kind: &str) {
        let request = json!({"id": id, "requestType": kind});
        let answer = http::post(self.address, "/api/requests", &request);
        assert_eq!(answer.status, 200, "{}", answer.text());
    }

    /// Deploys a version of a request, as soon as its previous deploy has ended.
    fn deploy(&self, request: &str, version: &str, command: &str) {
        let deploy = json!({"deploy": {
            "requestId": request,
            "id": version,
            "command": command,
            "resources": {"cpus": 0.1, "memoryMb": 32, "numPorts": 1},
        }});
        retry(409, || http::post(self.address, "/api/deploys", &deploy));
    }

    /// Waits until it has learned that the task of a version has this state. Returns the task's ID.
    fn wait_for_task(&self, request: &str, version: &str, state: &str) -> String {
        let task = format!("Update: task {request}-{version}-");
        let words = [task.as_str(), &format!(" is now {state} ")];
        let lines = self.process.wait_for_lines_within(PATIENCE, 1, &words);
        let (_, rest) = lines[0].split_once("Update: task ").unwrap();
        rest.split(' ').next().unwrap().to_owned()
    }

    /// Replaces the version `old` of the service, and waits until the old task is killed.
    fn update(&self, old: &str, new: &str) -> String {
        self.deploy("web", new, "exec sleep 3600");
        let task = self.wait_for_task("web", new, "TASK_RUNNING");
        self.wait_for_task("web", old, "TASK_KILLED");
        task
    }
}

/// Returns the IDs of the running tasks of the master's only framework.
fn running(master: SocketAddr) -> Vec<Value> {
    let state = http::get(master, "/state").json();
    assert_eq!(state["frameworks"].as_array().unwrap().len(), 1);
    let tasks = state["frameworks"][0]["tasks"].as_array().unwrap().iter();
    let tasks = tasks.filter(|task| task["state"] == "TASK_RUNNING");
    tasks.map(|task| task["id"].clone()).collect()
}

#[test]
fn a_service_is_updated_and_survives_failovers() {
    let jar = installed("SingularityService-1.5.0-shaded.jar");
    let (java, jar) = (installed("java-8/bin/java"), jar);
    let server = ZooKeeperServer::start();
    let url = server.url("/mesos");
    let mut masters = Masters::new(&url);
    masters.start(2);
    let _agent = start_agent(&url, &masters.folder().join("agent"));
    let [first, second] = [0, 1].map(|index| address(&masters.processes[index]));
    // It knows only the master that doesn't lead yet, which redirects it.
    let file = masters.folder().join("singularity.yaml");
    fs::write(&file, configuration(second, server.address()).to_string()).unwrap();
    let mut command = Command::new(java);
    command
        .current_dir(masters.folder())
        .args(["-Xmx400m", "-Xverify:none", "-XX:+UseSerialGC"])
        .args(["-XX:TieredStopAtLevel=1", "-jar"])
        .arg(jar)
        .arg("server")
        .arg(file);
    let singularity = Singularity::start(&mut command);

    singularity.create("web", "WORKER");
    singularity.deploy("web", "one", "exec sleep 3600");
    singularity.create("report", "RUN_ONCE");
    singularity.deploy("report", "one", "echo done");
    let run = singularity.wait_for_task("report", "one", "TASK_FINISHED");
    // The agent's state tells it the sandbox, and the agent serves the file.
    let path = format!("/api/sandbox/{run}/read?path=stdout&offset=0&length=1000");
    let output = retry(400, || http::get(singularity.address, &path));
    assert_eq!(output["data"], "done\n");

    singularity.wait_for_task("web", "one", "TASK_RUNNING");
    let task = singularity.update("one", "two");
    // Three updates of each task that has ended, and two of the running one.
    let acknowledged = "master/valid_status_update_acknowledgements";
    wait_for_metric(first, acknowledged, |count| count >= 8.0);
    assert_eq!(running(first), [task.as_str()]);

    masters.replace_leader();
    singularity.wait_for_subscriptions(2);
    wait_for_metric(second, "master/slaves_connected", |count| count == 1.0);
    assert_eq!(running(second), [task.as_str()]);

    drop(singularity);
    let singularity = Singularity::start(&mut command);
    assert_eq!(running(second), [task.as_str()]);
    let task = singularity.update("two", "three");
    assert_eq!(running(second), [task.as_str()]);
    assert_eq!(metric(second, "master/tasks_lost"), 0.0);
}
