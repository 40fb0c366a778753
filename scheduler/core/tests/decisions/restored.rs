//! A state that is restored from an export which is older than the cluster's tasks and volumes.

use std::time::Duration;

use messages::v1::TaskState;
use scheduler_core::records::{self, Records};
use scheduler_core::request::{AdoptedTask, Adoption, Answer, Change, Request};
use scheduler_core::spec::{Job, Spec};
use scheduler_core::state::{Obstacle, Outcome};

use crate::cluster::{Cluster, job, name, put, service};
use crate::publishing::{serve, server, tcp};
use crate::volumes::database;

pub(crate) fn restore_records(cluster: &mut Cluster, export: Records) {
    cluster.records = export;
    cluster.records.extend([records::restore_mark()]);
}

/// Restores an export, lets time pass, and asserts that no task has started or ended.
fn restore(cluster: &mut Cluster, export: Records) {
    restore_records(cluster, export);
    lead_twice(cluster);
}

/// Lets time pass under two leaders, and asserts that no task has started or ended.
fn lead_twice(cluster: &mut Cluster) {
    let before = (cluster.running.clone(), cluster.volumes());
    // The second leader must know what the first one has found.
    for _ in 0..2 {
        cluster.restart_after(Duration::from_secs(60));
        cluster.pass(700);
        assert_eq!((cluster.running.clone(), cluster.volumes()), before);
    }
}

pub(crate) fn adopt_tasks(cluster: &mut Cluster, service: &str) -> Answer {
    let running = cluster.running.iter();
    let tasks = running
        .map(|(id, it)| AdoptedTask::new(id.as_str().into(), it.discovery.as_ref(), &it.resources));
    let adoption = Adoption::Tasks(tasks.collect());
    cluster.request(Request::Adopt(name(service), adoption))
}

/// Requests a run of `job`, and returns its number.
fn trigger(cluster: &mut Cluster) -> u64 {
    let trigger = Request::Trigger {
        name: name("job"),
        arguments: None,
        env: [].into(),
    };
    cluster.request(trigger).unwrap().run.unwrap()
}

fn unknown(cluster: &Cluster) -> (usize, usize) {
    let restored = cluster.scheduler.state().restored.as_ref().unwrap();
    (restored.tasks.len(), restored.volumes.len())
}

#[test]
fn later_tasks_keep_running_and_are_adopted() {
    let mut cluster = Cluster::new(3);
    cluster.deploy(put("web", service("web", 2, |_| {})));
    cluster.deploy(put("db", database("db", 1)));
    let export = cluster.records.clone();
    cluster.deploy(Change::Restart(name("web")));
    cluster.deploy(Change::Scale(name("web"), 3));
    cluster.deploy(Change::Restart(name("db")));
    cluster.deploy(put("new", database("new", 1)));
    restore(&mut cluster, export);
    assert_eq!(unknown(&cluster), (5, 1));
    assert!(matches!(
        cluster.workload("db").obstacle,
        Some(Obstacle::UnknownTask(_))
    ));

    let running = cluster.running.clone();
    adopt_tasks(&mut cluster, "db").unwrap();
    let refusal = adopt_tasks(&mut cluster, "web").unwrap_err().to_string();
    assert!(refusal.contains("mesos scale --no-wait web 3"), "{refusal}");
    for (change, service) in [
        (Change::Scale(name("web"), 3), "web"),
        (put("new", database("new", 1)), "new"),
    ] {
        let deployment = cluster.start(change);
        cluster.pass(30);
        adopt_tasks(&mut cluster, service).unwrap();
        assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
    }
    assert_eq!((unknown(&cluster), &cluster.running), ((0, 0), &running));

    let volumes = cluster.volumes().len();
    cluster.deploy(Change::Restart(name("new")));
    assert_eq!(cluster.volumes().len(), volumes);
    cluster.restart_after(Duration::from_secs(24 * 3600));
    cluster.pass(10);
    assert_eq!(cluster.scheduler.state().restored, None);
}

