//! Tests with Apache Spark.

use std::fs;

use tests::cluster::Cluster;
use tests::masters::Masters;
use tests::spark::{Spark, assert_finishes};
use tests::zookeeper::ZooKeeperServer;

#[test]
fn a_job_survives_its_executor() {
    let spark = Spark::find();
    let cluster = Cluster::start();
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("crash"), "").unwrap();
    let job = spark.start(cluster.address, folder.path(), &[]);
    job.wait_for_line("Starting task 0.0");
    job.wait_for_line("Lost executor 0");
    assert_finishes(job);
    let state = cluster.get("/state");
    let tasks = &state["completed_frameworks"][0]["completed_tasks"];
    let mut states: Vec<_> = tasks
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["state"])
        .collect();
    states.sort_by_key(ToString::to_string);
    assert_eq!(states, ["TASK_FAILED", "TASK_FINISHED"]);
}

/// Each task of the job is one of the cluster, in an executor that is written in Java.
#[test]
fn a_fine_grained_job_runs() {
    let spark = Spark::find();
    let cluster = Cluster::start();
    let folder = tempfile::tempdir().unwrap();
    let settings = ["spark.mesos.coarse=false"];
    assert_finishes(spark.start(cluster.address, folder.path(), &settings));
    cluster.wait_for_metric("master/tasks_finished", |count| count >= 4.0);
}

#[test]
fn a_job_follows_the_leader() {
    follow_the_leader(|url, _| url.to_owned());
}

/// Runs a job during a failover. `locator` chooses its master, given the URL of ZooKeeper.
pub(crate) fn follow_the_leader(locator: impl Fn(&str, &Masters) -> String) {
    let spark = Spark::find();
    let server = ZooKeeperServer::start();
    let url = server.url("/mesos");
    let mut masters = Masters::new(&url);
    masters.start(2);
    let _agent = masters.add_agent();
    let folder = tempfile::tempdir().unwrap();
    let gate = folder.path().join("gate");
    fs::write(&gate, "").unwrap();
    let job = spark.start(locator(&url, &masters), folder.path(), &[]);
    job.wait_for_line("Starting task 0.0");
    masters.replace_leader();
    job.wait_for_lines(2, &["] subscribed"]);
    fs::remove_file(gate).unwrap();
    assert_finishes(job);
    masters.processes[0].wait_for_line("removing a framework");
}
