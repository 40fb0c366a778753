//! Applies the changes of definitions that `deploy.rs` has checked.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::deploy::Edits;
use super::{Scheduler, Turn};
use crate::Name;
use crate::event::Event;
use crate::spec::{Count, Kind, Spec, Trigger};
use crate::state::{Gates, Goal, Group, Outcome, Revision, Stage, Workload};

/// Number of versions that are kept of a workload, besides those in use.
pub const MAX_REVISIONS: usize = 50;

impl Scheduler {
    pub(super) fn apply(&mut self, mut edits: Edits, turn: &mut Turn<'_, '_>) {
        let version = edits.version;
        self.state.version = version;
        for (name, dependencies) in edits.groups {
            match dependencies {
                Some(dependencies) => drop(self.state.groups.insert(
                    name,
                    Group {
                        dependencies,
                        version,
                    },
                )),
                None => self.remove_group(&name),
            }
        }
        for (name, mut revision) in edits.renewed {
            revision.author.clone_from(&turn.author);
            if let Some(workload) = self.edit(&name) {
                renew_serving(workload, revision);
            }
        }
        let names = Vec::from_iter(edits.workloads.keys().cloned());
        for (name, next) in edits.workloads {
            match next {
                Some(mut revision) => {
                    revision.author.clone_from(&turn.author);
                    let gates = edits.gates.remove(&name);
                    self.define(name, Arc::new(revision), gates, turn);
                }
                None => self.remove(&name, edits.wiped.contains(&name), turn),
            }
        }
        self.wake_dependents();
        for name in names {
            self.start_unless_waiting(&name, turn.now);
        }
    }

    /// Removes a group and those below it.
    fn remove_group(&mut self, name: &Name) {
        // Names with the same beginning are neighbours, so the others are not visited.
        let near = self.state.groups.range(name.clone()..).map(|(it, _)| it);
        let near = near.take_while(|it| it.as_str().starts_with(name.as_str()));
        for group in Vec::from_iter(near.filter(|it| it.is_within(name)).cloned()) {
            self.state.groups.remove(&group);
        }
    }

    fn define(
        &mut self,
        name: Name,
        revision: Arc<Revision>,
        gates: Option<Gates>,
        turn: &mut Turn<'_, '_>,
    ) {
        let old = self.state.workloads.get(&name).cloned();
        self.index_definition(&name, old.as_deref().map(Workload::spec), &revision.spec);
        let mut workload = old
            .as_deref()
            .cloned()
            .unwrap_or_else(|| Workload::new(name.clone(), Arc::clone(&revision)));
        let before = old
            .as_ref()
            .filter(|it| !it.is_removed)
            .and_then(|it| it.spec().job());
        if let Some(job) = revision.spec.job() {
            workload.runs.redefine(before, job, turn.now);
        }
        cancel_unfinished(&mut workload);
        let running = old.as_ref().and_then(|it| Some(it.target()?.version));
        // A change that waits goes on waiting, unless this one undoes it.
        let is_undone = (old.as_ref().and_then(|it| it.target()))
            .is_some_and(|it| it.config == revision.config);
        let kept_count = scaled_count(&workload, &revision)
            .or(workload.canary().map(|_| workload.count()))
            .or(workload.gates.kept_count);
        if let Some(gates) = is_undone.then(Gates::default).or(gates) {
            workload.gates = gates;
        }
        workload.gates.kept_count = kept_count;
        workload.stage = match (&revision.spec.kind, workload.stage) {
            (Kind::Job(_), _) => Stage::Done,
            (_, waiting @ Stage::Waiting { .. }) if !is_undone => waiting,
            _ => Stage::Waiting {
                before: running,
                since: revision.version,
            },
        };
        let in_use = workload.instances.values().map(|it| it.version);
        let in_use = in_use.chain(workload.stable).chain(running);
        let in_use: BTreeSet<_> = in_use.collect();
        workload
            .revisions
            .insert(revision.version, Arc::clone(&revision));
        let oldest = workload.revisions.keys().rev().skip(MAX_REVISIONS);
        for version in oldest
            .filter(|it| !in_use.contains(it))
            .copied()
            .collect::<Vec<_>>()
        {
            workload.revisions.remove(&version);
            workload.outcomes.remove(&version);
        }
        workload.current = Arc::clone(&revision);
        workload.is_removed = false;
        workload.delay = None;
        workload.rollout_failures = 0;
        self.state
            .workloads
            .insert(name.clone(), Arc::new(workload));
        self.edit(&name);
        turn.publish(Event::Defined(name, revision));
    }

