//! Doubt is not death: the scheduler stops a healthy instance only to replace it by another version,
//! to move it, or because there are too many. A single failed check, an incomplete list of agents
//! and the scheduler's own outage or isolation are no reasons.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Rule;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact};
use crate::scheduler::truth::{LAG, Task, Truth};
use crate::scheduler::workloads::{Flaw, Layout};

#[derive(Default)]
pub struct Doubt {
    /// The time at which each workload has last returned to an earlier program.
    returned: BTreeMap<usize, Duration>,
}

/// Returns whether the scheduler may have seen more than `count` instances of a kind.
fn may_be_surplus(
    victim: &Task,
    count: usize,
    is_of_kind: impl Fn(&Task) -> bool,
    truth: &Truth,
) -> bool {
    let horizon = truth.horizon();
    // The user has asked for fewer, and the launches of those that were kept may have been lost.
    let mut wishes = truth.wishes_since(victim.workload(), horizon).iter();
    if !truth.is_calm_since(horizon) && wishes.any(|it| it.count > Some(count as u32)) {
        return true;
    }
    let may_count = |it: &&Task| {
        // One that was stopped for another reason may have counted when the victim was chosen.
        let is_alike =
            it.launch.program == victim.launch.program && !truth.is_draining(it.launch.agent);
        let is_stopped = it
            .killed
            .is_some_and(|at| at < horizon || (is_alike && it.lost.is_none()));
        it.launch.task != victim.launch.task
            && is_of_kind(it)
            && !is_stopped
            && it.ended.is_none_or(|it| it >= horizon)
    };
    let mut others = truth.tasks_of(victim.workload()).filter(may_count);
    match truth.plan.workloads[victim.workload()].layout() {
        Some(Layout::PerAgent) => others.any(|it| it.launch.agent == victim.launch.agent),
        _ => others.count() >= count,
    }
}

/// Judges the stop of a task that only a failure, a removal, a drain or a surplus of its kind would justify. Returns
/// whether it has no such reason, and no excuse. `excuses` are the rule's own.
pub(super) fn is_groundless(
    rule: &'static str,
    victim: &Task,
    is_of_kind: impl Fn(&Task) -> bool,
    excuses: &[(bool, &'static str)],
    truth: &Truth,
) -> bool {
    let workload = victim.workload();
    let is_surplus = truth.service(workload).is_some()
        && truth
            .least_count(workload)
            .is_some_and(|count| may_be_surplus(victim, count, &is_of_kind, truth));
    let staying = truth
        .tasks_of(workload)
        .filter(|it| is_of_kind(it) && it.killed.or(it.ending).is_none());
    let has_reason = victim.ending.is_some()
        || victim.is_sick
        || truth.is_stopped_for_move(victim)
        || victim.launch.program.flaw != Flaw::None
        || truth.was_removed_since(workload, victim.sent)
        || truth.agents[victim.launch.agent]
            .drained
            .is_some_and(|it| truth.now < it + LAG)
        || (is_surplus && Some(staying.count()) >= truth.count(workload));
    if has_reason {
        truth.count_judged(rule);
        return false;
    }
    let common = [
        (victim.lost.is_some(), "the stopped task was out of reach"),
        (
            truth.was_removed_since(workload, truth.horizon()),
            "the stop may follow an earlier removal",
        ),
        (
            truth.is_draining(victim.launch.agent),
            "the stop may follow an earlier drain",
        ),
        (is_surplus, "the scheduler may have seen a surplus"),
    ];
    truth.violates(rule, true, &[&common, excuses].concat())
}

impl Rule for Doubt {
    fn name(&self) -> &'static str {
        "doubt"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        if let Event::Fact(Fact::Defined(program)) = event
            && truth.replaced.contains_key(program)
        {
            self.returned.insert(program.workload, truth.now);
        }
        let Event::Fact(Fact::KillSent(task)) = event else {
            return None;
        };
        let victim = &truth.tasks[task];
        let (workload, program) = (victim.workload(), victim.launch.program);
        // A new definition also ends the run of a job that runs on deployment.
        let is_service = truth.service(workload).is_some();
        if (is_service || truth.plan.part(workload).is_some())
            && Some(program) != truth.defined[workload]
        {
            truth.count_judged("doubt");
            return None;
        }
        // Within a step, the kill can be seen before the version that is its reason.
        let mut wishes = truth.wishes[workload].iter().rev();
        let last =
            wishes.find(|it| it.answered.is_some() || !matches!(it.change, Change::Scale(_)))?;
        let is_changing = matches!(last.change, Change::Define(..) | Change::Rollback)
            && last
                .answered
                .is_none_or(|it| it + truth.plan.cluster.tick >= truth.now);
        // After a rollback, the stop may be older than the launch's arrival at the master.
        let launched = victim.sent.min(truth.horizon());
        let was_outdated = truth
            .replaced
            .get(&program)
            .is_some_and(|it| *it >= launched);
        // Beside canaries, the old program also gets tasks after it was replaced.
        let has_just_returned = self.returned.get(&workload) >= Some(&truth.horizon());
        let excuses = [
            (
                is_changing,
                "the stop may follow a request that is not answered yet",
            ),
            (
                is_service && (was_outdated || has_just_returned),
                "the stop may be older than a rollback",
            ),
        ];
        is_groundless("doubt", victim, |_| true, &excuses, truth).then(|| {
            format!(
                "{task} was stopped without a reason: {}",
                truth.describe(workload)
            )
        })
    }
}
