//! The runs that a lost state has started, and that a restored one learns of from the agents.

use std::time::Duration;

use extensions::launches::Memory;
use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use scheduler_core::records::Records;
use scheduler_core::request::{Change, Refusal, Request};
use scheduler_core::spec::{After, Job, Trigger};
use scheduler_core::state::{JobTrouble, Obstacle, Outcome, RunResult};

use crate::cluster::{Cluster, job, name, put, service};
use crate::group_volumes::trigger;
use crate::jobs::{each_minute, results};
use crate::placement::variable;
use crate::restored::restore_records;

/// Returns the numbers of the runs that a job has launched.
fn starts(cluster: &Cluster, job: &str) -> Vec<u64> {
    let own = cluster.launched.iter().filter(|task| task.name == job);
    own.map(|task| task.task_id.value.rsplit_once(':').unwrap().1)
        .map(|number| number.parse().unwrap())
        .collect()
}

fn with_job(command: &str, settings: Job) -> Cluster {
    let mut cluster = Cluster::with_addresses(2);
    let definition = put("job", job(command, settings));
    cluster.change(vec![definition]).unwrap();
    cluster
}

/// Exports a state in which a job has run once, and lets the job run three more times.
fn with_three_later_runs(retries: u32) -> (Cluster, Records) {
    let settings = Job {
        retries,
        ..each_minute()
    };
    let mut cluster = with_job("work", settings);
    cluster.pass(90);
    let export = cluster.records.clone();
    cluster.pass(160);
    assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4]);
    (cluster, export)
}

fn restore(cluster: &mut Cluster, export: Records) {
    restore_records(cluster, export);
    cluster.restart_after(Duration::from_secs(1));
    cluster.pass(10);
}

/// Returns a restored cluster that lacks the agent of the job's latest runs, and that agent.
fn with_held_run() -> (Cluster, String) {
    let (mut cluster, export) = with_three_later_runs(1);
    let agents = cluster.launched[1..]
        .iter()
        .map(|task| &task.agent_id.value);
    let agent = agents.clone().next().unwrap().clone();
    assert!(agents.into_iter().all(|other| *other == agent));
    cluster.cut_off(&agent);
    restore(&mut cluster, export);
    let job = cluster.workload("job");
    assert_eq!(
        job.obstacle,
        Some(Obstacle::RunInDoubt(2, Some(agent.clone())))
    );
    assert_eq!(job.job_trouble(cluster.now), Some(JobTrouble::Held));
    assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4]);
    (cluster, agent)
}

#[test]
fn each_scheduled_run_happens_once_and_the_numbers_go_on() {
    for (retries, is_marked) in [(0, false), (0, true), (1, false), (1, true)] {
        let (mut cluster, export) = with_three_later_runs(retries);
        if is_marked {
            restore_records(&mut cluster, export);
        } else {
            cluster.records = export;
        }
        cluster.restart_after(Duration::from_secs(1));
        cluster.pass(60);
        assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4, 5]);
        assert_eq!(results(&cluster, "job"), vec![RunResult::Succeeded; 3]);
    }
}

#[test]
fn a_run_that_was_due_while_no_state_led_starts_after_the_restore() {
    let mut cluster = with_job("work", each_minute());
    cluster.pass(90);
    let export = cluster.records.clone();
    restore_records(&mut cluster, export);
    cluster.restart_after(Duration::from_secs(40));
    cluster.pass(10);
    assert_eq!(results(&cluster, "job"), vec![RunResult::Succeeded; 2]);
}

#[test]
fn no_run_takes_a_lost_number_while_agents_return_to_a_new_master() {
    let (mut cluster, export) = with_three_later_runs(0);
    let agent = cluster.launched[3].agent_id.value.clone();
    cluster.away.insert(agent);
    restore(&mut cluster, export);
    // The job's next time passes meanwhile.
    cluster.pass(45);
    let request = Request::Trigger {
        name: name("job"),
        arguments: None,
        env: [].into(),
    };
    assert!(matches!(
        cluster.request(request),
        Err(Refusal::Unavailable(_))
    ));
    cluster.heal();
    cluster.pass(20);
    assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4, 5]);
}

// Seed 42000803 of `project`.
#[test]
fn no_launch_erases_the_memory_of_an_agent_that_is_silent_at_first() {
    let (mut cluster, export) = with_three_later_runs(0);
    cluster.loses_recalls = true;
    restore(&mut cluster, export);
    cluster.pass(45);
    cluster.loses_recalls = false;
    cluster.pass(20);
    assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4, 5]);
}