    fn remove(&mut self, name: &Name, destroys_volumes: bool, turn: &mut Turn<'_, '_>) {
        let Some(workload) = self.edit(name) else {
            return;
        };
        cancel_unfinished(workload);
        workload.is_removed = true;
        workload.stage = Stage::Started(turn.now);
        workload.gates = Gates::default();
        workload.runs.active.clear();
        let workload = workload.clone();
        for instance in workload.instances.values() {
            let goal = match destroys_volumes && !instance.volumes.is_empty() {
                true => Goal::Wipe,
                false => Goal::Stop,
            };
            self.stop(&workload, instance, goal, Duration::ZERO, turn);
        }
    }

    /// Updates the indexes of service ports and children for a new definition.
    pub(super) fn index_definition(&mut self, name: &Name, old: Option<&Spec>, new: &Spec) {
        if let Some(old) = old {
            self.release_service_ports(name, old);
        }
        match &new.kind {
            Kind::Service(_) => self
                .service_ports
                .extend(new.task.ports.iter().map(|it| (it.service, name.clone()))),
            Kind::Job(job) => {
                if let Trigger::Parents(parents) = &job.trigger {
                    for parent in parents {
                        self.children
                            .entry(parent.clone())
                            .or_default()
                            .insert(name.clone());
                    }
                }
            }
        }
    }

    pub(super) fn release_service_ports(&mut self, name: &Name, spec: &Spec) {
        for port in &spec.task.ports {
            if self.service_ports.get(&port.service) == Some(name) {
                self.service_ports.remove(&port.service);
            }
        }
    }
}

/// Returns the new count if `next` only scales a version that waits. The version that serves meanwhile takes it.
fn scaled_count(workload: &Workload, next: &Revision) -> Option<u32> {
    let is_waiting = matches!(workload.stage, Stage::Waiting { .. });
    let serving = workload.target().filter(|_| is_waiting)?.spec.service()?;
    match (serving.count, next.spec.service()?.count) {
        (Count::Fixed(_), Count::Fixed(count))
            if next.config == workload.current.config && count != workload.count() =>
        {
            // More instances of a singleton need its new definition.
            Some(count).filter(|count| *count <= 1 || !serving.is_singleton())
        }
        _ => None,
    }
}

/// Records that the current version is replaced before it has an outcome.
fn cancel_unfinished(workload: &mut Workload) {
    if workload.stage != Stage::Done && !workload.is_removed {
        let outcome = workload.outcomes.entry(workload.current.version);
        outcome.or_insert(Outcome::Cancelled);
    }
}

/// Puts a copy with a new configuration in the place of the version that serves while the current one waits.
fn renew_serving(workload: &mut Workload, renewed: Revision) {
    let (Stage::Canary { before, .. }
    | Stage::Waiting {
        before: Some(before),
        ..
    }) = &mut workload.stage
    else {
        return;
    };
    let version = renewed.version;
    let outcome = workload.outcomes.get(before).cloned();
    workload.outcomes.extend(outcome.map(|it| (version, it)));
    workload.stable = (workload.stable).map(|it| if it == *before { version } else { it });
    workload.revisions.insert(version, Arc::new(renewed));
    *before = version;
}
