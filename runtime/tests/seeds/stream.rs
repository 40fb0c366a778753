//! Streams of notes, which both clients and servers send.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;
use runtime::{Actor, Context, Pid};
use serde::{Deserialize, Serialize};

use crate::history::{Incident, Recorder, SentNote};
use crate::messages::Note;
use crate::plan::{Kind, Machine};

/// The number, size and pace of a stream's notes.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Shape {
    notes: u32,
    /// Number of notes between two pauses.
    burst: u32,
    pause: Duration,
    bytes: usize,
    waits_for_room: bool,
}

impl Shape {
    /// Two bursts, each of which exceeds the queue's limit.
    pub const FLOOD: Self = Self {
        notes: 32,
        burst: 16,
        pause: Duration::from_secs(1),
        bytes: 4 << 10,
        waits_for_room: false,
    };

    pub const ONE_NOTE: Self = Self {
        notes: 1,
        burst: 1,
        pause: Duration::ZERO,
        bytes: 0,
        waits_for_room: true,
    };

    /// Draws a stream that lasts less than a minute if nothing holds it up.
    pub fn draw(rng: &mut StdRng) -> Self {
        Self {
            notes: rng.random_range(1..=16),
            burst: if rng.random_bool(0.6) { 1 } else { 8 },
            pause: Duration::from_millis(rng.random_range(1..3000)),
            bytes: if rng.random_bool(0.8) { 0 } else { 4 << 10 },
            waits_for_room: true,
        }
    }
}

/// The rest of a stream.
pub struct Stream {
    pub recorder: Recorder,
    pub to: Pid,
    /// The machine that has the address in `to`.
    pub machine: Machine,
    pub link: Option<usize>,
    pub shape: Shape,
}

impl Stream {
    /// Sends the next burst, and arranges for the others.
    pub fn send<A: Actor>(mut self, context: &mut Context<'_, A>) {
        let Self {
            recorder, machine, ..
        } = &self;
        if !self.shape.waits_for_room || recorder.run.plan.machines[*machine] == Kind::Loopback {
            let incident = Incident::Undeliverable(recorder.machine, *machine);
            recorder.incident(incident, Duration::ZERO);
        }
        for _ in 0..self.shape.burst.min(self.shape.notes) {
            if self.shape.waits_for_room && !context.has_room(&self.to) {
                return context.when_room(&self.to.clone(), |_, context| self.send(context));
            }
            context.send(&self.to, self.next_note());
            self.shape.notes -= 1;
        }
        if self.shape.notes > 0 {
            context.after(self.shape.pause, |_, context| self.send(context));
        }
    }

    fn next_note(&self) -> Note {
        let (recorder, to, link) = (&self.recorder, self.machine, self.link);
        let number = recorder.run.history().notes.len();
        let event = format_args!("sends note {number} to machine {to} under link {link:?}");
        let sent = recorder.event(event);
        recorder.run.history().notes.push(SentNote {
            sender: recorder.life,
            to,
            link,
            bytes: self.shape.bytes,
            sent,
            handled: Vec::new(),
        });
        let padding = "x".repeat(self.shape.bytes);
        Note { number, padding }
    }
}
