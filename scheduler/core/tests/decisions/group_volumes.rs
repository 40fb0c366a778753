//! The volumes of a group, and the services and jobs that share them.

use std::collections::BTreeSet;

use messages::v1::{TaskInfo, TaskState};
use model::Resources;
use scheduler_core::VolumeId;
use scheduler_core::request::{Adoption, AfterKill, Change, Refusal, Request};
use scheduler_core::spec::{Constraint, DiskChoice, Job, Operator, Spec, Volume, VolumeSource};
use scheduler_core::state::{Obstacle, Outcome, RunResult, VolumeCopy};

use crate::cluster::{Cluster, command, job, name, put, service};
use crate::jobs::results;
use crate::restored::adopt_tasks;
use crate::rollouts::with_and_without_failovers;
use crate::seeds::restore;
use crate::volumes::database;

/// Gives a definition these volumes of its group.
pub(crate) fn with(mut spec: Spec, volumes: &[&str]) -> Spec {
    spec.task.volumes.extend(volumes.iter().map(|&name| Volume {
        path: format!("{name}-folder"),
        read_only: false,
        source: VolumeSource::Group {
            name: name.to_owned(),
            megabytes: None,
        },
    }));
    spec
}

/// Defines the service `shop/NAME`, whose command is its name.
pub(crate) fn consumer(name: &str, count: u32, volumes: &[&str]) -> Change {
    put(
        &format!("shop/{name}"),
        with(service(name, count, |_| {}), volumes),
    )
}

pub(crate) fn on(host: &str, mut change: Change) -> Change {
    if let Change::Put { spec, .. } = &mut change {
        let (field, operator) = ("hostname".to_owned(), Operator::Is(host.to_owned()));
        spec.task.constraints.push(Constraint { field, operator });
    }
    change
}

fn with_cpus(cpus: f64, mut change: Change) -> Change {
    if let Change::Put { spec, .. } = &mut change {
        spec.task.resources.cpus = cpus;
    }
    change
}

pub(crate) fn deploy_all(cluster: &mut Cluster, changes: Vec<Change>) {
    let id = cluster
        .change(changes)
        .unwrap()
        .deployment
        .unwrap()
        .id
        .clone();
    assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
}

/// Returns the current copy of a volume of `shop`.
pub(crate) fn copy(cluster: &Cluster, volume: &str) -> VolumeCopy {
    let volume = cluster
        .scheduler
        .state()
        .group_volume(&name("shop/any"), volume);
    volume.unwrap().current().unwrap().clone()
}

pub(crate) fn id_of(cluster: &Cluster, volume: &str) -> VolumeId {
    copy(cluster, volume).id
}

fn shared_in(task: &TaskInfo) -> impl Iterator<Item = VolumeId> {
    let shared = task.resources.iter().filter(|it| it.shared.is_some());
    shared.filter_map(|it| Some(it.disk.as_ref()?.persistence.as_ref()?.id.as_str().into()))
}

/// Returns the shared volumes of the running tasks.
pub(crate) fn mounted(cluster: &Cluster) -> BTreeSet<VolumeId> {
    cluster.running.values().flat_map(shared_in).collect()
}

/// Returns the number of copies of a group's volumes that exist.
pub(crate) fn copies(cluster: &Cluster) -> usize {
    cluster
        .volumes()
        .iter()
        .filter(|it| it.contains(".volume-"))
        .count()
}

fn task_of(cluster: &Cluster, wanted: &str) -> String {
    let mut running = cluster.running.iter();
    running
        .find(|it| command(it.1) == wanted)
        .unwrap()
        .0
        .clone()
}

pub(crate) fn trigger(cluster: &mut Cluster, job: &str) {
    let (name, arguments, env) = (name(job), None, Default::default());
    cluster
        .request(Request::Trigger {
            name,
            arguments,
            env,
        })
        .unwrap();
    cluster.pass(10);
}

fn refusal(cluster: &mut Cluster, change: Change) -> String {
    cluster.change(vec![change]).unwrap_err().to_string()
}

