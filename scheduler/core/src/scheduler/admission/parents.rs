//! Keeps the graph of jobs and their parents free of gaps and circles.

use std::collections::BTreeSet;

use super::{Edits, invalid};
use crate::Name;
use crate::request::Refusal;
use crate::scheduler::parts::Store;
use crate::spec::{Kind, Spec, Trigger};
use crate::state::{Revision, Workload};

/// Gives the children of removed jobs the parents or the schedule of those jobs, as Chronos does.
pub(super) fn hand_down_triggers(store: &Store, edits: &mut Edits) {
    let removed = edits.workloads.iter().filter(|(_, next)| next.is_none());
    let removed: BTreeSet<_> = removed.map(|(name, _)| name.clone()).collect();
    for child in removed.iter().flat_map(|it| store.children_of(it)) {
        let (name, mut spec) = (child.name.clone(), child.spec().clone());
        if let Kind::Job(job) = &mut spec.kind {
            job.trigger = inherited_trigger(store, child, &removed);
        }
        let next = Revision::new(edits.version, child.current.config, spec);
        edits.workloads.entry(name).or_insert(Some(next));
    }
}

/// Returns the nearest ancestors of a job that stay. Without any, returns the schedule of a removed one.
fn inherited_trigger(store: &Store, child: &Workload, removed: &BTreeSet<Name>) -> Trigger {
    let mut open = child.spec().parents().to_vec();
    let (mut seen, mut kept, mut fallback) = (BTreeSet::new(), Vec::new(), Trigger::Manual);
    while let Some(parent) = open.pop() {
        let job = removed.get(&parent).and_then(|it| store.workload(it));
        match job.and_then(|it| Some((&it.spec().job()?.trigger, &it.runs))) {
            _ if !seen.insert(parent.clone()) => {}
            Some((Trigger::Parents(more), _)) => open.extend(more.iter().cloned()),
            Some((Trigger::Schedule(it), runs)) => fallback = Trigger::Schedule(runs.rest_of(it)),
            Some((Trigger::Manual | Trigger::Deploy(_), _)) => {}
            None => kept.push(parent),
        }
    }
    kept.sort();
    if kept.is_empty() {
        fallback
    } else {
        Trigger::Parents(kept)
    }
}

/// Refuses a parent that is no job, and a job that would be its own ancestor.
pub(super) fn check(store: &Store, edits: &Edits) -> Result<(), Refusal> {
    for name in edits.workloads.keys() {
        let own = edits.spec(store, name).into_iter().flat_map(Spec::parents);
        // Each ancestor, with the job's own parent that leads to it.
        let mut open: Vec<_> = own.map(|it| (it, it)).collect();
        let mut seen = BTreeSet::new();
        while let Some((parent, first)) = open.pop() {
            let Some(spec) = edits.spec(store, parent).filter(|it| it.job().is_some()) else {
                let message = format!("names '{parent}', which is not a job");
                return Err(invalid(name, "trigger", message));
            };
            if parent == name {
                let message =
                    format!("leads to a circle: through '{first}', '{name}' would wait for itself");
                return Err(invalid(name, "trigger", message));
            }
            if seen.insert(parent) {
                open.extend(spec.parents().iter().map(|it| (it, first)));
            }
        }
    }
    Ok(())
}
