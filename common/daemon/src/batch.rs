//! The batch: feed the core, collect its effects, store its writes, publish a snapshot, carry the effects out.
//!
//! One batch is stored at a time. The inputs that arrive meanwhile form the next one, so the number of writes falls as
//! the load rises, and all effects are carried out in order.

use std::sync::Arc;

use arc_swap::ArcSwap;
use runtime::{Actor, Causes, Context, Env};

/// The latest snapshot of an actor's state. Threads that serve HTTP read it without waiting for the actor.
pub type SharedSnapshot<S> = Arc<ArcSwap<S>>;

/// The effects that a core has returned, and that its actor has not carried out yet.
#[derive(Debug)]
pub struct Batch<E, S> {
    effects: Vec<E>,
    /// The traces to which the effects belong.
    causes: Causes,
    /// The previous batch, while its writes are being stored.
    storing: Option<EndedBatch<E, S>>,
    published: SharedSnapshot<S>,
}

/// A batch that takes no more inputs.
#[derive(Debug)]
struct EndedBatch<E, S> {
    effects: Vec<E>,
    causes: Causes,
    snapshot: Arc<S>,
}

impl<E, S> Batch<E, S> {
    /// Creates an empty batch. The snapshot of each batch goes to `published`.
    pub fn new(published: SharedSnapshot<S>) -> Self {
        Self {
            effects: Vec::new(),
            causes: Causes::default(),
            storing: None,
            published,
        }
    }

    /// Calls a core with the actor's time and randomness, and returns the effects that it has added.
    #[inline]
    pub fn feed(
        &mut self,
        context: &mut Context<'_, impl Actor>,
        decide: impl FnOnce(&mut Env<'_>, &mut Vec<E>),
    ) -> &[E] {
        let before = self.effects.len();
        self.collect(|effects| context.with_env(|env| decide(env, effects)));
        self.effects.get(before..).unwrap_or_default()
    }

    /// Calls a core that needs neither time nor randomness, and returns its result.
    #[inline]
    pub fn collect<R>(&mut self, decide: impl FnOnce(&mut Vec<E>) -> R) -> R {
        let before = self.effects.len();
        let result = decide(&mut self.effects);
        self.causes.add(before..self.effects.len());
        result
    }

    /// Returns the effects of the inputs since the previous batch ended.
    pub fn effects(&self) -> &[E] {
        &self.effects
    }

    /// Returns whether the previous batch is being stored.
    pub fn is_storing(&self) -> bool {
        self.storing.is_some()
    }

    /// Returns the place of the snapshots.
    pub fn published(&self) -> &SharedSnapshot<S> {
        &self.published
    }
}

/// An actor around a decision core. It passes inputs to [`Batch::feed`], and ends the batch in [`Actor::flush`].
///
/// An effect is carried out only when the writes of its batch are stored and the snapshot is published. So a client
/// that is told about a change can read it, and a crash can't undo it.
pub trait BatchActor: Actor {
    /// An action that the core asks for.
    type Effect;
    /// An immutable copy of the core's state.
    type Snapshot;
    /// The changes that must be stored before a batch takes effect.
    type Writes;

    /// Whether readers see a snapshot while its writes are still being stored. Effects wait in any case.
    const PUBLISHES_EARLY: bool = false;

    /// Returns the actor's batch.
    fn batch(&mut self) -> &mut Batch<Self::Effect, Self::Snapshot>;

    /// Returns a snapshot of the core's state.
    fn snapshot(&self) -> Self::Snapshot;

    /// Takes the core's changes since the previous call. Returns `None` if nothing has to be stored.
    fn take_writes(&mut self, context: &mut Context<'_, Self>) -> Option<Self::Writes>;

    /// Starts to store writes. The actor calls [`stored`](Self::stored) when they are durable.
    fn store(&mut self, writes: Self::Writes, context: &mut Context<'_, Self>);

    /// Carries out an effect of the batch that has led to `snapshot`. Inputs that result belong to the next batch.
    fn perform(
        &mut self,
        effect: Self::Effect,
        snapshot: &Arc<Self::Snapshot>,
        context: &mut Context<'_, Self>,
    );

    /// Ends the batch, even if it is empty. Does nothing while the previous one is being stored.
    fn end_batch(&mut self, context: &mut Context<'_, Self>) {
        if !self.batch().is_storing() {
            let writes = self.take_writes(context);
            end(self, writes, context);
        }
    }

    /// Ends batches until nothing is left to do, or one is being stored.
    fn end_all_batches(&mut self, context: &mut Context<'_, Self>) {
        while !self.batch().is_storing() {
            let writes = self.take_writes(context);
            if writes.is_none() && self.batch().effects.is_empty() {
                return;
            }
            end(self, writes, context);
        }
    }

    /// Continues with the batch whose writes are now durable. Traces show the wait as `name`.
    fn stored(&mut self, name: &str, context: &mut Context<'_, Self>) {
        let Some(mut ended) = self.batch().storing.take() else {
            return;
        };
        if !Self::PUBLISHES_EARLY {
            self.batch().published.store(Arc::clone(&ended.snapshot));
        }
        context.trace().waited(&mut ended.causes, name);
        perform_all(self, ended, context);
    }
}

fn end<A: BatchActor>(actor: &mut A, writes: Option<A::Writes>, context: &mut Context<'_, A>) {
    let snapshot = Arc::new(actor.snapshot());
    let batch = actor.batch();
    if writes.is_none() || A::PUBLISHES_EARLY {
        batch.published.store(Arc::clone(&snapshot));
    }
    // Reserves room for as many effects as this batch had.
    let next_effects = Vec::with_capacity(batch.effects.len());
    let ended = EndedBatch {
        effects: std::mem::replace(&mut batch.effects, next_effects),
        causes: std::mem::take(&mut batch.causes),
        snapshot,
    };
    match writes {
        Some(writes) => {
            batch.storing = Some(ended);
            Causes::untraced(|| actor.store(writes, context));
        }
        None => perform_all(actor, ended, context),
    }
}

fn perform_all<A: BatchActor>(
    actor: &mut A,
    ended: EndedBatch<A::Effect, A::Snapshot>,
    context: &mut Context<'_, A>,
) {
    for (at, effect) in ended.effects.into_iter().enumerate() {
        let perform = || actor.perform(effect, &ended.snapshot, context);
        ended.causes.within(at, perform);
    }
}
