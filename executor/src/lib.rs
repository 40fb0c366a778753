//! The agent's own executors: `mesos-executor` runs a task as a command, `mesos-docker-executor` as a Docker
//! container, and `mesos-default-executor` runs groups of tasks. They report the status of tasks, check their
//! health, and kill them on request.
//!
//! [`core`] makes the decisions about a task and [`group`] those about several, without side effects. [`actor`]
//! connects them to the agent and to a [`machine`], the interface to the place where a task runs. [`processes`],
//! the crate `executor-docker` and, for the tasks of a group, `nested` implement it.

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

pub mod actor;
pub mod check;
#[allow(clippy::disallowed_methods)]
mod children;
pub mod command;
pub mod core;
pub mod exit;
mod first_process;
mod folder;
pub mod group;
pub mod machine;
#[allow(clippy::disallowed_methods)]
mod nested;
#[allow(clippy::disallowed_methods)]
pub mod network_probe;
mod output;
pub mod process_tree;
pub mod processes;
pub mod program;
mod program_search;
mod shell;
mod signals;
pub mod successes;
mod uploads;

pub use program::{default_main, main};
