//! Cases that the simulator's seeds have found. Any change of timing redraws a seed, so each case is kept here.
//! Seeds 20709, 21764, 25208 and 560400 are the rows of `plan/cases.rs` with `fresh`, `adopted` and `beside-a`.

use std::time::Duration;

use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use model::claims::AgentSet;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{
    Checker, Constraint, Count, Job, Kind, Operator, Port, Spec, Unreachable,
};
use scheduler_core::state::{Obstacle, RunResult};
use scheduler_core::{Input, records};

use crate::cluster::{Cluster, START, job, name, put, service};
use crate::gates::{force, launches, task_of};
use crate::jobs::{each_minute, results};
use crate::publishing::{serve, server};
use crate::restored::{adopt_tasks, singleton};
use crate::resuming::start;
use crate::rollouts::checked;
use crate::volumes::database;

/// Returns a cluster of two agents whose restored state knows no task of the service `web`.
fn with_unknown_tasks(spec: Spec) -> Cluster {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("web", spec));
    let export = cluster.records.clone();
    cluster.deploy(Change::Restart(name("web")));
    restore(&mut cluster, export);
    cluster
}

pub(crate) fn restore(cluster: &mut Cluster, export: records::Records) {
    cluster.records = export;
    cluster.records.extend([records::restore_mark()]);
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
}

// Seeds 219 and 701.
#[test]
fn a_per_agent_service_starts_nothing_beside_an_unknown_task() {
    let mut cluster = with_unknown_tasks(service("web", 0, |it| it.count = Count::PerAgent));
    cluster.add_agent();
    cluster.withheld.insert("a2".to_owned());
    cluster.pass(60);
    assert_eq!(cluster.agents(), ["a0", "a1"]);
}

// Seed 378.
#[test]
fn a_unique_service_starts_nothing_beside_an_unknown_task() {
    let mut spec = service("web", 2, |_| {});
    spec.task.constraints.push(Constraint {
        field: "hostname".to_owned(),
        operator: Operator::Unique,
    });
    let mut cluster = with_unknown_tasks(spec);
    cluster.start(Change::Scale(name("web"), 3));
    cluster.pass(60);
    assert_eq!(cluster.agents(), ["a0", "a1"]);
}

// Seeds 312 and 624.
#[test]
fn abandoning_ends_the_wait_for_an_unknown_task_whose_agent_is_lost() {
    let mut cluster = with_unknown_tasks(service("web", 1, |_| {}));
    let agent = cluster.agents()[0].to_owned();
    cluster.take_out(&agent);
    cluster.pass(60);
    assert_eq!(cluster.count("web"), 0);
    cluster.request(Request::Abandon(name("web"))).unwrap();
    cluster.pass(30);
    assert_eq!(cluster.count("web"), 1);
}

// Seed 2565.
#[test]
fn an_older_state_is_noticed_after_the_clock_was_set_back() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("old", service("old", 1, |_| {})));
    cluster.now = cluster.now - Duration::from_secs(86_400);
    cluster.pass(1);
    let older = cluster.records.clone();
    cluster.deploy(put("web", service("web", 1, |_| {})));
    cluster.records = older;
    cluster.restart_after(Duration::from_secs(60));
    cluster.deploy(Change::Scale(name("old"), 2));
    cluster.pass(700);
    assert_eq!(cluster.count("web"), 1);
}

// Seed 3176.
#[test]
fn an_older_state_does_not_double_a_singleton_that_was_not_reported_at_first() {
    let mut cluster = Cluster::new(2);
    let older = cluster.records.clone();
    cluster.deploy(put("one", singleton()));
    cluster.records = older;
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(20);
    cluster.start(put("one", singleton()));
    cluster.pass(60);
    assert_eq!(cluster.launched.len(), 1);
}

// Seed 1027.
#[test]
fn a_restored_state_does_not_reuse_the_id_of_a_task_that_has_ended() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("db", database("db", 1)));
    let export = cluster.records.clone();
    cluster.deploy(Change::Restart(name("db")));
    cluster.deploy(Change::Scale(name("db"), 0));
    restore(&mut cluster, export);
    let numbers = cluster
        .launched
        .iter()
        .filter_map(|it| it.task_id.value.rsplit('.').next());
    assert_eq!(numbers.collect::<Vec<_>>(), ["1", "2", "102"]);
}

