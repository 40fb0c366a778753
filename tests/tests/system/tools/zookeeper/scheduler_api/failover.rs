//! Several schedulers with a real ZooKeeper, whose leader is killed.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use rustix::process::Signal;
use serde_json::Value;
use tests::cluster::{Cluster, address};
use tests::http;
use tests::process::{EVENT_TIMEOUT, Process, program};
use tests::zookeeper::ZooKeeperServer;
use zookeeper::Session;

use crate::loopback::scheduler_api::{
    assert_has, eventually, mesos_at, run, start_scheduler, subscribed,
};

/// Each failover takes this long. A leader exits if it stalls for almost half of it.
const SESSION_TIMEOUT: &str = "6secs";

/// A cluster with one agent and three schedulers.
struct ReplicatedSchedulers {
    /// The schedulers in the order in which they lead.
    schedulers: VecDeque<Process>,
    cluster: Cluster,
    /// The test's own session with ZooKeeper.
    session: Arc<dyn Session>,
    zookeeper: ZooKeeperServer,
}

impl ReplicatedSchedulers {
    fn start() -> Self {
        let zookeeper = ZooKeeperServer::start();
        let url = zookeeper.url("/mesos").parse().unwrap();
        let mut cluster = Cluster::master(&["--allocation_interval=50ms"]);
        cluster.add_agent(&["--resources=cpus:8;mem:4096;disk:1000"]);
        let mut site = Self {
            schedulers: VecDeque::new(),
            cluster,
            session: actors::runtime::run(zookeeper::open(&url, EVENT_TIMEOUT).connect()).unwrap(),
            zookeeper,
        };
        fs::write(site.file("key"), "k".repeat(32)).unwrap();
        fs::set_permissions(site.file("key"), fs::Permissions::from_mode(0o600)).unwrap();
        for _ in 0..3 {
            site.add_scheduler();
        }
        subscribed(&site.schedulers[0]);
        site
    }

    /// Starts a scheduler, and waits until it stands for election.
    fn add_scheduler(&mut self) {
        self.schedulers.push_back(Process::start(
            Command::new(program("mesos-scheduler"))
                .args(["--ip=127.0.0.1", "--hostname=127.0.0.1", "--port=0"])
                .arg(format!("--master={}", self.cluster.address))
                .arg(format!("--zk={}", self.zookeeper.url("/mesos")))
                .arg(format!("--zk_session_timeout={SESSION_TIMEOUT}"))
                .arg(format!("--secrets_key={}", self.file("key").display())),
        ));
        // Beside the candidates, there is the node `state` once one of them leads.
        eventually("the scheduler is a candidate", || {
            self.nodes("/scheduler").len() == self.schedulers.len() + 1
        });
    }

    fn kill_leader(&mut self) {
        let mut leader = self.schedulers.pop_front().unwrap();
        assert!(!leader.has_ended(), "the leader has exited by itself");
        leader.signal(Signal::KILL);
        leader.wait();
    }

    /// Waits until the next scheduler leads, and replaces the one that was killed.
    fn wait_for_leader(&mut self) {
        self.schedulers[0].wait_for_line("this scheduler leads");
        self.add_scheduler();
        subscribed(self.schedulers.back().unwrap());
    }

    /// Returns the address of the scheduler that is the last to lead.
    fn standby(&self) -> SocketAddr {
        address(self.schedulers.back().unwrap())
    }

    /// Returns the command `mesos`, which sends its requests to the standby.
    fn through_standby(&self) -> Command {
        let mut command = mesos_at(self.cluster.address);
        command.env("MESOS_SCHEDULER", format!("http://{}", self.standby()));
        command
    }

    fn mesos(&self, arguments: &str, input: &str) -> String {
        run(&mut self.through_standby(), 0, arguments, input)
    }

    fn status(&self, name: &str) -> Value {
        let answer = http::get(self.standby(), &format!("/v1/workloads/{name}"));
        assert_eq!(answer.status, 200, "{}", answer.text());
        answer.json()
    }

    /// Returns the data of the children of a node below the cluster's path in ZooKeeper.
    fn nodes(&self, path: &str) -> Vec<Vec<u8>> {
        let session = &self.session;
        actors::runtime::run(async {
            let names = session.children(path).await.map(|(names, _)| names);
            let mut nodes = Vec::new();
            for name in names.unwrap_or_default() {
                // The leader may have deleted it meanwhile.
                let node = session.read(&format!("{path}/{name}")).await;
                nodes.extend(node.map(|(data, _)| data));
            }
            nodes
        })
    }

    /// Returns the path of a file that the test shares with its tasks.
    fn file(&self, name: &str) -> PathBuf {
        self.cluster.folder.path().join(name)
    }

