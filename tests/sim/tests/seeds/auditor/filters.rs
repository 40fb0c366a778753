//! Checks that declined resources are not offered to the same framework again before the filter
//! expires, unless it revives offers.

use std::collections::BTreeMap;
use std::time::Duration;

use master_core::Snapshot;
use messages::v1::Unavailability;
use model::Resources;
use model::ids::{AgentId, FrameworkId, OfferId};
use runtime::Time;

use super::{Findings, Invariant};
use crate::events::Event;

/// Tolerance for filters that expire early, because the allocator's clock has different steps.
const SLACK: Duration = Duration::from_millis(100);

/// The allocator's limit on the filters of a framework on an agent. Beyond it, it drops the one that ends first.
const MAX_FILTERS: usize = 64;

#[derive(Default)]
pub struct Filters {
    /// Framework IDs by number.
    ids: BTreeMap<usize, FrameworkId>,
    /// Declined offers and the duration of their filters, until the master processes the call.
    declined: BTreeMap<OfferId, Duration>,
    /// Outstanding offers with their framework and agent.
    open: BTreeMap<OfferId, (Relation, Resources)>,
    filters: Vec<Filter>,
    /// Offers that seem to violate a filter, but are not confirmed yet.
    suspected: Vec<Suspicion>,
}

/// An offer of resources that the framework has declined. It is only a violation if the master had
/// not rescinded the declined offer before. In that case, the framework is notified before it gets
/// the new offer.
struct Suspicion {
    framework: FrameworkId,
    declined: OfferId,
    offered: OfferId,
    text: String,
}

/// A framework and an agent, identified by the times of their last registration.
#[derive(Debug, Clone, PartialEq)]
struct Relation {
    master: String,
    framework: FrameworkId,
    subscribed: Time,
    agent: AgentId,
    registered: (Time, Option<Time>),
    /// A change of the schedule ends filters too.
    unavailability: Option<Unavailability>,
}

#[derive(Debug)]
struct Filter {
    declined: OfferId,
    relation: Relation,
    refused: Resources,
    until: Duration,
}

fn relation(snapshot: &Snapshot, framework: &FrameworkId, agent: &AgentId) -> Option<Relation> {
    let framework = snapshot.frameworks.get(framework)?;
    let agent = snapshot.agents.get(agent)?;
    if !framework.is_active() || !agent.is_active() {
        return None;
    }
    Some(Relation {
        master: snapshot.info.id.clone(),
        framework: framework.id().clone(),
        subscribed: framework.reregistered(),
        agent: agent.id().clone(),
        registered: (agent.registered(), agent.reregistered()),
        unavailability: agent.unavailability(),
    })
}

impl Invariant for Filters {
    const NAME: &'static str = "filters";

    fn event(&mut self, _: Duration, event: &Event, found: &mut Findings) {
        match event {
            // Events arrive in order: if the declined offer had been rescinded, the framework would
            // know it by now.
            Event::Offered(_, offer) => {
                self.suspected.retain(|it| {
                    let is_sure = it.offered == offer.id;
                    if is_sure {
                        found.say(it.text.clone());
                    }
                    !is_sure
                });
            }
            Event::Subscribed(number, id) => {
                self.ids.insert(*number, id.clone());
                self.suspected.retain(|it| it.framework != *id);
            }
            Event::Rescinded(_, offer) => {
                self.declined.remove(offer);
                self.suspected.retain(|it| it.declined != *offer);
                self.filters.retain(|it| it.declined != *offer);
            }
            Event::Declined(_, offer, seconds) => {
                let time = Duration::from_secs_f64(*seconds);
                self.declined.insert(offer.id.clone(), time);
            }
            // What the tasks leave is not known here, but its filter counts against the limit.
            Event::Accepted(_, offer, _, seconds) => {
                if let Some((_, resources)) = self.open.get_mut(offer) {
                    *resources = Resources::default();
                    let time = Duration::from_secs_f64(*seconds);
                    self.declined.insert(offer.clone(), time);
                }
            }
            // The call is on its way, so filters that are created before it arrives don't count.
            Event::Revived(number) => {
                if let Some(id) = self.ids.get(number) {
                    self.filters
                        .retain(|filter| filter.relation.framework != *id);
                    self.declined.retain(|offer, _| {
                        let open = self.open.get(offer);
                        open.is_some_and(|(relation, _)| relation.framework != *id)
                    });
                }
            }
            _ => {}
        }
    }

    fn snapshot(&mut self, at: Duration, snapshot: &Snapshot, _: &mut Findings) {
        // A filter need not hold after the framework or the agent has registered again. But the allocator may
        // keep it, so it counts against the limit.
        self.filters.retain(|filter| filter.until > at);
        for filter in self.filters.iter_mut().filter(|it| !it.refused.is_empty()) {
            let now = relation(snapshot, &filter.relation.framework, &filter.relation.agent);
            if now.as_ref() != Some(&filter.relation) {
                filter.refused = Resources::default();
            }
        }
        let gone: Vec<_> = self
            .open
            .keys()
            .filter(|id| snapshot.offers.get(id.as_str()).is_none())
            .cloned()
            .collect();
        let mut made = Vec::new();
        for id in gone {
            let Some((then, refused)) = self.open.remove(&id) else {
                continue;
            };
            let Some(time) = self.declined.remove(&id) else {
                continue;
            };
            let now = relation(snapshot, &then.framework, &then.agent);
            if now.as_ref() == Some(&then) {
                made.push(Filter {
                    declined: id,
                    relation: then,
                    refused,
                    until: at + time,
                });
            }
        }
        for (id, offer) in snapshot.offers.all() {
            if self.open.contains_key(id) {
                continue;
            }
            let Some(relation) = relation(snapshot, offer.framework(), offer.agent()) else {
                continue;
            };
            let broken = self.filters.iter().find(|filter| {
                filter.relation == relation
                    && filter.until > at + SLACK
                    && filter.refused.contains(offer.resources())
            });
            let related = self.filters.iter().map(|it| &it.relation).filter(|it| {
                (&it.master, &it.framework, &it.agent)
                    == (&relation.master, &relation.framework, &relation.agent)
            });
            if let Some(filter) = broken
                && related.count() < MAX_FILTERS
            {
                self.suspected.push(Suspicion {
                    framework: offer.framework().clone(),
                    declined: filter.declined.clone(),
                    offered: id.clone(),
                    text: format!(
                        "offer {id} of {} holds {}; {} of {} was declined until {:.3}",
                        offer.agent(),
                        offer.resources(),
                        filter.declined,
                        filter.refused,
                        filter.until.as_secs_f64()
                    ),
                });
            }
            self.open
                .insert(id.clone(), (relation, offer.resources().clone()));
        }
        self.filters.extend(made);
    }
}
