//! Corrects the state by what copies say about themselves. After a restore, the machines know better than the backup.

use std::net::SocketAddr;
use std::time::Duration;

use extensions::descriptions::{Described, Description};
use model::resources::Resource;

use super::{restore, volume_requests};
use crate::VolumeId;
use crate::placement::{Room, disk_of, reserved_for};
use crate::scheduler::parts::descriptions::address_of;
use crate::scheduler::parts::{Agents, Descriptions, KnownAgent, Presence, Session, Store};
use crate::scheduler::{Timer, Turn};
use crate::spec::PLACEHOLDER_PATH;
use crate::state::{CopyState, Owner, UnknownVolume, VolumeCopy, VolumeName};

/// Interval at which the master's list of agents is searched for unknown copies. Each agent adds ten milliseconds.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

pub(crate) struct DescriptionHandler<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) descriptions: &'a mut Descriptions,
    pub(crate) session: &'a mut Session,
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
        for (id, agent, description) in self.descriptions.own_strangers() {
            let (Some(name), Some(known)) = (VolumeName::of(&description), self.agents.get(&agent))
            else {
                continue;
            };
            if self.store.knows_copy(id.as_str()) {
                self.descriptions.forget_stranger(&id);
                continue;
            }
            // Only the list has the disk of a copy that an offer has shown.
            let Some(resource) = known.volume(&id) else {
                self.descriptions.want_list();
                continue;
            };
            if !(self.store.restored.as_ref()).is_some_and(|it| it.volumes.contains_key(&id)) {
                restore::notice(self.store, self.session, format!("volume {id}"), turn);
            }
            let entry = if self.take_copy(&name, &id, known, &description, turn) {
                self.descriptions.forget_stranger(&id);
                None
            } else {
                let entry = UnknownVolume::of(resource, &agent, &known.agent.host);
                entry.map(|(_, it)| UnknownVolume {
                    volume: Some(name),
                    ..it
                })
            };
            if self
                .store
                .restored
                .as_ref()
                .and_then(|it| it.volumes.get(&id))
                != entry.as_ref()
                && let Some(restored) = self.store.restored_mut()
            {
                restored.volumes.remove(&id);
                restored.volumes.extend(entry.map(|it| (id, it)));
            }
        }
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
