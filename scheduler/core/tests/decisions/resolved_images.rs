//! Versions that name their image by its digest, what that image adds, and the files of containers.

use std::collections::BTreeSet;

use extensions::image_settings::{self, ImageSettings};
use extensions::images::{FilesId, HealthCheck, Test, Timing};
use messages::v1::{TaskInfo, TaskState};
use scheduler_core::Input;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{
    Container, Count, Engine, EnvValue, ImageRules, Restart, Service, Spec,
};
use scheduler_core::state::{Obstacle, Outcome};

use crate::cluster::{Cluster, name, put, service};
use crate::registry::Registry;
use crate::routers;

pub(crate) fn cluster(agents: usize) -> Cluster {
    let mut cluster = Cluster::new(agents);
    cluster.descriptions = Some(Default::default());
    cluster.registry = Some(Registry::default());
    registry(&mut cluster).push("app:1", "a");
    cluster
}

pub(crate) fn registry(cluster: &mut Cluster) -> &mut Registry {
    cluster.registry.as_mut().unwrap()
}

pub(crate) fn with_image(
    tag: &str,
    command: &str,
    count: u32,
    change: impl FnOnce(&mut Service),
) -> Spec {
    let mut spec = service(command, count, change);
    spec.task.container = Some(Container {
        engine: Engine::Mesos,
        image: Some(tag.to_owned()),
        rules: ImageRules::Docker,
        docker_defaults: true,
        ..Container::default()
    });
    spec
}

fn app(tag: &str, command: &str, count: u32) -> Change {
    put("app", with_image(tag, command, count, |_| {}))
}

pub(crate) fn image(task: &TaskInfo) -> &str {
    let mesos = task.container.as_ref().unwrap().mesos.as_ref().unwrap();
    &mesos.image.as_ref().unwrap().docker.as_ref().unwrap().name
}

pub(crate) fn images(cluster: &Cluster) -> Vec<&str> {
    cluster.running.values().map(image).collect()
}

pub(crate) fn files(cluster: &Cluster) -> BTreeSet<(String, FilesId)> {
    let of = |task: &TaskInfo| {
        let settings = ImageSettings::parse(image_settings::label(task.labels.as_ref()).unwrap());
        (
            task.agent_id.value.clone(),
            settings.unwrap().lasting.unwrap(),
        )
    };
    cluster.running.values().map(of).collect()
}

pub(crate) fn outcome(cluster: &mut Cluster, changes: Vec<Change>) -> Outcome {
    let deployment = cluster.change(changes).unwrap().deployment.unwrap();
    let outcome = cluster.finish(&deployment.id, |_| {});
    cluster.pass(10);
    outcome
}

#[track_caller]
fn assert_fails(outcome: Outcome, words: &str) {
    assert!(
        matches!(&outcome, Outcome::Failed { reason, .. } if reason.contains(words)),
        "{outcome:?}"
    );
}

#[test]
fn only_a_pull_brings_a_pushed_image_and_a_rollback_brings_the_former_one() {
    let cluster = &mut cluster(3);
    cluster.deploy(app("app:1", "one", 1));
    registry(cluster).push("app:1", "b");
    cluster.deploy(app("app:1", "two", 3));
    cluster.deploy(Change::Restart(name("app")));
    assert_eq!(images(cluster), ["app:1@a"; 3]);

    let pull = || vec![app("app:1", "two", 3), Change::PullImages];
    assert_eq!(outcome(cluster, pull()), Outcome::Succeeded);
    assert_eq!(images(cluster), ["app:1@b"; 3]);
    let (launched, versions) = (
        cluster.launched.len(),
        cluster.workload("app").revisions.len(),
    );
    assert_eq!(outcome(cluster, pull()), Outcome::Succeeded);
    assert_eq!(
        (
            cluster.launched.len(),
            cluster.workload("app").revisions.len()
        ),
        (launched, versions)
    );

    cluster.deploy(Change::Rollback(name("app"), None));
    assert_eq!(images(cluster), ["app:1@a"; 3]);
}

