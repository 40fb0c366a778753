//! The resources of an agent, or of a role's quota, as one claimant sees them: by how soon they can be had.

use std::collections::{BTreeMap, BTreeSet};

use messages::v1::TaskState;
use model::claims::is_claimable;
use model::{FrameworkId, Quantities, Resources, Role, TaskId};
use runtime_core::Time;

use super::budget::Budget;
use crate::agents::Agent;
use crate::allocator::{Limits, consumption, smaller};
use crate::frameworks::Framework;
use crate::master::Master;
use crate::task::Task;

/// A claimant's view of the cluster while its claims are planned.
pub(super) struct Survey<'a> {
    pub(super) master: &'a Master,
    pub(super) claimant: &'a FrameworkId,
    pub(super) now: Time,
    /// The tasks that the plan so far will kill.
    pub(super) victims: BTreeSet<(&'a FrameworkId, &'a TaskId)>,
}

#[derive(Default)]
pub(super) struct Room<'a> {
    pub(super) total: Quantities,
    /// The amounts that no task uses. They may be in offers.
    pub(super) unused: Quantities,
    /// The amounts of preemptible tasks that are being killed. Other tasks may have long grace periods.
    pub(super) ending: Quantities,
    /// The amounts of the running tasks of batches, by framework. Preemptible tasks count as such.
    pub(super) of_batches: BTreeMap<&'a FrameworkId, Quantities>,
    /// The amounts that each of those tasks has at least.
    smallest: Option<Quantities>,
    /// The amounts of other frameworks' tasks, which may never end. Frameworks that keep their places are left out.
    pub(super) of_others: Quantities,
    /// The tasks that may be killed, the best victims first.
    preemptible: Vec<Victim<'a>>,
    /// The amounts of the tasks with time limits, the soonest end first.
    deadlines: Vec<(Time, Quantities)>,
}

#[derive(Clone)]
pub(super) struct Victim<'a> {
    pub(super) task: &'a Task,
    pub(super) amounts: Quantities,
    /// The work that a kill loses: its seconds so far, times its fraction of the room.
    pub(super) work: f64,
}

/// Returns the amounts of the resources that a role can claim.
pub(super) fn claimable(resources: &Resources, role: &Role) -> Quantities {
    resources.filter(|it| is_claimable(it, role)).quantities()
}

/// Returns the amounts that a task's end gives back to a role's quota. Reservations count whether they are used or not.
pub(super) fn quota_of(task: &Task, role: &Role) -> Quantities {
    if is_within(task, role) {
        consumption(task.resources())
    } else {
        Quantities::new()
    }
}

/// Iterates over the tasks that are being killed on connected agents.
pub(super) fn dying(master: &Master) -> impl Iterator<Item = &Task> {
    let agents = master.agents.view().registered().values();
    let connected = agents.filter(|agent| agent.is_connected());
    let killed = connected.flat_map(|agent| agent.killed());
    let tasks = killed.filter_map(|(id, task)| master.frameworks.get(id)?.task(task));
    tasks.map(AsRef::as_ref).filter(|task| task.is_live())
}

fn is_within(task: &Task, role: &Role) -> bool {
    task.role().is_some_and(|it| it.is_within(role))
}

impl<'a> Survey<'a> {
    /// Iterates over the other frameworks that share a role's quota.
    pub(super) fn rivals_within(&self, role: &Role) -> impl Iterator<Item = &'a Framework> {
        let all = self
            .master
            .frameworks
            .view()
            .registered()
            .values()
            .map(AsRef::as_ref);
        all.filter(move |it: &&Framework| {
            it.id() != self.claimant && it.roles().iter().any(|it| it.is_within(role))
        })
    }
}

impl<'a> Room<'a> {
    /// Returns the room of an agent that a role can claim.
    pub(super) fn on_agent(survey: &Survey<'a>, agent: &'a Agent, role: &Role) -> Self {
        let total = claimable(agent.total(), role);
        let unused = total.clone() - &claimable(&agent.total_used(), role);
        let mut room = Self {
            total,
            unused,
            ..Self::default()
        };
        for framework in agent
            .used()
            .keys()
            .filter_map(|it| survey.master.frameworks.get(it))
        {
            let id = framework.id();
            let tasks = agent.tasks_of(id).filter_map(|it| framework.task(it));
            for task in tasks.map(AsRef::as_ref).filter(|it| it.is_live()) {
                room.add(
                    survey,
                    (agent, framework, task),
                    claimable(task.resources(), role),
                );
            }
        }
        room.sort();
        room
    }

