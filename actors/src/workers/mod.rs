//! Frameworks with workers: one program that runs here, and copies of itself as tasks.
//!
//! [`Runner::map`](crate::framework::Runner::map) applies a function to inputs on the workers, with retries.
//! `examples/workers` is a whole program.
//!
//! ```no_run
//! use actors::framework::Runner;
//! use actors::workers::{Workers, register};
//!
//! let square = register(|number: u64| number * number);
//! let workers = Workers::new(3, "cpus:0.5;mem:64".parse()?);
//! for outcome in Runner::from_settings(Default::default())?.map(workers, square, 0..100) {
//!     let (number, squared) = outcome?;
//!     println!("{number} {squared}");
//! }
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```
//!
//! For other work, [`Runner::run_workers`](crate::framework::Runner::run_workers) runs an actor of yours, the
//! coordinator. Each copy [joins](Worker::join) the framework, and runs an actor that talks to the coordinator. The
//! coordinator can [`replace`] a worker, and [`resize`] their pool.
//!
//! ```no_run
//! use actors::framework::Runner;
//! use actors::workers::{Worker, Workers};
//! # use actors::runtime::{self, Pid, actor};
//! # struct Coordinator;
//! # #[actor]
//! # impl Coordinator {}
//! # struct Searcher { coordinator: Pid }
//! # #[actor]
//! # impl Searcher {}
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
mod description;
mod ends;
mod error;
mod keys;
mod map;
mod pool;
mod reception;
mod run;
mod start;
mod worker;

#[doc(hidden)]
pub use crate::node_label::NodeLabel;
pub use description::Workers;
pub use error::WorkersError;
pub use map::{Function, MapError, Outcomes, Transferable, register};
#[doc(hidden)]
pub use reception::WORKER_ACTORS_PATH;
pub use reception::{replace, resize};
#[doc(hidden)]
pub use worker::FRAMEWORK_VARIABLE;
pub use worker::{Worker, WorkerError};
