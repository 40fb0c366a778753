//! Teams that all want more get their weighted shares over time, however many frameworks they run.

use std::collections::BTreeSet;
use std::time::Duration;

use model::TaskId;

use super::preemption::command_of;
use super::victims::Places;
use super::{LOOK_INTERVAL, Rule};
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::rivals::{Manner, number_of};
use crate::scheduler::truth::Truth;

/// Time after the start, a fault or a loss of room, by which the commands from before it have ended or been preempted.
const SETTLING: Duration = Duration::from_secs(25);

/// Time over which shares are averaged.
const WINDOW: Duration = Duration::from_secs(50);

/// The shortest window that is judged, if a team runs out of commands first.
const MIN_WINDOW: Duration = Duration::from_secs(25);

/// The CPUs that a team may lack on average: one command, since a victim keeps its whole share.
const TOLERANCE_CPUS: f64 = 1.0;

#[derive(Default)]
pub struct Shares {
    demand: Demand,
    places: Places,
    /// The last time at which a drain or a service has taken room from a team, which must then wait for its share.
    room_lost: Duration,
    /// The CPUs of each team at each look, with those that it is about to launch on.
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

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        self.places.note(event);
        match event {
            Event::Fact(Fact::RivalSent(task, ..)) => self.demand.note(task),
            Event::Fact(Fact::RivalKilled(task)) if self.places.is_in_the_way(task) => {
                self.room_lost = truth.now;
            }
            _ => {}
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
        let drains = truth.agents.iter().filter_map(|agent| agent.drained);
        self.room_lost = drains.fold(self.room_lost, Duration::max);
        let settled = self.room_lost + SETTLING;
        if all_want_more && truth.now >= settled && !truth.had_fault_within(SETTLING) {
            let teams = truth.team_cpus.iter().zip(&truth.team_offers);
            self.samples
                .push(teams.map(|(used, offered)| used + offered).collect());
        }
        self.is_done = !all_want_more || self.window() >= WINDOW;
        self.is_done.then(|| self.judge(truth))?
    }
}