#[test]
fn a_rollback_looks_up_the_image_of_a_version_that_never_got_one() {
    let cluster = &mut cluster(1);
    registry(cluster).push("app:2", "b");
    registry(cluster).silent.insert(routers::address("a0"));
    cluster.start(app("app:1", "one", 1));
    let first = cluster.workload("app").current.version;
    let superseding = Request::Deploy {
        changes: vec![app("app:2", "two", 1)],
        force: true,
        dry_run: false,
    };
    cluster.request(superseding).unwrap();
    registry(cluster).silent.clear();
    cluster.pass(30);
    assert_eq!(images(cluster), ["app:2@b"]);
    cluster.deploy(Change::Rollback(name("app"), Some(first)));
    assert_eq!(images(cluster), ["app:1@a"]);
}

#[test]
fn a_rollback_to_a_version_whose_image_was_missing_stops_nothing_until_it_is_there() {
    let cluster = &mut cluster(1);
    cluster.deploy(app("app:1", "one", 1));
    let launched = cluster.launched.len();
    let missing = outcome(cluster, vec![app("app:2", "two", 1)]);
    assert_fails(missing, "Nothing was stopped");
    let mut all = cluster.workload("app").revisions.values();
    let failed = all.find(|it| it.spec.task.image() == Some("app:2"));
    let failed = failed.unwrap().version;
    let rollback = || vec![Change::Rollback(name("app"), Some(failed))];
    assert_fails(outcome(cluster, rollback()), "Nothing was stopped");
    assert_eq!(cluster.launched.len(), launched);

    registry(cluster).push("app:2", "b");
    assert_eq!(outcome(cluster, rollback()), Outcome::Succeeded);
    assert_eq!(images(cluster), ["app:2@b"]);
}

#[test]
fn a_list_that_has_failed_during_an_outage_of_the_master_costs_no_digest() {
    let cluster = &mut cluster(1);
    cluster.feed(Input::Disconnected);
    cluster.feed(Input::Agents(None));
    cluster.start(app("app:1", "one", 1));
    cluster.pass(1);
    cluster.feed(Input::Subscribed("F".into()));
    cluster.pass(30);
    assert_eq!(images(cluster), ["app:1@a"]);
}

#[test]
fn force_pull_looks_for_a_newer_image_at_a_restart_also_across_failovers() {
    let cluster = &mut cluster(1);
    cluster.fails_over = true;
    let mut spec = with_image("app:1", "one", 1, |_| {});
    spec.task.container.as_mut().unwrap().force_pull = true;
    cluster.deploy(put("app", spec));
    registry(cluster).push("app:1", "b");
    cluster.deploy(Change::Restart(name("app")));
    assert_eq!(images(cluster), ["app:1@b"]);
}

#[test]
fn a_wrong_tag_fails_its_whole_request_and_stops_nothing() {
    let cluster = &mut cluster(2);
    let stops_first = |it: &mut Service| (it.rollout.min_healthy, it.rollout.max_over) = (0.0, 0.0);
    let both = |tag: &str, command| {
        let db = put("db", with_image("app:1", command, 1, stops_first));
        vec![db, put("web", with_image(tag, command, 1, stops_first))]
    };
    assert_eq!(outcome(cluster, both("app:1", "one")), Outcome::Succeeded);
    let before = cluster.running.clone();
    assert_fails(outcome(cluster, both("app:typo", "two")), "no such tag");
    assert_eq!(cluster.running, before);

    registry(cluster).push("app:2", "b");
    registry(cluster).is_slow = true;
    cluster.change(both("app:2", "two")).unwrap();
    cluster.pass(900);
    assert_eq!(cluster.running, before);
    let obstacle = &cluster.workload("web").obstacle;
    assert!(
        matches!(obstacle, Some(Obstacle::Image(it)) if it.contains("1 of 2")),
        "{obstacle:?}"
    );
    registry(cluster).is_slow = false;
    cluster.pass(30);
    assert_eq!(registry(cluster).pulled, ["app:2@b"]);
    assert_eq!(images(cluster), ["app:1@a", "app:2@b"]);
}

