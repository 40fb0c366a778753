//! The fetcher, which copies and downloads a task's files into its sandbox.
//!
//! The agent runs it as a separate process, `mesos-fetcher`. This keeps the decoders and their
//! untrusted input out of the agent, and allows the fetcher to become the task's user. It follows
//! no link that leads out of the sandbox.
//!
//! For the same reason it also pulls and unpacks images, for the store in the crate `images`. The crate `archives`
//! does its work on persistent volumes.

mod cache;
mod download;
mod extract;
mod fetch;
mod hadoop;
mod image;
mod program;
mod redact;
mod sandbox;
mod task_files;
mod tool;
mod upload;
mod uri;
mod user;

pub use fetch::{FetchError, run};
#[doc(hidden)]
pub use image::fuzzing;
pub use program::main;
