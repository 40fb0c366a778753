//! The master daemon: the actors, HTTP endpoints and registry around the core in `master-core`.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

mod actor;
mod allocator;
#[allow(clippy::disallowed_methods)]
mod api;
mod busy_frameworks;
mod calls;
mod capabilities;
mod daemon;
mod driver;
mod effects;
mod election;
mod flags;
mod host_probe;
mod launch_trace;
mod logins;
mod media;
mod metrics;
mod program;
mod rate_limits;
pub mod registrar;
mod streams;
mod task_logins;
mod unimplemented;
mod upload_stores;
mod usage;
mod whitelist;

pub use ::daemon::Surroundings;
pub use daemon::{Ports, Running, StartError, start};
pub use flags::{OptionError, Options, PROGRAM, RegistryKind};
pub use program::{main, start_real};
