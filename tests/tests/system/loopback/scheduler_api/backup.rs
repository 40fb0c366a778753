//! A scheduler that loses its state while its tasks run, and gets it back from an export.

use std::collections::BTreeSet;
use std::fs;

use tests::cluster::{Cluster, address};
use tests::http;
use tests::process::Process;

use super::volumes::database;
use super::{QUICK, ServiceCluster, assert_has, eventually, start_scheduler, subscribed};

impl ServiceCluster {
    pub(crate) fn path(&self, name: &str) -> String {
        self.cluster.folder.path().join(name).display().to_string()
    }

    /// Returns the IDs of the tasks that the master has seen, each with its state.
    pub(crate) fn all_tasks(&self) -> BTreeSet<String> {
        let tasks = self.cluster.get("/tasks")["tasks"].take();
        let describe = |it: &serde_json::Value| format!("{} {}", it["id"], it["state"]);
        tasks.as_array().unwrap().iter().map(describe).collect()
    }

    /// Stops the scheduler, and waits until the master has noticed.
    pub(crate) fn stop_scheduler(&mut self) {
        self.scheduler.terminate();
        eventually("the framework is disconnected", || {
            self.cluster.get("/frameworks")["frameworks"][0]["connected"] == false
        });
    }

    pub(crate) fn replace_scheduler(&mut self, folder: &str, flags: &[&str]) {
        self.scheduler = start_scheduler(&self.cluster, folder, flags);
        self.address = subscribed(&self.scheduler);
    }
}

/// Waits until a scheduler has refused to start, and returns its log.
pub(crate) fn refusal(mut scheduler: Process) -> String {
    scheduler.wait_for_line("can't take over the state");
    assert!(!scheduler.wait().success());
    scheduler.printed()
}

#[test]
fn a_lost_state_is_noticed_and_an_older_export_kills_nothing() {
    let mut site = ServiceCluster::start(31_700);
    let (folder, export) = (site.path("scheduler"), site.path("state.json"));
    let restore = format!("state restore {export} --work_dir={folder}");
    let web = format!("service: web\ninstances: 2\ncommand: exec sleep 600\n{QUICK}");
    site.deploy(0, &database(10));
    site.mesos(0, &format!("state export {folder} --output={export}"), "");
    assert_has(
        &site.mesos(0, &format!("state show {export}"), ""),
        "Volumes      1",
    );
    assert_has(&site.mesos(1, &restore, ""), "Stop it first");
    assert_has(
        &site.mesos(1, &format!("{restore} --force"), ""),
        "a running scheduler uses it",
    );
    assert_has(
        &site.mesos(1, &format!("registry show {export}"), ""),
        "not an export of a master's",
    );
    site.mesos(0, "restart shop/db", "");
    site.deploy(0, &web);
    let (tasks, addresses) = (
        site.all_tasks(),
        site.get("/v1/workloads/web")["instances"][0]["addresses"].take(),
    );

    site.stop_scheduler();
    fs::remove_dir_all(&folder).unwrap();
    let log = refusal(start_scheduler(&site.cluster, "scheduler", &[]));
    assert_has(&log, "3 task(s) and 1 volume(s)");
    assert_has(
        &log,
        &format!("mesos state restore PATH --work_dir={folder}"),
    );

    let unknown = site.mesos(0, &restore, "");
    assert_eq!(unknown.matches("  task ").count(), 3);
    assert_has(&unknown, "  task shop/db@");
    site.replace_scheduler("scheduler", &[]);
    eventually("only the tasks without a definition are listed", || {
        let unknown = site.mesos(0, "state unknown", "");
        unknown.matches("  task ").count() == 2 && !unknown.contains("shop/db")
    });
    site.mesos(0, "deploy --no-wait -", &web);
    eventually("they are adopted", || {
        site.mesos(0, "state unknown", "")
            .contains("knows all tasks and volumes")
    });
    // The scripts of earlier releases ask for that.
    assert_has(&site.mesos(0, "state adopt web", ""), "has no unknown task");
    site.wait_for_deployments();
    assert_eq!(site.all_tasks(), tasks);
    assert_eq!(
        site.get("/v1/workloads/web")["instances"][0]["addresses"],
        addresses
    );

    site.stop_scheduler();
    site.replace_scheduler("empty", &["--fresh_start"]);
    assert_eq!(site.all_tasks(), tasks);
}

