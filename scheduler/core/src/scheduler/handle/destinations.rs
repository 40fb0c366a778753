//! The room that a move needs on its destination.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use extensions::descriptions::Birth;
use model::{AgentId, Role};

use crate::Timestamp;
use crate::placement::{Constraints, Room, shortage, volume_of};
use crate::scheduler::Turn;
use crate::scheduler::parts::{Agents, Presence, Settings, Store};
use crate::scheduler::situation::fit::{lacking, why_beyond_quota};
use crate::scheduler::situation::pinning::size_of;
use crate::spec::{self, DiskChoice, Resources, Task, UNSIZED_MEGABYTES, VolumeSource};
use crate::state::{CopyState, Owner, Shortage, Volume, VolumeCopy, VolumeName, Workload};

/// Time for which a move claims room on a full destination, where batches may make way.
const ROOM_TIMEOUT: Duration = Duration::from_secs(20);

/// Time after the creation of a copy from which the master's list must show it.
const CREATION_TIME: Duration = Duration::from_secs(2);

/// Volumes whose incoming copies are created together: those of an instance, or one of a group.
pub(super) struct Cargo {
    pub(super) volumes: Vec<Arc<Volume>>,
    /// The name of the first of them.
    pub(super) name: VolumeName,
    pub(super) to: AgentId,
    pub(super) role: Role,
    /// The resources that they take there, including those of their instance.
    pub(super) needs: Task,
    /// The workload of their instance.
    workload: Option<Arc<Workload>>,
    since: Timestamp,
}

impl Cargo {
    /// Returns all that waits for an offer of its destination.
    pub(super) fn all(store: &Store, settings: &Settings) -> Vec<Self> {
        let mut waiting = store.moving_volumes();
        waiting.retain(|it| it.awaited_destination().is_some());
        let together = waiting.chunk_by(|one, other| {
            one.name.owner == other.name.owner && matches!(one.name.owner, Owner::Instance(..))
        });
        together
            .filter_map(|it| Self::of(it, store, settings))
            .collect()
    }

    fn of(volumes: &[Arc<Volume>], store: &Store, settings: &Settings) -> Option<Self> {
        let first = volumes.first()?;
        let workload = match &first.name.owner {
            Owner::Group(_) => None,
            Owner::Instance(name, _) => Some(Arc::clone(store.workloads.get(name)?)),
        };
        let mut needs = workload.as_ref().map_or_else(
            || Task {
                resources: Resources::NONE,
                ..Task::default()
            },
            |it| it.spec().task.clone(),
        );
        // An instance also takes along the volumes that its present version doesn't have. A placeholder comes last, since
        // a task has it only as long as it has no other.
        for volume in volumes.iter().rev() {
            if !needs.volume_paths().contains(&volume.name.path()) {
                let disk = volume
                    .current()
                    .or(volume.newest())
                    .and_then(|it| it.disk.as_ref());
                let size = disk.map_or_else(
                    || size_of(store, &volume.name).or(volume.moving.as_ref()?.megabytes),
                    |it| (!it.is_unsized).then_some(it.megabytes),
                );
                add_volume(&mut needs, volume.name.path(), size);
            }
        }
        let own = first.moving.as_ref()?;
        Some(Self {
            volumes: volumes.to_vec(),
            name: first.name.clone(),
            to: own.to.clone(),
            role: settings.role_of_volume(store, &first.name),
            needs,
            workload,
            since: own.since,
        })
    }

    /// Returns the reason why the destination can't take it, by the latest list of agents.
    pub(super) fn why_no_room(
        &self,
        store: &Store,
        agents: &Agents,
        now: Timestamp,
    ) -> Option<String> {
        let Some(known) = agents.get(&self.to) else {
            return Some("the master does not list that agent".to_owned());
        };
        let (host, task) = (&known.agent.host, &self.needs);
        if known.presence == Presence::Deactivated || agents.is_draining(&self.to) {
            return Some(format!("{host} is deactivated or being emptied"));
        }
        if let Some(shortage) = self.constraints(store).refusal(&known.agent) {
            return Some(format!("{host} lacks {}", lacking(task, shortage)));
        }
        let service = self
            .workload
            .as_ref()
            .filter(|it| it.spec().service().is_some());
        let count = service.map_or(0, |it| it.count());
        if let Some(reason) = why_beyond_quota(agents, &self.role, task, count + 1) {
            return Some(format!("while both copies exist, {reason}"));
        }
        // The copies of a cancelled move are about to leave room.
        let is_discarded = |id: &str| store.discarded_volumes.contains_key(id);
        if known.total().filter_map(volume_of).any(is_discarded) {
            return None;
        }
        let resources = known.resources.as_ref()?;
        let is_final =
            now >= self.since + ROOM_TIMEOUT || shortage(task, &resources.total).is_some();
        let free = resources.free.allocatable_to(&self.role);
        let missing = shortage(task, &free).filter(|_| is_final)?;
        Some(format!(
            "{host} is too full to give it {}",
            lacking(task, missing)
        ))
    }