/// Lets an older state take over. The master's report of all tasks comes after its first offers.
fn put_back(cluster: &mut Cluster, older: records::Records) {
    cluster.records = older;
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(2);
    for task in cluster.running.clone().keys() {
        cluster.report(task, TaskState::TaskRunning);
    }
    cluster.pass(60);
}

// Seed 23175.
#[test]
fn a_singleton_waits_for_the_reports_to_a_new_leader() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("one", singleton()));
    cluster.end(&cluster.tasks_on("a0")[0], TaskState::TaskKilled);
    cluster.step();
    let older = cluster.records.clone();
    cluster.pass(30);
    cluster.wants_offers = true;
    put_back(&mut cluster, older);
    assert_eq!((cluster.launched.len(), cluster.running.len()), (2, 1));
}

// Seed 22618.
#[test]
fn an_older_state_does_not_repeat_an_attempt_that_it_had_only_launched() {
    let mut cluster = Cluster::with_addresses(1);
    let once = Job {
        retries: 0,
        ..Job::default()
    };
    cluster.change(vec![put("job", job("work", once))]).unwrap();
    let trigger = Request::Trigger {
        name: name("job"),
        arguments: None,
        env: [].into(),
    };
    cluster.request(trigger).unwrap();
    cluster.step();
    assert_eq!(cluster.launched.len(), 1);
    let older = cluster.records.clone();
    cluster.deploy(put("web", service("web", 1, |_| {})));
    put_back(&mut cluster, older);
    assert_eq!(cluster.launched.len(), 2);
    assert!(cluster.workload("job").runs.active.is_empty());
}

// Seeds 40038 and 40707.
#[test]
fn a_new_leader_launches_nothing_until_the_master_reports_its_tasks() {
    let mut cluster = Cluster::new(2);
    let older = cluster.records.clone();
    cluster.deploy(put("db", database("db", 1)));
    (cluster.records, cluster.loses_questions) = (older, true);
    cluster.restart_after(Duration::from_secs(60));
    cluster.start(put("db", database("db", 1)));
    cluster.pass(60);
    cluster.loses_questions = false;
    cluster.pass(60);
    assert!(cluster.scheduler.state().restored.is_some());
    assert_eq!((cluster.launched.len(), cluster.volumes().len()), (1, 1));
}

// Seed 31261.
#[test]
fn an_older_state_is_noticed_by_the_task_of_an_agent_that_returns_late() {
    let mut cluster = Cluster::new(1);
    let older = cluster.records.clone();
    cluster.deploy(put("web", service("web", 1, |_| {})));
    cluster.records = older;
    cluster.away.insert("a0".to_owned());
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    cluster.away.clear();
    cluster.pass(10);
    assert!(cluster.scheduler.state().restored.is_some());
}

// Seed 52635.
#[test]
fn an_export_from_a_clock_that_was_ahead_reuses_no_id() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("db", database("db", 1)));
    let export = cluster.records.clone();
    cluster.deploy(Change::Restart(name("db")));
    cluster.deploy(Change::Scale(name("db"), 0));
    cluster.now = cluster.now - Duration::from_secs(3600);
    restore(&mut cluster, export);
    assert!(cluster.launched[2].task_id.value.ends_with(".102"));
}

// Seed 55806.
#[test]
fn abandoning_a_lost_task_does_not_abandon_its_volume_under_a_new_agent_id() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("db", database("db", 0)));
    let export = cluster.records.clone();
    cluster.deploy(Change::Scale(name("db"), 1));
    restore(&mut cluster, export);
    let resources = cluster.take_out("a0");
    cluster.free.insert("b0".to_owned(), resources);
    cluster.start(Change::Scale(name("db"), 1));
    cluster.pass(30);
    cluster.request(Request::Abandon(name("db"))).unwrap();
    cluster.pass(30);
    let obstacle = &cluster.workload("db").obstacle;
    assert!(
        matches!(obstacle, Some(Obstacle::UnknownVolume(_))),
        "{obstacle:?}"
    );
    assert_eq!(cluster.volumes().len(), 1);
}

