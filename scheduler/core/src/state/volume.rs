//! Persistent volumes and their copies.
//!
//! A volume belongs to an instance or to a group. Each of its copies is one persistent volume of Mesos, on one agent.
//! Tasks get only the *current* copy. A move, an import and `abandon` bring a copy of a later generation, and the
//! former one stays until a user destroys it.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

pub use extensions::descriptions::Successor;
use extensions::descriptions::{Birth, Description};
use serde::{Deserialize, Serialize};

use super::{Agent, Instance, State, VolumeMove, instance_prefix};
use crate::spec::{GroupVolume, PLACEHOLDER_PATH, Task, stable_hash};
use crate::{InstanceId, Name, Timestamp, VolumeId};

/// Data that outlives tasks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Volume {
    /// Its owner and name.
    pub name: VolumeName,
    /// Its copies. At most one is current, and at most one is incoming.
    pub copies: Vec<VolumeCopy>,
    /// The move or import that brings its next copy, until that is finished or cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moving: Option<VolumeMove>,
    /// The instance's number of launches when it was removed, so that task IDs stay unique if it returns.
    #[serde(default)]
    pub launches: u32,
}

/// The identity of a volume. It stays the same for all copies.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VolumeName {
    /// Its owner.
    pub owner: Owner,
    /// Its name in the group, or its path in the instance's sandbox.
    pub name: String,
}

/// The owner of a volume.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Owner {
    /// A group. All its services and jobs that name the volume get the same data.
    Group(Name),
    /// An instance of a service or job. The workload has that instance only while one of its volumes has a current copy.
    Instance(Name, InstanceId),
}

/// The data of a volume on one agent.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct VolumeCopy {
    /// Its persistence ID in Mesos.
    pub id: VolumeId,
    /// The agent that had it last.
    pub agent: Arc<Agent>,
    /// Its rank among the volume's copies. 0 for one that release 1.13 has left behind.
    pub generation: u32,
    /// Its state.
    pub state: CopyState,
    /// Its disk space. The first releases did not store that.
    pub disk: Option<Disk>,
    /// Time of its creation, abandonment or change of agent ID. Lists of agents from before then are ignored for it.
    pub since: Timestamp,
    /// Time when its latest task ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<Timestamp>,
    /// Whether its agent is known to store a description of it.
    #[serde(default)]
    pub is_described: bool,
}

/// The state of a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CopyState {
    /// Tasks get it, and none is known to have started on it.
    Empty {
        /// Number of tasks that may have started on it.
        launches: u32,
    },
    /// Tasks get it.
    Current,
    /// A move or an import fills it.
    Incoming,
    /// The restored state had it as the current copy, but a later one exists that has not been found. Tasks wait.
    Outdated(Successor),
    /// A user has given it up. It becomes current again if it returns before it has a successor.
    Abandoned(Option<Successor>),
    /// Its data has moved on. No task gets it again.
    Replaced(Successor),
    /// It is destroyed as soon as no task has it.
    Discarded,
}

/// The disk space of a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    /// The reserved size.
    pub megabytes: u64,
    /// The role for which it is reserved.
    pub role: String,
    /// The folder on the agent. A relative one is in the agent's `--work_dir`.
    pub folder: String,
    /// Whether the data may grow beyond the reserved size.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unsized: bool,
}

// === impl VolumeName ===

impl VolumeName {
    /// Names the volume that `consumer` gets from its group. Returns `None` outside of groups.
    pub fn in_group_of(consumer: &Name, name: &str) -> Option<Self> {
        Some(Self {
            owner: Owner::Group(consumer.group()?),
            name: name.to_owned(),
        })
    }

    /// Names a volume of an instance.
    pub fn of_instance(workload: &Name, instance: &InstanceId, path: &str) -> Self {
        Self {
            owner: Owner::Instance(workload.clone(), instance.clone()),
            name: path.to_owned(),
        }
    }

    /// Names the volume to which a copy says it belongs.
    pub(crate) fn of(description: &Description) -> Option<Self> {
        let (owner, name) = (description.owner.parse().ok()?, description.name.clone());
        let owner = match &description.instance {
            Some(id) => Owner::Instance(owner, id.as_str().into()),
            None => Owner::Group(owner),
        };
        Some(Self { owner, name })
    }

