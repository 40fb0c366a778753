//! Tests the frameworks of `scheduler` and `examples/framework` with real daemons. The former
//! must survive `kill -9` of themselves and of the master, over HTTP and libprocess.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tests::cluster::Cluster;
use tests::gated::Gated;
use tests::http;
use tests::process::{EVENT_TIMEOUT, Process, may_retry, program};

/// A framework program with its state file and transport.
struct Tool<'a> {
    cluster: &'a Cluster,
    name: &'static str,
    state: PathBuf,
    transport: &'static str,
}

impl<'a> Tool<'a> {
    fn new(cluster: &'a Cluster, name: &'static str, transport: &'static str) -> Self {
        Self {
            cluster,
            name,
            state: cluster.folder.path().join("state"),
            transport,
        }
    }

    fn start(&self, flags: &[&str]) -> Process {
        let mut command = Command::new(program(self.name));
        command
            .arg(format!("--master={}", self.cluster.address))
            .arg(format!("--state={}", self.state.display()))
            .arg(format!("--transport={}", self.transport))
            .arg("--no-quiet")
            .args(flags);
        Process::start(&mut command)
    }

    fn stored(&self) -> Value {
        serde_json::from_slice(&fs::read(&self.state).unwrap()).unwrap()
    }
}

fn kill(process: &mut Process) {
    process.signal(Signal::KILL);
    process.wait();
}

const COMMANDS: usize = 20;

/// Starts the framework with the given transport.
type Start<'a> = dyn Fn(&Cluster, &'static str) -> Process + 'a;

