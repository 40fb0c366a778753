//! Tests with real processes, in folders by what they need: see `tests/README.md`.
//!
//! They share one program, so that it is linked once. A folder may use the helpers of those that need less.

mod loopback;
mod machines;
mod release;
mod root;
mod tools;
