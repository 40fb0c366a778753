//! Conclusions from the agents' resources: whether a task can ever fit, and whether the successor of
//! an instance would.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use imbl::OrdMap;
use model::{Role, Scalar, abilities};

use crate::placement::{Constraints, amounts, shortage};
use crate::plan::Successor;
use crate::scheduler::parts::{Agents, ListState, Presence};
use crate::spec::{Operator, Resources, Task};
use crate::state::{
    Instance, Phase, Revision, Shortage, Stage, State, Volume, VolumeName, Workload,
};
use crate::{InstanceId, Timestamp};

/// Time before a rollout from which a list of agents is recent enough to stop instances by it.
pub(crate) const LIST_AGE: Duration = Duration::from_secs(10);

/// Maximum number of attributes that a message lists.
const MAX_NAMED_ATTRIBUTES: usize = 20;

/// Compares a workload's tasks with the agents and quotas of its role.
pub(crate) struct Fit<'a> {
    pub(crate) workload: &'a Workload,
    pub(crate) role: Role,
    pub(crate) agents: &'a Agents,
    /// All volumes, as they were before the plan. That is carried out while this is in use.
    volumes: OrdMap<VolumeName, Arc<Volume>>,
}

impl<'a> Fit<'a> {
    pub(crate) fn new(
        workload: &'a Workload,
        role: Role,
        state: &State,
        agents: &'a Agents,
    ) -> Self {
        Self {
            volumes: state.volumes.clone(),
            workload,
            role,
            agents,
        }
    }

