//! Moves volumes to another agent, with their instances. A user's command takes the steps, and copies the data.
//!
//! | step | effect |
//! | --- | --- |
//! | begin | creates incoming copies on the destination, and reserves the instances' resources there |
//! | stop | stops the instances, and keeps them stopped while the command renews its lease |
//! | finish | makes the incoming copies current. The former ones stay listed |
//! | cancel | destroys the incoming copies |
//!
//! All connected volumes take each step together, and change their copies in one write while they have no task. So an
//! instance never runs twice, nor on a part of its data. A lease that expires deletes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::AgentId;

use super::destinations::{Cargo, lost_reservation};
use super::imports::check_out_of_reach;
use super::stops;
use super::volume_requests::{abandon, tasks_on};
use crate::placement::Room;
use crate::plan::StopReason;
use crate::request::{MoveStep, Refusal};
use crate::scheduler::parts::{Agents, ListState, Settings, Store, Volumes};
use crate::scheduler::turn::Timers;
use crate::scheduler::{Timer, Turn};
use crate::state::{
    CopyState, Goal, MoveStage, Owner, UnknownVolume, Volume, VolumeMove, VolumeName,
};
use crate::{MoveId, Timestamp, VolumeId};

/// Time after a command's latest request at which its move counts as interrupted. A new leader starts it again.
const MOVE_LEASE: Duration = Duration::from_secs(60);

pub(crate) struct VolumeMover<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) volumes: &'a mut Volumes,
    pub(crate) agents: &'a mut Agents,
    pub(crate) settings: &'a Settings,
}

