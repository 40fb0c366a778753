//! Every wait has a stated reason, and ends with its cause: after the last fault, each service has
//! all its instances and each due run has started. While a trouble lasts, a service that needn't
//! wait for its end doesn't, and any other says why it waits.

use std::collections::BTreeSet;

use model::ids::AgentId;
use serde_json::{Value, json};

use super::{Expectation, Report, Rule};
use crate::cases::Limit;
use crate::scheduler::facts::Change;
use crate::scheduler::plan::Lasting;
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Layout, Service};

/// Words of which a summary has one if it says why instances are missing.
const REASONS: [&str; 3] = ["waiting for", "can't fit", "failing"];

pub struct Waits;

/// Returns whether a service may have to wait until a trouble ends.
fn may_wait(service: &Service, trouble: Lasting, truth: &Truth) -> bool {
    let is_free = matches!(service.layout, Layout::Anywhere | Layout::Zones);
    let awaited = service.after.and_then(|it| truth.service(it));
    trouble == Lasting::FullCluster
        || !is_free
        || awaited.is_some_and(|it| may_wait(it, trouble, truth))
}

fn check_service(
    workload: usize,
    status: &Value,
    despite: Option<Lasting>,
    truth: &Truth,
) -> Option<String> {
    let service = truth.service(workload)?;
    let running = || truth.tasks_of(workload).filter(|it| it.runs());
    let describe = || format!("{}. Its status is {status}", truth.describe(workload));
    let is_held = despite.is_some_and(|it| may_wait(service, it, truth));
    truth.count_judged("waits");
    if is_held {
        // One instance on each agent means on each that is there.
        let is_short = service.layout != Layout::PerAgent
            && running().count() < truth.count(workload)?
            && !truth.is_complete(workload);
        let summary = status["summary"].as_str()?;
        let has_reason = REASONS.iter().any(|it| summary.contains(it));
        return (is_short && !has_reason).then(|| format!("no reason is given: {}", describe()));
    }
    let agents = BTreeSet::from_iter(running().map(|it| it.launch.agent));
    let is_placed = !matches!(service.layout, Layout::PerAgent | Layout::Unique)
        || agents.len() == running().count();
    // A deployment lasts until all its services are done.
    let is_done = despite.is_some() || status["deployment"].is_null();
    (!truth.is_complete(workload) || !is_placed || !is_done).then(describe)
}

/// Returns a run that the scheduler has accepted, and that has not reached an agent.
fn check_runs(workload: usize, truth: &Truth) -> Option<String> {
    let wishes = truth.wishes[workload].iter();
    let mut triggers = wishes
        .filter(|it| it.change == Change::Trigger && !truth.was_removed_since(workload, it.asked));
    let retries = truth.plan.workloads[workload].job()?.retries as usize;
    triggers.find_map(|wish| {
        let is_attempt = |it: &Task| {
            it.has_arrived && it.sent >= wish.asked && it.launch.run.map(|it| it.number) == wish.run
        };
        let is_missing = !truth.tasks_of(workload).any(is_attempt);
        let is_spent = |run| count_unproven(workload, run, truth) > retries;
        let limits = [
            (wish.run.is_none(), Limit::Unconfirmed),
            (
                is_missing && wish.run.is_some_and(is_spent),
                Limit::Unreachable,
            ),
        ];
        truth.violates("waits", is_missing, &limits).then_some(())?;
        Some(format!("run {} of w{workload} has not started", wish.run?))
    })
}

/// Counts the launches of a run whose agents can't prove that they never arrived: an agent that has lost its ID, or
/// whose zone stays down for longer than the scheduler waits.
fn count_unproven(workload: usize, run: u64, truth: &Truth) -> usize {
    let suffix = format!(":{}:{run}", truth.plan.name(workload).replace('/', ":"));
    let has_dead_zone = truth.plan.lasting == Some(Lasting::DeadZone);
    let is_lost = |agent: &AgentId| {
        truth.is_former(agent) || (has_dead_zone && truth.unreachable.contains(agent))
    };
    // The record of an ended attempt follows its volume to another agent, so a launch that was sent knows better.
    let launches = truth.assigned.iter().map(|(task, (agent, _))| {
        let sent = truth.tasks.get(task);
        (task, sent.map_or(agent, |sent| &sent.launch.agent_id))
    });
    launches
        .filter(|(task, agent)| task.as_str().ends_with(&suffix) && is_lost(agent))
        .count()
}

fn has_left_volumes(workload: usize, truth: &Truth) -> bool {
    let last = truth.wishes[workload].last();
    truth.plan.workloads[workload].layout() == Some(Layout::Volumes)
        && last.is_some_and(|it| it.change != Change::Remove)
}

impl Rule for Waits {
    fn name(&self) -> &'static str {
        "waits"
    }

    fn unmet(&self, expectation: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        let despite = expectation.despite;
        report
            .statuses
            .iter()
            .enumerate()
            .find_map(|(workload, status)| match (truth.count(workload), status) {
                (None, _) if despite.is_some() => None,
                (None, status) => {
                    // A service that has left volumes stays in the list.
                    let complaint = if status.is_none() || has_left_volumes(workload, truth) {
                        (!truth.is_complete(workload)).then(|| truth.describe(workload))
                    } else {
                        Some(format!("w{workload} is not removed: {}", json!(status)))
                    };
                    truth.count_judged("waits");
                    complaint
                }
                (Some(_), None) => Some(format!("w{workload} is missing")),
                (Some(_), Some(status)) if truth.service(workload).is_some() => {
                    check_service(workload, status, despite, truth)
                }
                (Some(_), Some(_)) if despite.is_some() => None,
                (Some(_), Some(_)) => check_runs(workload, truth),
            })
    }
}
