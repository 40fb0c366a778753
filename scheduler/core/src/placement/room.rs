//! The resources of an offer while tasks are placed on it.

use std::collections::BTreeMap;
use std::sync::Arc;

use messages::v1::offer::{Operation, operation};
use messages::v1::resource::{DiskInfo, disk_info};
use messages::v1::{self, Offer, OfferId, TaskInfo};
use model::resources::{Reservation, ReservationKind, Resource, Scalar, Value, ValueRef};
use model::{Resources, Role};
use runtime_core::Env;

use crate::spec::{self, HostPort, Port, Task, Volume};
use crate::state::{Agent, Shortage};

/// Key of the label on a reservation for a persistent volume. Its value is the volume's ID.
const VOLUME_LABEL: &str = "mesos-scheduler-volume";

/// An offer, with what is left of it and the operations that use the rest.
pub(crate) struct Room {
    pub(crate) offer: OfferId,
    pub(crate) agent: Arc<Agent>,
    role: Role,
    principal: Option<String>,
    /// The resources that any task may use.
    free: Resources,
    /// The persistent volumes, and the reservations that were made for one, by the volume's ID.
    volumes: BTreeMap<String, Resource>,
    operations: Vec<Operation>,
    tasks: Vec<TaskInfo>,
}

/// The resources that a task gets.
#[derive(Debug, Default)]
pub(crate) struct Allotment {
    pub(crate) resources: Vec<v1::Resource>,
    /// For a pod, the resources of each container. The others are its executor's.
    pub(crate) containers: Vec<Vec<v1::Resource>>,
    /// The agent's port for each of the task's.
    pub(crate) ports: Vec<Option<u16>>,
    /// The ID of each persistent volume, by its path.
    pub(crate) volumes: BTreeMap<String, String>,
}

impl Room {
    /// Returns the whole of an offer, for a framework with one role.
    pub(crate) fn new(offer: &Offer, role: &Role, principal: Option<String>) -> Self {
        let mut offered = Resources::from_proto_lossy(&offer.resources);
        offered.unallocate();
        let (mut free, mut volumes) = (Resources::new(), BTreeMap::new());
        for resource in &offered {
            match resource.persistence_id().or_else(|| reserved_for(resource)) {
                Some(id) => drop(volumes.insert(id.to_owned(), resource.clone())),
                None if resource.disk().is_some() || resource.is_revocable() => {}
                None => free.add_one(resource.clone()),
            }
        }
        Self {
            offer: offer.id.clone(),
            agent: Agent::of(offer),
            role: role.clone(),
            principal,
            free,
            volumes,
            operations: Vec::new(),
            tasks: Vec::new(),
        }
    }

    /// Iterates over the IDs of the persistent volumes.
    pub(crate) fn volume_ids(&self) -> impl Iterator<Item = &String> {
        self.volumes.keys()
    }

    /// Takes what a task needs, or nothing. `volumes` are those that its instance has already; others
    /// are created.
    pub(crate) fn take(
        &mut self,
        task: &Task,
        volumes: &BTreeMap<String, String>,
        env: &mut Env<'_>,
    ) -> Result<Allotment, Shortage> {
        let mut usable = self.free.filter(|resource| is_accepted(task, resource));
        let mut taken = take_scalars(&mut usable, task.resources)?;
        let ports = take_ports(task, &mut usable, &mut taken, env).ok_or(Shortage::Ports)?;
        let mut allotment = Allotment {
            resources: taken.to_proto(),
            containers: Vec::new(),
            ports,
            volumes: volumes.clone(),
        };
        for container in task.containers() {
            let part = take_scalars(&mut usable, container.task.resources)?;
            allotment.containers.push(part.to_proto());
            taken += part;
        }
        for id in volumes.values() {
            let volume = self.volumes.get(id).filter(|it| it.is_persistent_volume());
            allotment
                .resources
                .push(volume.ok_or(Shortage::Volume)?.to_proto());
        }
        let mut operations = Vec::new();
        for (volume, megabytes) in task.persistent_volumes() {
            if volumes.contains_key(&volume.path) {
                continue;
            }
            let disk = self.find_disk(&usable, megabytes).ok_or(Shortage::Disk)?;
            usable.sub_one(&disk);
            taken.add_one(disk.clone());
            let id = env.uuid().to_string();
            allotment
                .resources
                .push(self.create(disk, volume, &id, &mut operations));
            allotment.volumes.insert(volume.path.clone(), id);
        }
        self.free -= taken;
        self.operations.extend(operations);
        Ok(allotment)
    }

