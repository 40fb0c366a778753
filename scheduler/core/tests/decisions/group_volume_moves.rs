//! Moves of a group's volumes, with all their consumers.

use scheduler_core::request::{Adoption, Answer, Change, MoveStep, Request};
use scheduler_core::spec::Job;
use scheduler_core::state::Obstacle;
use scheduler_core::{MoveId, VolumeId};

use crate::cluster::{Cluster, job, name, put};
use crate::group_volumes::{consumer, copies, deploy_all, id_of, mounted, on, trigger, with};
use crate::jobs::results;
use crate::restored::adopt_tasks;
use crate::rollouts::with_and_without_failovers;
use crate::seeds::restore;
use crate::volumes::{database, volume_with};

/// Deploys connected consumers of the volumes `a` and `b` on `a0`, and one of `c` that has nothing to do with them.
fn deploy_shop(cluster: &mut Cluster) {
    deploy_all(
        cluster,
        vec![
            on("a0", consumer("x", 2, &["a"])),
            on("a0", consumer("other", 1, &["c"])),
        ],
    );
    let dump = put("shop/dump", with(job("work", Job::default()), &["b"]));
    let db = put("shop/db", with(database("db", 1), &["a", "b"]));
    deploy_all(cluster, vec![consumer("x", 2, &["a"]), db, dump]);
    trigger(cluster, "shop/dump");
}

struct Mover(VolumeId, MoveId);

impl Mover {
    /// Begins to move the volume `a` to `a1`, and lets offers come.
    fn begin(cluster: &mut Cluster) -> Self {
        let volume = id_of(cluster, "a");
        cluster
            .request(Request::MoveVolumes(
                volume.clone(),
                MoveStep::Begin("a1".into()),
            ))
            .unwrap();
        cluster.pass(3);
        let id = volume_with(cluster, &volume).moving.unwrap().id;
        Self(volume, id)
    }

    fn step(&self, cluster: &mut Cluster, step: fn(MoveId) -> MoveStep) -> Answer {
        let answer = cluster.request(Request::MoveVolumes(self.0.clone(), step(self.1.clone())));
        cluster.pass(5);
        answer
    }
}

#[test]
fn all_connected_volumes_and_consumers_move_together() {
    with_and_without_failovers(2, |cluster| {
        deploy_shop(cluster);
        let (before, mover) = (mounted(cluster), Mover::begin(cluster));
        assert_eq!((cluster.running.len(), copies(cluster)), (4, 5));
        mover.step(cluster, MoveStep::Stop).unwrap();
        // Neither a run nor a new consumer gets a volume that is being copied.
        trigger(cluster, "shop/dump");
        cluster.start(consumer("late", 1, &["b"]));
        cluster.pass(5);
        assert_eq!(cluster.agents(), ["a0"]);
        assert_eq!(
            cluster.workload("shop/late").obstacle,
            Some(Obstacle::VolumesMoving("a1".to_owned()))
        );

        mover.step(cluster, MoveStep::Finish).unwrap();
        cluster.pass(10);
        assert_eq!(cluster.agents(), ["a0", "a1", "a1", "a1", "a1"]);
        assert_eq!(results(cluster, "shop/dump").len(), 2);
        assert!(
            mounted(cluster)
                .intersection(&before)
                .eq([&id_of(cluster, "c")])
        );
        assert_eq!(
            (
                copies(cluster),
                cluster.free["a0"].unreserved().cpus().to_f64()
            ),
            (5, 1.9)
        );
        cluster
            .request(Request::DestroyVolume(mover.0.clone()))
            .unwrap();
        cluster.pass(10);
        assert_eq!((copies(cluster), cluster.running.len()), (4, 5));
    });
}

