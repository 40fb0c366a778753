//! The undoing of a release: its files, its migration, and the version to return to.

use std::collections::BTreeMap;
use std::path::PathBuf;

use extensions::image_settings::{KeptVersion, Undo};
use messages::v1::TaskState;
use scheduler_core::request::{Change, Request};
use scheduler_core::spec::{File, FileChanges, FileContent, Job, Kind, Spec, Volume, VolumeSource};
use scheduler_core::state::{Obstacle, Outcome, RunResult};

use crate::cluster::{Cluster, job, name, put, service};
use crate::gates::{force, launches, task_of};
use crate::group_volumes::with;
use crate::on_deploy::{on_deploy, outcome};
use crate::resolved_images::{self, with_image};
use crate::rollouts::with_and_without_failovers;
use crate::start_first::start_first;

/// Returns a service that starts first, and has the upload with this letter in the volume at `/conf`.
fn site(command: &str, upload: Option<&str>) -> Spec {
    let mut spec = with(with_image("app:1", command, 1, start_first), &["conf"]);
    spec.task.volumes.push(Volume {
        path: "/conf".to_owned(),
        read_only: false,
        source: VolumeSource::Host("conf-folder".to_owned()),
    });
    spec.task.files.extend(upload.map(|letter| File {
        path: "/conf".to_owned(),
        mode: 0o644,
        content: FileContent::Upload(format!("{}-10", letter.repeat(64)).parse().unwrap()),
        changes: FileChanges::Kept,
        replaces: false,
    }));
    spec
}

fn undo_of_last_launch(cluster: &Cluster) -> Option<Undo> {
    KeptVersion::of(cluster.launched.last().unwrap().labels.as_ref()).undo
}

fn finish_run(cluster: &mut Cluster, command: &str, state: TaskState) {
    let task = task_of(cluster, command);
    cluster.end(&task, state);
    cluster.pass(30);
}

#[test]
fn a_revert_launches_a_task_that_undoes_the_upload_although_the_old_one_runs() {
    for (first, emptied) in [(Some("a"), vec![]), (None, vec![PathBuf::from("/conf")])] {
        let cluster = &mut resolved_images::cluster(1);
        cluster.deploy(put("shop/web", site("v1", first)));
        let after = cluster.workload("shop/web").current.version.0;
        assert_eq!(undo_of_last_launch(cluster), None);

        let id = force(cluster, vec![put("shop/web", site("crash", Some("b")))]);
        cluster.finish(&id, |cluster| assert!(cluster.count("v1") > 0));
        cluster.restart_after(Default::default());
        for _ in 0..40 {
            cluster.pass(1);
            assert!(cluster.count("v1") > 0);
        }
        assert_eq!(
            (launches(cluster).last(), cluster.count("v1")),
            (Some(&"v1"), 1)
        );
        assert_eq!(undo_of_last_launch(cluster), Some(Undo { after, emptied }));

        let launched = cluster.launched.len();
        cluster.deploy(put("shop/web", site("v1", first)));
        assert_eq!(cluster.launched.len(), launched);
    }
}

#[test]
fn a_revert_restarts_only_if_some_task_has_brought_the_upload() {
    for (tag, restarts) in [("app:wrong", 0), ("app:1", 1)] {
        let cluster = &mut resolved_images::cluster(1);
        cluster.deploy(put("shop/web", site("v1", Some("a"))));
        let mut migration = site("crash", Some("b"));
        migration.kind = on_deploy("", &[], &[]).kind;
        migration.task.container.as_mut().unwrap().image = Some(tag.to_owned());
        let mut next = site("v2", Some("b"));
        if let Kind::Service(service) = &mut next.kind {
            service.jobs.push(name("shop/migrate"));
        }
        outcome(
            cluster,
            vec![put("shop/migrate", migration), put("shop/web", next)],
        );
        cluster.pass(30);
        let of_web = launches(cluster)
            .into_iter()
            .filter(|command| *command != "crash");
        assert_eq!(of_web.collect::<Vec<_>>(), ["v1"].repeat(1 + restarts));
    }
}