// Seed 56474.
#[test]
fn a_launch_that_a_failover_has_lost_does_not_count_against_its_agent() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("web", service("web", 1, |_| {})));
    cluster.loses_calls = true;
    cluster.start(Change::Scale(name("web"), 2));
    cluster.pass(2);
    cluster.loses_calls = false;
    cluster.restart_after(Duration::from_secs(1));
    cluster.pass(30);
    assert_eq!(cluster.agents(), ["a0", "a1"]);
}

// Seed 128000658 of `project`.
#[test]
fn a_kill_that_a_new_master_has_refused_is_repeated_with_the_subscription() {
    let mut cluster = Cluster::new(1);
    cluster.deploy(put("web", service("web", 1, |_| {})));
    cluster.loses_kills = true;
    cluster.start(Change::Scale(name("web"), 0));
    cluster.pass(2);
    cluster.feed(Input::Disconnected);
    cluster.pass(1);
    cluster.loses_kills = false;
    cluster.feed(Input::Subscribed("F".into()));
    cluster.pass(2);
    assert_eq!(cluster.count("web"), 0);
}

// Seed 56437.
#[test]
fn failed_checks_that_trickle_in_after_a_failover_count_once() {
    let mut cluster = Cluster::new(1);
    let mut spec = checked("web", 1);
    if let Kind::Service(service) = &mut spec.kind {
        service.health_checks[0].checker = Checker::Any;
    }
    cluster.start(put("web", spec));
    cluster.pass(2);
    cluster.restart_after(Duration::from_secs(20));
    for number in 0..4 {
        cluster.send(&cluster.tasks_on("a0")[0], TaskState::TaskRunning, |it| {
            (it.healthy, it.uuid) = (Some(number == 3), Some(vec![number].into()));
            it.set_reason(Reason::TaskHealthCheckStatusUpdated);
        });
        cluster.pass(1);
    }
    assert_eq!(
        (
            cluster.launched.len(),
            cluster.workload("web").counts().healthy
        ),
        (1, 1)
    );
}

// Seed 54950.
#[test]
fn a_per_agent_service_is_planned_when_an_instance_is_proven_before_the_agents_are_listed() {
    let mut cluster = Cluster::new(1);
    let uptime = Duration::from_secs(4);
    cluster.start(put(
        "web",
        service("web", 0, |it| {
            (it.count, it.rollout.min_uptime) = (Count::PerAgent, uptime)
        }),
    ));
    cluster.pass(3);
    let started = cluster
        .workload("web")
        .tasks()
        .next()
        .unwrap()
        .started
        .unwrap();
    cluster.restart_after(Duration::ZERO);
    cluster.step();
    assert_eq!(cluster.scheduler.next_tick(), Some(started + uptime));
}

// Seed 57667.
#[test]
fn a_used_service_gets_the_same_number_when_it_is_deployed_anew() {
    let (mut api, mut web) = (service("api", 1, |_| {}), service("web", 1, |_| {}));
    api.task.ports = vec![Port::default()];
    web.task.uses.extend([name("api")]);
    let (mut cluster, mut numbers) = (Cluster::new(1), Vec::new());
    for _ in 0..2 {
        cluster
            .change(vec![put("api", api.clone()), put("web", web.clone())])
            .unwrap();
        cluster.pass(30);
        numbers.extend(cluster.workload("api").used_ports.values().copied());
        let changes = ["api", "web"].map(|it| Change::Remove(name(it))).into();
        cluster
            .request(Request::Deploy {
                changes,
                force: true,
                dry_run: false,
            })
            .unwrap();
        cluster.pass(30);
    }
    assert_eq!(numbers[0], numbers[1]);
}

// Seed 101140.
#[test]
fn the_end_of_an_old_task_does_not_clear_later_failures_on_its_agent() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("web", service("web", 2, |_| {})));
    cluster.pass(90);
    cluster.broken.insert("a0".to_owned());
    cluster.deploy(Change::Scale(name("web"), 4));
    let launches = cluster.launched.len();
    cluster.end(&cluster.tasks_on("a0")[0], TaskState::TaskFailed);
    cluster.pass(30);
    assert_eq!(cluster.launched.len(), launches + 1);
}

