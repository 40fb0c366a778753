//! The kit for authors of frameworks and executors.
//!
//! Start with [`framework`], or with `workers` for a program that runs copies of itself. Actors that need more
//! control use the drivers directly: [`scheduler_driver`] and [`executor_driver`]. [`connection`] has the types of their settings,
//! [`payload`] the messages between frameworks and executors, and [`state`] a file for state.
//!
//! A framework needs only this crate. [`messages`], [`model`] and [`runtime`] are part of it.

pub mod connection;
mod ending;
pub mod executor_driver;
pub mod framework;
#[cfg(feature = "tls")]
mod identity;
#[cfg(feature = "tls")]
mod node_label;
pub mod payload;
pub mod scheduler_driver;
pub mod state;
#[cfg(feature = "tls")]
pub mod workers;

pub use bytes::Bytes;
pub use {messages, model, runtime};
