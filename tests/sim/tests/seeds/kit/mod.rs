//! Tests the kit for authors, with the crate `simulator` that they use. These clusters have no auditor.

mod crashes;
mod faults;
mod groups;
mod manual;
mod messages_between;
mod recorder;
mod reports;
mod scheduler;
mod workers;
