//! Runs a simulation with schedulers: the faults and the operator's work, and then the recovery.

use std::time::Duration;

use super::plan::{Lasting, Plan};
use super::rules::{Expectation, Rules};
use super::site::Site;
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
    let busy = stage.wait(SETTLES_WITHIN, |_, observer| {
        let is_busy = observer.with_rules(|rules| !rules.is_work_done);
        is_busy.then(|| ("waits", "no scheduler answers the operator".to_owned()))
    });
    busy.map_or(Ok(()), Err)?;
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
    settle(stage, None)
}

/// Waits until all that the rules promise has happened, as far as a lasting trouble allows it.
fn settle(stage: &mut Stage<'_>, despite: Option<Lasting>) -> Result<(), (&'static str, String)> {
    let since = stage.observer.now();
    let expectation = Expectation { since, despite };
    let open = stage.wait(SETTLES_WITHIN, |_, observer| {
        observer.with_rules(|rules| rules.unmet(&expectation))
    });
    open.map_or(Ok(()), Err)
}
