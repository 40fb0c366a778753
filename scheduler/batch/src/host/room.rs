//! Finds room for large commands among small ones.
//!
//! A claim collects a pool's fair share from other frameworks. Within the pool, small commands would take each part
//! that becomes free. So the pool holds one agent, and a part of its quota, for the oldest batch that can't start.
//! Commands that end before it could start anyway may borrow that room.

use std::collections::BTreeMap;
use std::time::Duration;

use messages::v1::Offer;
use model::claims::{AgentSet, Claim, Claims, may_backfill};
use model::{Quantities, Role};

use super::Call;
use super::agents::Agents;
use super::batch::Batch;
use super::pool::Pool;
use crate::Needs;
use crate::api::BatchId;

/// Maximum number of a pool's claims, and of the commands for which each collects room at one time.
const MAX_CLAIMS: usize = 10;
const MAX_CLAIMED: usize = 100;

/// Time for which a batch has run nothing before room is held for it.
const HOLD_DELAY: Duration = Duration::from_secs(5);

type Batches = BTreeMap<BatchId, Batch>;

/// The room that batches with other needs leave to one batch.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Hold {
    batch: BatchId,
    /// The text of its needs.
    class: String,
    agent: String,
    /// The time by which the pool's tasks on that agent have made room, if their time limits tell.
    starts_by: Option<Duration>,
    /// The most that the pool's tasks may use, for each resource that its quota limits.
    budget: BTreeMap<String, f64>,
}

impl Hold {
    pub(super) fn limits_use(&self) -> bool {
        !self.budget.is_empty()
    }

    pub(super) const fn lends_room(&self) -> bool {
        self.starts_by.is_some()
    }

    /// Returns whether a batch must leave the room: it has other needs, and its commands may not end in time.
    pub(super) fn binds(&self, batch: &Batch, now: Duration) -> bool {
        let ends_in_time = (batch.commands.max_task_time().zip(self.starts_by))
            .is_some_and(|(limit, start)| may_backfill(limit, start.saturating_sub(now)));
        self.class != batch.header.needs.text() && !ends_in_time
    }

    /// Returns whether a command with other needs may start on an offer, while the pool's tasks have `used`.
    pub(super) fn allows(&self, offer: &Offer, needs: &Needs, used: &Quantities) -> bool {
        let fits = |(name, most): (&String, &f64)| {
            let wanted = needs.resources().scalar(name);
            wanted.is_zero() || (used.get(name) + wanted).to_f64() <= *most
        };
        offer.agent_id.value != self.agent && self.budget.iter().all(fits)
    }
}

impl Pool {
    /// Returns the resources of its tasks.
    pub(super) fn used(&self, batches: &Batches) -> Quantities {
        let mut used = Quantities::new();
        for part in self.used_by_agent(batches).values() {
            used += part;
        }
        used
    }