#[test]
fn the_data_stays_while_consumers_come_change_and_go_until_it_is_destroyed() {
    with_and_without_failovers(3, |cluster| {
        deploy_all(
            cluster,
            vec![consumer("web", 3, &["html"]), consumer("php", 1, &["html"])],
        );
        let (id, host) = (
            id_of(cluster, "html"),
            copy(cluster, "html").agent.host.clone(),
        );
        assert_eq!(cluster.agents(), [host.as_str(); 4]);

        let mut moved = with(service("web", 1, |_| {}), &["html", "logs"]);
        moved.task.volumes[0].path = "other".to_owned();
        cluster.deploy(put("shop/web", moved));
        cluster.deploy(Change::Rollback(name("shop/web"), None));
        cluster.deploy(Change::Remove(name("shop/web")));
        assert_eq!(
            (mounted(cluster), copies(cluster)),
            ([id.clone()].into(), 2)
        );
        let used = cluster
            .request(Request::DestroyVolume(id.clone()))
            .unwrap_err();
        assert!(used.to_string().contains("'shop/php' uses"), "{used}");
        assert!(refusal(cluster, Change::DestroyVolumes(name("shop"))).contains("'shop/php' uses"));

        // Without consumers, only the volumes are left.
        cluster.deploy(consumer("php", 1, &[]));
        cluster.deploy(Change::Remove(name("shop/php")));
        cluster.pass(2000);
        assert_eq!(
            (
                cluster.volumes().len(),
                cluster.scheduler.state().left_volumes().count()
            ),
            (2, 2)
        );
        assert_eq!(cluster.free[&host].unreserved().cpus().to_f64(), 2.0);

        cluster
            .change(vec![put(
                "shop/php",
                with(job("work", Job::default()), &["html"]),
            )])
            .unwrap();
        trigger(cluster, "shop/php");
        trigger(cluster, "shop/php");
        assert_eq!(
            results(cluster, "shop/php"),
            [RunResult::Succeeded, RunResult::Succeeded]
        );
        assert!(shared_in(cluster.launched.last().unwrap()).eq([id.clone()]));

        cluster.request(Request::DestroyVolume(id)).unwrap();
        cluster
            .request(Request::DestroyVolume(id_of(cluster, "logs")))
            .unwrap();
        cluster
            .change(vec![Change::Remove(name("shop/php"))])
            .unwrap();
        cluster.pass(10);
        assert!(cluster.is_pristine() && cluster.scheduler.state().workloads.is_empty());
    });
}

#[test]
fn a_removal_of_the_group_destroys_a_volume_after_its_last_task() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(consumer("web", 2, &["html"]));
        cluster.cut_off("a0");
        let all = [
            Change::Remove(name("shop/web")),
            Change::DestroyVolumes(name("shop")),
        ];
        cluster.change(all.into()).unwrap();
        cluster.pass(700);
        cluster.heal();
        cluster.pass(70);
        assert!(cluster.is_pristine() && cluster.scheduler.state().workloads.is_empty());
    });
}

#[test]
fn connected_volumes_are_created_on_an_agent_that_suits_all_their_consumers() {
    with_and_without_failovers(4, |cluster| {
        let mut last = with(
            service("z", 1, |it| {
                it.dependencies = vec![name("shop/x"), name("shop/y")]
            }),
            &["a", "b"],
        );
        last.task.resources.cpus = 1.5;
        last.task.constraints.push(Constraint {
            field: "hostname".to_owned(),
            operator: Operator::Like("a[23]".to_owned()),
        });
        cluster.deploy(on(
            "a2",
            with_cpus(1.0, put("filler", service("filler", 1, |_| {}))),
        ));
        cluster.pass(60);
        let apart = on("a0", consumer("other", 1, &["c"]));
        deploy_all(
            cluster,
            vec![
                consumer("x", 1, &["a"]),
                consumer("y", 1, &["b"]),
                put("shop/z", last),
                apart,
            ],
        );
        assert_eq!(cluster.agents(), ["a0", "a2", "a3", "a3", "a3"]);
    });
}