#[test]
fn another_agent_answers_for_a_silent_one_and_an_old_one_is_named() {
    let cluster = &mut cluster(2);
    registry(cluster).silent.insert(routers::address("a0"));
    cluster.deploy(app("app:1", "one", 1));
    assert_eq!(images(cluster), ["app:1@a"]);

    let keeping = || {
        put(
            "kept",
            with_image("app:1", "kept", 2, |it| it.keeps_files = true),
        )
    };
    cluster.deploy(keeping());
    registry(cluster).old.insert("a0".to_owned());
    cluster.pass(10);
    cluster.deploy(put("new", with_image("app:1", "new", 1, |_| {})));
    let reason = cluster.workload("new").current.unresolved.clone().unwrap();
    assert!(reason.contains("a0 has 1.13.0"), "{reason}");
    cluster.deploy(Change::Restart(name("kept")));
    assert!(
        cluster
            .workload("kept")
            .tasks()
            .all(|it| it.agent.host == "a1")
    );
}

#[test]
fn an_images_volume_lasts_through_versions_and_its_check_runs() {
    let cluster = &mut cluster(2);
    let pushed = registry(cluster).push("db:1", "a");
    pushed.volumes.insert("/var/lib/db/".to_owned());
    cluster.deploy(app("db:1", "one", 1));
    let volumes = cluster.volumes();
    assert_eq!(volumes.len(), 1);
    cluster.deploy(app("db:1", "two", 1));
    assert_eq!(cluster.volumes(), volumes);
    let stored = cluster.workload("app").spec();
    assert_eq!(*stored.as_written(), with_image("db:1", "two", 1, |_| {}));

    let pushed = registry(cluster).push("db:2", "b");
    pushed.volumes.insert("/var/lib/db".to_owned());
    pushed.health_check = Some(HealthCheck {
        test: Test::Shell("ping".to_owned()),
        timing: Timing::default(),
    });
    let slow = cluster.start(app("db:2", "two", 1));
    assert_fails(cluster.finish(&slow, |_| {}), "`mesos rollback app`");
    assert!(cluster.launched.last().unwrap().health_check.is_some());
    assert_eq!(
        (images(cluster), cluster.volumes()),
        (vec!["db:2@b"], volumes)
    );
}

#[test]
fn only_another_program_that_has_started_on_a_volume_is_not_reverted() {
    for (has_volume, is_same_program) in [(true, false), (true, true), (false, false)] {
        let cluster = &mut cluster(1);
        let volume = has_volume.then(|| "/data".to_owned());
        registry(cluster).push("app:1", "a").volumes.extend(volume);
        let spec = |command| {
            with_image("app:1", command, 1, |service| {
                service.rollout.spares_data = true
            })
        };
        cluster.deploy(put("app", spec("one")));
        let mut next = spec(if is_same_program { "one" } else { "two" });
        let typo = EnvValue::Text("typo".to_owned());
        next.task.env.insert("SETTING".to_owned(), typo);
        let deployment = cluster.start(put("app", next));
        let failed = loop {
            let is_new = |task: &&TaskInfo| task.task_id != cluster.launched[0].task_id;
            if let Some(task) = cluster.running.values().find(is_new) {
                cluster.end(&task.task_id.value.clone(), TaskState::TaskFailed);
            }
            cluster.pass(1);
            let state = cluster.scheduler.state();
            if let Some((_, outcome)) = &state.deployment(&deployment).unwrap().end {
                break outcome.clone();
            }
        };
        let Outcome::Failed { reverted_by, .. } = failed else {
            panic!("{failed:?}");
        };
        assert_eq!(reverted_by.is_some(), is_same_program || !has_volume);
    }
}

