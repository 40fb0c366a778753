//! The stored [`State`] and its indexes.
//!
//! Handlers read the state through `Deref`. They can change it only through these methods, which record what has to
//! be written and what has [`Changed`].

mod ended_tasks;
mod launches;
mod references;
mod tasks;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;
use model::claims::ClaimStatus;
use model::{FrameworkId, TaskId};

pub use self::ended_tasks::MAX_GIVEN_UP_TASKS;
use crate::plan::Plan;
use crate::records::Write;
use crate::request::Refusal;
use crate::scheduler::clock::shift_workload;
use crate::scheduler::{Changed, ClockStep};
use crate::state::{
    Deployment, DiscardedVolume, Group, GroupNetwork, Outcome, Restored, Secret, State, Uptime,
    Waiting, Workload,
};
use crate::{DeploymentId, InstanceId, Name, Timestamp, Version, VolumeId, records};

/// Number of ended deployments that are kept.
pub const MAX_PAST_DEPLOYMENTS: usize = 1000;

#[derive(Debug, Clone, Default)]
pub(crate) struct Store {
    state: State,
    /// The state as of the latest [`Self::take_writes`].
    written: State,
    /// The workloads that have changed since then.
    unwritten: BTreeSet<Name>,
    has_written: bool,
    /// The workloads that were edited since the latest [`Self::take_changes`], as they were before.
    edited: BTreeMap<Name, Arc<Workload>>,
    changes: BTreeSet<Changed>,
    /// The tasks that have not ended.
    tasks: BTreeMap<TaskId, tasks::TaskEntry>,
    references: references::References,
    pub(crate) term: launches::Term,
    ended_tasks: ended_tasks::EndedTasks,
    /// The instances with volumes whose latest task this leader has launched or seen running.
    seen_instances: BTreeSet<InstanceId>,
    volume_index: volumes::VolumeIndex,
}

impl Deref for Store {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl Store {
    pub(crate) fn new(state: State, now: Timestamp) -> Self {
        let mut store = Self {
            state: state.clone(),
            written: state.clone(),
            term: launches::Term::new(&state, now),
            ended_tasks: ended_tasks::EndedTasks::new(&state),
            ..Self::default()
        };
        for workload in state.workloads.values() {
            store.index_definition(workload);
            store.index_uses(&workload.name);
            for instance in workload.tasks() {
                store.index_tasks(&workload.name, instance, Timestamp(0));
            }
        }
        for volume in state.volumes.values() {
            store.volume_index.update(None, volume);
        }
        store.mark_unconfirmed(&store.task_refs());
        store
    }

    /// Returns a workload that a request names.
    pub(crate) fn existing(&self, name: &Name) -> Result<&Workload, Refusal> {
        self.workload(name).ok_or_else(|| unknown(name))
    }

    /// Returns a service that a request names.
    pub(crate) fn service(&self, name: &Name) -> Result<&Workload, Refusal> {
        let service = self.workload(name).filter(|it| it.spec().job().is_none());
        service.ok_or_else(|| unknown(name))
    }

    /// Returns the deployment that locks a workload.
    pub(crate) fn deployment_of(&self, workload: &Workload) -> Option<Arc<Deployment>> {
        self.deployments.get(workload.deployment.as_ref()?).cloned()
    }

    /// Returns a workload to change. Its definition and its instances are indexed, and have methods of their own.
    pub(crate) fn edit(&mut self, name: &Name) -> Option<&mut Workload> {
        let before = Arc::clone(self.state.workloads.get(name)?);
        self.edited.entry(name.clone()).or_insert(before);
        self.edit_without_replanning(name)
    }

    pub(crate) fn edit_service(&mut self, name: &Name) -> Result<&mut Workload, Refusal> {
        self.service(name)?;
        self.edit(name).ok_or_else(|| unknown(name))
    }

    pub(crate) fn edit_job(&mut self, name: &Name) -> Result<&mut Workload, Refusal> {
        let job = self.existing(name)?.spec().job();
        job.ok_or_else(|| unknown(name))?;
        self.edit(name).ok_or_else(|| unknown(name))
    }

    /// Returns a workload for a change of fields that no plan reads.
    fn edit_without_replanning(&mut self, name: &Name) -> Option<&mut Workload> {
        self.unwritten.insert(name.clone());
        self.state.workloads.get_mut(name).map(Arc::make_mut)
    }

