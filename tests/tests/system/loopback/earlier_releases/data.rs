//! The data that the release has stored. `tests/releases/d97c432/README.md` describes its cluster.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;
use std::{fs, io};

use redb::{Database, ReadableTable as _, TableDefinition};
use regex::bytes::{NoExpand, Regex};
use serde_json::{Value, json};
use tests::agent::Agent;
use tests::cluster::Cluster;
use tests::http;
use tests::process::{Process, program};
use tests::scheduler::Scheduler;

use super::{fixture, fixture_json, unpack};
use crate::loopback::scheduler_api::{ServiceCluster, assert_has};

/// The first port of the tasks of a test with a scheduler.
const PORTS: u16 = 27_900;

/// The work directory and boot in which the release's agent ran.
const FORMER_WORK_DIR: &str = "/srv/mesos/agent";
const FORMER_BOOT_ID: &str = "00000000-0000-4000-8000-000000000000";

/// Starts a master with a packed registry file.
fn upgraded_master(registry: &str) -> Cluster {
    let mut cluster = Cluster::master(&[]);
    cluster.kill_master();
    let file = cluster
        .folder
        .path()
        .join("master/replicated_log/registry.redb");
    unpack(registry, &file);
    cluster.start_master();
    cluster
}

/// Asserts that a registry has the agents and frameworks of one of the release's exports.
pub(crate) fn assert_registry(registry: &Value, export: &str) {
    let expected = &fixture_json(export)["registry"];
    for part in ["slaves", "unreachable", "gone", "frameworks"] {
        assert!(expected[part].is_object(), "{export} lacks {part}");
        assert_eq!(registry[part], expected[part], "{part}");
    }
}

#[test]
fn its_registry_file_opens() {
    let cluster = upgraded_master("registry.redb.gz");
    assert_registry(&cluster.get("/registrar(1)/registry"), "file-export.json");
}

/// Rounds all numbers to doubles.
fn with_doubles(value: &Value) -> Value {
    match value {
        Value::Number(number) => number.as_f64().into(),
        Value::Array(items) => items.iter().map(with_doubles).collect(),
        Value::Object(fields) => fields
            .iter()
            .map(|(key, it)| (key, with_doubles(it)))
            .collect(),
        other => other.clone(),
    }
}

#[test]
fn the_registry_file_of_982dd15_opens() {
    let cluster = upgraded_master("../982dd15/registry.redb.gz");
    let registry = cluster.get("/registrar(1)/registry");
    let expected = fixture_json("../982dd15/registry.json");
    for part in ["slaves", "unreachable", "gone", "weights"] {
        assert!(!expected[part].is_null(), "the fixture lacks {part}");
        assert_eq!(
            with_doubles(&registry[part]),
            with_doubles(&expected[part]),
            "{part}"
        );
    }
}

/// Unpacks the release's checkpoints, as if it had written them in this boot and work directory. The
/// replacements have the same lengths, so the encoding stays as it is.
fn install_checkpoints(work_dir: &str, boot_id: &str) {
    let path = Path::new(work_dir).join("meta/agent.redb");
    unpack("agent.redb.gz", &path);
    let database = Database::open(path).unwrap();
    let change = database.begin_write().unwrap();
    let records = TableDefinition::<&[u8], &[u8]>::new("records-1");
    let mut table = change.open_table(records).unwrap();
    let records = table.iter().unwrap().map(Result::unwrap);
    let records = records.map(|(key, value)| (key.value().to_vec(), value.value().to_vec()));
    for (key, mut value) in records.collect::<Vec<_>>() {
        for (former, new) in [(FORMER_WORK_DIR, work_dir), (FORMER_BOOT_ID, boot_id)] {
            assert_eq!(former.len(), new.len());
            let former = Regex::new(former).unwrap();
            value = former
                .replace_all(&value, NoExpand(new.as_bytes()))
                .into_owned();
        }
        table.insert(&*key, &*value).unwrap();
    }
    drop(table);
    change.commit().unwrap();
}

/// Installs the release's record of a container, and returns a process that stands in for its executor.
fn install_container(file: &Path, work_dir: &str, boot_id: &str) -> Process {
    let process =
        Process::start(Command::new("setsid").args(["sh", "-c", "echo ready; exec sleep 1000"]));
    process.wait_for_line("ready");
    // The start time is field 22 in proc(5).
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.id())).unwrap();
    let start: u64 = stat.split(' ').nth(21).unwrap().parse().unwrap();

    let text = fs::read_to_string(file).unwrap();
    let text = text
        .replace(FORMER_WORK_DIR, work_dir)
        .replace(FORMER_BOOT_ID, boot_id);
    let mut record: Value = serde_json::from_str(&text).unwrap();
    record["process"] = json!({"pid": process.id(), "start": start});
    fs::create_dir_all(record["directory"].as_str().unwrap()).unwrap();
    let folder = Path::new(work_dir).join("run");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join(file.file_name().unwrap()), record.to_string()).unwrap();
    process
}

