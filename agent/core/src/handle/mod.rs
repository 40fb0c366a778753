//! The agent's handlers: one file for each kind of input, with its tests.

mod acknowledgement;
mod admission;
mod container;
mod delivery;
mod drain;
mod erasure;
mod executor_call;
pub(crate) mod executor_messages;
mod executor_shutdown;
mod forward;
mod framework;
mod kill_task;
mod launch;
mod liveness;
mod nested;
pub(crate) mod operation_queue;
pub(crate) mod operations;
mod oversubscription;
pub(crate) mod recovery;
pub(crate) mod registration;
mod reservations;
mod run_task;
pub(crate) mod sharing;
mod shutdown;
mod status;
mod subscribe;
pub(crate) mod volume_files;