    /// Records what users see of a workload's plan.
    pub(crate) fn set_status(&mut self, old: &Workload, plan: &Plan, waiting: Option<Waiting>) {
        let is_same = (plan.wanted, &waiting) == (old.wanted, &old.waiting)
            && (&plan.obstacle, &plan.port_fault) == (&old.obstacle, &old.port_fault);
        if !is_same && let Some(new) = self.edit_without_replanning(&old.name) {
            (new.wanted, new.waiting) = (plan.wanted, waiting);
            (new.obstacle, new.port_fault) = (plan.obstacle.clone(), plan.port_fault.clone());
            // The count of a per-agent service follows `wanted`, and plans read it.
            if new.count() != old.count() {
                self.changes.insert(Changed::Workload(old.name.clone()));
            }
        }
    }

    /// Returns the statistics of a workload's waiting launches.
    pub(crate) fn waiting_mut(&mut self, name: &Name) -> Option<&mut Waiting> {
        self.edit_without_replanning(name)?.waiting.as_mut()
    }

    pub(crate) fn set_claim_status(&mut self, name: &Name, status: Option<ClaimStatus>) {
        let old = self.workloads.get(name).and_then(|it| it.waiting.as_ref());
        if old.is_some_and(|it| it.claim != status)
            && let Some(waiting) = self.waiting_mut(name)
        {
            waiting.claim = status;
        }
    }

    /// Begins a change of definitions, and applies it to the groups. `None` removes a group and those below it.
    pub(crate) fn begin_version(
        &mut self,
        version: Version,
        groups: BTreeMap<Name, Option<Group>>,
    ) {
        self.state.version = version;
        self.references.forget_searches();
        self.changes.insert(Changed::Definitions);
        for (name, group) in groups {
            if let Some(group) = group {
                self.state.groups.insert(name, group);
                continue;
            }
            for (member, _) in references::within(&self.groups.clone(), &name, &name) {
                self.state.groups.remove(member);
            }
        }
    }

    /// Adds a workload, or replaces it by one with a new definition.
    pub(crate) fn define(&mut self, workload: Workload) {
        let name = workload.name.clone();
        self.release_service_ports(&name);
        self.index_definition(&workload);
        if let Some(old) = self.state.workloads.insert(name.clone(), workload.into()) {
            self.changes.extend(of_group_volumes(&old));
        }
        self.edit(&name);
        self.changes.insert(Changed::Progress(name));
    }

    /// Forgets a workload that has no instances.
    pub(crate) fn drop_workload(&mut self, name: &Name) {
        self.edit(name);
        self.state.workloads.remove(name);
    }

    pub(crate) fn put_deployment(&mut self, deployment: &Arc<Deployment>) {
        let id = deployment.id.clone();
        self.state.deployments.insert(id, Arc::clone(deployment));
    }

    /// Moves a deployment to the past ones, and returns it.
    pub(crate) fn end_deployment(
        &mut self,
        id: &DeploymentId,
        end: (Timestamp, Outcome),
    ) -> Option<Arc<Deployment>> {
        let mut ended = self.state.deployments.remove(id)?;
        Arc::make_mut(&mut ended).end = Some(end);
        if self.past_deployments.len() >= MAX_PAST_DEPLOYMENTS {
            self.state.past_deployments.pop_front();
        }
        self.state.past_deployments.push_back(Arc::clone(&ended));
        Some(ended)
    }

    /// Returns what a restored state doesn't know, for a change.
    pub(crate) fn restored_mut(&mut self) -> Option<&mut Restored> {
        let restored = self.state.restored.as_mut()?;
        self.changes.insert(Changed::Unknown);
        Some(Arc::make_mut(restored))
    }

    /// Begins a restore, or ends it with `None`.
    pub(crate) fn set_restored(&mut self, restored: Option<Restored>) {
        if let Some(doubt) = self.doubt().filter(|_| restored.is_none()).cloned() {
            self.state.lineage.merge(&doubt.lost);
        }
        self.state.restored = restored.map(Arc::new);
        self.changes.insert(Changed::Restore);
    }

    pub(crate) fn set_framework_id(&mut self, id: Option<FrameworkId>) {
        self.state.framework_id = id;
    }

