//! Tests that need root.

mod attacks;
mod cgroups;
mod docker_volumes;
mod folders;
mod gpus;
mod images;
pub(crate) mod limits;
mod linux_info;
mod nested;
mod persistent_volumes;
mod users;
mod volumes;