#[test]
fn a_later_task_that_ends_is_replaced_on_its_volume() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("db", database("db", 1)));
    let export = cluster.records.clone();
    cluster.deploy(Change::Restart(name("db")));
    restore(&mut cluster, export);
    let task = cluster.running.keys().next().unwrap().clone();
    cluster.end(&task, TaskState::TaskKilled);
    cluster.pass(10);
    assert_eq!((cluster.count("db"), cluster.volumes().len()), (1, 1));
    assert_eq!(
        (unknown(&cluster), &cluster.workload("db").obstacle),
        ((0, 0), &None)
    );
}

#[test]
fn a_later_volume_is_adopted_or_abandoned_before_another_is_created() {
    for (adopts, volumes) in [(true, 1), (false, 2)] {
        let mut cluster = Cluster::new(2);
        let export = cluster.records.clone();
        cluster.deploy(put("db", database("db", 1)));
        cluster.deploy(Change::Scale(name("db"), 0));
        restore(&mut cluster, export);
        let deployment = cluster.start(put("db", database("db", 1)));
        cluster.pass(30);
        let Some(Obstacle::UnknownVolume(id)) = cluster.workload("db").obstacle.clone() else {
            panic!("{:?}", cluster.workload("db"));
        };
        assert!(cluster.running.is_empty());
        let request = match adopts {
            true => Request::Adopt(name("db"), Adoption::Volumes(vec![id])),
            false => Request::Abandon(name("db")),
        };
        cluster.request(request).unwrap();
        assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
        assert_eq!((cluster.count("db"), cluster.volumes().len()), (1, volumes));
    }
}

#[test]
fn a_task_that_is_given_up_after_the_restore_is_killed_when_it_returns() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("web", service("web", 1, |_| {})));
    let export = cluster.records.clone();
    restore(&mut cluster, export);
    let (task, agent) = (
        cluster.launched[0].task_id.value.clone(),
        cluster.agents()[0].to_owned(),
    );
    cluster.cut_off(&agent);
    cluster.deploy(Change::Scale(name("web"), 0));
    cluster.heal();
    cluster.report(&task, TaskState::TaskRunning);
    cluster.pass(1);
    assert_eq!((cluster.count("web"), unknown(&cluster)), (0, (0, 0)));
}

pub(crate) fn singleton() -> Spec {
    service("one", 1, |it| {
        it.unreachable = None;
        (it.rollout.min_healthy, it.rollout.max_over) = (0.0, 0.0);
    })
}

#[test]
fn an_older_store_counts_as_a_restore() {
    let changes: [fn(&mut Cluster); 4] = [
        |it| it.deploy(put("new", database("new", 1))),
        |it| it.deploy(Change::Restart(name("one"))),
        |it| it.deploy(Change::Restart(name("db"))),
        |it| {
            trigger(it);
            it.pass(5);
        },
    ];
    for change in changes {
        let mut cluster = Cluster::new(2);
        cluster
            .change(vec![put("job", job("slow", Job::default()))])
            .unwrap();
        cluster.deploy(put("one", singleton()));
        cluster.deploy(put("db", database("db", 1)));
        let backup = cluster.records.clone();
        change(&mut cluster);
        cluster.records = backup;
        // The driver asks for all tasks only after the known ones, so offers may come first.
        let before = cluster.running.clone();
        cluster.restart_after(Duration::from_secs(60));
        cluster.pass(2);
        for task in before.keys() {
            cluster.report(task, TaskState::TaskRunning);
        }
        cluster.pass(60);
        assert_eq!((unknown(&cluster).0, &cluster.running), (1, &before));
        lead_twice(&mut cluster);
    }
}

#[test]
fn a_task_that_any_leader_has_given_up_is_no_sign_of_an_older_store() {
    for fails_over in [false, true] {
        let mut cluster = Cluster::new(1);
        cluster.deploy(put("web", service("web", 1, |_| {})));
        let task = cluster.tasks_on("a0").remove(0);
        cluster.cut_off("a0");
        cluster.deploy(Change::Remove(name("web")));
        if fails_over {
            cluster.restart_after(Duration::from_secs(60));
        }
        cluster.heal();
        cluster.report(&task, TaskState::TaskRunning);
        cluster.pass(1);
        assert!(cluster.running.is_empty() && cluster.scheduler.state().restored.is_none());
    }
}