#[test]
fn a_deployment_of_the_former_files_launches_a_task_that_brings_them() {
    let cluster = &mut resolved_images::cluster(1);
    cluster.deploy(put("shop/web", site("v1", Some("a"))));
    force(cluster, vec![put("shop/web", site("crash", Some("b")))]);
    while cluster.launched.len() == 1 {
        cluster.step();
    }
    assert_eq!(
        outcome(cluster, vec![put("shop/web", site("v1", Some("a")))]),
        Outcome::Succeeded
    );
    assert_eq!(launches(cluster).last(), Some(&"v1"));
}

#[test]
fn a_rollback_passes_a_version_that_differs_only_by_replacing_files_and_its_undo_is_repeated() {
    let cluster = &mut resolved_images::cluster(1);
    cluster.deploy(put("shop/web", site("v1", Some("a"))));
    let first = cluster.workload("shop/web").current.version;
    let mut second = site("v2", Some("b"));
    cluster.deploy(put("shop/web", second.clone()));
    second.task.files[0].replaces = true;
    cluster.deploy(put("shop/web", second));
    for command in ["v1", "v2", "v1"] {
        let previous = cluster.workload("shop/web").previous_version();
        cluster.deploy(Change::Revert(name("shop/web"), previous));
        assert_eq!(launches(cluster).last(), Some(&command));
    }
    assert_eq!(undo_of_last_launch(cluster).unwrap().after, first.0);
}

/// Returns a release whose migration runs on deployment, or is a plain job that the service names.
fn release(version: &str, is_on_deploy: bool) -> Vec<Change> {
    let command = format!("migrate-{version}");
    let mut migration = on_deploy(&command, &[], &[]);
    if !is_on_deploy {
        migration = job(
            &command,
            Job {
                concurrent: true,
                ..Job::default()
            },
        );
    }
    if let Kind::Job(job) = &mut migration.kind {
        job.retries = 3;
    }
    let web = service(version, 1, |service| service.jobs.push(name("migrate")));
    vec![put("migrate", migration), put("web", web)]
}

fn begin_second_release(cluster: &mut Cluster, is_on_deploy: bool) {
    force(cluster, release("v1", is_on_deploy));
    cluster.pass(10);
    finish_run(cluster, "migrate-v1", TaskState::TaskFinished);
    force(cluster, release("v2", is_on_deploy));
    cluster.pass(10);
}

#[test]
fn the_next_deployment_waits_for_a_migration_and_only_the_last_one_starts_its_own() {
    for is_on_deploy in [false, true] {
        with_and_without_failovers(2, |cluster| {
            begin_second_release(cluster, is_on_deploy);
            for version in ["v3", "v4", "v5"] {
                force(cluster, release(version, is_on_deploy));
                cluster.pass(10);
            }
            let waits = Some(Obstacle::EarlierRun(name("migrate"), 2));
            assert!(cluster.fails_over || cluster.workload("migrate").obstacle == waits);
            finish_run(cluster, "migrate-v2", TaskState::TaskFinished);
            finish_run(cluster, "migrate-v5", TaskState::TaskFinished);
            assert_eq!(
                launches(cluster),
                ["migrate-v1", "v1", "migrate-v2", "migrate-v5", "v5"]
            );
            assert!(!cluster.workload("migrate").runs.is_failing());
        });
    }
}

