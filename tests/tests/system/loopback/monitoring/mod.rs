//! Metrics, alert rules, and the commands that show the state of a cluster.

mod commands;
pub(crate) mod metrics;
mod web_clients;
