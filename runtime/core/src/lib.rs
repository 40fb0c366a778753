//! The runtime for pure crates: no socket, no clock.
//!
//! It has all of [`runtime_wire`], and adds the environment of decision cores and the text forms that
//! people write: durations, sizes and files.

pub mod env;
pub mod text_file;
pub mod units;

pub use env::{Env, Time};
pub use runtime_wire::*;
