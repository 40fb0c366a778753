//! Checks that each offer is sent once, to a single framework, which is notified when it becomes
//! invalid.

use std::collections::BTreeMap;
use std::time::Duration;

use master_core::Snapshot;
use model::ids::OfferId;

use super::{Findings, Invariant};
use crate::events::Event;
use crate::faults;

#[derive(Default)]
pub struct Offers {
    /// Frameworks that received an offer.
    seen: BTreeMap<OfferId, usize>,
    /// Frameworks that can still use an offer, as far as they know.
    held: BTreeMap<OfferId, usize>,
}

impl Offers {
    fn clear(&mut self, framework: usize) {
        self.held.retain(|_, holder| *holder != framework);
    }

    /// Returns a difference between the offers known to the master and to the frameworks. Only
    /// meaningful when no messages are in transit.
    pub fn disagreement(&self, snapshot: &Snapshot) -> Option<String> {
        let mut held = self.held.iter();
        let void = held.find(|(id, _)| snapshot.offers.get(id.as_str()).is_none());
        if let Some((id, holder)) = void {
            return Some(format!("framework {holder} holds {id}, which is void"));
        }
        let mut made = snapshot.offers.all().values();
        let unheard = made.find(|offer| !self.held.contains_key(offer.id()));
        unheard.map(|offer| {
            format!(
                "{} has not heard of offer {}",
                offer.framework(),
                offer.id()
            )
        })
    }
}

impl Invariant for Offers {
    const NAME: &'static str = "offers";

    fn event(&mut self, _: Duration, event: &Event, found: &mut Findings) {
        match event {
            Event::Offered(framework, offer) => {
                self.held.insert(offer.id.clone(), *framework);
                if let Some(other) = self.seen.insert(offer.id.clone(), *framework) {
                    found.say(format!(
                        "offer {} went to framework {framework} and before to framework {other}",
                        offer.id
                    ));
                }
            }
            Event::Rescinded(_, offer) | Event::Accepted(_, offer, ..) => {
                self.held.remove(offer);
            }
            Event::Declined(_, offer, _) => {
                self.held.remove(&offer.id);
            }
            Event::Subscribed(framework, _)
            | Event::Disconnected(framework, _)
            | Event::Refused(framework, _) => self.clear(*framework),
            Event::Started(host) => {
                self.held
                    .retain(|_, holder| faults::framework(*holder) != *host);
            }
            _ => {}
        }
    }
}
