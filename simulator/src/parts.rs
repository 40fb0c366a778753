//! Parts of simulations that this crate shares with the project's own ones in `tests/sim`. They may change in
//! any release.

mod containers;
mod hosts;
pub mod panics;
mod processes;

pub use containers::{Launch, containerizer, run_agent_process};
pub(crate) use hosts::NODE_PORT;
pub use hosts::{EPOCH, Lives, load, node_config, place, start_logging};
pub use processes::Processes;
