//! The launches that plans have asked for, and that wait for offers. The master makes offers only while there are any.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{AgentId, Role};

use crate::plan::{Launch, Plan};
use crate::scheduler::{ClockStep, Effect};
use crate::state::{Revision, State};
use crate::{Name, Timestamp};

/// Time for which a launch waits for a better agent than the offered ones.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(6);

/// The same under quota. The master then offers the rest of it on one agent after the other.
const QUOTA_SPREAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Time after which such a launch waits anew, because the cluster has changed meanwhile.
const SPREAD_RETRY: Duration = Duration::from_secs(60);

/// Time after which offers are requested again for something that the last ones could not bring.
pub(crate) const REVIVE_DELAY: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct LaunchQueue {
    demands: BTreeMap<Name, Demand>,
    /// The agents on which a service's instances have ended, while their replacements wait. The master keeps that room
    /// from other frameworks, but offers it for any launch of this one.
    places: BTreeMap<Name, Vec<AgentId>>,
    /// The latest request to the master: whether to make offers, and which roles to leave out. `None` if it must be repeated.
    requested: Option<(bool, BTreeSet<Role>)>,
}

/// The waiting launches of one workload.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Demand {
    pub(crate) revision: Arc<Revision>,
    pub(crate) launches: Vec<Launch>,
    pub(crate) spread_wait: SpreadWait,
}

/// The wait of launches for an agent that spreads the instances better than the offered ones.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct SpreadWait {
    since: Option<Timestamp>,
    /// Whether an agent's offer was smaller than its free resources, as under quota.
    is_quota_limited: bool,
}

impl LaunchQueue {
    /// Replaces a workload's launches by those of its new plan. A further launch revives offers.
    pub(crate) fn set(&mut self, name: &Name, plan: &Plan) {
        let before = self.demands.remove(name);
        self.edit_places(name, |places| {
            places.drain(..places.len().saturating_sub(count_new(&plan.launch)));
        });
        let is_due = !plan.launch.is_empty() && !plan.is_delayed;
        let Some(revision) = plan.revision.as_ref().filter(|_| is_due) else {
            return;
        };
        let before = before.filter(|it| it.revision.version == revision.version);
        if !before.as_ref().is_some_and(|it| it.includes(&plan.launch)) {
            self.revive();
        }
        let demand = Demand {
            revision: Arc::clone(revision),
            launches: plan.launch.clone(),
            spread_wait: before.map(|it| it.spread_wait).unwrap_or_default(),
        };
        self.demands.insert(name.clone(), demand);
    }

    /// Keeps the room of an ended task for its service. An instance with volumes has a reservation instead.
    pub(crate) fn keep_place(&mut self, state: &State, name: Name, agent: AgentId) {
        let spec = state
            .workload(&name)
            .map(|workload| &workload.serving().spec);
        if spec.is_some_and(|spec| spec.service().is_some() && !spec.task.has_persistent_volumes())
        {
            self.places.entry(name).or_default().push(agent);
        }
    }

    pub(crate) fn places(&self) -> &BTreeMap<Name, Vec<AgentId>> {
        &self.places
    }

    /// Gives up some of a service's places. Revives offers if other workloads wait, since those may have declined the room.
    pub(crate) fn edit_places(&mut self, name: &Name, change: impl FnOnce(&mut Vec<AgentId>)) {
        let Some(places) = self.places.get_mut(name) else {
            return;
        };
        let before = places.len();
        change(places);
        if places.len() < before && self.demands.keys().any(|other| other != name) {
            self.requested = None;
        }
        if places.is_empty() {
            self.places.remove(name);
        }
    }

    pub(crate) fn contains(&self, name: &Name) -> bool {
        self.demands.contains_key(name)
    }

    pub(crate) fn get_mut(&mut self, name: &Name) -> Option<&mut Demand> {
        self.demands.get_mut(name)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Name, &Demand)> {
        self.demands.iter()
    }

    /// Returns the workloads that wait for offers, in the order in which they get them. Instances on
    /// their volumes and proxies come first, since they can run nowhere else.
    pub(crate) fn by_urgency(&self, state: &State) -> Vec<Name> {
        let mut demands: Vec<_> = self.demands.iter().collect();
        demands.sort_by_cached_key(|(name, demand)| {
            let job = demand.revision.spec.job();
            let workload = state.workloads.get(*name);
            let is_bound = matches!(demand.launches.first(), Some(Launch::Again(_)))
                || workload.is_some_and(|it| it.is_proxy());
            let since = workload.and_then(|it| Some(it.waiting.as_ref()?.since));
            (!is_bound, !job.is_some_and(|job| job.high_priority), since)
        });
        demands.into_iter().map(|(name, _)| name.clone()).collect()
    }

    /// Repeats the request for offers at the end of the batch, so that the master also makes those that were declined.
    pub(crate) fn revive(&mut self) {
        self.requested = None;
    }

    /// Returns the call that tells the master of the need for offers, unless it knows.
    pub(crate) fn request_offers(
        &mut self,
        needs_all: bool,
        idle_roles: BTreeSet<Role>,
    ) -> Option<Effect> {
        let is_needed = needs_all || !self.demands.is_empty();
        match self.requested.replace((is_needed, idle_roles)) {
            before if before == self.requested => None,
            _ if is_needed => Some(Effect::Revive),
            _ => Some(Effect::Suppress),
        }
    }

    pub(crate) fn shift(&mut self, step: ClockStep) {
        for wait in self.demands.values_mut().map(|it| &mut it.spread_wait) {
            wait.since = wait.since.map(|it| step.apply(it));
        }
    }
}

impl Demand {
    /// Returns whether all of `launches` are waiting already.
    fn includes(&self, launches: &[Launch]) -> bool {
        let known: BTreeSet<_> = self.launches.iter().collect();
        count_new(launches) <= count_new(&self.launches)
            && launches.iter().all(|it| known.contains(it))
    }
}

impl SpreadWait {
    pub(crate) fn has_begun(self) -> bool {
        self.since.is_some()
    }

    /// Returns whether the wait has begun, and has not timed out.
    pub(crate) fn is_running(self, now: Timestamp) -> bool {
        (self.since).is_some_and(|since| now.since(since) < self.timeout())
    }

    /// Returns whether the launches may still wait. A wait that has timed out long ago begins anew.
    pub(crate) fn has_time_left(&mut self, now: Timestamp) -> bool {
        self.since.take_if(|it| now.since(*it) >= SPREAD_RETRY);
        self.since.is_none_or(|it| now.since(it) < self.timeout())
    }

    /// Begins or continues the wait. Returns the times at which offers should be tried again.
    pub(crate) fn begin(&mut self, is_quota_limited: bool, now: Timestamp) -> [Timestamp; 3] {
        self.is_quota_limited |= is_quota_limited;
        let since = *self.since.get_or_insert(now);
        [REVIVE_DELAY, SPREAD_TIMEOUT, self.timeout()].map(|delay| since + delay)
    }

    pub(crate) fn end(&mut self) {
        self.since = None;
    }

    fn timeout(self) -> Duration {
        if self.is_quota_limited {
            QUOTA_SPREAD_TIMEOUT
        } else {
            SPREAD_TIMEOUT
        }
    }
}

fn count_new(launches: &[Launch]) -> usize {
    let new = launches.iter().filter(|launch| **launch == Launch::New);
    new.count()
}
