//! A change changes only what it names. A workload gets another program only from a definition, a
//! rollback or the failure of its own version, and keeps its count. Pausing, resuming or deploying a
//! job again starts no run. A service starts only once the version that it waits for has arrived.

use simulator::parts::EPOCH;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Expectation, Report, Rule};
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact, Launch, Run};
use crate::scheduler::truth::{Truth, Wish};
use crate::scheduler::workloads::{Job, Layout, Program, Trigger};

#[derive(Default)]
pub struct Changes {
    /// The programs that each workload has had, in order, each with whether it has succeeded in that turn.
    history: BTreeMap<usize, Vec<(Program, bool)>>,
    established: BTreeSet<Program>,
}

/// Returns whether the latest definition has a program, or one that may not have been carried out yet.
fn is_asked_for(program: Program, truth: &Truth) -> bool {
    let wishes = truth.wishes[program.workload].iter().rev();
    let mut definitions = wishes.filter(|it| it.program().is_some());
    let decisive = definitions.find(|it| it.program() == Some(program) || it.answered.is_some());
    decisive.is_some_and(|it| it.program() == Some(program))
}

impl Changes {
    /// Returns why a workload must not get a program.
    fn check_program(&self, program: Program, truth: &Truth) -> Option<String> {
        let (workload, horizon) = (program.workload, truth.horizon());
        let wishes = &truth.wishes[workload];
        let is_rollback =
            |it: &Wish| it.change == Change::Rollback && it.answered.is_none_or(|it| it >= horizon);
        let is_rollback = wishes.iter().any(is_rollback);
        if is_asked_for(program, truth) {
            truth.judges("changes", true);
            return None;
        }
        let was_defined = wishes.iter().any(|it| it.program() == Some(program));
        let (Some(service), true) = (truth.service(workload), was_defined) else {
            return Some(format!("nobody has asked for '{program}'"));
        };
        let history = self.history.get(&workload)?;
        let (present, has_succeeded) = *history.last()?;
        if !is_rollback {
            if has_succeeded {
                return Some(format!(
                    "'{present}' had succeeded, and was reverted to '{program}'"
                ));
            }
            if !truth.has_had_own_trouble(workload)
                && truth.judges("changes", !truth.has_had_common_trouble())
            {
                return Some(format!(
                    "'{present}' was reverted to '{program}' without a failure of its own"
                ));
            }
        }
        // A removal ends the history, and without instances a version succeeds too fast to be seen.
        let is_seen = wishes.iter().all(|it| it.count > Some(0));
        let latest = history.iter().rposition(|it| it.1 && it.0 != present)?;
        // An unfinished version may serve while a later one waits.
        let may_wait = service.after.or(service.job).is_some() || service.canary > 0;
        let allowed = match may_wait && !has_succeeded {
            true => &history[latest..],
            false => &history[latest..=latest],
        };
        (truth.judges("changes", is_seen) && allowed.iter().all(|it| it.0 != program))
            .then(|| format!("w{workload} returns to '{program}' after {history:?}"))
    }

    /// Returns why a service's program must not run yet.
    fn check_order(&self, launch: &Launch, truth: &Truth) -> Option<String> {
        let wishes = &truth.wishes[launch.program.workload];
        let (awaited, wish) = wishes.iter().find_map(|wish| match &wish.change {
            Change::Define(settings, awaited) if settings.program == launch.program => {
                Some(((*awaited)?, wish))
            }
            _ => None,
        })?;
        // A later definition takes the place of the deployment. So does a rollback of the service that waits.
        let is_later = |it: &&Wish| it.asked > wish.asked;
        let mut own = wishes.iter().filter(is_later);
        let mut others = truth.wishes[awaited.workload].iter().filter(is_later);
        let is_in_force = own.all(|it| matches!(it.change, Change::Scale(_)))
            && others.all(|it| it.program().is_none());
        let mut since = truth.wishes_since(awaited.workload, wish.asked).iter();
        let mut tasks = truth
            .tasks_of(awaited.workload)
            .filter(|it| it.launch.program == awaited);
        let has_arrived = self.established.contains(&awaited)
            && (since.any(|it| it.count == Some(0)) || tasks.any(|it| it.serves_from.is_some()));
        (truth.judges("changes", is_in_force) && !has_arrived).then(|| {
            format!(
                "{} has started before '{awaited}' was rolled out",
                launch.task
            )
        })
    }
}

