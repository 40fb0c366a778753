//! Tests that need the programs of the part `containers`.

mod cgroups_2;
mod runtimes;
