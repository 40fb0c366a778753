//! Failed checks, silent agents, outages and wrong clocks prove nothing about an instance.

use std::time::Duration;

use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use scheduler_core::Input;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{Checker, Count, Cron, Job, Kind, Schedule, Service, Spec, Trigger};
use scheduler_core::state::{Obstacle, Outcome, RunResult};

use crate::cluster::{Cluster, job, name, put, service};
use crate::rollouts::{checked, with_and_without_failovers};

const HOUR: Duration = Duration::from_secs(3600);

fn changed(mut spec: Spec, change: impl FnOnce(&mut Service)) -> Spec {
    if let Kind::Service(service) = &mut spec.kind {
        change(service);
    }
    spec
}

fn singleton(command: &str) -> Spec {
    service(command, 1, |it| {
        (it.rollout.min_healthy, it.rollout.max_over, it.unreachable) = (0.0, 0.0, None);
    })
}

fn trigger(cluster: &mut Cluster, job: &str) {
    let (name, arguments) = (name(job), None);
    cluster
        .request(Request::Trigger {
            name,
            arguments,
            env: Default::default(),
        })
        .unwrap();
}

#[test]
fn failed_checks_below_the_limit_stop_no_old_instance() {
    let mut cluster = Cluster::new(2);
    let tolerant = |spec| changed(spec, |it| it.health_checks[0].max_failures = 20);
    cluster.deploy(put("web", tolerant(checked("one", 3))));
    let old = Vec::from_iter(cluster.running.keys().cloned());
    cluster.start(put("web", tolerant(checked("sick", 3))));
    cluster.sick.extend(old.clone());
    cluster.pass(5);
    assert_eq!(cluster.workload("web").counts().healthy, 0);
    assert!(old.iter().all(|id| cluster.running.contains_key(id)));
}

#[test]
fn a_rollout_first_stops_the_instance_that_has_failed_most_checks() {
    for worst in 0..4 {
        let mut cluster = Cluster::new(2);
        let tight = |spec| {
            changed(spec, |it| {
                it.health_checks[0].max_failures = 20;
                (it.rollout.min_healthy, it.rollout.max_over) = (0.75, 0.0);
            })
        };
        cluster.deploy(put("web", tight(checked("one", 4))));
        let old = Vec::from_iter(cluster.running.keys().cloned());
        cluster.sick.extend([old[worst].clone()]);
        cluster.pass(5);
        cluster.sick.extend(old.clone());
        cluster.pass(2);
        cluster.start(put("web", tight(checked("sick", 4))));
        cluster.pass(5);
        let stopped = Vec::from_iter(old.iter().filter(|id| !cluster.running.contains_key(*id)));
        assert_eq!(stopped, [&old[worst]]);
    }
}

#[test]
fn a_version_that_fails_for_good_can_be_replaced_without_further_room() {
    let mut cluster = Cluster::new(2);
    let tight = |spec| {
        changed(spec, |it| {
            it.health_checks[0].max_failures = 0;
            (it.rollout.min_healthy, it.rollout.max_over) = (0.5, 0.0);
        })
    };
    cluster.deploy(put("web", tight(checked("one", 4))));
    cluster
        .sick
        .extend(Vec::from_iter(cluster.running.keys().cloned()));
    cluster.pass(5);
    cluster.deploy(put("web", tight(checked("two", 4))));
}

#[test]
fn instances_that_all_fail_at_once_are_replaced_one_at_a_time() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("web", checked("one", 4)));
    let old = Vec::from_iter(cluster.running.keys().cloned());
    let left = |it: &Cluster| old.iter().filter(|id| it.running.contains_key(*id)).count();
    // A database is down, so new instances fail as well.
    for _ in 0..2000 {
        cluster
            .sick
            .extend(Vec::from_iter(cluster.running.keys().cloned()));
        cluster.step();
    }
    assert_eq!(left(&cluster), 3);
    assert_eq!(
        cluster.workload("web").obstacle,
        Some(Obstacle::MostFailing)
    );
    // The old ones don't recover with it.
    cluster.sick = old.iter().cloned().collect();
    cluster.pass(120);
    assert_eq!(
        (left(&cluster), cluster.workload("web").counts().healthy),
        (0, 4)
    );
}