#[test]
fn a_version_that_would_join_volumes_on_two_agents_is_refused_or_waits() {
    with_and_without_failovers(2, |cluster| {
        deploy_all(cluster, vec![on("a0", consumer("x", 1, &["a", "b"]))]);
        cluster.deploy(on("a0", consumer("x", 1, &["a"])));
        cluster
            .request(Request::DestroyVolume(id_of(cluster, "b")))
            .unwrap();
        cluster.deploy(on("a1", consumer("y", 1, &["b"])));
        let (running, reason) = (
            cluster.running.clone(),
            refusal(cluster, consumer("z", 1, &["a", "b"])),
        );
        assert!(
            reason.contains("`mesos volumes move shop/b a0`"),
            "{reason}"
        );

        assert!(refusal(cluster, Change::Rollback(name("shop/x"), None)).contains("volumes move"));
        assert_eq!(cluster.running, running);

        // A service's constraints don't move a volume.
        cluster.deploy(consumer("plain", 1, &[]));
        let running = cluster.running.clone();
        cluster.start(on("a0", consumer("plain", 1, &["b"])));
        cluster.pass(60);
        let reason = cluster
            .workload("shop/plain")
            .waiting
            .clone()
            .unwrap()
            .never_fits
            .unwrap();
        assert!(
            reason.contains("on a1") && reason.contains("volumes move"),
            "{reason}"
        );
        assert_eq!(cluster.running, running);
    });
}

#[test]
fn a_service_gains_changes_and_loses_volumes_and_follows_them() {
    with_and_without_failovers(2, |cluster| {
        deploy_all(
            cluster,
            vec![
                on("a0", consumer("x", 1, &["a"])),
                on("a1", consumer("y", 1, &["b"])),
            ],
        );
        cluster.deploy(consumer("web", 2, &[]));
        let rollout = cluster.start(consumer("web", 2, &["a"]));
        let outcome = cluster.finish(&rollout, |it| assert!(it.count("web") >= 2));
        assert_eq!(
            (outcome, cluster.agents()),
            (Outcome::Succeeded, vec!["a0", "a0", "a0", "a1"])
        );
        cluster.deploy(consumer("web", 2, &["b"]));
        assert_eq!(cluster.agents(), ["a0", "a1", "a1", "a1"]);
        cluster.deploy(consumer("web", 2, &[]));
        cluster.pass(10);
        assert_eq!((cluster.volumes().len(), cluster.count("web")), (4, 2));

        // An instance's own volume decides where a new one of the group is created.
        cluster.deploy(on("a1", put("shop/db", database("db", 1))));
        deploy_all(
            cluster,
            vec![
                put("shop/db", with(database("db", 1), &["dumps"])),
                consumer("backup", 1, &["dumps"]),
            ],
        );
        assert_eq!(copy(cluster, "dumps").agent.host, "a1");
        let joined = put("shop/db", with(database("db", 1), &["a"]));
        assert!(refusal(cluster, joined).contains("volumes move"));
        assert!(refusal(cluster, consumer("db", 1, &["dumps"])).contains("can't be removed"));
    });
}

#[test]
fn a_successor_waits_for_proof_of_the_end_also_under_another_name() {
    with_and_without_failovers(2, |cluster| {
        let alone = |it: &Cluster| assert!(it.running.len() <= 1, "{:?}", it.running.keys());
        cluster.deploy(consumer("db", 1, &["data"]));
        let rollout = cluster.start(Change::Restart(name("shop/db")));
        assert_eq!(cluster.finish(&rollout, alone), Outcome::Succeeded);
        let (id, host) = (
            id_of(cluster, "data"),
            copy(cluster, "data").agent.host.clone(),
        );
        cluster.cut_off(&host);
        cluster.pass(2000);
        assert_eq!(cluster.launched.len(), 2);

        let renamed = cluster.change(vec![
            Change::Remove(name("shop/db")),
            consumer("pg", 1, &["data"]),
        ]);
        cluster.pass(100);
        // Seed 201 of the simulator: the reason is the one that a user can do something about.
        assert_eq!(
            cluster.workload("shop/pg").obstacle,
            Some(Obstacle::AgentAway(host))
        );
        cluster.heal();
        assert_eq!(
            cluster.finish(&renamed.unwrap().deployment.unwrap().id, alone),
            Outcome::Succeeded
        );
        assert_eq!((cluster.count("pg"), mounted(cluster)), (1, [id].into()));
    });
}

#[test]
fn a_consumer_starts_if_its_agent_returns_with_a_new_id_and_without_its_placeholder() {
    let cluster = &mut Cluster::new(1);
    cluster.descriptions = Some(Default::default());
    deploy_all(cluster, vec![consumer("web", 1, &["html"])]);
    let data = id_of(cluster, "html");
    cluster.cut_off("a0");
    cluster.end(&task_of(cluster, "web"), TaskState::TaskGone);
    let total = cluster.take_out("a0");
    let kept = total.filter(|it| it.persistence_id().is_none_or(|id| id == data.as_str()));
    cluster.free.insert("a0-again".to_owned(), kept);
    cluster.pass(60);
    assert_eq!((cluster.count("web"), id_of(cluster, "html")), (1, data));
}

