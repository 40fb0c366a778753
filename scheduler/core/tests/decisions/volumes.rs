//! Persistent volumes, and the instances that are bound to them.

use messages::v1::{TaskInfo, TaskState};
use model::resources::Scalar;
use scheduler_core::VolumeId;
use scheduler_core::request::{Change, Refusal, Request};
use scheduler_core::spec::{Spec, Volume, VolumeSource};
use scheduler_core::state::{self, Obstacle, Outcome};

use crate::cluster::{Cluster, name, put, service};
use crate::rollouts::with_and_without_failovers;

pub(crate) fn volume_id(task: &TaskInfo) -> String {
    let disk = task.resources.iter().find_map(|it| it.disk.clone());
    disk.unwrap().persistence.unwrap().id
}

/// Returns the volume that has a copy with this ID.
pub(crate) fn volume_with(cluster: &Cluster, copy: &VolumeId) -> state::Volume {
    state::Volume::clone(cluster.scheduler.state().find_copy(copy).unwrap().0)
}

pub(crate) fn database(command: &str, count: u32) -> Spec {
    let mut spec = service(command, count, |_| {});
    let source = VolumeSource::Persistent { megabytes: 60 };
    spec.task.volumes.push(Volume {
        path: "data".to_owned(),
        read_only: false,
        source,
    });
    spec
}

fn sized(cpus: f64, megabytes: u64) -> Spec {
    let mut spec = database("db", 1);
    spec.task.resources.cpus = cpus;
    spec.task.volumes[0].source = VolumeSource::Persistent { megabytes };
    spec
}

fn used_volumes(cluster: &Cluster) -> Vec<String> {
    cluster.running.values().map(volume_id).collect()
}

#[test]
fn volumes_outlive_tasks_versions_and_scaling_until_the_service_is_removed() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("db", database("one", 1)));
        let first = cluster.launched[0].clone();
        cluster.deploy(Change::Scale(name("db"), 2));
        cluster.deploy(Change::Scale(name("db"), 1));
        cluster.end(&first.task_id.value, TaskState::TaskFailed);
        cluster.pass(10);
        cluster.deploy(put("db", database("two", 1)));
        assert_eq!(
            cluster.running.values().map(volume_id).collect::<Vec<_>>(),
            [volume_id(&first)]
        );
        cluster.deploy(Change::Scale(name("db"), 2));
        assert_eq!(
            volume_id(cluster.launched.last().unwrap()),
            volume_id(&cluster.launched[1])
        );

        let without = cluster.change(vec![put("db", service("two", 2, |_| {}))]);
        assert!(matches!(without, Err(Refusal::Invalid { .. })));
        cluster.deploy(Change::Remove(name("db")));
        cluster.pass(3);
        assert!(cluster.is_pristine() && !cluster.wants_offers);
    });
}

#[test]
fn a_first_launch_that_the_master_has_forgotten_keeps_its_volume() {
    with_and_without_failovers(2, |cluster| {
        cluster.is_silent = true;
        let id = cluster.start(put("db", database("one", 1)));
        cluster.pass(2);
        let first = cluster.launched[0].clone();
        // It still runs.
        cluster.report(&first.task_id.value, TaskState::TaskUnknown);
        cluster.pass(30);
        assert_eq!(cluster.launched.len(), 1);
        cluster.is_silent = false;
        cluster.report(&first.task_id.value, TaskState::TaskRunning);
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!(used_volumes(cluster), [volume_id(&first)]);
    });
}

#[test]
fn a_first_launch_that_never_arrived_gets_a_new_volume() {
    with_and_without_failovers(1, |cluster| {
        cluster.loses_calls = true;
        let id = cluster.start(put("db", database("one", 1)));
        cluster.pass(2);
        cluster.loses_calls = false;
        assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
        assert_eq!(cluster.workload("db").instances.len(), 1);
    });
}

#[test]
fn a_first_launch_that_was_killed_before_its_start_gets_a_new_volume() {
    use messages::v1::task_status::Reason;
    let mut cluster = Cluster::new(1);
    cluster.loses_calls = true;
    let id = cluster.start(put("db", database("one", 1)));
    cluster.pass(2);
    cluster.loses_calls = false;
    let task = cluster
        .workload("db")
        .tasks()
        .next()
        .unwrap()
        .task_id
        .clone();
    cluster.send(task.as_str(), TaskState::TaskKilled, |it| {
        it.set_reason(Reason::TaskKilledDuringLaunch)
    });
    cluster.step();
    assert!(
        cluster
            .workload("db")
            .instances
            .values()
            .all(|it| it.task_id != task || it.goal == scheduler_core::state::Goal::Wipe)
    );
    assert_eq!(cluster.finish(&id, |_| {}), Outcome::Succeeded);
}

