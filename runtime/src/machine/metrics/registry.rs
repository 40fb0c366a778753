//! The numbers that a node keeps about itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The port by which a node publishes its numbers, under names such as `runtime/messages_sent`.
pub(crate) trait Registry {
    /// Publishes a counter, which starts at 0.
    fn counter(&self, name: &str) -> Counter;

    /// Publishes the result of `read`, which doesn't block.
    fn gauge(&self, name: &str, read: Box<dyn Fn() -> f64 + Send + Sync>);
}

/// A registry that publishes nothing.
#[cfg(test)]
pub(crate) struct Unpublished;

#[cfg(test)]
impl Registry for Unpublished {
    fn counter(&self, _name: &str) -> Counter {
        Counter::default()
    }

    fn gauge(&self, _name: &str, _read: Box<dyn Fn() -> f64 + Send + Sync>) {}
}

/// A number that only grows. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Counter(Arc<AtomicU64>);

impl Counter {
    /// Adds one.
    pub fn increment(&self) {
        self.add(1);
    }

    /// Adds `count`.
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// Returns the current count.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
