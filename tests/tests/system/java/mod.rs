//! Tests `libmesos.so` with Java programs.

mod adapters;
mod calls;
mod console;
mod drivers;
mod exports;
mod log;
mod programs;
mod spark;
mod state;
