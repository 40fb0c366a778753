//! Conclusions from the agents' resources: whether a task can ever fit, and whether the successor of
//! an instance would.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::time::Duration;

use model::Scalar;

use super::Scheduler;
use super::agents::{Presence, limits_role};
use crate::Name;
use crate::placement::{Constraints, amounts, shortage};
use crate::plan::Successor;
use crate::spec::{Operator, Resources, Task};
use crate::state::{Instance, Phase, Revision, Shortage, Stage, Workload};

/// Time before a rollout from which a list of agents is recent enough to stop instances by it.
const LIST_AGE: Duration = Duration::from_secs(10);

/// Maximum number of attributes that a message lists.
const MAX_NAMED_ATTRIBUTES: usize = 20;

impl Scheduler {
    /// Returns why the present agents could not run `wanted` instances even if they were idle.
    pub(super) fn why_never_fits(
        &self,
        name: &Name,
        target: &Revision,
        wanted: u32,
    ) -> Option<String> {
        if self.agents.is_listed != Some(true) {
            return None;
        }
        let (task, role) = (&target.spec.task, self.role_of(name));
        if let Some(reason) = self.why_beyond_quota(name, task, 1) {
            return Some(reason);
        }
        let is_unique = task
            .constraints
            .iter()
            .any(|it| it.operator == Operator::Unique);
        let needed = if is_unique { wanted.max(1) } else { 1 };
        let mut constraints = Constraints::of(task);
        let (mut found, mut closest) = (0, None);
        let known = self.agents.known.values();
        for known in known.filter(|it| it.presence != Presence::Deactivated) {
            let (agent, resources) = (&known.agent, known.resources.as_ref());
            let shortage = constraints
                .refusal(agent)
                .or_else(|| shortage(task, &resources?.total.allocatable_to(&role)));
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
            Some(Shortage::Constraint) => {
                format!(
                    "no agent satisfies the constraints{}",
                    self.unknown_attribute(task).unwrap_or_default()
                )
            }
            Some(shortage) => format!("no suitable agent has {}", lacking(task, shortage)),
        })
    }

    /// Returns a further clause if a constraint needs an attribute that no agent has.
    fn unknown_attribute(&self, task: &Task) -> Option<String> {
        let agents = self.agents.known.values();
        let known = BTreeSet::from_iter(
            agents.flat_map(|it| it.agent.attributes.keys().map(String::as_str)),
        );
        let needed = task
            .constraints
            .iter()
            .filter(|it| !matches!(it.operator, Operator::Unlike(_)));
        let mut fields = needed.map(|it| it.field.as_str());
        let unknown =
            fields.find(|it| !known.contains(it) && !matches!(*it, "hostname" | "@hostname"))?;
        let named = known
            .into_iter()
            .filter(|it| *it != model::abilities::ATTRIBUTE);
        let named = Vec::from_iter(
            ["hostname"]
                .into_iter()
                .chain(named)
                .take(MAX_NAMED_ATTRIBUTES),
        );
        Some(format!(
            ", since none has the attribute '{unknown}'. They have: {}",
            named.join(", ")
        ))
    }

    /// Returns the limit of a quota that `count` of these tasks alone would exceed.
    fn why_beyond_quota(&self, name: &Name, task: &Task, count: u32) -> Option<String> {
        let (needs, role) = (task.total_resources(), self.role_of(name));
        let volumes: u64 = task.persistent_volumes().map(|(_, size)| size).sum();
        let amounts = [
            ("cpus", needs.cpus),
            ("mem", needs.mem),
            ("disk", needs.disk + volumes as f64),
            ("gpus", needs.gpus.into()),
        ];
        let mut quotas = self
            .agents
            .quotas
            .iter()
            .filter(|it| limits_role(it, &role));
        quotas.find_map(|quota| {
            amounts.iter().find_map(|(resource, amount)| {
                let (limit, role) = (quota.limits.get(*resource)?.value, &quota.role);
                let times = if count > 1 { format!("{count} times ") } else { String::new() };
                (Scalar::round(amount * f64::from(count)) > Scalar::round(limit)).then(|| {
                    format!("it needs {times}{resource}:{amount}, and the quota of role '{role}' limits {resource} to {limit}")
                })
            })
        })
    }

    /// Returns the limit of a quota that has room for all instances if they are like `old`, but not if they are like `task`.
    fn why_outgrows_quota(
        &self,
        workload: &Workload,
        old: &Instance,
        task: &Task,
    ) -> Option<String> {
        let excess = |task| self.why_beyond_quota(&workload.name, task, workload.count());
        excess(task).filter(|_| excess(&workload.spec_of(old).task).is_none())
    }

    /// Returns a function that tells whether another instance could take the place of an outdated one.
    pub(super) fn successors(&self, workload: &Workload) -> impl Fn(&Instance) -> Successor {
        let (name, target) = (&workload.name, workload.serving());
        let task = &target.spec.task;
        let anywhere = LazyCell::new(move || self.why_never_fits(name, target, 1));
        let fits_somewhere = LazyCell::new(move || self.is_known_to_fit(name, task));
        move |old| {
            if self.has_nowhere_to_go(workload, old, target) {
                let host = &old.agent.host;
                return Successor::Misfit(format!("no other agent than {host} has room"));
            }
            if old.config == target.config {
                return Successor::Fits;
            }
            let reason = match old.volumes.is_empty() {
                true => anywhere.clone(),
                false => (self.why_beyond_quota(name, task, 1))
                    .or_else(|| self.why_not_at_volumes(workload, old, task)),
            };
            let reason = reason.or_else(|| self.why_outgrows_quota(workload, old, task));
            let is_known = match (self.agents.is_listed, workload.stage) {
                (None, _) => false,
                (Some(false), _) => true,
                (_, Stage::Started(since)) if self.agents.listed + LIST_AGE < since => false,
                _ if old.volumes.is_empty() => *fits_somewhere,
                // After a failover, the master does not know an agent's resources until it returns.
                _ => {
                    (self.agents.known.get(&old.agent.id)).is_some_and(|it| it.resources.is_some())
                }
            };
            match reason {
                Some(reason) => Successor::Misfit(reason),
                None if is_known => Successor::Fits,
                None => Successor::Uncertain,
            }
        }
    }

    /// Returns whether a singleton would stop for a drain before any other agent can take it.
    fn has_nowhere_to_go(&self, workload: &Workload, old: &Instance, target: &Revision) -> bool {
        let task = &target.spec.task;
        let is_moving = old.volumes.is_empty()
            && workload.needs_proof_of_end(old)
            && old.phase == Phase::Running
            && self.drains.contains(&old.agent.id)
            && workload.tasks().count() <= workload.count() as usize;
        is_moving && self.agents.is_listed != Some(false) && {
            let constraints = Constraints::of(task);
            let mut others =
                (self.agents.all_active()).filter(|it| !self.drains.contains(&it.agent.id));
            !others.any(|it| constraints.allow(&it.agent) && it.has_room(task))
        }
    }

    /// Returns whether the list has an agent that could run a task if it were idle.
    fn is_known_to_fit(&self, name: &Name, task: &Task) -> bool {
        let (constraints, role) = (Constraints::of(task), self.role_of(name));
        self.agents.all_active().any(|known| {
            let mut resources = known.resources.iter();
            constraints.allow(&known.agent)
                && resources.any(|it| shortage(task, &it.total.allocatable_to(&role)).is_none())
        })
    }

    /// Returns why a task could not take the place of an instance on its volumes.
    fn why_not_at_volumes(
        &self,
        workload: &Workload,
        instance: &Instance,
        task: &Task,
    ) -> Option<String> {
        let known = self.agents.known.get(&instance.agent.id)?;
        let cause = match known.resources.as_ref()? {
            _ if known.presence == Presence::Deactivated => "is deactivated".to_owned(),
            _ if self.lacks_volumes(instance) => {
                format!(
                    "does not offer them to the role '{}'",
                    self.role_of(&workload.name)
                )
            }
            resources => match (known.agent.missing_ability(task).map(Shortage::Ability))
                .or_else(|| shortage(task, &resources.total))
            {
                Some(shortage) => format!("lacks {}", lacking(task, shortage)),
                None => {
                    let growth = growth(workload, instance, task);
                    let free = Resources {
                        // Volumes may be on other disks than the root disk.
                        disk: resources.free.disk().to_f64(),
                        ..amounts(&resources.free)
                    };
                    let missing = first_shortage(growth.beyond(free))?;
                    format!("is too full to give it {}", lacking(task, missing))
                }
            },
        };
        let host = &instance.agent.host;
        Some(format!("its volumes are on {host}, which {cause}"))
    }
}