#[test]
fn a_scheduler_that_reaches_no_agent_stops_nothing() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("web", checked("one", 2)));
    cluster.is_cut_from_agents = true;
    cluster.pass(60);
    assert_eq!(
        (
            cluster.launched.len(),
            cluster.workload("web").counts().healthy
        ),
        (2, 2)
    );
}

#[test]
fn a_check_moves_to_the_agent_without_a_restart_and_old_results_count_once() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", checked("one", 1)));
    let on_agent = changed(checked("one", 1), |it| {
        it.health_checks[0].checker = Checker::Any
    });
    cluster.deploy(put("web", on_agent));
    assert_eq!(cluster.launched.len(), 1);
    assert_eq!(cluster.launched[0].health_check, None);

    let restart = cluster.start(Change::Restart(name("web")));
    cluster.pass(1);
    let task = cluster.launched[1].clone();
    assert!(task.health_check.is_some());
    let report = |cluster: &mut Cluster, number: u8, is_healthy| {
        cluster.send(&task.task_id.value, TaskState::TaskRunning, |it| {
            (it.healthy, it.uuid) = (Some(is_healthy), Some(vec![number].into()));
            it.set_reason(Reason::TaskHealthCheckStatusUpdated);
        });
    };
    report(&mut cluster, 0, true);
    assert_eq!(cluster.finish(&restart, |_| {}), Outcome::Succeeded);
    // These have waited on the agent, and the last one is repeated.
    (1..=5).for_each(|number| report(&mut cluster, number, false));
    cluster.pass(5);
    report(&mut cluster, 5, false);
    cluster.pass(5);
    assert_eq!(cluster.launched.len(), 2);
    report(&mut cluster, 6, false);
    cluster.pass(5);
    assert_eq!(cluster.launched.len(), 3);
}

#[test]
fn a_per_agent_rollout_keeps_its_minimum_while_agents_are_away() {
    let mut cluster = Cluster::new(6);
    let version = |command, min_uptime| {
        service(command, 0, |it| {
            (it.count, it.rollout.min_uptime) = (Count::PerAgent, min_uptime);
            (it.rollout.min_healthy, it.rollout.max_over) = (0.8, 0.0);
        })
    };
    cluster.deploy(put("logs", version("one", Duration::ZERO)));
    cluster.start(put("logs", version("two", HOUR)));
    cluster.pass(10);
    cluster
        .away
        .extend(["a1", "a2", "a3", "a4"].map(String::from));
    cluster.pass(30);
    assert_eq!(cluster.count("one"), 5);
}

#[test]
fn a_new_leader_stops_nothing_before_the_master_has_reported() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", service("one", 1, |_| {})));
    let id = cluster.start(put("web", service("two", 1, |_| {})));
    cluster.pass(1);
    let new = cluster.launched[1].task_id.value.clone();
    cluster.end(&new, TaskState::TaskFailed);
    cluster.is_silent = true;
    cluster.restart_after(HOUR);
    cluster.pass(30);
    assert_eq!(cluster.count("one"), 1);
    assert_eq!(
        cluster.workload("web").obstacle,
        Some(Obstacle::Unconfirmed)
    );
    cluster.is_silent = false;
    let outcome = cluster.finish(&id, |it| assert!(!it.running.is_empty()));
    assert_eq!(outcome, Outcome::Succeeded, "the outage is no timeout");
}

