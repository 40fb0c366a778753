//! Tests with Java programs, most of which use `libmesos.so`.

mod adapters;
mod calls;
mod console;
mod drivers;
mod exports;
mod log;
mod programs;
mod singularity;
mod spark;
mod state;