impl VolumeMover<'_> {
    /// Takes a step for the volume that has this copy.
    pub(crate) fn step(
        &mut self,
        copy: &VolumeId,
        step: MoveStep,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(), Refusal> {
        let (volume, copy) = self.store.existing_copy(copy)?;
        // After the last step, a repeated request names a copy that is no longer part of a move.
        let takes_part = copy.is_current() || copy.state == CopyState::Incoming;
        let own = volume.moving.as_ref().filter(|_| takes_part);
        let moving = own.map_or_else(Vec::new, |it| self.store.volumes_of_move(&it.id));
        let renewed = match step {
            MoveStep::Begin(_) if !copy.is_current() => {
                return Err(conflict(format!(
                    "'{}' no longer uses this copy. `mesos volumes export` copies its data",
                    volume.name
                )));
            }
            MoveStep::Begin(to) => self.begin(&volume, &to, turn)?,
            MoveStep::Renew(id) => check_live(&moving, &id).map(|()| id)?,
            MoveStep::Stop(id) => {
                self.check_complete(&volume, &moving, &id)?;
                moving.iter().for_each(|it| self.stop(it, turn));
                self.agents.expire_list(turn.now);
                id
            }
            MoveStep::Finish(id) => {
                self.check_complete(&volume, &moving, &id)?;
                return self.finish(&moving, turn);
            }
            MoveStep::Cancel(id) => {
                if own.is_some_and(|own| id.is_none_or(|id| id == own.id)) {
                    self.cancel(&moving, turn.now);
                }
                return Ok(());
            }
        };
        renew_lease(&mut turn.timers, &renewed, turn.now);
        Ok(())
    }

    /// Begins a move, in place of an earlier one. So data is only ever copied into a copy that no task has had.
    fn begin(
        &mut self,
        volume: &Volume,
        to: &AgentId,
        turn: &mut Turn<'_, '_>,
    ) -> Result<MoveId, Refusal> {
        let bound: Vec<_> = self.store.bound_to(volume).into_iter().cloned().collect();
        let is_own = |it: &Volume| it.name == volume.name;
        let unused = bound.iter().find(|it| !self.has_use(it));
        if !bound.iter().any(|it| is_own(it))
            || unused.is_some_and(|it| it.name.owner == volume.name.owner)
        {
            return Err(conflict(format!(
                "'{}' no longer uses this volume. `mesos volumes export` copies its data",
                volume.name.owner.name()
            )));
        }
        if let Some(other) = unused {
            return Err(conflict(format!(
                "'{}' is giving up its volumes: wait until its deployment has ended",
                other.name.owner.name()
            )));
        }
        if let Some(copy) = volume.current().filter(|it| it.agent.id == *to) {
            return Err(conflict(format!(
                "the volume is on {} already",
                copy.agent.host
            )));
        }
        let begun = VolumeMove {
            id: turn.env.uuid().to_string().into(),
            to: to.clone(),
            since: turn.now,
            stage: MoveStage::Preparing,
            is_import: false,
            megabytes: None,
        };
        for earlier in bound.iter().filter_map(|it| it.moving.as_ref()) {
            self.cancel(&self.store.volumes_of_move(&earlier.id), turn.now);
        }
        for volume in &bound {
            (self.store).edit_volume(&volume.name, |it| it.moving = Some(begun.clone()));
        }
        self.agents.expire_list(turn.now);
        self.volumes.ask_for_offers();
        Ok(begun.id)
    }

    /// Returns whether a volume is a group's, or its instance is meant to run on volumes again.
    fn has_use(&self, volume: &Volume) -> bool {
        self.store
            .instance_of(&volume.name.owner)
            .is_none_or(|(workload, instance)| {
                let task = &workload.spec().task;
                !workload.is_removed
                    && task.has_persistent_volumes()
                    && (task.volume_paths().into_iter()).all(|it| instance.volumes.contains_key(it))
            })
    }

    /// Checks that a move has its incoming copies, and leaves nothing behind that a deployment has added meanwhile.
    fn check_complete(
        &self,
        volume: &Volume,
        moving: &[Arc<Volume>],
        id: &MoveId,
    ) -> Result<(), Refusal> {
        check_live(moving, id)?;
        if moving.iter().any(|it| it.incoming().is_none()) {
            return Err(conflict("the new volumes don't exist yet"));
        }
        if is_import(volume) {
            return moving
                .iter()
                .try_for_each(|it| check_out_of_reach(self.store, self.agents, it));
        }
        let is_left = |it: &&Arc<Volume>| it.moving.as_ref().is_none_or(|it| it.id != *id);
        match self.store.bound_to(volume).into_iter().find(is_left) {
            Some(left) => Err(conflict(format!(
                "{} has joined these volumes since the move began. Begin it again",
                left.name
            ))),
            None => Ok(()),
        }
    }

    fn stop(&mut self, volume: &Volume, turn: &mut Turn<'_, '_>) {
        let current = volume.current().into_iter().filter(|_| !is_import(volume));
        let tasks: Vec<_> = current
            .flat_map(|it| tasks_on(self.store, &volume.name, &it.id))
            .collect();
        for (workload, task) in tasks {
            let reason = match workload.spec().job() {
                None => Some(StopReason::VolumesMove),
                // Any other run would fail, so the move waits for its end.
                Some(job) => job.resume.then_some(StopReason::RunMoves),
            };
            if let Some(reason) = reason.filter(|_| task.goal == Goal::Run) {
                stops::stop(self.store, &workload, &task, &reason, turn);
            }
        }
        self.set_stage(volume, &MoveStage::Copying);
    }

    fn finish(&mut self, moving: &[Arc<Volume>], turn: &mut Turn<'_, '_>) -> Result<(), Refusal> {
        let is_stopped = |it: &Arc<Volume>| {
            it.being_filled().is_some() && (is_import(it) || self.store.is_at_rest(it))
        };
        if !moving.iter().all(is_stopped) {
            return Err(conflict("the instance has not stopped yet"));
        }
        for volume in moving.iter().filter(|it| is_import(it)) {
            self.abandon_for_import(volume, turn);
        }
        let mut new_ids = BTreeMap::new();
        for (volume, copy) in moving.iter().filter_map(|it| Some((it, it.incoming()?))) {
            self.resume_rollouts(volume, turn.now);
            new_ids.extend(volume.current().map(|it| (&it.id, &copy.id)));
            self.store.edit_volume(&volume.name, |it| {
                it.moving = None;
                it.make_current(&copy.id);
            });
        }
        for owner in moving
            .iter()
            .map(|it| &it.name.owner)
            .collect::<BTreeSet<_>>()
        {
            self.store.settle(owner, turn.now);
            if let Some((workload, instance)) = self.store.instance_of(owner) {
                let (name, id) = (workload.name.clone(), instance.id.clone());
                self.store.edit_instance(&name, &id, |it| {
                    // The group's volumes are not new to it, so it waits for no other task on them.
                    let mounted = it.group_volumes.iter().filter_map(|id| new_ids.get(id));
                    it.group_volumes = mounted.map(|&id| id.clone()).collect();
                    it.reserved = None;
                });
            }
        }
        Ok(())
    }

    /// Gives up the copies that an import takes the place of. An instance's volumes must all be on one agent, so that
    /// includes those which its present version doesn't have.
    fn abandon_for_import(&mut self, volume: &Volume, turn: &mut Turn<'_, '_>) {
        let siblings = self.store.owned_by(volume.name.owner.clone());
        let left = siblings.filter(|it| matches!(it.name.owner, Owner::Instance(..)));
        let left = left
            .filter(|it| it.incoming().is_none())
            .map(|it| it.name.clone());
        for name in left.chain([volume.name.clone()]).collect::<Vec<_>>() {
            // Otherwise the loss of the current copy would cancel the import.
            self.store.edit_volume(&name, |it| it.moving = None);
            abandon(self.store, &name, turn);
        }
    }

    pub(super) fn cancel(&mut self, moving: &[Arc<Volume>], now: Timestamp) {
        for volume in moving {
            self.resume_rollouts(volume, now);
            self.store.edit_volume(&volume.name, Volume::cancel_move);
        }
    }

    /// Lets the instances of a move run again, when its lease has expired. Only disk space stays reserved on the destination.
    pub(crate) fn expire(&mut self, id: &MoveId, now: Timestamp) {
        let moving = self.store.volumes_of_move(id);
        if moving
            .iter()
            .any(|it| it.incoming().is_none() || is_import(it))
        {
            return self.cancel(&moving, now);
        }
        for volume in &moving {
            self.resume_rollouts(volume, now);
            self.set_stage(volume, &MoveStage::Interrupted);
            if let Some(copy) = volume.incoming() {
                self.volumes.seek(copy.id.clone());
            }
        }
    }

    /// Gives rollouts their full time again, if the move that is about to end has held them up.
    fn resume_rollouts(&mut self, volume: &Volume, now: Timestamp) {
        let held = self.store.consumers(&volume.name).into_iter();
        let held = held.filter(|_| volume.being_filled().is_some());
        for name in held.map(|it| it.name.clone()).collect::<Vec<_>>() {
            if let Some(workload) = self.store.edit(&name) {
                workload.restart_rollout_clock(now);
            }
        }
    }

    /// Refuses the moves for which a new list of agents shows no room, or no longer the room that they have reserved.
    pub(crate) fn agents_listed(&mut self, now: Timestamp) {
        if self.agents.list_state() != ListState::Available {
            return;
        }
        for cargo in Cargo::all(self.store, self.settings) {
            if let Some(reason) = cargo.why_no_room(self.store, self.agents, now) {
                let stage = MoveStage::Refused(reason);
                cargo
                    .volumes
                    .iter()
                    .for_each(|it| self.set_stage(it, &stage));
            }
        }
        for volume in self.store.moving_volumes() {
            if let Some(reason) = lost_reservation(self.store, self.agents, &volume) {
                self.set_stage(&volume, &MoveStage::Refused(reason));
            }
        }
    }

    /// Creates the incoming copies of the moves whose destinations offer room.
    pub(crate) fn offered(&mut self, rooms: &mut [Room], turn: &mut Turn<'_, '_>) {
        for cargo in Cargo::all(self.store, self.settings) {
            let is_suitable = |room: &&mut Room| cargo.suits(self.store, self.agents, room);
            let birth =
                |name: &VolumeName| self.store.birth(name, &self.settings.config().name, true);
            let created = rooms
                .iter_mut()
                .find(is_suitable)
                .map(|room| cargo.create_copies(birth, room, turn));
            for (volume, copy) in created.into_iter().flatten().flatten() {
                self.store.add_copy(&volume, copy);
            }
        }
    }

    fn set_stage(&mut self, volume: &Volume, stage: &MoveStage) {
        self.store.edit_volume(&volume.name, |volume| {
            if let Some(own) = &mut volume.moving {
                own.stage = stage.clone();
            }
        });
    }
}