    /// Names the volume for which a copy was created, if it has this owner.
    pub(crate) fn of_birth(birth: &Birth, owner: &Name) -> Option<Self> {
        (stable_hash(owner.as_str()) == birth.owner_hash).then(|| Self {
            owner: match &birth.instance {
                Some(uuid) => Owner::Instance(
                    owner.clone(),
                    format!("{}{uuid}", instance_prefix(owner)).into(),
                ),
                None => Owner::Group(owner.clone()),
            },
            name: birth.name.clone(),
        })
    }

    /// Describes its copy of a generation.
    pub(crate) fn describe(&self, generation: u32, scheduler: &str) -> Description {
        Description {
            scheduler: scheduler.to_owned(),
            owner: self.owner.name().to_string(),
            instance: match &self.owner {
                Owner::Group(_) => None,
                Owner::Instance(_, id) => Some(id.to_string()),
            },
            name: self.name.clone(),
            generation,
            replaced_by: None,
        }
    }

    /// Returns whether it has no data, and only holds an instance's place. `spec/volume.rs` says why.
    pub fn is_placeholder(&self) -> bool {
        matches!(self.owner, Owner::Instance(..)) && self.name == PLACEHOLDER_PATH
    }

    /// Returns the path with which its copies are created.
    pub fn path(&self) -> String {
        match self.owner {
            Owner::Group(_) => GroupVolume::folder_for(&self.name),
            Owner::Instance(..) => self.name.clone(),
        }
    }

    /// Returns the start of the IDs of a group volume's copies. That is all that a copy without a description tells.
    pub(crate) fn copy_prefix(&self) -> String {
        let name = self.to_string();
        // Names may have a `_` of their own, so the hash tells `shop/db_data` from `shop_db/data`.
        let hash = stable_hash(&name) >> 32;
        format!("{}.volume-{hash:08x}-", name.replace('/', "_"))
    }
}

impl fmt::Display for VolumeName {
    /// Writes the name by which commands find the volume: `shop/html`, or that of its instance.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.owner {
            Owner::Group(group) => write!(f, "{group}/{}", self.name),
            Owner::Instance(workload, _) if self.is_placeholder() => workload.fmt(f),
            Owner::Instance(workload, id) => f.write_str(&extensions::task_names::shown_in(
                workload.as_str(),
                id.as_str(),
            )),
        }
    }
}

impl Owner {
    /// Returns the name of the group, or of the instance's workload. Rights to the volume follow that name.
    pub fn name(&self) -> &Name {
        let (Self::Group(name) | Self::Instance(name, _)) = self;
        name
    }
}

// === impl Volume ===

impl Volume {
    pub(crate) fn new(name: VolumeName) -> Self {
        Self {
            name,
            copies: Vec::new(),
            moving: None,
            launches: 0,
        }
    }

    /// Returns the copy that tasks get, or wait for.
    pub fn current(&self) -> Option<&VolumeCopy> {
        self.copies.iter().find(|it| it.is_current())
    }

    /// Returns the copy that a move or an import fills.
    pub fn incoming(&self) -> Option<&VolumeCopy> {
        self.copies
            .iter()
            .find(|it| it.state == CopyState::Incoming)
    }

    /// Iterates over the copies that hold data of their own, and are not about to be destroyed.
    pub fn kept(&self) -> impl Iterator<Item = &VolumeCopy> {
        let is_kept =
            |it: &&VolumeCopy| !matches!(it.state, CopyState::Incoming | CopyState::Discarded);
        self.copies.iter().filter(is_kept)
    }

    /// Returns the copy with the latest data, unless that has been destroyed or is not known.
    pub fn newest(&self) -> Option<&VolumeCopy> {
        let open = self.kept().filter(|it| it.successor().is_none());
        // An abandoned copy has later data than an empty one in its place.
        open.max_by_key(|it| (!it.is_empty(), it.is_current(), it.generation, it.since))
    }

    /// Returns the role for which its disk space is reserved, if that is stored.
    pub(crate) fn role(&self) -> Option<&str> {
        let copy = self.current().or(self.kept().next())?;
        Some(&copy.disk.as_ref()?.role)
    }

    /// Returns the reserved size of its current copy in MB. If that is not stored, the size in its task must do.
    pub fn reserved_megabytes(&self, task: &Task) -> Option<u64> {
        let stored = self.current()?.disk.as_ref().map(|it| it.megabytes);
        let mut defined = task.persistent_volumes();
        stored.or_else(|| Some(defined.find(|(it, _)| it.path == self.name.name)?.1))
    }

