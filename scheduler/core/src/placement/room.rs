//! The resources of an offer while tasks are placed on it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use extensions::descriptions::Birth;
use messages::binary::encoded_size;
use messages::v1::offer::{Operation, operation};
use messages::v1::{self, Offer, OfferId, TaskInfo};
use model::resources::{Resource, Scalar, Value, ValueRef};
use model::{Resources, Role};
use runtime_core::Env;

use super::disks::has_disks;
use super::volumes::{disk_of, volume_of};
use crate::VolumeId;
use crate::spec::{self, HostPort, Port, Spec, Task};
use crate::state::{Agent, Disk, Shortage};

/// Size of the launches on one offer from which it takes no more. The master refuses a call of more
/// than 64 MB.
const MAX_LAUNCH_BYTES: usize = 16 << 20;

/// An offer, with what is left of it and the operations that use the rest.
pub(crate) struct Room {
    pub(crate) offer: OfferId,
    pub(crate) agent: Arc<Agent>,
    pub(crate) role: Role,
    pub(super) principal: Option<String>,
    /// The resources that any task may use.
    pub(super) free: Resources,
    /// The persistent volumes, by their IDs.
    pub(super) volumes: BTreeMap<VolumeId, Resource>,
    /// The other resources that are reserved for a volume's instance, by the volume's ID.
    pub(super) reserved: BTreeMap<VolumeId, Resources>,
    pub(super) operations: Vec<Operation>,
    tasks: Vec<TaskInfo>,
    /// The encoded size of its launches.
    launch_bytes: usize,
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
    pub(crate) volumes: BTreeMap<String, VolumeId>,
    /// The IDs of the group's volumes that the task gets.
    pub(crate) group_volumes: BTreeSet<VolumeId>,
    /// The disk of each volume that the task uses, by the volume's ID.
    pub(crate) disks: BTreeMap<VolumeId, Disk>,
    /// The resources that stay reserved with the volumes after the task.
    pub(crate) reserved: Option<spec::Resources>,
}

/// An allotment while it is not certain that all of it fits.
struct Draft {
    /// The rest of the free resources that the task accepts.
    usable: Resources,
    /// The rest of the resources that are reserved for its instance.
    own: Resources,
    /// The ID of the volume for which further resources are reserved, if it has one.
    volume: Option<VolumeId>,
    /// The free resources that it takes.
    taken: Resources,
    operations: Vec<Operation>,
}

impl Room {
    /// Returns the whole of an offer that is made to `role`.
    pub(crate) fn new(offer: &Offer, role: &Role, principal: Option<String>) -> Self {
        let mut offered = Resources::from_proto_lossy(&offer.resources);
        offered.unallocate();
        let mut room = Self {
            offer: offer.id.clone(),
            agent: Agent::of(offer),
            role: role.clone(),
            principal,
            free: Resources::new(),
            volumes: BTreeMap::new(),
            reserved: BTreeMap::new(),
            operations: Vec::new(),
            tasks: Vec::new(),
            launch_bytes: 0,
        };
        for resource in offered.iter().filter(|it| !it.is_revocable()).cloned() {
            match volume_of(&resource).map(VolumeId::from) {
                Some(id) if resource.is_persistent_volume() => {
                    room.volumes.insert(id, resource);
                }
                Some(id) => room.reserved.entry(id).or_default().add_one(resource),
                // Another framework keeps these for a task that is stopped.
                None if resource.has_reservation_labels() => {}
                None => room.free.add_one(resource),
            }
        }
        room
    }

    /// Takes what a task needs, or nothing. `volumes` are those that its instance has already; others
    /// are created with the `births` of their paths. With volumes, a service's CPUs and memory are reserved, too.
    pub(crate) fn take(
        &mut self,
        spec: &Spec,
        volumes: &BTreeMap<String, VolumeId>,
        births: &BTreeMap<String, Birth>,
        env: &mut Env<'_>,
    ) -> Result<Allotment, Shortage> {
        if self.is_full() {
            return Err(Shortage::CallSize);
        }
        let task = &spec.task;
        let mut allotment = Allotment {
            volumes: volumes.clone(),
            ..Allotment::default()
        };
        for (volume, _) in task.persistent_volumes() {
            let id = allotment.volumes.entry(volume.path.clone());
            id.or_insert_with(|| env.uuid().to_string().into());
        }
        let mut draft = Draft {
            usable: self.free.filter(|resource| is_accepted(task, resource)),
            own: self.reserved_with(volumes),
            volume: spec
                .service()
                .and(allotment.volumes.values().next())
                .cloned(),
            taken: Resources::new(),
            operations: Vec::new(),
        };
        let held = amounts(&draft.own);
        allotment.reserved = (draft.volume.as_ref()).map(|_| held.max(task.total_resources()));

        let mut resources = self.take_scalars(task.resources, &mut draft)?;
        let mut ports = Resources::new();
        allotment.ports =
            take_ports(task, &mut draft.usable, &mut ports, env).ok_or(Shortage::Ports)?;
        draft.taken += &ports;
        resources += ports;
        allotment.resources = resources.to_proto();
        for container in task.containers() {
            let part = self.take_scalars(container.task.resources, &mut draft)?;
            allotment.containers.push(part.to_proto());
        }
        for (volume, megabytes) in task.persistent_volumes() {
            let id = allotment.volumes.get(&volume.path);
            let id = id.ok_or(Shortage::Volume)?;
            let resource = if volumes.contains_key(&volume.path) {
                self.share(id, volume)?
            } else {
                let choice = task.disk_of(volume);
                let disk = self.find_space(&draft.usable, choice, megabytes)?;
                draft.usable.sub_one(&disk);
                draft.taken.add_one(disk.clone());
                let birth = births.get(&volume.path).ok_or(Shortage::Volume)?;
                let created = self.create(
                    disk,
                    (volume, choice),
                    (id, birth),
                    false,
                    &mut draft.operations,
                );
                created.ok_or(Shortage::Disk)?
            };
            let disk = disk_of(&resource).map(|disk| (id.clone(), disk));
            allotment.disks.extend(disk);
            allotment.resources.push(resource);
        }
        self.free -= draft.taken;
        self.operations.extend(draft.operations);
        Ok(allotment)
    }

