//! Paths of earlier releases.

pub use model::usage;