#[test]
fn a_restored_singleton_waits_for_an_agent_that_may_run_it() {
    for (was_unreachable, returns) in [(false, true), (false, false), (true, true), (true, false)] {
        let mut cluster = Cluster::new(2);
        cluster.deploy(put("one", singleton()));
        let export = cluster.records.clone();
        cluster.request(Request::Evacuate("a0".into())).unwrap();
        cluster.pass(30);
        assert_eq!(cluster.agents(), ["a1"]);
        if was_unreachable {
            cluster.cut_off("a1");
        } else {
            cluster.away.insert("a1".to_owned());
        }
        restore(&mut cluster, export);
        cluster.cut_off("a1");
        cluster.pass(30);
        let waits = Some(Obstacle::AgentAway("a1".to_owned()));
        assert_eq!(
            (&cluster.workload("one").obstacle, cluster.count("one")),
            (&waits, 1)
        );
        match returns {
            true => cluster.heal(),
            false => drop(cluster.request(Request::Abandon(name("one"))).unwrap()),
        }
        cluster.pass(30);
        let expected = if returns { (1, 1) } else { (2, 0) };
        assert_eq!((cluster.count("one"), unknown(&cluster).0), expected);
    }
}

#[test]
fn the_proxies_keep_the_addresses_of_unknown_tasks_until_these_have_ended() {
    let cluster = &mut Cluster::new(2);
    cluster.start(put("web", server("v1", Some(8000), &[])));
    serve(cluster, 20, None);
    let export = cluster.records.clone();
    cluster.start(put("web", server("v2", Some(8000), &[])));
    cluster.start(put("new", server("new", Some(9000), &[])));
    serve(cluster, 30, None);
    let before = cluster.routing.lists_with(&mut [].into());
    assert_eq!((before[&tcp(8000)].len(), before[&tcp(9000)].len()), (2, 2));
    restore(cluster, export);
    let mut inherited = before.clone();
    assert_eq!(cluster.routing.lists_with(&mut inherited), before);

    let restored = cluster.scheduler.state().restored.clone().unwrap();
    for (service, ports) in [("web", vec![9000]), ("new", Vec::new())] {
        for (task, _) in restored.tasks_of(&name(service)) {
            cluster.end(task.as_str(), TaskState::TaskKilled);
        }
        serve(cluster, 20, None);
        let lists = cluster.routing.lists_with(&mut inherited);
        assert_eq!(lists[&tcp(8000)], *cluster.routing.lists[&tcp(8000)]);
        assert_eq!(Vec::from_iter(inherited.keys().map(|it| it.number)), ports);
    }
}

#[test]
fn a_task_is_adopted_only_by_the_definition_that_it_runs() {
    let with_canary = |command| service(command, 2, |it| it.rollout.canary = 1);
    let cluster = &mut Cluster::new(3);
    cluster.deploy(put("web", with_canary("v1")));
    let export = cluster.records.clone();
    cluster.start(put("web", with_canary("v2")));
    cluster.request(Request::Promote(name("web"))).unwrap();
    cluster.pass(60);
    restore(cluster, export);
    let running = cluster.running.clone();
    let refusal = adopt_tasks(cluster, "web").unwrap_err().to_string();
    assert!(refusal.contains("another command"), "{refusal}");
    let deployment = cluster.start(put("web", with_canary("v2")));
    cluster.pass(700);
    let refusal = adopt_tasks(cluster, "web").unwrap_err().to_string();
    assert!(refusal.contains("mesos promote"), "{refusal}");
    cluster.request(Request::Promote(name("web"))).unwrap();
    cluster.pass(700);
    adopt_tasks(cluster, "web").unwrap();
    assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
    assert_eq!(cluster.running, running);
}

#[test]
fn the_tasks_of_a_pod_are_adopted_together() {
    let cluster = &mut Cluster::new(2);
    let pod = || crate::pods::pod(&["one", "two"]);
    cluster.deploy(put("pod", pod()));
    let export = cluster.records.clone();
    cluster.deploy(Change::Restart(name("pod")));
    let instances = cluster.workload("pod").instances.clone();
    restore(cluster, export);
    let running = cluster.running.clone();
    adopt_tasks(cluster, "pod").unwrap();
    cluster.pass(60);
    assert_eq!((unknown(cluster), &cluster.running), ((0, 0), &running));
    for (id, before) in &instances {
        let adopted = &cluster.workload("pod").instances[id];
        assert!(adopted.task_ids().eq(before.task_ids()) && adopted.ports == before.ports);
    }
}

