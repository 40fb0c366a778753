//! Moves of an instance's volumes to another agent.

use std::time::Duration;

use messages::v1::TaskState;
use model::claims::AgentSet;
use scheduler_core::request::{Answer, Change, MoveStep, Request};
use scheduler_core::spec::{Constraint, Job, Kind, Operator, Spec};
use scheduler_core::state::{Instance, MoveStage, Obstacle, Outcome, RunResult, VolumeMove};
use scheduler_core::{MoveId, VolumeId};

use crate::cluster::{Cluster, name, put, service};
use crate::jobs::results;
use crate::restored::adopt_tasks;
use crate::resuming::start;
use crate::rollouts::with_and_without_failovers;
use crate::seeds::restore;
use crate::volumes::{database, volume_id, volume_with};

/// A move, as its command knows it.
struct Mover {
    volume: VolumeId,
    id: MoveId,
}

impl Mover {
    /// Begins to move a workload's only instance to the other of two agents, and lets offers come.
    fn begin(cluster: &mut Cluster, workload: &str) -> Self {
        let before = instance(cluster, workload);
        let to = if before.agent.host == "a0" {
            "a1"
        } else {
            "a0"
        };
        let volume = before.volumes["data"].clone();
        let begin = Request::MoveVolumes(volume.clone(), MoveStep::Begin(to.into()));
        cluster.request(begin).unwrap();
        cluster.pass(3);
        let id = volume_with(cluster, &volume).moving.unwrap().id;
        Self { volume, id }
    }

    fn step(&self, cluster: &mut Cluster, step: fn(MoveId) -> MoveStep) -> Answer {
        let answer = cluster.request(Request::MoveVolumes(
            self.volume.clone(),
            step(self.id.clone()),
        ));
        cluster.pass(3);
        answer
    }

    fn state(&self, cluster: &Cluster) -> VolumeMove {
        volume_with(cluster, &self.volume).moving.unwrap()
    }

    fn copy(&self, cluster: &Cluster) -> String {
        volume_with(cluster, &self.volume)
            .incoming()
            .unwrap()
            .id
            .to_string()
    }
}

fn cancel(id: MoveId) -> MoveStep {
    MoveStep::Cancel(Some(id))
}

fn instance(cluster: &Cluster, workload: &str) -> Instance {
    let mut holders = cluster.workload(workload).volume_holders();
    holders.next().unwrap().clone()
}

fn used_volumes(cluster: &Cluster) -> Vec<String> {
    cluster.running.values().map(volume_id).collect()
}

fn pinned(mut spec: Spec, host: &str) -> Spec {
    spec.task.constraints.push(Constraint {
        field: "hostname".to_owned(),
        operator: Operator::Is(host.to_owned()),
    });
    spec
}

#[test]
fn an_instance_stops_only_for_the_copy_and_its_old_volume_stays_until_it_is_destroyed() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("db", database("db", 1)));
        let (before, mover) = (instance(cluster, "db"), Mover::begin(cluster, "db"));
        let copy = mover.copy(cluster);
        assert_eq!((cluster.volumes().len(), cluster.launched.len()), (2, 1));
        assert!(mover.step(cluster, MoveStep::Finish).is_err());

        // A crash and a new version don't end the move.
        cluster.end(before.task_id.as_str(), TaskState::TaskFailed);
        cluster.deploy(put("db", database("next", 1)));
        assert_eq!(used_volumes(cluster), [mover.volume.as_str()]);
        mover.step(cluster, MoveStep::Stop).unwrap();
        for _ in 0..5 {
            cluster.pass(40);
            mover.step(cluster, MoveStep::Renew).unwrap();
            assert!(cluster.running.is_empty());
        }
        assert!(matches!(
            cluster.workload("db").obstacle,
            Some(Obstacle::VolumesMoving(_))
        ));

        mover.step(cluster, MoveStep::Finish).unwrap();
        mover.step(cluster, cancel).unwrap();
        assert_eq!(used_volumes(cluster), [copy.as_str()]);
        assert_eq!(instance(cluster, "db").id, before.id);
        assert_eq!(
            cluster.free[&before.agent.host]
                .unreserved()
                .cpus()
                .to_f64(),
            2.0
        );

        // The old copy is no spare, also after its agent has returned under a new ID.
        let total = cluster.take_out(&before.agent.host);
        cluster.free.insert("new".to_owned(), total);
        cluster.add_agent();
        cluster.deploy(Change::Scale(name("db"), 2));
        cluster.pass(2000);
        assert!(!used_volumes(cluster).contains(&mover.volume.to_string()));
        assert_eq!(cluster.volumes().len(), 3);
        cluster
            .request(Request::DestroyVolume(mover.volume.clone()))
            .unwrap();
        cluster.pass(10);
        assert_eq!((cluster.volumes().len(), cluster.running.len()), (2, 2));
    });
}