#[test]
fn each_consumer_keeps_its_place_and_follows_the_volume_to_a_new_agent_id() {
    with_and_without_failovers(1, |cluster| {
        deploy_all(
            cluster,
            vec![
                with_cpus(0.5, consumer("web", 2, &["html"])),
                with_cpus(0.5, consumer("php", 1, &["html"])),
            ],
        );
        let before = cluster.volumes();
        cluster.start(with_cpus(0.5, put("filler", service("filler", 4, |_| {}))));
        cluster.end(&task_of(cluster, "web"), TaskState::TaskFailed);
        cluster.pass(10);
        cluster.deploy(Change::Restart(name("shop/php")));
        assert_eq!(
            ["web", "php", "filler"].map(|it| cluster.count(it)),
            [2, 1, 1]
        );

        cluster.cut_off("a0");
        cluster.pass(5);
        let total = cluster.take_out("a0");
        cluster.free.insert("new".to_owned(), total);
        cluster.pass(30);
        assert_eq!(
            ["web", "php", "filler"].map(|it| cluster.count(it)),
            [2, 1, 1]
        );
        assert_eq!(cluster.volumes(), before);

        // Scaling down frees the place, since the instance has no data of its own.
        cluster.deploy(Change::Scale(name("shop/web"), 1));
        cluster.pass(10);
        assert_eq!(cluster.count("filler"), 2);
    });
}

#[test]
fn all_consumers_give_up_a_lost_agent_together_and_its_copy_stays() {
    for is_gone in [false, true] {
        with_and_without_failovers(2, |cluster| {
            let dump = put("shop/dump", with(job("work", Job::default()), &["b"]));
            deploy_all(
                cluster,
                vec![
                    consumer("x", 1, &["a"]),
                    consumer("y", 1, &["a", "b"]),
                    dump,
                ],
            );
            trigger(cluster, "shop/dump");
            let (old, host) = (mounted(cluster), copy(cluster, "a").agent.host.clone());
            let total = is_gone.then(|| cluster.take_out(&host));
            if is_gone {
                cluster.answer_for_all();
            } else {
                cluster.cut_off(&host);
            }
            let launched = cluster.launched.len();
            cluster.pass(30);
            assert_eq!(cluster.launched.len(), launched);
            cluster.request(Request::Abandon(name("shop/x"))).unwrap();
            cluster.pass(30);
            trigger(cluster, "shop/dump");
            assert_eq!(results(cluster, "shop/dump").len(), 2);

            cluster.free.extend(total.map(|it| ("new".to_owned(), it)));
            cluster.heal();
            cluster.pass(700);
            cluster.deploy(Change::Restart(name("shop/y")));
            assert_eq!(
                (
                    cluster.running.len(),
                    mounted(cluster).len(),
                    copies(cluster)
                ),
                (2, 2, 4)
            );
            assert!(mounted(cluster).is_disjoint(&old));
        });
    }
}

#[test]
fn a_job_waits_for_the_tasks_on_an_abandoned_copy_while_their_agent_may_return() {
    let cluster = &mut Cluster::new(2);
    let dump = put("shop/dump", with(job("slow", Job::default()), &["a"]));
    deploy_all(cluster, vec![consumer("x", 1, &["a"]), dump]);
    cluster.away.insert(copy(cluster, "a").agent.host.clone());
    trigger(cluster, "shop/dump");
    let abandon = Request::Abandon(name("shop/dump"));
    cluster.request(abandon).unwrap();
    cluster.pass(30);
    assert_eq!(mounted(cluster).len(), 1, "consumers run on two copies");
}

#[test]
fn an_abandoned_volume_that_returns_does_not_split_its_consumers() {
    with_and_without_failovers(2, |cluster| {
        let dump = put("shop/dump", with(job("work", Job::default()), &["a", "b"]));
        deploy_all(cluster, vec![consumer("x", 1, &["a"]), dump]);
        trigger(cluster, "shop/dump");
        cluster.cut_off(&copy(cluster, "a").agent.host.clone());
        cluster.pass(10);
        cluster.request(Request::Abandon(name("shop/x"))).unwrap();
        cluster.pass(30);
        cluster.heal();
        cluster.pass(700);
        trigger(cluster, "shop/dump");
        assert_eq!(results(cluster, "shop/dump").len(), 2);
        assert_eq!(copy(cluster, "a").agent.id, copy(cluster, "b").agent.id);
    });
}