    /// Returns the prospects of a replacement for each instance that is outdated or on a draining agent.
    pub(super) fn successors(&self) -> BTreeMap<&'a InstanceId, Successor> {
        let (workload, target) = (self.workload, self.workload.serving());
        let task = &target.spec.task;
        // These visit all agents, and are the same for all instances without volumes.
        let fits_nowhere = LazyCell::new(|| self.why_never_fits(task, 1));
        let fits_somewhere = LazyCell::new(|| self.is_known_to_fit(task));
        let needs_other_room =
            !task.has_persistent_volumes() || workload.overlaps_on_volumes(target);
        let successor = |old: &Instance| {
            if self.has_nowhere_to_go(old, task) {
                let reason = format!("no other agent than {} has room", old.agent.host);
                return Successor::Misfit(reason);
            }
            if old.config == target.config {
                return Successor::Fits;
            }
            let (misfit, is_known) = if old.volumes.is_empty() || needs_other_room {
                (
                    fits_nowhere.clone(),
                    fits_nowhere.is_none() && *fits_somewhere,
                )
            } else {
                // After a failover, the master does not know an agent's resources until it returns.
                let agent = self.agents.get(&old.agent.id);
                let misfit = self
                    .why_not_at_volumes(old, task)
                    .or_else(|| self.why_too_full(old, task));
                // An earlier list may show room that is taken by now.
                let grows = first_shortage(self.growth(old, task)).is_some();
                let is_recent = !grows || !self.is_list_old(Duration::ZERO);
                (
                    misfit,
                    is_recent
                        && agent.is_some_and(|it| {
                            it.resources.is_some() && it.agent.confirms_network(task)
                        }),
                )
            };
            let misfit = misfit.or_else(|| self.why_outgrows_quota(old, task));
            match (misfit, self.agents.list_state()) {
                (Some(reason), _) => Successor::Misfit(reason),
                (None, ListState::Refused) => Successor::Fits,
                (None, ListState::Available) if is_known && !self.is_list_old(LIST_AGE) => {
                    Successor::Fits
                }
                _ => Successor::Uncertain,
            }
        };
        let canary = workload.canary().map(|it| it.config);
        let is_outdated = |it: &Instance| it.config != target.config && Some(it.config) != canary;
        workload
            .tasks()
            .filter(|it| is_outdated(it) || self.agents.is_draining(&it.agent.id))
            .map(|it| (&it.id, successor(it)))
            .collect()
    }

    /// Returns whether the list of agents was more than `age` old when the rollout started.
    fn is_list_old(&self, age: Duration) -> bool {
        matches!(self.workload.stage, Stage::Started(since) if self.agents.listed() + age < since)
    }

    /// Returns the start of the rollout, if the list of agents is older.
    pub(crate) fn start_after_list(&self) -> Option<Timestamp> {
        let Stage::Started(since) = self.workload.stage else {
            return None;
        };
        (self.agents.list_state() == ListState::Available && self.agents.listed() < since)
            .then_some(since)
    }

    /// Returns why the present agents could not run `wanted` such tasks even if they were idle.
    pub(crate) fn why_never_fits(&self, task: &Task, wanted: u32) -> Option<String> {
        if self.agents.list_state() != ListState::Available {
            return None;
        }
        if let Some(reason) = self.why_beyond_quota(task, 1) {
            return Some(reason);
        }
        let mut operators = task.constraints.iter().map(|it| &it.operator);
        let is_unique = operators.any(|it| *it == Operator::Unique);
        let needed = if is_unique { wanted.max(1) } else { 1 };
        let mut constraints = Constraints::of(task);
        let (mut found, mut closest) = (0, None);
        let known = self.agents.all();
        for known in known.filter(|it| it.presence != Presence::Deactivated) {
            let (agent, resources) = (&known.agent, known.resources.as_ref());
            let shortage = constraints
                .refusal(agent)
                .or_else(|| shortage(task, &resources?.total.allocatable_to(&self.role)));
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
                let cause = self
                    .unknown_attribute(task)
                    .or_else(|| self.host_names(task));
                let cause = cause.unwrap_or_default();
                format!("no agent satisfies the constraints{cause}")
            }
            Some(Shortage::Network) => {
                let cause = self.network_obstacle(task).unwrap_or_default();
                format!("no suitable agent can have a private network: {cause}")
            }
            Some(Shortage::Extensions) => self.old_agent(task).unwrap_or_default(),
            Some(shortage) => format!("no suitable agent has {}", lacking(task, shortage)),
        })
    }

    /// Returns why some agent that suits a task's constraints takes no member of a private network.
    pub(crate) fn network_obstacle(&self, task: &Task) -> Option<String> {
        task.private_network.as_ref()?;
        let constraints = Constraints::of(task);
        let mut suitable = self
            .agents
            .all()
            .filter(|it| !constraints.rule_out(&it.agent));
        suitable.find_map(|it| it.agent.network_obstacle(task))
    }

    /// Names an agent that suits a task's constraints, but is too old for it.
    pub(crate) fn old_agent(&self, task: &Task) -> Option<String> {
        if !task.needs_extensions() {
            return None;
        }
        let constraints = Constraints::of(task);
        let mut suitable = self
            .agents
            .all()
            .filter(|it| !constraints.rule_out(&it.agent));
        let old = suitable.find(|known| known.agent.lacks_extensions_for(task))?;
        Some(old.agent.too_old(task.first_release()))
    }

    /// Returns a further clause if a constraint needs an attribute that no agent has.
    fn unknown_attribute(&self, task: &Task) -> Option<String> {
        let attributes = self.agents.all().flat_map(|it| it.agent.attributes.keys());
        let mut known: BTreeSet<_> = attributes.map(String::as_str).collect();
        let unknown = (task.constraints.iter())
            .filter(|it| !matches!(it.operator, Operator::Unlike(_)))
            .map(|it| it.field.as_str())
            .find(|it| !known.contains(it) && !matches!(*it, "hostname" | "@hostname"))?;
        known.remove(abilities::ATTRIBUTE);
        let named = ["hostname"].into_iter().chain(known);
        let named: Vec<_> = named.take(MAX_NAMED_ATTRIBUTES).collect();
        Some(format!(
            ", since none has the attribute '{unknown}'. They have: {}",
            named.join(", ")
        ))
    }

    /// Lists the agents' host names, if a constraint names some. They may be IP addresses, and not the machines' names.
    fn host_names(&self, task: &Task) -> Option<String> {
        task.constraints.iter().find(|constraint| {
            matches!(constraint.field.as_str(), "hostname" | "@hostname")
                && matches!(
                    constraint.operator,
                    Operator::Is(_) | Operator::Like(_) | Operator::Cluster(Some(_))
                )
        })?;
        let hosts = self.agents.all().map(|known| known.agent.host.as_str());
        let hosts: Vec<_> = hosts.take(MAX_NAMED_ATTRIBUTES).collect();
        Some(format!(". Their host names include: {}", hosts.join(", ")))
    }

    fn why_beyond_quota(&self, task: &Task, count: u32) -> Option<String> {
        why_beyond_quota(self.agents, &self.role, task, count)
    }

    /// Returns the limit of a quota that has room for all instances if they are like `old`, but not if they are like `task`.
    fn why_outgrows_quota(&self, old: &Instance, task: &Task) -> Option<String> {
        let excess = |task| self.why_beyond_quota(task, self.workload.count());
        excess(task).filter(|_| excess(&self.workload.spec_of(old).task).is_none())
    }

    /// Returns whether a singleton would stop for a drain before any other agent can take it.
    fn has_nowhere_to_go(&self, old: &Instance, task: &Task) -> bool {
        let is_moving = old.volumes.is_empty()
            && self.workload.needs_proof_of_end(old)
            && old.phase == Phase::Running
            && self.agents.is_draining(&old.agent.id)
            && self.workload.tasks().count() <= self.workload.count() as usize;
        is_moving && self.agents.list_state() != ListState::Refused && {
            let (constraints, mut others) = (Constraints::of(task), self.agents.all_usable());
            !others.any(|it| constraints.allow(&it.agent) && it.has_room(task))
        }
    }

    /// Returns whether the list has an agent that could run a task if it were idle.
    fn is_known_to_fit(&self, task: &Task) -> bool {
        let (constraints, role) = (Constraints::of(task), &self.role);
        self.agents.all_active().any(|known| {
            let mut resources = known.resources.iter();
            constraints.allow(&known.agent)
                && known.agent.confirms_network(task)
                && resources.any(|it| shortage(task, &it.total.allocatable_to(role)).is_none())
        })
    }

    /// Iterates over the outdated instances of a service with volumes whose successors lack nothing but free room, if anything.
    pub(crate) fn replaceable_in_place(
        &self,
        next: &Revision,
    ) -> impl Iterator<Item = &'a Instance> {
        let (task, all) = (&next.spec.task, self.workload.tasks());
        let is_in_place = task.has_persistent_volumes() && !self.workload.overlaps_on_volumes(next);
        all.filter(|it| it.run.is_none() && it.keeps_volumes() && it.config != next.config)
            .filter(move |_| is_in_place)
            .filter(|it| self.why_not_at_volumes(it, task).is_none())
            .filter(|it| self.why_outgrows_quota(it, task).is_none())
    }

    /// Returns why a task could not take the place of an instance on its volumes, even if the agent were idle.
    fn why_not_at_volumes(&self, instance: &Instance, task: &Task) -> Option<String> {
        if let Some(reason) = self.why_beyond_quota(task, 1) {
            return Some(reason);
        }
        let known = self.agents.get(&instance.agent.id)?;
        let total = &known.resources.as_ref()?.total;
        let cause = if known.presence == Presence::Deactivated {
            "is deactivated".to_owned()
        } else if self.lacks_volumes_of(instance) {
            format!("does not offer them to the role '{}'", self.role)
        } else if known.agent.lacks_extensions_for(task) {
            format!(
                "can't run it: {}",
                known.agent.too_old(task.first_release())
            )
        } else if let Some(obstacle) = known.agent.network_obstacle(task) {
            format!("can't have a private network: {obstacle}")
        } else {
            let ability = known.agent.missing_ability(task).map(Shortage::Ability);
            format!(
                "lacks {}",
                lacking(task, ability.or_else(|| shortage(task, total))?)
            )
        };
        let host = &instance.agent.host;
        Some(format!("its volumes are on {host}, which {cause}"))
    }

    fn volume(&self, instance: &Instance, path: &str) -> Option<&Arc<Volume>> {
        (self.volumes).get(&VolumeName::of_instance(
            &self.workload.name,
            &instance.id,
            path,
        ))
    }

    fn lacks_volumes_of(&self, instance: &Instance) -> bool {
        let volumes = (instance.volumes.keys()).filter_map(|it| self.volume(instance, it));
        volumes
            .filter_map(|it| it.current())
            .any(|it| self.agents.lacks(it))
    }

    /// Returns what other tasks leave too little of, for a task in the place of an instance on its volumes.
    pub(crate) fn why_too_full(&self, instance: &Instance, task: &Task) -> Option<String> {
        let free = &self
            .agents
            .get(&instance.agent.id)?
            .resources
            .as_ref()?
            .free;
        let free = Resources {
            // Volumes may be on other disks than the root disk.
            disk: free.disk().to_f64(),
            ..amounts(free)
        };
        let missing = first_shortage(self.growth(instance, task).beyond(free))?;
        let (host, missing) = (&instance.agent.host, lacking(task, missing));
        Some(format!(
            "its volumes are on {host}, which is too full to give it {missing}"
        ))
    }

    /// Returns what a task needs beyond the resources and volumes of an instance.
    pub(crate) fn growth(&self, instance: &Instance, task: &Task) -> Resources {
        let workload = self.workload;
        let used = workload.spec_of(instance).task.total_resources();
        let own = match workload.spec().job() {
            // A job keeps only its volumes between its attempts.
            Some(_) => Resources::NONE,
            None => instance.reserved.map_or(used, |it| it.max(used)),
        };
        let mut growth = task.total_resources().beyond(own);
        for (volume, megabytes) in task.persistent_volumes() {
            let own = self.volume(instance, &volume.path);
            let size = own.and_then(|it| it.reserved_megabytes(&workload.spec_of(instance).task));
            growth.disk += megabytes.saturating_sub(size.unwrap_or(0)) as f64;
        }
        growth
    }
}

