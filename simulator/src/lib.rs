//! Tests frameworks against a simulated cluster with faults, in an ordinary `#[test]`.
//!
//! The real master, the real agents and your own actors run on one thread, with simulated sockets and time. A
//! seed determines all latencies and faults, so a failure can be repeated. No process is started:
//! [`Cluster::commands`] says how tasks end.
//!
//! ```ignore
//! simulate(0..10, |cluster| {
//!     cluster.add_agents(2, "cpus:1;mem:256");
//!     cluster.inject_faults(Duration::from_secs(60));
//!     let framework = cluster.start(info(), Retry::default());
//!     let retry = cluster.wait(framework).unwrap();
//!     assert!(retry.attempts >= 1);
//! });
//! ```
//!
//! | in production | in a test |
//! | --- | --- |
//! | `Runner::run`, `Runner::run_with` | [`Cluster::start`], [`Cluster::start_with`] |
//! | `Runner::serve` | [`Cluster::serve`] |
//! | `Runner::run_workers`, `Worker::run` | [`Cluster::start_workers`] |
//! | `Runner::map`, `workers::register` | [`Cluster::start_map`] |
//! | `executor_driver::run` | [`Cluster::executor`] |
//!
//! A run repeats exactly if the framework takes time and randomness only from its driver or context, and
//! doesn't depend on threads or on the order of a `HashMap`.

#![allow(clippy::panic, reason = "a simulation fails its test by a panic")]

mod cluster;
mod commands;
mod daemons;
mod executors;
mod faults;
mod framework;
mod journal;
#[doc(hidden)]
pub mod parts;
mod seeds;
mod tasks;
mod user;
mod workers;

pub use cluster::Cluster;
pub use commands::{Outcome, TaskRun};
pub use daemons::MASTER;
pub use faults::Fault;
pub use framework::Started;
pub use seeds::simulate;
pub use user::HttpError;
pub use workers::{StartedMap, StartedWorkers};