/// Seed 135 of the simulator.
#[test]
fn a_copy_that_returns_never_displaces_the_one_in_use() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(consumer("x", 1, &["a"]));
        for all in 2..5 {
            cluster.cut_off(&copy(cluster, "a").agent.host.clone());
            cluster.pass(10);
            cluster.request(Request::Abandon(name("shop/x"))).unwrap();
            cluster.pass(30);
            let used = id_of(cluster, "a");
            cluster.heal();
            cluster.pass(700);
            assert_eq!(id_of(cluster, "a"), used);
            assert_eq!((mounted(cluster), copies(cluster)), ([used].into(), all));
        }
    });
}

#[test]
fn neither_a_removal_nor_a_wipe_gives_up_an_unreachable_task() {
    with_and_without_failovers(2, |cluster| {
        let migrate = put("shop/migrate", with(job("slow", Job::default()), &["a"]));
        deploy_all(cluster, vec![consumer("db", 1, &["a"]), migrate]);
        trigger(cluster, "shop/migrate");
        let (ids, then, force) = (vec![task_of(cluster, "db")], AfterKill::Wipe, false);
        cluster.cut_off(&copy(cluster, "a").agent.host.clone());
        cluster.pass(10);
        let wipe = cluster.request(Request::Kill { ids, then, force });
        assert!(matches!(wipe, Err(Refusal::Conflict(_))));
        cluster
            .change(vec![Change::Remove(name("shop/migrate"))])
            .unwrap();
        cluster.pass(100);
        let removed = &cluster.scheduler.state().workloads[&name("shop/migrate")];
        assert_eq!(removed.tasks().count(), 1);
        cluster.heal();
        cluster.pass(100);
        assert_eq!((cluster.count("db"), cluster.count("slow")), (1, 0));
    });
}

#[test]
fn a_volume_on_which_no_task_has_started_binds_nobody_to_its_agent() {
    with_and_without_failovers(2, |cluster| {
        cluster.loses_calls = true;
        let rollout = cluster.start(consumer("db", 1, &["data"]));
        cluster.pass(3);
        cluster.loses_calls = false;
        assert_eq!(cluster.finish(&rollout, |_| {}), Outcome::Succeeded);
        assert_eq!(copies(cluster), 1);
    });
    for broken in ["a0", "a1"] {
        let cluster = &mut Cluster::new(2);
        cluster.broken.insert(broken.to_owned());
        cluster.deploy(consumer("db", 1, &["data"]));
        cluster.pass(10);
        assert_eq!(
            (cluster.volumes().len(), cluster.tasks_on(broken).len()),
            (2, 0)
        );
    }
}

#[test]
fn the_consumers_of_a_known_volume_wait_for_no_absent_agent_after_a_restore() {
    let cluster = &mut Cluster::with_addresses(2);
    let dump = put("shop/dump", with(job("work", Job::default()), &["a"]));
    deploy_all(cluster, vec![consumer("x", 1, &["a"]), dump]);
    let export = cluster.records.clone();
    let is_first = copy(cluster, "a").agent.host == "a0";
    cluster.cut_off(if is_first { "a1" } else { "a0" });
    restore(cluster, export);
    cluster.pass(60);
    trigger(cluster, "shop/dump");
    cluster.pass(30);
    assert_eq!(results(cluster, "shop/dump"), [RunResult::Succeeded]);

    let data = mounted(cluster);
    cluster.deploy(Change::Stop(name("shop/x")));
    cluster.pass(10);
    cluster.deploy(Change::Start(name("shop/x")));
    assert_eq!((cluster.count("x"), mounted(cluster)), (1, data));
}

