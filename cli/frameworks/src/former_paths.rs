//! Paths of earlier releases.

pub use scheduler::server;
