//! The core for a caller that builds and launches the tasks itself, as `mesos-services` does.
//!
//! Instead of sending [`Input::Offers`](super::Input::Offers), such a caller lets
//! [`Scheduler::assign`] choose the agents, and reports each launch by [`Scheduler::adopt`].

use messages::v1::Offer;
use model::{AgentId, TaskId};

use super::Scheduler;
use crate::placement::{Candidates, Placing, Reputation};
use crate::state::{Agent, Instance, Revision, Shortage};
use crate::{Name, Timestamp, Version};

impl Scheduler {
    /// Iterates over the workloads that wait for offers, with the version and number of the launches.
    pub fn launches(&self) -> impl Iterator<Item = (&Name, &Revision, usize)> {
        let demands = self.launch_queue.iter();
        demands.map(|(name, demand)| (name, &*demand.revision, demand.launches.len()))
    }

    /// Chooses an offer for each of [`Self::launches`]. `take` gets a workload and the index of an
    /// offer, and returns whether it has found room for a task there. Returns the workloads with
    /// launches that are left.
    pub fn assign(
        &self,
        offers: &[Offer],
        mut take: impl FnMut(&Name, usize) -> bool,
    ) -> Vec<Name> {
        let mut candidates = Candidates::new(offers.iter().map(Agent::of).collect());
        let mut names = self.launch_queue.by_urgency(&self.store);
        names.retain(|name| {
            let workload = self.store.workloads.get(name);
            let Some((workload, demand)) = workload.zip(self.launch_queue.get(name)) else {
                return false;
            };
            let reputation = |_: &AgentId| Reputation::default();
            let mut placing = Placing::new(workload, &demand.revision, |_| false, &reputation);
            // Nobody reads which resource is lacking.
            let launch = |index| take(name, index).then_some(()).ok_or(Shortage::Cpus);
            placing.spread(demand.launches.len(), &mut candidates, |_| None, launch);
            placing.used < demand.launches.len() as u64
        });
        names
    }

    /// Adds a task that the caller has launched with `version`, by default the current one. A version
    /// that is not kept makes it outdated. A job's task attempts the run that is due.
    pub fn adopt(
        &mut self,
        name: &Name,
        mut instance: Instance,
        version: Option<Version>,
        now: Timestamp,
    ) {
        let Some(workload) = self.store.edit(name).filter(|it| !it.is_removed) else {
            return;
        };
        instance.version = version.unwrap_or(workload.current.version);
        let revision = workload.revisions.get(&instance.version);
        instance.config = revision.map_or(instance.version, |it| it.config);
        if let Some(job) = workload.current.spec.job() {
            let runs = &mut workload.runs;
            runs.advance(job, now);
            let due = runs.active.first().map(|run| run.number);
            instance.run = Some(due.unwrap_or_else(|| runs.add(now, None)));
        }
        self.store.add_task(name, instance, now);
    }

    /// Drops a task as if it had never been launched. That is no failure, and its run stays due.
    pub fn forget(&mut self, task_id: &TaskId) {
        if let Some((workload, instance)) = self.store.find_task(task_id) {
            self.store.remove_instance(&workload.name, &instance);
        }
    }

    /// Makes a service's current version the one to which a failed deployment returns.
    pub fn mark_stable(&mut self, name: &Name) {
        if let Some(workload) = self.store.edit(name) {
            workload.stable = Some(workload.current.version);
        }
    }

    /// Counts an earlier success of `parent` toward the next run of the job `child`.
    pub fn credit_success(&mut self, child: &Name, parent: Name) {
        if let Some(child) = self.store.edit(child) {
            child.runs.finished_parents.insert(parent);
        }
    }
}
