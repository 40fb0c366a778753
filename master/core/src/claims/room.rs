//! An agent's resources as one claimant sees them: by how soon they can be had.

use std::collections::{BTreeMap, BTreeSet};

use messages::v1::TaskState;
use messages::v1::executor_info::Type;
use model::claims::is_claimable;
use model::{FrameworkId, Quantities, Resources, Role, TaskId};
use runtime_core::Time;

use super::budget::Budget;
use crate::agents::Agent;
use crate::frameworks::Framework;
use crate::master::Master;
use crate::task::Task;

#[derive(Default)]
pub(super) struct Room<'a> {
    pub(super) total: Quantities,
    /// The amounts that no task uses. They may be in offers.
    pub(super) unused: Quantities,
    /// The amounts of preemptible tasks that are being killed. Other tasks may have long grace periods.
    pub(super) ending: Quantities,
    /// The amounts of the running tasks of batches, by framework. Preemptible tasks count as such.
    pub(super) of_batches: BTreeMap<&'a FrameworkId, Quantities>,
    /// The amounts of other frameworks' tasks, which may never end. Frameworks that keep their places are left out.
    pub(super) of_others: Quantities,
    /// The tasks that may be killed, those with the least work first.
    preemptible: Vec<Victim<'a>>,
}

#[derive(Clone)]
pub(super) struct Victim<'a> {
    pub(super) task: &'a Task,
    amounts: Quantities,
    /// The work that a kill loses: its seconds so far, times its fraction of the agent.
    pub(super) work: f64,
}

/// Returns the amounts of the resources that a role can claim.
pub(super) fn claimable(resources: &Resources, role: &Role) -> Quantities {
    resources.filter(|it| is_claimable(it, role)).quantities()
}

impl<'a> Room<'a> {
    /// `victims` are the agent's tasks that are about to be killed.
    pub(super) fn new(
        master: &'a Master,
        agent: &'a Agent,
        (claimant, role): (&FrameworkId, &Role),
        victims: &BTreeSet<(&FrameworkId, &TaskId)>,
        now: Time,
    ) -> Self {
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
            .filter_map(|it| master.frameworks.get(it))
        {
            let id = framework.id();
            let is_batch = master.claimants.get(id).is_some_and(|it| !it.is_urgent);
            let keeps_places = super::keeps_places(framework.info());
            let tasks = agent.tasks_of(id).filter_map(|it| framework.task(it));
            for task in tasks.map(AsRef::as_ref).filter(|it| it.is_live()) {
                let amounts = claimable(task.resources(), role);
                let is_killed = victims.contains(&(id, task.id()))
                    || agent.was_killed(id, task.id())
                    || task.state() == TaskState::TaskKilling;
                if is_killed && task.is_preemptible() {
                    room.ending += &amounts;
                } else if id == claimant || keeps_places {
                    // Their successors would take the room.
                } else if is_batch || task.is_preemptible() {
                    *room.of_batches.entry(id).or_default() += &amounts;
                    if master.config.preemption
                        && task.is_preemptible()
                        && !is_in_group(task, framework)
                    {
                        let age = task.started().map(|it| now.since(Time::from_seconds(it)));
                        let work = age.unwrap_or_default().as_secs_f64()
                            * amounts.largest_fraction_of(&room.total);
                        room.preemptible.push(Victim {
                            task,
                            amounts,
                            work,
                        });
                    }
                } else {
                    room.of_others += &amounts;
                }
            }
        }
        room.preemptible.sort_by(|a, b| a.work.total_cmp(&b.work));
        room
    }

    /// Chooses tasks that together have the missing amounts, and of which none is needless.
    pub(super) fn victims(
        &self,
        missing: &Quantities,
        budget: &Budget<'_>,
    ) -> Option<Vec<Victim<'a>>> {
        self.preemptible.first()?;
        let (mut chosen, mut freed, mut budget) = (Vec::new(), Quantities::new(), budget.clone());
        for victim in &self.preemptible {
            let rest = missing.clone() - &freed;
            let helps = rest.clone() - &victim.amounts != rest;
            if helps && budget.can_spare(victim.task) {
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

/// Returns whether a task belongs to a group, whose other tasks would end with it.
fn is_in_group(task: &Task, framework: &Framework) -> bool {
    let executor = task
        .executor()
        .and_then(|it| framework.executor(task.agent(), it));
    executor.is_some_and(|it| it.info().r#type() == Type::Default)
}
