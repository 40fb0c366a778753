//! The memory that request bodies take, bounded for a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::machine::limits::Limits;
use crate::machine::metrics::registry::{Counter, Registry};

/// The request bodies that a node holds, bounded together.
#[derive(Debug)]
pub struct Bodies {
    limit: usize,
    held: AtomicUsize,
    /// Size up to which a body is admitted beyond the limit.
    exempt: AtomicUsize,
    /// Requests refused with 413 or 431.
    too_large: Counter,
    /// Requests refused with 408.
    too_slow: Counter,
    /// Requests refused with 503.
    no_room: Counter,
}

impl Bodies {
    pub(crate) fn new(limits: &Limits, metrics: &dyn Registry) -> Arc<Self> {
        let bodies = Arc::new(Self {
            limit: limits.bodies,
            held: AtomicUsize::new(0),
            exempt: AtomicUsize::new(0),
            too_large: metrics.counter("runtime/requests_refused_too_large"),
            too_slow: metrics.counter("runtime/requests_refused_too_slow"),
            no_room: metrics.counter("runtime/requests_refused_no_room"),
        });
        let read = Arc::clone(&bodies);
        metrics.gauge(
            "runtime/request_bytes_held",
            Box::new(move || read.held.load(Ordering::Relaxed) as f64),
        );
        bodies
    }

    /// Always admits bodies up to this size, so that large ones can't keep them out. The limit on connections bounds them.
    pub fn exempt_up_to(&self, bytes: usize) {
        self.exempt.store(bytes, Ordering::Relaxed);
    }

    /// Counts a refused request.
    pub fn refused(&self, status: u16) {
        match status {
            408 => self.too_slow.increment(),
            413 | 431 => self.too_large.increment(),
            503 => self.no_room.increment(),
            _ => {}
        }
    }

    /// Creates an account of held bytes, empty at first.
    pub fn hold(self: &Arc<Self>) -> Held {
        Held {
            bodies: Arc::clone(self),
            bytes: 0,
        }
    }
}

/// Bytes that count as held until this is dropped.
#[derive(Debug)]
pub struct Held {
    bodies: Arc<Bodies>,
    bytes: usize,
}

impl Held {
    /// Changes the number of held bytes. Returns false if all bodies together are too large.
    pub fn set(&mut self, bytes: usize) -> bool {
        let held = &self.bodies.held;
        held.fetch_sub(self.bytes, Ordering::Relaxed);
        let others = held.fetch_add(bytes, Ordering::Relaxed);
        self.bytes = bytes;
        bytes <= self.bodies.exempt.load(Ordering::Relaxed)
            || others.saturating_add(bytes) <= self.bodies.limit
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.bodies.held.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::metrics::registry::Unpublished;

    #[test]
    fn held_bytes_are_bounded_and_given_back() {
        let limits = Limits {
            bodies: 100,
            ..Limits::default()
        };
        let bodies = Bodies::new(&limits, &Unpublished);
        let (mut one, mut other) = (bodies.hold(), bodies.hold());
        assert!(one.set(60) && other.set(40));
        assert!(!other.set(41));
        drop(other);
        assert!(one.set(100) && one.set(10));
        assert_eq!(bodies.held.load(Ordering::Relaxed), 10);
        bodies.exempt_up_to(5);
        assert!(one.set(100) && bodies.hold().set(5) && !bodies.hold().set(6));
    }
}