    /// Takes CPUs, memory, disk space and GPUs, first from those that are reserved for the instance.
    fn take_scalars(
        &self,
        wanted: spec::Resources,
        draft: &mut Draft,
    ) -> Result<Resources, Shortage> {
        let (mut own, mut further) = (Resources::new(), Resources::new());
        // Other tasks prefer the role's resources, and only unreserved ones can get a label.
        let is_second_choice = |it: &Resource| it.is_unreserved() == draft.volume.is_none();
        for (name, amount, shortage) in scalars(wanted) {
            let amount = Scalar::round(amount);
            own += take_up_to(&mut draft.own, name, amount, |_| false);
            let missing = amount.saturating_sub(own.scalar(name));
            further += take_up_to(&mut draft.usable, name, missing, is_second_choice);
            if further.scalar(name) < missing {
                return Err(shortage);
            }
        }
        draft.taken += &further;
        if let Some(id) = &draft.volume {
            further = self.reserve(&further, id, Vec::new(), &mut draft.operations);
        }
        Ok(own + &further)
    }

    /// Takes what a task needs, so that no other task gets it. Returns `None` if it doesn't fit, or would create volumes.
    pub(crate) fn set_aside(&mut self, spec: &Spec, env: &mut Env<'_>) -> Option<Resources> {
        if spec.task.has_persistent_volumes() {
            return None;
        }
        let before = self.free.clone();
        self.take(spec, &BTreeMap::new(), &BTreeMap::new(), env)
            .ok()?;
        Some(before - &self.free)
    }

    /// Undoes [`Self::set_aside`].
    pub(crate) fn put_back(&mut self, resources: &Resources) {
        self.free += resources;
    }

    /// Returns whether the rest of the offer is enough for a task without volumes of its own.
    pub(crate) fn fits(&self, task: &Task) -> bool {
        shortage(task, &self.free).is_none()
    }

    /// Returns whether further launches must wait for the agent's next offer.
    pub(crate) fn is_full(&self) -> bool {
        self.launch_bytes >= MAX_LAUNCH_BYTES
    }

    /// Adds a task whose resources were taken.
    pub(crate) fn launch(&mut self, task: TaskInfo) {
        self.launch_bytes += encoded_size(&task);
        self.tasks.push(task);
    }

    /// Adds a group of tasks whose resources were taken.
    pub(crate) fn launch_group(&mut self, group: operation::LaunchGroup) {
        self.launch_bytes += encoded_size(&group);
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

pub(super) fn of(kind: operation::Type) -> Operation {
    Operation {
        r#type: Some(kind.into()),
        ..Operation::default()
    }
}

fn is_accepted(task: &Task, resource: &Resource) -> bool {
    let role = resource.reservation_role().map_or("*", Role::as_str);
    task.accepted_roles.is_empty() || task.accepted_roles.iter().any(|it| it == role)
}

pub(crate) fn scalars(resources: spec::Resources) -> [(&'static str, f64, Shortage); 4] {
    [
        ("cpus", resources.cpus, Shortage::Cpus),
        ("mem", resources.mem, Shortage::Mem),
        ("disk", resources.disk, Shortage::Disk),
        ("gpus", resources.gpus.into(), Shortage::Gpus),
    ]
}

/// Returns the amounts of CPUs, memory, space on the root disk and GPUs.
pub(crate) fn amounts(resources: &Resources) -> spec::Resources {
    let plain = resources.filter(|it| it.disk().is_none());
    spec::Resources {
        cpus: plain.cpus().to_f64(),
        mem: plain.mem().to_f64(),
        disk: plain.disk().to_f64(),
        gpus: plain.gpus().to_f64() as u32,
    }
}

/// Takes an amount of a resource, or as much as there is. Disk space comes from the root disk.
pub(super) fn take_up_to(
    pool: &mut Resources,
    name: &str,
    amount: Scalar,
    is_second_choice: impl Fn(&Resource) -> bool,
) -> Resources {
    let is_wanted = |it: &&Resource| it.name() == name && it.disk().is_none();
    let mut parts = Vec::from_iter(pool.iter().filter(is_wanted));
    parts.sort_by_key(|part| is_second_choice(part));
    let (mut missing, mut taken) = (amount, Resources::new());
    for part in parts {
        let share = part.amount().unwrap_or(Scalar::ZERO).min(missing);
        missing = missing.saturating_sub(share);
        taken.add_one(part.with_amount(share));
    }
    *pool -= &taken;
    taken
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

/// Returns what these resources of an agent lack for a task.
pub(crate) fn shortage(task: &Task, resources: &Resources) -> Option<Shortage> {
    let usable = resources.filter(|it| is_accepted(task, it) || volume_of(it).is_some());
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
    if !has_disks(&usable, task) {
        return Some(Shortage::Disk);
    }
    let lacks_any = task.ports.iter().any(|it| it.host == HostPort::Any)
        && port_ranges(&usable).next().is_none();
    (lacks_any || !has_fixed_ports(task, &usable)).then_some(Shortage::Ports)
}

pub(crate) fn has_fixed_ports(task: &Task, resources: &Resources) -> bool {
    let lacks = |port: &Port| matches!(port.host, HostPort::Fixed(it) if find_port(resources, it).is_none());
    !task.ports.iter().any(lacks)
}
