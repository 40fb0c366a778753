//! Tests frameworks that are built on the kit, in small clusters without an auditor.

mod cluster;
mod crashes;
mod executor;
mod messages_between;
