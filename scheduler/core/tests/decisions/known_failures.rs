//! Faults that are not fixed yet. Each test states the right behaviour, and its last assertion fails.

use std::time::Duration;

use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use scheduler_core::request::{MoveStep, Request};
use scheduler_core::spec::{Job, Trigger};
use scheduler_core::state::MoveStage;

use crate::cluster::{Cluster, job, name, put};
use crate::group_volumes::{consumer, id_of, mounted, trigger, with};
use crate::jobs::each_minute;
use crate::restored::restore_records;
use crate::seeds::restore;
use crate::volumes::volume_with;

/// Returns the number of tasks that a job has had.
fn starts(cluster: &Cluster, job: &str) -> usize {
    let launched = cluster.launched.iter();
    launched.filter(|task| task.name == job).count()
}

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "the database must go on with its copy, and be offered no other")]
fn a_restore_does_not_offer_the_copy_of_an_interrupted_move() {
    let cluster = &mut Cluster::new(0);
    cluster.descriptions = Some(Default::default());
    (0..2).for_each(|_| cluster.add_agent());
    cluster.deploy(consumer("db", 1, &["data"]));
    let copy = id_of(cluster, "data");
    let other = if cluster.agents() == ["a0"] {
        "a1"
    } else {
        "a0"
    };
    let step = |step| Request::MoveVolumes(copy.clone(), step);
    let moving = |cluster: &Cluster| volume_with(cluster, &copy).moving.unwrap();
    let begin = MoveStep::Begin(other.into());
    cluster.request(step(begin)).unwrap();
    cluster.pass(3);
    let stop = MoveStep::Stop(moving(cluster).id);
    cluster.request(step(stop)).unwrap();
    cluster.pass(70);
    assert_eq!(moving(cluster).stage, MoveStage::Interrupted);
    assert_eq!(mounted(cluster), [copy.clone()].into());

    let export = cluster.records.clone();
    restore(cluster, export);
    let task = cluster.running.keys().next().unwrap().clone();
    cluster.end(&task, TaskState::TaskFailed);
    cluster.pass(30);
    assert_eq!(
        (mounted(cluster), &cluster.workload("shop/db").obstacle),
        ([copy].into(), &None),
        "the database must go on with its copy, and be offered no other"
    );
}

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "the early run must not start again")]
fn an_older_state_does_not_repeat_the_run_of_a_leader_whose_clock_was_ahead() {
    let cluster = &mut Cluster::new(1);
    let definition = put("job", job("work", each_minute()));
    cluster.change(vec![definition]).unwrap();
    cluster.pass(50);
    let (export, true_time) = (cluster.records.clone(), cluster.now);
    cluster.now = true_time + Duration::from_secs(20);
    cluster.pass(3);
    assert_eq!(starts(cluster, "job"), 1);

    // The records are put back by hand, and the next leader's clock is right.
    cluster.records = export;
    cluster.now = true_time;
    cluster.restart_after(Duration::from_secs(5));
    // Otherwise the model would panic at an ID that is used twice.
    cluster.loses_calls = true;
    cluster.pass(10);
    let (early, tasks) = (&cluster.launched[0].task_id, cluster.scheduler.tasks());
    assert!(
        tasks.is_empty(),
        "the early run must not start again: {tasks:?} after {early:?}"
    );
}

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "the child must run once")]
fn a_restore_does_not_repeat_the_child_of_a_job_that_ran_at_the_backup() {
    let cluster = &mut Cluster::new(1);
    let child = Job {
        trigger: Trigger::Parents(vec![name("parent")]),
        ..Job::default()
    };
    let jobs = vec![
        put("parent", job("slow", Job::default())),
        put("child", job("work", child)),
    ];
    cluster.change(jobs).unwrap();
    trigger(cluster, "parent");
    let (export, parent) = (cluster.records.clone(), cluster.tasks_on("a0").remove(0));
    cluster.end(&parent, TaskState::TaskFinished);
    cluster.pass(5);
    assert_eq!(starts(cluster, "child"), 1);

    // Unlike the model, a master remembers how the parent's task has ended.
    restore_records(cluster, export);
    cluster.is_silent = true;
    cluster.restart_after(Duration::from_secs(60));
    cluster.is_silent = false;
    cluster.send(&parent, TaskState::TaskFinished, |status| {
        status.set_reason(Reason::Reconciliation);
    });
    cluster.pass(30);
    assert_eq!(starts(cluster, "child"), 1, "the child must run once");
}

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "one trigger must start one run")]
fn a_restore_does_not_repeat_a_triggered_run_that_waited_at_the_backup() {
    let cluster = &mut Cluster::new(1);
    let definition = put("job", job("work", Job::default()));
    cluster.change(vec![definition]).unwrap();
    cluster.withheld.insert("a0".to_owned());
    trigger(cluster, "job");
    assert_eq!(starts(cluster, "job"), 0);
    let export = cluster.records.clone();
    cluster.withheld.clear();
    cluster.pass(5);
    assert_eq!(starts(cluster, "job"), 1);

    restore(cluster, export);
    assert_eq!(starts(cluster, "job"), 1, "one trigger must start one run");
}

/// A known failure: see tests/sim/known-failures.json.
#[test]
#[should_panic(expected = "the job must get both volumes")]
fn a_job_can_use_the_volumes_of_services_that_were_deployed_one_by_one() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(consumer("db", 1, &["data"]));
    // The offer of the database's agent comes two seconds after the other agent's.
    cluster.withheld.insert(cluster.agents()[0].to_owned());
    cluster.start(consumer("web", 1, &["uploads"]));
    cluster.pass(2);
    cluster.withheld.clear();
    cluster.pass(10);
    assert_eq!(cluster.count("web"), 1);

    let backup = with(job("work", Job::default()), &["data", "uploads"]);
    let answer = cluster.change(vec![put("shop/backup", backup)]);
    assert_eq!(answer.err(), None, "the job must get both volumes");
}