#[test]
fn a_run_goes_only_to_an_agent_that_has_answered_the_new_leader() {
    let mut cluster = with_job("work", Job::default());
    cluster.loses_recalls = true;
    cluster.restart_after(Duration::from_secs(1));
    trigger(&mut cluster, "job");
    cluster.pass(90);
    assert!(starts(&cluster, "job").is_empty());
    cluster.loses_recalls = false;
    cluster.pass(15);
    assert_eq!(starts(&cluster, "job"), [1]);
}

#[test]
fn an_older_state_is_noticed_although_its_first_leader_has_launched_and_died() {
    let (mut cluster, export) = with_three_later_runs(0);
    cluster.records = export;
    cluster.loses_recalls = true;
    cluster.restart_after(Duration::from_secs(1));
    cluster.start(put("web", service("web", 2, |_| {})));
    while cluster.count("web") == 0 {
        cluster.step();
    }
    cluster.loses_recalls = false;
    cluster.restart_after(Duration::from_secs(1));
    cluster.pass(60);
    assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4, 5]);
}

#[test]
fn an_agent_that_answers_days_and_leaders_later_shows_an_older_state_once() {
    let mut cluster = with_job("work", Job::default());
    let export = cluster.records.clone();
    trigger(&mut cluster, "job");
    cluster.records = export;
    cluster.loses_recalls = true;
    for name in ["web", "api"] {
        cluster.restart_after(Duration::from_hours(48));
        cluster.deploy(put(name, service(name, 2, |_| {})));
        cluster.pass(90);
    }
    cluster.loses_recalls = false;
    cluster.restart_after(Duration::from_secs(1));
    cluster.pass(30);
    assert!(cluster.scheduler.state().doubt().is_some());
    assert_eq!(cluster.workload("job").runs.total, 1);

    for _ in 0..2 {
        cluster.restart_after(Duration::from_hours(48));
        cluster.pass(30);
        assert_eq!(cluster.scheduler.state().restored, None);
    }
}

#[test]
fn leaders_that_launch_before_the_agents_answer_see_no_restore_in_that() {
    let (mut cluster, _) = with_three_later_runs(0);
    cluster.loses_recalls = true;
    for name in ["web", "api"] {
        cluster.restart_after(Duration::from_secs(1));
        cluster.deploy(put(name, service(name, 2, |_| {})));
    }
    cluster.loses_recalls = false;
    cluster.restart_after(Duration::from_secs(1));
    cluster.pass(60);
    assert_eq!(cluster.scheduler.state().restored, None);
}

#[test]
fn a_held_run_does_not_start_after_a_later_one_has_erased_its_agents_memory() {
    let mut cluster = with_job("work", Job::default());
    cluster.withheld = cluster.free.keys().cloned().collect();
    trigger(&mut cluster, "job");
    let export = cluster.records.clone();
    cluster.withheld.clear();
    cluster.restart_after(Duration::from_secs(1));
    cluster.pass(30);
    assert_eq!(starts(&cluster, "job"), [1]);

    cluster.loses_recalls = true;
    restore(&mut cluster, export);
    cluster.pass(70);
    let request = Request::Trigger {
        name: name("job"),
        arguments: Some("more".to_owned()),
        env: [].into(),
    };
    cluster.request(request).unwrap();
    cluster.pass(20);
    cluster.loses_recalls = false;
    cluster.pass(60);
    assert_eq!(starts(&cluster, "job"), [1, 2]);
}

#[test]
fn a_restored_state_waits_only_a_minute_for_an_agent_that_is_away() {
    let (mut cluster, export) = with_three_later_runs(0);
    let agent = cluster.launched[3].agent_id.value.clone();
    cluster.away.insert(agent);
    restore(&mut cluster, export);
    cluster.pass(70);
    assert_eq!(starts(&cluster, "job").len(), 5);
}

// Seed 73000842.
#[test]
fn a_run_after_the_wait_for_an_agent_does_not_get_the_time_of_a_lost_one() {
    let mut cluster = with_job("work", each_minute());
    cluster.pass(90);
    let export = cluster.records.clone();
    cluster.pass(40);
    let first_agent = cluster.launched[1].agent_id.value.clone();
    cluster.cut_off(&first_agent);
    cluster.pass(60);
    cluster.heal();
    let second_agent = cluster.launched[2].agent_id.value.clone();
    assert_ne!(second_agent, first_agent);

    cluster.away.insert(second_agent);
    restore(&mut cluster, export);
    cluster.pass(70);

    let times: Vec<_> = (cluster.launched.iter())
        .map(|task| variable(task, "CHRONOS_JOB_RUN_TIME").value())
        .collect();
    assert_eq!(times.len(), 4);
    assert!(times.is_sorted_by(|one, next| one < next), "{times:?}");
}

