//! Removal of old unreachable and gone agents, and of old frameworks, from the registry.

use std::time::Duration;

use model::ids::{AgentId, FrameworkId};
use runtime_core::Time;

use crate::input::Timer;
use crate::limits::MAX_EXCESS_FRAMEWORKS;
use crate::master::Master;
use crate::registry::Operation;
use crate::turn::Turn;
use crate::writes::{Stage, Transition};

impl Master {
    pub(crate) fn clean_registry(&mut self, turn: &mut Turn<'_, '_>) {
        turn.set_timer(Timer::RegistryGc, self.config.registry_gc_interval);
        self.prune(turn);
    }

    /// Cleans the registry before its time if a client adds and removes frameworks without end.
    pub(crate) fn clean_crowded_registry(&mut self, turn: &mut Turn<'_, '_>) {
        let removed = self.frameworks.removed().len();
        let excess = removed.saturating_sub(self.config.registry_max_agent_count);
        // Not for each further one, while the registry is written.
        if excess > 0 && excess.is_multiple_of(MAX_EXCESS_FRAMEWORKS) {
            self.prune(turn);
        }
    }

    fn prune(&mut self, turn: &mut Turn<'_, '_>) {
        let (age, count) = (
            self.config.registry_max_agent_age,
            self.config.registry_max_agent_count,
        );
        let view = self.agents.view();
        let now = turn.env.time;
        let unreachable = forgettable(view.unreachable(), age, count, now);
        let gone = forgettable(view.gone(), age, count, now);
        let mut frameworks = forgettable(self.frameworks.removed(), age, count, now);
        frameworks.extend(forgettable(self.frameworks.missing(), age, count, now));
        if unreachable.is_empty() && gone.is_empty() && frameworks.is_empty() {
            return;
        }
        let operation = Operation::Prune {
            unreachable: unreachable.clone(),
            gone: gone.clone(),
            frameworks: frameworks.clone(),
        };
        let stage = Stage::Prune {
            unreachable,
            gone,
            frameworks,
        };
        self.writes.start(turn, operation, stage);
    }

    /// Removes agents with their unreachable tasks, and frameworks, after they were pruned from the
    /// registry.
    pub(crate) fn pruned(
        &mut self,
        unreachable: &[AgentId],
        gone: &[AgentId],
        frameworks: &[FrameworkId],
    ) {
        for agent in unreachable {
            // It may have returned in the meantime.
            if self.agents.view().unreachable().contains_key(agent) {
                self.agents.set_deactivation(agent, None);
                if self.writes.transition(agent) != Some(Transition::Reregistering) {
                    self.agents.origins.remove(agent);
                }
            }
            for (framework, task) in self.agents.remove_unreachable(agent) {
                if let Some(framework) = self.frameworks.get_mut(&framework) {
                    framework.remove_unreachable(&task);
                }
            }
        }
        for agent in gone {
            self.agents.remove_gone(agent);
        }
        for framework in frameworks {
            self.frameworks.forget(framework);
        }
    }
}

/// Returns the items older than `age`, and the oldest ones beyond `count`.
fn forgettable<'a, T: Clone + 'a>(
    items: impl IntoIterator<Item = (&'a T, &'a Time)>,
    age: Duration,
    count: usize,
    now: Time,
) -> Vec<T> {
    let mut oldest: Vec<_> = items.into_iter().collect();
    oldest.sort_by_key(|(_, since)| **since);
    let excess = oldest.len().saturating_sub(count);
    oldest
        .into_iter()
        .enumerate()
        .filter(|(index, (_, since))| *index < excess || now.since(**since) > age)
        .map(|(_, (item, _))| item.clone())
        .collect()
}

#[cfg(test)]
mod tests;