#[test]
fn an_adopted_task_keeps_the_number_of_the_service_that_it_uses() {
    let cluster = &mut Cluster::new(2);
    cluster.start(put("db", server("db", Some(5432), &[])));
    serve(cluster, 20, None);
    cluster.start(put("cache", server("cache", None, &[])));
    serve(cluster, 20, None);
    let export = cluster.records.clone();
    let web = || put("web", server("web", None, &["cache"]));
    cluster.start(web());
    serve(cluster, 30, None);
    let usual = cluster.workload("cache").used_ports["main"];

    // Only the lost state has a service that takes the usual number.
    cluster.start(Change::Remove(name("web")));
    serve(cluster, 30, None);
    cluster.start(put("other", server("other", Some(usual), &[])));
    cluster.start(web());
    serve(cluster, 30, None);
    let given = cluster.workload("cache").used_ports["main"];
    assert_ne!(given, usual);
    restore(cluster, export);
    cluster.start(web());
    serve(cluster, 10, None);
    adopt_tasks(cluster, "web").unwrap();
    serve(cluster, 30, None);
    assert_eq!(cluster.routing.lists[&tcp(given)].len(), 2);
    cluster.start(Change::Restart(name("web")));
    serve(cluster, 30, None);
    assert!(!cluster.routing.lists.contains_key(&tcp(given)));
}

#[test]
fn an_unknown_task_counts_when_the_service_is_scaled_down_before_its_first_launch() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(put("db", database("v1", 2)));
    let export = cluster.records.clone();
    cluster.deploy(put("db", database("v2", 1)));
    let running = cluster.running.clone();
    restore_records(cluster, export);
    cluster.restart_after(Duration::from_secs(60));
    cluster.start(put("db", database("v2", 1)));
    cluster.pass(30);
    assert_eq!(cluster.running, running);
    adopt_tasks(cluster, "db").unwrap();
}

#[test]
fn a_service_goes_on_with_the_volume_of_its_adopted_task() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(put("db", database("v1", 2)));
    let export = cluster.records.clone();
    cluster.deploy(put("db", database("v2", 1)));
    let running = cluster.running.clone();
    restore_records(cluster, export);
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    let deployment = cluster.start(put("db", database("v2", 1)));
    adopt_tasks(cluster, "db").unwrap();
    assert_eq!(cluster.finish(&deployment, |_| {}), Outcome::Succeeded);
    assert_eq!(cluster.running, running);
}

// Seed 55000444 of `shared`.
#[test]
fn a_singleton_is_not_advised_to_scale_up_for_the_successor_of_its_instance() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("one", singleton()));
    let export = cluster.records.clone();
    let first = cluster.launched[0].clone();
    cluster.withheld.insert(first.agent_id.value.clone());
    cluster.end(&first.task_id.value, messages::v1::TaskState::TaskKilled);
    cluster.pass(30);
    cluster.away.insert(first.agent_id.value);
    restore_records(&mut cluster, export);
    cluster.restart_after(Duration::from_secs(60));
    cluster.pass(30);
    let refusal = adopt_tasks(&mut cluster, "one").unwrap_err().to_string();
    assert!(refusal.contains("Try again"), "{refusal}");
    cluster.heal();
    cluster.pass(30);
    adopt_tasks(&mut cluster, "one").unwrap();
    cluster.pass(30);
    assert_eq!((unknown(&cluster), cluster.count("one")), ((0, 0), 1));
}

// Seed 60008444.
#[test]
fn a_task_that_has_ended_in_the_lost_state_is_replaced_as_soon_as_its_agent_returns() {
    let cluster = &mut Cluster::new(1);
    cluster.deploy(put("db", database("db", 1)));
    let export = cluster.records.clone();
    cluster.deploy(Change::Scale(name("db"), 0));
    cluster.cut_off("a0");
    restore_records(cluster, export);
    cluster.restart_after(Duration::from_secs(1));
    cluster.pass(15);
    assert_eq!(cluster.count("db"), 0);

    cluster.unreachable.clear();
    cluster.pass(20);
    assert_eq!(cluster.count("db"), 1);
}
