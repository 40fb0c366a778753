//! A group as one thing: its tags, its place, and its stop.

use messages::v1::TaskState;
use messages::v1::task_status::Reason;
use scheduler_core::records;
use scheduler_core::request::Change;
use scheduler_core::spec::{Job, Kind, Spec};
use scheduler_core::state::{Obstacle, Outcome};

use crate::cluster::{Cluster, command, job, name, put, service};
use crate::group_volumes::{consumer, deploy_all, trigger, with};
use crate::jobs::each_minute;
use crate::networks::{self, private};
use crate::resolved_images::{cluster, files, image, images, outcome, registry, with_image};

fn member(command: &str, tag: &str) -> Change {
    let spec = with_image(tag, command, 1, |_| {});
    put(&format!("shop/{command}"), spec)
}

fn image_job(tag: &str) -> Spec {
    Spec {
        kind: Kind::Job(Job::default()),
        ..with_image(tag, "work", 1, |_| {})
    }
}

/// Runs `shop/backup`, and returns the image that it has got.
fn image_of_run(cluster: &mut Cluster) -> String {
    trigger(cluster, "shop/backup");
    cluster.pass(20);
    let run = cluster.launched.last().unwrap();
    assert_eq!(command(run), "work");
    image(run).to_owned()
}

#[test]
fn a_renamed_service_gets_the_image_of_its_group_without_the_registry() {
    let cluster = &mut cluster(2);
    cluster.deploy(member("web", "app:1"));
    registry(cluster).push("app:1", "b");
    deploy_all(cluster, vec![member("web", "app:1"), Change::PullImages]);
    registry(cluster).tags.clear();

    let renamed = member("site", "app:1");
    deploy_all(cluster, vec![Change::Remove(name("shop/web")), renamed]);
    assert_eq!(images(cluster), ["app:1@b"]);
}

#[test]
fn a_pull_for_one_service_moves_only_its_tag() {
    let cluster = &mut cluster(1);
    registry(cluster).push("db:1", "a");
    let project = || vec![member("db", "db:1"), member("web", "app:1")];
    deploy_all(cluster, project());
    registry(cluster).push("app:1", "b");
    registry(cluster).push("db:1", "b");

    let mut changes = project();
    changes.push(Change::PullTag("app:1".to_owned()));
    deploy_all(cluster, changes);
    assert_eq!(images(cluster), ["db:1@a", "app:1@b"]);
}

#[test]
fn a_job_follows_its_group_unless_it_pulls_at_each_run() {
    let cluster = &mut cluster(2);
    let backup = put("shop/backup", image_job("app:1"));
    deploy_all(cluster, vec![member("web", "app:1"), backup]);
    registry(cluster).push("app:1", "b");
    assert_eq!(image_of_run(cluster), "app:1@a");

    deploy_all(cluster, vec![member("web", "app:1"), Change::PullImages]);
    assert_eq!(image_of_run(cluster), "app:1@b");

    let mut pulling = image_job("app:1");
    pulling.task.container.as_mut().unwrap().force_pull = true;
    cluster.change(vec![put("shop/backup", pulling)]).unwrap();
    assert_eq!(image_of_run(cluster), "app:1");
}

#[test]
fn a_new_group_asks_the_registry_and_takes_a_stored_image_only_if_that_fails() {
    let cluster = &mut cluster(1);
    let web = |group: &str| {
        put(
            &format!("{group}/web"),
            with_image("app:1", "web", 1, |_| {}),
        )
    };
    cluster.deploy(web("a"));
    registry(cluster).push("app:1", "b");
    cluster.deploy(web("b"));
    registry(cluster).tags.clear();
    cluster.deploy(web("c"));

    assert_eq!(images(cluster), ["app:1@a", "app:1@b", "app:1@b"]);
    let stored = cluster.workload("c/web").spec().task.resolved_image();
    assert!(stored.unwrap().registry_error.is_some());
}

#[test]
fn the_same_image_under_a_new_index_restarts_nothing() {
    let cluster = &mut cluster(1);
    cluster.deploy(member("web", "app:1"));
    let before = cluster.running.clone();
    let id = registry(cluster).tags["app:1"].id.clone();
    registry(cluster).push("app:1", "index").id = id;

    let pull = vec![member("web", "app:1"), Change::PullImages];
    assert_eq!(outcome(cluster, pull), Outcome::Succeeded);
    assert_eq!(cluster.running, before);
    // The registry may delete the old index.
    cluster.deploy(Change::Restart(name("shop/web")));
    assert_eq!(images(cluster), ["app:1@index"]);
}

#[test]
fn a_scratch_path_gets_no_volume() {
    let cluster = &mut cluster(1);
    let paths = ["/tmp", "/run/app", "/data"].map(str::to_owned);
    registry(cluster).push("app:1", "a").volumes.extend(paths);
    cluster.deploy(member("web", "app:1"));
    let resolved = cluster.workload("shop/web").spec().task.resolved_image();
    assert_eq!(resolved.unwrap().added_volumes, ["/data"]);
}