#[test]
fn a_destination_without_room_or_against_a_constraint_is_refused_and_nothing_stops() {
    with_and_without_failovers(2, |cluster| {
        let refusal = |cluster: &mut Cluster| {
            let (running, mover) = (cluster.running.clone(), Mover::begin(cluster, "db"));
            let reason = mover.step(cluster, MoveStep::Stop).unwrap_err().to_string();
            assert_eq!((&cluster.running, cluster.volumes().len()), (&running, 1));
            reason
        };
        cluster.deploy(put("db", pinned(database("db", 1), "a0")));
        assert!(refusal(cluster).contains("constraints"));

        let mut filler = pinned(service("filler", 1, |_| {}), "a1");
        filler.task.resources.cpus = 2.0;
        cluster.deploy(put("filler", filler));
        cluster.deploy(put("db", pinned(database("db", 1), "a1")));
        let db = cluster.workload("db");
        assert_eq!(db.misplaced(&db.spec().task).len(), 1);

        // The master may preempt a batch for this claim, but no service.
        let (running, mover) = (cluster.running.clone(), Mover::begin(cluster, "db"));
        let claims = cluster.claims.claims.values();
        let claims: Vec<_> = claims.map(|it| (&it.agents, it.urgent)).collect();
        assert_eq!(claims, [(&AgentSet::Only(["a1".into()].into()), true)]);
        cluster.pass(40);
        let reason = mover.step(cluster, MoveStep::Stop).unwrap_err();
        assert!(reason.to_string().contains("a1 is too full"), "{reason}");
        assert_eq!((&cluster.running, cluster.volumes().len()), (&running, 1));
        assert!(cluster.claims.claims.is_empty());
    });
}

#[test]
fn a_silent_command_loses_its_move_and_a_new_one_gets_empty_volumes() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("db", database("db", 1)));
        let first = Mover::begin(cluster, "db");
        first.step(cluster, MoveStep::Stop).unwrap();
        cluster.pass(2000);
        assert_eq!(first.state(cluster).stage, MoveStage::Interrupted);
        assert_eq!(used_volumes(cluster), [first.volume.as_str()]);
        assert_eq!(cluster.volumes().len(), 2);
        for step in [MoveStep::Renew, MoveStep::Stop, MoveStep::Finish] {
            assert!(first.step(cluster, step).is_err());
        }

        // The agent has room for only one copy.
        let (stale, second) = (first.copy(cluster), Mover::begin(cluster, "db"));
        second.step(cluster, MoveStep::Stop).unwrap();
        assert!(!cluster.volumes().contains(&stale));
        assert!(first.step(cluster, MoveStep::Finish).is_err());
        first.step(cluster, cancel).unwrap();
        assert!(cluster.running.is_empty());

        second.step(cluster, cancel).unwrap();
        assert_eq!(used_volumes(cluster), [first.volume.as_str()]);
        assert_eq!(cluster.volumes(), [first.volume.as_str()]);
    });
}

#[test]
fn a_rollout_does_not_time_out_while_a_move_holds_it_up() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("db", database("db", 1)));
        let mover = Mover::begin(cluster, "db");
        mover.step(cluster, MoveStep::Stop).unwrap();
        let mut next = database("next", 1);
        if let Kind::Service(service) = &mut next.kind {
            service.rollout.progress_timeout = Some(Duration::from_secs(30));
        }
        let rollout = cluster.start(put("db", next));
        assert_eq!(cluster.finish(&rollout, |_| {}), Outcome::Succeeded);
    });
}

#[test]
fn a_move_waits_for_proof_of_the_end_and_a_removal_destroys_both_copies() {
    with_and_without_failovers(2, |cluster| {
        cluster.deploy(put("db", database("db", 1)));
        let mover = Mover::begin(cluster, "db");
        cluster.cut_off(&instance(cluster, "db").agent.host);
        mover.step(cluster, MoveStep::Stop).unwrap();
        assert!(mover.step(cluster, MoveStep::Finish).is_err());
        assert_eq!(cluster.launched.len(), 1);
        cluster.heal();
        cluster.deploy(Change::Remove(name("db")));
        cluster.pass(10);
        assert!(cluster.is_pristine());
    });
}

#[test]
fn a_run_that_resumes_moves_at_once_and_any_other_may_finish() {
    for resume in [true, false] {
        with_and_without_failovers(2, |cluster| {
            let kind = Kind::Job(Job {
                resume,
                ..Job::default()
            });
            start(
                cluster,
                Spec {
                    kind,
                    ..database("slow", 1)
                },
            );
            let mover = Mover::begin(cluster, "job");
            let copy = mover.copy(cluster);
            mover.step(cluster, MoveStep::Stop).unwrap();
            assert_eq!(cluster.running.is_empty(), resume);
            if resume {
                mover.step(cluster, MoveStep::Finish).unwrap();
                assert_eq!(used_volumes(cluster), [copy]);
            }
            cluster.end(
                instance(cluster, "job").task_id.as_str(),
                TaskState::TaskFinished,
            );
            cluster.pass(3);
            assert_eq!(mover.step(cluster, MoveStep::Finish).is_ok(), !resume);
            assert_eq!(results(cluster, "job"), [RunResult::Succeeded]);
        });
    }
}

#[test]
fn a_state_from_the_middle_of_a_move_destroys_no_copy_and_starts_no_second_instance() {
    let cluster = &mut Cluster::new(2);
    cluster.deploy(put("db", database("db", 1)));
    let mover = Mover::begin(cluster, "db");
    mover.step(cluster, MoveStep::Stop).unwrap();
    let (export, copy) = (cluster.records.clone(), mover.copy(cluster));
    mover.step(cluster, MoveStep::Finish).unwrap();
    restore(cluster, export);
    mover.step(cluster, cancel).unwrap();
    cluster.pass(2000);
    adopt_tasks(cluster, "db").unwrap();
    cluster.deploy(Change::Restart(name("db")));
    assert_eq!(
        (used_volumes(cluster), cluster.volumes().len()),
        (vec![copy], 2)
    );
}
