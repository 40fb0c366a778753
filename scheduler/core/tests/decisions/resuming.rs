//! Jobs that keep their state on a volume, and runs that resume.

use std::time::Duration;

use messages::v1::TaskState::{self, TaskFailed, TaskFinished, TaskGone, TaskKilled, TaskLost};
use messages::v1::task_status::Reason;
use model::claims::AgentSet;
use scheduler_core::request::{Adoption, Change, Request};
use scheduler_core::spec::{Job, Kind, Spec};
use scheduler_core::state::{Obstacle, RunResult};

use crate::cluster::{Cluster, job, name, put};
use crate::jobs::results;
use crate::rollouts::with_and_without_failovers;
use crate::seeds::restore;
use crate::volumes::{database, volume_id};

fn resuming() -> Job {
    Job {
        resume: true,
        ..Job::default()
    }
}

fn with_volume(job: Job) -> Spec {
    Spec {
        kind: Kind::Job(job),
        ..database("slow", 1)
    }
}

fn trigger(cluster: &mut Cluster) {
    let (name, arguments, env) = (name("job"), None, [].into());
    cluster
        .request(Request::Trigger {
            name,
            arguments,
            env,
        })
        .unwrap();
    cluster.pass(8);
}

/// Defines the job, and makes a run due.
pub(crate) fn start(cluster: &mut Cluster, spec: Spec) {
    cluster.change(vec![put("job", spec)]).unwrap();
    trigger(cluster);
}

fn latest(cluster: &Cluster) -> String {
    cluster.launched.last().unwrap().task_id.value.clone()
}

/// Ends the latest attempt with this update.
fn end(cluster: &mut Cluster, state: TaskState, reason: Option<Reason>, message: &str) {
    let id = latest(cluster);
    cluster.send(&id, state, |it| {
        it.reason = reason.map(Into::into);
        it.message = Some(message.to_owned());
    });
    cluster.end(&id, state);
    cluster.pass(8);
}

/// Returns `RUN@AGENT` for each launch.
fn attempts(cluster: &Cluster) -> Vec<String> {
    let mut all = Vec::new();
    for task in &cluster.launched {
        let environment = task.command.as_ref().unwrap().environment.as_ref().unwrap();
        let run = environment
            .variables
            .iter()
            .find(|it| it.name == "MESOS_JOB_RUN");
        all.push(format!("{}@{}", run.unwrap().value(), task.agent_id.value));
    }
    all
}

fn assert_one_volume(cluster: &Cluster) {
    for task in &cluster.launched {
        assert_eq!(cluster.volumes(), [volume_id(task)]);
    }
}

#[test]
fn runs_take_turns_on_one_volume_and_keep_nothing_else() {
    with_and_without_failovers(2, |cluster| {
        start(cluster, with_volume(Job::default()));
        trigger(cluster);
        assert_eq!(attempts(cluster), ["1@a0"]);
        let destroy = Request::DestroyVolume(cluster.volumes()[0].as_str().into());
        assert!(
            cluster
                .request(destroy)
                .unwrap_err()
                .to_string()
                .contains("needs this volume")
        );
        end(cluster, TaskFailed, None, "");
        end(cluster, TaskFinished, None, "");
        let reserved = cluster.free["a0"].iter().filter(|it| !it.is_unreserved());
        assert_eq!(reserved.map(|it| it.name()).collect::<Vec<_>>(), ["disk"]);
        assert!(!cluster.wants_offers && cluster.claims.claims.is_empty());

        cluster.withheld.insert("a0".to_owned());
        trigger(cluster);
        let claim = &cluster.claims.claims["job@volumes"];
        assert_eq!(claim.agents, AgentSet::Only(["a0".into()].into()));
        assert_eq!(claim.needs.to_string(), "cpus:0.1; mem:32");
        cluster.withheld.clear();
        cluster.pass(2);
        assert_eq!(attempts(cluster), ["1@a0", "2@a0", "3@a0"]);
        assert_one_volume(cluster);

        cluster.change(vec![Change::Remove(name("job"))]).unwrap();
        cluster.pass(20);
        assert!(cluster.is_pristine() && cluster.scheduler.state().workloads.is_empty());
    });
    let shared = with_volume(Job {
        concurrent: true,
        ..Job::default()
    });
    assert!(shared.problems()[0].message.contains("remove 'concurrent'"));
}

#[test]
fn a_run_resumes_only_if_the_cluster_has_ended_its_attempt() {
    for (state, reason, message, resumes) in [
        (TaskFailed, Some(Reason::ExecutorTerminated), "", true),
        (TaskFailed, Some(Reason::ContainerLaunchFailed), "", true),
        (TaskFailed, None, "terminated with signal Killed", true),
        (TaskFailed, None, "exited with status 143", true),
        (TaskKilled, Some(Reason::AgentDraining), "", true),
        (TaskLost, Some(Reason::AgentRemoved), "", true),
        (TaskFailed, None, "exited with status 1", false),
        (TaskFailed, None, "terminated with signal Aborted", false),
        (
            TaskFailed,
            Some(Reason::ContainerLimitationMemory),
            "",
            false,
        ),
        (
            TaskFailed,
            Some(Reason::MaxCompletionTimeReached),
            "",
            false,
        ),
        (TaskKilled, None, "terminated with signal Terminated", false),
    ] {
        let cluster = &mut Cluster::new(1);
        start(cluster, job("slow", resuming()));
        // After an outage, the master's answer comes before the agent's update.
        let first = latest(cluster);
        cluster.is_silent = true;
        cluster.restart_after(Duration::from_secs(5));
        cluster.send(&first, state, |it| it.set_reason(Reason::Reconciliation));
        cluster.is_silent = false;
        end(cluster, state, reason, message);
        cluster.request(Request::KillRuns(name("job"))).unwrap();
        cluster.pass(5);
        let run = &cluster.workload("job").runs.history[0];
        assert_eq!(
            run.result == RunResult::Killed,
            resumes,
            "{reason:?} {message}"
        );
        assert_eq!(run.previous, resumes.then(|| (first.into(), "a0".into())));
        assert_eq!(run.agent_id, Some("a0".into()));
    }
}