#[test]
fn single_members_stay_together_and_several_instances_spread() {
    let cluster = &mut networks::cluster(3);
    let member = |command: &str, count| {
        let spec = private(service(command, count, |_| {}));
        put(&format!("shop/{command}"), spec)
    };
    deploy_all(cluster, vec![member("cache", 1), member("db", 1)]);
    cluster.deploy(member("front", 1));
    let home = cluster.agents()[0].to_owned();
    assert_eq!(cluster.tasks_on(&home).len(), 3);

    cluster.deploy(member("web", 3));
    let webs = cluster.workload("shop/web").tasks();
    let mut hosts: Vec<_> = webs.map(|task| task.agent.host.as_str()).collect();
    hosts.sort_unstable();
    assert_eq!(hosts, ["a0", "a1", "a2"]);
}

#[test]
fn a_project_that_is_too_large_for_one_agent_starts() {
    let cluster = &mut networks::cluster(2);
    let large = |command: &str| {
        let mut spec = private(service(command, 1, |_| {}));
        spec.task.resources.cpus = 1.5;
        put(&format!("shop/{command}"), spec)
    };
    deploy_all(cluster, vec![large("db"), large("web")]);
    assert_eq!(cluster.agents(), ["a0", "a1"]);
}

#[test]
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

/// Starts a service with kept files, and shuts its machine down.
fn shut_down(cluster: &mut Cluster) {
    let spec = with_image("app:1", "web", 1, |service| service.keeps_files = true);
    cluster.deploy(put("shop/web", spec));
    let home = cluster.agents()[0].to_owned();
    let task = cluster.tasks_on(&home).remove(0);
    cluster.away.insert(home);
    cluster.running.remove(&task);
    cluster.send(&task, TaskState::TaskGone, |status| {
        status.uuid = Some(vec![7; 16].into());
        status.set_reason(Reason::AgentRestarted);
    });
    cluster.pass(120);
}

#[test]
fn a_service_with_kept_files_waits_for_a_machine_that_reboots() {
    let cluster = &mut cluster(2);
    shut_down(cluster);
    let obstacle = &cluster.workload("shop/web").obstacle;
    assert!(
        matches!(obstacle, Some(Obstacle::AgentAway(_))),
        "{obstacle:?}"
    );
    assert_eq!(cluster.launched.len(), 1);

    cluster.heal();
    cluster.pass(20);
    assert_eq!(files(cluster).len(), 1);
    assert_eq!(cluster.launched[1].agent_id, cluster.launched[0].agent_id);
}

#[test]
fn a_launch_that_is_lost_in_the_shutdown_does_not_end_the_wait() {
    let cluster = &mut cluster(2);
    let spec = with_image("app:1", "web", 1, |service| service.keeps_files = true);
    cluster.deploy(put("shop/web", spec));
    let home = cluster.agents()[0].to_owned();
    let task = cluster.tasks_on(&home).remove(0);
    cluster.running.remove(&task);
    cluster.is_silent = true;
    cluster.send(&task, TaskState::TaskKilled, |status| {
        status.uuid = Some(vec![7; 16].into());
        status.set_reason(Reason::AgentDraining);
    });
    cluster.pass(3);
    let lost = cluster.launched[1].task_id.value.clone();
    cluster.away.insert(home);
    cluster.running.remove(&lost);
    cluster.is_silent = false;
    cluster.send(&lost, TaskState::TaskDropped, |status| status.uuid = None);
    cluster.pass(120);
    assert_eq!(cluster.launched.len(), 2);

    cluster.heal();
    cluster.pass(20);
    assert_eq!(cluster.launched[2].agent_id, cluster.launched[0].agent_id);
}

#[test]
fn the_wait_for_a_reboot_outlasts_the_upgrade_from_format_11() {
    let cluster = &mut cluster(2);
    shut_down(cluster);
    let state = cluster.scheduler.state();
    let mut stored = records::dump(state);
    for value in stored.values_mut() {
        let Ok(mut record) = serde_json::from_slice::<serde_json::Map<_, _>>(value) else {
            continue;
        };
        if record.remove("shutdown").is_some() {
            record.insert("was_interrupted".to_owned(), true.into());
        }
        record
            .entry("format")
            .and_modify(|format| *format = 11.into());
        *value = serde_json::to_vec(&record).unwrap();
    }
    let web = name("shop/web");
    let files = &records::load(&stored).unwrap().workloads[&web].container_files;
    assert!(files.values().all(|files| files.shutdown.is_some()));
    assert_eq!(*files, state.workloads[&web].container_files);
}

#[test]
fn a_service_with_kept_files_moves_if_its_machine_stays_away() {
    let cluster = &mut cluster(2);
    shut_down(cluster);
    cluster.pass(200);
    assert_ne!(cluster.launched[1].agent_id, cluster.launched[0].agent_id);
}

#[test]
fn a_stopped_job_does_not_run_until_it_is_started() {
    let cluster = &mut Cluster::new(1);
    let backup = || put("shop/backup", job("work", each_minute()));
    cluster.change(vec![backup()]).unwrap();
    cluster
        .change(vec![Change::Stop(name("shop/backup"))])
        .unwrap();
    cluster.restart_after(Default::default());
    cluster.pass(180);
    assert!(cluster.launched.is_empty());

    cluster
        .change(vec![Change::Start(name("shop/backup"))])
        .unwrap();
    cluster.pass(70);
    assert_eq!(cluster.launched.len(), 1);
}
