//! The operations on persistent volumes, and on the resources that are reserved with them.
//!
//! Each reservation has a label with the ID of a volume, so that only its instance uses it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use extensions::descriptions::Birth;
use messages::v1::offer::{Operation, operation};
use messages::v1::resource::{DiskInfo, SharedInfo, disk_info};
use messages::v1::{self, Label, Labels};
use model::resources::{Reservation, ReservationKind, Resource, Scalar};
use model::{Resources, UNSIZED_VOLUME_LABEL};
use runtime_core::Env;

use super::disks::find_disk;
use super::room::{Room, of, scalars, take_up_to};
use crate::VolumeId;
use crate::spec::{self, DiskChoice, Task, UNSIZED_MEGABYTES, Volume, VolumeSource};
use crate::state::{Disk, Shortage, VolumeName};

/// Key of the label on a reservation for a persistent volume. Its value is the volume's ID.
const VOLUME_LABEL: &str = "mesos-scheduler-volume";

/// Returns the ID of the volume that a resource is, or for which a scheduler has reserved it.
pub(crate) fn volume_of(resource: &Resource) -> Option<&str> {
    resource.persistence_id().or_else(|| reserved_for(resource))
}

/// Returns the ID of the volume for which a scheduler has reserved a resource.
pub fn reserved_for(resource: &Resource) -> Option<&str> {
    let labels = &resource.reservations().last()?.labels.as_ref()?.labels;
    let label = labels.iter().find(|label| label.key == VOLUME_LABEL)?;
    label.value.as_deref()
}

/// Describes the disk space of a volume.
pub(crate) fn disk_of(volume: &v1::Resource) -> Option<Disk> {
    let volume = Resource::from_proto(volume).ok()?;
    Some(Disk {
        megabytes: volume.amount()?.to_f64() as u64,
        role: volume.reservation_role()?.as_str().to_owned(),
        folder: volume.volume_path(Path::new(""))?.display().to_string(),
        is_unsized: volume.is_unsized_volume(),
    })
}

impl Room {
    /// Iterates over the offered volumes, and the resources that are reserved for one.
    pub(crate) fn bound(&self) -> impl Iterator<Item = &Resource> {
        self.volumes
            .values()
            .chain(self.reserved.values().flatten())
    }

    /// Returns whether the volume with this ID is offered.
    pub(crate) fn has_volume(&self, id: &VolumeId) -> bool {
        self.volumes.contains_key(id)
    }

    /// Returns the offered resources that are reserved with these volumes.
    pub(super) fn reserved_with(&self, volumes: &BTreeMap<String, VolumeId>) -> Resources {
        let parts = volumes.values().filter_map(|id| self.reserved.get(id));
        parts.flatten().cloned().collect()
    }

    /// Returns resources as they are once reserved for a volume, and adds the operation for that.
    /// Those that have the scheduler's role already can't be reserved again, and stay as they are.
    pub(super) fn reserve(
        &self,
        resources: &Resources,
        id: &VolumeId,
        further_labels: Vec<Label>,
        operations: &mut Vec<Operation>,
    ) -> Resources {
        let labels = [label(VOLUME_LABEL, id.as_str())]
            .into_iter()
            .chain(further_labels);
        let reservation = Reservation {
            kind: ReservationKind::Dynamic,
            role: self.role.clone(),
            principal: self.principal.as_deref().map(Arc::from),
            labels: Some(Labels {
                labels: labels.collect(),
            }),
        };
        let has_role = |it: &Resource| it.reservation_role() == Some(&self.role);
        let reserved = (resources.filter(|it| !has_role(it))).push_reservation(&reservation);
        operations.extend(reserve(&reserved));
        reserved + &resources.filter(has_role)
    }

    /// Finds the disk space for a new volume of a task.
    pub(super) fn find_space(
        &self,
        usable: &Resources,
        choice: &DiskChoice,
        megabytes: u64,
    ) -> Result<Resource, Shortage> {
        let found = if choice.is_unsized {
            // Only a new reservation can have the label that lifts the quota.
            let usable = usable.filter(|it| it.reservation_role() != Some(&self.role));
            find_disk(&usable, &self.role, choice, megabytes)
        } else {
            find_disk(usable, &self.role, choice, megabytes)
        };
        found.ok_or(Shortage::Disk)
    }