#[test]
fn undoing_a_first_deployment_keeps_the_data() {
    let mut cluster = Cluster::new(1);
    // Only one of the two volumes fits, so the deployment does not end.
    let id = cluster.start(put("db", database("one", 2)));
    cluster.pass(5);
    let undo = Request::CancelDeployment { id, revert: true };
    cluster.request(undo).unwrap();
    cluster.pass(10);
    assert!(cluster.running.is_empty());
    cluster.deploy(put("db", database("one", 1)));
    assert_eq!(
        volume_id(&cluster.launched[1]),
        volume_id(&cluster.launched[0])
    );
}

#[test]
fn a_retired_service_leaves_its_volumes_until_they_are_destroyed() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("db", database("one", 1)));
        let volumes = cluster.volumes();
        let destroy = Request::DestroyVolume(volumes[0].as_str().into());
        assert!(cluster.request(destroy.clone()).is_err(), "it is in use");
        cluster.deploy(Change::Retire(name("db")));
        cluster.pass(10);
        assert!(cluster.running.is_empty());
        let mut mistyped = database("two", 1);
        mistyped.task.volumes[0].path = "dat".to_owned();
        assert!(cluster.change(vec![put("db", mistyped)]).is_err());
        cluster.deploy(put("db", database("two", 1)));
        assert_eq!(used_volumes(cluster), volumes);

        cluster.deploy(Change::Retire(name("db")));
        cluster.request(destroy).unwrap();
        cluster.pass(10);
        assert!(cluster.is_pristine() && cluster.scheduler.state().workloads.is_empty());
    });
}

#[test]
fn a_lost_destroy_is_repeated_and_a_destroyed_volume_is_forgotten() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("db", database("one", 1)));
        cluster.deploy(Change::Scale(name("db"), 0));
        // The master shows the result, but the agent has never heard of the operation.
        let before = cluster.free.clone();
        cluster.deploy(Change::Remove(name("db")));
        cluster.pass(60);
        assert!(cluster.is_pristine());
        cluster.free = before;
        cluster.pass(10);
        assert!(cluster.is_pristine());
        cluster.pass(15 * 60);
        assert!(cluster.scheduler.state().discarded_volumes.is_empty());
    });
}

#[test]
fn a_database_keeps_its_cpus_and_returns_those_that_it_no_longer_needs() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("db", sized(1.0, 60)));
        let mut web = service("web", 2, |_| {});
        web.task.resources.cpus = 0.75;
        cluster.start(put("web", web));
        cluster.pass(5);
        let db = cluster.launched[0].task_id.value.clone();
        cluster.end(&db, TaskState::TaskFailed);
        cluster.pass(10);
        assert_eq!((cluster.count("db"), cluster.count("web")), (1, 1));

        cluster.deploy(put("db", sized(0.5, 60)));
        cluster.pass(10);
        assert_eq!((cluster.count("db"), cluster.count("web")), (1, 2));

        let id = cluster.start(put("db", sized(1.0, 60)));
        let outcome = cluster.finish(&id, |it| assert_eq!(it.count("db"), 1));
        assert!(
            matches!(outcome, Outcome::Failed { .. }),
            "the agent is full"
        );
    });
}

#[test]
fn a_volume_grows_and_never_shrinks() {
    with_and_without_failovers(1, |cluster| {
        let size = |cluster: &Cluster| Scalar::whole(100).saturating_sub(cluster.free["a0"].disk());
        cluster.deploy(put("db", sized(0.1, 30)));
        let volumes = cluster.volumes();
        cluster.deploy(put("db", sized(0.1, 80)));
        assert_eq!(
            (size(cluster), used_volumes(cluster)),
            (Scalar::whole(80), volumes)
        );
        let refusal = cluster.change(vec![put("db", sized(0.1, 50))]).unwrap_err();
        assert!(refusal.to_string().contains("has 80 MB, and can't shrink"));
        cluster.deploy(Change::Revert(name("db"), None));
        assert_eq!(size(cluster), Scalar::whole(80));
    });
}

#[test]
fn an_instance_follows_its_volume_to_a_new_agent_id() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("db", database("one", 1)));
        let volumes = cluster.volumes();
        cluster.cut_off("a0");
        cluster.pass(700);
        let obstacle = Obstacle::AgentAway("a0".to_owned());
        assert_eq!(cluster.workload("db").obstacle, Some(obstacle));
        let resources = cluster.take_out("a0");
        cluster.free.insert("again".to_owned(), resources);
        cluster.pass(10);
        assert_eq!(
            (cluster.agents(), used_volumes(cluster)),
            (vec!["again"], volumes)
        );
    });
}

#[test]
fn an_instance_stays_with_its_volume_when_a_copy_of_the_disk_joins() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("db", database("one", 1)));
        cluster.deploy(Change::Scale(name("db"), 0));
        let copy = cluster.free["a0"].clone();
        cluster.free.insert("copy".to_owned(), copy);
        cluster.deploy(Change::Scale(name("db"), 1));
        assert_eq!(cluster.agents(), ["a0"]);
    });
}