    /// Returns a generation above that of all copies, including those that it has only heard of.
    pub(crate) fn next_generation(&self) -> u32 {
        let heard = self.copies.iter().filter_map(VolumeCopy::successor);
        let own = self.copies.iter().map(|it| it.generation);
        let latest = own.chain(heard.map(|it| it.generation)).max();
        latest.unwrap_or(0).saturating_add(1)
    }

    pub(crate) fn copy_mut(&mut self, id: &VolumeId) -> Option<&mut VolumeCopy> {
        self.copies.iter_mut().find(|it| it.id == *id)
    }

    /// Makes a copy the current one, with data. It becomes the successor of the others.
    pub(crate) fn make_current(&mut self, id: &VolumeId) {
        let Some(copy) = self.copy_mut(id) else {
            return;
        };
        copy.state = CopyState::Current;
        let successor = copy.as_successor();
        for other in self.copies.iter_mut().filter(|it| it.id != *id) {
            match other.state {
                _ if other.is_current() && self.name.is_placeholder() => {
                    other.state = CopyState::Discarded;
                }
                _ if other.is_current() => other.state = CopyState::Replaced(successor.clone()),
                CopyState::Abandoned(None) => {
                    other.state = CopyState::Abandoned(Some(successor.clone()));
                }
                _ => {}
            }
        }
    }

    /// Records that a copy says it was replaced. Unless the volume has that later copy, tasks wait for it.
    pub(crate) fn record_successor(&mut self, id: &VolumeId, successor: &Successor) {
        let is_found =
            (self.kept()).any(|it| it.id != *id && it.generation >= successor.generation);
        let waiting = self.current().map_or(id, |it| &it.id).clone();
        for copy in &mut self.copies {
            let is_news = copy
                .successor()
                .is_none_or(|it| it.generation <= successor.generation);
            if copy.id == waiting && is_news && (!is_found || copy.is_current() && copy.id == *id) {
                copy.state = CopyState::Outdated(successor.clone());
            } else if copy.id == *id {
                copy.state = CopyState::Replaced(successor.clone());
            }
        }
    }

    /// Returns the description that the agent of a copy should store.
    pub(crate) fn describe(&self, copy: &VolumeCopy, scheduler: &str) -> Description {
        Description {
            replaced_by: copy.successor().cloned(),
            ..self.name.describe(copy.generation, scheduler)
        }
    }

    /// Gives up the current copy, so that the next task creates an empty one.
    pub(crate) fn abandon(&mut self, now: Timestamp) {
        for copy in self.copies.iter_mut().filter(|it| it.is_current()) {
            copy.since = now;
            copy.state = match &copy.state {
                _ if self.name.is_placeholder() => CopyState::Discarded,
                CopyState::Outdated(successor) => CopyState::Replaced(successor.clone()),
                _ => CopyState::Abandoned(None),
            };
        }
    }

    /// Has the copies destroyed that pass a test.
    pub(crate) fn discard(&mut self, test: impl Fn(&VolumeCopy) -> bool) {
        for copy in self.copies.iter_mut().filter(|it| test(it)) {
            copy.state = CopyState::Discarded;
        }
    }
}

// === impl VolumeCopy ===

impl VolumeCopy {
    /// Describes a copy that is created or found now. Its generation is still to be set.
    pub(crate) fn new(
        id: VolumeId,
        agent: &Arc<Agent>,
        disk: Option<Disk>,
        state: CopyState,
        now: Timestamp,
    ) -> Self {
        Self {
            id,
            agent: Arc::clone(agent),
            generation: 0,
            state,
            disk,
            since: now,
            last_used: None,
            is_described: false,
        }
    }

    /// Returns whether tasks get it, or wait for it.
    pub fn is_current(&self) -> bool {
        use CopyState::{Current, Empty, Outdated};
        matches!(self.state, Empty { .. } | Current | Outdated(_))
    }

    /// Returns whether no task is known to have started on it.
    pub fn is_empty(&self) -> bool {
        matches!(self.state, CopyState::Empty { .. })
    }

    /// Returns the later copy that has taken its place.
    pub fn successor(&self) -> Option<&Successor> {
        match &self.state {
            CopyState::Outdated(successor) | CopyState::Replaced(successor) => Some(successor),
            CopyState::Abandoned(successor) => successor.as_ref(),
            _ => None,
        }
    }