    /// Returns the room that other frameworks' tasks take below a role's limits, on all connected agents.
    pub(super) fn below_limits(survey: &Survey<'a>, role: &Role, limits: &Limits) -> Self {
        let mut room = Self {
            total: limits
                .iter()
                .map(|(name, it)| (name.as_str(), *it))
                .collect(),
            ..Self::default()
        };
        for framework in survey
            .rivals_within(role)
            .filter(|it| !super::keeps_places(it.info()))
        {
            for task in framework
                .tasks()
                .values()
                .map(AsRef::as_ref)
                .filter(|it| it.is_live())
            {
                if let Some(agent) = survey
                    .master
                    .agents
                    .get(task.agent())
                    .filter(|it| it.is_connected())
                {
                    room.add(survey, (agent, framework, task), quota_of(task, role));
                }
            }
        }
        room.sort();
        room
    }

    /// Puts the tasks with the least work first.
    fn sort(&mut self) {
        self.deadlines.sort_by_key(|it| it.0);
        (self.preemptible).sort_by(|one, other| one.work.total_cmp(&other.work));
    }

    fn add(
        &mut self,
        survey: &Survey<'a>,
        (agent, framework, task): (&Agent, &'a Framework, &'a Task),
        amounts: Quantities,
    ) {
        let (master, id) = (survey.master, framework.id());
        let is_killed = survey.victims.contains(&(id, task.id()))
            || agent.was_killed(id, task.id())
            || task.state() == TaskState::TaskKilling;
        if is_killed && task.is_preemptible() {
            self.ending += &amounts;
            return;
        }
        if let Some(deadline) = task.deadline(survey.now) {
            self.deadlines.push((deadline, amounts.clone()));
        }
        if id == survey.claimant || super::keeps_places(framework.info()) {
            // Their successors would take the room.
        } else if task.is_preemptible() || master.claimants.get(id).is_some_and(|it| !it.is_urgent)
        {
            *self.of_batches.entry(id).or_default() += &amounts;
            self.smallest = Some(smaller(
                amounts.clone(),
                self.smallest.as_ref().unwrap_or(&amounts),
            ));
            if master.config.preemption && framework.may_lose(task) {
                let age = task
                    .started()
                    .map(|it| survey.now.since(Time::from_seconds(it)));
                let work = age.unwrap_or_default().as_secs_f64()
                    * amounts.largest_fraction_of(&self.total);
                self.preemptible.push(Victim {
                    task,
                    amounts,
                    work,
                });
            }
        } else {
            self.of_others += &amounts;
        }
    }

    /// Returns whether the end of any batch's task frees all that a task needs of the missing resources.
    pub(super) fn any_end_frees(&self, needs: &Quantities, missing: &Quantities) -> bool {
        let frees = |name| (self.smallest.iter()).all(|task| task.get(name) >= needs.get(name));
        missing.iter().all(|(name, _)| frees(name))
    }

    /// Returns the time by which the tasks with time limits have freed these amounts, if they have enough.
    pub(super) fn time_to_free(&self, mut missing: Quantities) -> Option<Time> {
        self.deadlines.iter().find_map(|(time, amounts)| {
            missing -= amounts;
            missing.is_empty().then_some(*time)
        })
    }

    /// Notes that a task will be killed, if it is in this room.
    pub(super) fn count_as_ending(&mut self, task: &'a Task) {
        if let Some(index) = self
            .preemptible
            .iter()
            .position(|it| std::ptr::eq(it.task, task))
        {
            let amounts = self.preemptible.remove(index).amounts;
            *self.of_batches.entry(task.framework()).or_default() -= &amounts;
            self.ending += &amounts;
        }
    }

    /// Chooses tasks that together have the amounts that a claim in `role` misses, and of which none is needless. Tasks
    /// within the role `first` are chosen before others.
    pub(super) fn victims(
        &self,
        missing: &Quantities,
        (role, first): (&Role, Option<&Role>),
        budget: &Budget<'_>,
        is_allowed: impl Fn(&Victim<'a>) -> bool,
    ) -> Option<Vec<Victim<'a>>> {
        self.preemptible.first()?;
        let (mut chosen, mut freed, mut budget) = (Vec::new(), Quantities::new(), budget.clone());
        let is_first = |it: &&Victim<'_>| first.is_none_or(|first| is_within(it.task, first));
        let all = self.preemptible.iter();
        for victim in all
            .clone()
            .filter(is_first)
            .chain(all.filter(|it| !is_first(it)))
        {
            let rest = missing.clone() - &freed;
            if rest.is_empty() {
                break;
            }
            let helps = rest.clone() - &victim.amounts != rest;
            if helps && is_allowed(victim) && budget.can_spare(victim.task, role) {
                budget.count_as_ending(victim.task);
                freed += &victim.amounts;
                chosen.push(victim.clone());
            }
        }
        // A large task may have made the small ones before it needless.
        chosen.reverse();
        chosen.retain(|it| {
            let is_needed = !(freed.clone() - &it.amounts).contains(missing);
            if !is_needed {
                freed -= &it.amounts;
            }
            is_needed
        });
        freed.contains(missing).then_some(chosen)
    }
}