#[test]
fn a_restore_without_the_key_lists_the_secrets_and_a_newer_volume_is_adopted() {
    let mut site = ServiceCluster::start(24_800);
    let (folder, export) = (site.path("scheduler"), site.path("state.json"));
    let [lost, new] = ["a", "b"].map(|name| {
        fs::write(site.path(name), name.repeat(64)).unwrap();
        format!("--secrets_key={}", site.path(name))
    });
    site.stop_scheduler();
    site.replace_scheduler("scheduler", &[&lost]);
    site.mesos(0, "secret set shop/password", "text");
    site.mesos(0, &format!("state export {folder} --output={export}"), "");
    site.deploy(0, &database(10));
    site.mesos(0, "scale shop/db 0", "");
    let volume = site.get("/v1/volumes")[0]["id"].take();

    site.stop_scheduler();
    let restore = format!("state restore {export} --work_dir={folder} {new} --force");
    site.mesos(1, &restore, "");
    assert_has(
        &site.mesos(0, &format!("{restore} --drop_lost_secrets"), ""),
        "shop/password",
    );
    site.replace_scheduler("scheduler", &[&new]);
    site.deploy(0, &database(10));
    let adopt = format!("state adopt shop/db --volume={}", volume.as_str().unwrap());
    site.mesos(0, &adopt, "");
    let volumes = site.get("/v1/volumes");
    assert!(
        volumes[0]["id"] == volume && volumes[1].is_null(),
        "{volumes}"
    );
}

#[test]
fn a_restore_repeats_no_run_of_a_scheduled_job() {
    let mut site = ServiceCluster::start(28_800);
    let [folder, export, log] = ["scheduler", "state.json", "runs"].map(|it| site.path(it));
    let runs = || -> Vec<String> {
        let text = fs::read_to_string(&log).unwrap_or_default();
        text.lines().map(String::from).collect()
    };
    let wait_for_two_more_runs = || {
        let before = runs().len();
        eventually("the job runs twice", || runs().len() >= before + 2);
    };
    let job = format!("job: tick\nschedule: R//PT1S\ncommand: echo $MESOS_JOB_RUN >> {log}");
    site.deploy(0, &job);
    site.mesos(0, &format!("state export {folder} --output={export}"), "");
    wait_for_two_more_runs();
    // No task is left that the restored scheduler would wait for.
    site.mesos(0, "remove tick", "");

    site.stop_scheduler();
    let restore = format!("state restore {export} --work_dir={folder} --force");
    site.mesos(0, &restore, "");
    site.replace_scheduler("scheduler", &[]);
    wait_for_two_more_runs();
    let numbers = runs();
    let distinct: BTreeSet<_> = numbers.iter().collect();
    assert_eq!(distinct.len(), numbers.len(), "{numbers:?}");
    let job = site.get("/v1/workloads/tick").to_string();
    assert!(!job.contains("skipped"), "{job}");
}

#[test]
fn a_restore_names_the_batches_that_it_revives_and_a_newer_one_can_be_killed() {
    let mut site = ServiceCluster::start(28_900);
    let (folder, export) = (site.path("scheduler"), site.path("state.json"));
    let submit = |site: &ServiceCluster, name: &str| {
        site.mesos(
            0,
            &format!("run --detach --name={name} --cpus=0.1 -- sleep 600"),
            "",
        );
        eventually("its command runs", || {
            site.mesos(0, &format!("status {name}"), "")
                .contains("1 running")
        });
    };
    submit(&site, "older");
    site.mesos(0, &format!("state export {folder} --output={export}"), "");
    submit(&site, "newer");

    site.stop_scheduler();
    let restore = format!("state restore {export} --work_dir={folder} --force");
    assert_has(&site.mesos(0, &restore, ""), "removed later: older.");
    site.replace_scheduler("scheduler", &[]);
    let unknown = site.mesos(0, "state unknown", "");
    assert_eq!(unknown.matches("  batch ").count(), 1, "{unknown}");
    let (_, listed) = unknown.split_once("  batch ").unwrap();
    let (id, rest) = listed.split_once(' ').unwrap();
    assert_has(rest, "1 running, such as newer");

    site.mesos(0, &format!("kill {id}"), "");
    assert!(!site.mesos(0, "state unknown", "").contains("  batch "));
    assert_has(&site.mesos(0, "status older", ""), "1 running");
}

#[test]
fn a_due_run_without_a_task_is_cancelled_by_a_kill() {
    let site = ServiceCluster::start(28_600);
    let job = "job: nightly\ncommand: date\nschedule: R//P1D\nconstraints: [hostname IS nowhere]";
    site.mesos(0, "deploy --no-wait -", job);
    let has_run = || site.get("/v1/workloads/nightly")["active_runs"][0] == 1;
    eventually("a run is due", has_run);
    assert_has(&site.mesos(0, "kill nightly", ""), "Cancelled the runs");
    assert!(!has_run());
}

#[test]
fn a_scheduler_that_cannot_take_over_is_unhealthy() {
    let mut cluster = Cluster::master(&[]);
    cluster.kill_master();
    // With an empty state, it waits for a master.
    let scheduler = start_scheduler(&cluster, "scheduler", &[]);
    let health = || http::get(address(&scheduler), "/health");
    eventually("it is unhealthy", || health().status == 503);
    assert_has(&health().text(), "has not taken over");
    cluster.start_master();
    eventually("it is healthy", || health().status == 200);
}
