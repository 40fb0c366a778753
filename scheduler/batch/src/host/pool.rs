//! A pool: the framework that runs all batches of a role, and their queue.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use extensions::hosted;
use model::claims::{ClaimReport, Claims};
use model::{AgentId, FrameworkId, TaskId};
use tracing::{info, warn};

use super::admission::check_disk;
use super::batch::Batch;
use super::queue::{Line, Queue, QueueEntry, Rank};
use super::room::Hold;
use super::{Call, Effect, FrameworkEvent, Host, PoolKey, Usage, records};
use crate::api::{BatchId, Wait};

/// Interval at which a busy pool renews its claims. A short batch never makes one.
const CLAIM_INTERVAL: Duration = Duration::from_secs(2);

/// Interval for repeating a kill, in case the master fails before it forwards one.
const KILL_INTERVAL: Duration = Duration::from_secs(10);

/// Time for which a pool waits for the resources of an ended task, which the master offers without being asked.
const REOFFER_TIMEOUT: Duration = Duration::from_millis(20);

/// Delay before a framework that was refused subscribes again.
const REFUSAL_DELAY: Duration = Duration::from_secs(10);

/// Time after which the framework of a pool without batches is removed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Connection {
    /// It subscribes at this time. Its batches wait for this reason.
    Closed(Duration, Wait),
    Subscribing,
    Subscribed,
}

#[derive(Debug)]
pub(super) struct Pool {
    pub(super) framework: Option<FrameworkId>,
    pub(super) connection: Connection,
    pub(super) usage: Usage,
    pub(super) queue: Queue,
    /// The batches that have tasks.
    pub(super) running: BTreeSet<BatchId>,
    /// The batches whose agents fail, and that need to know of the others.
    pub(super) stuck: BTreeSet<BatchId>,
    pub(super) is_suppressed: bool,
    /// The time at which it asks for the offers that it has declined.
    pub(super) revival: Option<Duration>,
    pub(super) claims: Claims,
    pub(super) report: ClaimReport,
    pub(super) hold: Option<Hold>,
    /// The tasks that are to end, and whether their first kill was sent.
    kills: BTreeMap<TaskId, (AgentId, bool)>,
    has_new_kills: bool,
    next_kills: Duration,
    next_claims: Duration,
    /// The time at which it has last lost a batch, or got a master.
    idle_since: Duration,
}

impl Pool {
    pub(super) fn new(framework: Option<FrameworkId>, now: Duration) -> Self {
        Self {
            framework,
            connection: Connection::Closed(now, Wait::NoMaster),
            usage: Usage::default(),
            queue: Queue::default(),
            running: BTreeSet::new(),
            stuck: BTreeSet::new(),
            is_suppressed: false,
            revival: None,
            claims: Claims::default(),
            report: ClaimReport::default(),
            hold: None,
            kills: BTreeMap::new(),
            has_new_kills: false,
            next_kills: now,
            next_claims: now + CLAIM_INTERVAL,
            idle_since: now,
        }
    }

    pub(super) fn is_subscribed(&self) -> bool {
        self.connection == Connection::Subscribed
    }

    pub(super) fn add(&mut self, batch: &Batch) {
        self.usage = self.usage.plus(batch.usage);
    }

    pub(super) fn remove(&mut self, batch: &Batch, now: Duration) {
        self.usage = self.usage.minus(batch.usage);
        self.queue.remove(batch.queued.as_ref());
        self.queue
            .charge(&batch.header.owner, batch.charged_millicpus, 0);
        self.running.remove(&batch.id);
        self.stuck.remove(&batch.id);
        batch
            .task_ids()
            .for_each(|(task, agent)| self.kill(task, agent));
        self.idle_since = now;
    }