// Seed 104470.
#[test]
fn the_replacement_of_an_unreachable_instance_is_adopted_without_scaling() {
    let mut cluster = Cluster::new(2);
    let unreachable = Unreachable {
        replace_after: Duration::from_secs(1),
        forget_after: Duration::from_secs(3600),
    };
    cluster.deploy(put(
        "web",
        service("web", 2, |it| it.unreachable = Some(unreachable)),
    ));
    let export = cluster.records.clone();
    cluster.cut_off("a0");
    cluster.pass(30);
    restore(&mut cluster, export);
    let running = cluster.running.clone();
    adopt_tasks(&mut cluster, "web").unwrap();
    cluster.pass(30);
    assert_eq!(cluster.running, running);
}

// Seed 100289.
#[test]
fn a_job_goes_on_when_its_unknown_run_on_a_lost_agent_is_abandoned() {
    let mut cluster = Cluster::new(2);
    cluster
        .change(vec![put("report", job("report", Job::default()))])
        .unwrap();
    let export = cluster.records.clone();
    let trigger = || Request::Trigger {
        name: name("report"),
        arguments: None,
        env: [].into(),
    };
    cluster.request(trigger()).unwrap();
    cluster.pass(5);
    restore(&mut cluster, export);
    let agent = cluster.agents()[0].to_owned();
    cluster.cut_off(&agent);
    cluster.request(trigger()).unwrap();
    cluster.pass(30);
    assert_eq!(cluster.launched.len(), 1);
    cluster.request(Request::Abandon(name("report"))).unwrap();
    cluster.pass(5);
    assert_eq!(cluster.launched.len(), 2);
}

// Seed 106477.
#[test]
fn the_successor_of_an_abandoned_singleton_is_adopted_without_scaling() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("one", singleton()));
    let export = cluster.records.clone();
    cluster.cut_off("a0");
    cluster.pass(5);
    cluster.request(Request::Abandon(name("one"))).unwrap();
    cluster.pass(5);
    restore(&mut cluster, export);
    let successor = cluster.tasks_on("a1");
    adopt_tasks(&mut cluster, "one").unwrap();
    cluster.pass(30);
    assert_eq!(
        (cluster.tasks_on("a1"), cluster.launched.len()),
        (successor, 2)
    );
}

// Seed 105246.
#[test]
fn a_timeout_leaves_outages_out_and_goes_on_after_them() {
    let cluster = &mut Cluster::new(1);
    start(cluster, job("slow", Job::default()));
    cluster.cut_off("a0");
    for ended in [0, 0, 1] {
        cluster.pass(45);
        assert_eq!(results(cluster, "job").len(), ended);
        cluster.restart_after(Duration::from_secs(600));
    }
}

// Seed 200048, with rivals.
#[test]
fn a_restore_repeats_no_task_id_of_a_lost_state_whose_clock_was_ahead() {
    let cluster = &mut Cluster::new(1);
    cluster
        .change(vec![put("job", job("work", each_minute()))])
        .unwrap();
    let export = cluster.records.clone();
    cluster.pass(90);
    cluster.now = START - Duration::from_secs(60);
    restore(cluster, export);
    cluster.pass(120);
    let [lost, new] = [0, 1].map(|index| &cluster.launched[index].task_id.value);
    assert!(lost != new && new.ends_with(":job:1"), "{lost}, {new}");
}

// Seed 200161, with rivals.
#[test]
fn new_versions_of_a_job_claim_room_if_only_a_broken_agent_has_any() {
    for gets_room in [true, false] {
        let cluster = &mut Cluster::new(2);
        cluster.broken.insert("a0".to_owned());
        cluster.withheld.insert("a1".to_owned());
        for command in ["one", "two", "work"] {
            start(cluster, job(command, Job::default()));
        }
        let agents = &cluster.claims.claims["job"].agents;
        assert!(agents.contains(&"a1".into()) && !agents.contains(&"a0".into()));
        cluster.withheld.retain(|_| !gets_room);
        cluster.pass(60);
        assert_eq!(
            results(cluster, "job")[2] == RunResult::Succeeded,
            gets_room
        );
    }
}