    /// Returns whether an offer is that of the destination.
    pub(super) fn suits(&self, store: &Store, agents: &Agents, room: &Room) -> bool {
        (&room.agent.id, &room.role) == (&self.to, &self.role)
            && !agents.is_draining(&self.to)
            && self.constraints(store).allow(&room.agent)
    }

    /// Creates the incoming copies, and reserves the instance's resources with them.
    pub(super) fn create_copies(
        &self,
        birth: impl Fn(&VolumeName) -> Birth,
        room: &mut Room,
        turn: &mut Turn<'_, '_>,
    ) -> Result<Vec<(VolumeName, VolumeCopy)>, Shortage> {
        let (agent, now) = (Arc::clone(&room.agent), turn.now);
        let incoming = |id, disk| VolumeCopy::new(id, &agent, disk, CopyState::Incoming, now);
        let Some(workload) = &self.workload else {
            let mut sized = self
                .needs
                .own_volumes()
                .filter(|_| self.needs.disks.is_empty());
            let size = sized.next().map(|(_, megabytes)| megabytes);
            let (id, disk) =
                room.create_shared((&self.name, &birth(&self.name)), size, turn.env)?;
            return Ok(vec![(self.name.clone(), incoming(id, disk))]);
        };
        // Copies that no volume would get could never be destroyed.
        if self.needs.volume_paths().len() != self.volumes.len() {
            return Err(Shortage::Volume);
        }
        let mut spec = workload.spec().clone();
        spec.task.clone_from(&self.needs);
        let births = self
            .volumes
            .iter()
            .map(|volume| (volume.name.path(), birth(&volume.name)));
        let mut taken = room.take(&spec, &BTreeMap::new(), &births.collect(), turn.env)?;
        let copies = self.volumes.iter().filter_map(|volume| {
            let id = taken.volumes.remove(&volume.name.name)?;
            let disk = taken.disks.remove(&id);
            Some((volume.name.clone(), incoming(id, disk)))
        });
        Ok(copies.collect())
    }

    /// Returns the constraints on the place of the instance, given where the others are or are going.
    pub(super) fn constraints<'a>(&'a self, store: &'a Store) -> Constraints<'a> {
        let mut constraints = Constraints::of(&self.needs);
        if let Some(workload) = &self.workload {
            for other in workload.volume_holders() {
                let owner = Owner::Instance(workload.name.clone(), other.id.clone());
                if owner != self.name.owner {
                    let incoming = store.owned_by(owner).find_map(|it| it.incoming());
                    constraints.add(incoming.map_or(&other.agent, |it| &it.agent));
                }
            }
        }
        constraints
    }
}

/// Returns a reason if the destination of an instance has restarted before it has stored the instance's reservation.
pub(super) fn lost_reservation(store: &Store, agents: &Agents, volume: &Volume) -> Option<String> {
    let copy = volume
        .being_filled()
        .filter(|copy| agents.listed() > copy.since + CREATION_TIME)?;
    let (workload, _) = store.instance_of(&volume.name.owner)?;
    let known = agents
        .active(&copy.agent.id)
        .filter(|known| known.resources.is_some())?;
    let siblings = store.owned_by(volume.name.owner.clone());
    let ids: Vec<_> = siblings
        .filter_map(|sibling| Some(sibling.incoming()?.id.as_str()))
        .collect();
    let cpus = known.total().filter(|resource| resource.name() == "cpus");
    let is_reserved = cpus.filter_map(volume_of).any(|id| ids.contains(&id));
    let needs_cpus =
        workload.spec().service().is_some() && workload.spec().task.total_resources().cpus > 0.0;
    (needs_cpus && !is_reserved).then(|| {
        format!(
            "{} has lost the room for '{}'. Begin the move again",
            copy.agent.host, workload.name
        )
    })
}

fn add_volume(task: &mut Task, path: String, megabytes: Option<u64>) {
    if megabytes.is_none() {
        task.disks.insert(path.clone(), DiskChoice::without_size());
    }
    let megabytes = megabytes.unwrap_or(UNSIZED_MEGABYTES);
    task.volumes.push(spec::Volume {
        path,
        read_only: false,
        source: VolumeSource::Persistent { megabytes },
    });
}
