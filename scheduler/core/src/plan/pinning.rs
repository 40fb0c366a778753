//! The launches of a task with volumes of its group, and the end of placeholders.

use std::collections::BTreeSet;

use super::{Launch, Plan, StopReason};
use crate::state::{Agent, Instance, Obstacle, Phase, Workload};
use crate::{Name, VolumeId};

/// The facts about the group's volumes that a workload's next tasks get. Empty if they get none.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Pinning<'a> {
    /// The agent on which they must run.
    pub(crate) agent: Option<&'a Agent>,
    /// The current copies of those volumes that exist.
    pub(crate) copies: Vec<&'a VolumeId>,
    /// The tasks on these copies or on former ones that are being stopped, each with its workload.
    pub(crate) ending: Vec<(&'a Name, &'a Instance)>,
    /// The reason why no task may be launched.
    pub(crate) hold: Option<Obstacle>,
    /// The reason why no offer can have these volumes.
    pub(crate) absence: Option<Obstacle>,
    /// The reason why a new instance can't run on that agent.
    pub(crate) misfit: Option<String>,
}

impl Pinning<'_> {
    /// Removes the launches that must wait, and gives up the placeholders that are of no use. Returns the reason for a wait.
    pub(super) fn admit(&self, workload: &Workload, plan: &mut Plan) -> Option<Obstacle> {
        release_placeholders(workload, plan);
        if plan.launch.is_empty() {
            // An outdated instance stays until its successor can get the volumes.
            let is_outdated = |task: &Instance| task.config != workload.serving().config;
            let has_outdated = workload.tasks().any(is_outdated);
            plan.watches_cluster |= has_outdated
                && workload
                    .target()
                    .is_some_and(|target| target.spec.task.has_group_volumes());
            return self.absence.clone().filter(|_| has_outdated);
        }
        if self.hold.is_some() {
            plan.launch.clear();
            return self.hold.clone();
        }
        let mut reason = None;
        plan.launch.retain(|launch| {
            let instance = match launch {
                Launch::Again(id) => workload.instances.get(id).map(|it| &**it),
                Launch::New | Launch::Run(_) => None,
            };
            let obstacle = match instance
                .zip(self.agent)
                .filter(|it| self.is_elsewhere(it.0))
            {
                // The next plan launches a new instance in its place.
                Some((instance, _)) if instance.has_only_placeholder() => {
                    plan.stop.push((instance.id.clone(), StopReason::Wiped));
                    return false;
                }
                Some((instance, agent)) => Some(apart(&instance.agent, agent)),
                None => self
                    .predecessor_of(instance)
                    .cloned()
                    .map(Obstacle::VolumeBusy),
            };
            let may_start = obstacle.is_none();
            reason = reason.take().or(obstacle);
            may_start
        });
        if plan.launch.iter().any(|it| !matches!(it, Launch::Again(_))) {
            plan.misfit = plan.misfit.take().or(self.misfit.clone());
        }
        self.absence.clone().or(reason)
    }

    /// Returns whether an instance is on another agent than the volumes. One that has had them there may only be late in
    /// following them to a new agent ID.
    pub(crate) fn is_elsewhere(&self, instance: &Instance) -> bool {
        self.agent.is_some_and(|it| it.id != instance.agent.id)
            && !self.copies.iter().any(|it| instance.mounts(it))
    }

    /// Returns the workload of a task that is being stopped on a volume which is new to an instance. The instance may be
    /// that task's successor under another name, and two databases must not have the same files.
    fn predecessor_of(&self, instance: Option<&Instance>) -> Option<&Name> {
        let is_new = |copy: &VolumeId| instance.is_none_or(|it| !it.mounts(copy));
        let has_new = |task: &Instance| self.copies.iter().any(|it| task.mounts(it) && is_new(it));
        // One on an abandoned copy is awaited only while its agent may return.
        let has_former = |task: &Instance| {
            task.phase != Phase::Unreachable && !self.copies.iter().any(|copy| task.mounts(copy))
        };
        let mut ending = self.ending.iter();
        let (name, _) = ending.find(|(_, task)| has_new(task) || has_former(task))?;
        Some(name)
    }
}

/// Returns the obstacle that volumes are on these two agents.
pub(crate) fn apart(one: &Agent, other: &Agent) -> Obstacle {
    Obstacle::VolumesApart(one.host.clone(), other.host.clone())
}

/// Wipes the idle instances that have no data, and are not meant to run again. That frees their reservations.
fn release_placeholders(workload: &Workload, plan: &mut Plan) {
    let is_needed = workload.serving().spec.task.needs_placeholder();
    let spares: BTreeSet<_> = plan
        .spares
        .as_ref()
        .unwrap_or(&workload.spares)
        .iter()
        .collect();
    let idle = workload
        .volume_holders()
        .filter(|it| it.phase == Phase::Idle && it.has_only_placeholder());
    let useless = idle.filter(|it| !is_needed || spares.contains(&it.id));
    plan.stop
        .extend(useless.map(|it| (it.id.clone(), StopReason::Wiped)));
}
