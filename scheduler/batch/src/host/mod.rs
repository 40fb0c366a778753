//! The decision core of all detached batches. Its actor stores [`Host::take_writes`], and then carries the effects out.
//!
//! The batches of a role form a *pool*, which is one framework. A batch that doesn't fit waits in its pool's queue, and
//! holds nothing. Results stay in their sandboxes, which agents keep for as long as the batch exists.
//!
//! | file | job |
//! | --- | --- |
//! | `requests.rs`, `admission.rs`, `status.rs` | users' requests, the checks of a new batch, and the answers |
//! | `batch.rs`, `records.rs` | one batch, and its stored form |
//! | `pool.rs`, `queue.rs` | the framework of a role, and the order of its batches |
//! | `offers.rs`, `room.rs` | launches, and room for a batch whose commands are larger than the others' |
//! | `updates.rs`, `deferred.rs` | the ends of tasks, and tasks that the state doesn't know |
//! | `agents.rs` | the list of agents, and the results that they keep |
//! | `surveys.rs` | a new leader's survey of what has run |
//! | `retention.rs` | the time that counts for expiry, and the removed batches |

mod admission;
mod agents;
mod batch;
mod deferred;
mod interface;
mod offers;
mod pool;
mod queue;
mod records;
mod requests;
mod retention;
mod room;
mod status;
mod surveys;
#[cfg(test)]
mod tests;
mod updates;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use extensions::team_usage::UsageTable;
use messages::v1::TaskStatus;
use model::uploads::Upload;
use runtime_core::Env;
use scheduler_core::records::{Records, Write};
use scheduler_core::{Name, RecoveryState, Timestamp};
use tracing::info;

use self::agents::Agents;
use self::batch::Batch;
use self::deferred::DeferredEnds;
pub use self::interface::*;
use self::pool::Pool;
pub use self::records::unfinished_batches;
use self::retention::Retention;
use self::surveys::Surveys;
use crate::api::BatchId;

/// Maximum time for which the end of a task waits for the next launch, so that one write stores both.
const STORE_DELAY: Duration = Duration::from_millis(25);

/// All detached batches of a scheduler.
#[derive(Debug)]
pub struct Host {
    config: Config,
    /// The time since 1970 at which the monotonic clock was zero. So a step of the wall clock ends no timeout.
    origin: Duration,
    /// The time of the latest input, since 1970.
    now: Duration,
    /// The time of the latest submission.
    created: Timestamp,
    batches: BTreeMap<BatchId, Batch>,
    /// The batches by the last parts of their names, and then by their whole names.
    names: BTreeMap<String, BTreeMap<Name, BatchId>>,
    /// The batches whose records are damaged. Their results stay.
    unreadable: BTreeSet<BatchId>,
    retention: Retention,
    pools: BTreeMap<PoolKey, Pool>,
    agents: Agents,
    /// `None` while a new leader waits for the first table.
    teams: Option<Arc<UsageTable>>,
    surveys: Surveys,
    /// The batches that have changed since they were last settled.
    touched: BTreeSet<BatchId>,
    /// The times at which batches must be settled without a change.
    wakes: BTreeSet<(Duration, BatchId)>,
    deferred: DeferredEnds,
    unstored: Unstored,
    has_new_uploads: bool,
}

/// The changes that the store lacks.
#[derive(Debug, Default)]
struct Unstored {
    writes: Vec<Write>,
    /// The batches whose headers or ranges must be written again.
    batches: BTreeSet<BatchId>,
    /// The terminal updates that are acknowledged once these are stored.
    updates: Vec<(PoolKey, TaskStatus)>,
    /// The time by which they must be stored.
    due: Option<Duration>,
}

impl Unstored {
    fn store_by(&mut self, time: Duration) {
        self.due = Some(self.due.map_or(time, |it| it.min(time)));
    }
}