#[test]
fn launches_that_keep_failing_back_off_and_end_the_run_but_keep_its_data() {
    with_and_without_failovers(1, |cluster| {
        start(cluster, with_volume(resuming()));
        end(cluster, TaskFinished, None, "");
        cluster.broken.insert("a0".to_owned());
        trigger(cluster);
        cluster.pass(200);
        assert_eq!(results(cluster, "job").len(), 1);
        cluster.pass(100);
        assert!(
            matches!(&results(cluster, "job")[1], RunResult::Failed(it) if it.contains("10 times"))
        );
        assert_eq!(cluster.launched.len(), 11);
        assert_one_volume(cluster);
    });
}

#[test]
fn a_later_run_on_a_volume_repeats_a_lost_launch_but_starts_once() {
    let cluster = &mut Cluster::new(1);
    start(cluster, with_volume(Job::default()));
    end(cluster, TaskFinished, None, "");
    cluster.loses_calls = true;
    trigger(cluster);
    cluster.loses_calls = false;
    cluster.pass(20);
    end(
        cluster,
        TaskGone,
        Some(Reason::Reconciliation),
        "Task is unknown to the agent",
    );
    assert_eq!(attempts(cluster), ["1@a0", "2@a0"]);
    assert!(matches!(results(cluster, "job")[1], RunResult::Failed(_)));
}

#[test]
fn a_drain_moves_a_run_or_lets_it_wait_for_its_volume() {
    let waits = Some(Obstacle::AgentDraining("a0".to_owned()));
    for (spec, obstacle, next) in [
        (job("slow", resuming()), None, "1@a1"),
        (with_volume(resuming()), waits, "1@a0"),
    ] {
        let cluster = &mut Cluster::new(2);
        start(cluster, spec);
        cluster.request(Request::Evacuate("a0".into())).unwrap();
        cluster.pass(30);
        assert!(cluster.tasks_on("a0").is_empty());
        assert_eq!(cluster.workload("job").obstacle, obstacle);
        cluster
            .request(Request::EndEvacuation("a0".into()))
            .unwrap();
        cluster.pass(2);
        assert_eq!(attempts(cluster), ["1@a0", next]);
        assert_eq!(cluster.workload("job").last_failure, None);
    }
}

#[test]
fn a_run_waits_for_its_volume_and_follows_it_to_a_new_agent_id() {
    with_and_without_failovers(2, |cluster| {
        start(cluster, with_volume(resuming()));
        cluster.cut_off("a0");
        cluster.pass(300);
        assert_eq!(
            cluster.workload("job").obstacle,
            Some(Obstacle::AgentAway("a0".to_owned()))
        );
        let resources = cluster.take_out("a0");
        cluster.free.insert("b0".to_owned(), resources);
        cluster.pass(20);
        assert_eq!(attempts(cluster), ["1@a0", "1@b0"]);
        assert_one_volume(cluster);
    });
}

#[test]
fn an_abandoned_volume_that_returns_is_kept_and_not_used() {
    with_and_without_failovers(2, |cluster| {
        start(cluster, with_volume(resuming()));
        cluster.cut_off("a0");
        cluster.pass(8);
        cluster.request(Request::Abandon(name("job"))).unwrap();
        cluster.pass(10);
        end(cluster, TaskFinished, None, "");
        cluster.end(&cluster.tasks_on("a0")[0], TaskKilled);
        cluster.heal();
        trigger(cluster);
        assert_eq!(attempts(cluster), ["1@a0", "1@a1", "2@a1"]);
        assert_eq!(cluster.volumes().len(), 2);
    });
}

#[test]
fn a_restored_job_gets_no_empty_volume_beside_its_data() {
    let cluster = &mut Cluster::new(2);
    let export = cluster.records.clone();
    start(cluster, with_volume(resuming()));
    end(cluster, TaskFinished, None, "");
    restore(cluster, export);
    start(cluster, with_volume(resuming()));
    let Some(Obstacle::UnknownVolume(id)) = cluster.workload("job").obstacle.clone() else {
        panic!("the job does not wait: {:?}", attempts(cluster));
    };
    cluster
        .request(Request::Adopt(name("job"), Adoption::Volumes(vec![id])))
        .unwrap();
    cluster.pass(5);
    assert_eq!(attempts(cluster), ["1@a0", "1@a0"]);
    assert_one_volume(cluster);
}