#[test]
fn a_rollback_lets_a_migration_end_and_starts_neither_a_retry_nor_the_next_one() {
    for is_on_deploy in [false, true] {
        with_and_without_failovers(2, |cluster| {
            begin_second_release(cluster, is_on_deploy);
            force(cluster, release("v3", is_on_deploy));
            cluster.pass(10);
            let back =
                |member| Change::Revert(name(member), cluster.workload(member).previous_version());
            let changes = vec![back("web"), back("migrate")];
            assert_eq!(outcome(cluster, changes), Outcome::Succeeded);
            finish_run(cluster, "migrate-v2", TaskState::TaskFailed);
            assert_eq!(launches(cluster), ["migrate-v1", "v1", "migrate-v2"]);
            let history = cluster.workload("migrate").runs.history.iter().skip(1);
            let results: Vec<_> = history.map(|run| run.result.clone()).collect();
            assert_eq!(results, [RunResult::Cancelled, RunResult::Cancelled]);
        });
    }
}

#[test]
fn a_database_is_not_replaced_under_a_running_migration() {
    with_and_without_failovers(2, |cluster| {
        let db = |command| put("db", service(command, 1, |_| {}));
        force(
            cluster,
            vec![db("db"), put("migrate", on_deploy("slow", &["db"], &[]))],
        );
        cluster.pass(20);
        force(cluster, vec![db("db2")]);
        cluster.pass(60);
        assert_eq!(launches(cluster), ["db", "slow"]);
        finish_run(cluster, "slow", TaskState::TaskFinished);
        assert_eq!([cluster.count("db"), cluster.count("db2")], [0, 1]);
    });
}

#[test]
fn a_version_that_has_run_no_instance_is_not_the_good_one() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("web", service("v1", 1, |_| {})));
        let good = cluster.workload("web").current.version;
        force(cluster, vec![put("web", service("crash", 1, |_| {}))]);
        assert_eq!(
            outcome(cluster, vec![Change::Stop(name("web"))]),
            Outcome::Succeeded
        );
        assert_eq!(cluster.workload("web").stable, Some(good));
        let started = outcome(cluster, vec![Change::Start(name("web"))]);
        assert!(matches!(started, Outcome::Failed { .. }), "{started:?}");
        assert_eq!(cluster.count("v1"), 1);

        cluster.deploy(put("web", service("untried", 0, |_| {})));
        cluster.deploy(put("web", service("v2", 1, |_| {})));
        let workload = cluster.workload("web");
        let previous = &workload.revisions[&workload.previous_version().unwrap()];
        assert_eq!(previous.spec, workload.revisions[&good].spec);
    });
}

#[test]
fn an_image_is_pulled_with_the_latest_login_of_the_nearest_group() {
    let cluster = &mut resolved_images::cluster(1);
    let set = |cluster: &mut Cluster, group: &str, value: &str| {
        let secret = name(&format!("{group}/registry-login"));
        cluster
            .request(Request::PutSecret(secret, value.as_bytes().to_vec().into()))
            .unwrap();
    };
    let logins = |cluster: &mut Cluster, command| {
        let all = ["acme/shop/web", "acme/blog/web", "other/web"];
        let from = cluster.launched.len();
        outcome(
            cluster,
            all.map(|web| put(web, with_image("app:1", command, 1, |_| {})))
                .into(),
        );
        let of = |task: &messages::v1::TaskInfo| {
            let image = task
                .container
                .clone()
                .unwrap()
                .mesos
                .unwrap()
                .image
                .unwrap();
            let login = image
                .docker
                .unwrap()
                .config
                .map(|secret| secret.value.unwrap().data);
            (
                task.name.clone(),
                String::from_utf8(login.unwrap_or_default().to_vec()).unwrap(),
            )
        };
        let by_name: BTreeMap<_, _> = cluster.launched[from..].iter().map(of).collect();
        by_name.into_values().collect::<Vec<_>>()
    };
    set(cluster, "acme", "team");
    set(cluster, "acme/shop", "shop");
    assert_eq!(logins(cluster, "v1"), ["team", "", "shop"]);
    set(cluster, "acme", "renewed");
    assert_eq!(logins(cluster, "v2"), ["renewed", "", "shop"]);
}
