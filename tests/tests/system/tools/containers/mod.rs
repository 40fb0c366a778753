//! Tests with Docker, registries and CNI plugins.

mod docker;
mod image_tasks;
mod inside_containers;
mod networks;
mod scheduler_api;
mod volumes;
