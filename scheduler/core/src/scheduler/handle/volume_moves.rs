//! Moves an instance with its volumes to another agent. A user's command takes the steps, and copies the data.
//!
//! | step | effect |
//! | --- | --- |
//! | begin | creates empty volumes on the destination, and reserves the instance's resources there |
//! | stop | stops the instance, and keeps it stopped while the command renews its lease |
//! | finish | gives the instance the new volumes. The former ones stay listed, as an old copy |
//! | cancel | destroys the new volumes |
//!
//! An instance has one set of volumes at any time, and exchanges them in one write while it has no task. So it never
//! runs twice, nor on a part of its data. A lease that expires deletes nothing.
//!
//! The copies of a group's volumes and the instances of their sharers move together: each step is taken for all of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::AgentId;

use super::{stops, volumes};
use crate::placement::{Allotment, Constraints, Room, shortage, volume_of};
use crate::plan::StopReason;
use crate::request::{MoveStep, Refusal};
use crate::scheduler::parts::{Agents, ListState, Presence, Settings, Store, Volumes};
use crate::scheduler::situation::fit::{Fit, lacking};
use crate::scheduler::turn::Timers;
use crate::scheduler::{Timer, Turn};
use crate::state::{
    Goal, Instance, MoveStage, Phase, Shortage, VolumeCopy, VolumeMove, Workload, instance_prefix,
};
use crate::{InstanceId, MoveId, Name, Timestamp, VolumeId};

/// Time after a command's latest request at which its move counts as interrupted. A new leader starts it again.
const MOVE_LEASE: Duration = Duration::from_secs(60);
/// Time for which a move claims room on a full destination, where batches may make way.
const ROOM_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of task IDs that a move skips. A state from before the move may be restored, and must not give a task on the
/// old copy the ID of one on the destination.
const SKIPPED_LAUNCHES: u32 = 10_000;

/// An instance that moves, with its workload.
type Moving = (Arc<Workload>, Instance);

pub(crate) struct VolumeMover<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) volumes: &'a mut Volumes,
    pub(crate) agents: &'a mut Agents,
    pub(crate) settings: &'a Settings,
}

