//! Spreading holds: a change leaves a service as evenly spread over the agents or zones as it was,
//! also under quota, in a drain and when it scales down. An agent on which launches fail is tried
//! last.
//!
//! The scheduler doesn't move instances back after a fault, so only calm times are judged. It waits for no agent that
//! is full, so only the agents with room for each launch are compared.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::scheduler::facts::{Fact, Launch};
use crate::scheduler::truth::{LAG, Truth};
use crate::scheduler::workloads::{Layout, Program};

/// Number of failed launches after which an agent must be avoided, and for how long.
const AVOIDED_AFTER: usize = 2;
const AVOIDED_FOR: Duration = Duration::from_secs(20);
/// Time in which the scheduler learns of a failed launch.
const REPORTED_WITHIN: Duration = Duration::from_secs(2);
/// The memory that a pod's executor needs beside its tasks.
const EXECUTOR_MEGABYTES: f64 = 32.0;

#[derive(Default)]
pub struct Spread {
    /// The latest moment at which each service was complete.
    rests: BTreeMap<usize, Rest>,
    /// The time and each agent's free memory at the looks within the scheduler's delay.
    free_megabytes: VecDeque<(Duration, Vec<Option<f64>>)>,
    /// The last time at which a launch went elsewhere while an agent had no room for it, by workload and agent.
    last_full: BTreeMap<(usize, usize), Duration>,
}

struct Rest {
    at: Duration,
    program: Option<Program>,
    /// Number of the operator's requests until then.
    wishes: usize,
    /// The agent of each instance.
    agents: Vec<usize>,
}

/// Returns whether the scheduler has had no reason to avoid an agent since a time.
fn is_good(agent: usize, since: Duration, truth: &Truth) -> bool {
    let agent = &truth.agents[agent];
    agent.usable_since.is_some_and(|it| it <= since) && agent.last_loss.is_none()
}

/// Returns by how many instances the fullest of the chosen agents or their zones exceeds the emptiest.
fn skew(
    agents: &[usize],
    layout: Layout,
    is_chosen: &dyn Fn(usize) -> bool,
    truth: &Truth,
) -> usize {
    let zone = |agent: usize| truth.plan.cluster.agents[agent].zone;
    let count = |agent: usize| {
        let is_near =
            |it: &&usize| **it == agent || (layout == Layout::Zones && zone(**it) == zone(agent));
        agents.iter().filter(is_near).count()
    };
    let counts = (0..truth.agents.len())
        .filter(|it| is_chosen(*it))
        .map(count);
    counts.clone().max().unwrap_or(0) - counts.min().unwrap_or(0)
}

fn check_launch(launch: &Launch, truth: &Truth) -> Option<String> {
    let (workload, agent, now) = (launch.program.workload, launch.agent, truth.now);
    truth
        .service(workload)
        .filter(|it| it.layout == Layout::Anywhere)?;
    let here = truth
        .tasks_of(workload)
        .filter(|it| it.launch.agent == agent && it.launch.program == launch.program);
    let ends = here
        .filter(|it| it.serves_from.is_none())
        .filter_map(|it| it.lost);
    // The launch may have waited behind other calls to the master.
    let decided = truth.assigned.get(&launch.task).map_or(now, |it| it.1);
    let failures = ends
        .filter(|it| *it + REPORTED_WITHIN < decided && now < *it + AVOIDED_FOR)
        .count();
    let other = (0..truth.agents.len()).find(|it| is_good(*it, truth.horizon(), truth))?;
    let limits = [
        (!truth.is_calm_since(truth.horizon()), Limit::Outage),
        (truth.was_filled_since(truth.horizon()), Limit::NoRoom),
    ];
    let is_broken = now < truth.agents[agent].broken_until;
    (is_broken && failures >= AVOIDED_AFTER && truth.violates("spread", true, &limits)).then(|| {
        format!(
            "{} goes to agent {agent} after {failures} failures there, and not to {other}",
            launch.task
        )
    })
}

impl Spread {
    fn note_free_memory(&mut self, truth: &Truth) {
        let free = truth.agents.iter().map(|agent| agent.free_megabytes);
        self.free_megabytes.push_back((truth.now, free.collect()));
        self.free_megabytes.retain(|(at, _)| truth.now <= *at + LAG);
    }

    fn note_full_agents(&mut self, launch: &Launch, truth: &Truth) {
        self.note_free_memory(truth);
        let is_pod = !launch.sidecars.is_empty();
        let needed = launch.megabytes + if is_pod { EXECUTOR_MEGABYTES } else { 0.0 };
        for agent in (0..truth.agents.len()).filter(|agent| *agent != launch.agent) {
            if (self.free_megabytes.iter())
                .any(|(_, all)| all[agent].is_some_and(|free| free < needed))
            {
                self.last_full
                    .insert((launch.program.workload, agent), truth.now);
            }
        }
    }

    fn check_rest(&mut self, workload: usize, truth: &Truth) -> Option<String> {
        let layout = truth.service(workload).filter(|it| it.can_move())?.layout;
        let wishes = &truth.wishes[workload];
        let is_answered = wishes.last().is_none_or(|it| it.answered.is_some());
        if !is_answered || !truth.is_complete(workload) {
            return None;
        }
        let running = truth.tasks_of(workload).filter(|it| it.runs());
        let now = Rest {
            at: truth.now,
            program: truth.defined[workload],
            wishes: wishes.len(),
            agents: running.map(|it| it.launch.agent).collect(),
        };
        let before = self.rests.insert(workload, now)?;
        let now = &self.rests[&workload];
        let since = before.at.saturating_sub(LAG);
        let has_losses = truth
            .agents
            .iter()
            .any(|it| it.last_loss.is_some_and(|it| it >= since));
        if now.agents == before.agents && now.program == before.program {
            return None;
        }
        let is_worse_among = |is_chosen: &dyn Fn(usize) -> bool| {
            let skew = |rest: &Rest| skew(&rest.agents, layout, is_chosen, truth);
            skew(now) > 1 && (now.program != before.program || skew(now) > skew(&before))
        };
        let was_choice = |agent: usize| {
            let last_full = self.last_full.get(&(workload, agent));
            is_good(agent, before.at, truth) && last_full.is_none_or(|time| *time < before.at)
        };
        let is_worse = is_worse_among(&was_choice);
        let limits = [
            (now.wishes > before.wishes + 1, Limit::LaterRequest),
            (has_losses, Limit::NoRoom),
            (!truth.is_calm_since(since), Limit::Outage),
            (truth.was_filled_since(since), Limit::NoRoom),
            (
                (0..truth.agents.len())
                    .filter(|agent| was_choice(*agent))
                    .count()
                    < 2,
                Limit::NoRoom,
            ),
            (!is_worse && is_worse_among(&|_| true), Limit::NoRoom),
        ];
        truth
            .violates("spread", is_worse, &limits)
            .then(|| format!("after {:?}, {}", before.agents, truth.describe(workload)))
    }
}

impl Rule for Spread {
    fn name(&self) -> &'static str {
        "spread"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::Sent(launch)) => {
                self.note_full_agents(launch, truth);
                check_launch(launch, truth)
            }
            _ => None,
        }
    }

    fn look(&mut self, truth: &Truth) -> Option<String> {
        self.note_free_memory(truth);
        (0..truth.wishes.len()).find_map(|it| self.check_rest(it, truth))
    }
}
