//! It never makes things worse: no stop of the scheduler takes a service below its minimum of
//! available instances, unless a user asked for fewer.

use std::collections::BTreeSet;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Layout, Service};

pub struct Capacity;

/// Returns whether the scheduler may count a task as available: it serves, or was lost too recently
/// for the scheduler to know.
fn counts(task: &Task, truth: &Truth) -> bool {
    let is_just_lost = task.lost.is_some_and(|it| it >= truth.horizon());
    task.serves() || (task.serves_from.is_some() && is_just_lost)
}

fn check_stop(victim: &Task, truth: &Truth) -> Option<String> {
    // The user has asked for this stop.
    if truth.is_stopped_for_move(victim) {
        return None;
    }
    let workload = victim.workload();
    let (service, count) = (truth.service(workload)?, truth.count(workload)?);
    let others = Vec::from_iter(truth.tasks_of(workload).filter(|it| counts(it, truth)));
    let share = |count: usize| (count as f64 * service.min_healthy).ceil() as usize;
    let minimum_of = |count: usize| match service.layout {
        Layout::Anywhere | Layout::Zones | Layout::Unique => share(count),
        Layout::PerAgent if truth.is_draining(victim.launch.agent) => 0,
        Layout::PerAgent => {
            let agents = others.iter().chain([&victim]).map(|it| it.launch.agent);
            share(BTreeSet::from_iter(agents.filter(|it| !truth.is_draining(*it))).len())
        }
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

impl Rule for Capacity {
    fn name(&self) -> &'static str {
        "capacity"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::KillSent(task)) => check_stop(&truth.tasks[task], truth),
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