    /// Finds disk space in one piece, since a volume has one reservation.
    fn find_disk(&self, usable: &Resources, megabytes: u64) -> Option<Resource> {
        let size = Scalar::round(megabytes as f64);
        let fits = |it: &&Resource| it.name() == "disk" && it.amount().is_some_and(|it| it >= size);
        let disks = usable.iter().filter(fits);
        let disk = disks.max_by_key(|disk| disk.reservation_role() == Some(&self.role))?;
        Some(disk.with_amount(size))
    }

    /// Adds the operations that make a volume of disk space, and returns the volume.
    fn create(
        &self,
        mut disk: Resource,
        volume: &Volume,
        id: &str,
        operations: &mut Vec<Operation>,
    ) -> v1::Resource {
        if disk.reservation_role() != Some(&self.role) {
            let label = v1::Label {
                key: VOLUME_LABEL.to_owned(),
                value: Some(id.to_owned()),
            };
            let mut reservations = disk.reservations().to_vec();
            reservations.push(Reservation {
                kind: ReservationKind::Dynamic,
                role: self.role.clone(),
                principal: self.principal.as_deref().map(Arc::from),
                labels: Some(v1::Labels {
                    labels: vec![label],
                }),
            });
            disk.set_reservations(reservations);
            let reserve = operation::Reserve {
                resources: vec![disk.to_proto()],
                source: Vec::new(),
            };
            operations.push(Operation {
                reserve: Some(reserve),
                ..of(operation::Type::Reserve)
            });
        }
        let mut created = disk.to_proto();
        created.disk = Some(Box::new(DiskInfo {
            persistence: Some(disk_info::Persistence {
                id: id.to_owned(),
                principal: self.principal.clone(),
            }),
            volume: Some(super::container::mount(volume)),
            source: None,
        }));
        let create = operation::Create {
            volumes: vec![created.clone()],
        };
        operations.push(Operation {
            create: Some(create),
            ..of(operation::Type::Create)
        });
        created
    }

    /// Destroys a volume, and returns the disk space that was reserved for it.
    pub(crate) fn destroy(&mut self, id: &str) {
        let Some(volume) = self.volumes.remove(id) else {
            return;
        };
        if volume.is_persistent_volume() {
            let destroy = Some(operation::Destroy {
                volumes: vec![volume.to_proto()],
            });
            self.operations.push(Operation {
                destroy,
                ..of(operation::Type::Destroy)
            });
        }
        if reserved_for(&volume).is_some() {
            let resources = vec![volume.without_volume().to_proto()];
            let unreserve = Some(operation::Unreserve { resources });
            self.operations.push(Operation {
                unreserve,
                ..of(operation::Type::Unreserve)
            });
        }
    }

    /// Adds a task whose resources were taken.
    pub(crate) fn launch(&mut self, task: TaskInfo) {
        self.tasks.push(task);
    }

    /// Adds a group of tasks whose resources were taken.
    pub(crate) fn launch_group(&mut self, group: operation::LaunchGroup) {
        self.operations.push(Operation {
            launch_group: Some(group),
            ..of(operation::Type::LaunchGroup)
        });
    }

    /// Returns the operations for the offer. Without any, it is declined.
    pub(crate) fn into_operations(mut self) -> Vec<Operation> {
        if !self.tasks.is_empty() {
            let launch = Some(operation::Launch {
                task_infos: self.tasks,
            });
            self.operations.push(Operation {
                launch,
                ..of(operation::Type::Launch)
            });
        }
        self.operations
    }
}

fn of(kind: operation::Type) -> Operation {
    Operation {
        r#type: Some(kind.into()),
        ..Operation::default()
    }
}

/// Returns the ID of the volume for which a scheduler has reserved a resource.
fn reserved_for(resource: &Resource) -> Option<&str> {
    let labels = &resource.reservations().last()?.labels.as_ref()?.labels;
    let label = labels.iter().find(|label| label.key == VOLUME_LABEL)?;
    label.value.as_deref()
}

fn is_accepted(task: &Task, resource: &Resource) -> bool {
    let role = resource.reservation_role().map_or("*", Role::as_str);
    task.accepted_roles.is_empty() || task.accepted_roles.iter().any(|it| it == role)
}

