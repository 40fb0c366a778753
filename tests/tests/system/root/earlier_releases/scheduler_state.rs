//! The state that the scheduler of a release has stored, opened while its tasks run. The release's `README.md`
//! describes it.
//!
//! The stored bytes are used as they are. A real agent returns with the ID that they name, and the test repeats the
//! former scheduler's reservations and launches on it before it starts today's scheduler.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tests::cluster::{Cluster, address, spawn_agent};
use tests::process::{EVENT_TIMEOUT, Process, program};
use tests::scheduler::Scheduler;
use tests::{http, leftovers};

use crate::loopback::earlier_releases::{fixture, fixture_json, fixture_text, unpack};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The value of the secret `shop/token`.
const TOKEN: &str = "sesame";

/// The content of a file in each volume.
const FORMER_DATA: &str = "written before the upgrade\n";

/// A cluster in which the release's tasks run under today's scheduler.
pub(crate) struct Upgrade {
    _scheduler: Process,
    address: SocketAddr,
    cluster: Cluster,
    /// The answers of the release's scheduler, by path.
    responses: BTreeMap<String, Value>,
    /// The IDs of the tasks that ran at the upgrade.
    former_tasks: BTreeSet<String>,
}

pub(crate) fn name_of(folder: &str, file: &str) -> String {
    format!("../{folder}/{file}")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

/// Repeats an attempt until it succeeds.
#[track_caller]
fn until(mut attempt: impl FnMut() -> Result<(), String>) {
    let deadline = Instant::now() + 2 * EVENT_TIMEOUT;
    while let Err(reason) = attempt() {
        assert!(Instant::now() < deadline, "{reason}");
        thread::sleep(POLL_INTERVAL);
    }
}

/// Returns whether a value equals the expected one, apart from additional fields.
fn includes(value: &Value, expected: &Value) -> bool {
    match (value, expected) {
        (_, Value::Object(fields)) => fields.iter().all(|(key, it)| includes(&value[key], it)),
        (Value::Array(found), Value::Array(wanted)) => {
            let mut pairs = found.iter().zip(wanted);
            found.len() == wanted.len() && pairs.all(|(found, wanted)| includes(found, wanted))
        }
        _ => value == expected,
    }
}

/// Starts a master and the release's agent, which has the 50 ports from `first_port`.
fn start_cluster(form: &str, first_port: u16) -> Cluster {
    let mut cluster = Cluster::master(&["--allocation_interval=50ms"]);
    let work_dir = cluster.folder.path().join("agent");
    let checkpoints = work_dir.join("meta/agent.redb");
    unpack(&name_of(form, "agent.redb.gz"), &checkpoints);
    let ports = format!("ports:[{first_port}-{}]", first_port + 48);
    let flags = [
        &format!("--resources=cpus:8;mem:4096;disk:1000;{ports}"),
        "--hostname=127.0.0.1",
        "--launcher=posix",
        "--isolation=posix/cpu,posix/mem",
        "--containerizers=mesos",
    ];
    let agent = spawn_agent(cluster.address, first_port + 49, &work_dir, &flags);
    let at = address(&agent);
    agent.wait_for_line("Re-registered with master");
    cluster.agents.push((agent, at));
    cluster
}

/// Repeats the operations of the release's scheduler, and waits until their tasks run. Returns the tasks' IDs.
fn repeat_calls(cluster: &Cluster, calls: &Value) -> BTreeSet<String> {
    let mut former = Scheduler::subscribe(cluster.address, &calls["framework_info"]);
    let accept = json!({"offer_ids": [former.offer()["id"]], "operations": calls["operations"]});
    let answer = former.call(json!({"type": "ACCEPT", "accept": accept}));
    assert_eq!(answer.status, 202, "{}", answer.text());

    let tasks = items(&calls["operations"]).flat_map(|it| {
        items(&it["launch"]["task_infos"]).chain(items(&it["launch_group"]["task_group"]["tasks"]))
    });
    let ids = BTreeSet::from_iter(tasks.map(|it| text(&it["task_id"]["value"])));
    let mut starting = ids.clone();
    while !starting.is_empty() {
        let status = former.wait_for("UPDATE", |_| true)["update"]["status"].take();
        match status["state"].as_str() {
            Some("TASK_RUNNING") => drop(starting.remove(&text(&status["task_id"]["value"]))),
            state => assert_eq!(state, Some("TASK_STARTING"), "{status:#}"),
        }
        let acknowledge = json!({"agent_id": status["agent_id"], "task_id": status["task_id"], "uuid": status["uuid"]});
        former.call(json!({"type": "ACKNOWLEDGE", "acknowledge": acknowledge}));
    }
    ids
}

/// Returns the folders of the agent's persistent volumes.
fn volumes(cluster: &Cluster) -> Vec<PathBuf> {
    let folder = cluster.folder.path().join("agent/volumes/roles/scheduler");
    Vec::from_iter(leftovers::entries(&folder).into_iter().map(PathBuf::from))
}

impl Upgrade {
    /// Runs the tasks of the fixture in the folder `form`, and then starts a scheduler with these flags for its store.
    pub(crate) fn start(form: &str, first_port: u16, store: &[String]) -> Self {
        let cluster = start_cluster(form, first_port);
        let programs = program("mesos").with_file_name("").display().to_string();
        let calls = fixture_text(&name_of(form, "calls.json")).replace("/programs", &programs);
        let count = calls.matches(r#""CREATE""#).count();
        let former_tasks = repeat_calls(&cluster, &serde_json::from_str(&calls).unwrap());
        until(|| match volumes(&cluster) {
            all if all.len() == count => Ok(()),
            all => Err(format!("not all volumes are created: {all:?}")),
        });
        for volume in volumes(&cluster) {
            fs::write(volume.join("former"), FORMER_DATA).unwrap();
        }
        let scheduler = Process::start(
            Command::new(program("mesos-scheduler"))
                .args(["--ip=127.0.0.1", "--hostname=127.0.0.1", "--port=0"])
                .arg(format!("--master={}", cluster.address))
                .args(store),
        );
        let responses = fixture_json(&name_of(form, "responses.json"));
        Self {
            address: address(&scheduler),
            _scheduler: scheduler,
            cluster,
            responses: serde_json::from_value(responses).unwrap(),
            former_tasks,
        }
    }

    fn status(&self, name: &str) -> Value {
        http::get(self.address, &format!("/v1/workloads/{name}")).json()
    }

    /// Waits until the scheduler's response includes the expected one.
    #[track_caller]
    fn wait_for(&self, path: &str, expected: &Value) {
        until(|| {
            let answer = http::get(self.address, path);
            match answer.status == 200 && includes(&answer.json(), expected) {
                true => Ok(()),
                false => Err(format!("{path} is {} and not {expected}", answer.text())),
            }
        });
    }

    /// Runs `mesos` in the folder of the definitions, and returns its output. It must succeed.
    fn mesos(&self, arguments: &str) -> String {
        let output = Command::new(program("mesos"))
            .args(arguments.split(' '))
            .env("MESOS_MASTER", self.cluster.address.to_string())
            .current_dir(fixture(&name_of("e09da0ff/definitions", "")))
            .output()
            .unwrap();
        assert!(output.status.success(), "{arguments}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Deploys a file with this number of definitions, and asserts that none has changed.
    #[track_caller]
    fn assert_unchanged(&self, file: &str, count: usize) {
        let output = self.mesos(&format!("deploy --timeout=60 {file}"));
        assert_eq!(output.matches(": unchanged").count(), count, "{output}");
    }

    /// Returns the IDs of the tasks that the master has seen, and whether each one runs.
    fn tasks(&self) -> BTreeMap<String, bool> {
        let all = self.cluster.get("/tasks");
        let tasks = items(&all["tasks"]).map(|it| (text(&it["id"]), it["state"] == "TASK_RUNNING"));
        tasks.collect()
    }

    /// Asserts that everything is as the release has left it, apart from a number of new versions of each service.
    #[track_caller]
    fn assert_untouched(&self, max_new_versions: usize) {
        for (path, expected) in &self.responses {
            let mut expected = expected.clone();
            let versions = expected
                .as_object_mut()
                .and_then(|it| it.remove("versions"));
            self.wait_for(path, &expected);
            if let Some(Value::Array(former)) = versions {
                let status = http::get(self.address, path).json();
                let now = status["versions"].as_array().unwrap();
                let is_right =
                    now.ends_with(&former) && now.len() <= former.len() + max_new_versions;
                assert!(
                    is_right,
                    "{path} had the versions {former:?}, and has {now:?}"
                );
            }
        }
        let running = self.former_tasks.iter().map(|id| (id.clone(), true));
        assert_eq!(self.tasks(), running.collect());
    }

    /// Creates a file in the sandbox of a workload's newest task.
    fn touch(&self, name: &str, file: &str) {
        let status = self.status(name);
        let newest = items(&status["instances"]).max_by_key(|it| text(&it["version"]));
        let state = http::get(self.cluster.agents[0].1, "/state").json();
        let mut executors = items(&state["frameworks"][0]["executors"]);
        let executor = executors.find(|it| it["tasks"][0]["id"] == newest.unwrap()["task_id"]);
        let sandbox = text(&executor.unwrap()["directory"]);
        fs::write(Path::new(&sandbox).join(file), "").unwrap();
    }

    /// Returns the response of each running instance of a service.
    fn served(&self, name: &str, path: &str) -> Vec<String> {
        let status = self.status(name);
        let running = items(&status["instances"]).filter(|it| it["state"] != "stopped");
        let addresses = running.map(|it| text(&it["addresses"][0]));
        Vec::from_iter(addresses.map(|it| http::get(it.parse().unwrap(), path).text()))
    }

    pub(crate) fn check(&self) {
        self.assert_untouched(0);
        // Once the discarded volume is destroyed, the scheduler has made its plans and has had offers.
        until(|| match volumes(&self.cluster) {
            left if left.len() == 2 => Ok(()),
            left => Err(format!("only the database's volumes should stay: {left:?}")),
        });
        self.assert_untouched(0);
        // The first time stores today's reading of the short form, whose checks run on the agent, for later instances.
        for _ in 0..2 {
            self.assert_unchanged("shop.yaml", 5);
            self.assert_unchanged("jobs.yaml", 7);
            self.assert_unchanged("chronos.json", 1);
            self.assert_unchanged("group.json", 2);
            self.assert_unchanged("pod.json", 1);
        }
        self.assert_untouched(1);
        self.finish_work();
        self.restart_services();
    }

    /// Lets the deployment and the job's attempt end, and checks that nothing else starts or stops.
    fn finish_work(&self) {
        let id = text(&self.responses["/v2/deployments"][0]["id"]);
        self.touch("chain/second", "ready");
        self.wait_for(
            &format!("/v1/deployments/{id}"),
            &json!({"outcome": "Succeeded"}),
        );
        assert_eq!(self.served("chain/third", "/"), [format!("{TOKEN}\n")]);
        self.assert_unchanged("chain.yaml", 3);

        self.touch("import", "finish");
        let one_run = json!({"runs": [{"number": 1, "attempts": 1, "has_succeeded": true}]});
        self.wait_for("/v1/workloads/import", &one_run);
        // The success of its other parent was stored.
        self.wait_for("/v1/workloads/report", &one_run);

        let (former, new): (Vec<_>, Vec<_>) =
            (self.tasks().into_iter()).partition(|(id, _)| self.former_tasks.contains(id));
        let ended = Vec::from_iter(former.into_iter().filter(|(_, runs)| !runs));
        for (tasks, names) in [
            (ended, ["chain_second", "chain_third", "import"].as_slice()),
            (new, &["chain_third", "report"]),
        ] {
            let mut pairs = tasks.iter().zip(names);
            let is_right = pairs.all(|((id, _), name)| id.contains(name));
            assert!(is_right && tasks.len() == names.len(), "{tasks:?}");
        }
    }

    /// Replaces instances that the release has launched.
    fn restart_services(&self) {
        let before = volumes(&self.cluster);
        let history = self.served("shop/db", "/history").remove(0);
        self.mesos("restart --timeout=60 shop/db");
        self.mesos("scale --timeout=60 shop/db 2");
        self.mesos("restart --timeout=60 shop/db");
        assert_eq!(self.served("shop/db", "/former"), [FORMER_DATA; 2]);
        assert_eq!(volumes(&self.cluster), before);
        // The spare volume becomes the spare one again.
        self.mesos("scale --timeout=60 shop/db 1");
        let later = self.served("shop/db", "/history").remove(0);
        assert!(later.starts_with(&history), "{history} has become {later}");

        self.mesos("restart --timeout=60 shop/web");
        let answers = self.served("shop/web", "/");
        assert_eq!(answers, vec![format!("{TOKEN}\n"); 2]);
    }
}

#[test]
fn the_file_opens_under_running_tasks() {
    tests::Part::Root.require_file("busybox");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("scheduler.redb");
    unpack(&name_of("e09da0ff/file", "scheduler.redb.gz"), &file);
    let store = format!("--work_dir={}", folder.path().display());
    Upgrade::start("e09da0ff/file", 30_900, &[store]).check();
}

#[test]
fn a_waiting_canary_and_published_ports_open_under_running_tasks() {
    tests::Part::Root.require_file("busybox");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("scheduler.redb");
    unpack(&name_of("f2f396b8", "scheduler.redb.gz"), &file);
    let store = format!("--work_dir={}", folder.path().display());
    let upgrade = Upgrade::start("f2f396b8", 30_800, &[store]);
    let wait_for_page = |port: u16, page: &str| {
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        until(|| {
            TcpStream::connect(address).map_err(|it| it.to_string())?;
            let found = http::get(address, "/").text();
            (found.trim() == page).then_some(()).ok_or(found)
        });
    };
    for (port, page) in [
        (30_880, "web-one"),
        (30_880, "web-two"),
        (30_881, "front-one"),
    ] {
        wait_for_page(port, page);
    }
    upgrade.assert_untouched(0);
    // That release has ended the deployment of `good` as failed, and that of `shop/db` not at all.
    for name in ["good", "shop/db"] {
        let history = http::get(upgrade.address, &format!("/v1/history/{name}")).json();
        assert!(
            items(&history).all(|it| it["outcome"] == "succeeded"),
            "{history:#}"
        );
    }
    upgrade.mesos("promote --timeout=60 shop");
    wait_for_page(30_881, "front-two");
    upgrade.mesos("rollback --timeout=60 shop");
    wait_for_page(30_881, "front-one");
    assert_eq!(upgrade.served("shop/db", "/"), ["db-one\n"]);
}
