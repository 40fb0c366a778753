//! Decides which jobs with `on_deploy` run in a deployment. Each of those gets a new version, whose outcome is that of
//! its run, so that others wait for it as they do for a service.

use std::collections::BTreeMap;

use super::{Admission, Edits, invalid, steps};
use crate::Name;
use crate::request::Refusal;
use crate::spec::Spec;
use crate::state::{Gates, Revision, Stage, State, Workload};

/// Returns whether an unchanged job needs a new version: to retry a failed run, or to cancel a pending run in a rollback.
pub(super) fn needs_new_version(job: &Workload, is_rollback: bool) -> bool {
    let is_due = if is_rollback {
        job.stage != Stage::Done
    } else {
        job.stage == Stage::Done && !job.has_run_successfully()
    };
    job.spec().runs_on_deploy() && is_due
}

/// Adds the unchanged jobs that run before the new definitions of `edits`, and those that run before these jobs.
pub(super) fn add_awaited_jobs(state: &State, edits: &mut Edits) {
    let mut open = Vec::new();
    for (name, next) in &edits.workloads {
        let serving = state.workload(name).and_then(Workload::target);
        // A service that returns to the configuration that serves has no gates.
        let has_gates = |next: &Revision| {
            next.spec.runs_on_deploy() || serving.is_none_or(|it| it.config != next.config)
        };
        if let Some(gates) = edits.gates.get(name)
            && next.as_ref().is_some_and(has_gates)
        {
            open.extend(gates.jobs.keys().cloned());
        }
    }
    while let Some(name) = open.pop() {
        if let Some(job) = state.workload(&name)
            && job.spec().runs_on_deploy()
            && !edits.workloads.contains_key(&name)
        {
            let next = Revision::new(edits.version, job.current.config, job.spec().clone());
            open.extend(next.spec.jobs_before().iter().cloned());
            edits
                .gates
                .insert(name.clone(), Gates::of(&next.spec, false));
            edits.workloads.insert(name, Some(next));
        }
    }
}

impl Admission<'_> {
    /// Refuses a job that would wait for itself, also through workloads that the request doesn't change.
    pub(crate) fn check_job_order(&self, edits: &Edits) -> Result<(), Refusal> {
        let spec = |name: &Name| edits.spec(self.store, name);
        let edited = edits.workloads.keys();
        let jobs = edited.filter(|it| spec(it).is_some_and(Spec::runs_on_deploy));
        let (mut open, mut reached): (Vec<_>, _) = (jobs.cloned().collect(), BTreeMap::new());
        while let Some(name) = open.pop() {
            if let Some(own) = spec(&name).filter(|_| !reached.contains_key(&name)) {
                if own.jobs_before().contains(&name) {
                    return Err(invalid(&name, "dependencies", "names the job itself"));
                }
                let awaited = edits.dependencies(self.store, &name);
                open.extend(awaited.iter().cloned());
                reached.insert(name, awaited);
            }
        }
        let all = reached.iter().map(|(name, it)| (name, it.clone()));
        steps::sort(&all.collect()).map(drop)
    }
}