#[test]
fn a_singleton_waits_for_proof_of_its_end_through_every_change() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("lock", singleton("one")));
        let id = cluster.start(put("lock", singleton("two")));
        cluster.finish(&id, |it| assert!(it.running.len() <= 1));
        let (agent, task) = (cluster.agents()[0].to_owned(), cluster.launched[1].clone());
        cluster.cut_off(&agent);
        cluster.report(&task.task_id.value, TaskState::TaskUnknown);
        cluster.deploy(Change::Scale(name("lock"), 0));
        cluster.deploy(Change::Remove(name("lock")));
        cluster.start(put("lock", singleton("three")));
        cluster.pass(300);
        assert_eq!(cluster.launched.len(), 2);
        assert_eq!(
            cluster.workload("lock").obstacle,
            Some(Obstacle::AgentAway(agent))
        );
        cluster.request(Request::Abandon(name("lock"))).unwrap();
        cluster.pass(5);
        assert_eq!(cluster.count("three"), 1);
    });
}

#[test]
fn only_its_agent_can_prove_that_a_launch_was_no_attempt() {
    with_and_without_failovers(1, |cluster| {
        cluster
            .change(vec![put("a", job("work", Job::default()))])
            .unwrap();
        let results = |it: &Cluster| {
            let history = it.workload("a").runs.history.iter();
            Vec::from_iter(history.map(|run| run.result == RunResult::Succeeded))
        };
        let lose_launch = |cluster: &mut Cluster| {
            (cluster.loses_calls, cluster.is_silent) = (true, true);
            trigger(cluster, "a");
            cluster.pass(2);
            (cluster.loses_calls, cluster.is_silent) = (false, false);
        };
        lose_launch(cluster);
        cluster.cut_off("a0");
        cluster.pass(30);
        cluster.heal();
        cluster.pass(5);
        assert_eq!(results(cluster), [true]);

        lose_launch(cluster);
        let lost = cluster.scheduler.tasks().remove(0);
        cluster.report(lost.task_id.as_str(), TaskState::TaskUnknown);
        cluster.pass(30);
        assert_eq!(
            (results(cluster), cluster.launched.len()),
            (vec![true, false], 1)
        );
    });
}

#[test]
fn steps_of_the_wall_clock_change_no_interval() {
    for is_forward in [true, false] {
        let mut cluster = Cluster::new(1);
        cluster.deploy(put("web", checked("one", 1)));
        let slow = service("slow", 1, |it| {
            it.rollout.min_uptime = Duration::from_secs(20)
        });
        let id = cluster.start(put("slow", slow));
        cluster.pass(5);
        cluster.now = match is_forward {
            true => cluster.now + HOUR,
            false => cluster.now - HOUR,
        };
        cluster
            .sick
            .insert(cluster.launched[0].task_id.value.clone());
        let mut steps = 0;
        assert_eq!(cluster.finish(&id, |_| steps += 1), Outcome::Succeeded);
        assert!(
            (60..64).contains(&steps),
            "{steps} steps are not 15 seconds"
        );
        assert_eq!(cluster.launched.len(), 3, "the sick instance is replaced");
    }
}

#[test]
fn a_schedule_recovers_from_a_clock_that_was_ahead_and_repeats_no_daily_run() {
    let mut cluster = Cluster::new(1);
    let at = |expression: &str| {
        let (expression, zone) = (expression.to_owned(), None);
        let trigger = Trigger::Schedule(Schedule::Cron(Cron { expression, zone }));
        let settings = Job {
            trigger,
            ..Job::default()
        };
        job("work", settings)
    };
    let changes = vec![put("often", at("* * * * *")), put("daily", at("1 0 * * *"))];
    cluster.change(changes).unwrap();
    cluster.pass(90);
    cluster.now = cluster.now - Duration::from_secs(600);
    cluster.pass(720);
    let successes = |job| cluster.workload(job).runs.successes;
    assert_eq!((successes("often"), successes("daily")), (12, 1));
}

#[test]
fn time_without_a_master_fails_no_rollout() {
    let mut cluster = Cluster::new(0);
    let id = cluster.start(put("web", service("one", 1, |_| {})));
    cluster.feed(Input::Disconnected);
    cluster.pass(700);
    cluster.add_agent();
    cluster.feed(Input::Subscribed("F".into()));
    assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
}

