//! Tests that need root: for mounts, cgroups, other users, or hosts in namespaces.

mod addresses;
mod authorization;
mod dead_hosts;
pub(crate) mod earlier_releases;
mod encryption;
mod example;
mod hosts;
mod inside_containers;
mod isolation;
mod old_kernel;
mod pods;
mod reconfiguration;
pub(crate) mod scheduler_api;
mod shared_executors;
mod shortages;
mod volumes;
mod which_cluster;
