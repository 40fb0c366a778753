//! `--idle_offer_timeout`: takes unanswered offers back while another framework wants offers.
//!
//! They count as declined. After `--offer_timeout`, a silent framework would get them again at once, since its share is
//! the lowest.

use std::mem;
use std::time::Duration;

use crate::allocator::RecoverResources;
use crate::effect::DriverDetail;
use crate::events;
use crate::input::Timer;
use crate::master::Master;
use crate::offers::offer_ids;
use crate::turn::Turn;

const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Number of silent frameworks that a refusal outlasts, if they hold the same resources in turn.
const MAX_IDLERS: u32 = 10;

impl Master {
    /// Sets the timer of the next sweep, if one is needed.
    pub(super) fn watch_idle_offers(&mut self, turn: &mut Turn<'_, '_>) {
        let is_needed = self.config.idle_offer_timeout.is_some() && !self.offers.all().is_empty();
        if is_needed && !mem::replace(&mut self.sweeps.of_offers, true) {
            turn.set_timer(Timer::IdleOffers, SWEEP_INTERVAL);
        }
    }

    pub(crate) fn sweep_idle_offers(&mut self, turn: &mut Turn<'_, '_>) {
        let (now, timeout) = (
            turn.env.now,
            self.config.idle_offer_timeout.unwrap_or(Duration::MAX),
        );
        let frameworks = self.frameworks.view().registered().values();
        let takers =
            frameworks.filter(|it| it.is_active() && !it.roles().is_subset(it.suppressed()));
        // Two are enough: at least one of them is not an offer's owner.
        let takers: Vec<_> = takers.map(|it| it.id()).take(2).collect();
        let offers = self.offers.all().values().map(AsRef::as_ref);
        let idle: Vec<_> = offers
            .filter(|it| {
                now.saturating_sub(it.made) >= timeout
                    && takers.iter().any(|id| *id != it.framework())
            })
            .collect();
        let idlers = &mut self.sweeps.idle_frameworks;
        idlers.retain(|_, latest| now.saturating_sub(*latest) < timeout.saturating_mul(MAX_IDLERS));
        idlers.extend(idle.iter().map(|it| (it.framework().clone(), now)));
        // With a shorter refusal, several silent frameworks would pass the offers among themselves for ever.
        let refuse = timeout.saturating_mul((idlers.len() as u32).min(MAX_IDLERS));
        for id in offer_ids(idle.into_iter()) {
            if let Some(offer) = self.remove_offer(&id) {
                self.metrics_mut().idle_offers_rescinded += 1;
                self.tell(
                    turn,
                    offer.framework(),
                    events::rescind(&id),
                    DriverDetail::None,
                );
                turn.allocator(RecoverResources {
                    framework_id: offer.framework().clone(),
                    agent_id: offer.agent().clone(),
                    resources: offer.resources().clone(),
                    refuse: Some(refuse),
                });
            }
        }
        self.sweeps.of_offers = false;
        self.watch_idle_offers(turn);
    }
}