impl VolumeMover<'_> {
    /// Takes a step for the instance that has this volume.
    pub(crate) fn step(
        &mut self,
        volume: &VolumeId,
        step: MoveStep,
        turn: &mut Turn<'_, '_>,
    ) -> Result<(), Refusal> {
        let (workload, instance) = self.store.find_volume(volume)?;
        let moving = owned(self.store.moving_with(&workload, &instance));
        let renewed = match step {
            MoveStep::Begin(to) => self.begin(&workload, &instance, &to, turn)?,
            MoveStep::Renew(id) => check_live(&moving, &id).map(|()| moving)?,
            MoveStep::Stop(id) => {
                self.check_complete(&workload, &instance, &moving, &id)?;
                for (workload, instance) in &moving {
                    self.stop(workload, instance, turn);
                }
                moving
            }
            MoveStep::Finish(id) => {
                self.check_complete(&workload, &instance, &moving, &id)?;
                return self.finish(&moving, turn);
            }
            MoveStep::Cancel(id) => {
                let own = instance.volume_move.as_ref();
                if own.is_some_and(|own| id.is_none_or(|id| id == own.id)) {
                    self.cancel(&moving, turn.now);
                }
                return Ok(());
            }
        };
        for (workload, instance) in &renewed {
            renew_lease(&mut turn.timers, &workload.name, &instance.id, turn.now);
        }
        Ok(())
    }

    /// Begins a move, in place of an earlier one. So data is only ever copied into volumes that no task has had. Returns
    /// the instances that move.
    fn begin(
        &mut self,
        workload: &Arc<Workload>,
        instance: &Instance,
        to: &AgentId,
        turn: &mut Turn<'_, '_>,
    ) -> Result<Vec<Moving>, Refusal> {
        let bound = owned(self.store.bound_to(workload, instance));
        if let Some((other, _)) = bound.iter().find(|(workload, it)| !has_use(workload, it)) {
            return Err(conflict(if other.name == workload.name {
                let name = workload
                    .name
                    .kept_volume()
                    .unwrap_or(workload.name.as_str());
                format!(
                    "'{name}' no longer uses this volume. `mesos volumes export` copies its data"
                )
            } else {
                format!(
                    "'{}' is giving up its volumes: wait until its deployment has ended",
                    other.name
                )
            }));
        }
        if *to == instance.agent.id {
            let host = &instance.agent.host;
            return Err(conflict(format!("the volume is on {host} already")));
        }
        let begun = VolumeMove {
            id: turn.env.uuid().to_string().into(),
            to: to.clone(),
            since: turn.now,
            stage: MoveStage::Preparing,
            copy: None,
        };
        for (workload, instance) in &bound {
            self.cancel(&self.move_of(&workload.name, &instance.id), turn.now);
        }
        for (workload, instance) in &bound {
            let begin = |it: &mut Instance| it.volume_move = Some(Box::new(begun.clone()));
            self.store
                .edit_instance(&workload.name, &instance.id, begin);
        }
        self.agents.expire_list(turn.now);
        self.volumes.ask_for_offers();
        Ok(bound)
    }

    /// Returns the instances of the move of the instance with this ID.
    fn move_of(&self, name: &Name, id: &InstanceId) -> Vec<Moving> {
        let workload = self.store.workloads.get(name);
        let found = workload.and_then(|it| Some(self.store.moving_with(it, it.instances.get(id)?)));
        owned(found.unwrap_or_default())
    }

    /// Checks that a move has its new volumes, and leaves nothing behind that a deployment has added meanwhile.
    fn check_complete(
        &self,
        workload: &Arc<Workload>,
        instance: &Instance,
        moving: &[Moving],
        id: &MoveId,
    ) -> Result<(), Refusal> {
        check_live(moving, id)?;
        if moving.iter().any(|(_, it)| it.unfinished_copy().is_none()) {
            return Err(conflict("the new volumes don't exist yet"));
        }
        let is_left = |it: &Instance| it.volume_move.as_ref().is_none_or(|it| it.id != *id);
        match self
            .store
            .bound_to(workload, instance)
            .iter()
            .find(|it| is_left(it.1))
        {
            Some((other, left)) => Err(conflict(format!(
                "{} has joined these volumes since the move began. Begin it again",
                other.name_of(left)
            ))),
            None => Ok(()),
        }
    }

    fn stop(&mut self, workload: &Workload, instance: &Instance, turn: &mut Turn<'_, '_>) {
        let reason = match workload.spec().job() {
            None => Some(StopReason::VolumesMove),
            // Any other run would fail, so the move waits for its end.
            Some(job) => job.resume.then_some(StopReason::RunMoves),
        };
        let is_running = instance.phase != Phase::Idle && instance.goal == Goal::Run;
        if let Some(reason) = reason.filter(|_| is_running) {
            stops::stop(self.store, workload, instance, &reason, turn);
        }
        self.edit(&workload.name, &instance.id, |it| {
            it.stage = MoveStage::Copying;
        });
    }

    fn finish(&mut self, moving: &[Moving], turn: &mut Turn<'_, '_>) -> Result<(), Refusal> {
        let is_stopped =
            |(workload, it): &Moving| it.is_being_copied() && self.store.is_at_rest(workload, it);
        if !moving.iter().all(is_stopped) {
            return Err(conflict("the instance has not stopped yet"));
        }
        let new_ids: BTreeMap<_, _> = moving
            .iter()
            .flat_map(|(_, it)| it.copied_volumes())
            .collect();
        for (workload, instance) in moving {
            let Some(copy) = instance.unfinished_copy().cloned() else {
                continue;
            };
            let (name, uuid) = (&workload.name, turn.env.uuid());
            let old_id = format!("{}{uuid}", instance_prefix(name));
            let mut old = Instance {
                task_id: format!("{old_id}._app.0").into(),
                id: old_id.into(),
                is_abandoned: true,
                is_old_copy: true,
                has_data: true,
                volume_move: None,
                run: None,
                containers: Vec::new(),
                ..instance.clone()
            };
            if old.has_only_placeholder() {
                old.goal = Goal::Wipe;
            }
            let mounted = instance
                .group_volumes
                .iter()
                .filter_map(|id| new_ids.get(id));
            let moved = Instance {
                agent: copy.agent,
                volumes: copy.volumes,
                group_volumes: mounted.map(|&id| id.clone()).collect(),
                disks: copy.disks,
                reserved: copy.reserved,
                has_data: true,
                // Earlier lists of agents may lack the new volumes.
                staged: turn.now,
                launches: instance.launches.saturating_add(SKIPPED_LAUNCHES),
                volume_move: None,
                ..instance.clone()
            };
            self.resume_rollout(name, instance, turn.now);
            self.store.put_instance(name, old);
            self.store.put_instance(name, moved);
        }
        Ok(())
    }

    fn cancel(&mut self, moving: &[Moving], now: Timestamp) {
        for (workload, instance) in moving {
            self.resume_rollout(&workload.name, instance, now);
            if let Some(copy) = instance.unfinished_copy() {
                volumes::discard(self.store, self.volumes, &copy.agent, &copy.volumes, now);
            }
            (self.store).edit_instance(&workload.name, &instance.id, |it| it.volume_move = None);
        }
    }

    /// Lets the instances of a move run again, when the lease of one of them has expired.
    pub(crate) fn expire(&mut self, name: &Name, id: &InstanceId, now: Timestamp) {
        let moving = self.move_of(name, id);
        if moving.iter().any(|(_, it)| it.unfinished_copy().is_none()) {
            return self.cancel(&moving, now);
        }
        for (workload, instance) in &moving {
            self.resume_rollout(&workload.name, instance, now);
            self.edit(&workload.name, &instance.id, |it| {
                it.stage = MoveStage::Interrupted
            });
        }
    }

    /// Gives a rollout its full time again, if the move that is about to end has held it up.
    fn resume_rollout(&mut self, name: &Name, instance: &Instance, now: Timestamp) {
        if instance.is_being_copied()
            && let Some(workload) = self.store.edit(name)
        {
            workload.restart_rollout_clock(now);
        }
    }

    /// Refuses the moves for which a new list of agents shows no room.
    pub(crate) fn agents_listed(&mut self, now: Timestamp) {
        if self.agents.list_state() != ListState::Available {
            return;
        }
        for (workload, instance) in self.store.instances_of(self.volumes.preparing()) {
            let to = instance.awaited_destination();
            if let Some(reason) = to.and_then(|to| self.why_no_room(&workload, &instance, to, now))
            {
                self.edit(&workload.name, &instance.id, |it| {
                    it.stage = MoveStage::Refused(reason);
                });
            }
        }
    }

    fn why_no_room(
        &self,
        workload: &Workload,
        moving: &Instance,
        to: &AgentId,
        now: Timestamp,
    ) -> Option<String> {
        let Some(known) = self.agents.get(to) else {
            return Some("the master does not list that agent".to_owned());
        };
        let (host, task) = (&known.agent.host, &workload.spec().task);
        if known.presence == Presence::Deactivated || self.agents.is_draining(to) {
            return Some(format!("{host} is deactivated or being emptied"));
        }
        if let Some(shortage) = constraints(workload, moving).refusal(&known.agent) {
            return Some(format!("{host} lacks {}", lacking(task, shortage)));
        }
        let role = self.settings.role_of(self.store, &workload.name);
        let count = workload.spec().service().map_or(0, |_| workload.count());
        let fit = Fit::new(workload, role.clone(), self.agents);
        if let Some(reason) = fit.why_beyond_quota(task, count + 1) {
            return Some(format!("while both copies exist, {reason}"));
        }
        // The volumes of a cancelled move are about to leave room.
        let is_discarded = |id: &str| self.store.discarded_volumes.contains_key(id);
        if known.total().filter_map(volume_of).any(is_discarded) {
            return None;
        }
        let (resources, since) = (
            known.resources.as_ref()?,
            moving.volume_move.as_ref()?.since,
        );
        let is_final = now >= since + ROOM_TIMEOUT || shortage(task, &resources.total).is_some();
        let missing = shortage(task, &resources.free.allocatable_to(&role)).filter(|_| is_final)?;
        Some(format!(
            "{host} is too full to give it {}",
            lacking(task, missing)
        ))
    }

    /// Creates the new volumes of the moves whose destinations offer room.
    pub(crate) fn offered(&mut self, rooms: &mut [Room], turn: &mut Turn<'_, '_>) {
        for (workload, instance) in self.store.instances_of(self.volumes.preparing()) {
            let to = instance.awaited_destination();
            let Some(to) = to.filter(|it| !self.agents.is_draining(it)) else {
                continue;
            };
            let role = self.settings.role_of(self.store, &workload.name);
            let is_suitable = |room: &&mut Room| {
                (&room.agent.id, &room.role) == (to, &role)
                    && constraints(&workload, &instance).allow(&room.agent)
            };
            if let Some(room) = rooms.iter_mut().find(is_suitable)
                && let Ok(taken) = take_new_volumes(room, &workload, &instance, turn)
            {
                let copy = VolumeCopy {
                    agent: Arc::clone(&room.agent),
                    volumes: taken.volumes,
                    disks: taken.disks,
                    reserved: taken.reserved,
                };
                self.edit(&workload.name, &instance.id, |it| it.copy = Some(copy));
            }
        }
    }

    fn edit(&mut self, name: &Name, id: &InstanceId, change: impl FnOnce(&mut VolumeMove)) {
        self.store.edit_instance(name, id, |instance| {
            if let Some(own) = &mut instance.volume_move {
                change(own);
            }
        });
    }
}