    /// Adds the operations that make a volume of disk space, and returns the volume.
    pub(super) fn create(
        &self,
        disk: Resource,
        (volume, choice): (&Volume, &DiskChoice),
        (id, birth): (&VolumeId, &Birth),
        is_shared: bool,
        operations: &mut Vec<Operation>,
    ) -> Option<v1::Resource> {
        let disk = Resources::from_iter([disk]);
        let mark = choice
            .is_unsized
            .then(|| label(UNSIZED_VOLUME_LABEL, "true"));
        let labels = mark.into_iter().chain([birth.to_label()]).collect();
        let reserved = self.reserve(&disk, id, labels, operations);
        let mut created = reserved.to_proto().pop()?;
        created.shared = is_shared.then_some(SharedInfo {});
        created.disk = Some(Box::new(DiskInfo {
            persistence: Some(disk_info::Persistence {
                id: id.to_string(),
                principal: self.principal.clone(),
            }),
            volume: Some(super::container::mount(volume)),
            source: created.disk.take().and_then(|disk| disk.source),
        }));
        // Mesos creates no read-only volume. Only a task can ask for that mode.
        let mut writable = created.clone();
        let place = writable.disk.as_mut()?.volume.as_mut()?;
        place.set_mode(v1::volume::Mode::Rw);
        let create = Some(operation::Create {
            volumes: vec![writable],
        });
        operations.push(Operation {
            create,
            ..of(operation::Type::Create)
        });
        Some(created)
    }

    /// Creates a copy of a group's volume, which later tasks on this offer can have. Returns its ID and its disk.
    pub(crate) fn create_shared(
        &mut self,
        (name, birth): (&VolumeName, &Birth),
        size: Option<u64>,
        env: &mut Env<'_>,
    ) -> Result<(VolumeId, Option<Disk>), Shortage> {
        let choice = &size.map_or_else(DiskChoice::without_size, |_| DiskChoice::default());
        let megabytes = size.unwrap_or(UNSIZED_MEGABYTES);
        let mount = &Volume {
            path: name.path(),
            read_only: false,
            source: VolumeSource::Persistent { megabytes },
        };
        let space = self.find_space(&self.free, choice, megabytes)?;
        let id = VolumeId::from(format!("{}{}", name.copy_prefix(), env.uuid()));
        let mut operations = Vec::new();
        let created = self.create(
            space.clone(),
            (mount, choice),
            (&id, birth),
            true,
            &mut operations,
        );
        let created = created.ok_or(Shortage::Disk)?;
        let resource = Resource::from_proto(&created).map_err(|_| Shortage::Disk)?;
        self.free.sub_one(&space);
        self.operations.extend(operations);
        self.volumes.insert(id.clone(), resource);
        Ok((id, disk_of(&created)))
    }

    /// Returns the resource by which a task gets an offered volume at `folder`, in that folder's mode.
    pub(crate) fn share(&self, id: &VolumeId, folder: &Volume) -> Result<v1::Resource, Shortage> {
        let mut resource = self.volumes.get(id).ok_or(Shortage::Volume)?.to_proto();
        resource.disk.get_or_insert_default().volume = Some(super::container::mount(folder));
        Ok(resource)
    }

    /// Lets `take` use the offer in several steps, and undoes all of them if it fails.
    pub(crate) fn all_or_nothing<T>(
        &mut self,
        take: impl FnOnce(&mut Self) -> Result<T, Shortage>,
    ) -> Result<T, Shortage> {
        let before = (self.free.clone(), self.volumes.clone());
        let operations = self.operations.len();
        take(self).inspect_err(|_| {
            (self.free, self.volumes) = before;
            self.operations.truncate(operations);
        })
    }

