//! Tests with published clients and validators.

mod metrics;
pub(crate) mod published_clients;
mod scheduler_api;
mod schema;
