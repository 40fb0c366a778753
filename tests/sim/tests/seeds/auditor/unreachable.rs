//! Checks that an agent that doesn't respond is marked as unreachable in time.

use std::time::Duration;

use super::{Findings, Invariant, Sight};
use crate::faults;
use crate::plan::Plan;

/// Tolerance for messages in transit, one more ping on each side and the write to the registry.
const SLACK: Duration = Duration::from_secs(10);

pub struct Unreachable {
    /// Maximum time for which a disconnected agent may count as reachable.
    patience: Duration,
    /// Time since which each agent has been disconnected while the same master was running.
    away: Vec<Option<Duration>>,
}

impl Unreachable {
    pub fn new(plan: &Plan) -> Self {
        let master = &plan.master;
        Self {
            patience: master.ping_timeout * (master.ping_timeouts + 2)
                + master.restart_timeout.unwrap_or_default()
                + SLACK,
            away: vec![None; plan.agents.len()],
        }
    }
}

impl Invariant for Unreachable {
    const NAME: &'static str = "unreachable";

    fn look(&mut self, at: Duration, sight: &Sight<'_>, found: &mut Findings) {
        let Some(snapshot) = sight.snapshot else {
            return self.away.fill(None);
        };
        for (number, (since, is_away)) in self.away.iter_mut().zip(sight.away).enumerate() {
            if !is_away {
                *since = None;
                continue;
            }
            let away = at - *since.get_or_insert(at);
            if away <= self.patience {
                continue;
            }
            let host = faults::agent(number);
            let mut registered = snapshot.agents.registered().values();
            if let Some(agent) = registered.find(|agent| agent.hostname() == host) {
                let away = away.as_secs_f64();
                found.say(format!(
                    "{host} is still there as {} after {away:.1} s",
                    agent.id()
                ));
            }
        }
    }
}
