//! Launches the commands of a pool on its offers, one at a time for the batch that is first in the queue.

use std::collections::BTreeSet;
use std::time::Duration;

use actors::scheduler_driver::Room;
use messages::v1::{Offer, TaskInfo};
use model::Quantities;
use model::claims::Claims;

use super::admission::check_disk;
use super::agents::Agents;
use super::batch::Batch;
use super::room::Hold;
use super::{Call, Effect, Host, PoolKey, Rest};
use crate::{Needs, Run};

/// Maximum number and size of the tasks that one round of offers launches. The next round follows at once.
const MAX_LAUNCHES: usize = 2_000;
const MAX_LAUNCH_BYTES: usize = 16 << 20;

/// A round of offers, and the tasks that were placed on them.
struct Round<'a> {
    offers: &'a [Offer],
    agents: &'a Agents,
    rooms: Vec<Room>,
    tasks: Vec<Vec<TaskInfo>>,
    count: usize,
    bytes: usize,
    hold: Option<Hold>,
    /// The resources of the pool's tasks, if the hold limits them.
    used: Quantities,
}

/// The result of a batch's turn.
#[derive(PartialEq)]
enum Turn {
    Launched,
    /// No offer has room for its needs.
    NoRoom,
    /// It wants none of the offers that may have room.
    Passed,
}

impl Host {
    pub(super) fn use_offers(
        &mut self,
        key: &PoolKey,
        offers: Vec<Offer>,
        effects: &mut Vec<Effect>,
    ) {
        let mut call = |call| effects.push(Effect::Call(key.clone(), call));
        let Some(pool) = self.pools.get_mut(key).filter(|it| it.is_subscribed()) else {
            return;
        };
        let is_over_limit = check_disk(self.teams.as_deref(), key).is_err();
        if pool.queue.is_empty() || self.surveys.is_active() || is_over_limit {
            pool.is_suppressed = true;
            call(Call::Suppress);
            return call(Call::Decline(offers.into_iter().map(|it| it.id).collect()));
        }
        pool.drop_served_hold(&self.batches, self.now);
        let is_limited = pool.hold.as_ref().is_some_and(Hold::limits_use);
        let mut round = Round {
            offers: &offers,
            agents: &self.agents,
            rooms: offers
                .iter()
                .map(|offer| {
                    Room::of(offer, &key.role)
                        .without_labelled_reservations()
                        .with_turn(pool.report.turn)
                })
                .collect(),
            tasks: vec![Vec::new(); offers.len()],
            count: 0,
            bytes: 0,
            hold: pool.hold.clone(),
            used: if is_limited {
                pool.used(&self.batches)
            } else {
                Quantities::new()
            },
        };
        let needs = |id| self.batches.get(&id).map(|it| &it.header.needs);
        let mut turns = (pool.queue).turns(|id| needs(id).is_some_and(|it| round.may_fit(it)));
        let mut launched = BTreeSet::new();
        while !round.is_full()
            && let Some((rank, line)) = turns.take(&pool.queue)
            && let Some(batch) = self.batches.get_mut(&rank.id)
        {
            match round.serve(batch, &self.config.name, self.now) {
                Turn::Launched => {
                    pool.sync_batch(batch, self.now);
                    launched.insert(rank.id);
                }
                Turn::Passed => {}
                Turn::NoRoom => continue,
            }
            turns.resume(&pool.queue, line, rank);
        }
        if round.is_full() {
            pool.revive_by(self.now);
        }
        // A claim for a command that runs already would preempt for nothing.
        if round.count > 0 && pool.claims != Claims::default() {
            (pool
                .renew_claims(&key.role, &self.batches, true)
                .into_iter())
            .for_each(&mut call);
        }
        let (used, unused): (Vec<_>, Vec<_>) = (offers.iter().zip(round.rooms).zip(round.tasks))
            .partition(|(_, tasks)| !tasks.is_empty());
        for ((offer, room), tasks) in used {
            let rest = if room.is_turn_over() {
                Rest::Shared
            } else {
                Rest::Refused
            };
            self.agents.note_launch(offer, self.now);
            call(Call::Launch(offer.id.clone(), tasks, rest));
            // After a crash between the write and the launch, the master says that the task doesn't exist. In the
            // opposite order, it could run twice.
            self.unstored.store_by(self.now);
        }
        if !unused.is_empty() {
            call(Call::Decline(
                unused
                    .into_iter()
                    .map(|((offer, _), _)| offer.id.clone())
                    .collect(),
            ));
        }
        self.touched.extend(launched);
    }
}

impl Round<'_> {
    const fn is_full(&self) -> bool {
        self.count >= MAX_LAUNCHES || self.bytes >= MAX_LAUNCH_BYTES
    }

    /// Returns whether an offer has enough memory and CPUs. That cheaply rules most classes out in a full cluster.
    fn may_fit(&self, needs: &Needs) -> bool {
        let has = |room: &Room, name| room.left().scalar(name) >= needs.resources().scalar(name);
        self.rooms
            .iter()
            .any(|it| has(it, "cpus") && has(it, "mem"))
    }

    /// Places one command of a batch.
    fn serve(&mut self, batch: &mut Batch, scheduler: &str, now: Duration) -> Turn {
        let (needs, mut placed) = (batch.header.needs.clone(), None);
        let hold = self.hold.as_ref().filter(|it| it.binds(batch, now));
        let (offers, rooms, used) = (self.offers, &mut self.rooms, &self.used);
        let is_personal = batch.header.is_confined && batch.commands.settings().user.is_some();
        let is_too_old =
            |offer: &Offer| is_personal && self.agents.lacks_extensions(&offer.agent_id.value);
        let is_open = |offer: &Offer| hold.is_none_or(|it| it.allows(offer, &needs, used));
        let take = |run: &Run, index: usize| {
            let room = rooms.get_mut(index).filter(|room| {
                !room.is_turn_over()
                    && offers
                        .get(index)
                        .is_some_and(|offer| is_open(offer) && !is_too_old(offer))
            });
            placed = room.and_then(|it| Some((run.clone(), index, it.take(needs.resources())?)));
            placed.is_some()
        };
        batch
            .commands
            .place_some(&batch.tasks, offers, 1, now, take);
        let Some((run, index, resources)) = placed else {
            // A later batch with the same needs may be short enough to borrow held room.
            let lends = hold.is_some_and(Hold::lends_room);
            let mut open = (offers.iter().zip(&self.rooms)).filter(|it| lends || is_open(it.0));
            let has_room = open.any(|(_, room)| {
                !room.is_turn_over() && room.clone().take(needs.resources()).is_some()
            });
            return if has_room { Turn::Passed } else { Turn::NoRoom };
        };
        self.count += 1;
        self.used += &needs.resources().quantities();
        if let Some((offer, tasks)) = offers.get(index).zip(self.tasks.get_mut(index)) {
            let task = batch.launch(run, offer, resources, scheduler, now);
            let texts = task
                .command
                .iter()
                .flat_map(|it| it.value.iter().chain(&it.arguments));
            self.bytes += batch.settings_bytes + texts.map(String::len).sum::<usize>();
            tasks.push(task);
        }
        Turn::Launched
    }
}
