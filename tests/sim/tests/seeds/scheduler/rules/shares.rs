//! Teams that all want more get their weighted shares over time, however many frameworks they run.

use std::collections::BTreeSet;
use std::time::Duration;

use model::TaskId;

use super::preemption::command_of;
use super::{LOOK_INTERVAL, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::rivals::{Manner, number_of};
use crate::scheduler::truth::Truth;

/// Time after the start or a fault, by which the commands from before it have ended or been preempted.
const SETTLING: Duration = Duration::from_secs(25);

/// Time over which shares are averaged.
const WINDOW: Duration = Duration::from_secs(50);

/// The shortest window that is judged, if a team runs out of commands first.
const MIN_WINDOW: Duration = Duration::from_secs(25);

/// The CPUs that a team may lack on average. Commands have one CPU, and can't be divided.
const TOLERANCE_CPUS: f64 = 0.75;

#[derive(Default)]
pub struct Shares {
    demand: Demand,
    /// The CPUs of each team at each look.
    samples: Vec<Vec<f64>>,
    is_done: bool,
}

/// The commands of rivals that have been launched.
#[derive(Default)]
pub(super) struct Demand(BTreeSet<String>);

impl Demand {
    pub(super) fn note(&mut self, task: &TaskId) {
        self.0.insert(command_of(task));
    }

    /// Iterates over the numbers of a team's batches that have a command which was never launched.
    pub(super) fn batches(&self, team: usize, truth: &Truth) -> impl Iterator<Item = usize> {
        let rivals = truth.plan.rivals.iter().enumerate();
        rivals.filter_map(move |(number, rival)| {
            let own = (self.0.iter()).filter(|command| number_of(command) == Some(number));
            let wants_more = rival.team == Some(team)
                && matches!(rival.manner, Manner::Batch { count, .. } if own.count() < count);
            wants_more.then_some(number)
        })
    }
}

impl Shares {
    fn window(&self) -> Duration {
        LOOK_INTERVAL * self.samples.len() as u32
    }

    fn judge(&self, truth: &Truth) -> Option<String> {
        let weights = &truth.plan.weights;
        let mean = |team: usize| {
            self.samples.iter().map(|cpus| cpus[team]).sum::<f64>() / self.samples.len() as f64
        };
        let cpus: Vec<_> = (0..weights.len()).map(mean).collect();
        let per_weight = cpus.iter().sum::<f64>() / weights.iter().sum::<f64>();
        let mut teams = cpus.iter().zip(weights);
        let is_unfair = teams.any(|(got, weight)| got + TOLERANCE_CPUS < per_weight * weight);
        let window = self.window();
        let is_short = window < MIN_WINDOW;
        let limits = [
            (
                is_short && !truth.had_fault_within(truth.now),
                Limit::NoRoom,
            ),
            (is_short, Limit::Outage),
        ];
        (truth.violates("shares", is_unfair, &limits)).then(|| {
            format!("for {window:?}, teams with the weights {weights:?} had {cpus:.2?} CPUs")
        })
    }
}

impl Rule for Shares {
    fn name(&self) -> &'static str {
        "shares"
    }

    fn event(&mut self, event: &Event, _: &Truth) -> Option<String> {
        if let Event::Fact(Fact::RivalSent(task, ..)) = event {
            self.demand.note(task);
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
            self.samples.push(truth.rivals.cpus.clone());
        }
        self.is_done = !all_want_more || self.window() >= WINDOW;
        self.is_done.then(|| self.judge(truth))?
    }
}