    pub(crate) fn as_successor(&self) -> Successor {
        Successor {
            generation: self.generation,
            host: self.agent.host.clone(),
        }
    }

    /// Returns its size in MB, or `None` if it has no limit or the size is not stored.
    pub fn megabytes(&self) -> Option<u64> {
        let disk = self.disk.as_ref().filter(|it| !it.is_unsized);
        disk.map(|it| it.megabytes)
    }
}

// === impl State ===

impl State {
    /// Names the next copy of a volume.
    pub(crate) fn birth(&self, name: &VolumeName, scheduler: &str, is_incoming: bool) -> Birth {
        let generation = self
            .volumes
            .get(name)
            .map_or(1, |volume| volume.next_generation());
        let instance = match &name.owner {
            Owner::Group(_) => None,
            Owner::Instance(workload, id) => id.as_str().strip_prefix(&instance_prefix(workload)),
        };
        Birth {
            scheduler: scheduler.to_owned(),
            owner_hash: stable_hash(name.owner.name().as_str()),
            instance: instance.map(str::to_owned),
            name: name.name.clone(),
            generation,
            is_incoming,
        }
    }

    /// Names the volume for which a copy was created, if this state has its owner.
    pub(crate) fn volume_of_birth(&self, birth: &Birth) -> Option<VolumeName> {
        let workloads = self
            .workloads
            .keys()
            .flat_map(|name| [Some(name.clone()), name.group()]);
        let owners = self
            .volumes
            .keys()
            .map(|volume| volume.owner.name().clone());
        (workloads.flatten().chain(owners)).find_map(|owner| VolumeName::of_birth(birth, &owner))
    }

    /// Iterates over the volumes of a group or an instance.
    pub fn owned_by(&self, owner: Owner) -> impl Iterator<Item = &Arc<Volume>> {
        self.volumes_from(owner.clone())
            .take_while(move |it| it.name.owner == owner)
    }

    /// Iterates over the volumes of a workload's present and former instances.
    pub fn own_volumes(&self, workload: &Name) -> impl Iterator<Item = &Arc<Volume>> + use<'_> {
        let workload = workload.clone();
        self.volumes_from(Owner::Instance(workload.clone(), InstanceId::default()))
            .take_while(move |it| *it.name.owner.name() == workload)
    }

    fn volumes_from(&self, owner: Owner) -> impl Iterator<Item = &Arc<Volume>> {
        let name = String::new();
        let rest = self.volumes.range(VolumeName { owner, name }..);
        rest.map(|(_, volume)| volume)
    }

    /// Returns whether a workload has copies of its own that are not about to be destroyed.
    pub fn has_own_volumes(&self, workload: &Name) -> bool {
        (self.own_volumes(workload)).any(|it| it.kept().next().is_some())
    }

    /// Iterates over the current copies of an instance's own volumes.
    pub fn own_copies(
        &self,
        workload: &Name,
        instance: &Instance,
    ) -> impl Iterator<Item = (&Arc<Volume>, &VolumeCopy)> + use<'_> {
        self.owned_by(Owner::Instance(workload.clone(), instance.id.clone()))
            .filter_map(|it| Some((it, it.current()?)))
    }

    /// Finds a copy by its ID. It visits all volumes.
    pub fn find_copy(&self, id: &VolumeId) -> Option<(&Arc<Volume>, &VolumeCopy)> {
        (self.volumes.values()).find_map(|it| Some((it, it.copies.iter().find(|it| it.id == *id)?)))
    }

    /// Returns the IDs of all copies, including those that are to be destroyed.
    pub fn known_volumes(&self) -> BTreeSet<&VolumeId> {
        let copies = self.volumes.values().flat_map(|it| &it.copies);
        let ids = copies.map(|it| &it.id);
        ids.chain(self.discarded_volumes.keys()).collect()
    }

    /// Returns a role other than `role` for which a volume is reserved, and the volume's owner.
    pub fn other_role(&self, role: &str) -> Option<(&str, &Name)> {
        self.volumes.values().find_map(|volume| {
            let mut disks = volume.kept().filter_map(|it| it.disk.as_ref());
            let other = disks.find(|disk| disk.role != role)?;
            Some((other.role.as_str(), volume.name.owner.name()))
        })
    }
}