#[test]
fn a_volume_that_a_reinstalled_machine_lacks_is_reported_and_waited_for() {
    let (former, new) = ("m-10.0.0.4-S0", "m-10.0.0.4-S1");
    with_and_without_failovers(1, |cluster| {
        let empty = cluster.take_out("a0");
        cluster.free.insert(former.to_owned(), empty.clone());
        cluster.deploy(put("db", database("one", 1)));
        let volumes = cluster.volumes();
        cluster.cut_off(former);
        let task = cluster.tasks_on(former).remove(0);
        cluster.end(&task, TaskState::TaskGone);
        cluster.free.insert(new.to_owned(), empty);
        cluster.pass(700);
        let obstacle = Obstacle::VolumeMissing(former.to_owned());
        assert_eq!(cluster.workload("db").obstacle, Some(obstacle));
        assert_eq!(cluster.count("one"), 0);

        let disk = cluster.take_out(former);
        cluster.free.insert(new.to_owned(), disk);
        cluster.pass(10);
        assert_eq!(
            (cluster.agents(), used_volumes(cluster)),
            (vec![new], volumes)
        );
    });
}

#[test]
fn an_instance_waits_for_an_agent_that_is_gone_until_its_volume_is_abandoned() {
    for is_running in [true, false] {
        with_and_without_failovers(2, |cluster| {
            cluster.deploy(put("db", database("one", 1)));
            cluster.deploy(Change::Scale(name("db"), is_running.into()));
            let (first, resources) = (cluster.launched[0].clone(), cluster.take_out("a0"));
            cluster.answer_for_all();
            cluster.start(Change::Scale(name("db"), 1));
            cluster.pass(100);
            let obstacle = Obstacle::AgentAway("a0".to_owned());
            assert_eq!(cluster.workload("db").obstacle, Some(obstacle));
            assert_eq!(cluster.launched.len(), 1);

            cluster.request(Request::Abandon(name("db"))).unwrap();
            cluster.pass(15);
            assert_eq!(cluster.agents(), ["a1"]);
            let volume = volume_with(cluster, &volume_id(&first).as_str().into());
            let current = volume.current().unwrap();
            assert_eq!((current.agent.host.as_str(), current.generation), ("a1", 2));

            // The abandoned copy stays when it returns, and no further instance gets its older data.
            cluster.free.insert("again".to_owned(), resources);
            cluster.add_agent();
            cluster.deploy(Change::Restart(name("db")));
            cluster.deploy(Change::Scale(name("db"), 2));
            assert_eq!((cluster.running.len(), cluster.volumes().len()), (2, 3));
            assert!(!used_volumes(cluster).contains(&volume_id(&first)));
        });
    }
}

#[test]
fn an_abandoned_copy_serves_again_if_it_returns_before_its_successor_starts() {
    with_and_without_failovers(1, |cluster| {
        cluster.deploy(put("db", database("one", 1)));
        let volumes = cluster.volumes();
        cluster.cut_off("a0");
        cluster.pass(10);
        cluster.request(Request::Abandon(name("db"))).unwrap();
        cluster.pass(10);
        cluster.heal();
        cluster.pass(700);
        assert_eq!(
            (used_volumes(cluster), cluster.volumes()),
            (volumes.clone(), volumes)
        );
    });
}

#[test]
fn scaling_down_keeps_the_instance_that_serves_and_resumes_the_same_one() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("db", database("one", 1)));
        cluster.deploy(Change::Scale(name("db"), 2));
        cluster.cut_off("a0");
        cluster.deploy(Change::Scale(name("db"), 1));
        cluster.heal();
        cluster.pass(70);
        assert_eq!(cluster.agents(), ["a1"]);
        cluster.deploy(Change::Scale(name("db"), 0));
        cluster.deploy(Change::Scale(name("db"), 1));
        assert_eq!(cluster.agents(), ["a1"]);
    });
}

#[test]
fn a_new_database_is_not_bound_to_an_agent_that_cannot_start_it() {
    let mut cluster = Cluster::new(2);
    cluster.broken.insert("a0".to_owned());
    cluster.deploy(put("db", database("one", 1)));
    assert_eq!((cluster.agents(), cluster.volumes().len()), (vec!["a1"], 1));
}

#[test]
fn scaling_down_keeps_the_first_volume_although_its_instance_restarts() {
    let mut cluster = Cluster::new(2);
    cluster.deploy(put("db", database("one", 1)));
    cluster.deploy(Change::Scale(name("db"), 2));
    let first = cluster.launched[0].clone();
    cluster.end(&first.task_id.value, TaskState::TaskFailed);
    cluster.deploy(Change::Scale(name("db"), 1));
    let running = Vec::from_iter(cluster.running.values().map(volume_id));
    assert_eq!(running, [volume_id(&first)]);
}
