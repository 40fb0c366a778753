//! Recovery after the election of this master: reads the agents and frameworks from the registry, and
//! waits for them to return.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use messages::v1;
use model::ids::FrameworkId;
use runtime_core::units::DurationText;

use crate::allocator::FrameworkFacts;
use crate::allocator::messages::{AddFramework, AwaitAgents, UpdateWeights};
use crate::claims::keeps_places;
use crate::effect::Effect;
use crate::frameworks::Framework;
use crate::input::Timer;
use crate::master::Master;
use crate::registry::{Operation, Registry};
use crate::removals::Failure;
use crate::turn::Turn;
use crate::writes::Stage;

impl Master {
    pub(crate) fn recovered(&mut self, turn: &mut Turn<'_, '_>, registry: Registry) {
        if self.elected.is_some() {
            return;
        }
        let own = self
            .info
            .capabilities
            .iter()
            .map(|it| it.r#type().as_str_name());
        let own: BTreeSet<_> = own.collect();
        let missing: Vec<_> = registry
            .minimum_capabilities()
            .filter(|it| !own.contains(it))
            .collect();
        if !missing.is_empty() {
            turn.push(Effect::Exit(format!(
                "Master is missing the following minimum capabilities: {}. The registry was \
                 last written by a newer master: start a master of that version",
                missing.join(", ")
            )));
            return;
        }
        self.elected = Some(turn.env.time);
        for (id, admitted) in registry.admitted() {
            self.agents.origins.add(id, None);
            self.agents.recover(id.clone(), admitted.info());
            self.start_pings(turn, id);
        }
        for (id, unreachable) in registry.unreachable() {
            self.agents.origins.add(id, None);
            self.agents.add_unreachable(id.clone(), unreachable.since);
        }
        for (id, since) in registry.gone() {
            self.agents.add_gone(id.clone(), *since);
        }
        self.frameworks.recover(&registry);
        for (id, deactivation) in registry.deactivated() {
            self.agents.set_deactivation(id, Some(*deactivation));
        }
        self.maintenance = Arc::new(registry.maintenance().clone());
        self.recovered_agents = registry.admitted().len();
        self.recover_weights(turn, &registry);
        self.recover_quotas(turn, &registry);
        turn.set_timer(Timer::RegistryGc, self.config.registry_gc_interval);
        turn.set_timer(Timer::RecoveredAgents, self.config.agent_reregister_timeout);
        tracing::info!(agents = self.recovered_agents, "recovered the registry");
    }

    /// Restores the weights from the registry. If it has none, stores the weights from the flags.
    fn recover_weights(&mut self, turn: &mut Turn<'_, '_>, registry: &Registry) {
        let stored: BTreeMap<_, _> = registry
            .weights()
            .iter()
            .filter_map(|it| {
                let role = model::Role::parse(it.info.role()).ok()?;
                Some((role, it.info.weight))
            })
            .collect();
        let weights = if stored.is_empty() {
            if !self.config.weights.is_empty() {
                let weights = self.config.weights.clone();
                self.writes
                    .start(turn, Operation::SetWeights { weights }, Stage::Background);
            }
            self.config.weights.iter().cloned().collect()
        } else {
            let given: BTreeMap<_, _> = self.config.weights.iter().cloned().collect();
            if !given.is_empty() && given != stored {
                tracing::warn!(
                    "ignoring --weights: the registry holds other weights, which /weights shows"
                );
            }
            stored
        };
        if !weights.is_empty() {
            self.weights = weights
                .iter()
                .map(|(role, weight)| (role.clone(), *weight))
                .collect();
            turn.allocator(UpdateWeights { weights });
        }
    }

    /// Adds a framework that has not subscribed with this master yet. It was reported by an agent
    /// that runs its tasks, or is subscribing with the ID that an earlier master gave it.
    pub(crate) fn recover_framework(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        info: &v1::FrameworkInfo,
    ) {
        let facts = match FrameworkFacts::new(info, Default::default()) {
            Ok(facts) => facts,
            Err(error) => {
                tracing::warn!(%id, %error, "ignoring an invalid framework that an agent reported");
                return;
            }
        };
        if keeps_places(info) {
            self.claimants.entry(id.clone()).or_default();
        }
        let info = Arc::new(info.clone());
        let framework = Framework::new(id.clone(), info, &self.config, turn.env.time);
        self.frameworks.insert(framework);
        turn.allocator(AddFramework {
            framework_id: id.clone(),
            facts,
            active: false,
        });
        self.tell_operators_added(turn, id);
    }

    /// Adds the frameworks that are neither known nor removed, and waits for them to subscribe.
    pub(crate) fn recover_frameworks(
        &mut self,
        turn: &mut Turn<'_, '_>,
        frameworks: &[v1::FrameworkInfo],
    ) {
        for info in frameworks {
            let Some(id) = info.id.as_ref().map(FrameworkId::from) else {
                continue;
            };
            if self.frameworks.get(&id).is_none() && !self.frameworks.is_removed(&id) {
                self.recover_framework(turn, &id, info);
                self.await_framework(turn, &id);
            }
        }
    }

    /// Returns the number of the registry's agents that are still awaited, or were given up without having returned.
    fn missing_agents(&self) -> u64 {
        self.agents.view().recovered().len() as u64 + self.metrics.recovery_slave_removals
    }

    fn missing_share(&self) -> f64 {
        self.missing_agents() as f64 / self.recovered_agents.max(1) as f64
    }

    /// Returns whether more agents are missing than `--recovery_agent_removal_limit` allows to remove.
    pub(crate) fn exceeds_recovery_limit(&self) -> bool {
        self.missing_share() > self.config.recovery_agent_removal_limit
    }

    /// Ends the allocator's wait for agents if the only missing ones were given up.
    pub(crate) fn resume_offers(&self, turn: &mut Turn<'_, '_>) {
        if self.agents.view().recovered().is_empty() && self.missing_agents() > 0 {
            let timeout = Duration::ZERO;
            turn.allocator(AwaitAgents { count: 0, timeout });
        }
    }

    /// Marks the agents unreachable that did not reregister in time. Exits instead if their share
    /// exceeds the configured limit.
    pub(crate) fn recovered_agents_stayed_away(&mut self, turn: &mut Turn<'_, '_>) {
        let away: Vec<_> = self.agents.view().recovered().keys().cloned().collect();
        if away.is_empty() {
            return;
        }
        if self.exceeds_recovery_limit() {
            turn.push(Effect::Exit(format!(
                "Post-recovery agent removal limit exceeded! After {} there were {} \
                 ({:.0}%) agents recovered from the registry that did not reregister. The \
                 configured removal limit is {:.0}%. Please investigate or increase this \
                 limit to proceed further",
                DurationText(self.config.agent_reregister_timeout),
                self.missing_agents(),
                self.missing_share() * 100.0,
                self.config.recovery_agent_removal_limit * 100.0,
            )));
            return;
        }
        let why = format!(
            "did not reregister within {} after master failover",
            DurationText(self.config.agent_reregister_timeout)
        );
        for agent in away {
            self.schedule_removal(turn, &agent, Failure::Recovery, &why);
        }
    }
}

#[cfg(test)]
mod tests;
