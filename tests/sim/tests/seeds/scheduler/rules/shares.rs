//! Teams that all want more get their weighted shares over time, however many frameworks they run.

use std::collections::BTreeSet;
use std::time::Duration;

use model::TaskId;

use super::Rule;
use super::preemption::command_of;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::rivals::{Manner, number_of};
use crate::scheduler::truth::{LAG, Truth};

/// Time by which all teams have started, and the commands that ran before them have ended.
const BEGINS: Duration = Duration::from_secs(25);

/// Time over which shares are averaged.
const WINDOW: Duration = Duration::from_secs(50);

/// The CPUs that a team may lack on average. Commands have one CPU, and can't be divided.
const TOLERANCE_CPUS: f64 = 0.75;

#[derive(Default)]
pub struct Shares {
    demand: Demand,
    window: Option<Window>,
}

struct Window {
    since: Duration,
    /// The CPUs of each team, at each look.
    samples: Vec<Vec<f64>>,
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

impl Window {
    fn judge(&self, truth: &Truth) -> Option<String> {
        let weights = &truth.plan.weights;
        let mean = |team: usize| {
            self.samples.iter().map(|it| it[team]).sum::<f64>() / self.samples.len() as f64
        };
        let cpus: Vec<_> = (0..weights.len()).map(mean).collect();
        let per_weight = cpus.iter().sum::<f64>() / weights.iter().sum::<f64>();
        let mut teams = cpus.iter().zip(weights);
        let is_unfair = teams.any(|(got, weight)| got + TOLERANCE_CPUS < per_weight * weight);
        let limits = [(
            !truth.is_calm_since(self.since.saturating_sub(LAG)),
            Limit::Outage,
        )];
        truth.violates("shares", is_unfair, &limits).then(|| {
            let since = self.since;
            format!("from {since:?} on, teams with the weights {weights:?} had {cpus:.2?} CPUs")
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
        let mut teams = 0..truth.plan.weights.len();
        if truth.now < BEGINS
            || !teams.all(|team| self.demand.batches(team, truth).next().is_some())
        {
            return None;
        }
        let window = self.window.get_or_insert_with(|| Window {
            since: truth.now,
            samples: Vec::new(),
        });
        window.samples.push(truth.team_cpus.clone());
        let ended = self.window.take_if(|it| it.since + WINDOW <= truth.now);
        ended?.judge(truth)
    }
}