    pub(crate) fn uptime_mut(&mut self) -> &mut Uptime {
        &mut self.state.uptime
    }

    pub(crate) fn secrets_mut(&mut self) -> &mut OrdMap<Name, Secret> {
        &mut self.state.secrets
    }

    /// Returns the networks for a change that no plan reads before [`Self::put_network`].
    pub(crate) fn networks_mut(&mut self) -> &mut OrdMap<Name, GroupNetwork> {
        &mut self.state.networks
    }

    pub(crate) fn put_network(&mut self, group: &Name, network: GroupNetwork) {
        let before = self.networks.get(group);
        if before != Some(&network) {
            self.changes.insert(Changed::Routers(group.clone()));
            self.state.networks.insert(group.clone(), network);
        }
    }

    pub(crate) fn discarded_mut(&mut self) -> &mut OrdMap<VolumeId, DiscardedVolume> {
        &mut self.state.discarded_volumes
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        self.shift_records(step);
        // The times up to the latest launch may come again.
        self.term.ids_used_until = self.term.ids_used_until.max(Timestamp(self.launched.0 + 1));
        for entry in self.tasks.values_mut() {
            entry.last_call = step.apply(entry.last_call);
        }
    }

    /// Moves the stored times that begin or end an interval.
    pub(crate) fn shift_records(&mut self, step: ClockStep) {
        self.state
            .uptime
            .times_mut()
            .for_each(|it| step.move_past(it));
        step.move_past(&mut self.term.doubt.began);
        if self.doubt().is_some()
            && let Some(doubt) = self
                .restored_mut()
                .and_then(|restored| restored.doubt.as_mut())
        {
            step.move_past(&mut doubt.began);
        }
        for (name, old) in self.workloads.clone() {
            let mut shifted = Workload::clone(&old);
            shift_workload(&mut shifted, step);
            if shifted != *old
                && let Some(workload) = self.edit(&name)
            {
                *workload = shifted;
            }
        }
        for name in self.volumes.clone().keys() {
            self.edit_volume(name, |volume| {
                let moving = volume.moving.iter_mut().map(|it| &mut it.since);
                let copies = volume.copies.iter_mut().map(|it| &mut it.since);
                moving.chain(copies).for_each(|time| step.move_past(time));
            });
        }
        for (id, mut volume) in self.discarded_volumes.clone() {
            step.move_past(&mut volume.since);
            self.state.discarded_volumes.insert(id, volume);
        }
    }

    /// Returns what has changed since the previous call. It compares each edited workload with its former self.
    pub(crate) fn take_changes(&mut self) -> BTreeSet<Changed> {
        for (name, old) in mem::take(&mut self.edited) {
            self.index_uses(&name);
            let new = self.state.workloads.get(&name);
            if new.is_none_or(|new| progress(new) != progress(&old)) {
                self.changes.insert(Changed::Progress(name.clone()));
            }
            if new.is_some_and(|new| new.used_ports != old.used_ports) {
                self.changes.insert(Changed::UsedPorts(name.clone()));
            }
            let both = new.into_iter().chain([&old]);
            self.changes
                .extend(both.filter_map(|it| of_group_volumes(it)));
            self.changes.insert(Changed::Workload(name));
        }
        mem::take(&mut self.changes)
    }

    /// Returns the records that have changed since the previous call.
    pub(crate) fn take_writes(&mut self) -> Vec<Write> {
        let is_first = !self.has_written;
        let writes = records::changes(&self.written, &self.state, &self.unwritten, is_first);
        self.has_written |= !writes.is_empty();
        self.unwritten.clear();
        self.written = self.state.clone();
        writes
    }
}

/// Returns the fields of a workload that others may wait for.
fn progress(workload: &Workload) -> impl PartialEq {
    let runs = (workload.runs.total, workload.runs.active.len());
    (
        workload.stage,
        workload.has_started,
        &workload.deployment,
        runs,
    )
}

/// Returns what a change of a volume's consumer means for the others in its group.
fn of_group_volumes(workload: &Workload) -> Option<Changed> {
    workload.volume_names().first()?;
    workload.name.group().map(Changed::GroupVolumes)
}

fn unknown(name: &Name) -> Refusal {
    Refusal::UnknownWorkload(name.clone())
}
