//! Each version has its own outcome. A workload gets another program only from a definition, a rollback or the failure
//! of its own version. A service starts only once the version that it waits for has arrived. A version that can never
//! fit its quota stops nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use scheduler_core::plan::StopReason;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Change, Fact, Launch};
use crate::scheduler::plan::Part;
use crate::scheduler::truth::{Task, Truth, Wish};
use crate::scheduler::workloads::{Flaw, Program};

#[derive(Default)]
pub struct Versions {
    /// The programs that each workload has had, in order, each with whether it has succeeded in that turn.
    history: BTreeMap<usize, Vec<(Program, bool)>>,
    established: BTreeSet<Program>,
    untried: BTreeSet<Program>,
    /// The length of each history at the time of the export.
    exported: BTreeMap<usize, usize>,
}

/// Returns whether the latest definition has a program, or one that may not have been carried out yet.
fn is_asked_for(program: Program, truth: &Truth) -> bool {
    let wishes = truth.wishes[program.workload].iter().rev();
    let mut definitions = wishes.filter(|it| it.program().is_some());
    let decisive = definitions.find(|it| it.program() == Some(program) || it.answered.is_some());
    decisive.is_some_and(|it| it.program() == Some(program))
}

impl Versions {
    /// Returns why a workload must not get a program.
    fn check_program(&self, program: Program, truth: &Truth) -> Option<String> {
        let (workload, horizon) = (program.workload, truth.horizon());
        let wishes = &truth.wishes[workload];
        let is_rollback =
            |it: &Wish| it.change == Change::Rollback && it.answered.is_none_or(|it| it >= horizon);
        let is_rollback = wishes.iter().any(is_rollback);
        if is_asked_for(program, truth) {
            truth.count_judged("versions");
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
            let asked = wishes
                .iter()
                .find(|wish| wish.program() == Some(present))?
                .asked;
            let has_failed = truth.has_had_own_trouble(workload, asked);
            // A rollout that makes no progress fails, whatever holds it up.
            let limits = [
                (!has_failed && !truth.is_calm_since(asked), Limit::Outage),
                (!has_failed && truth.has_lacked_room(asked), Limit::NoRoom),
            ];
            if truth.violates("versions", !has_failed, &limits) {
                return Some(format!(
                    "'{present}' was reverted to '{program}' without a failure of its own"
                ));
            }
        }
        // A removal ends the history, and without instances a version succeeds too fast to be seen.
        if !wishes.iter().all(|it| it.count > Some(0)) {
            return None;
        }
        let latest = history.iter().rposition(|it| it.1 && it.0 != present)?;
        // An unfinished version may serve while a later one waits.
        let may_wait =
            service.after.or(service.job).is_some() || service.canary > 0 || truth.plan.has_images;
        let allowed = match may_wait && !has_succeeded {
            true => &history[latest..],
            false => &history[latest..=latest],
        };
        truth
            .violates("versions", allowed.iter().all(|it| it.0 != program), &[])
            .then(|| format!("w{workload} returns to '{program}' after {history:?}"))
    }

    /// Returns why a service's program must not run yet.
    fn check_order(&self, launch: &Launch, truth: &Truth) -> Option<String> {
        // `order.rs` judges a wait for a start.
        if truth.plan.part(launch.program.workload) == Some(Part::Worker) {
            return None;
        }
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
        let has_arrived = (self.established.contains(&awaited) || self.untried.contains(&awaited))
            && (since.any(|it| it.count == Some(0)) || tasks.any(|it| it.serves_from.is_some()));
        let limits = [(!is_in_force, Limit::LaterRequest)];
        truth.violates("versions", !has_arrived, &limits).then(|| {
            format!(
                "{} has started before '{awaited}' was rolled out",
                launch.task
            )
        })
    }

    /// Returns why a task must not be stopped for a version that exceeds its team's quota.
    fn check_stop(&self, victim: &Task, truth: &Truth) -> Option<String> {
        let (workload, program) = (victim.workload(), victim.launch.program);
        let is_too_large = |it: Program| it.flaw == Flaw::TooLarge;
        let wishes = truth.wishes[workload].iter().rev();
        let mut later = wishes.take_while(|it| it.program() != Some(program));
        let is_case = truth.defined[workload].is_some_and(is_too_large)
            && later.all(|it| it.program().is_some_and(is_too_large))
            && self.established.contains(&program)
            // The operator lifts the quota afterwards.
            && truth.now < truth.plan.cluster.quiet_from;
        let limits = [(!truth.is_calm_since(Duration::ZERO), Limit::Outage)];
        // The stop may have been decided for an earlier version, which did fit.
        let is_replaced = truth.stops.get(&victim.launch.task).is_some_and(|stop| {
            stop.reason == StopReason::Outdated && stop.wanted.iter().copied().any(is_too_large)
        });
        (is_case && truth.violates("versions", is_replaced, &limits)).then(|| {
            format!(
                "{} was stopped for a version that can't fit",
                victim.launch.task
            )
        })
    }
}

impl Rule for Versions {
    fn name(&self) -> &'static str {
        "versions"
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
            Event::Fact(Fact::Untried(program)) => {
                self.untried.insert(*program);
                None
            }
            Event::Fact(Fact::Exported) => {
                self.exported = self
                    .history
                    .iter()
                    .map(|(workload, it)| (*workload, it.len()))
                    .collect();
                None
            }
            // A program that is newer than the export has to succeed again.
            Event::Fact(Fact::Restored) => {
                for (workload, history) in &mut self.history {
                    let is_newer = self.exported.get(workload) != Some(&history.len());
                    history.extend(history.last().filter(|_| is_newer).map(|it| (it.0, false)));
                }
                None
            }
            Event::Fact(Fact::KillSent(task)) => self.check_stop(&truth.tasks[task], truth),
            // By then the observer has seen the state that has allowed the launch.
            Event::Launched { task, .. } => self.check_order(&truth.tasks.get(task)?.launch, truth),
            _ => None,
        }
    }
}