/// Starts the lease of an instance's move, or starts it again.
pub(crate) fn renew_lease(timers: &mut Timers, name: &Name, id: &InstanceId, now: Timestamp) {
    timers.set(Timer::EndMove(name.clone(), id.clone()), now + MOVE_LEASE);
}

/// Forgets the moves of a restored state. The lost state may have finished them, so their new volumes count as unknown
/// ones, which nothing destroys.
pub(super) fn forget_all(store: &mut Store) {
    for (workload, instance) in store.instances_of(store.workloads.keys()) {
        if instance.volume_move.is_some() {
            store.edit_instance(&workload.name, &instance.id, |it| it.volume_move = None);
        }
    }
}

fn owned(found: Vec<(&Arc<Workload>, &Instance)>) -> Vec<Moving> {
    let own = |(workload, instance): (_, &Instance)| (Arc::clone(workload), instance.clone());
    found.into_iter().map(own).collect()
}

/// Returns whether the volumes of an instance are those that the next tasks get.
fn has_use(workload: &Workload, instance: &Instance) -> bool {
    if workload.is_keeper() {
        return workload
            .current_copy()
            .is_some_and(|it| it.id == instance.id);
    }
    let paths = workload.spec().task.volume_paths();
    !workload.is_removed && !instance.is_abandoned && instance.volumes.keys().eq(paths)
}

