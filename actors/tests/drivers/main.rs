//! Tests of the drivers, with masters and agents that the tests control.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing
)]

mod executor_wire;
mod in_tokio;
mod panics;
mod scheduler_driver;
mod silence;
mod simulated;
