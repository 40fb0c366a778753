//! The lowest layer: sockets, the wall clock and randomness of a machine or its simulation, and a node's limits and
//! metrics. It knows no actors.

pub mod limits;
pub(crate) mod log;
pub mod metrics;
pub mod open_files;
pub(crate) mod platform;
pub(crate) mod socket;
pub(crate) mod sync;
pub(crate) mod world;