    /// Brings its lists up to date with a batch that has changed.
    pub(super) fn sync_batch(&mut self, batch: &mut Batch, now: Duration) {
        let line = Line {
            class: batch.header.needs.text().to_owned(),
            owner: batch.header.owner.clone(),
        };
        let cpus = batch.header.needs.resources().scalar("cpus").to_f64();
        let millicpus = (1000.0 * cpus * batch.tasks.len() as f64) as u64;
        let charged = std::mem::replace(&mut batch.charged_millicpus, millicpus);
        self.queue.charge(&line.owner, charged, millicpus);
        let rank = Rank {
            running: batch.tasks.len(),
            created: batch.header.created,
            id: batch.id,
        };
        let is_new_line = !self.queue.has_line(&line);
        let former = batch.queued.take();
        self.queue.remove(former.as_ref());
        if batch.wanted() > 0 {
            // Offers that another batch has declined may suit this one.
            if batch.commands.take_need_of_offers() || is_new_line || former.is_none() {
                self.revive_by(now + REOFFER_TIMEOUT);
            }
            let since = former
                .filter(|it| it.rank == rank)
                .map_or(now, |it| it.since);
            self.queue
                .insert(batch.queued.insert(QueueEntry { line, rank, since }));
        }
        let is_stuck = batch.queued.is_some() && batch.commands.needs_agents(&batch.tasks);
        for (list, is_in) in [
            (&mut self.running, rank.running > 0),
            (&mut self.stuck, is_stuck),
        ] {
            if is_in {
                list.insert(batch.id)
            } else {
                list.remove(&batch.id)
            };
        }
        for (task, agent) in batch.to_kill.drain(..) {
            self.kill(task, agent);
        }
    }

    pub(super) fn revive_by(&mut self, time: Duration) {
        self.revival = Some(self.revival.map_or(time, |it| it.min(time)));
    }

    /// Kills a task until [`Self::forget_kill`].
    pub(super) fn kill(&mut self, task: TaskId, agent: AgentId) {
        self.kills.entry(task).or_insert((agent, false));
        self.has_new_kills = true;
    }

    pub(super) fn forget_kill(&mut self, task: &str) {
        if !self.kills.is_empty() {
            self.kills.remove(&TaskId::from(task));
        }
    }

    pub(super) fn next_tick(&self) -> Option<Duration> {
        match self.connection {
            Connection::Closed(until, _) => Some(until),
            Connection::Subscribing => None,
            Connection::Subscribed => {
                let has_claims = !self.queue.is_empty() || self.claims != Claims::default();
                let times = [
                    self.revival,
                    has_claims.then_some(self.next_claims),
                    (!self.kills.is_empty()).then_some(self.next_kills),
                    self.idle_deadline(),
                ];
                times.into_iter().flatten().min()
            }
        }
    }

    fn idle_deadline(&self) -> Option<Duration> {
        (self.usage.batches == 0 && self.kills.is_empty()).then_some(self.idle_since + IDLE_TIMEOUT)
    }

    /// Returns the kills that are new, or due again.
    fn due_kills(&mut self, now: Duration) -> Vec<Call> {
        let repeats = self.next_kills <= now;
        if !std::mem::take(&mut self.has_new_kills) && !repeats {
            return Vec::new();
        }
        if repeats {
            self.next_kills = now + KILL_INTERVAL;
        }
        let due = (self.kills.iter_mut()).filter_map(|(task, (agent, is_sent))| {
            (!std::mem::replace(is_sent, true) || repeats)
                .then(|| Call::Kill(task.clone(), agent.clone()))
        });
        due.collect()
    }

    /// Asks for offers if a batch may use them, and has none coming.
    fn due_revival(&mut self, may_launch: bool, now: Duration) -> Option<Call> {
        let is_due = self.revival.take_if(|it| *it <= now).is_some() || self.is_suppressed;
        if !is_due || !may_launch || self.queue.is_empty() {
            return None;
        }
        (self.is_suppressed, self.revival) = (false, None);
        Some(Call::Revive)
    }
}

