//! Tests that start outside programs.

mod containers;