// Seed 51000639 of `teams`.
#[test]
fn a_job_that_also_crashes_elsewhere_claims_no_broken_agent() {
    let cluster = &mut Cluster::new(2);
    cluster.broken.insert("a0".to_owned());
    cluster.withheld.insert("a1".to_owned());
    for command in ["one", "two", "crash"] {
        start(cluster, job(command, Job::default()));
    }
    cluster.withheld.clear();
    for _ in 0..2 {
        cluster.pass(30);
        start(cluster, job("crash", Job::default()));
    }
    cluster.pass(30);
    cluster.withheld.insert("a1".to_owned());
    start(cluster, job("crash", Job::default()));
    let agents = &cluster.claims.claims["job"].agents;
    assert!(agents.contains(&"a1".into()) && !agents.contains(&"a0".into()));
}

// Seed 310488.
#[test]
fn an_adopted_task_keeps_its_requests_beside_one_that_may_have_ended() {
    let cluster = &mut Cluster::new(2);
    cluster.start(put("web", server("v1", Some(8000), &[])));
    serve(cluster, 20, None);
    let export = cluster.records.clone();
    let mut tasks = cluster.tasks_on("a0").into_iter();
    let replaced = tasks.find(|it| it.starts_with("web")).unwrap();
    cluster.end(&replaced, TaskState::TaskFailed);
    serve(cluster, 20, None);
    cluster.away.insert("a1".to_owned());
    restore(cluster, export);
    adopt_tasks(cluster, "web").unwrap();
    assert_eq!(
        cluster.routing.lists[&crate::publishing::tcp(8000)].len(),
        2
    );
}

// Seeds 322483 and 322816.
#[test]
fn a_task_whose_version_was_reverted_is_adopted_only_after_another_deployment() {
    let changes = |version, migration| {
        let once = Job {
            retries: 0,
            ..Job::default()
        };
        let web = service(version, 1, |it| it.jobs.push(name("migrate")));
        vec![put("migrate", job(migration, once)), put("web", web)]
    };
    let cluster = &mut Cluster::new(1);
    let deploy = |cluster: &mut Cluster, version, migration| {
        force(cluster, changes(version, migration));
        cluster.pass(30);
    };
    deploy(cluster, "v1", "work");
    let export = cluster.records.clone();
    deploy(cluster, "v2", "work");
    restore(cluster, export);
    let running = cluster.running.clone();
    deploy(cluster, "v2", "crash");
    let refusal = adopt_tasks(cluster, "web").unwrap_err().to_string();
    assert!(refusal.contains("First deploy the one"), "{refusal}");
    deploy(cluster, "v2", "work");
    adopt_tasks(cluster, "web").unwrap();
    cluster.pass(30);
    assert_eq!(cluster.running, running);
}

// Seed 300291, with rivals.
#[test]
fn a_discarded_volume_is_claimed_if_another_framework_holds_its_offer() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(put("db", database("db", 1)));
    let agent = cluster.agents()[0].to_owned();
    cluster.withheld.insert(agent.clone());
    cluster.start(Change::Remove(name("db")));
    cluster.pass(60);
    let claims = cluster.claims.claims.values();
    let claims: Vec<_> = claims.map(|it| (&it.agents, it.urgent)).collect();
    assert_eq!(claims, [(&AgentSet::Only([agent.into()].into()), false)]);
    cluster.withheld.clear();
    cluster.pass(10);
    assert!(cluster.is_pristine() && cluster.claims.claims.is_empty());
}

// Seed 400442.
#[test]
fn a_lost_launch_is_repeated_if_its_unreachable_agent_has_returned_during_an_outage() {
    let cluster = &mut Cluster::new(1);
    let once = Job {
        retries: 0,
        ..Job::default()
    };
    cluster.loses_calls = true;
    start(cluster, job("work", once));
    cluster.cut_off("a0");
    cluster.pass(110);
    cluster.loses_calls = false;
    cluster.unreachable.clear();
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(60);
    assert_eq!(results(cluster, "job"), [RunResult::Succeeded]);
}

