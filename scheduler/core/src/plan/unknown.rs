//! The launches that must wait because the cluster may have tasks and volumes that the state doesn't know.

use std::collections::{BTreeMap, BTreeSet};

use super::Launch;
use crate::spec::Service;
use crate::state::{Doubt, Instance, Obstacle, Restored, Workload, instance_of};
use crate::{InstanceId, Timestamp, VolumeId};

/// The facts about such tasks and volumes.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Unknown<'a> {
    /// Those that were found, unless the workload has abandoned them.
    pub(crate) restored: Option<&'a Restored>,
    /// The doubt about runs after a restore.
    pub(crate) doubt: Option<&'a Doubt>,
    /// Whether a new leader still asks the agents what has run.
    pub(crate) is_asking: bool,
    /// An unknown copy that may hold the data which a new instance would lack.
    pub(crate) stray: Option<&'a VolumeId>,
    /// For each instance in doubt, an unknown copy that may be later than its own.
    pub(crate) rivals: BTreeMap<&'a InstanceId, &'a VolumeId>,
    /// Whether the master has not begun its report of all tasks or, after a restore, may not have ended it.
    pub(crate) is_early: bool,
    /// The next time by which the master will have answered a request for all tasks. `None` if all are answered.
    pub(crate) reports_due: Option<Timestamp>,
    /// Whether the master has answered a request for its agents, which have the volumes.
    pub(crate) has_agents: bool,
}

impl Unknown<'_> {
    /// Returns whether a workload has, or may have, unknown tasks.
    pub(crate) fn concerns(&self, workload: &Workload) -> bool {
        self.is_early || self.has_tasks_of(workload)
    }

    pub(super) fn has_tasks_of(&self, workload: &Workload) -> bool {
        self.restored
            .is_some_and(|it| it.tasks_of(&workload.name).next().is_some())
    }

    /// Returns whether a lost state has launched a later task of an instance, and so was done with the known one.
    pub(super) fn has_later_task(&self, workload: &Workload, instance: &Instance) -> bool {
        let Some((restored, (_, own))) = self.restored.zip(instance_of(&instance.task_id)) else {
            return false;
        };
        let unknown = restored.tasks_of(&workload.name);
        let mut unknown = unknown.filter_map(|(task, _)| instance_of(task));
        unknown.any(|(id, number)| id == instance.id && number > own)
    }

    /// Returns the launches that may go ahead, and the reason why something waits.
    pub(super) fn admit(
        &self,
        workload: &Workload,
        mut launches: Vec<Launch>,
    ) -> (Vec<Launch>, Option<Obstacle>) {
        if self.is_early || self.reports_due.is_some() {
            let obstacle = (!launches.is_empty()).then_some(Obstacle::Unconfirmed);
            return (Vec::new(), obstacle);
        }
        let Some(restored) = self.restored else {
            return (launches, None);
        };
        let newer = restored
            .newer_writer(workload)
            .filter(|_| !launches.is_empty());
        if newer.is_some() {
            launches.clear();
        }
        let tasks = Vec::from_iter(restored.tasks_of(&workload.name).map(|(id, _)| id));
        let mut others =
            BTreeSet::from_iter(tasks.iter().filter_map(|id| Some(instance_of(id)?.0)));
        let (count, taken) = (
            workload.count() as usize,
            workload.tasks().count() + others.len(),
        );
        // Placement doesn't see unknown tasks, so a new instance could break a constraint or share their agent. Proxies
        // start anyway, because an agent without one serves no port.
        let depends_on_others = !workload.is_proxy()
            && (workload.is_per_agent() || !workload.spec().task.constraints.is_empty());
        launches.retain(|launch| match launch {
            Launch::Again(id) if workload.spec().service().is_some() => !others.remove(id),
            Launch::Again(_) | Launch::Run(_) => tasks.is_empty(),
            Launch::New => tasks.is_empty() || !depends_on_others,
        });
        launches.truncate(launches.len().saturating_sub(others.len()));
        // No instance becomes a spare meanwhile, so more than `count` may want to start again.
        if !tasks.is_empty() && !launches.contains(&Launch::New) {
            launches.truncate(count.saturating_sub(taken));
        }
        let rival_of = |launch: &Launch| match launch {
            Launch::Again(id) => self.rivals.get(id),
            Launch::New | Launch::Run(_) => None,
        };
        let rival = launches
            .iter()
            .find_map(rival_of)
            .map(|&id| Obstacle::UnknownVolume(id.clone()));
        launches.retain(|it| rival_of(it).is_none());
        let is_new = |it: &Launch| !matches!(it, Launch::Again(_));
        let has_new = launches.iter().any(is_new);
        let against_new = has_new.then(|| self.against_new(restored, workload));
        let against_new = against_new.flatten();
        launches.retain(|it| !is_new(it) || against_new.is_none());
        let task = tasks.first().map(|&id| Obstacle::UnknownTask(id.clone()));
        (
            launches,
            task.or(newer.map(Obstacle::NewerData))
                .or(rival)
                .or(against_new),
        )
    }

    /// Returns why a new instance might double a singleton, or start on an empty volume beside its data.
    fn against_new(&self, restored: &Restored, workload: &Workload) -> Option<Obstacle> {
        let spec = workload.spec();
        let paths = spec.task.volume_paths();
        if paths.is_empty() && !spec.service().is_some_and(Service::is_singleton) {
            return None;
        }
        if let Some(id) = self.stray {
            return Some(Obstacle::UnknownVolume(id.clone()));
        }
        if !restored.has_listed_agents() || (!paths.is_empty() && !self.has_agents) {
            return Some(Obstacle::Unconfirmed);
        }
        // A placeholder has no data, and `pinning.rs` decides about the group's volumes.
        let has_no_data = spec.task.needs_placeholder();
        let absent = restored.absent_hosts().next().filter(|_| !has_no_data);
        absent.cloned().map(Obstacle::AgentAway)
    }
}
