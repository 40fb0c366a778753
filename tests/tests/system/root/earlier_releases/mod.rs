//! Programs and data of earlier releases, on hosts in namespaces or under running tasks.

mod actors;
pub(crate) mod scheduler_state;
