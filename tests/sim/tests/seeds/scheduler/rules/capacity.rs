//! It never makes things worse: no stop of the scheduler takes a service below its minimum of
//! available instances, unless a user asked for fewer.

use std::collections::BTreeSet;

use model::ids::TaskId;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Layout, Service};

#[derive(Default)]
pub struct Capacity {
    /// The tasks whose stops a request for fewer instances, or a removal, has overtaken. They were judged at that request,
    /// since their kills may come after further stops, and under a new definition.
    overtaken: BTreeSet<TaskId>,
}

/// Returns whether the scheduler may count a task as available: it serves, or was lost too recently
/// for the scheduler to know.
fn counts(task: &Task, truth: &Truth) -> bool {
    let is_just_lost = task.lost.is_some_and(|it| it >= truth.horizon());
    task.serves() || (task.serves_from.is_some() && is_just_lost)
}

/// Judges a stop as if it took effect now, together with those of `stopped`. `count` is the number of wanted instances.
fn check_stop(
    victim: &Task,
    count: usize,
    stopped: &BTreeSet<TaskId>,
    truth: &Truth,
) -> Option<String> {
    // The user has asked for this stop.
    if truth.is_stopped_for_move(victim) {
        return None;
    }
    let workload = victim.workload();
    let service = truth.service(workload)?;
    let is_left = |task: &&Task| counts(task, truth) && !stopped.contains(&task.launch.task);
    let others: Vec<_> = truth.tasks_of(workload).filter(is_left).collect();
    let share = |count: usize| (count as f64 * service.min_healthy).ceil() as usize;
    let minimum_of = |count: usize| match service.layout {
        Layout::Anywhere | Layout::Zones | Layout::Unique => share(count),
        Layout::PerAgent if truth.is_draining(victim.launch.agent) => 0,
        Layout::PerAgent => {
            let agents = others.iter().chain([&victim]).map(|it| it.launch.agent);
            share(BTreeSet::from_iter(agents.filter(|it| !truth.is_draining(*it))).len())
        }
        Layout::Volumes if truth.plan.starts_first(workload) => share(count),
        // These stop before their replacement starts.
        Layout::Volumes => share(count).min(count.saturating_sub(1)),
        Layout::Singleton | Layout::Filler => 0,
    };
    // The user may have asked for more again, after the scheduler had begun this stop.
    let minimum = minimum_of(count.min(truth.count_at_stop(victim)?));
    if minimum == 0 || !victim.answers() {
        return None;
    }
    let is_short = others.iter().filter(|it| it.serves()).count() < minimum;
    let limits = [
        (victim.lost.is_some(), Limit::Unreachable),
        (!truth.is_established(victim), Limit::Delay),
        (is_short && others.len() >= minimum, Limit::Delay),
    ];
    truth.violates("capacity", is_short, &limits).then(|| {
        let (task, rest) = (&victim.launch.task, truth.describe(workload));
        format!("{task} was stopped, which leaves fewer than {minimum}: {rest}")
    })
}

impl Capacity {
    /// Judges the stops of a workload whose kills have not been sent, if the latest request asks for fewer instances.
    fn check_unsent(&mut self, workload: usize, truth: &Truth) -> Option<String> {
        let asked = truth.wishes[workload].last()?.count;
        let mut unsent = (truth.tasks_of(workload))
            .filter(|task| task.killed.is_none() && truth.stop_reason(task).is_some());
        unsent.find_map(|task| {
            let count = truth.count_at_stop(task)?;
            let is_fewer = asked.is_none_or(|asked| (asked as usize) < count);
            (is_fewer && self.overtaken.insert(task.launch.task.clone()))
                .then(|| check_stop(task, count, &self.overtaken, truth))?
        })
    }
}

impl Rule for Capacity {
    fn name(&self) -> &'static str {
        "capacity"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::KillSent(task)) if !self.overtaken.contains(task) => {
                let task = &truth.tasks[task];
                check_stop(task, truth.count(task.workload())?, &self.overtaken, truth)
            }
            Event::Fact(Fact::Asked(changes)) => changes
                .iter()
                .find_map(|(workload, _)| self.check_unsent(*workload, truth)),
            // The drain that follows stops all that is left.
            Event::Fact(Fact::Evacuated(agent)) => {
                let mut left = truth
                    .tasks
                    .values()
                    .filter(|it| it.launch.agent == *agent && it.serves());
                let task = left.find(|it| {
                    let is_wanted = truth.least_count(it.workload()).is_some();
                    is_wanted && truth.service(it.workload()).is_some_and(Service::can_move)
                });
                let limits = [(!truth.is_calm_since(truth.horizon()), Limit::Outage)];
                let task = truth
                    .violates("capacity", task.is_some(), &limits)
                    .then_some(task)??;
                Some(format!(
                    "agent {agent} is called empty, and has {}",
                    task.launch.task
                ))
            }
            _ => None,
        }
    }
}