fn is_import(volume: &Volume) -> bool {
    volume.moving.as_ref().is_some_and(|it| it.is_import)
}

/// Starts the lease of a move, or starts it again.
pub(crate) fn renew_lease(timers: &mut Timers, id: &MoveId, now: Timestamp) {
    timers.set(Timer::EndMove(id.clone()), now + MOVE_LEASE);
}

/// Ends a move of a restored state without destroying its copy, since the lost state may have finished it. The copy is
/// listed as unfinished until its agent has told.
pub(super) fn forget(store: &mut Store, volume: &Volume) {
    store.edit_volume(&volume.name, |volume| {
        volume.moving = None;
        volume
            .copies
            .retain(|copy| copy.state != CopyState::Incoming);
    });
    if let Some((copy, restored)) = volume.incoming().zip(store.restored_mut()) {
        let unfinished = UnknownVolume {
            agent: copy.agent.id.clone(),
            host: copy.agent.host.clone(),
            path: volume.name.path(),
            role: copy.disk.as_ref().map(|disk| disk.role.clone()),
            volume: Some(volume.name.clone()),
            birth: None,
            is_unfinished: true,
        };
        restored.volumes.insert(copy.id.clone(), unfinished);
    }
}

/// Checks that the move with this ID has not ended.
fn check_live(moving: &[Arc<Volume>], id: &MoveId) -> Result<(), Refusal> {
    let mut moves = moving.iter().filter_map(|it| it.moving.as_ref()).peekable();
    if moves.peek().is_none_or(|it| it.id != *id) {
        return Err(conflict("the move was cancelled, or begun again"));
    }
    moves.try_for_each(|it| match &it.stage {
        MoveStage::Preparing | MoveStage::Copying => Ok(()),
        MoveStage::Refused(reason) => Err(conflict(reason)),
        MoveStage::Interrupted => Err(conflict(format!(
            "the scheduler did not hear of the move for {} seconds, and has ended it",
            MOVE_LEASE.as_secs()
        ))),
    })
}

pub(super) fn conflict(reason: impl Into<String>) -> Refusal {
    Refusal::Conflict(reason.into())
}
