//! A new version passes its gates: none of its tasks starts before its job has succeeded for that
//! change. Until its promotion it has only its canaries, and the old version keeps its instances.

use std::collections::BTreeMap;
use std::time::Duration;

use scheduler_core::plan::StopReason;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact};
use crate::scheduler::truth::{Task, Truth, Wish};
use crate::scheduler::workloads::Program;

#[derive(Default)]
pub struct Gates {
    /// The times at which a deployment of each service has succeeded.
    established: BTreeMap<usize, Vec<Duration>>,
    /// The program that the operator had last defined at each of its promotions.
    promoted: Vec<Program>,
    /// Whether the last of those is neither answered nor repeated.
    is_promoting: bool,
    /// The programs that each workload has had, in order.
    history: BTreeMap<usize, Vec<Program>>,
}

/// Returns why a task must wait for its service's job.
fn check_job(task: &Task, truth: &Truth) -> Option<String> {
    let (workload, program) = (task.workload(), task.launch.program);
    let job = truth.service(workload)?.job?;
    let mut wishes = truth.wishes[workload].iter();
    let asked = wishes.find(|it| it.program() == Some(program))?.asked;
    truth.count_judged("gates");
    let mut attempts = truth.tasks_of(job);
    (!attempts.any(|it| it.sent >= asked && it.has_succeeded)).then(|| {
        format!(
            "{} is launched before a run of w{job} has succeeded",
            task.launch.task
        )
    })
}

impl Gates {
    /// Returns whether a program was only ever deployed beside a version that serves, and has not
    /// been promoted.
    fn is_on_trial(&self, program: Program, truth: &Truth) -> bool {
        self.was_on_trial_at(|it| it.asked, program, truth)
    }

    /// Returns the same if the scheduler has handled each request at the time that `handled` gives.
    fn was_on_trial_at(
        &self,
        handled: fn(&Wish) -> Duration,
        program: Program,
        truth: &Truth,
    ) -> bool {
        let workload = program.workload;
        let (wishes, established) = (&truth.wishes[workload], self.established.get(&workload));
        let has_canary = |index: usize| {
            let removal = wishes[..index].iter().rfind(|it| it.count.is_none());
            let since = removal.map_or(Some(Duration::ZERO), |it| it.answered);
            let is_between =
                |at: &Duration| since.is_some_and(|it| it < *at) && *at < handled(&wishes[index]);
            let mut counts = wishes[index.saturating_sub(1)..=index].iter();
            established.into_iter().flatten().any(is_between) && counts.all(|it| it.count > Some(0))
        };
        truth.service(workload).is_some_and(|it| it.canary > 0)
            && !self.promoted.contains(&program)
            && (0..wishes.len())
                .filter(|it| wishes[*it].program() == Some(program))
                .all(has_canary)
    }

    /// Returns why a task that has started is one canary too many.
    fn check_start(&self, task: &Task, truth: &Truth) -> Option<String> {
        let (workload, program) = (task.workload(), task.launch.program);
        let allowed = truth.service(workload)?.canary;
        // Like any instance, a canary on a drained agent stops only after its successor has started.
        let stays = |canary: &&Task| {
            canary.launch.program == program
                && canary.runs()
                && canary.killed.or(canary.ending).is_none()
                && truth.stop_reason(canary).is_none()
                && !truth.is_draining(canary.launch.agent)
        };
        let canaries = || truth.tasks_of(workload).filter(stays);
        let count = canaries().count();
        let reachable = canaries().filter(|canary| canary.lost.is_none()).count();
        let limits = [(count > allowed && reachable <= allowed, Limit::Unreachable)];
        (self.is_on_trial(program, truth) && truth.violates("gates", count > allowed, &limits))
            .then(|| {
                format!(
                    "{count} tasks run before a promotion: {}",
                    truth.describe(workload)
                )
            })
    }

    /// Returns why a task of the version that serves beside canaries must not be stopped.
    fn check_stop(&self, victim: &Task, truth: &Truth) -> Option<String> {
        let (workload, program) = (victim.workload(), victim.launch.program);
        let history = self.history.get(&workload)?;
        let is_on_trial = |it: Program| self.is_on_trial(it, truth);
        let is_own_or_on_trial = |it: Program| it == program || is_on_trial(it);
        let mut later = history.iter().skip_while(|it| **it != program);
        // A request that meets the success of the version before it may become a canary, or not.
        let answered = |it: &Wish| it.answered.unwrap_or(Duration::MAX);
        let is_serving = !is_on_trial(program)
            && !self.was_on_trial_at(answered, program, truth)
            && is_on_trial(*history.last()?)
            && later.all(|it| is_own_or_on_trial(*it));
        let stop = truth.stops.get(&victim.launch.task)?;
        let is_in_force = truth.wishes_at(workload, stop.at).all(|it| {
            matches!(it.change, Change::Scale(_)) || it.program().is_some_and(is_own_or_on_trial)
        });
        let is_replaced = stop.reason == StopReason::Outdated;
        (is_serving && is_in_force && truth.violates("gates", is_replaced, &[])).then(|| {
            let (task, rest) = (&victim.launch.task, truth.describe(workload));
            format!("{task} was stopped before a promotion: {rest}")
        })
    }
}

impl Rule for Gates {
    fn name(&self) -> &'static str {
        "gates"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Sent(launch)) => return check_job(&truth.tasks[&launch.task], truth),
            Event::Launched { task, .. } => return self.check_start(truth.tasks.get(task)?, truth),
            Event::Fact(Fact::KillSent(task)) => return self.check_stop(&truth.tasks[task], truth),
            Event::Fact(Fact::Established(program)) => {
                self.established
                    .entry(program.workload)
                    .or_default()
                    .push(truth.now);
            }
            Event::Fact(Fact::Defined(program)) => {
                self.history
                    .entry(program.workload)
                    .or_default()
                    .push(*program);
            }
            Event::Fact(Fact::Promoting(workload)) => {
                let mut wishes = truth.wishes[*workload].iter().rev();
                let program = wishes.find_map(|it| it.program());
                self.promoted.extend(program);
                self.is_promoting = program.is_some();
            }
            // An earlier attempt may have succeeded.
            Event::Fact(Fact::Repeated) => self.is_promoting = false,
            Event::Fact(Fact::Answered {
                action: "Promote",
                is_accepted,
                ..
            }) => {
                if self.is_promoting && !is_accepted {
                    self.promoted.pop();
                }
                self.is_promoting = false;
            }
            _ => {}
        }
        None
    }
}