#[test]
fn an_agent_that_has_not_returned_is_no_proof_that_a_version_fits() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("lock", singleton("one")));
    let mut huge = singleton("huge");
    huge.task.resources.cpus = 64.0;
    cluster.away.insert("a1".to_owned());
    cluster.start(put("lock", huge));
    cluster.pass(30);
    assert_eq!(cluster.count("one"), 1);
}

#[test]
fn a_singleton_leaves_a_drained_agent_only_when_another_has_room() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("lock", singleton("one")));
    cluster.request(Request::Evacuate("a0".into())).unwrap();
    cluster.pass(20);
    assert_eq!(cluster.agents(), ["a0"]);
    cluster.add_agent();
    cluster.pass(10);
    assert_eq!(cluster.agents(), ["a1"]);
}

#[test]
fn scaling_stops_unhealthy_instances_first_and_does_not_wait_for_them() {
    let mut cluster = Cluster::new(1);
    let web = changed(checked("one", 3), |it| it.health_checks[0].max_failures = 0);
    cluster.deploy(put("web", web));
    let ids = Vec::from_iter(cluster.running.keys().cloned());
    cluster.sick.extend(ids[..2].to_vec());
    cluster.pass(3);
    cluster.deploy(Change::Scale(name("web"), 2));
    assert!(cluster.running.contains_key(&ids[2]));
    cluster.deploy(Change::Scale(name("web"), 4));
    assert_eq!(cluster.workload("web").counts().healthy, 3);
}

#[test]
fn an_unreported_instance_holds_up_no_repair_of_another() {
    let mut cluster = Cluster::new(3);
    cluster.deploy(put("web", crate::rollouts::checked("web", 2)));
    let (unreported, hung) = (
        cluster.tasks_on("a0").remove(0),
        cluster.tasks_on("a1").remove(0),
    );
    cluster.away.insert("a0".to_owned());
    cluster.restart_after(Duration::from_secs(1));
    cluster.sick.insert(hung.clone());
    cluster.pass(30);
    assert!(cluster.running.contains_key(&unreported) && !cluster.running.contains_key(&hung));
    assert_eq!(cluster.count("web"), 2);
}

#[test]
fn a_crash_loop_is_never_available() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", service("web", 1, |_| {})));
    let mut starts = 0;
    for _ in 0..120 {
        for task in cluster.tasks_on("a0") {
            cluster.end(&task, messages::v1::TaskState::TaskFailed);
            starts += 1;
        }
        for _ in 0..4 {
            cluster.step();
            let counts =
                scheduler_core::state::Availability::of(cluster.workload("web"), cluster.now);
            assert_eq!(counts.unwrap().available, 0);
        }
    }
    assert!(starts > 3);
}

#[test]
fn a_slow_crash_loop_is_one_until_an_instance_has_lasted() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", service("web", 1, |_| {})));
    let is_loop =
        |it: &Cluster| (it.workload("web").delay).is_some_and(|delay| delay.is_crash_loop(it.now));
    for _ in 0..3 {
        assert!(!is_loop(&cluster));
        let task = cluster.tasks_on("a0").remove(0);
        cluster.end(&task, messages::v1::TaskState::TaskFailed);
        cluster.pass(20);
    }
    assert!(is_loop(&cluster) && cluster.count("web") == 1);
    cluster.pass(60);
    assert!(!is_loop(&cluster));
}

#[test]
fn a_service_is_not_failing_for_an_old_crash_when_a_stable_instance_is_lost() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", service("web", 1, |_| {})));
    for (state, is_delayed) in [
        (TaskState::TaskFailed, true),
        (TaskState::TaskKilled, false),
    ] {
        let task = cluster.tasks_on("a0").remove(0);
        cluster.end(&task, state);
        cluster.step();
        assert_eq!(cluster.workload("web").delay.is_some(), is_delayed);
        cluster.pass(90);
    }
}