impl Host {
    /// Continues from stored records. `is_restored` says that they may be older than what has run.
    pub fn new(config: Config, records: &Records, is_restored: bool, env: &Env<'_>) -> Self {
        let now = Duration::from_nanos(env.time.nanoseconds());
        let stored = records::load(records, now);
        let mut host = Self {
            config,
            origin: now.saturating_sub(env.now),
            now,
            created: Timestamp::default(),
            batches: BTreeMap::new(),
            names: BTreeMap::new(),
            retention: Retention::new(&stored, now),
            unreadable: stored.unreadable,
            pools: (stored.frameworks.into_iter())
                .map(|(key, id)| (key, Pool::new(Some(id), now)))
                .collect(),
            agents: Agents::default(),
            teams: None,
            surveys: Surveys::new(&stored.batches),
            touched: BTreeSet::new(),
            wakes: BTreeSet::new(),
            deferred: DeferredEnds::default(),
            unstored: Unstored::default(),
            has_new_uploads: true,
        };
        if is_restored {
            host.recovery_changed(RecoveryState::Restoring);
        }
        for mut batch in stored.batches {
            batch.skip_lost_launches(now);
            host.insert(batch);
        }
        host
    }

    /// Handles an input.
    pub fn handle(&mut self, input: Input, env: &Env<'_>, effects: &mut Vec<Effect>) {
        self.now = self.origin + env.now;
        match input {
            Input::Request(number, request, rights) => {
                self.settle_batches();
                let answer = self.serve(request, &rights);
                // The client learns only of what is stored.
                self.unstored.store_by(self.now);
                effects.push(Effect::Answer(number, answer));
            }
            Input::Framework(key, FrameworkEvent::Offers(offers)) => {
                self.settle_batches();
                self.use_offers(&key, offers, effects);
            }
            Input::Framework(key, FrameworkEvent::Update(status)) => {
                self.update(&key, *status, effects)
            }
            Input::Framework(key, event) => self.connection_changed(&key, event, effects),
            Input::Agents(list) => self.agents_listed(list),
            Input::Holdings(agent, holdings) => self.holdings_reported(agent, holdings, effects),
            Input::Found(agent, found) => self.tasks_found(agent, found, effects),
            Input::Recovery(state) => self.recovery_changed(state),
            Input::Teams(teams) => self.teams = Some(teams),
            Input::Tick => self.tick(effects),
        }
    }

    /// Returns the time until an [`Input::Tick`] is needed without any other input.
    pub fn next_tick(&self) -> Option<Duration> {
        let times = [
            self.wakes.first().map(|it| it.0),
            self.deferred.next().filter(|_| !self.surveys.is_active()),
            self.unstored.due,
            self.next_visit(),
            self.retention.next_tick(),
            (!self.touched.is_empty()).then_some(self.now),
        ];
        let pools = self.pools.values().map(Pool::next_tick);
        let next = times.into_iter().chain(pools).flatten().min();
        next.map(|it| it.saturating_sub(self.now))
    }

    /// Takes the writes that are due, and adds the acknowledgements that wait for them.
    pub fn take_writes(&mut self, effects: &mut Vec<Effect>) -> Vec<Write> {
        if self.unstored.due.is_none_or(|it| self.now < it) {
            return Vec::new();
        }
        let Unstored {
            mut writes,
            batches,
            updates,
            ..
        } = std::mem::take(&mut self.unstored);
        for id in batches {
            if let Some(batch) = self.batches.get_mut(&id) {
                records::add_changes(batch, &mut writes);
            }
        }
        let acknowledge = |(key, status)| Effect::Call(key, Call::Acknowledge(Box::new(status)));
        effects.extend(updates.into_iter().map(acknowledge));
        writes
    }

    /// Returns the uploads of all batches, if they have changed since the last call.
    pub fn take_uploads(&mut self) -> Option<BTreeSet<Upload>> {
        let uploads = self
            .batches
            .values()
            .filter_map(|it| it.commands.settings().upload.clone());
        std::mem::take(&mut self.has_new_uploads).then(|| uploads.collect())
    }

