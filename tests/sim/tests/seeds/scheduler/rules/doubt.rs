//! Doubt is not death: the reason for which the scheduler stops a task is true. A single failed check, an incomplete list
//! of agents and the scheduler's own outage or isolation are no reasons.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::TaskId;
use scheduler_core::plan::StopReason;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact, Stop};
use crate::scheduler::truth::{Task, Truth};
use crate::scheduler::workloads::{Flaw, Layout};

#[derive(Default)]
pub struct Doubt {
    /// The tasks that were stopped for a true reason.
    justified: BTreeSet<TaskId>,
    /// The false reasons. They count only at the kill, because a deposed leader's decisions have no effect.
    unjustified: BTreeMap<TaskId, String>,
    /// The services that the operator has ever asked to spread anew.
    rebalanced: BTreeSet<usize>,
}

/// Returns whether as many instances as the user wants stay beside the victim.
fn is_surplus(victim: &Task, stop: &Stop, truth: &Truth) -> Option<bool> {
    let (workload, program) = (victim.workload(), victim.launch.program);
    let service = truth.service(workload)?;
    // An instance with a volume counts in any version, and also between its tasks.
    let counts = |task: &Task| {
        let may_run = task.ended.is_none_or(|end| end >= truth.horizon());
        service.layout == Layout::Volumes || (task.launch.program == program && may_run)
    };
    // A task that is unknown here has its launch on the way.
    let staying = stop
        .staying
        .iter()
        .filter(|id| truth.tasks.get(*id).is_none_or(counts));
    if service.layout == Layout::PerAgent {
        let agent_of = |id: &TaskId| truth.agent_ids.get(&truth.assigned.get(id)?.0).copied();
        let has_neighbour = staying
            .clone()
            .any(|id| agent_of(id) == Some(victim.launch.agent));
        return Some(has_neighbour || truth.is_draining(victim.launch.agent));
    }
    let finished = truth
        .tasks_of(workload)
        .filter(|task| task.has_succeeded && task.launch.program == program);
    let count = truth
        .wishes_at(workload, truth.now)
        .filter_map(|wish| wish.count)
        .min()? as usize;
    let wanted = if stop.is_canary {
        count.min(service.canary)
    } else {
        count
    };
    Some(staying.count() + finished.count() >= wanted)
}

impl Doubt {
    /// Returns whether a stop's reason holds at the moment of the decision.
    fn is_true(&self, victim: &Task, stop: &Stop, truth: &Truth) -> bool {
        let (workload, program) = (victim.workload(), victim.launch.program);
        let mut changes = truth
            .wishes_at(workload, truth.now)
            .map(|wish| &wish.change);
        let is_failing = victim.is_sick || victim.ending.is_some() || program.flaw != Flaw::None;
        match stop.reason {
            StopReason::Surplus => is_surplus(victim, stop, truth) == Some(true),
            // `versions.rs` checks that the user has asked for the wanted programs.
            StopReason::Outdated => !stop.wanted.contains(&program),
            StopReason::Drain | StopReason::Interrupted => truth.is_draining(victim.launch.agent),
            StopReason::Rebalance => self.rebalanced.contains(&workload),
            StopReason::VolumesMove | StopReason::RunMoves => truth.is_stopped_for_move(victim),
            StopReason::Displaced | StopReason::Wiped => victim.launch.volumes().any(|id| {
                truth.volumes[id].is_given_up || truth.is_superseded(id) || truth.is_passed_over(id)
            }),
            StopReason::Unhealthy(_) => is_failing,
            StopReason::LaunchTimeout(_) => {
                victim.started.is_none_or(|start| start >= truth.horizon())
            }
            StopReason::Removed { .. } => {
                changes.any(|change| matches!(change, Change::Remove | Change::Retire))
            }
            // The operator kills nothing.
            StopReason::Killed | StopReason::RunKilled => false,
        }
    }

    fn check_decision(&mut self, stop: &Stop, truth: &Truth) {
        // A task that the master has not passed on yet has no state that could refute a reason.
        let is_false = truth.tasks.get(&stop.task).is_some_and(|victim| {
            let is_true = self.is_true(victim, stop, truth);
            truth.violates(
                "doubt",
                !is_true,
                &[(!is_true && victim.lost.is_some(), Limit::Unreachable)],
            )
        });
        if is_false {
            let text = format!("at {:?}, {stop:?}", truth.now);
            self.unjustified.insert(stop.task.clone(), text);
        } else {
            self.justified.insert(stop.task.clone());
        }
    }

    fn check_kill(&self, victim: &Task, truth: &Truth) -> Option<String> {
        let (id, rest) = (&victim.launch.task, truth.describe(victim.workload()));
        // The master's snapshot can show a drain one step after the scheduler has heard of it.
        let is_drain = matches!(
            truth.stop_reason(victim),
            Some(StopReason::Drain | StopReason::Interrupted)
        );
        if self.justified.contains(id) || (is_drain && truth.is_draining(victim.launch.agent)) {
            return None;
        }
        if let Some(decision) = self.unjustified.get(id) {
            return Some(format!("a stop's reason is false {decision}: {rest}"));
        }
        // Without a stop, the scheduler kills only tasks that it has given up, and the rest of a pod that has failed.
        let limits = [(
            victim.lost.is_some() && victim.ending.is_none(),
            Limit::Unreachable,
        )];
        truth
            .violates("doubt", victim.ending.is_none(), &limits)
            .then(|| format!("{id} was killed without a reason: {rest}"))
    }
}

impl Rule for Doubt {
    fn name(&self) -> &'static str {
        "doubt"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Rebalancing(workload)) => _ = self.rebalanced.insert(*workload),
            Event::Fact(Fact::Stopping(stop)) => self.check_decision(stop, truth),
            Event::Fact(Fact::KillSent(task)) => return self.check_kill(&truth.tasks[task], truth),
            _ => {}
        }
        None
    }
}
