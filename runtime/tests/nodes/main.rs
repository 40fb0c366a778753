//! Tests of actors on real and simulated nodes. Tests that change the whole process have programs of
//! their own.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::indexing_slicing
)]

mod actors;
mod ends;
mod known_failures;
mod layers;
mod links;
mod looking;
mod methods;
mod order;
mod owners;
mod page;
mod replies;
mod requests;
mod responses;
mod simulated;
mod simulation;
mod slow;
mod small;
mod threads;
mod two_way;
mod warnings;
