//! Inverse offers: asks the frameworks that use an agent whether its maintenance suits them.
//!
//! A framework is asked again after each response, once its filter has expired, for as long as it uses
//! the agent or has an offer for it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use messages::v1::allocator::{InverseOfferStatus, inverse_offer_status::Status};
use messages::v1::{self, InverseOffer};
use model::ids::{AgentId, FrameworkId, OfferId};

use super::decline::refusal;
use super::url_of;
use crate::effect::DriverDetail;
use crate::events;
use crate::input::Timer;
use crate::limits::MIN_INVERSE_OFFER_INTERVAL;
use crate::master::Master;
use crate::offers::offer_ids;
use crate::registry::time_info;
use crate::turn::Turn;

impl Master {
    /// Makes the inverse offers that are due for these agents, with one event for each framework.
    pub(crate) fn make_inverse_offers(&mut self, turn: &mut Turn<'_, '_>, agents: &[AgentId]) {
        let mut made: BTreeMap<FrameworkId, Vec<InverseOffer>> = BTreeMap::new();
        for id in agents {
            let Some(agent) = self.agents.get(id).filter(|it| it.is_active()).cloned() else {
                continue;
            };
            let Some(unavailability) = agent.unavailability() else {
                continue;
            };
            let offers = self.offers.on_agent(id);
            let holders = offers.map(|it| it.framework()).chain(agent.used().keys());
            let due = holders.filter(|it| self.is_due(it, id, turn.env.now));
            for framework in due.cloned().collect::<BTreeSet<_>>() {
                let offer_id = self.next_offer_id();
                let offer = InverseOffer {
                    id: offer_id.to_proto(),
                    url: Some(url_of(&agent)),
                    framework_id: framework.to_proto(),
                    agent_id: Some(id.to_proto()),
                    unavailability,
                    resources: Vec::new(),
                };
                if let Some(timeout) = self.config.offer_timeout {
                    turn.set_timer(Timer::InverseOffer { offer: offer_id }, timeout);
                }
                self.inverse_offers.insert(&framework, id, offer.clone());
                made.entry(framework).or_default().push(offer);
            }
        }
        for (framework, offers) in made {
            self.tell(
                turn,
                &framework,
                events::inverse_offers(offers),
                DriverDetail::None,
            );
        }
    }

    fn is_due(&self, framework: &FrameworkId, agent: &AgentId, now: Duration) -> bool {
        let exchange = self.inverse_offers.exchange(framework, agent);
        self.frameworks
            .get(framework)
            .is_some_and(|it| it.is_active())
            && exchange.is_none_or(|it| it.outstanding.is_none() && it.refused_until <= now)
    }

    /// Handles ACCEPT_INVERSE_OFFERS and DECLINE_INVERSE_OFFERS. The responses only inform operators.
    pub(crate) fn answer_inverse_offers(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        (ids, filters): (&[v1::OfferId], Option<&v1::Filters>),
        status: Status,
    ) {
        for id in ids {
            let parties = self.inverse_offers.parties(&id.into());
            let Some((_, agent)) = parties.filter(|(owner, _)| owner == framework) else {
                continue;
            };
            self.inverse_offers.take(framework, &agent);
            self.inverse_offers.exchange_mut(framework, &agent).response =
                Some(InverseOfferStatus {
                    status: status.into(),
                    framework_id: framework.to_proto(),
                    timestamp: time_info(turn.env.time),
                });
            self.ask_again_after(turn, framework, agent, refusal(filters));
        }
    }

    /// Rescinds an inverse offer that had no response within `--offer_timeout`.
    pub(crate) fn inverse_offer_expired(&mut self, turn: &mut Turn<'_, '_>, id: &OfferId) {
        if let Some((framework, agent)) = self.inverse_offers.parties(id) {
            self.rescind_inverse_offer(turn, &framework, &agent);
            self.ask_again_after(turn, &framework, agent, Duration::ZERO);
        }
    }

    fn ask_again_after(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        agent: AgentId,
        delay: Duration,
    ) {
        let delay = delay.max(MIN_INVERSE_OFFER_INTERVAL);
        let exchange = self.inverse_offers.exchange_mut(framework, &agent);
        exchange.refused_until = turn.env.now.saturating_add(delay);
        turn.set_timer(Timer::InverseOfferFilter { agent }, delay);
    }

    /// Drops the filters of a framework that has returned or revived, and asks it again.
    pub(crate) fn revive_inverse_offers(&mut self, turn: &mut Turn<'_, '_>, id: &FrameworkId) {
        if self.maintenance.machines().is_empty() {
            return;
        }
        let mut agents = self.agents_asked_about(id);
        for agent in &agents {
            self.inverse_offers.exchange_mut(id, agent).refused_until = Duration::ZERO;
        }
        let framework = self.frameworks.get(id);
        agents.extend(
            framework
                .iter()
                .flat_map(|it| it.presence().keys().cloned()),
        );
        self.make_inverse_offers(turn, &agents);
    }

    /// Rescinds all offers and inverse offers of an agent.
    pub(crate) fn rescind_all_offers(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        for offer in offer_ids(self.offers.on_agent(id)) {
            self.rescind(turn, &offer);
        }
        let frameworks: Vec<_> = self.inverse_offers.frameworks_asked(id).cloned().collect();
        for framework in &frameworks {
            self.rescind_inverse_offer(turn, framework, id);
        }
    }

    /// Removes the outstanding inverse offers to a framework.
    pub(crate) fn take_inverse_offers_back(
        &mut self,
        turn: &mut Turn<'_, '_>,
        id: &FrameworkId,
        rescind: bool,
    ) {
        for agent in self.agents_asked_about(id) {
            if rescind {
                self.rescind_inverse_offer(turn, id, &agent);
            } else {
                self.inverse_offers.take(id, &agent);
            }
        }
    }

    fn rescind_inverse_offer(
        &mut self,
        turn: &mut Turn<'_, '_>,
        framework: &FrameworkId,
        agent: &AgentId,
    ) {
        if let Some(id) = self.inverse_offers.take(framework, agent) {
            let event = events::rescind_inverse_offer(&id);
            self.tell(turn, framework, event, DriverDetail::None);
        }
    }

    /// Rescinds the inverse offers for an agent that was removed or has another schedule, and forgets
    /// the responses.
    pub(crate) fn forget_inverse_offers_on(&mut self, turn: &mut Turn<'_, '_>, id: &AgentId) {
        let frameworks: Vec<_> = self.inverse_offers.frameworks_asked(id).cloned().collect();
        for framework in &frameworks {
            self.rescind_inverse_offer(turn, framework, id);
            self.inverse_offers.forget(framework, id);
        }
    }

    /// Forgets the responses of a framework that was removed.
    pub(crate) fn forget_inverse_offers_to(&mut self, id: &FrameworkId) {
        for agent in self.agents_asked_about(id) {
            self.inverse_offers.forget(id, &agent);
        }
    }

    fn agents_asked_about(&self, framework: &FrameworkId) -> Vec<AgentId> {
        let exchanges = self.inverse_offers.exchanges_with(framework);
        exchanges.map(|(agent, _)| agent.clone()).collect()
    }
}

#[cfg(test)]
mod tests;