#[test]
fn its_agent_returns_with_its_tasks_and_containers() {
    let cluster = upgraded_master("registry.redb.gz");
    let folder = tempfile::Builder::new()
        .rand_bytes(7)
        .tempdir_in("/tmp")
        .unwrap();
    let work_dir = folder.path().to_str().unwrap();
    let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    install_checkpoints(work_dir, boot_id.trim());
    let records = fs::read_dir(fixture("containers")).unwrap();
    let install = |file: io::Result<fs::DirEntry>| {
        install_container(&file.unwrap().path(), work_dir, boot_id.trim())
    };
    let mut executors: Vec<_> = records.map(install).collect();

    let services = fixture_json("services.state");
    let info = json!({"user": "root", "name": "mesos-services", "checkpoint": true, "id": {"value": services["id"]}});
    let mut scheduler = Scheduler::subscribe(cluster.address, &info);

    // The port is part of the agent's identity. An address of its own keeps it free for other runs.
    let [_, a, b, c] = std::process::id().to_be_bytes();
    let mut command = Command::new(program("mesos-agent"));
    command
        .arg(format!("--ip=127.{}.{b}.{c}", a + 1))
        .arg(format!("--master={}", cluster.address))
        .args([
            "--port=9151",
            "--hostname=agent.example",
            "--attributes=rack:r1",
        ])
        .args([
            "--launcher=posix",
            "--isolation=posix/cpu,posix/mem",
            "--containerizers=mesos",
        ])
        .arg("--resources=cpus:4;mem:1024;disk:1024;ports:[31000-32000]")
        .args([
            "--registration_backoff_factor=10ms",
            "--executor_reregistration_timeout=100ms",
        ]);
    let agent = Agent::start(&mut command, folder.path());
    agent.wait_for_line("Re-registered with master");

    // The stand-ins don't reregister, so the agent ends them by their records, and reports their tasks.
    assert_eq!(executors.len(), 2);
    for executor in &mut executors {
        assert!(executor.wait().signal().is_some());
    }
    let status = scheduler.status("web.1");
    assert_eq!(
        status["reason"], "REASON_EXECUTOR_REREGISTRATION_TIMEOUT",
        "{status:#}"
    );
    assert_eq!(
        status["agent_id"]["value"],
        services["tasks"]["by_id"]["web.1"]["agent"]
    );
    let state = http::get(tests::cluster::address(&agent), "/state").text();
    assert!(
        state.contains("command-2.2") && state.contains("exec sleep 1000"),
        "{state}"
    );
}

/// Starts `mesos-run` with the release's state file and commands.
fn resume_run(cluster: &Cluster) -> Process {
    let state = cluster.folder.path().join("run.state");
    fs::copy(fixture("run.state"), &state).unwrap();
    let mut command = Command::new(program("mesos-run"));
    command
        .arg(format!("--master={}", cluster.address))
        .arg(format!("--state={}", state.display()))
        .arg(format!("--commands={}", fixture("commands.txt").display()));
    Process::start(&mut command)
}

/// Returns the IDs of all tasks that the master knows of the framework in a state file.
fn tasks_of(cluster: &Cluster, state: &str) -> Vec<Value> {
    let id = &fixture_json(state)["id"];
    let tasks = cluster.get("/tasks");
    let tasks = tasks["tasks"].as_array().unwrap().iter();
    let own = tasks.filter(|task| task["framework_id"] == *id);
    own.map(|task| task["id"].clone()).collect()
}

#[test]
fn its_run_continues_without_repeating_a_command() {
    let cluster = Cluster::start();
    let mut run = resume_run(&cluster);
    // The first command would fail here. The second one was lost with its agent.
    assert!(run.wait().success());
    assert_eq!(tasks_of(&cluster, "run.state"), ["command-2.3"]);
}

/// Deploys the service file that `mesos state convert` makes of a state file, and returns it.
fn deploy_converted(site: &ServiceCluster, state: &str) -> String {
    let file = site.mesos(
        0,
        &format!("state convert {}", fixture(state).display()),
        "",
    );
    site.deploy(0, &file);
    file
}

#[test]
fn the_state_files_of_services_and_jobs_become_service_files() {
    let site = ServiceCluster::start(PORTS);
    let file = deploy_converted(&site, "services.state");
    let id = &fixture_json("services.state")["id"];
    assert_has(&file, &format!("mesos teardown {}", id.as_str().unwrap()));
    assert_has(&site.mesos(0, "status web", ""), "1/1");
    assert_has(&site.mesos(0, "show web", ""), "exec sleep 1000");

    // The job has had its run of this century.
    assert_has(&deploy_converted(&site, "jobs.state"), "Successes: 1");
    assert_has(&site.mesos(0, "status once", ""), "2126-");

    deploy_converted(&site, "../3eb35a79/services.state");
    assert_has(&site.mesos(0, "status worker", ""), "3/3");
    deploy_converted(&site, "../3eb35a79/jobs.state");
    assert_has(&site.mesos(0, "show count", ""), "fetch");
    assert_has(&site.mesos(0, "show fetch", ""), "retries: 2");
}