fn scalars(resources: spec::Resources) -> [(&'static str, f64, Shortage); 4] {
    [
        ("cpus", resources.cpus, Shortage::Cpus),
        ("mem", resources.mem, Shortage::Mem),
        ("disk", resources.disk, Shortage::Disk),
        ("gpus", resources.gpus.into(), Shortage::Gpus),
    ]
}

fn take_scalars(usable: &mut Resources, wanted: spec::Resources) -> Result<Resources, Shortage> {
    let mut taken = Resources::new();
    for (name, amount, shortage) in scalars(wanted) {
        taken += take_scalar(usable, name, amount).ok_or(shortage)?;
    }
    Ok(taken)
}

/// Takes an amount of a resource, the reserved part first.
fn take_scalar(usable: &mut Resources, name: &str, amount: f64) -> Option<Resources> {
    let mut parts: Vec<_> = usable.iter().filter(|it| it.name() == name).collect();
    parts.sort_by_key(|part| part.is_unreserved());
    let (mut missing, mut taken) = (Scalar::round(amount), Resources::new());
    for part in parts {
        let share = part.amount()?.min(missing);
        missing = missing.saturating_sub(share);
        taken.add_one(part.with_amount(share));
    }
    *usable -= taken.clone();
    missing.is_zero().then_some(taken)
}

/// Takes the task's ports. The fixed ones go first, so that no other takes their numbers.
fn take_ports(
    task: &Task,
    usable: &mut Resources,
    taken: &mut Resources,
    env: &mut Env<'_>,
) -> Option<Vec<Option<u16>>> {
    let mut numbers = vec![None; task.ports.len()];
    let mut order: Vec<_> = task.ports.iter().zip(&mut numbers).collect();
    order.sort_by_key(|(port, _)| port.host == HostPort::Any);
    for (port, number) in order {
        *number = match port.host {
            HostPort::None => continue,
            HostPort::Fixed(fixed) => Some(fixed),
            HostPort::Any
                if port.wants_service_port && find_port(usable, port.service).is_some() =>
            {
                Some(port.service)
            }
            HostPort::Any => Some(random_port(usable, env)?),
        };
        // A port for TCP and one for UDP may have the same number.
        if find_port(taken, (*number)?).is_none() {
            let resource = find_port(usable, (*number)?)?;
            usable.sub_one(&resource);
            taken.add_one(resource);
        }
    }
    Some(numbers)
}

fn port_ranges(resources: &Resources) -> impl Iterator<Item = (&Resource, u64, u64)> {
    let ports = resources.iter().filter(|it| it.name() == "ports");
    ports.flat_map(|resource| {
        let ranges = match resource.value() {
            ValueRef::Ranges(ranges) => ranges.as_slice(),
            _ => &[],
        };
        let valid = ranges
            .iter()
            .map(|(first, last)| (*first.max(&1), *last.min(&65_535)));
        valid
            .filter(|(first, last)| first <= last)
            .map(move |(first, last)| (resource, first, last))
    })
}

fn find_port(resources: &Resources, number: u16) -> Option<Resource> {
    let number = u64::from(number);
    let (within, ..) =
        port_ranges(resources).find(|(_, first, last)| (*first..=*last).contains(&number))?;
    let mut port = Resource::new(
        "ports",
        Value::Ranges([(number, number)].into_iter().collect()),
    );
    port.set_reservations(within.reservations().to_vec());
    Some(port)
}

/// Picks a random port, so that a stale address rarely leads to another task.
fn random_port(usable: &Resources, env: &mut Env<'_>) -> Option<u16> {
    let count: u64 = port_ranges(usable)
        .map(|(_, first, last)| last - first + 1)
        .sum();
    let mut index = env.uuid().as_u64_pair().1.checked_rem(count)?;
    for (_, first, last) in port_ranges(usable) {
        if index <= last - first {
            return u16::try_from(first + index).ok();
        }
        index -= last - first + 1;
    }
    None
}

/// Returns what an agent with these resources lacks for a task, even if nothing else runs there.
pub(crate) fn shortage_on_idle_agent(task: &Task, total: &Resources) -> Option<Shortage> {
    let usable = total.filter(|resource| is_accepted(task, resource));
    let volumes: u64 = task.persistent_volumes().map(|(_, size)| size).sum();
    for (name, amount, shortage) in scalars(task.total_resources()) {
        let more = if shortage == Shortage::Disk {
            volumes as f64
        } else {
            0.0
        };
        if usable.scalar(name) < Scalar::round(amount + more) {
            return Some(shortage);
        }
    }
    let lacks = |port: &Port| match port.host {
        HostPort::Any => port_ranges(&usable).next().is_none(),
        HostPort::Fixed(number) => find_port(&usable, number).is_none(),
        HostPort::None => false,
    };
    task.ports.iter().any(lacks).then_some(Shortage::Ports)
}