    /// Grows the offered volumes that are smaller than a task wants them. Returns whether there are
    /// any. Mesos must offer them again before a task can use them.
    pub(crate) fn grow(
        &mut self,
        task: &Task,
        volumes: &BTreeMap<String, VolumeId>,
    ) -> Result<bool, Shortage> {
        let mut has_grown = false;
        for (wanted, megabytes) in task.persistent_volumes() {
            let id = volumes.get(&wanted.path);
            let Some((id, volume)) = id.and_then(|id| Some((id, self.volumes.get(id)?.clone())))
            else {
                continue;
            };
            let size = volume.amount().unwrap_or(Scalar::ZERO);
            let missing = Scalar::round(megabytes as f64).saturating_sub(size);
            // A mount disk can't grow.
            if missing.is_zero() || volume.without_volume().is_exclusive() {
                continue;
            }
            let addition = volume.without_volume().with_amount(missing);
            self.take_addition(id, &addition)?;
            let grow_volume = Some(operation::GrowVolume {
                volume: volume.to_proto(),
                addition: addition.to_proto(),
            });
            self.operations.push(Operation {
                grow_volume,
                ..of(operation::Type::GrowVolume)
            });
            has_grown = true;
        }
        Ok(has_grown)
    }

    /// Takes disk space with the same reservation as a volume, and reserves it first if need be.
    fn take_addition(&mut self, id: &VolumeId, addition: &Resource) -> Result<(), Shortage> {
        let addition = Resources::from_iter([addition.clone()]);
        if (self.reserved.get(id)).is_some_and(|it| it.contains(&addition)) {
            return Ok(());
        }
        let labelled = addition.filter(|it| reserved_for(it).is_some());
        let space = match labelled.is_empty() {
            true => addition,
            false => labelled.pop_reservation(),
        };
        if !self.free.contains(&space) {
            return Err(Shortage::Disk);
        }
        self.free -= space;
        self.operations.extend(reserve(&labelled));
        Ok(())
    }

    /// Returns a part of the resources that are reserved with these volumes.
    pub(crate) fn release(&mut self, volumes: &BTreeMap<String, VolumeId>, part: spec::Resources) {
        let (mut reserved, mut released) = (self.reserved_with(volumes), Resources::new());
        for (name, amount, _) in scalars(part) {
            released += take_up_to(&mut reserved, name, Scalar::round(amount), |_| false);
        }
        self.operations.extend(unreserve(&released));
    }

    /// Returns all that is reserved with a volume, apart from its own disk space.
    pub(crate) fn release_all(&mut self, id: &VolumeId) {
        let reserved = self.reserved.remove(id).unwrap_or_default();
        self.operations.extend(unreserve(&reserved));
    }

    /// Destroys a volume, and returns all that was reserved for it.
    pub(crate) fn destroy(&mut self, id: &VolumeId) {
        let mut reserved = self.reserved.remove(id).unwrap_or_default();
        if let Some(volume) = self.volumes.remove(id) {
            let destroy = Some(operation::Destroy {
                volumes: vec![volume.to_proto()],
            });
            self.operations.push(Operation {
                destroy,
                ..of(operation::Type::Destroy)
            });
            if reserved_for(&volume).is_some() {
                reserved.add_one(volume.without_volume());
            }
        }
        self.operations.extend(unreserve(&reserved));
    }
}

fn label(key: &str, value: &str) -> Label {
    Label {
        key: key.to_owned(),
        value: Some(value.to_owned()),
    }
}

fn reserve(resources: &Resources) -> Option<Operation> {
    (!resources.is_empty()).then(|| Operation {
        reserve: Some(operation::Reserve {
            resources: resources.to_proto(),
            source: Vec::new(),
        }),
        ..of(operation::Type::Reserve)
    })
}

fn unreserve(resources: &Resources) -> Option<Operation> {
    (!resources.is_empty()).then(|| Operation {
        unreserve: Some(operation::Unreserve {
            resources: resources.to_proto(),
        }),
        ..of(operation::Type::Unreserve)
    })
}