#[test]
fn a_held_run_is_settled_by_the_agent_that_returns() {
    let (mut cluster, _) = with_held_run();
    cluster.heal();
    cluster.pass(30);
    assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4]);
    assert_eq!(results(&cluster, "job"), vec![RunResult::Succeeded; 2]);
    assert_eq!(cluster.workload("job").job_trouble(cluster.now), None);
}

#[test]
fn a_held_run_ends_unknown_once_its_agent_is_gone() {
    let (mut cluster, agent) = with_held_run();
    cluster.take_out(&agent);
    cluster.unreachable.clear();
    cluster.gone.insert(agent.as_str().into(), cluster.now);
    cluster.pass(30);
    assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4]);
    assert_eq!(
        results(&cluster, "job"),
        [RunResult::Succeeded, RunResult::Unknown]
    );
    let trouble = cluster.workload("job").job_trouble(cluster.now);
    assert_eq!(trouble, Some(JobTrouble::Failing));
}

// Seed 41000128 of `project`.
#[test]
fn no_later_run_is_in_doubt_when_the_clock_steps_back() {
    let (mut cluster, agent) = with_held_run();
    cluster.take_out(&agent);
    cluster.unreachable.clear();
    cluster.gone.insert(agent.as_str().into(), cluster.now);
    cluster.pass(30);
    cluster.now = cluster.now - Duration::from_secs(86_400);
    cluster.pass(130);
    assert_eq!(results(&cluster, "job").last(), Some(&RunResult::Succeeded));
}

// Seed 0 of `networks`.
#[test]
fn an_agent_with_a_new_id_tells_the_end_of_its_earlier_attempt() {
    let mut cluster = with_job("slow", Job::default());
    trigger(&mut cluster, "job");
    let export = cluster.records.clone();
    let task = cluster.launched[0].clone();
    cluster.end(&task.task_id.value, TaskState::TaskFinished);
    cluster.pass(5);
    let former = &task.agent_id.value;
    let again = format!("{}-again", task.agent_id.value);
    let resources = cluster.take_out(former);
    let memory = cluster.memories[former].clone();
    cluster.free.insert(again.clone(), resources);
    cluster.memories.insert(again, memory);
    restore(&mut cluster, export);
    cluster.pass(60);
    assert_eq!(results(&cluster, "job"), [RunResult::Succeeded]);
}

#[test]
fn the_next_run_takes_the_place_of_a_held_one() {
    let (mut cluster, _) = with_held_run();
    cluster.pass(60);
    let expected = [
        RunResult::Succeeded,
        RunResult::Unknown,
        RunResult::Succeeded,
    ];
    assert_eq!(results(&cluster, "job"), expected);
    assert_eq!(starts(&cluster, "job").len(), 5);
}

#[test]
fn a_user_starts_or_drops_a_held_run() {
    let (mut cluster, _) = with_held_run();
    trigger(&mut cluster, "job");
    assert_eq!(results(&cluster, "job"), vec![RunResult::Succeeded; 2]);
    assert_eq!(cluster.workload("job").runs.active, []);

    let (mut cluster, _) = with_held_run();
    cluster.request(Request::KillRuns(name("job"))).unwrap();
    cluster.pass(10);
    assert_eq!(
        results(&cluster, "job"),
        [RunResult::Succeeded, RunResult::Killed]
    );
}

#[test]
fn an_agent_with_a_gap_in_its_memory_keeps_a_run_held() {
    let (mut cluster, export) = with_three_later_runs(1);
    for memory in cluster.memories.values_mut() {
        *memory = Memory::new([].into(), cluster.now.0);
    }
    restore(&mut cluster, export);
    let obstacle = &cluster.workload("job").obstacle;
    assert!(
        matches!(obstacle, Some(Obstacle::RunInDoubt(2, _))),
        "{obstacle:?}"
    );
    assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4]);
}