#[test]
fn a_move_that_is_cancelled_interrupted_or_incomplete_leaves_all_where_they_were() {
    with_and_without_failovers(2, |cluster| {
        deploy_shop(cluster);
        let (before, volumes) = (mounted(cluster), cluster.volumes().len());
        let silent = Mover::begin(cluster);
        silent.step(cluster, MoveStep::Stop).unwrap();
        cluster.pass(2000);
        assert!(silent.step(cluster, MoveStep::Finish).is_err());
        assert_eq!(
            (cluster.agents(), mounted(cluster)),
            (vec!["a0"; 4], before.clone())
        );

        let mover = Mover::begin(cluster);
        cluster.deploy(Change::Scale(name("shop/x"), 3));
        let reason = mover.step(cluster, MoveStep::Stop).unwrap_err().to_string();
        assert!(reason.contains("shop/x has joined"), "{reason}");
        mover
            .step(cluster, |id| MoveStep::Cancel(Some(id)))
            .unwrap();
        assert_eq!(
            (cluster.agents(), mounted(cluster)),
            (vec!["a0"; 5], before)
        );
        assert_eq!(cluster.volumes().len(), volumes + 1);
    });
}

#[test]
fn one_consumer_that_cannot_run_on_the_destination_stops_the_move() {
    with_and_without_failovers(2, |cluster| {
        deploy_all(
            cluster,
            vec![consumer("x", 1, &["a"]), on("a0", consumer("y", 1, &["a"]))],
        );
        let (running, mover) = (cluster.running.clone(), Mover::begin(cluster));
        let reason = mover.step(cluster, MoveStep::Stop).unwrap_err().to_string();
        assert!(reason.contains("constraints"), "{reason}");
        cluster.pass(2000);
        assert_eq!((&cluster.running, cluster.volumes().len()), (&running, 3));
    });
}

#[test]
fn a_state_from_before_a_move_starts_nothing_on_the_old_copy() {
    let cluster = &mut Cluster::new(2);
    deploy_all(cluster, vec![on("a0", consumer("x", 1, &["a"]))]);
    cluster.deploy(Change::Remove(name("shop/x")));
    let (export, mover) = (cluster.records.clone(), Mover::begin(cluster));
    mover.step(cluster, MoveStep::Stop).unwrap();
    mover.step(cluster, MoveStep::Finish).unwrap();
    let new = id_of(cluster, "a");
    restore(cluster, export);
    cluster.start(consumer("x", 1, &["a"]));
    cluster.pass(60);
    assert_eq!(
        cluster.workload("shop/x").obstacle,
        Some(Obstacle::UnknownVolume(new.clone()))
    );
    cluster
        .request(Request::Adopt(
            name("shop/x"),
            Adoption::Volumes(vec![new.clone()]),
        ))
        .unwrap();
    cluster.pass(10);
    assert_eq!((mounted(cluster), copies(cluster)), ([new].into(), 2));
}

#[test]
fn an_unknown_old_copy_does_not_hold_up_a_service_whose_tasks_were_adopted() {
    let cluster = &mut Cluster::new(2);
    deploy_all(cluster, vec![consumer("x", 0, &["a"])]);
    let export = cluster.records.clone();
    deploy_all(cluster, vec![on("a0", consumer("first", 1, &["a"]))]);
    cluster.deploy(Change::Remove(name("shop/first")));
    cluster.deploy(Change::Scale(name("shop/x"), 1));
    let mover = Mover::begin(cluster);
    mover.step(cluster, MoveStep::Stop).unwrap();
    mover.step(cluster, MoveStep::Finish).unwrap();
    let new = id_of(cluster, "a");
    restore(cluster, export);
    cluster.start(Change::Scale(name("shop/x"), 1));
    cluster.pass(60);
    adopt_tasks(cluster, "shop/x").unwrap();
    cluster.pass(30);
    cluster.deploy(Change::Restart(name("shop/x")));
    assert_eq!((mounted(cluster), copies(cluster)), ([new].into(), 2));
}

#[test]
fn a_move_does_not_finish_after_its_destination_has_lost_a_consumers_reservation() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(on("a0", consumer("x", 1, &["a"])));
    cluster.deploy(consumer("x", 1, &["a"]));
    let mover = Mover::begin(cluster);
    // The destination restarts before it has stored the reservation, and other work takes its CPUs.
    let left = cluster.free["a1"].filter(|resource| resource.name() != "cpus");
    cluster.free.insert("a1".to_owned(), left);
    let _ = mover.step(cluster, MoveStep::Stop);
    let _ = mover.step(cluster, MoveStep::Finish);
    cluster.pass(120);
    assert_eq!(cluster.count("x"), 1, "the consumer has no room");
}
