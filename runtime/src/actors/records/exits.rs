//! The latest ends of a node's actors.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::clip;
use crate::actors::links::ExitReason;
use crate::machine::sync::lock;

/// Number of ends that are kept of each sort: stops, and all others.
const MAX_EXITS: usize = 20;

/// The end of an actor.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Exit {
    /// The actor's name.
    pub actor: String,
    /// The rest of a sentence that begins with that name.
    pub reason: String,
    /// The time, in milliseconds since 1970.
    pub at_ms: f64,
}

/// Stops and panics are kept apart, so that short-lived actors push no panic out.
#[derive(Default)]
pub(crate) struct Exits(Mutex<[VecDeque<Exit>; 2]>);

impl Exits {
    pub(crate) fn note(&self, now: Duration, actor: &str, reason: &ExitReason) {
        let exit = Exit {
            actor: actor.to_owned(),
            reason: clip(&reason.to_string()).to_owned(),
            at_ms: now.as_secs_f64() * 1e3,
        };
        let [stops, others] = &mut *lock(&self.0);
        let alike = if *reason == ExitReason::Stopped {
            stops
        } else {
            others
        };
        alike.truncate(MAX_EXITS - 1);
        alike.push_front(exit);
    }

    /// Returns the ends, the latest first.
    pub(crate) fn list(&self) -> Vec<Exit> {
        let mut all: Vec<_> = lock(&self.0).iter().flatten().cloned().collect();
        all.sort_by(|one, other| other.at_ms.total_cmp(&one.at_ms));
        all
    }
}