#[test]
fn an_ordinary_failover_with_a_dead_agent_holds_no_run() {
    for is_marked_unreachable in [false, true] {
        let (mut cluster, _) = with_three_later_runs(0);
        let agent = cluster.launched[3].agent_id.value.clone();
        if is_marked_unreachable {
            cluster.cut_off(&agent);
        } else {
            cluster.away.insert(agent);
        }
        cluster.restart_after(Duration::from_secs(60));
        cluster.pass(5);
        assert_eq!(starts(&cluster, "job"), [1, 2, 3, 4, 5]);
        assert_eq!(cluster.scheduler.state().restored, None);
    }
}

#[test]
fn a_lost_run_that_still_runs_is_awaited_and_counted() {
    let mut cluster = with_job("slow", each_minute());
    let export = cluster.records.clone();
    cluster.pass(70);
    restore(&mut cluster, export);
    cluster.pass(60);
    assert_eq!(starts(&cluster, "job"), [1]);
    let task = cluster.launched[0].task_id.value.clone();
    cluster.end(&task, TaskState::TaskFinished);
    cluster.pass(10);
    assert_eq!(results(&cluster, "job"), [RunResult::Succeeded]);
    assert_eq!(starts(&cluster, "job"), [1, 2]);
}

#[test]
fn an_older_state_does_not_repeat_the_run_of_a_leader_whose_clock_was_ahead() {
    let cluster = &mut with_job("work", each_minute());
    cluster.pass(50);
    let export = cluster.records.clone();
    let true_time = cluster.now;
    cluster.now = true_time + Duration::from_secs(20);
    cluster.pass(3);
    assert_eq!(starts(cluster, "job"), [1]);

    // The records are put back by hand, and the next leader's clock is right.
    cluster.records = export;
    cluster.now = true_time;
    cluster.restart_after(Duration::from_secs(5));
    cluster.pass(30);
    assert_eq!(starts(cluster, "job"), [1]);
}

// Seed 60007624 of `batches`.
#[test]
fn a_leader_whose_clock_is_behind_does_not_take_a_lost_launch_for_its_own() {
    let cluster = &mut with_job("work", Job::default());
    trigger(cluster, "job");
    cluster.now = cluster.now - Duration::from_secs(3600);
    cluster.pass(10);
    let export = cluster.records.clone();
    trigger(cluster, "job");

    // Both states count their revisions up from the export's.
    cluster.loses_recalls = true;
    restore(cluster, export);
    cluster.start(put("web", service("web", 2, |_| {})));
    while cluster.count("web") == 0 {
        cluster.step();
    }
    cluster.loses_recalls = false;
    cluster.pass(30);
    trigger(cluster, "job");
    assert_eq!(starts(cluster, "job"), [1, 2, 3]);
}

// Seed 60000034.
#[test]
fn a_run_is_over_after_a_later_one_even_if_the_backups_clock_was_ahead() {
    for (seconds_ahead, is_marked) in [(0, false), (0, true), (3600, false), (3600, true)] {
        let cluster = &mut Cluster::with_addresses(1);
        let true_time = cluster.now;
        cluster.now = true_time + Duration::from_secs(seconds_ahead);
        let settings = Job {
            retries: 1,
            ..each_minute()
        };
        let definition = put("job", job("slow", settings));
        cluster.change(vec![definition]).unwrap();
        cluster.pass(65);
        let export = cluster.records.clone();
        for seconds in [60, 30] {
            let task = cluster.launched.last().unwrap().task_id.value.clone();
            cluster.end(&task, TaskState::TaskFinished);
            cluster.pass(seconds);
        }
        assert_eq!(starts(cluster, "job"), [1, 2]);

        if is_marked {
            restore_records(cluster, export);
        } else {
            cluster.records = export;
        }
        cluster.now = true_time + Duration::from_secs(155);
        cluster.restart_after(Duration::from_secs(1));
        cluster.pass(180);
        let starts = starts(cluster, "job");
        assert!(!starts[1..].contains(&1), "{seconds_ahead} s: {starts:?}");
    }
}

#[test]
fn a_restore_does_not_repeat_the_child_of_a_job_that_ran_at_the_backup() {
    let cluster = &mut with_job("slow", Job::default());
    let child = Job {
        trigger: Trigger::Parents(vec![name("job")]),
        ..Job::default()
    };
    cluster
        .change(vec![put("child", job("work", child))])
        .unwrap();
    trigger(cluster, "job");
    let export = cluster.records.clone();
    let parent = cluster.launched[0].task_id.value.clone();
    cluster.end(&parent, TaskState::TaskFinished);
    cluster.pass(5);
    assert_eq!(starts(cluster, "child"), [1]);

    // Unlike the model, a master remembers how the parent's task has ended.
    restore_records(cluster, export);
    cluster.is_silent = true;
    cluster.restart_after(Duration::from_secs(60));
    cluster.is_silent = false;
    cluster.send(&parent, TaskState::TaskFinished, |status| {
        status.set_reason(Reason::Reconciliation);
    });
    cluster.pass(30);
    assert_eq!(starts(cluster, "child"), [1]);
    assert_eq!(results(cluster, "child"), [RunResult::Succeeded]);
}

