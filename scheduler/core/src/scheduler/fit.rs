//! Conclusions from the agents' total resources: whether a task can ever fit, and whether a volume
//! exists.

use std::cell::LazyCell;

use super::Scheduler;
use super::agents::KnownAgent;
use crate::placement::{Constraints, shortage_on_idle_agent};
use crate::plan::Plan;
use crate::spec::{Operator, Task};
use crate::state::{Instance, Revision, Shortage, Workload};

impl Scheduler {
    /// Returns why the present agents could not run `wanted` instances even if they were idle.
    pub(super) fn why_never_fits(&self, target: &Revision, wanted: u32) -> Option<String> {
        if self.agents.is_listed != Some(true) {
            return None;
        }
        let task = &target.spec.task;
        let is_unique = task
            .constraints
            .iter()
            .any(|it| it.operator == Operator::Unique);
        let needed = if is_unique { wanted.max(1) } else { 1 };
        let mut constraints = Constraints::new(&task.constraints);
        let (mut found, mut closest) = (0, None);
        for KnownAgent { agent, total } in self.agents.known.values() {
            let shortage = match constraints.allow(agent) {
                true => total
                    .as_ref()
                    .and_then(|total| shortage_on_idle_agent(task, total)),
                false => Some(Shortage::Constraint),
            };
            closest = closest.max(shortage);
            if shortage.is_none() {
                constraints.add(agent);
                found += 1;
            }
            if found >= needed {
                return None;
            }
        }
        Some(match closest {
            _ if found > 0 => {
                format!("{wanted} instances need an agent each, and only {found} can have one")
            }
            None => "the cluster has no agents".to_owned(),
            Some(Shortage::Constraint) => "no agent satisfies the constraints".to_owned(),
            Some(shortage) => format!("no suitable agent has {}", lacking(task, shortage)),
        })
    }

    /// Keeps the old instances that a plan would stop for a version that can't replace them, or
    /// before the master has told whether it can. Returns the reason if it can't.
    pub(super) fn hold_back_stops(
        &mut self,
        workload: &Workload,
        target: Option<&Revision>,
        plan: &mut Plan,
    ) -> Option<String> {
        self.agents.held.remove(&workload.name);
        let target = target.filter(|_| plan.wanted > 0)?;
        let anywhere = LazyCell::new(|| self.why_never_fits(target, 1));
        let (planned, mut first_reason) = (plan.stop.len(), None);
        plan.stop.retain(|id| {
            let old = workload.instances.get(id);
            let Some(old) = old.filter(|it| it.config != target.config) else {
                return true;
            };
            let reason = match old.volumes.is_empty() {
                true => anywhere.clone(),
                false => self.why_never_fits_at(old, &target.spec.task),
            };
            let may_stop = reason.is_none() && self.agents.is_listed.is_some();
            first_reason = first_reason.take().or(reason);
            may_stop
        });
        if plan.stop.len() < planned {
            self.agents.held.insert(workload.name.clone());
        }
        first_reason
    }

    /// Returns why the agent with an instance's volumes could not run a task even if it were idle.
    fn why_never_fits_at(&self, instance: &Instance, task: &Task) -> Option<String> {
        let total = self.agents.known.get(&instance.agent.id)?.total.as_ref()?;
        let lacking = lacking(task, shortage_on_idle_agent(task, total)?);
        let host = &instance.agent.host;
        Some(format!("its volumes are on {host}, which lacks {lacking}"))
    }

    /// Returns whether an instance's volumes were never created, given that its agent makes an offer
    /// without them. They may also be in use, or offered to another framework.
    pub(super) fn lacks_volumes(&self, instance: &Instance) -> bool {
        if self.agents.is_listed == Some(false) {
            return true;
        }
        let known = self.agents.known.get(&instance.agent.id);
        let Some(total) = known.and_then(|it| it.total.as_ref()) else {
            return false;
        };
        let mut ids = total.iter().filter_map(|it| it.persistence_id());
        self.agents.listed > instance.staged
            && !ids.any(|id| instance.volumes.values().any(|own| own == id))
    }
}

/// Names what an agent lacks for a task.
fn lacking(task: &Task, shortage: Shortage) -> String {
    let needs = task.total_resources();
    match shortage {
        Shortage::Cpus => format!("{} CPUs", needs.cpus),
        Shortage::Mem => format!("{} MB of memory", needs.mem),
        Shortage::Gpus => format!("{} GPUs", needs.gpus),
        Shortage::Ports => "these ports in its --resources".to_owned(),
        _ => "enough disk space".to_owned(),
    }
}
