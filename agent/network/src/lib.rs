//! The private networks of groups on one agent. `extensions::networks` has the contract with the scheduler.
//!
//! ```text
//!  scheduler ── Update ──▶ the actor ◀── Handle ── containerizer
//!                              │ Routers
//!                              ▼
//!               namespaces, nftables and WireGuard, or a simulation
//! ```
//!
//! The actor knows the lists and this agent's members, and decides when each router changes. It reaches the machine
//! only through the port [`Routers`], which the containerizer implements for Linux. No packet passes through the agent,
//! so traffic goes on while it is down.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

mod actor;
mod admission;
mod handle;
mod jobs;
mod lists;
mod member;
mod names;
mod port;

pub use actor::start;
pub use admission::Applicant;
pub use handle::Handle;
pub use lists::NetworkId;
pub use member::{FurtherLink, Member};
pub use names::Names;
pub use port::{Call, Routers, Stored, Survey};