#[test]
fn a_triggered_run_that_waited_at_the_backup_starts_once() {
    for has_run in [false, true] {
        let cluster = &mut with_job("work", Job::default());
        cluster.withheld.extend(cluster.free.keys().cloned());
        trigger(cluster, "job");
        let export = cluster.records.clone();
        cluster.withheld.clear();
        if has_run {
            cluster.pass(5);
        }
        assert_eq!(starts(cluster, "job").len(), usize::from(has_run));
        restore(cluster, export);
        assert_eq!(starts(cluster, "job"), [1]);
    }
}

#[test]
fn a_triggered_run_does_not_get_the_number_of_a_lost_one() {
    let cluster = &mut with_job("work", Job::default());
    let export = cluster.records.clone();
    (0..3).for_each(|_| trigger(cluster, "job"));
    restore(cluster, export);
    trigger(cluster, "job");
    assert_eq!(starts(cluster, "job"), [1, 2, 3, 4]);
}

/// Returns a version of a job that runs on deployment.
fn version(retries: u32) -> Change {
    let settings = Job {
        retries,
        trigger: Trigger::Deploy(After::default()),
        ..Job::default()
    };
    put("job", job("work", settings))
}

// Seed 56001832 of `scheduler`.
#[test]
fn a_deployment_from_before_an_older_state_is_noticed_is_not_in_doubt() {
    let cluster = &mut Cluster::with_addresses(2);
    cluster.deploy(version(0));
    let export = cluster.records.clone();
    let other = put("other", job("work", Job::default()));
    cluster.change(vec![other]).unwrap();
    trigger(cluster, "other");
    cluster.pass(30);
    let ahead = cluster.launched[1].agent_id.value.clone();
    let missing = cluster.free.keys().find(|agent| **agent != ahead);
    cluster.cut_off(&missing.unwrap().clone());
    cluster.records = export;
    cluster.away.insert(ahead);
    cluster.restart_after(Duration::from_secs(1));
    cluster.start(version(1));
    cluster.pass(5);

    cluster.away.clear();
    cluster.pass(90);
    assert!(cluster.scheduler.state().doubt().is_some());
    assert_eq!(starts(cluster, "job"), [1, 2]);
}

// Seed 48000928 of `teams`, and seed 47000416 of `shared`.
#[test]
fn a_deployments_run_does_not_get_the_number_of_a_lost_one() {
    for is_marked in [true, false] {
        let cluster = &mut Cluster::with_addresses(2);
        cluster.deploy(version(0));
        let export = cluster.records.clone();
        cluster.deploy(version(1));
        if is_marked {
            restore_records(cluster, export);
        } else {
            cluster.records = export;
        }
        cluster.loses_recalls = true;
        cluster.restart_after(Duration::from_secs(1));
        cluster.start(version(2));
        cluster.loses_recalls = false;
        cluster.pass(60);
        assert_eq!(starts(cluster, "job"), [1, 2, 3], "{is_marked}");
    }
}

// Seed 49000963 of `shared`.
#[test]
fn a_deployments_run_that_has_not_started_gives_its_number_to_a_lost_one() {
    let cluster = &mut Cluster::with_addresses(2);
    cluster.deploy(version(0));
    let export = cluster.records.clone();
    cluster.deploy(version(1));
    cluster.records = export;
    cluster.withheld.extend(cluster.free.keys().cloned());
    let ahead = cluster.launched[1].agent_id.value.clone();
    cluster.away.insert(ahead);
    cluster.restart_after(Duration::from_secs(1));
    let deployment = cluster.start(version(2));
    cluster.pass(5);
    assert_eq!(cluster.workload("job").gates.run, Some(2));

    cluster.away.clear();
    cluster.pass(10);
    assert_eq!(cluster.workload("job").gates.run, Some(3));
    cluster.withheld.clear();
    cluster.restart_after(Duration::from_secs(1));
    assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
    assert_eq!(starts(cluster, "job"), [1, 2, 3]);
}
