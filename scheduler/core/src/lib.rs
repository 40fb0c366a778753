//! The model and the decisions of `mesos-scheduler`. Pure: no clock, socket, file or thread.
//!
//! - [`spec`]: what users want. Marathon's JSON, Chronos' JSON and the short form all become a
//!   [`Spec`](spec::Spec).
//! - [`state`]: what exists: versions, instances, deployments and runs.
//! - [`request`], [`event`], [`backend`]: how the HTTP API changes and observes the state.
//! - [`access`]: who may see and change which group.
//! - [`plan`]: what has to change about one workload. Start here to read how a rollout works.
//! - [`Scheduler`]: the decision core, which applies plans and places tasks on offers.
//! - [`proxy`]: what the proxies of published ports are told.
//! - [`teams`]: what each team holds of what all share.
//! - [`records`]: the state as it is stored.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

pub mod access;
pub mod backend;
mod earlier_releases;
pub mod event;
mod ids;
mod name;
mod placement;
pub mod plan;
pub mod proxy;
pub mod records;
pub mod request;
mod scheduler;
pub mod spec;
pub mod state;
pub mod teams;
mod time;

pub use ids::{DeploymentId, InstanceId, MoveId, VolumeId};
pub use name::{BadName, Name};
pub use placement::{join_arguments, reserved_for, shell_word};
pub use scheduler::{
    CheckId, CheckRef, Config, Effect, Groups, Input, MAX_GIVEN_UP_TASKS, MAX_PAST_DEPLOYMENTS,
    MAX_REVISIONS, MissingAgents, ProbeRequest, ProbeResult, RecoveryState, Scheduler, TaskRef,
};
pub use time::{Timestamp, Version};
