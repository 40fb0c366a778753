//! The resources that the rivals and their teams hold, by the master's accounts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use master_core::Snapshot;
use model::{AgentId, FrameworkId, Quantities};

use super::plan::Plan;
use super::rivals::{TEAMS, number_of};

pub struct Holdings {
    /// The CPUs of each team's tasks.
    pub cpus: Vec<f64>,
    /// The CPUs of each team's tasks on each agent.
    pub cpus_on: BTreeMap<AgentId, Vec<f64>>,
    /// The last time at which maintenance was announced for each agent.
    pub maintenance: BTreeMap<AgentId, Duration>,
    /// The greatest share that each team has had since the last look, with its offers, in CPUs. As in the allocator,
    /// the resource of which it has most counts.
    pub peaks: Vec<f64>,
    /// The numbers of the rivals that are connected to the master.
    pub active: BTreeSet<usize>,
    /// The last time at which a rival had a task, or could have had an offer.
    pub until: Option<Duration>,
}

impl Holdings {
    pub fn new(plan: &Plan) -> Self {
        Self {
            cpus: vec![0.0; plan.weights.len()],
            cpus_on: BTreeMap::new(),
            maintenance: BTreeMap::new(),
            peaks: vec![0.0; plan.weights.len()],
            active: BTreeSet::new(),
            until: None,
        }
    }

    pub fn see_peaks(&mut self, snapshot: &Snapshot) {
        for (role, peak) in TEAMS.iter().zip(&mut self.peaks) {
            let all = snapshot.frameworks.registered().values();
            let own =
                all.filter(|framework| framework.roles().iter().any(|own| own.as_str() == *role));
            let parts = own.flat_map(|framework| [framework.used(), framework.offered()]);
            let held = parts.fold(Quantities::new(), |sum, part| {
                sum + &part.scalar_quantities()
            });
            let agents = snapshot.agents.registered().values();
            let total = agents.fold(Quantities::new(), |sum, agent| {
                sum + &agent.total().scalar_quantities()
            });
            let share = held.largest_fraction_of(&total);
            *peak = peak.max(share * total.get("cpus").to_f64());
        }
    }

    pub fn see_tasks(&mut self, snapshot: &Snapshot, plan: &Plan, now: Duration) {
        self.cpus.fill(0.0);
        self.active.clear();
        for framework in snapshot.frameworks.registered().values() {
            let Some(number) = number_of(&framework.info().name) else {
                continue;
            };
            let cpus = framework.used().scalar("cpus").to_f64();
            self.active.extend(framework.is_active().then_some(number));
            if framework.is_active() || cpus > 0.0 {
                self.until = Some(now);
            }
            if let Some(team) = plan.rivals[number].team {
                self.cpus[team] += cpus;
            }
        }
        self.see_agents(snapshot, plan, now);
    }

    fn see_agents(&mut self, snapshot: &Snapshot, plan: &Plan, now: Duration) {
        let team_of = |framework: &FrameworkId| {
            let framework = snapshot.frameworks.registered().get(framework)?;
            plan.rivals[number_of(&framework.info().name)?].team
        };
        self.cpus_on.clear();
        for (id, agent) in snapshot.agents.registered() {
            let mut cpus = vec![0.0; plan.weights.len()];
            for (framework, used) in agent.used() {
                if let Some(team) = team_of(framework) {
                    cpus[team] += used.scalar("cpus").to_f64();
                }
            }
            self.cpus_on.insert(id.clone(), cpus);
            if agent.unavailability().is_some() {
                self.maintenance.insert(id.clone(), now);
            }
        }
    }
}
