//! The agent's decisions about frameworks, executors, tasks, status updates, reservations, volumes
//! and garbage collection.
//!
//! This crate does no I/O: [`Agent::handle`] takes an [`Input`], changes the [`State`] and returns
//! [`Effect`]s. The shell around it (crate `agent`) converts messages, calls and timers to inputs,
//! and carries out the effects.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

mod agent;
pub mod checkpoint;
mod command_executor;
mod compatibility;
pub mod config;
mod container_status;
mod disk_reserve;
mod docker_executor;
mod early_updates;
pub mod effect;
mod environment;
mod events;
mod gc;
mod handle;
pub mod input;
#[cfg(test)]
mod invariants;
pub mod limits;
pub mod metrics;
pub mod nested;
mod operation;
pub mod paths;
mod report;
pub mod results;
pub mod rights;
pub mod state;
mod streams;
pub mod support;
mod task;
#[cfg(test)]
mod testing;
pub mod timer;
mod turn;
pub mod views;
mod visibility;

pub use agent::{Agent, Snapshot};
pub use command_executor::PROGRAM as COMMAND_EXECUTOR_PROGRAM;
pub use compatibility::{CLEANUP_ADVICE, IncompatibleError};
pub use config::{
    Config, ContainerSetting, DockerConfig, DomainSocket, LoginTimeout, Oversubscription,
    ReconfigurationPolicy,
};
pub use disk_reserve::{DiskAmount, DiskSpace, Footprint, reserve_bytes};
pub use effect::{Answer, CallId, ContainerLaunch, Effect, VolumeFolder};
pub use input::{Input, Load, Master, Termination};
pub use state::State;
pub use timer::Timer;
pub use visibility::Viewer;