    /// Returns what all pools use of their limits, and the most that one uses.
    pub fn usage(&self) -> (Usage, Usage) {
        let all = || self.pools.values().map(|it| it.usage);
        (
            all().fold(Usage::default(), Usage::plus),
            all().fold(Usage::default(), Usage::max),
        )
    }

    fn tick(&mut self, effects: &mut Vec<Effect>) {
        self.visit_agents(effects);
        self.apply_deferred();
        while let Some(&(time, id)) = self.wakes.first()
            && time <= self.now
        {
            self.wakes.pop_first();
            self.touched.insert(id);
        }
        self.settle_batches();
        self.tend_pools(effects);
        let (count, has_batches) = (self.unstored.writes.len(), !self.batches.is_empty());
        (self.retention).tick(has_batches, self.now, &mut self.unstored.writes);
        if self.unstored.writes.len() > count {
            self.unstored.store_by(self.now);
        }
    }

    /// Changes a batch, which is then settled and stored.
    fn edit(&mut self, id: BatchId) -> Option<&mut Batch> {
        let batch = self.batches.get_mut(&id)?;
        self.touched.insert(id);
        Some(batch)
    }

    fn settle_batches(&mut self) {
        while let Some(id) = self.touched.pop_first() {
            self.settle(id);
        }
    }

    /// Draws the consequences of a batch's changes, and of the time.
    fn settle(&mut self, id: BatchId) {
        let now = self.now;
        let Some(batch) = self.batches.get_mut(&id) else {
            return;
        };
        batch.advance(now);
        batch.update_expiry(&self.retention, now);
        if batch.expiry.is_some_and(|expiry| expiry <= now) {
            info!(name = %batch.header.name, "a batch has expired");
            return self.remove(id);
        }
        if let Some(pool) = self.pools.get_mut(&batch.pool) {
            pool.sync_batch(batch, now);
        }
        if let Some(time) = batch.wake {
            self.wakes.remove(&(time, id));
        }
        batch.wake = batch.next_wake();
        self.wakes.extend(batch.wake.map(|time| (time, id)));
        if batch.has_unstored_changes() {
            self.unstored.batches.insert(id);
            self.unstored.store_by(now + STORE_DELAY);
        }
    }

    fn insert(&mut self, batch: Batch) {
        let name = &batch.header.name;
        let namesakes = self
            .names
            .entry(last_part(name.as_str()).to_owned())
            .or_default();
        namesakes.insert(name.clone(), batch.id);
        let pool = self.pools.entry(batch.pool.clone());
        pool.or_insert_with(|| Pool::new(None, self.now))
            .add(&batch);
        self.has_new_uploads |= batch.commands.settings().upload.is_some();
        self.touched.insert(batch.id);
        self.batches.insert(batch.id, batch);
    }

    /// Forgets a batch, and kills its tasks.
    fn remove(&mut self, id: BatchId) {
        let Some(batch) = self.batches.remove(&id) else {
            return;
        };
        let last_part = last_part(batch.header.name.as_str());
        if let Some(namesakes) = self.names.get_mut(last_part) {
            namesakes.remove(&batch.header.name);
            if namesakes.is_empty() {
                self.names.remove(last_part);
            }
        }
        if let Some(pool) = self.pools.get_mut(&batch.pool) {
            pool.remove(&batch, self.now);
        }
        if let Some(time) = batch.wake {
            self.wakes.remove(&(time, id));
        }
        self.has_new_uploads |= batch.commands.settings().upload.is_some();
        records::add_removal(&batch, &mut self.unstored.writes);
        (self.retention).record_removal(id, self.now, &mut self.unstored.writes);
        self.unstored.store_by(self.now);
    }
}

fn last_part(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or_default()
}