// Seed 507779.
#[test]
fn a_drain_keeps_the_instances_that_look_new_to_a_leader_whose_clock_is_behind() {
    let cluster = &mut Cluster::new(2);
    let spec = service("web", 2, |it| {
        it.rollout.min_uptime = Duration::from_secs(5)
    });
    cluster.deploy(put("web", spec));
    cluster.now = cluster.now - Duration::from_secs(3600);
    cluster.restart_after(Duration::from_secs(1));
    cluster.withheld.insert("a1".to_owned());
    cluster.request(Request::Evacuate("a0".into())).unwrap();
    cluster.pass(10);
    assert_eq!(cluster.agents(), ["a0", "a1"]);
    cluster.withheld.clear();
    cluster.pass(20);
    assert_eq!(cluster.agents(), ["a1", "a1"]);
}

// Seed 506944.
#[test]
fn a_return_to_the_serving_version_restarts_nothing_even_if_no_task_of_it_runs() {
    let web = |command| {
        put(
            "web",
            service(command, 1, |it| it.dependencies.push(name("db"))),
        )
    };
    let db = |command| {
        put(
            "db",
            service(command, 1, |it| {
                it.rollout.min_uptime = Duration::from_secs(20)
            }),
        )
    };
    let cluster = &mut Cluster::new(1);
    force(cluster, vec![db("db1"), web("v1")]);
    cluster.pass(60);
    cluster.withheld.insert("a0".to_owned());
    force(cluster, vec![db("db2"), web("v2")]);
    cluster.end(&task_of(cluster, "v1"), TaskState::TaskFailed);
    force(cluster, vec![Change::Revert(name("web"), None)]);
    cluster.withheld.clear();
    cluster.pass(120);
    let launched = launches(cluster).into_iter().filter(|it| *it == "v1");
    assert_eq!((launched.count(), cluster.count("v1")), (2, 1));
}

// Seed 511231. The audit after each step found a plan that wanted a timer, and had not been made again.
#[test]
fn an_idle_job_needs_no_timer_when_an_agent_returns_before_the_first_report() {
    let cluster = &mut Cluster::new(2);
    cluster
        .change(vec![put("job", job("work", Job::default()))])
        .unwrap();
    let export = cluster.records.clone();
    cluster.away.insert("a1".to_owned());
    cluster.loses_questions = true;
    restore(cluster, export);
    cluster.pass(200);
    cluster.away.clear();
    cluster.pass(10);
    let restored = cluster.scheduler.state().restored.as_ref().unwrap();
    assert_eq!(restored.absent_hosts().count(), 0);
}

// Seeds 510785 and 519422.
#[test]
fn the_first_launch_waits_for_the_tasks_of_agents_that_have_returned_to_a_new_master() {
    let cluster = &mut Cluster::new(1);
    let older = cluster.records.clone();
    cluster.deploy(put("web", service("web", 1, |_| {})));
    cluster.records = older;
    cluster.away.insert("a0".to_owned());
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(1);
    cluster.away.clear();
    cluster.start(put("web", service("web", 1, |_| {})));
    cluster.pass(60);
    assert_eq!(cluster.launched.len(), 1);
}

// Seed 522538.
#[test]
fn an_older_state_is_noticed_by_a_later_run_after_the_clock_was_set_back() {
    let cluster = &mut Cluster::new(1);
    start(cluster, job("work", Job::default()));
    cluster.now = cluster.now - Duration::from_secs(3600);
    cluster.pass(1);
    let older = cluster.records.clone();
    start(cluster, job("long", Job::default()));
    put_back(cluster, older);
    assert_eq!(cluster.count("long"), 1);
}

// Seed 535762.
#[test]
fn a_job_claims_an_agent_again_as_soon_as_another_task_has_started_there() {
    let cluster = &mut Cluster::new(2);
    cluster.broken.insert("a0".to_owned());
    cluster.withheld.insert("a1".to_owned());
    for command in ["one", "two", "work"] {
        start(cluster, job(command, Job::default()));
    }
    let is_claimed = |cluster: &Cluster| cluster.claims.claims["job"].agents.contains(&"a0".into());
    assert!(!is_claimed(cluster));
    (cluster.broken, cluster.is_silent) = ([].into(), true);
    cluster.start(put("web", service("web", 1, |_| {})));
    cluster.pass(10);
    cluster.wants_offers = false;
    cluster.report(&task_of(cluster, "web"), TaskState::TaskRunning);
    cluster.step();
    assert!(is_claimed(cluster));
}
