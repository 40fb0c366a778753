//! Services and batches on one cluster.

use std::fs;

use rustix::process::Signal;
use tests::cluster::Cluster;
use tests::process::Process;

use super::{QUICK, ServiceCluster, assert_has, eventually, mesos_at, start_scheduler, subscribed};

const RESOURCES: &str = "--resources=cpus:4;mem:4096;disk:100";

fn site(master_flags: &[&str]) -> ServiceCluster {
    let mut cluster = Cluster::master(master_flags);
    cluster.add_agent(&[RESOURCES, "--attributes=rack:a"]);
    let scheduler = start_scheduler(&cluster, "scheduler", &[]);
    ServiceCluster {
        address: subscribed(&scheduler),
        scheduler,
        cluster,
    }
}

/// Starts a batch whose commands run until a file has their number, or the name `all`.
fn batch(site: &ServiceCluster, name: &str, flags: &[&str]) -> Process {
    let command = "until [ -e all ] || [ -e {} ]; do sleep 0.2; done";
    let mut mesos = mesos_at(site.cluster.address);
    mesos.current_dir(site.cluster.folder.path());
    Process::start(
        mesos
            .args(["run", "--workdir=.", "--name", name])
            .args(flags)
            .arg(command),
    )
}

/// Starts a batch that fills the agent.
fn fill(site: &ServiceCluster, flags: &[&str]) -> Process {
    let batch = batch(site, "ann", &[&["--array=1-9", "--cpus=1"], flags].concat());
    site.cluster
        .wait_for_metric("master/tasks_running", |it| it == 4.0);
    batch
}

fn release(site: &ServiceCluster, file: &str) {
    fs::write(site.cluster.folder.path().join(file), "").unwrap();
}

fn service(keys: &str) -> String {
    format!("service: web\ncommand: exec sleep 1000\n{QUICK}\n{keys}")
}

/// Ends three commands, each after the one before has freed its CPU.
fn release_three(site: &ServiceCluster) {
    for number in 1..=3 {
        release(site, &number.to_string());
        site.cluster
            .wait_for_metric("master/tasks_finished", |it| it >= f64::from(number));
    }
}

#[test]
fn a_service_preempts_what_it_needs_and_the_batch_still_ends() {
    let site = site(&["--preemption"]);
    let mut batch = fill(&site, &["--share_executors"]);
    site.deploy(0, &service("cpus: 2"));
    release(&site, "all");
    assert!(batch.wait().success());
    assert_has(
        &batch.printed(),
        "9 of 9 commands finished\nRuns that were preempted and repeated: 2,",
    );
}

#[test]
fn a_preempted_command_writes_its_checkpoint_and_its_batch_names_the_service() {
    let site = site(&["--preemption"]);
    let folder = site.cluster.folder.path();
    // Without `--grace`, the command would be killed after three seconds.
    let command = "[ ! -e saved ] || exit 0; trap 'sleep 5; touch saved; exit 1' TERM; touch began; sleep 1000 & wait";
    let mut mesos = mesos_at(site.cluster.address);
    let flags = [
        "--detach",
        "--name=fit",
        "--cpus=3",
        "--grace=1m",
        "--workdir=.",
    ];
    let submit = mesos
        .current_dir(folder)
        .arg("run")
        .args(flags)
        .arg(command);
    assert!(Process::start(submit).wait().success());
    eventually("the command runs", || folder.join("began").exists());
    site.deploy(0, &service("cpus: 2"));
    assert!(folder.join("saved").exists());
    eventually("the status names the service", || {
        site.mesos(0, "why fit", "")
            .contains("The latest made way for 'web'")
    });
    site.mesos(0, "remove web", "");
    site.mesos(0, "wait fit", "");
}

#[test]
fn a_crash_loop_preempts_once() {
    let site = site(&["--preemption"]);
    let _batch = fill(&site, &[]);
    let crashing = "service: web\ncommand: exit 1\ncpus: 1\nrollout: {max_failures: 3}\nbackoff: {initial: 7s, max: 7s}";
    site.deploy(1, crashing);
    assert_eq!(site.cluster.metric("master/preemptions"), 1.0);
}

#[test]
fn a_large_service_collects_its_room_and_keeps_it() {
    let site = site(&["--preemption"]);
    let _batch = fill(&site, &["--no-preemptible"]);
    site.mesos(
        0,
        "deploy --no-wait -",
        &service("cpus: 3\nsingleton: true"),
    );
    eventually("the status names the batch", || {
        site.mesos(0, "why web", "")
            .contains("when running tasks of 'ann' end")
    });
    release_three(&site);
    site.wait_for_deployments();
    site.mesos(0, "restart --timeout=60 web", "");
    assert_eq!(site.cluster.metric("master/preemptions"), 0.0);
}

#[test]
fn a_batch_of_large_commands_gets_its_share() {
    let site = site(&[]);
    let _small = fill(&site, &[]);
    let mut large = batch(&site, "bob", &["--array=1-1", "--cpus=3"]);
    site.cluster
        .wait_for_metric("master/claims", |it| it == 2.0);
    release_three(&site);
    assert!(large.wait().success());
}

#[test]
fn a_stopped_batch_holds_up_no_service_and_goes_on_when_it_wakes() {
    let site = site(&[]);
    let mut batch = fill(&site, &[]);
    batch.signal(Signal::STOP);
    release(&site, "all");
    site.cluster
        .wait_for_metric("master/tasks_finished", |it| it >= 1.0);
    site.deploy(0, &service("cpus: 1"));
    batch.signal(Signal::CONT);
    assert!(batch.wait().success());
}

#[test]
fn rebalancing_moves_the_surplus_to_a_rack_that_a_batch_fills() {
    let mut site = site(&["--preemption"]);
    site.deploy(0, &service("cpus: 1\ninstances: 4\nspread: [rack]"));
    site.cluster.add_agent(&[RESOURCES, "--attributes=rack:b"]);
    let _batch = batch(&site, "ann", &["--array=1-9", "--cpus=1"]);
    site.cluster
        .wait_for_metric("master/tasks_running", |it| it == 8.0);
    let text = site.mesos(0, "rebalance", "");
    assert_has(&text, "rack a has 4 instances, and rack b has 0");
    assert_has(&text, "web is evenly spread.");
    assert_eq!(site.cluster.metric("master/preemptions"), 2.0);
}