    fn used_by_agent<'a>(&self, batches: &'a Batches) -> BTreeMap<&'a str, Quantities> {
        let mut used = BTreeMap::<_, Quantities>::new();
        for batch in self.running.iter().filter_map(|it| batches.get(it)) {
            let needs = batch.header.needs.resources().quantities();
            for (_, task) in batch.tasks.iter() {
                *used.entry(task.agent.as_str()).or_default() += &needs;
            }
        }
        used
    }

    /// Iterates over the next batch of each of the first classes.
    fn heads<'a>(&self, batches: &'a Batches) -> impl Iterator<Item = &'a Batch> + use<'a> {
        let heads = self.queue.heads().into_iter().take(MAX_CLAIMS);
        heads.filter_map(|it| batches.get(&it))
    }

    /// Ends the hold once its batch has started, or no longer wants to.
    pub(super) fn drop_served_hold(&mut self, batches: &Batches, now: Duration) {
        let waits = |id: BatchId| {
            batches
                .get(&id)
                .is_some_and(|it| it.tasks.is_empty() && it.queued.is_some())
        };
        if self.hold.take_if(|it| !waits(it.batch)).is_some() {
            self.revive_by(now);
        }
    }

    /// Chooses the hold by a new list of agents.
    pub(super) fn choose_hold(
        &mut self,
        role: &Role,
        batches: &Batches,
        agents: &Agents,
        now: Duration,
    ) {
        let starves = |it: &&Batch| {
            it.tasks.is_empty()
                && it.commands.wait(&it.tasks).is_none()
                && it
                    .queued
                    .as_ref()
                    .is_some_and(|it| it.since + HOLD_DELAY <= now)
        };
        let heads = self.heads(batches).filter(starves);
        let mut starving = heads.filter(|_| self.queue.has_several_classes());
        let hold = starving.find_map(|it| self.hold_for(it, role, batches, agents));
        if std::mem::replace(&mut self.hold, hold) != self.hold {
            self.revive_by(now);
        }
    }

    /// Returns a hold that lets a batch start once the pool's own tasks have ended, if there is one.
    fn hold_for(
        &self,
        batch: &Batch,
        role: &Role,
        batches: &Batches,
        agents: &Agents,
    ) -> Option<Hold> {
        let needs = batch.header.needs.resources().quantities();
        let (own, used) = (self.used_by_agent(batches), self.used(batches));
        let mut budget = BTreeMap::new();
        for (name, left) in agents.quota_left(role) {
            let most = left + used.get(&name).to_f64() - needs.get(&name).to_f64();
            (most >= 0.0).then_some(())?;
            budget.insert(name, most);
        }
        let held = self.hold.as_ref().filter(|it| it.batch == batch.id);
        let candidates = agents.free(role).filter_map(|(agent, free)| {
            let mut reachable = free.clone();
            reachable += own.get(agent).unwrap_or(&Quantities::new());
            // A change of the agent would give up what was collected there.
            let preference = (held.is_some_and(|it| it.agent == agent), free.get("cpus"));
            reachable
                .contains(&needs)
                .then_some((preference, agent, free))
        });
        let (_, agent, free) = candidates.max_by_key(|it| (it.0, it.1))?;
        Some(Hold {
            batch: batch.id,
            class: batch.header.needs.text().to_owned(),
            agent: agent.to_owned(),
            starts_by: self.time_to_free(agent, needs.clone() - &free, batches),
            budget,
        })
    }

    /// Returns the time by which the pool's tasks with time limits have freed these amounts of an agent.
    fn time_to_free(
        &self,
        agent: &str,
        mut missing: Quantities,
        batches: &Batches,
    ) -> Option<Duration> {
        let mut ends = Vec::new();
        for batch in self.running.iter().filter_map(|it| batches.get(it)) {
            if let Some(length) = batch.commands.max_task_time() {
                let tasks = batch.tasks.iter().filter(|(_, it)| it.agent == agent);
                ends.extend(tasks.map(|(_, it)| (it.launched.saturating_add(length), batch)));
            }
        }
        ends.sort_by_key(|it| it.0);
        ends.into_iter().find_map(|(end, batch)| {
            missing -= &batch.header.needs.resources().quantities();
            missing.is_empty().then_some(end)
        })
    }

    /// Returns the longest time limit of the waiting batches, if each has one. Any of them may take an offer.
    fn max_seconds(&self, batches: &Batches) -> Option<u32> {
        let mut waiting = self.queue.batches().filter_map(|it| batches.get(&it));
        let longest = waiting.try_fold(Duration::ZERO, |longest, it| {
            Some(longest.max(it.commands.max_task_time()?))
        });
        longest?.as_secs().try_into().ok()
    }

    /// Claims room for the first classes of the queue. Returns the call if that changes the claims.
    pub(super) fn renew_claims(
        &mut self,
        role: &Role,
        batches: &Batches,
        may_launch: bool,
    ) -> Option<Call> {
        let (mut claims, max_seconds) = (Claims::default(), self.max_seconds(batches));
        for head in self
            .heads(batches)
            .filter(|it| may_launch && it.commands.may_claim())
        {
            let (needs, class) = (head.header.needs.resources(), head.header.needs.text());
            let wanted: usize = (self.queue.batches_of(class).take(MAX_CLAIMED))
                .filter_map(|it| batches.get(&it))
                .map(Batch::wanted)
                .sum();
            let mut claim = Claim::new(role.clone(), needs.quantities());
            claim.count = u32::try_from(wanted.min(MAX_CLAIMED)).unwrap_or(1);
            claim.agents = AgentSet::Except(head.commands.unusable_agents());
            claim.max_seconds = max_seconds;
            claims = claims.with(class, claim);
        }
        self.report
            .claims
            .retain(|class, _| claims.claims.contains_key(class));
        let former = std::mem::replace(&mut self.claims, claims);
        (former != self.claims).then(|| Call::Claim(self.claims.clone()))
    }
}
