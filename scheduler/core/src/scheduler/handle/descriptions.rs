//! Corrects the state by what copies say about themselves. After a restore, the machines know better than the backup.

use std::net::SocketAddr;
use std::time::Duration;

use extensions::descriptions::{Birth, Described, Description};
use model::resources::Resource;

use super::{restore, volume_moves, volume_requests};
use crate::VolumeId;
use crate::placement::{Room, disk_of, reserved_for};
use crate::scheduler::parts::descriptions::address_of;
use crate::scheduler::parts::{
    Agents, Descriptions, KnownAgent, Presence, Session, Store, Testimony, Volumes,
};
use crate::scheduler::{Timer, Turn};
use crate::spec::PLACEHOLDER_PATH;
use crate::state::{
    CopyState, MoveStage, Owner, UnknownVolume, VolumeCopy, VolumeMove, VolumeName,
};

/// Interval at which the master's list of agents is searched for unknown copies. Each agent adds ten milliseconds.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct DescriptionHandler<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) descriptions: &'a mut Descriptions,
    pub(crate) session: &'a mut Session,
    pub(crate) volumes: &'a mut Volumes,
    pub(crate) agents: &'a Agents,
}

impl DescriptionHandler<'_> {
    /// Notes the copies in a new list of agents that the state doesn't have.
    pub(crate) fn agents_listed(&mut self, turn: &mut Turn<'_, '_>) {
        let present = self.agents.all().filter(|it| it.presence != Presence::Away);
        let all = present.flat_map(|it| it.total().map(move |resource| (resource, &*it.agent)));
        let found = all.filter_map(|(it, agent)| Some((unknown_id(self.store, it)?, agent)));
        self.descriptions.set_strangers(found);
        let count = u32::try_from(self.agents.all().count()).unwrap_or(u32::MAX);
        let interval = SEARCH_INTERVAL + Duration::from_millis(10) * count;
        turn.timers.set(Timer::SearchCopies, turn.now + interval);
    }

    /// Does the same for offers, which may come from an agent that has returned since the list.
    pub(crate) fn offered(&mut self, rooms: &[Room]) {
        let all = rooms
            .iter()
            .flat_map(|it| it.bound().map(move |resource| (resource, &*it.agent)));
        let found = all.filter_map(|(it, agent)| Some((unknown_id(self.store, it)?, agent)));
        self.descriptions.add_strangers(found);
    }

    /// Compares an agent's descriptions with the copies that the state has there.
    pub(crate) fn described(
        &mut self,
        address: SocketAddr,
        described: Option<Described>,
        turn: &mut Turn<'_, '_>,
    ) {
        for (id, description) in described.iter().flat_map(|it| &it.copies) {
            let own = description
                .as_ref()
                .filter(|it| self.descriptions.is_own(it));
            if let Some((description, (volume, copy))) = own.zip(self.store.copy(id))
                && address_of(&copy, self.agents) == Some(address)
            {
                self.correct(&volume.name, &copy, description, turn);
            }
        }
        self.descriptions.record(address, described, turn.env.now);
    }

    fn correct(
        &mut self,
        volume: &VolumeName,
        copy: &VolumeCopy,
        description: &Description,
        turn: &mut Turn<'_, '_>,
    ) {
        let is_open = copy.successor().is_none() && copy.state != CopyState::Discarded;
        let successor = (description.replaced_by.as_ref())
            .filter(|it| is_open && it.generation >= copy.generation);
        // Only a finished move or import describes its copy.
        if successor.is_some() || copy.state == CopyState::Incoming {
            restore::notice(
                self.store,
                self.session,
                format!("volume {}", copy.id),
                turn,
            );
        }
        // The move has finished after all, so its copy must not be destroyed with it.
        if let Some(moving) = self.store.volumes.get(volume).cloned()
            && moving.incoming().is_some()
            && (successor.is_some() || copy.state == CopyState::Incoming)
        {
            volume_moves::forget(self.store, &moving);
            self.descriptions.want_list();
        }
        if copy.state == CopyState::Incoming {
            return self.descriptions.want_list();
        }
        self.store.edit_copy(&copy.id, |it| {
            it.generation = it.generation.max(description.generation);
            it.is_described = true;
        });
        // The generation of an adopted copy is a guess, so it may itself be the later copy that another has named.
        if let CopyState::Outdated(awaited) = &copy.state
            && description.replaced_by.is_none()
            && copy.generation < awaited.generation
            && awaited.generation <= description.generation
        {
            self.store
                .edit_volume(volume, |it| it.make_current(&copy.id));
        }
        if let Some(successor) = successor {
            self.store
                .edit_volume(volume, |it| it.record_successor(&copy.id, successor));
            self.store.settle_as_spare(&volume.owner, turn.now);
        }
    }

    /// Gives volumes the unknown copies that say they are theirs.
    pub(crate) fn take_own_copies(&mut self, turn: &mut Turn<'_, '_>) {
        let agents = self.agents;
        for (id, agent, testimony) in self.descriptions.answered_strangers() {
            let Some(known) = agents.get(&agent) else {
                continue;
            };
            if self.store.knows_copy(id.as_str()) {
                self.descriptions.forget_stranger(&id);
                continue;
            }
            let listed = (self.store.restored.as_ref())
                .and_then(|restored| restored.volumes.get(&id))
                .cloned();
            let (description, is_complete) = match (&testimony, &listed) {
                (Testimony::Described(description), _) => (description.clone(), true),
                (_, Some(listed)) => match self.birth_of(&id, known, listed) {
                    Some((description, is_incoming)) => (description, !is_incoming),
                    None => continue,
                },
                (_, None) => continue,
            };
            let Some(name) =
                VolumeName::of(&description).filter(|_| self.descriptions.is_own(&description))
            else {
                continue;
            };
            // Only the list has the disk of a copy that an offer has shown.
            let Some(resource) = known.volume(&id) else {
                self.descriptions.want_list();
                continue;
            };
            if listed.is_none() {
                restore::notice(self.store, self.session, format!("volume {id}"), turn);
            }
            let is_complete = is_complete || self.is_awaited(&name, &description, known);
            // An agent without descriptions can't tell, so a person must choose.
            let is_unfinished = !is_complete && matches!(testimony, Testimony::Undescribed);
            let is_taken = if is_complete {
                self.take_copy(&name, &id, known, &description, turn)
            } else {
                is_unfinished
                    && self.take_unfinished(&name, &id, known, description.generation, turn)
            };
            let entry = if is_taken {
                self.descriptions.forget_stranger(&id);
                None
            } else {
                let entry = UnknownVolume::of(resource, &agent, &known.agent.host);
                entry.map(|(_, entry)| UnknownVolume {
                    volume: Some(name),
                    is_unfinished,
                    ..entry
                })
            };
            if listed != entry
                && let Some(restored) = self.store.restored_mut()
            {
                restored.volumes.remove(&id);
                restored.volumes.extend(entry.map(|entry| (id, entry)));
            }
        }
    }

    /// Describes a listed copy by its birth, and returns whether it was to be filled. The restored state knows that of its
    /// own incoming copies.
    fn birth_of(
        &self,
        id: &VolumeId,
        known: &KnownAgent,
        listed: &UnknownVolume,
    ) -> Option<(Description, bool)> {
        let incoming = listed.volume.as_ref().filter(|_| listed.is_unfinished);
        let of_state = || {
            Some(
                self.store
                    .birth(incoming?, self.descriptions.scheduler(), true),
            )
        };
        let birth = known.volume(id).and_then(Birth::of).or_else(of_state)?;
        let volume = self.store.volume_of_birth(&birth)?;
        Some((
            volume.describe(birth.generation, &birth.scheduler),
            birth.is_incoming,
        ))
    }

    /// Returns whether a volume's former copy says that this one has replaced it.
    fn is_awaited(&self, name: &VolumeName, description: &Description, known: &KnownAgent) -> bool {
        let awaited = self
            .store
            .volumes
            .get(name)
            .and_then(|volume| volume.current()?.successor());
        awaited.is_some_and(|later| {
            later.generation == description.generation && later.host == known.agent.host
        })
    }

    /// Makes an unfinished copy that of an interrupted move, which a user can begin again or cancel. Returns `false` if
    /// its volume has nothing to move, or has another move.
    fn take_unfinished(
        &mut self,
        name: &VolumeName,
        id: &VolumeId,
        known: &KnownAgent,
        generation: u32,
        turn: &Turn<'_, '_>,
    ) -> bool {
        let volume = self
            .store
            .volumes
            .get(name)
            .filter(|volume| volume.moving.is_none());
        let source = volume.and_then(|volume| volume.current());
        if !source
            .is_some_and(|source| source.successor().is_none() && source.generation < generation)
        {
            return false;
        }
        let disk = known
            .volume(id)
            .and_then(|resource| disk_of(&resource.to_proto()));
        self.store.edit_volume(name, |volume| {
            volume.moving = Some(VolumeMove {
                // The volumes of one instance or group are cancelled together.
                id: format!("{}@{}", name.owner.name(), known.agent.id).into(),
                to: known.agent.id.clone(),
                since: turn.now,
                stage: MoveStage::Interrupted,
                is_import: false,
                megabytes: None,
            });
            volume.copies.push(VolumeCopy {
                generation,
                ..VolumeCopy::new(
                    id.clone(),
                    &known.agent,
                    disk,
                    CopyState::Incoming,
                    turn.now,
                )
            });
        });
        self.volumes.seek(id.clone());
        true
    }

    /// Adds an unknown copy to its volume. Returns `false` if its workload is missing, or a user has to choose.
    fn take_copy(
        &mut self,
        name: &VolumeName,
        id: &VolumeId,
        known: &KnownAgent,
        description: &Description,
        turn: &mut Turn<'_, '_>,
    ) -> bool {
        if matches!(&name.owner, Owner::Instance(workload, _) if self.store.workload(workload).is_none())
        {
            return false;
        }
        let (volume, generation) = (
            self.store.volumes.get(name).cloned(),
            description.generation,
        );
        let current = volume.as_ref().and_then(|it| it.current());
        let latest = volume.as_ref().map_or(0, |it| it.next_generation() - 1);
        let is_awaited = current
            .and_then(VolumeCopy::successor)
            .is_some_and(|it| it.generation <= generation);
        let wins = description.replaced_by.is_none()
            && (volume.is_none() || generation > latest || is_awaited);
        // Two histories may have reached the same generation, or the volume was destroyed and has begun again.
        let is_rival = generation == latest || current.is_none_or(|it| self.agents.lacks(it));
        if !wins && description.replaced_by.is_none() && is_rival {
            return false;
        }
        let disk = known.volume(id).and_then(|it| disk_of(&it.to_proto()));
        let state = CopyState::Abandoned(
            current.map(|it| it.successor().cloned().unwrap_or_else(|| it.as_successor())),
        );
        let copy = VolumeCopy {
            generation,
            is_described: true,
            ..VolumeCopy::new(id.clone(), &known.agent, disk, state, turn.now)
        };
        self.store.edit_volume(name, |volume| {
            volume.copies.push(copy);
            match &description.replaced_by {
                Some(successor) => volume.record_successor(id, successor),
                None if wins => volume.make_current(id),
                None => {}
            }
        });
        if let Some(displaced) = current.filter(|_| wins) {
            volume_requests::evict(self.store, name, &displaced.id, turn);
        }
        self.store.settle_as_spare(&name.owner, turn.now);
        true
    }
}

/// Returns the ID of a resource if it is a copy that some scheduler has created, and that the state doesn't have.
fn unknown_id<'a>(store: &Store, resource: &'a Resource) -> Option<&'a str> {
    // Disk space that the role has by a static reservation can't have a scheduler's label.
    let may_be_own = reserved_for(resource).is_some() || !resource.is_dynamically_reserved();
    let path = resource.disk()?.volume.as_ref()?.container_path.as_str();
    (resource.persistence_id())
        .filter(|id| may_be_own && path != PLACEHOLDER_PATH && !store.knows_copy(id))
}