impl Host {
    pub(super) fn connection_changed(
        &mut self,
        key: &PoolKey,
        event: FrameworkEvent,
        effects: &mut Vec<Effect>,
    ) {
        let (now, role) = (self.now, &key.role);
        let Some(pool) = self.pools.get_mut(key) else {
            return;
        };
        match event {
            FrameworkEvent::Subscribed(id)
                if key.is_confined && !hosted::is_confined(id.as_str()) =>
            {
                warn!(%role, "no batch starts, since {}", Wait::Unconfined);
                pool.connection = Connection::Closed(now + REFUSAL_DELAY, Wait::Unconfined);
                effects.push(Effect::Call(key.clone(), Call::Teardown));
            }
            FrameworkEvent::Subscribed(id) => {
                (pool.connection, pool.idle_since, pool.next_kills) =
                    (Connection::Subscribed, now, now);
                pool.revive_by(now);
                if pool.framework.as_ref() != Some(&id) {
                    self.unstored
                        .writes
                        .push(records::framework(key, Some(&id)));
                    self.unstored.store_by(now);
                    pool.framework = Some(id);
                }
                self.surveys.begin(now);
            }
            FrameworkEvent::Disconnected => pool.connection = Connection::Subscribing,
            FrameworkEvent::Refused(reason) => {
                warn!(%role, reason, "the master refuses the framework of batches");
                pool.connection = Connection::Closed(now + REFUSAL_DELAY, Wait::Refused(reason));
            }
            FrameworkEvent::Removed => {
                warn!(%role, "the master has removed the framework of batches; running its commands again");
                (pool.connection, pool.framework) = (Connection::Closed(now, Wait::NoMaster), None);
                pool.kills.clear();
                self.unstored.writes.push(records::framework(key, None));
                self.unstored.store_by(now);
                for id in pool.running.clone() {
                    self.edit(id).into_iter().for_each(|it| it.lose_tasks(now));
                }
            }
            FrameworkEvent::Claims(report) => pool.report = report,
            FrameworkEvent::Offers(_) | FrameworkEvent::Update(_) => {}
        }
    }

    /// Makes the calls of all frameworks that are due, and removes the idle ones.
    pub(super) fn tend_pools(&mut self, effects: &mut Vec<Effect>) {
        let (now, batches) = (self.now, &self.batches);
        let unstored = &mut self.unstored;
        self.pools.retain(|key, pool| {
            let mut call = |call| effects.push(Effect::Call(key.clone(), call));
            let is_unused = pool.usage.batches == 0 && pool.framework.is_none();
            match pool.connection {
                Connection::Closed(..) if is_unused => return false,
                Connection::Closed(until, _) if until <= now => {
                    let running = pool.running.iter().filter_map(|it| batches.get(it));
                    call(Call::Subscribe(
                        pool.framework.clone(),
                        running.flat_map(Batch::task_ids).collect(),
                    ));
                    (pool.connection, pool.claims) = (Connection::Subscribing, Claims::default());
                }
                Connection::Closed(..) | Connection::Subscribing => {}
                Connection::Subscribed if pool.idle_deadline().is_some_and(|it| it <= now) => {
                    info!(role = %key.role, "removing the framework of a role without batches");
                    unstored.writes.push(records::framework(key, None));
                    unstored.store_by(now);
                    call(Call::Teardown);
                    return false;
                }
                Connection::Subscribed => {
                    let is_within_limit = check_disk(self.teams.as_deref(), key).is_ok();
                    let may_launch = is_within_limit && !self.surveys.is_active();
                    let kills = pool.due_kills(now);
                    if !kills.is_empty() {
                        // The next leader must know why these tasks have ended.
                        unstored.store_by(now);
                    }
                    kills
                        .into_iter()
                        .chain(pool.due_revival(may_launch, now))
                        .for_each(&mut call);
                    if pool.next_claims <= now {
                        pool.next_claims = now + CLAIM_INTERVAL;
                        pool.renew_claims(&key.role, batches, is_within_limit)
                            .into_iter()
                            .for_each(call);
                    }
                }
            }
            true
        });
    }
}
