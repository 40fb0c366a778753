//! Every way to empty an agent replaces the instances of services first.

use std::fs;
use std::net::SocketAddr;

use tests::http;
use tests::process::Process;

use super::volumes::database;
use super::{QUICK, ServiceCluster, assert_has, eventually, mesos_at, start_scheduler, subscribed};

/// Starts the service `web` on a scheduler.
pub(crate) fn deploy_web(scheduler: SocketAddr) {
    let web = format!("service: web\ncommand: exec sleep 600\nports: []\n{QUICK}");
    let answer = http::call(scheduler, "POST", "/v1/workloads", &[], web.as_bytes());
    assert_eq!(answer.status, 200, "{}", answer.text());
    eventually("the service runs", || {
        http::get(scheduler, "/v1/workloads/web").json()["summary"] == "1/1, running"
    });
}

/// Asserts that `web` has moved to the second agent, and that nobody else has killed it.
pub(crate) fn assert_has_moved(scheduler: SocketAddr) {
    let app = http::get(scheduler, "/v2/apps/web").json()["app"].take();
    assert_eq!(app["tasks"][0]["host"], "localhost", "{app:#}");
    assert!(app["lastTaskFailure"].is_null(), "{app:#}");
}

pub(crate) fn first_agent(site: &ServiceCluster) -> String {
    let tasks = site.get("/v2/tasks");
    tasks["tasks"][0]["slaveId"].as_str().unwrap().to_owned()
}

#[test]
fn a_drain_waits_for_all_schedulers_and_runs_and_asks_before_it_stops_a_database() {
    let mut site = ServiceCluster::start(29_400);
    let signal = site.cluster.folder.path().join("finish");
    let wait = format!("until [ -e {} ]; do sleep 0.1; done", signal.display());
    site.deploy(
        0,
        &format!("{}\n---\njob: report\ncommand: {wait}", database(10)),
    );
    site.mesos(0, "trigger report --no-wait", "");
    eventually("the job runs", || {
        site.get("/v1/workloads/report")["instances"][0]["state"] == "running"
    });
    let other = start_scheduler(&site.cluster, "other", &["--name=other"]);
    let schedulers = [site.address, subscribed(&other)];
    schedulers.into_iter().for_each(deploy_web);
    let agent = first_agent(&site);
    site.cluster.add_agent(&["--hostname=localhost"]);

    let refusal = site.mesos(1, &format!("drain {agent}"), "");
    assert_has(&refusal, "This stops shop/db");
    let mut drain = Process::start(mesos_at(site.cluster.address).args(["drain", &agent, "--yes"]));
    drain.wait_for_line("wait for their replacement: 2");
    drain.wait_for_line("Waiting for the runs of: report");
    fs::write(signal, "").unwrap();
    assert!(drain.wait().success());
    schedulers.into_iter().for_each(assert_has_moved);
    assert_eq!(
        site.get("/v1/workloads/report")["runs"][0]["has_succeeded"],
        true
    );

    site.mesos(0, &format!("reactivate {agent}"), "");
    eventually("the database runs again", || {
        site.get("/v1/workloads/shop/db")["summary"] == "1/1, running"
    });
}

#[test]
fn a_drain_waits_for_a_scheduler_that_is_down_and_can_be_cancelled() {
    let mut site = ServiceCluster::start(31_400);
    deploy_web(site.address);
    let agent = first_agent(&site);
    site.cluster.add_agent(&["--hostname=localhost"]);
    site.scheduler.terminate();
    let start_drain = || {
        let drain = Process::start(mesos_at(site.cluster.address).args(["drain", &agent]));
        drain.wait_for_line("Waiting for a scheduler");
        drain
    };
    let mut cancelled = start_drain();
    assert!(!cancelled.terminate().success());
    cancelled.wait_for_line("Cancelled");

    let mut drain = start_drain();
    let scheduler = start_scheduler(&site.cluster, "scheduler", &[]);
    assert!(drain.wait().success());
    assert_has_moved(subscribed(&scheduler));
}

#[test]
fn a_machine_goes_down_after_its_instances_have_moved() {
    let mut site = ServiceCluster::start(31_200);
    deploy_web(site.address);
    site.mesos(0, "maintenance schedule 127.0.0.1 --in=2days", "");
    site.cluster.add_agent(&["--hostname=localhost"]);
    site.mesos(0, "maintenance down 127.0.0.1", "");
    assert_has_moved(site.address);
}