#[test]
fn the_tasks_of_a_returning_agent_are_adopted_in_place_of_those_on_a_new_copy() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(consumer("web", 0, &["html"]));
    let export = cluster.records.clone();
    cluster.deploy(Change::Scale(name("shop/web"), 2));
    let original = copy(cluster, "html");
    let tasks: Vec<_> = cluster.running.keys().cloned().collect();
    cluster.cut_off(&original.agent.host);
    restore(cluster, export);
    cluster.start(Change::Scale(name("shop/web"), 2));
    cluster.pass(30);
    cluster.request(Request::Abandon(name("shop/web"))).unwrap();
    cluster.pass(30);
    assert_ne!(id_of(cluster, "html"), original.id);
    cluster.heal();
    cluster.pass(700);
    assert_ne!(
        id_of(cluster, "html"),
        original.id,
        "only a user chooses between the copies"
    );

    adopt_tasks(cluster, "shop/web").unwrap();
    cluster.pass(100);
    assert_eq!(id_of(cluster, "html"), original.id);
    assert!(cluster.running.keys().eq(&tasks));
}

#[test]
fn a_restored_state_creates_no_second_volume_beside_an_unknown_one() {
    for runs in [true, false] {
        let cluster = &mut Cluster::new(2);
        deploy_all(
            cluster,
            vec![consumer("web", 0, &["html"]), consumer("php", 0, &["html"])],
        );
        let export = cluster.records.clone();
        cluster.deploy(Change::Scale(name("shop/web"), 1));
        let id = id_of(cluster, "html");
        if !runs {
            cluster.end(&task_of(cluster, "web"), TaskState::TaskFailed);
        }
        restore(cluster, export);
        let scale = |it| Change::Scale(name(it), 1);
        let rollout = cluster
            .change(vec![scale("shop/web"), scale("shop/php")])
            .unwrap();
        cluster.pass(100);
        assert_eq!(
            cluster.workload("shop/php").obstacle,
            Some(Obstacle::UnknownVolume(id.clone()))
        );
        assert_eq!(cluster.launched.len(), 1);

        let adopted = if runs {
            adopt_tasks(cluster, "shop/web")
        } else {
            cluster.request(Request::Adopt(
                name("shop/php"),
                Adoption::Volumes(vec![id.clone()]),
            ))
        };
        adopted.unwrap();
        assert_eq!(
            cluster.finish(&rollout.deployment.unwrap().id, |_| {}),
            Outcome::Succeeded
        );
        assert_eq!(
            (mounted(cluster), cluster.volumes().len()),
            ([id].into(), 3)
        );
    }
}

#[test]
fn a_size_is_reserved_once_and_cannot_change() {
    let sized = |service: &str, megabytes| {
        let mut change = consumer(service, 2, &["html"]);
        if let Change::Put { spec, .. } = &mut change {
            let name = "html".to_owned();
            spec.task.volumes[0].source = VolumeSource::Group { name, megabytes };
        }
        change
    };
    let cluster = &mut Cluster::new(1);
    let differing = cluster.change(vec![sized("a", Some(80)), sized("b", Some(70))]);
    assert!(differing.unwrap_err().to_string().contains("another size"));
    deploy_all(cluster, vec![sized("a", None), sized("b", Some(80))]);
    assert_eq!(cluster.free["a0"].unreserved().disk().to_f64(), 16.0);
    assert!(refusal(cluster, sized("b", Some(90))).contains("has 80 MB"));
    cluster.deploy(sized("b", None));

    let alone = put("alone", with(service("a", 1, |_| {}), &["html"]));
    assert!(refusal(cluster, alone).contains("belongs to a group"));
}

#[test]
fn only_volumes_without_a_size_have_the_label_that_lifts_the_quota() {
    let cluster = &mut Cluster::new(1);
    let mut own = with(database("db", 1), &["shared"]);
    own.task.volumes.push(Volume {
        path: "free".to_owned(),
        read_only: false,
        source: VolumeSource::Persistent { megabytes: 1 },
    });
    own.task
        .disks
        .insert("free".to_owned(), DiskChoice::without_size());
    cluster.deploy(put("shop/db", own));
    let resources = Resources::from_proto(&cluster.launched[0].resources).unwrap();
    let marked = resources.iter().filter(|it| it.is_unsized_volume());
    let paths: BTreeSet<_> = marked
        .map(|it| it.disk().unwrap().volume.clone().unwrap().container_path)
        .collect();
    assert!(paths.iter().eq(["free", "shared-folder"]), "{paths:?}");
    deploy_all(
        cluster,
        vec![
            Change::Remove(name("shop/db")),
            Change::DestroyVolumes(name("shop")),
        ],
    );
    cluster.pass(10);
    assert!(cluster.is_pristine());
}
