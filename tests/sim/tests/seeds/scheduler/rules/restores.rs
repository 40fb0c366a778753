//! An older state is a lost state. The tasks that it doesn't know run on, and nothing starts in their place. The other
//! rules go on, too: `requests` sees to their ports, and `waits` to their adoption.

use std::collections::BTreeMap;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Fact, Launch};
use crate::scheduler::truth::{Task, Truth, Wish};

#[derive(Default)]
pub struct Restores {
    /// The count of each service that was complete at the export. From the restore on, the greater of that one and the
    /// present one.
    counts: BTreeMap<usize, usize>,
}

fn count_at_rest(workload: usize, truth: &Truth) -> Option<usize> {
    (truth.service(workload).is_some() && truth.is_complete(workload))
        .then(|| truth.count(workload).unwrap_or(0))
}

/// Returns whether a service has left a program since the restore, so that a rollout replaces its tasks.
fn is_replaced(task: &Task, truth: &Truth) -> bool {
    let program = task.launch.program;
    truth.defined[task.workload()] != Some(program)
        || truth.replaced.get(&program).copied() > truth.restored
}

impl Restores {
    fn check_stop(victim: &Task, truth: &Truth) -> Option<String> {
        // A rollout may replace the task after its adoption.
        if !truth.is_forgotten(victim)
            || victim.ending.is_some()
            || victim.is_sick
            || is_replaced(victim, truth)
        {
            return None;
        }
        let (workload, id) = (victim.workload(), &victim.launch.task);
        // The restored state may have started others, if it wanted more.
        let is_alike = |it: &&Task| it.launch.program == victim.launch.program && it.serves();
        let is_needed = victim.launch.run.is_some()
            || truth.tasks_of(workload).filter(is_alike).count() < truth.count(workload)?;
        let limits = [(victim.lost.is_some(), Limit::Unreachable)];
        truth
            .violates("restores", is_needed, &limits)
            .then(|| format!("{id} is newer than the restored state, and was stopped"))
    }

    fn check_launch(&self, launch: &Launch, truth: &Truth) -> Option<String> {
        let (workload, restored) = (launch.program.workload, truth.restored?);
        let canaries = truth.service(workload)?.canary;
        // The operator scales a service up if that is the advice for an adoption.
        let allowed = truth
            .count(workload)
            .unwrap_or(0)
            .max(*self.counts.get(&workload)?);
        let is_meant_to_run =
            |it: &&Task| (it.runs() || it.sent > restored) && it.killed.or(it.ending).is_none();
        let tasks: Vec<_> = truth.tasks_of(workload).filter(is_meant_to_run).collect();
        let is_missing = |it: &Task| {
            it.lost.is_some()
                || truth.is_hidden(it)
                || (!it.has_arrived
                    && it.sent < truth.now
                    && truth.agents[it.launch.agent]
                        .usable_since
                        .is_none_or(|back| back > it.sent))
        };
        // The restored state's own canaries run beside all instances of its version.
        let is_canary = |it: &Task| canaries > 0 && it.sent > restored;
        let is_other_version = |it: &Task| {
            it.launch.program != launch.program && (is_replaced(it, truth) || is_canary(it))
        };
        // So do the tasks of a version that is deployed again, if they are few enough to be adopted as its canaries.
        let mut again = truth.wishes[workload]
            .iter()
            .filter(|it| it.asked > restored)
            .filter_map(Wish::program);
        let again = again.next_back().filter(|it| *it != launch.program);
        let is_again = |it: &Task| Some(it.launch.program) == again;
        let may_be_canaries = tasks
            .iter()
            .filter(|it| is_again(it) && !is_missing(it))
            .count()
            <= canaries;
        let is_beside_rollout =
            |task: &&&Task| is_other_version(task) || (may_be_canaries && is_again(task));
        let alike: Vec<_> = tasks
            .iter()
            .filter(|task| !is_beside_rollout(task))
            .collect();
        let is_excess = alike.len() > allowed;
        let reachable = alike.iter().filter(|task| !is_missing(task)).count();
        let limits = [(is_excess && reachable <= allowed, Limit::Unreachable)];
        truth.violates("restores", is_excess, &limits).then(|| {
            format!(
                "{} is one too many: {}",
                launch.task,
                truth.describe(workload)
            )
        })
    }
}

impl Rule for Restores {
    fn name(&self) -> &'static str {
        "restores"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Exported) => {
                let all = 0..truth.wishes.len();
                self.counts =
                    (all.filter_map(|it| Some((it, count_at_rest(it, truth)?)))).collect();
                None
            }
            Event::Fact(Fact::Restored) => {
                for (workload, count) in &mut self.counts {
                    *count = truth.count(*workload).unwrap_or(0).max(*count);
                }
                for task in truth
                    .tasks
                    .values()
                    .filter(|it| it.runs() && truth.is_forgotten(it))
                {
                    truth.violates(
                        "restores",
                        false,
                        &[(task.lost.is_some(), Limit::Unreachable)],
                    );
                }
                None
            }
            Event::Fact(Fact::KillSent(id)) => Self::check_stop(&truth.tasks[id], truth),
            Event::Fact(Fact::Sent(launch)) if truth.tasks[&launch.task].reuses_id => {
                truth.count_judged("restores");
                Some(format!("the lost state has used the ID {}", launch.task))
            }
            Event::Fact(Fact::Sent(launch)) => self.check_launch(launch, truth),
            _ => None,
        }
    }
}