/// Returns what a task needs beyond the resources and volumes of an instance.
fn growth(workload: &Workload, instance: &Instance, task: &Task) -> Resources {
    let used = workload.spec_of(instance).task.total_resources();
    let own = instance.reserved.map_or(used, |it| it.max(used));
    let mut growth = task.total_resources().beyond(own);
    for (volume, megabytes) in task.persistent_volumes() {
        let size = workload.volume_size(instance, &volume.path).unwrap_or(0);
        growth.disk += megabytes.saturating_sub(size) as f64;
    }
    growth
}

fn first_shortage(missing: Resources) -> Option<Shortage> {
    let amounts = [
        (missing.cpus, Shortage::Cpus),
        (missing.mem, Shortage::Mem),
        (missing.disk, Shortage::Disk),
        (missing.gpus.into(), Shortage::Gpus),
    ];
    let (_, shortage) = amounts.into_iter().find(|(amount, _)| *amount > 0.0)?;
    Some(shortage)
}

/// Names what an agent lacks for a task.
fn lacking(task: &Task, shortage: Shortage) -> String {
    let needs = task.total_resources();
    match shortage {
        Shortage::Ability(ability) => ability.description().to_owned(),
        Shortage::Cpus => format!("{} CPUs", needs.cpus),
        Shortage::Mem => format!("{} MB of memory", needs.mem),
        Shortage::Gpus => format!("{} GPUs", needs.gpus),
        Shortage::Ports => "these ports in its --resources".to_owned(),
        _ if !task.disks.is_empty() => {
            "enough space on the disks that its volumes ask for".to_owned()
        }
        _ => "enough disk space".to_owned(),
    }
}