/// Returns why a job must not have this run.
fn check_run(launch: &Launch, job: Job, truth: &Truth) -> Option<String> {
    let (workload, run) = (launch.program.workload, launch.run?);
    let wishes = &truth.wishes[workload];
    // Each definition of a service that waits for the job is a trigger.
    let awaiting = truth.service_after(workload).into_iter();
    let definitions = awaiting
        .flat_map(|it| &truth.wishes[it])
        .filter(|it| it.program().is_some());
    let triggers = wishes.iter().filter(|it| it.change == Change::Trigger);
    let triggers: usize = triggers.chain(definitions).map(|it| it.attempts).sum();
    let is_unscheduled = |it: &Run| !it.is_scheduled();
    let runs = BTreeSet::from_iter(truth.tasks_of(workload).filter_map(|it| it.launch.run));
    // A schedule that began in the past may be due when its job is created.
    let removals = wishes.iter().filter(|it| it.count.is_none()).count();
    let (count, allowed) = match job.trigger {
        Trigger::Manual => (runs.len(), triggers),
        Trigger::Daily if !truth.has_clock_stepped => (runs.len(), triggers + removals + 1),
        _ => (
            runs.iter().copied().filter(is_unscheduled).count(),
            triggers + removals + 1,
        ),
    };
    if count > allowed {
        return Some(format!(
            "w{workload} has {count} runs after {triggers} triggers: {runs:?}"
        ));
    }
    // Only a run that was due before the pause may still start.
    let due = Duration::from_millis(run.due).checked_sub(EPOCH)?;
    let definitions = truth.wishes_since(workload, due).iter();
    let mut pauses = definitions
        .filter(|it| it.asked <= due)
        .map(|it| match &it.change {
            Change::Define(settings, _) => settings.is_paused,
            _ => false,
        });
    let was_paused = pauses.next() == Some(true) && pauses.all(|it| it);
    let is_scheduled = job.trigger == Trigger::Periodic
        && !truth.was_triggered(workload)
        && !truth.has_clock_stepped;
    let began = truth.wishes_since(workload, due).first()?.answered?;
    (is_scheduled && was_paused && began < due)
        .then(|| format!("{} was due while its job was paused", launch.task))
}

impl Rule for Changes {
    fn name(&self) -> &'static str {
        "changes"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Defined(program)) => {
                let complaint = self.check_program(*program, truth);
                let history = self.history.entry(program.workload).or_default();
                history.push((*program, false));
                complaint
            }
            Event::Fact(Fact::Established(program)) => {
                self.established.insert(*program);
                let history = self.history.entry(program.workload).or_default();
                match history.last_mut().filter(|it| it.0 == *program) {
                    Some(present) => present.1 = true,
                    // The leader that has stored it may have ended before it was seen.
                    None => history.push((*program, true)),
                }
                None
            }
            Event::Fact(Fact::Sent(launch)) => check_run(
                launch,
                truth.plan.workloads[launch.program.workload].job()?,
                truth,
            ),
            // By then the observer has seen the state that has allowed the launch.
            Event::Launched { task, .. } => self.check_order(&truth.tasks.get(task)?.launch, truth),
            _ => None,
        }
    }

    fn unmet(&self, _: &Expectation, report: &Report, truth: &Truth) -> Option<String> {
        let mut statuses = report.statuses.iter().enumerate();
        statuses.find_map(|(workload, status)| {
            let (status, count) = (status.as_ref()?, truth.count(workload)?);
            let program = Program::find(status["command"].as_str()?);
            if program != truth.defined[workload] {
                return Some(format!(
                    "w{workload} shows {program:?}, which is not its version"
                ));
            }
            truth
                .service(workload)
                .filter(|it| it.layout != Layout::PerAgent)?;
            let shown = status["availability"]["wanted"].as_u64()?;
            (shown != count as u64)
                .then(|| format!("w{workload} has the count {shown} instead of {count}"))
        })
    }
}
