//! Tests that start outside programs, which `tests/install-tools` installs. Each folder is a part of `./test`.

mod browser;
pub(crate) mod clients;
mod containers;
pub(crate) mod java;
mod manual;
pub(crate) mod packages;
mod zookeeper;
