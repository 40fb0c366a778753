//! The parts of an application start in order, and only as often as they were asked to. A job that runs on deployment
//! waits for its `after`, and runs once for a request. A finished instance is not replaced, and a check that only gates
//! stops nothing. `waits.rs` finds a part that never starts, and an exit on a signal that was taken for a finish.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use scheduler_core::plan::StopReason;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact};
use crate::scheduler::plan::Part;
use crate::scheduler::truth::{Task, Truth, Wish};
use crate::scheduler::workloads::Program;

#[derive(Default)]
pub struct Order {
    established: BTreeSet<Program>,
}

fn wishes(part: Part, truth: &Truth) -> &[Wish] {
    &truth.wishes[truth.plan.number_of(part)]
}

fn first_wish(program: Program, truth: &Truth) -> Option<&Wish> {
    let mut wishes = truth.wishes[program.workload].iter();
    wishes.find(|it| it.program() == Some(program))
}

/// Returns the parts whose new versions run a job.
fn causes_of(job: Part) -> &'static [Part] {
    match job {
        Part::Migration => &[Part::Migration, Part::Seeding, Part::Web],
        _ => &[Part::Seeding, Part::Web],
    }
}

/// Returns why a job has one run too many.
fn check_runs(task: &Task, job: Part, truth: &Truth) -> Option<String> {
    // For each request, whether it has a new program, and how often it may have been carried out.
    let mut requests = BTreeMap::<Duration, (bool, usize)>::new();
    for wish in causes_of(job).iter().flat_map(|it| wishes(*it, truth)) {
        if let Some(first) = wish.program().and_then(|it| first_wish(it, truth)) {
            let request = requests.entry(wish.asked).or_default();
            *request = (request.0 || first.asked == wish.asked, wish.attempts);
        }
    }
    let new = requests.values().filter(|it| it.0).count();
    let all: usize = requests.values().map(|it| it.1).sum();
    let runs: BTreeSet<_> = (truth
        .tasks_of(task.workload())
        .filter_map(|it| it.launch.run))
    .collect();
    let web = truth.plan.number_of(Part::Web);
    // A request that is repeated tries again what has failed, and brings back what a rollback has replaced.
    let may_repeat = truth.has_had_own_trouble(web, Duration::ZERO)
        || truth.has_lacked_room(Duration::ZERO)
        || !truth.is_calm_since(Duration::ZERO)
        || truth.wishes[web]
            .iter()
            .any(|it| it.change == Change::Rollback);
    let allowed = if may_repeat { all } else { new };
    truth
        .violates("order", runs.len() > allowed, &[])
        .then(|| format!("{job:?} has {runs:?} after {new} new and {all} requests"))
}

/// Returns why the seeding must wait for a run of the migration.
fn check_migrated(task: &Task, truth: &Truth) -> Option<String> {
    let asked = first_wish(task.launch.program, truth)?.asked;
    let mut attempts = truth.tasks_of(truth.plan.number_of(Part::Migration));
    truth.count_judged("order");
    (!attempts.any(|it| it.sent >= asked && it.has_succeeded)).then(|| {
        format!(
            "{} is launched before the migration has succeeded",
            task.launch.task
        )
    })
}

/// Returns why a task takes the place of one that has finished.
fn check_finished(task: &Task, truth: &Truth) -> Option<String> {
    let (workload, program) = (task.workload(), task.launch.program);
    let own = truth
        .tasks_of(workload)
        .filter(|it| it.launch.program == program);
    let finished: Vec<_> = own.filter(|it| it.has_succeeded).collect();
    let count = truth.count(workload)?;
    // A program that returns after another one starts anew, and so does a task that was stopped before it finished.
    let counts = |task: &&Task| {
        truth
            .replaced
            .get(&program)
            .is_none_or(|at| *at < task.sent)
            && task.killed.is_none()
            && truth.stop_reason(task).is_none()
            && truth.agents[task.launch.agent].drained.is_none()
    };
    let finished: Vec<_> = finished.into_iter().filter(counts).collect();
    let is_lost = |task: &Task| {
        truth.unreachable.contains(&task.launch.agent_id) || truth.is_former(&task.launch.agent_id)
    };
    let is_unconfirmed = |task: &Task| {
        truth.is_success_unconfirmed(&task.launch.task, &task.launch.agent_id, task.sent)
    };
    let is_excess = finished.len() >= count;
    let reachable = finished.iter().filter(|task| !is_lost(task));
    let limits = [
        (
            is_excess && reachable.clone().count() < count,
            Limit::Unreachable,
        ),
        (
            is_excess && reachable.filter(|task| !is_unconfirmed(task)).count() < count,
            Limit::Unconfirmed,
        ),
    ];
    truth
        .violates("order", is_excess, &limits)
        .then(|| format!("{} replaces a finished instance", task.launch.task))
}

/// Returns why a sick task of the database must keep running.
fn check_stop(victim: &Task, truth: &Truth) -> Option<String> {
    let is_for_health = matches!(truth.stop_reason(victim)?, StopReason::Unhealthy(_));
    truth
        .violates("order", is_for_health, &[])
        .then(|| format!("{} was stopped for its health check", victim.launch.task))
}

impl Order {
    /// Returns why a task must wait for the database of its request.
    fn check_database(&self, task: &Task, part: Part, truth: &Truth) -> Option<String> {
        let asked = first_wish(task.launch.program, truth)?.asked;
        let mut of_database = wishes(Part::Database, truth).iter();
        let awaited = of_database.find(|it| it.asked == asked)?.program()?;
        let mut tasks = truth.tasks_of(awaited.workload);
        let has_arrived = match part {
            Part::Worker => tasks.any(|it| it.launch.program == awaited && it.started.is_some()),
            _ => self.established.contains(&awaited),
        };
        let own = if part == Part::Worker {
            &[Part::Worker]
        } else {
            causes_of(part)
        };
        let mut all = own
            .iter()
            .chain(&[Part::Database])
            .flat_map(|it| wishes(*it, truth));
        let is_superseded = all.any(|it| it.asked > asked && it.program().is_some());
        let limits = [(!has_arrived && is_superseded, Limit::LaterRequest)];
        truth
            .violates("order", !has_arrived, &limits)
            .then(|| format!("{} has started before '{awaited}'", task.launch.task))
    }
}

impl Rule for Order {
    fn name(&self) -> &'static str {
        "order"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        let find = |id| {
            let task = truth.tasks.get(id)?;
            Some((task, truth.plan.part(task.workload())?))
        };
        match event {
            Event::Fact(Fact::Established(program) | Fact::Untried(program)) => {
                self.established.insert(*program);
                None
            }
            Event::Fact(Fact::Sent(launch)) => match find(&launch.task)? {
                (task, job @ Part::Migration) => check_runs(task, job, truth),
                (task, job @ Part::Seeding) => {
                    check_runs(task, job, truth).or_else(|| check_migrated(task, truth))
                }
                (task, Part::Setup) => check_finished(task, truth),
                _ => None,
            },
            // By then the observer has seen the state that has allowed the launch.
            Event::Launched { task, .. } => match find(task)? {
                (task, part @ (Part::Migration | Part::Worker)) => {
                    self.check_database(task, part, truth)
                }
                _ => None,
            },
            Event::Fact(Fact::KillSent(task)) => match find(task)? {
                (task, Part::Database) => check_stop(task, truth),
                _ => None,
            },
            _ => None,
        }
    }
}
