//! The actor that tells a scheduler about the results of its detached batches, and keeps their index on disk. In a
//! secured cluster, only a server's certificate may ask.

mod files;
mod index;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use agent_core::results::{ResultEvent, Retention};
use extensions::results::{ACTOR, BatchId, Found, Holdings, Review, Survey};
use runtime::metrics::{Counter, Gauge};
use runtime::{
    Actor, Context, Declaration, Node, Pid, Placement, SpawnError, World, local_message,
};
use tokio::task::spawn_blocking;

pub(crate) use files::RealResultFiles;
pub use files::{MemoryResultFiles, ResultFiles};
pub(crate) use index::Index;

/// Maximum number of requests of one kind that wait for the disk. Schedulers repeat further ones.
const MAX_WAITING_REQUESTS: usize = 64;

/// Time between two searches for batches whose scheduler has been silent for too long.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);

/// Delay before a failed write is repeated.
const WRITE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The core's events since the last such message.
pub(crate) struct Record(pub(crate) Vec<ResultEvent>);

/// The batches whose retention has changed, for the core.
pub(crate) struct Reviewed(pub(crate) BTreeMap<BatchId, Retention>);

local_message!(Record = "results.Record", Reviewed = "results.Reviewed");

struct Results {
    /// `None` while it works on the disk. Messages that arrive meanwhile form the next round.
    index: Option<Index>,
    round: Option<Round>,
    is_retry_set: bool,
    agent: Pid,
    batches_shown: Gauge,
    sandboxes_shown: Gauge,
    lost_shown: Counter,
}

/// The work that waits for the index. A scheduler's request replaces its previous one.
#[derive(Default)]
struct Round {
    events: Vec<ResultEvent>,
    reviews: BTreeMap<String, (Pid, Review)>,
    surveys: BTreeMap<String, (Pid, Survey)>,
    expires: bool,
}

/// The answers of a round.
struct Answers {
    holdings: Vec<(Pid, Holdings)>,
    found: Vec<(Pid, Found)>,
}

/// Starts the actor. It sends [`Reviewed`] to `agent`.
pub(crate) fn start(index: Index, agent: Pid, node: &Node) -> Result<(), SpawnError> {
    let metrics = node.metrics();
    let actor = Results {
        index: Some(index),
        round: Some(Round::default()),
        is_retry_set: false,
        agent,
        batches_shown: metrics.gauge("slave/result_batches"),
        sandboxes_shown: metrics.gauge("slave/result_sandboxes"),
        lost_shown: metrics.counter("slave/result_sandboxes_lost"),
    };
    node.spawn(ACTOR, actor, Placement::Here).map(drop)
}

// === impl Round ===

impl Round {
    /// Applies the events first, so that the answers include them. Blocks.
    fn run(self, index: &mut Index, now: Duration) -> Answers {
        for event in self.events {
            index.record(event, now);
        }
        let reviews = self.reviews.into_values();
        let holdings = reviews.map(|(from, it)| (from, index.review(&it)));
        let holdings = holdings.collect();
        if self.expires {
            index.expire(EXPIRY_INTERVAL);
        }
        index.write();
        // An incomplete answer would make tasks run twice. Without one, the scheduler asks again.
        let survey = |(from, survey): (Pid, Survey)| match index.survey(&survey) {
            Ok(found) => Some((from, found)),
            Err(error) => {
                tracing::error!("cannot read the index of results: {error}");
                None
            }
        };
        let found = self.surveys.into_values().filter_map(survey).collect();
        Answers { holdings, found }
    }
}

// === impl Results ===

impl Results {
    fn round(&mut self) -> &mut Round {
        self.round.get_or_insert_default()
    }

    fn review(&mut self, from: &Pid, review: Review, _: &mut Context<'_, Self>) {
        let waiting = &mut self.round().reviews;
        if waiting.len() < MAX_WAITING_REQUESTS {
            waiting.insert(review.scheduler.clone(), (from.clone(), review));
        }
    }

    fn survey(&mut self, from: &Pid, survey: Survey, _: &mut Context<'_, Self>) {
        let waiting = &mut self.round().surveys;
        if waiting.len() < MAX_WAITING_REQUESTS {
            waiting.insert(survey.scheduler.clone(), (from.clone(), survey));
        }
    }

    fn schedule_expiry(context: &mut Context<'_, Self>) {
        context.after_as("expire results", EXPIRY_INTERVAL, |actor, context| {
            actor.round().expires = true;
            Self::schedule_expiry(context);
        });
    }

    fn finish(&mut self, mut index: Index, answers: Answers, context: &mut Context<'_, Self>) {
        let changes = index.take_changes();
        if !changes.is_empty() {
            context.send_local(&self.agent, Reviewed(changes));
        }
        self.batches_shown.set(index.batch_count() as f64);
        self.sandboxes_shown.set(index.sandbox_count() as f64);
        self.lost_shown.add(index.take_losses());
        for (to, holdings) in answers.holdings {
            context.send(&to, holdings);
        }
        for (to, found) in answers.found {
            context.send(&to, found);
        }
        if index.has_unwritten() && !std::mem::replace(&mut self.is_retry_set, true) {
            context.after_as("write results again", WRITE_RETRY_DELAY, |actor, _| {
                actor.is_retry_set = false;
                actor.round();
            });
        }
        self.index = Some(index);
    }
}

impl Actor for Results {
    const KIND: &'static str = ACTOR;

    fn declare(declaration: &mut Declaration<Self>) {
        declaration
            .on(
                "A scheduler's list of the batches that are released or collected.",
                Self::review,
            )
            .on(
                "A scheduler's request for the tasks of its batches.",
                Self::survey,
            )
            .on_local(
                "Starts and ends of tasks, and sandboxes that are kept or lost.",
                |actor, _, Record(events), _| actor.round().events.extend(events),
            );
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        Self::schedule_expiry(context);
    }

    fn flush(&mut self, context: &mut Context<'_, Self>) {
        let Some(mut index) = self.index.take_if(|_| self.round.is_some()) else {
            return;
        };
        let (round, now) = (self.round.take().unwrap_or_default(), context.wall_time());
        // A simulation has no other threads.
        if !matches!(context.node().world(), World::Real) {
            let answers = round.run(&mut index, now);
            return self.finish(index, answers, context);
        }
        let working = spawn_blocking(move || (round.run(&mut index, now), index));
        context.run_as("update index", working, |actor, done, context| {
            // It fails only while the process exits.
            if let Ok((answers, index)) = done {
                actor.finish(index, answers, context);
            }
        });
    }
}
