//! Messages that were dropped, and why.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use runtime_core::Pid;
use runtime_core::libprocess::Envelope;
use serde::{Deserialize, Serialize};

use crate::machine::metrics::registry::{Counter, Registry};
use crate::machine::sync::lock;

/// Maximum number of different drops that are kept. The oldest are dropped.
const MAX_DROPS: usize = 256;
/// Maximum length of a reason.
const MAX_REASON_BYTES: usize = 300;

/// The reason why a message was dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Reason {
    /// No actor of the node has the name.
    NoSuchActor,
    /// The actor has no handler for it.
    NobodyTakesIt,
    /// Its body can't be decoded, as the text explains.
    Undecodable(String),
    /// It can't be encoded, as the text explains.
    Unencodable(String),
    /// The actor has ended while the message waited in its mailbox.
    Ended,
    /// It is a request whose asker has given up before the actor began it.
    GivenUp,
    /// Too much waits for the receiver's node.
    PeerFull,
    /// It waited or was being written when the connection ended.
    ConnectionLost,
    /// The sender's address can't be resolved, or is not that of its connection.
    BadSender,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoSuchActor => f.write_str("no actor has this name"),
            Self::NobodyTakesIt => f.write_str("the actor does not take this message"),
            Self::Undecodable(why) => write!(f, "it cannot be decoded: {}", clip(why)),
            Self::Unencodable(why) => write!(f, "it cannot be encoded: {}", clip(why)),
            Self::Ended => f.write_str("the actor has ended before handling it"),
            Self::GivenUp => f.write_str("its asker has given up before it began"),
            Self::PeerFull => f.write_str("too much waits for the receiver's node"),
            Self::ConnectionLost => f.write_str("the connection to the receiver's node has failed"),
            Self::BadSender => f.write_str("the sender's address is not acceptable"),
        }
    }
}

/// Shortens a text of another node.
pub(crate) fn clip(text: &str) -> &str {
    let end = text.floor_char_boundary(MAX_REASON_BYTES);
    text.get(..end).unwrap_or_default()
}

/// Equal messages that were dropped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Dropped {
    /// The receiver's name, or its pid if it is on another node.
    pub to: String,
    /// The name of the messages.
    pub name: String,
    /// The sender.
    pub from: Pid,
    /// The reason, as part of a sentence.
    pub reason: String,
    /// Number of messages.
    pub count: u64,
    /// The time of the last one, in milliseconds since 1970.
    pub last_ms: u64,
}

/// The dropped messages of a node.
pub struct Drops {
    recent: Mutex<VecDeque<Dropped>>,
    no_such_actor: Counter,
    nobody_takes_it: Counter,
    undecodable: Counter,
    peer_full: Counter,
    lost: Counter,
}

impl Drops {
    pub(crate) fn new(metrics: &dyn Registry) -> Self {
        Self {
            recent: Mutex::default(),
            no_such_actor: metrics.counter("runtime/messages_dropped_no_such_actor"),
            nobody_takes_it: metrics.counter("runtime/messages_dropped_nobody_takes"),
            undecodable: metrics.counter("runtime/messages_dropped_undecodable"),
            peer_full: metrics.counter("runtime/messages_dropped_peer_full"),
            lost: metrics.counter("runtime/messages_lost_with_connection"),
        }
    }

    /// Records a dropped message. `now` is the time since 1970.
    pub(crate) fn note(&self, now: Duration, to: &str, name: &str, from: &Pid, reason: Reason) {
        match reason {
            Reason::NoSuchActor | Reason::Ended => self.no_such_actor.increment(),
            Reason::NobodyTakesIt => self.nobody_takes_it.increment(),
            Reason::Undecodable(_) | Reason::Unencodable(_) | Reason::BadSender => {
                self.undecodable.increment();
            }
            Reason::PeerFull => self.peer_full.increment(),
            Reason::ConnectionLost => self.lost.increment(),
            Reason::GivenUp => {}
        }
        self.add(now, to, name, from, reason.to_string());
    }

    /// Records a message for an actor that doesn't exist, or a response that has come too late.
    pub(crate) fn note_missing_receiver(&self, now: Duration, envelope: &Envelope, name: &str) {
        let reason = match envelope.response() {
            Some(_) => "its request has already ended".to_owned(),
            None => Reason::NoSuchActor.to_string(),
        };
        self.no_such_actor.increment();
        self.add(now, envelope.to.id.as_str(), name, &envelope.from, reason);
    }

    fn add(&self, now: Duration, to: &str, name: &str, from: &Pid, reason: String) {
        let mut recent = lock(&self.recent);
        let known = recent.iter().rposition(|known| {
            known.name == name && known.reason == reason && known.to == to && known.from == *from
        });
        let count = known
            .and_then(|at| recent.remove(at))
            .map_or(1, |known| known.count + 1);
        if recent.len() >= MAX_DROPS {
            recent.pop_front();
        }
        recent.push_back(Dropped {
            to: to.to_owned(),
            name: name.to_owned(),
            from: from.clone(),
            reason,
            count,
            last_ms: u64::try_from(now.as_millis()).unwrap_or(u64::MAX),
        });
    }

    /// Returns the drops of one receiver or of all, the latest first.
    pub fn list(&self, to: Option<&str>) -> Vec<Dropped> {
        lock(&self.recent)
            .iter()
            .rev()
            .filter(|drop| to.is_none_or(|to| drop.to == to))
            .cloned()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::metrics::registry::Unpublished;

    #[test]
    fn equal_drops_are_counted_and_the_oldest_removed() {
        let drops = Drops::new(&Unpublished);
        let from = Pid::new("a", ([127, 0, 0, 1], 1).into());
        let note = |name: &str, reason| drops.note(Duration::ZERO, "b", name, &from, reason);
        note("first", Reason::NoSuchActor);
        for number in 0..MAX_DROPS - 1 {
            note(&number.to_string(), Reason::NobodyTakesIt);
        }
        note("first", Reason::NoSuchActor);
        note("last", Reason::Undecodable("é".repeat(1000)));
        let list = drops.list(Some("b"));
        assert_eq!(list.len(), MAX_DROPS);
        assert_eq!((list[0].name.as_str(), list[0].count), ("last", 1));
        assert!(list[0].reason.len() <= MAX_REASON_BYTES + 40);
        assert_eq!((list[1].name.as_str(), list[1].count), ("first", 2));
        assert_eq!(list[MAX_DROPS - 1].name, "1");
        assert!(drops.list(Some("c")).is_empty());
    }
}