/// Creates empty volumes like those of an instance, and reserves its resources with them.
fn take_new_volumes(
    room: &mut Room,
    workload: &Workload,
    instance: &Instance,
    turn: &mut Turn<'_, '_>,
) -> Result<Allotment, Shortage> {
    if workload.is_keeper() {
        room.create_copy(&workload.name, &workload.spec_of(instance).task, turn.env)
    } else if workload.spec().task.has_persistent_volumes() {
        room.take(workload.spec(), &BTreeMap::new(), turn.env)
    } else {
        Err(Shortage::Volume)
    }
}

/// Checks that the move with this ID has not ended.
fn check_live(moving: &[Moving], id: &MoveId) -> Result<(), Refusal> {
    let mut moves = moving
        .iter()
        .filter_map(|(_, it)| it.volume_move.as_deref())
        .peekable();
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

/// Returns the constraints on the place of an instance, given where the others are or are going.
fn constraints<'a>(workload: &'a Workload, moving: &Instance) -> Constraints<'a> {
    let mut constraints = Constraints::of(&workload.spec().task);
    for other in workload.volume_holders() {
        if other.id != moving.id && !other.is_abandoned {
            constraints.add(other.unfinished_copy().map_or(&other.agent, |it| &it.agent));
        }
    }
    constraints
}

fn conflict(reason: impl Into<String>) -> Refusal {
    Refusal::Conflict(reason.into())
}
