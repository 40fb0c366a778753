//! Outstanding offers.
//!
//! Offers come and go far more often than anything else, and each change copies the parts of the state that the last
//! snapshot shares. So agents and frameworks don't list their offers. Snapshots share one map of all offers, and the
//! master and the readers each have their own indexes.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use imbl::OrdMap;
use model::ids::{AgentId, FrameworkId, OfferId};
use model::{Resources, Role};

/// Resources of one agent that are offered to one framework for one role, until it responds or the
/// offer is rescinded.
#[derive(Debug, Clone)]
pub struct Offer {
    pub(crate) id: OfferId,
    pub(crate) framework: FrameworkId,
    pub(crate) agent: AgentId,
    pub(crate) role: Role,
    pub(crate) resources: Resources,
    /// Time of its creation, on the monotonic clock.
    pub(crate) made: Duration,
}

impl Offer {
    /// Returns the offer's ID.
    pub const fn id(&self) -> &OfferId {
        &self.id
    }

    /// Returns the framework that got the offer.
    pub const fn framework(&self) -> &FrameworkId {
        &self.framework
    }

    /// Returns the agent that the resources belong to.
    pub const fn agent(&self) -> &AgentId {
        &self.agent
    }

    /// Returns the role that the resources are allocated to.
    pub const fn role(&self) -> &Role {
        &self.role
    }

    /// Returns the offered resources, allocated to the role.
    pub const fn resources(&self) -> &Resources {
        &self.resources
    }
}

/// The part of the offers' state that views can read.
#[derive(Debug, Clone)]
pub struct OffersView {
    all: OrdMap<OfferId, Arc<Offer>>,
    indexes: Arc<ReadersIndexes>,
}

/// The indexes of one snapshot. Each is built by the first reader that needs it.
#[derive(Debug, Default)]
struct ReadersIndexes {
    by_agent: OnceLock<Index<AgentId>>,
    by_framework: OnceLock<Index<FrameworkId>>,
}

/// All outstanding offers, with the master's indexes.
#[derive(Debug, Default)]
pub(crate) struct Offers {
    all: OrdMap<OfferId, Arc<Offer>>,
    by_agent: Index<AgentId>,
    by_framework: Index<FrameworkId>,
}

/// Offers by their agent or their framework.
#[derive(Debug, Default)]
struct Index<K>(HashMap<K, BTreeMap<OfferId, Arc<Offer>>>);

// === impl OffersView ===

impl OffersView {
    /// Returns an offer.
    pub fn get(&self, id: &str) -> Option<&Arc<Offer>> {
        self.all.get(id)
    }

    /// Returns all offers by ID.
    pub const fn all(&self) -> &OrdMap<OfferId, Arc<Offer>> {
        &self.all
    }

    /// Returns the number of offers.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// Returns whether there are no offers.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the offers of an agent. The first call iterates over all offers.
    pub(crate) fn on_agent(&self, agent: &AgentId) -> impl Iterator<Item = &Offer> + use<'_> {
        let build = || Index::of(self.all.values(), Offer::agent);
        self.indexes.by_agent.get_or_init(build).get(agent)
    }

    /// Returns the offers to a framework. The first call iterates over all offers.
    pub(crate) fn to_framework(
        &self,
        framework: &FrameworkId,
    ) -> impl Iterator<Item = &Offer> + use<'_> {
        let build = || Index::of(self.all.values(), Offer::framework);
        self.indexes.by_framework.get_or_init(build).get(framework)
    }
}

// === impl Offers ===

impl Offers {
    pub(crate) fn view(&self) -> OffersView {
        OffersView {
            all: self.all.clone(),
            indexes: Arc::default(),
        }
    }

    pub(crate) fn get(&self, id: &str) -> Option<&Arc<Offer>> {
        self.all.get(id)
    }

    pub(crate) const fn all(&self) -> &OrdMap<OfferId, Arc<Offer>> {
        &self.all
    }

    /// Returns the offers of an agent.
    pub(crate) fn on_agent(&self, agent: &AgentId) -> impl Iterator<Item = &Offer> + use<'_> {
        self.by_agent.get(agent)
    }

    /// Returns the offers to a framework.
    pub(crate) fn to_framework(
        &self,
        framework: &FrameworkId,
    ) -> impl Iterator<Item = &Offer> + use<'_> {
        self.by_framework.get(framework)
    }

    pub(crate) fn insert(&mut self, offer: Arc<Offer>) {
        self.by_agent.insert(&offer.agent, &offer);
        self.by_framework.insert(&offer.framework, &offer);
        self.all.insert(offer.id.clone(), offer);
    }

    pub(crate) fn remove(&mut self, id: &OfferId) -> Option<Arc<Offer>> {
        let offer = self.all.remove(id)?;
        self.by_agent.remove(&offer.agent, id);
        self.by_framework.remove(&offer.framework, id);
        Some(offer)
    }
}

/// Copies the IDs of offers, so that the offers can be removed one by one.
pub(crate) fn offer_ids<'a>(offers: impl Iterator<Item = &'a Offer>) -> Vec<OfferId> {
    offers.map(|offer| offer.id.clone()).collect()
}

// === impl Index ===

impl<K: Clone + Eq + Hash> Index<K> {
    fn of<'a>(offers: impl Iterator<Item = &'a Arc<Offer>>, key: fn(&Offer) -> &K) -> Self {
        let mut index = Self(HashMap::new());
        offers.for_each(|offer| index.insert(key(offer), offer));
        index
    }

    /// Returns offers in the order of their IDs.
    fn get(&self, key: &K) -> impl Iterator<Item = &Offer> + use<'_, K> {
        let offers = self.0.get(key).into_iter();
        offers.flat_map(BTreeMap::values).map(AsRef::as_ref)
    }

    fn insert(&mut self, key: &K, offer: &Arc<Offer>) {
        let offers = self.0.entry(key.clone()).or_default();
        offers.insert(offer.id.clone(), Arc::clone(offer));
    }

    fn remove(&mut self, key: &K, id: &OfferId) {
        if let Some(offers) = self.0.get_mut(key) {
            offers.remove(id);
            if offers.is_empty() {
                self.0.remove(key);
            }
        }
    }
}