/// Runs commands and calls `disturb` while all of them are running. Asserts that each command runs
/// exactly once and finishes.
fn run_commands_through(
    transport: &'static str,
    disturb: impl FnOnce(&mut Cluster, &mut Process, &Start<'_>),
) {
    let mut cluster = Cluster::start();
    let gated = Gated::new(cluster.folder.path(), COMMANDS);
    let commands = format!("--commands={}", gated.commands().display());
    let start = |cluster: &Cluster, transport| {
        Tool::new(cluster, "mesos-run", transport).start(&[&commands])
    };
    let mut framework = start(&cluster, transport);
    framework.wait_for_lines(COMMANDS, &["update", "TASK_RUNNING"]);
    disturb(&mut cluster, &mut framework, &start);
    gated.open();
    let status = framework.wait();
    let printed = framework.printed();
    assert_eq!(status.code(), Some(0), "{printed}");
    assert!(printed.contains("20 of 20 commands finished"), "{printed}");
    gated.assert_each_ran_once();
}

/// Kills the framework and restarts it with the given transport.
fn next_life(transport: &'static str) -> impl FnOnce(&mut Cluster, &mut Process, &Start<'_>) {
    move |cluster, framework, start| {
        kill(framework);
        *framework = start(cluster, transport);
        framework.wait_for_lines(COMMANDS, &["update", "TASK_RUNNING"]);
    }
}

#[test]
fn commands_run_once_if_the_framework_is_killed() {
    run_commands_through("http", next_life("http"));
}

#[test]
fn commands_run_once_if_the_framework_is_killed_with_libprocess() {
    run_commands_through("libprocess", next_life("libprocess"));
}

#[test]
fn commands_run_once_if_the_framework_changes_its_transport() {
    run_commands_through("http", next_life("libprocess"));
    run_commands_through("libprocess", next_life("http"));
}

#[test]
fn commands_run_once_if_the_master_is_killed() {
    run_commands_through("http", |cluster, framework, _| {
        cluster.restart_master();
        framework.wait_for_lines(2, &["subscribed"]);
    });
}

#[test]
fn commands_run_once_if_the_master_is_killed_with_libprocess() {
    run_commands_through("libprocess", |cluster, framework, _| {
        cluster.restart_master();
        framework.wait_for_lines(2, &["subscribed"]);
    });
}

#[test]
fn the_example_runs_its_tasks_and_reports_failures() {
    let cluster = Cluster::start();
    let run = |command: &str| {
        let mut program = Command::new(program("example-framework"));
        program.args([&cluster.address.to_string(), "3", command]);
        let mut framework = Process::start(&mut program);
        (framework.wait().code(), framework.printed())
    };
    assert_eq!(run("true").0, Some(0));
    let (code, printed) = run("exit 3");
    assert_eq!(code, Some(1));
    assert!(printed.contains("3 tasks failed"), "{printed}");
}

#[test]
fn failed_commands_are_retried_and_reported() {
    let cluster = Cluster::start();
    let folder = cluster.folder.path();
    let file = folder.join("commands");
    let once = folder.join("once");
    let text = format!(
        "# two of three\nexit 3\n\ntrue\n[ -e {0} ] || {{ touch {0}; exit 1; }}\n",
        once.display()
    );
    fs::write(&file, text).unwrap();
    let commands = format!("--commands={}", file.display());
    let tool = Tool::new(&cluster, "mesos-run", "http");
    let mut framework = tool.start(&[&commands, "--attempts=2", "--content_type=json"]);
    assert_eq!(framework.wait().code(), Some(2));
    let printed = framework.printed();
    assert!(printed.contains("2 of 3 commands finished"), "{printed}");
    assert!(printed.contains("exited with status 3"), "{printed}");
    // After a restart, it reports the result immediately.
    let mut again = tool.start(&[&commands, "--attempts=2"]);
    assert_eq!(again.wait().code(), Some(2));
    // Different commands need a different state file.
    fs::write(&file, "true").unwrap();
    let mut other = tool.start(&[&commands]);
    assert_eq!(other.wait().code(), Some(1));
    assert!(other.printed().contains("use another file"));
}

/// Returns the running tasks of the only framework and their agents, according to the master.
fn running(cluster: &Cluster) -> Vec<(String, String)> {
    let state = cluster.get("/state");
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    state["frameworks"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|framework| framework["tasks"].as_array().unwrap())
        .filter(|task| task["state"] == "TASK_RUNNING")
        .map(|task| (text(&task["id"]), text(&task["slave_id"])))
        .collect()
}

/// Calls `ask` until it succeeds.
fn until<T>(what: &str, mut ask: impl FnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + EVENT_TIMEOUT;
    loop {
        match ask() {
            Ok(answer) => return answer,
            Err(last) => assert!(may_retry(deadline), "{what}; the last was {last}"),
        }
    }
}

fn until_running(cluster: &Cluster, count: usize) -> Vec<(String, String)> {
    until(&format!("{count} tasks never ran"), || {
        let running = running(cluster);
        match running.len() == count {
            true => Ok(running),
            false => Err(format!("{running:?}")),
        }
    })
}

#[test]
fn services_survive_failures_of_all_other_components() {
    let pings = ["--agent_ping_timeout=1secs", "--max_agent_ping_timeouts=2"];
    let mut cluster = Cluster::master(&pings);
    for _ in 0..2 {
        cluster.add_agent(&["--resources=cpus:8;mem:4096;disk:4096"]);
    }
    let folder = cluster.folder.path().display().to_string();
    let services = |instances: u32| {
        let command = format!("echo $$ > {folder}/pid-$MESOS_EXECUTOR_ID; exec sleep 10000");
        let services = json!({"web": {"command": command, "instances": instances}});
        format!("--services={services}")
    };
    let four = services(4);
    let soon = "--unreachable_timeout=1secs";
    let mut framework = Tool::new(&cluster, "mesos-services", "http").start(&[&four, soon]);
    let first = until_running(&cluster, 4);
    let on = |agent: &str| first.iter().filter(|(_, on)| on == agent).count();
    assert!(first.iter().all(|(_, agent)| on(agent) == 2), "{first:?}");

    // Kill the framework. Its services continue, and its next process knows them.
    kill(&mut framework);
    framework = Tool::new(&cluster, "mesos-services", "http").start(&[&four, soon]);
    framework.wait_for_lines(4, &["update", "TASK_RUNNING"]);
    assert_eq!(until_running(&cluster, 4), first);

    // Kill an instance.
    let victim = &first[0].0;
    let pid = until("no pid was written", || {
        let text = fs::read_to_string(format!("{folder}/pid-{victim}")).unwrap();
        text.trim().parse().map_err(|_| text)
    });
    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
    framework.wait_for_lines(1, &["update", victim, "TASK_FAILED"]);
    framework.wait_for_lines(1, &["update", "web.5", "TASK_RUNNING"]);
    let second = until_running(&cluster, 4);
    assert!(second.iter().all(|(task, _)| task != victim), "{second:?}");

    // Kill an agent. Its instances are replaced on the other agent.
    let (agent, _) = &mut cluster.agents[0];
    kill(agent);
    let third = until("the other agent never got all", || {
        let running = running(&cluster);
        let agents: std::collections::BTreeSet<_> = running.iter().map(|(_, on)| on).collect();
        match running.len() == 4 && agents.len() == 1 {
            true => Ok(running),
            false => Err(format!("{running:?}")),
        }
    });

    // Kill the master.
    cluster.restart_master();
    assert_eq!(until_running(&cluster, 4), third);
    framework.wait_for_lines(2, &["subscribed"]);

    // Reduce the number of instances, then remove all of them.
    kill(&mut framework);
    let one = services(1);
    let mut framework = Tool::new(&cluster, "mesos-services", "http").start(&[&one]);
    let last = until_running(&cluster, 1);
    assert!(third.contains(&last[0]));
    assert_eq!(framework.terminate().code(), Some(0));
    let tool = Tool::new(&cluster, "mesos-services", "http");
    assert_eq!(until_running(&cluster, 1), last);
    assert_eq!(tool.start(&[&one, "--teardown"]).wait().code(), Some(0));
    assert_eq!(cluster.get("/state")["frameworks"], json!([]));
    assert_eq!(tool.stored()["id"], Value::Null);
}

#[test]
fn services_outlast_a_bad_version_spread_beside_a_waiting_one_and_report_a_stalled_update() {
    let mut cluster = Cluster::master(&[]);
    for _ in 0..2 {
        cluster.add_agent(&["--resources=cpus:8;mem:4096;disk:4096"]);
    }
    let file = cluster.folder.path().join("services.json");
    let write = |web: Value| {
        let huge = json!({"command": "true", "resources": "cpus:64"});
        let draft = file.with_extension("new");
        fs::write(&draft, json!({"web": web, "huge": huge}).to_string()).unwrap();
        fs::rename(draft, &file).unwrap();
    };
    let good = |instances: u8| json!({"command": "exec sleep 600", "instances": instances});
    write(good(1));
    let flag = format!("--services={}", file.display());
    let framework = Tool::new(&cluster, "mesos-services", "http").start(&[&flag]);
    framework.wait_for_line("'huge' waits for an offer");
    let first = until_running(&cluster, 1);

    write(json!({"command": "exit 1"}));
    framework.wait_for_line("'web' returns to its former definition");
    assert_eq!(until_running(&cluster, 1), first);

    write(json!({"command": "exec sleep 600", "resources": "cpus:32"}));
    framework.wait_for_line("'web' waits for an offer of cpus:32");
    let printed = framework.printed();
    let mut kills = printed.lines().filter(|it| it.contains("killing a task"));
    assert!(kills.all(|it| it.contains("web.trial.")), "{printed}");

    write(good(4));
    framework.wait_for_line("all instances of 'web' are up to date");
    let all = until_running(&cluster, 4);
    let on_first = all.iter().filter(|(_, agent)| *agent == first[0].1);
    assert_eq!(on_first.count(), 2, "{all:?}");
}

#[test]
fn jobs_continue_if_the_framework_or_the_master_is_killed() {
    for transport in ["http", "libprocess"] {
        let mut cluster = Cluster::start();
        let jobs = json!({
            "tick": {"command": "true", "every": "1secs"},
            "tock": {"command": "true", "after": ["tick"]},
        });
        let jobs = format!("--jobs={jobs}");
        let mut framework = Tool::new(&cluster, "mesos-jobs", transport).start(&[&jobs]);
        let line = framework.wait_for_lines(1, &["update", "tock.", "TASK_FINISHED"]);
        let number = |line: &String| -> u64 {
            let after = line.split("tock.").nth(1).unwrap();
            let digits = after.split(|c: char| !c.is_ascii_digit()).next();
            digits.unwrap().parse().unwrap()
        };
        let first = number(&line[0]);
        kill(&mut framework);
        framework = Tool::new(&cluster, "mesos-jobs", transport).start(&[&jobs]);
        // The first task's last update may be repeated if its acknowledgement was lost.
        let is_later = |count| {
            let lines = framework.wait_for_lines(count, &["update", "tock.", "TASK_FINISHED"]);
            number(&lines[count - 1]) > first
        };
        (1..).find(|&count| is_later(count)).unwrap();
        cluster.restart_master();
        framework.wait_for_lines(2, &["subscribed"]);
        let words = ["update", "tock.", "TASK_FINISHED"];
        let printed = framework.printed();
        let is_end = |line: &&str| words.iter().all(|words| line.contains(words));
        let seen = printed.lines().filter(is_end).count();
        framework.wait_for_lines(seen + 1, &words);
        let ours = framework.wait_for_line("state at http://");
        let at = ours.split("http://").nth(1).unwrap();
        let (address, _) = at.split_once('/').unwrap();
        let state = http::get(address.parse().unwrap(), "/mesos-jobs/state").json();
        assert!(state["plan"]["progress"]["tock"]["successes"].as_u64() > Some(0));
        assert_eq!(framework.terminate().code(), Some(0));
    }
}

#[test]
fn a_service_is_updated_in_a_full_cluster() {
    let mut cluster = Cluster::master(&[]);
    cluster.add_agent(&["--resources=cpus:1;mem:1024;disk:4096"]);
    let start = |command: &str| {
        let services = json!({"web": {"command": command, "resources": "cpus:1;mem:1024"}});
        Tool::new(&cluster, "mesos-services", "http").start(&[&format!("--services={services}")])
    };
    let mut framework = start("exec sleep 600");
    let old = until_running(&cluster, 1);
    assert_eq!(framework.terminate().code(), Some(0));
    let framework = start("exec sleep 601");
    framework.wait_for_line("so each old one stops first");
    framework.wait_for_line("all instances of 'web' are up to date");
    assert_ne!(until_running(&cluster, 1), old);
}

#[test]
fn a_service_that_cannot_run_twice_on_a_host_is_updated_without_a_flag() {
    let cluster = Cluster::start();
    let port = cluster.folder.path().join("port").display().to_string();
    let start = |seconds: u32| {
        // The lock stands in for a fixed port.
        let command = format!("exec flock --nonblock --no-fork {port} sleep {seconds}");
        let services = json!({"web": {"command": command}});
        Tool::new(&cluster, "mesos-services", "http").start(&[&format!("--services={services}")])
    };
    let mut framework = start(600);
    let old = until_running(&cluster, 1);
    until("the port was never taken", || {
        fs::metadata(&port).map_err(|error| error.to_string())
    });
    assert_eq!(framework.terminate().code(), Some(0));
    let framework = start(601);
    framework.wait_for_line("all instances of 'web' are up to date");
    assert_ne!(until_running(&cluster, 1), old);
}

#[test]
fn running_tasks_in_a_state_from_before_the_core_are_adopted() {
    let cluster = Cluster::start();
    let tool = Tool::new(&cluster, "mesos-services", "http");
    let services = |instances: u8| {
        let services = json!({"web": {"command": "exec sleep 600", "instances": instances}});
        format!("--services={services}")
    };
    let mut framework = tool.start(&[&services(2)]);
    let old = until_running(&cluster, 2);
    assert_eq!(framework.terminate().code(), Some(0));
    let mut state = tool.stored();
    state["plan"] = json!({"services": state["plan"]["services"], "trouble": {}, "changed": {}});
    fs::write(&tool.state, state.to_string()).unwrap();

    let framework = tool.start(&[&services(3)]);
    framework.wait_for_lines(1, &["update", "web.3", "TASK_RUNNING"]);
    let all = until_running(&cluster, 3);
    assert!(old.iter().all(|task| all.contains(task)), "{all:?}");
    assert!(!framework.printed().contains("killing a task"));
}
