//! The scheduler's seeds with rivals: batches and other frameworks fill the cluster. All rules apply.

use master_core::allocator::messages::{UpdateEarmarks, UpdateUrgentNeeds};
use messages::internal::{KillTaskMessage, RunTaskMessage, StatusUpdateMessage};
use messages::v1::TaskState;

use super::plan::Plan;
use super::{cluster, rivals};
use crate::seams::Fate::{self, Passes, Vanishes};
use crate::seams::{Bug, Memory, Seam, Seams};

const SEEDS: u64 = 100;

/// These seeds take longer, so a run has only one for this many of the others.
const DIVISOR: u64 = 10;

const EXPECTED: [&str; 5] = [
    "BatchEnded",
    "Crash of framework",
    "Crash of master",
    "Rebalance",
    "RivalKilled",
];

#[test]
fn seeds() {
    let simulate = |seed| cluster::run(&Plan::with_rivals(seed), Seams::default(), false);
    crate::run(
        simulate,
        "scheduler::shared::one",
        (SEEDS, DIVISOR),
        &[&EXPECTED],
        &["preemption", "room"],
    );
}

#[test]
fn one() {
    super::trace(Plan::with_rivals);
}

fn holds_no_room(seam: Seam<'_>, _: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message)
            if message.is::<UpdateEarmarks>() || message.is::<UpdateUrgentNeeds>() =>
        {
            Vanishes
        }
        _ => Passes,
    }
}

fn preempts_nothing(seam: Seam<'_>, _: &mut Memory) -> Fate {
    match seam {
        Seam::Message(_, message)
            if message
                .downcast_ref::<KillTaskMessage>()
                .is_some_and(|it| rivals::is_rival(&it.task_id.value)) =>
        {
            Vanishes
        }
        _ => Passes,
    }
}

/// The rules see tasks without the label, which the master takes for preemptible.
fn preempts_anything(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(RunTaskMessage { task, .. }) = message.downcast_mut()
    {
        task.labels
            .take_if(|_| rivals::is_rival(&task.task_id.value));
    }
    Passes
}

/// A batch hears that its finished commands are gone, and repeats them.
fn loses_successes(seam: Seam<'_>, _: &mut Memory) -> Fate {
    if let Seam::Message(_, message) = seam
        && let Some(StatusUpdateMessage { update, .. }) = message.downcast_mut()
        && rivals::is_rival(&update.status.task_id.value)
        && update.status.state() == TaskState::TaskFinished
    {
        update.status.set_state(TaskState::TaskGone);
        update.set_latest_state(TaskState::TaskGone);
    }
    Passes
}

/// Returns whether long tasks of rivals can fill the scheduler's quota, but not the cluster.
fn lacks_only_quota(plan: &Plan) -> bool {
    let mut rivals = plan.rivals.iter();
    plan.cluster.master.preemption
        && rivals.all(|it| it.shares_quota && it.task_time.as_secs() > 30)
}

#[test]
fn planted_bugs_are_found() {
    type Suits = fn(&Plan) -> bool;
    // Each search starts at a seed that has found the bug.
    let bugs: [(Bug, &str, u64, Suits); 5] = [
        (holds_no_room, "room", 26, |it| !it.shares_quota()),
        (preempts_nothing, "room", 296, |it| !it.shares_quota()),
        (preempts_nothing, "room", 486, lacks_only_quota),
        (preempts_anything, "preemption", 2, |_| true),
        (loses_successes, "preemption", 2, |_| true),
    ];
    let found = crate::in_parallel(&bugs, |(bug, rule, first, suits)| {
        let mut calm = (*first..*first + 2000)
            .filter(|seed| {
                let plan = Plan::with_rivals(*seed);
                plan.cluster.faults.len() < 3 && suits(&plan)
            })
            .take(SEEDS as usize);
        calm.find(|seed| {
            let outcome = cluster::run(&Plan::with_rivals(*seed), Seams::with(*bug, *seed), false);
            outcome.violations.iter().any(|it| it.starts_with(rule))
        })
    });
    println!("found by the seeds {found:?}");
    assert!(!found.contains(&None));
}