#[test]
fn a_containers_files_outlive_all_but_a_new_version() {
    let cluster = &mut cluster(3);
    let spec = |command| {
        put(
            "app",
            with_image("app:1", command, 2, |it| it.keeps_files = true),
        )
    };
    cluster.deploy(spec("one"));
    let first = files(cluster);
    let crashed = cluster.running.keys().next().unwrap().clone();
    cluster.end(&crashed, TaskState::TaskFailed);
    cluster.pass(20);
    assert_eq!(files(cluster), first);
    cluster.deploy(Change::Restart(name("app")));
    assert_eq!(files(cluster), first);
    cluster.deploy(Change::Stop(name("app")));
    cluster.restart_after(Default::default());
    cluster.deploy(Change::Start(name("app")));
    assert_eq!(files(cluster), first);
    assert!(registry(cluster).released.is_empty());

    cluster.deploy(spec("two"));
    cluster.pass(1);
    assert!(files(cluster).is_disjoint(&first));
    assert!(
        registry(cluster)
            .released
            .iter()
            .eq(BTreeSet::from_iter(first.iter().map(|it| &it.1)))
    );
    cluster.deploy(Change::Remove(name("app")));
    cluster.pass(1);
    assert_eq!(registry(cluster).released.len(), 4);
}

#[test]
fn a_container_that_cannot_start_elsewhere_returns_to_its_files() {
    let cluster = &mut cluster(2);
    let spec = with_image("app:1", "one", 1, |it| it.keeps_files = true);
    cluster.deploy(put("app", spec));
    let (first, home) = (files(cluster), cluster.agents()[0].to_owned());
    let other = if home == "a0" { "a1" } else { "a0" };
    cluster.broken.insert(other.to_owned());
    cluster.away.insert(home.clone());
    cluster.end(&cluster.tasks_on(&home)[0], TaskState::TaskFailed);
    cluster.pass(20);
    assert!(cluster.launched.iter().any(|it| it.agent_id.value == other));
    cluster.heal();
    cluster.pass(60);
    assert_eq!(files(cluster), first);
}

#[test]
fn a_stopped_service_remembers_its_count_through_a_rollback() {
    let cluster = &mut cluster(3);
    let everywhere = |command| put("app", service(command, 0, |it| it.count = Count::PerAgent));
    cluster.deploy(everywhere("one"));
    cluster.deploy(everywhere("two"));
    for _ in 0..2 {
        cluster.deploy(Change::Stop(name("app")));
    }
    cluster.deploy(Change::Revert(name("app"), None));
    assert!(cluster.running.is_empty());
    cluster.deploy(Change::Start(name("app")));
    assert_eq!(cluster.count("one"), 3);
}

#[test]
fn a_script_that_fails_runs_once_for_each_deployment() {
    let cluster = &mut cluster(1);
    let script = || {
        vec![put(
            "app",
            service("crash", 1, |it| it.restart = Restart::Never),
        )]
    };
    for launches in 1..=2 {
        assert_fails(outcome(cluster, script()), "is not restarted");
        cluster.pass(120);
        assert_eq!(cluster.launched.len(), launches);
    }
}

#[test]
fn a_failed_script_does_not_run_again_while_its_fix_waits_for_an_image() {
    let cluster = &mut cluster(1);
    let script = |command| {
        put(
            "app",
            with_image("app:1", command, 1, |it| it.restart = Restart::Never),
        )
    };
    assert_fails(outcome(cluster, vec![script("crash")]), "is not restarted");
    registry(cluster).silent.insert(routers::address("a0"));
    cluster
        .change(vec![script("fixed"), Change::PullImages])
        .unwrap();
    cluster.pass(15);
    assert_eq!(cluster.launched.len(), 1);
    registry(cluster).silent.clear();
    cluster.pass(15);
    assert_eq!(cluster.launched.len(), 2);
}
