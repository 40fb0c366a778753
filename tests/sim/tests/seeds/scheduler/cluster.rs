//! Runs a simulation with schedulers: the faults and the operator's work, the recovery, and more work.

use std::time::Duration;

use super::plan::{Lasting, Plan};
use super::rules::{Expectation, Rules};
use super::site::Site;
use super::truth::LAG;
use crate::auditor::drains;
use crate::cluster::{Outcome, Stage};
use crate::observer::Mode;
use crate::seams::Seams;

/// Maximum time from the last fault until the operator has done its work, and for each later step.
const SETTLES_WITHIN: Duration = Duration::from_secs(300);

/// Runs a plan. If `tells` is set, prints all events.
pub fn run(plan: &Plan, seams: Seams, tells: bool) -> Outcome {
    let site = Site::new(plan.clone());
    let mut stage = Stage::new(&plan.cluster, Some(site.clone()), seams, tells);
    stage.observer.add_rules(Rules::new(site.plan.clone()));
    if let Err((rule, why)) = play(&mut stage, &site) {
        stage.observer.complain(rule, why);
    }
    stage.outcome()
}

fn play(stage: &mut Stage<'_>, site: &Site) -> Result<(), (&'static str, String)> {
    let plan = &site.plan;
    stage.run_until(plan.cluster.quiet_from);
    wait_for_operator(stage, |it| !it.is_work_done)?;
    if let Some(lasting) = plan.lasting {
        stage.observer.set_mode(Mode::Restoring);
        settle(stage, Some(lasting))?;
    }
    stage.heal();
    site.repair_agents();
    stage.observer.set_mode(Mode::Settling);
    let agents = plan.cluster.agents.len();
    let missing = stage.wait(SETTLES_WITHIN, |sight, _| drains::unfinished(sight, agents));
    missing.map_or(Ok(()), |why| Err(("drains", why)))?;
    settle(stage, None)?;
    let was_calm = stage
        .observer
        .with_rules(|it| it.truth.is_calm_since(Duration::ZERO));
    if (was_calm && !plan.has_restore()) || plan.late_actions.is_empty() {
        return Ok(());
    }
    // A lossy ZooKeeper may never allow that. The work is done in any case.
    stage.wait(SETTLES_WITHIN, |_, observer| {
        observer.with_rules(|it| {
            (!it.truth
                .is_calm_since(it.truth.horizon().saturating_sub(LAG)))
            .then_some(())
        })
    });
    stage.observer.with_rules(|it| it.is_late_work_due = true);
    if !plan.late_faults.is_empty() {
        wait_for_operator(stage, |it| !it.are_late_faults_due)?;
        stage.run_faults(&plan.late_faults);
    }
    wait_for_operator(stage, |it| it.is_late_work_due)?;
    settle(stage, None)
}

fn wait_for_operator(
    stage: &mut Stage<'_>,
    is_busy: fn(&mut Rules) -> bool,
) -> Result<(), (&'static str, String)> {
    let busy = stage.wait(SETTLES_WITHIN, |_, observer| {
        let is_busy = observer.with_rules(is_busy);
        is_busy.then(|| ("waits", "no scheduler answers the operator".to_owned()))
    });
    busy.map_or(Ok(()), Err)
}

/// Waits until all that the rules promise has happened, as far as a lasting trouble allows it.
fn settle(stage: &mut Stage<'_>, despite: Option<Lasting>) -> Result<(), (&'static str, String)> {
    let since = stage.observer.now();
    let expectation = Expectation { since, despite };
    loop {
        let successes = stage.observer.with_rules(|rules| rules.rivals_successes());
        let open = stage.wait(SETTLES_WITHIN, |_, observer| {
            observer.with_rules(|rules| rules.unmet(&expectation))
        });
        // A batch ends as late as its work takes, so it is only late once it has stopped finishing commands.
        let is_working = stage.observer.with_rules(|rules| rules.rivals_successes()) > successes;
        match open {
            Some(("preemption", _)) if is_working => {}
            _ => return open.map_or(Ok(()), Err),
        }
    }
}
