//! Tests with Java programs, most of which use `libmesos.so`.

mod adapters;
mod calls;
mod console;
mod drivers;
mod exports;
mod log;
pub(crate) mod programs;
pub(crate) mod spark;
mod state;
