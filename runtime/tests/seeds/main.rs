//! The runtime's seeds: a few simulated nodes under random faults, judged by the promises in
//! `docs/frameworks/actors.md`.
//!
//! A seed decides the `plan`. In the `simulation`, each machine runs clients, and most run a server. They write all that
//! they send and get into the `history`, which the `rules` judge afterwards.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stdout,
    unreachable_pub
)]

mod bugs;
mod client;
mod history;
#[path = "../../../tests/sim/tests/seeds/known_failures.rs"]
mod known_failures;
mod messages;
mod plan;
mod promises;
mod rules;
mod server;
mod simulation;
mod stream;