    fn lines(&self, name: &str) -> Vec<String> {
        let text = fs::read_to_string(self.file(name)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    fn wait_for_lines(&self, name: &str, count: usize) {
        let file = self.file(name);
        fs::File::options()
            .append(true)
            .create(true)
            .open(&file)
            .unwrap();
        Process::start(Command::new("tail").args(["-n", "+1", "-f"]).arg(file)).line(count - 1);
    }

    /// Returns a definition whose shell command runs in the folder of the shared files.
    fn definition(&self, keys: &str, command: &str) -> String {
        let folder = self.cluster.folder.path().display();
        format!("{keys}\ncommand: |\n  cd {folder}; {command}\n")
    }

    /// Returns a service whose two instances are replaced one by one. They log their starts and
    /// stops. The file `hold-start-VERSION` keeps them unhealthy, and `hold-stop-VERSION` from ending.
    fn service(&self, version: usize) -> String {
        let hold = self.file(&format!("hold-start-{version}"));
        let hold = hold.display();
        let keys = format!(
            "service: web\ninstances: 2\nports: []\nkill_grace: 60s\nrollout: {{max_over: 0.5}}\n\
             health: {{command: 'test ! -e {hold}', interval: 200ms, timeout: 30s}}"
        );
        let command = format!(
            "stop() {{ trap '' TERM; echo $MESOS_TASK_ID >> stopped-{version}; \
             while test -e hold-stop-{version}; do sleep 0.1; done; exit; }}; trap stop TERM; \
             echo $MESOS_TASK_ID >> started-{version}; sleep 600 & wait"
        );
        self.definition(&keys, &command)
    }

    /// Asserts that this version has started exactly two instances, and that the scheduler and the
    /// master know these and no others.
    fn assert_runs_only(&self, version: usize) {
        self.wait_for_lines(&format!("started-{version}"), 2);
        let mut started = self.lines(&format!("started-{version}"));
        started.sort();
        assert_eq!(started.len(), 2, "{started:?}");
        assert_eq!(sorted(&self.status("web")["instances"], "task_id"), started);
        eventually("the master has only the new instances", || {
            let frameworks = self.cluster.get("/frameworks")["frameworks"].take();
            assert_eq!(frameworks.as_array().unwrap().len(), 1);
            sorted(&frameworks[0]["tasks"], "id") == started
        });
    }
}

/// Returns a text field of all objects in a list.
fn sorted(list: &Value, field: &str) -> Vec<String> {
    let items = list.as_array().unwrap().iter();
    let mut texts = Vec::from_iter(items.map(|it| it[field].as_str().unwrap().to_owned()));
    texts.sort();
    texts
}

/// The step of a deployment at which the leader is killed.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Step {
    Accepted,
    FirstLaunched,
    FirstStopped,
}

#[test]
fn the_next_leader_finishes_a_deployment() {
    let mut site = ReplicatedSchedulers::start();
    site.mesos("deploy --timeout=60 -", &site.service(0));
    site.assert_runs_only(0);
    let steps = [Step::Accepted, Step::FirstLaunched, Step::FirstStopped];
    for (old, step) in steps.into_iter().enumerate() {
        let new = old + 1;
        let (file, started) = (site.file("web.yaml"), format!("started-{new}"));
        fs::write(&file, site.service(new)).unwrap();

        // Each step is held until the leader is dead, so that the deployment can't get past it.
        let hold = site.file(&match step {
            Step::Accepted | Step::FirstLaunched => format!("hold-start-{new}"),
            Step::FirstStopped => format!("hold-stop-{old}"),
        });
        fs::write(&hold, "").unwrap();
        if step == Step::Accepted {
            site.cluster.master.signal(Signal::STOP);
        }
        let mut deploy = Process::start(site.through_standby().arg("deploy").arg(&file));
        deploy.wait_for_line("web: changed");
        match step {
            Step::Accepted => {}
            Step::FirstLaunched => site.wait_for_lines(&started, 1),
            Step::FirstStopped => site.wait_for_lines(&format!("stopped-{old}"), 1),
        }
        site.kill_leader();
        assert!(site.lines(&started).len() < 2, "{step:?}");
        site.cluster.master.signal(Signal::CONT);
        fs::remove_file(hold).unwrap();

        // This command finds the dead leader through the master at first.
        let mut mesos = mesos_at(site.cluster.address);
        assert_has(&run(&mut mesos, 0, "status web", ""), "web ");
        site.wait_for_leader();
        assert!(deploy.wait().success(), "{step:?}");
        assert_has(&deploy.printed(), "web 2/2, healthy");
        site.assert_runs_only(new);
    }
    for version in 0..=steps.len() {
        assert_eq!(site.lines(&format!("started-{version}")).len(), 2);
    }
}

#[test]
fn each_due_run_of_a_job_starts_once() {
    let mut site = ReplicatedSchedulers::start();
    let job = site.definition(
        "job: tick\nschedule: '* * * * * *'",
        "echo $CHRONOS_JOB_RUN_TIME >> due; echo $MESOS_TASK_ID >> tasks; \
         while test -e hold; do echo >> held; sleep 0.1; done",
    );
    site.mesos("deploy -", &job);
    site.wait_for_lines("due", 2);

    // A run ends, and further ones become due, while no scheduler leads.
    fs::write(site.file("hold"), "").unwrap();
    site.wait_for_lines("held", 1);
    site.kill_leader();
    let before = site.lines("due").len();
    fs::remove_file(site.file("hold")).unwrap();
    site.wait_for_leader();
    site.wait_for_lines("due", before + 2);

    site.mesos("deploy -", &format!("{job}disabled: true"));
    eventually("the last run ends", || {
        let status = site.status("tick");
        status["summary"].as_str().unwrap().starts_with("last run")
    });
    let (due, runs) = (site.lines("due"), site.status("tick")["runs"].take());
    assert_eq!(BTreeSet::from_iter(&due).len(), due.len(), "{due:?}");
    assert_eq!(runs[0]["number"], due.len());
    let tasks = site.lines("tasks");
    for (run, task) in runs.as_array().unwrap().iter().zip(tasks.iter().rev()) {
        assert_eq!(run["task_id"], **task);
        assert_eq!(run["result"], "succeeded");
        assert_eq!(run["attempts"], 1);
    }
}

#[test]
fn a_secret_survives_the_leader_and_is_encrypted_in_zookeeper() {
    let mut site = ReplicatedSchedulers::start();
    site.mesos("secret set token", "hunter2");
    let job = site.definition(
        "job: a\nenv: {TOKEN: {secret: token}}",
        "echo $TOKEN > seen",
    );
    site.mesos("deploy -", &job);
    site.kill_leader();
    site.wait_for_leader();
    site.mesos("trigger a", "");
    assert_eq!(site.lines("seen"), ["hunter2"]);

    let show = format!("state show --zk={}", site.zookeeper.url("/mesos"));
    assert_has(&site.mesos(&show, ""), "1 (0 not encrypted)");
    for scheduler in &site.schedulers {
        assert!(!scheduler.printed().contains("hunter2"));
    }
}

#[test]
fn a_leader_that_was_replaced_during_a_pause_does_not_answer_from_its_state() {
    let mut site = ReplicatedSchedulers::start();
    let former = site.schedulers.pop_front().unwrap();
    former.signal(Signal::STOP);
    site.wait_for_leader();
    site.mesos("deploy -", "job: newer\ncommand: 'true'");

    // The kernel takes the request, and the process finds it when it continues.
    let mut connection = TcpStream::connect(address(&former)).unwrap();
    let request = "GET /v1/workloads/newer HTTP/1.0\r\n\r\n";
    connection.write_all(request.as_bytes()).unwrap();
    former.signal(Signal::CONT);
    let mut answer = String::new();
    // The process may end before it has answered.
    let _ = connection.read_to_string(&mut answer);
    assert!(answer.is_empty() || answer.contains(" 503 "), "{answer}");
}

#[test]
fn standbys_pass_requests_on_and_redirect_pages() {
    let site = ReplicatedSchedulers::start();
    let leader = address(&site.schedulers[0]);
    for scheduler in &site.schedulers {
        for path in ["/v2/leader", "/v1/scheduler/leader"] {
            let answer = http::get(subscribed(scheduler), path);
            assert_eq!(answer.json()["leader"], leader.to_string());
        }
    }
    site.mesos("deploy -", "job: a\ncommand: x");
    assert_eq!(http::get(leader, "/v1/workloads/a").status, 200);
    assert_has(&site.mesos("status", ""), "no run yet");
    assert_has(
        &run(&mut site.through_standby(), 1, "restart a", ""),
        "is a job",
    );
    for (path, accept) in [("/ui/a", "text/html"), ("/v2/events", "text/event-stream")] {
        let answer = http::call(site.standby(), "GET", path, &[("Accept", accept)], b"");
        assert_eq!(answer.status, 307, "{path}");
        assert_eq!(
            answer.header("location"),
            Some(&*format!("http://{leader}{path}"))
        );
    }
}

#[test]
fn doctor_names_a_standby_with_another_key_and_fails_without_a_scheduler() {
    let mut site = ReplicatedSchedulers::start();
    site.mesos("secret set token", "value");
    fs::write(site.file("key"), "x".repeat(32)).unwrap();
    let standby = start_scheduler(
        &site.cluster,
        "standby",
        &[
            &format!("--zk={}", site.zookeeper.url("/mesos")),
            &format!("--secrets_key={}", site.file("key").display()),
        ],
    );
    standby.wait_for_line("could not take over");
    let doctor = |site: &ReplicatedSchedulers| {
        let output = mesos_at(site.cluster.address)
            .arg("doctor")
            .output()
            .unwrap();
        (
            output.status.success(),
            String::from_utf8(output.stdout).unwrap(),
        )
    };
    eventually("doctor names the standby", || {
        let (is_well, report) = doctor(&site);
        !is_well && report.contains("Could not take over")
    });

    drop(standby);
    site.schedulers.clear();
    site.cluster
        .wait_for_metric("master/frameworks_connected", |count| count == 0.0);
    let (is_well, report) = doctor(&site);
    assert!(
        !is_well && report.contains("no instance is replaced"),
        "{report}"
    );
    assert!(!report.contains("teardown"), "{report}");
}
