//! The engine of batches. It decides what runs next and what an end costs, and does no I/O.
//!
//! `mesos run` hosts one [`Commands`] in the terminal. The leading scheduler hosts one for each detached batch, in a
//! [`Host`](host::Host).
//!
//! | module | job |
//! | --- | --- |
//! | [`definition`], [`template`] | what the user asks for |
//! | [`commands`] | one batch: its queue, its attempts, and the agents that it avoids |
//! | [`host`] | all detached batches: their order, their records, and their results on the agents |
//! | [`api`] | the requests and answers below `/v1/batches` |

#![cfg_attr(not(test), deny(clippy::disallowed_methods))]

pub mod api;
pub mod batch_log;
pub mod commands;
pub mod definition;
mod ended;
pub mod host;
mod needs;
pub mod shell;
mod tasks;
pub mod template;

pub use commands::Commands;
pub use ended::{Circumstances, DETAILS_TIMEOUT, Ended, is_end_without_details};
pub use needs::{Needs, Run, Tally, refuse_offers_without_cpus};
pub use tasks::{Task, Tasks};
