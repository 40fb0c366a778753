//! The actor that hands a map's inputs to the workers, and repeats those that fail.
//!
//! A worker has one input at a time, so a crash has one suspect. The coordinator takes a new input only when no other
//! one waits and all outcomes are delivered, which bounds its memory by the number of workers.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use runtime::{Actor, AskError, Context, Declaration, Handle, Pid};
use tokio::sync::mpsc::{Receiver, Sender};
use tracing::warn;

use super::Outcome;
use super::error::MapError;
use super::protocol::{Apply, Encoded, Ready, Transferable};
use crate::workers::ends::{EndCause, WorkerEnd};
use crate::workers::reception::await_end;
use crate::workers::run::Coordination;

/// An input that has no outcome yet.
struct Item<I> {
    input: I,
    encoded: Encoded,
    index: u64,
    failures: u32,
}

/// The source of new inputs.
enum Source<I> {
    Idle(Receiver<I>),
    /// A call has the receiver, and waits for the next input.
    Pulling,
    Ended,
}

/// Stops when each input has an outcome.
pub(super) struct Coordinator<I, O> {
    source: Source<I>,
    next_index: u64,
    retries: u32,
    waiting: VecDeque<Item<I>>,
    idle: VecDeque<Pid>,
    /// The inputs of workers, by the addresses of their nodes. That of a lost worker stays until its end is explained.
    busy: BTreeMap<SocketAddr, Item<I>>,
    outcomes: Sender<Outcome<I, O>>,
    /// Number of outcomes that wait for room in that channel.
    undelivered: usize,
}

impl<I: Transferable, O: Transferable> Coordinator<I, O> {
    pub(super) fn create(
        inputs: Receiver<I>,
        outcomes: Sender<Outcome<I, O>>,
        retries: u32,
    ) -> Coordination<Self> {
        let actor = Self {
            source: Source::Idle(inputs),
            next_index: 0,
            retries,
            waiting: VecDeque::new(),
            idle: VecDeque::new(),
            busy: BTreeMap::new(),
            outcomes,
            undelivered: 0,
        };
        let on_end = |handle: &Handle<Self>, end| {
            handle.call_as("worker ended", |it, context| it.worker_ended(end, context));
        };
        Coordination { actor, on_end }
    }

    /// Does all that the last event has made possible.
    fn advance(&mut self, context: &mut Context<'_, Self>) {
        while !self.waiting.is_empty()
            && let Some(worker) = self.idle.pop_front()
            && let Some(item) = self.waiting.pop_front()
        {
            let request = Apply(item.encoded.clone());
            self.busy.insert(worker.address, item);
            // The worker watches the time itself, and the pool watches the worker.
            context.ask(
                &worker.clone(),
                request,
                Duration::MAX,
                |it, response, context| {
                    it.responded(worker, response, context);
                },
            );
        }
        if !self.waiting.is_empty() || self.undelivered > 0 {
            return;
        }
        match self.source {
            Source::Idle(_) => self.pull(context),
            Source::Ended if self.busy.is_empty() => context.stop(),
            Source::Ended | Source::Pulling => {}
        }
    }

    fn pull(&mut self, context: &mut Context<'_, Self>) {
        let Source::Idle(mut inputs) = std::mem::replace(&mut self.source, Source::Pulling) else {
            return;
        };
        let next = async move { inputs.recv().await.map(|input| (input, inputs)) };
        context.run(next, |it, next, context| {
            it.source = Source::Ended;
            if let Some((input, inputs)) = next {
                it.source = Source::Idle(inputs);
                it.add(input, context);
            }
            it.advance(context);
        });
    }

    fn add(&mut self, input: I, context: &mut Context<'_, Self>) {
        let index = self.next_index;
        self.next_index += 1;
        match Encoded::new("input", &input) {
            Ok(encoded) => self.waiting.push_back(Item {
                input,
                encoded,
                index,
                failures: 0,
            }),
            Err(reason) => self.deliver(
                Err(MapError::Input {
                    input,
                    index,
                    attempts: 0,
                    reason,
                }),
                context,
            ),
        }
    }

    fn responded(
        &mut self,
        worker: Pid,
        response: Result<Result<Encoded, String>, AskError>,
        context: &mut Context<'_, Self>,
    ) {
        let Ok(output) = response else {
            // Only the end of the worker's task tells whether the input is to blame.
            return await_end(context, worker.address);
        };
        // Without an item, the worker was given up, and its input went to another one.
        let Some(item) = self.busy.remove(&worker.address) else {
            return;
        };
        self.idle.push_back(worker);
        match output.and_then(|it| it.decode("output")) {
            Ok(output) => self.deliver(Ok((item.input, output)), context),
            Err(reason) => self.fail(item, reason, context),
        }
        self.advance(context);
    }

    fn worker_ended(&mut self, end: WorkerEnd, context: &mut Context<'_, Self>) {
        self.idle.retain(|it| Some(it.address) != end.address);
        match end.address.and_then(|it| self.busy.remove(&it)) {
            Some(item) if end.cause == EndCause::Failed => self.fail(item, end.text, context),
            Some(item) => self.waiting.push_front(item),
            None => {}
        }
        self.advance(context);
    }

    /// Counts a failed attempt.
    fn fail(&mut self, mut item: Item<I>, reason: String, context: &mut Context<'_, Self>) {
        item.failures = item.failures.saturating_add(1);
        if item.failures <= self.retries {
            warn!(input = item.index, reason, "repeating an input");
            return self.waiting.push_back(item);
        }
        let error = MapError::Input {
            input: item.input,
            index: item.index,
            attempts: item.failures,
            reason,
        };
        self.deliver(Err(error), context);
    }

    fn deliver(&mut self, outcome: Outcome<I, O>, context: &mut Context<'_, Self>) {
        self.undelivered += 1;
        let outcomes = self.outcomes.clone();
        // Sending fails only if the reader has gone, which ends the framework.
        let sent = async move { _ = outcomes.send(outcome).await };
        context.run(sent, |it, (), context| {
            it.undelivered -= 1;
            it.advance(context);
        });
    }
}

impl<I: Transferable, O: Transferable> Actor for Coordinator<I, O> {
    const KIND: &'static str = "coordinator";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on("Adds a worker.", |it, worker, Ready, context| {
            context.link(worker);
            it.idle.push_back(worker.clone());
            it.advance(context);
        });
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        self.advance(context);
    }

    fn exited(&mut self, worker: &Pid, context: &mut Context<'_, Self>) {
        self.idle.retain(|it| it != worker);
        await_end(context, worker.address);
    }
}
