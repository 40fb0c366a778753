//! Keeps the graph of jobs and their parents free of gaps and circles.

use std::collections::BTreeSet;

use super::Scheduler;
use super::deploy::{Edits, invalid};
use crate::Name;
use crate::request::Refusal;
use crate::spec::{Kind, Spec, Trigger};
use crate::state::Revision;

impl Scheduler {
    /// Gives the children of removed jobs their parents or their schedule, as Chronos does.
    pub(super) fn hand_down_triggers(&self, edits: &mut Edits) {
        let removed = edits.workloads.iter().filter(|(_, next)| next.is_none());
        let children: Vec<_> = removed
            .flat_map(|(name, _)| self.children_of(name))
            .collect();
        for child in children {
            let mut spec = child.spec().clone();
            let mut open = parents(&spec).to_vec();
            let (mut seen, mut kept, mut fallback) = (BTreeSet::new(), Vec::new(), Trigger::Manual);
            while let Some(parent) = open.pop() {
                let is_removed = matches!(edits.workloads.get(&parent), Some(None));
                let removed = self.state.workload(&parent).filter(|_| is_removed);
                match removed.and_then(|it| Some((&it.spec().job()?.trigger, &it.runs))) {
                    _ if !seen.insert(parent.clone()) => {}
                    Some((Trigger::Parents(more), _)) => open.extend(more.iter().cloned()),
                    Some((Trigger::Schedule(schedule), runs)) => {
                        fallback = Trigger::Schedule(runs.rest_of(schedule));
                    }
                    Some((Trigger::Manual, _)) => {}
                    None => kept.push(parent),
                }
            }
            kept.sort();
            if let Kind::Job(job) = &mut spec.kind {
                job.trigger = if kept.is_empty() {
                    fallback
                } else {
                    Trigger::Parents(kept)
                };
            }
            let next = Revision {
                version: edits.version,
                config: child.current.config,
                spec,
                author: None,
            };
            edits
                .workloads
                .entry(child.name.clone())
                .or_insert(Some(next));
        }
    }

    pub(super) fn check_parents(&self, edits: &Edits) -> Result<(), Refusal> {
        for name in edits.workloads.keys() {
            let own = self.spec_after(edits, name).into_iter().flat_map(parents);
            // Each ancestor, with the job's own parent that leads to it.
            let mut open = Vec::from_iter(own.map(|it| (it, it)));
            let mut seen = BTreeSet::new();
            while let Some((parent, first)) = open.pop() {
                let Some(spec) = self
                    .spec_after(edits, parent)
                    .filter(|it| it.job().is_some())
                else {
                    return Err(invalid(
                        name,
                        "trigger",
                        format!("names '{parent}', which is not a job"),
                    ));
                };
                if parent == name {
                    let message = format!(
                        "leads to a circle: through '{first}', '{name}' would wait for itself"
                    );
                    return Err(invalid(name, "trigger", message));
                }
                if seen.insert(parent) {
                    open.extend(parents(spec).iter().map(|it| (it, first)));
                }
            }
        }
        Ok(())
    }
}

fn parents(spec: &Spec) -> &[Name] {
    match spec.job().map(|job| &job.trigger) {
        Some(Trigger::Parents(parents)) => parents,
        _ => &[],
    }
}