/// Returns the limit of a quota that `count` of these tasks alone would exceed.
pub(crate) fn why_beyond_quota(
    agents: &Agents,
    role: &Role,
    task: &Task,
    count: u32,
) -> Option<String> {
    let needs = task.total_resources();
    let volumes: u64 = task.persistent_volumes().map(|(_, size)| size).sum();
    let amounts = [
        ("cpus", needs.cpus),
        ("mem", needs.mem),
        ("disk", needs.disk + volumes as f64),
        ("gpus", needs.gpus.into()),
    ];
    agents.quotas_of(role).find_map(|quota| {
            amounts.iter().find_map(|(resource, amount)| {
                let (limit, role) = (quota.limits.get(*resource)?.value, &quota.role);
                let times = if count > 1 { format!("{count} times ") } else { String::new() };
                (Scalar::round(amount * f64::from(count)) > Scalar::round(limit)).then(|| {
                    format!("it needs {times}{resource}:{amount}, and the quota of role '{role}' limits {resource} to {limit}")
                })
            })
        })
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
pub(crate) fn lacking(task: &Task, shortage: Shortage) -> String {
    let needs = task.total_resources();
    match shortage {
        Shortage::Ability(ability) => ability.description().to_owned(),
        Shortage::Extensions => format!("Mesos {} or later", task.first_release()),
        Shortage::Network => "private networks".to_owned(),
        Shortage::Constraint => "the properties that the constraints ask for".to_owned(),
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
