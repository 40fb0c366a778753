//! Frameworks with workers: one program that runs an actor here, and copies of itself as tasks.
//!
//! [`Runner::run_workers`](crate::framework::Runner::run_workers) uploads the program, and keeps a number of its
//! copies running. Each copy [joins](Worker::join) the framework, and runs an actor that talks to the framework's
//! actor. `examples/workers` is a whole program.
//!
//! ```no_run
//! use actors::framework::Runner;
//! use actors::workers::{Worker, Workers};
//! # use actors::runtime::{Actor, Declaration, Pid};
//! # struct Coordinator;
//! # impl Actor for Coordinator {
//! #     const KIND: &'static str = "coordinator";
//! #     fn declare(_: &mut Declaration<Self>) {}
//! # }
//! # struct Searcher { coordinator: Pid }
//! # impl Actor for Searcher {
//! #     const KIND: &'static str = "searcher";
//! #     fn declare(_: &mut Declaration<Self>) {}
//! # }
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! if let Some(worker) = Worker::join().await? {
//!     worker.run(|coordinator| Searcher { coordinator }).await?;
//! } else {
//!     let workers = Workers::new(3, "cpus:0.5;mem:64".parse()?);
//!     let runner = Runner::from_settings(Default::default())?;
//!     runner.run_workers(workers, Coordinator).await?;
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Workers have no port. They connect to the framework, so agents must reach it. The framework makes a key for itself
//! and one for its workers at each start, and each side accepts only the other's. No authority signs these keys, so they
//! open nothing else.

mod address;
mod error;
mod keys;
mod node_label;
mod pool;
mod reception;
mod run;
mod start;
mod worker;

pub use error::WorkersError;
#[doc(hidden)]
pub use node_label::NodeLabel;
pub use run::Workers;
#[doc(hidden)]
pub use worker::FRAMEWORK_VARIABLE;
pub use worker::{Worker, WorkerError};
