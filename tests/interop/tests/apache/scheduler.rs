//! Tests our scheduler with a master of Apache Mesos, which knows no claims.

use std::process::Command;
use std::time::Instant;

use interop::{Agents, Master, Mesos};
use rustix::process::Signal;
use serde_json::json;
use tests::cluster::address;
use tests::http;
use tests::process::{EVENT_TIMEOUT, Process, may_retry, program};

#[test]
fn a_waiting_service_starts_after_a_failover_of_the_scheduler() {
    let mesos = Mesos::install();
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let master = Master::start(&mesos, 0, &path("master"), &[]);
    let resources = [("MESOS_RESOURCES", "cpus:2;mem:1024")];
    let _agents = Agents::start(&mesos, 1, master.address, &path("agents"), &resources);
    let start = || {
        let scheduler = Process::start(
            Command::new(program("mesos-scheduler"))
                .args(["--ip=127.0.0.1", "--hostname=127.0.0.1", "--port=0"])
                .arg(format!("--master={}", master.address))
                .arg(format!("--work_dir={}", path("scheduler").display())),
        );
        scheduler.wait_for_line("subscribed");
        // Its driver may subscribe before its API leads.
        let deadline = Instant::now() + EVENT_TIMEOUT;
        while http::get(address(&scheduler), "/v1/workloads").status != 200 {
            assert!(may_retry(deadline), "the scheduler doesn't lead");
        }
        scheduler
    };
    let deploy = |scheduler: &Process, name: &str, instances: u32| {
        let service =
            json!({"service": name, "command": "sleep 600", "cpus": 1.5, "instances": instances});
        let answer = http::post(
            address(scheduler),
            "/v1/workloads?force=true",
            &json!([service]),
        );
        assert_eq!(answer.status, 200, "{}", answer.text());
    };

    let mut scheduler = start();
    deploy(&scheduler, "first", 1);
    scheduler.wait_for_lines(1, &["TASK_RUNNING", "first.instance"]);
    deploy(&scheduler, "second", 1);
    scheduler.signal(Signal::KILL);
    scheduler.wait();

    let scheduler = start();
    deploy(&scheduler, "first", 0);
    scheduler.wait_for_lines(1, &["TASK_KILLED", "first.instance"]);
    scheduler.wait_for_lines(1, &["TASK_RUNNING", "second.instance"]);
    deploy(&scheduler, "second", 0);
    scheduler.wait_for_lines(1, &["TASK_KILLED", "second.instance"]);
}
