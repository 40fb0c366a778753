//! Free room goes to the team that is furthest below its share, if that team's claims accept the agent.
//!
//! Offers on several agents are under way at one time. So a team may be one command ahead, and the other team is
//! judged by its greatest share around the launch. An unanswered offer is a part of that.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use model::AgentId;

use super::Rule;
use super::demand::Demand;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::Fact;
use crate::scheduler::rivals::team_of;
use crate::scheduler::truth::Truth;

/// Number of looks before a launch for which the other team has waited. Its first claim takes three seconds.
const LOOKS_BEFORE: usize = 8;

/// Number of looks on each side of a launch within which the other team's launches count.
const LOOKS_AROUND: usize = 2;

/// Time after a fault in which batches may still have offers or claims from before.
const AFTERMATH: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Turns {
    demand: Demand,
    /// The launches of each team since the last look.
    launches: BTreeMap<usize, Vec<CommandLaunch>>,
    looks: VecDeque<Look>,
}

struct CommandLaunch {
    agent: AgentId,
    /// Whether that agent is broken or drained.
    is_troubled: bool,
}

struct Look {
    cpus: Vec<f64>,
    peaks: Vec<f64>,
    launches: BTreeMap<usize, Vec<CommandLaunch>>,
    /// The agents that each team's claims don't accept.
    refused: Vec<BTreeSet<AgentId>>,
    /// The teams with a connected batch that wants more.
    waiting: BTreeSet<usize>,
}

impl Turns {
    fn judge(&self, team: usize, other: usize, truth: &Truth) -> Option<String> {
        let weights = &truth.plan.weights;
        let around = self.looks.iter().skip(LOOKS_BEFORE - LOOKS_AROUND);
        let of_other = around
            .clone()
            .map(|look| look.peaks[other])
            .fold(0.0, f64::max);
        let look = &self.looks[LOOKS_BEFORE];
        let (refused, contested): (Vec<_>, Vec<_>) =
            look.launches[&team].iter().partition(|launch| {
                (around.clone()).any(|near| near.refused[other].contains(&launch.agent))
            });
        let cpus = look.cpus[team] - refused.len() as f64;
        // Neither the launch itself counts, nor the command that it may be ahead.
        let is_unfair = (cpus - 2.0) / weights[team] > of_other / weights[other];
        let limits = [
            (truth.had_fault_within(AFTERMATH), Limit::Outage),
            (
                contested.iter().all(|launch| launch.is_troubled),
                Limit::NoRoom,
            ),
        ];
        truth.violates("turns", is_unfair, &limits).then(|| {
            format!("team {team} got {cpus} CPUs while team {other} waited with {of_other:.2}, by the weights {weights:?}")
        })
    }
}

impl Rule for Turns {
    fn name(&self) -> &'static str {
        "turns"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        self.demand.note(event, truth.now);
        if let Event::Fact(Fact::RivalSent(task, id, _)) = event {
            let agent = &truth.agents[*truth.agent_ids.get(id)?];
            let broken = Some(agent.broken_until).filter(|until| !until.is_zero());
            let is_troubled = broken
                .max(agent.drained)
                .is_some_and(|time| truth.now < time + AFTERMATH);
            let launch = CommandLaunch {
                agent: id.clone(),
                is_troubled,
            };
            let team = team_of(task, &truth.plan)?;
            self.launches.entry(team).or_default().push(launch);
        }
        None
    }

    fn look(&mut self, truth: &Truth) -> Option<String> {
        let teams = 0..truth.plan.weights.len();
        let waits = |team: &usize| {
            let mut batches = self.demand.batches(*team, truth);
            batches.any(|number| truth.rivals.active.contains(&number))
        };
        self.looks.push_back(Look {
            cpus: truth.rivals.cpus.clone(),
            peaks: truth.rivals.peaks.clone(),
            launches: std::mem::take(&mut self.launches),
            refused: (teams.clone())
                .map(|team| self.demand.refused_agents(team, truth))
                .collect(),
            waiting: teams.clone().filter(waits).collect(),
        });
        if self.looks.len() <= LOOKS_BEFORE + LOOKS_AROUND {
            return None;
        }
        let has_waited = |team: &usize| self.looks.iter().all(|look| look.waiting.contains(team));
        let verdict = self.looks[LOOKS_BEFORE].launches.keys().find_map(|team| {
            let mut others = teams
                .clone()
                .filter(|other| other != team)
                .filter(has_waited);
            others.find_map(|other| self.judge(*team, other, truth))
        });
        self.looks.pop_front();
        verdict
    }
}
