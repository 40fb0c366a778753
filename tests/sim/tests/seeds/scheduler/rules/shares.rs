//! Teams that all want more get their weighted shares over time, however many frameworks they run.
//!
//! A share is exact to one command, and counts only room that the team's claims accept. A team that has had its share
//! waits anew before it preempts for room that it has lost.

use std::collections::BTreeMap;
use std::time::Duration;

use extensions::ends::Cause;

use super::demand::Demand;
use super::{LOOK_INTERVAL, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::plan::FAIR_SHARE_TIMEOUT;
use crate::scheduler::facts::Fact;
use crate::scheduler::rivals::team_of;
use crate::scheduler::truth::Truth;

/// Time after the start or a fault, by which the commands from before it have ended or been preempted.
const SETTLING: Duration = Duration::from_secs(25);

/// Time over which shares are averaged.
const WINDOW: Duration = Duration::from_secs(50);

/// The shortest window that is judged, if a team runs out of commands first.
const MIN_WINDOW: Duration = Duration::from_secs(25);

/// The CPUs of one command, which a team may lack on average.
const COMMAND_CPUS: f64 = 1.0;

#[derive(Default)]
pub struct Shares {
    demand: Demand,
    /// The time for which shares have been sampled.
    window: Duration,
    /// The CPUs that each team has lacked at each look in that time. A surplus is negative.
    shortfalls: BTreeMap<usize, Vec<f64>>,
    /// The time until which each team waits anew.
    waits_until: BTreeMap<usize, Duration>,
    is_done: bool,
}

impl Shares {
    /// Returns the CPUs that a team lacks of its share now.
    fn shortfall(&self, team: usize, truth: &Truth) -> f64 {
        let refused = self.demand.refused_agents(team, truth);
        let agents = truth.rivals.cpus_on.iter();
        let of_others_there: f64 = agents
            .filter(|(agent, _)| refused.contains(*agent))
            .map(|(_, cpus)| cpus.iter().sum::<f64>() - cpus[team])
            .sum();
        let room = truth.rivals.cpus.iter().sum::<f64>() - of_others_there;
        let weights = &truth.plan.weights;
        room * weights[team] / weights.iter().sum::<f64>() - truth.rivals.cpus[team]
    }

    fn sample(&mut self, truth: &Truth) {
        self.window += LOOK_INTERVAL;
        for team in 0..truth.plan.weights.len() {
            let shortfall = self.shortfall(team, truth);
            let waits = (self.waits_until.get(&team)).is_some_and(|until| truth.now < *until);
            if !waits || shortfall < COMMAND_CPUS {
                self.shortfalls.entry(team).or_default().push(shortfall);
            }
        }
    }

    fn judge(&self, truth: &Truth) -> Option<String> {
        let mean = |samples: &[f64]| samples.iter().sum::<f64>() / samples.len() as f64;
        let poorest = (self.shortfalls.iter())
            .map(|(team, samples)| (team, mean(samples)))
            .max_by(|one, other| one.1.total_cmp(&other.1));
        let is_unfair = poorest.is_some_and(|(_, shortfall)| shortfall > COMMAND_CPUS);
        let window = self.window;
        let is_short = window < MIN_WINDOW;
        let limits = [
            (
                is_short && !truth.had_fault_within(truth.now),
                Limit::NoRoom,
            ),
            (is_short, Limit::Outage),
        ];
        let is_violation = truth.violates("shares", is_unfair, &limits);
        let (team, shortfall) = poorest.filter(|_| is_violation)?;
        let weights = &truth.plan.weights;
        Some(format!(
            "for {window:?}, team {team} lacked {shortfall:.2} CPUs of its share, by the weights {weights:?}"
        ))
    }
}

impl Rule for Shares {
    fn name(&self) -> &'static str {
        "shares"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        self.demand.note(event, truth.now);
        // An agent reports a preemption as a kill.
        if let Event::Fact(Fact::RivalFailed(task, Cause::Kill | Cause::Cluster)) = event
            && let Some(team) = team_of(task, &truth.plan)
            && truth.plan.cluster.master.team_shares
            && self.shortfall(team, truth) < COMMAND_CPUS
        {
            self.waits_until
                .insert(team, truth.now + FAIR_SHARE_TIMEOUT);
        }
        None
    }

    fn look(&mut self, truth: &Truth) -> Option<String> {
        truth.plan.weights.first()?;
        if self.is_done {
            return None;
        }
        let mut teams = 0..truth.plan.weights.len();
        let all_want_more = teams.all(|team| self.demand.batches(team, truth).next().is_some());
        if all_want_more && truth.now >= SETTLING && !truth.had_fault_within(SETTLING) {
            self.sample(truth);
        }
        self.is_done = !all_want_more || self.window >= WINDOW;
        self.is_done.then(|| self.judge(truth))?
    }
}
