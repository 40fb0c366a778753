//! A team kills for its fair share late and little: after its wait, no more than the cluster holds, and only while the
//! victim keeps its own share.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{AgentId, TaskId};

use super::Rule;
use crate::cases::Limit;
use crate::events::Event;
use crate::plan::FAIR_SHARE_TIMEOUT;
use crate::scheduler::facts::Fact;
use crate::scheduler::plan::CPUS;
use crate::scheduler::rivals::team_of;
use crate::scheduler::truth::Truth;

/// Time after a fault in which a kill may be a late one, or that of a task which its batch has given up.
const AFTERMATH: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Victims {
    agents: BTreeMap<TaskId, AgentId>,
    /// The agents on which a service or job holds room. A kill there may be for that.
    urgent: BTreeSet<AgentId>,
    /// The commands that each team has launched since the last look, less those that were killed.
    changes: BTreeMap<usize, f64>,
    kills: usize,
}

impl Victims {
    fn judge(&mut self, task: &TaskId, truth: &Truth) -> Option<String> {
        let plan = &truth.plan;
        let agent = self.agents.remove(task)?;
        let team = team_of(task, plan)?;
        let change = self.changes.entry(team).or_default();
        *change -= 1.0;
        if self.urgent.contains(&agent) {
            return None;
        }
        let kept = truth.rivals.cpus[team] + *change;
        let all: f64 = truth.rivals.cpus.iter().chain(self.changes.values()).sum();
        // The victim's CPU goes to another team.
        let share = (all + 1.0) * plan.weights[team] / plan.weights.iter().sum::<f64>();
        let others = plan
            .rivals
            .iter()
            .filter(|rival| rival.team.is_some_and(|other| other != team));
        let earliest = others.map(|rival| rival.starts).min()? + FAIR_SHARE_TIMEOUT;
        self.kills += usize::from(truth.is_calm_since(Duration::ZERO));
        let fault = if truth.now < earliest {
            Some("before any team had waited".to_owned())
        } else if kept + 1.0 <= share {
            Some(format!(
                "which leaves its team {kept} CPUs of a share of {share:.2}"
            ))
        } else {
            (self.kills > plan.cluster.agents.len() * CPUS as usize)
                .then(|| format!("as victim {}", self.kills))
        };
        let limits = [
            (truth.unreachable.contains(&agent), Limit::Unreachable),
            (truth.had_fault_within(AFTERMATH), Limit::Outage),
        ];
        let is_violation = truth.violates("victims", fault.is_some(), &limits);
        (fault.filter(|_| is_violation)).map(|fault| format!("{task} was killed, {fault}"))
    }
}

impl Rule for Victims {
    fn name(&self) -> &'static str {
        "victims"
    }

    fn event(&mut self, event: &Event, truth: &Truth) -> Option<String> {
        match event {
            Event::Fact(Fact::RivalSent(task, agent, _)) => {
                *self.changes.entry(team_of(task, &truth.plan)?).or_default() += 1.0;
                self.agents.insert(task.clone(), agent.clone());
            }
            Event::Fact(Fact::Held(agent, true)) => _ = self.urgent.insert(agent.clone()),
            Event::Fact(Fact::Held(agent, false)) => _ = self.urgent.remove(agent),
            Event::Fact(Fact::RivalKilled(task)) => return self.judge(task, truth),
            _ => {}
        }
        None
    }

    fn look(&mut self, _: &Truth) -> Option<String> {
        self.changes.clear();
        None
    }
}
