//! All messages that cross a process boundary, generated from the `.proto` files in this crate.
//!
//! There is one data model, package `mesos.v1` ([`v1`]). The messages between libprocess peers
//! ([`internal`]) use it too: v0 and v1 differ in names, but have the same encoding, except where a
//! type here says otherwise.
//!
//! Messages can be read and written in three forms: [`binary`] protobuf, the [`json`] format of
//! Apache Mesos, and any self-describing `serde` format such as MessagePack. Only the code for
//! binary protobuf is generated per type. The others convert from and to the binary form with
//! tables of fields, so that one reader and one writer implement all rules.

pub mod binary;
mod body;
mod codec;
pub mod json;
mod memory;
pub mod protocol;
mod read;
mod required;
pub mod table;
pub mod wire;
mod write;

pub use memory::MAX_DECODED_BYTES;

#[macro_use]
mod describe;
mod scheduler_call;

#[cfg(test)]
mod tests;

/// The public data model and its APIs: package `mesos.v1`.
#[allow(missing_docs, clippy::all, unreachable_pub)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/mesos.v1.rs"));

    /// The scheduler API: package `mesos.v1.scheduler`.
    pub mod scheduler {
        include!(concat!(env!("OUT_DIR"), "/mesos.v1.scheduler.rs"));
    }
    /// The executor API: package `mesos.v1.executor`.
    pub mod executor {
        include!(concat!(env!("OUT_DIR"), "/mesos.v1.executor.rs"));
    }
    /// The master's operator API: package `mesos.v1.master`.
    pub mod master {
        include!(concat!(env!("OUT_DIR"), "/mesos.v1.master.rs"));
    }
    /// The agent's operator API: package `mesos.v1.agent`.
    pub mod agent {
        include!(concat!(env!("OUT_DIR"), "/mesos.v1.agent.rs"));
    }
    /// Quotas: package `mesos.v1.quota`.
    pub mod quota {
        include!(concat!(env!("OUT_DIR"), "/mesos.v1.quota.rs"));
    }
    /// Maintenance windows: package `mesos.v1.maintenance`.
    pub mod maintenance {
        include!(concat!(env!("OUT_DIR"), "/mesos.v1.maintenance.rs"));
    }
    /// Responses to inverse offers: package `mesos.v1.allocator`.
    pub mod allocator {
        include!(concat!(env!("OUT_DIR"), "/mesos.v1.allocator.rs"));
    }
    /// The resource provider API: package `mesos.v1.resource_provider`.
    pub mod resource_provider {
        include!(concat!(env!("OUT_DIR"), "/mesos.v1.resource_provider.rs"));
    }
}

/// Messages between libprocess peers, and the contents of the registry: package `mesos.internal`.
#[allow(missing_docs, clippy::all, unreachable_pub)]
pub mod internal {
    include!(concat!(env!("OUT_DIR"), "/mesos.internal.rs"));

    /// Messages and records of the replicated log: package `mesos.internal.log`.
    pub mod log {
        include!(concat!(env!("OUT_DIR"), "/mesos.internal.log.rs"));
    }
    /// Entries that Apache Mesos keeps in its replicated log: package `mesos.internal.state`.
    pub mod state {
        include!(concat!(env!("OUT_DIR"), "/mesos.internal.state.rs"));
    }
    /// Checkpointed resources of an agent: package `mesos.internal.slave`.
    pub mod slave {
        include!(concat!(env!("OUT_DIR"), "/mesos.internal.slave.rs"));
    }
}

/// Contents of the registry: [`internal::Registry`] and its parts.
pub mod registry {
    pub use crate::internal::{Registry, registry::*};
}

/// The scheduler driver's API: package `mesos.scheduler`.
#[allow(missing_docs, clippy::all, unreachable_pub)]
pub mod scheduler {
    include!(concat!(env!("OUT_DIR"), "/mesos.scheduler.rs"));
}

/// Input of the fetcher: package `mesos.fetcher`.
#[allow(missing_docs, clippy::all, unreachable_pub)]
pub mod fetcher {
    include!(concat!(env!("OUT_DIR"), "/mesos.fetcher.rs"));
}

/// Messages about containers between the agent, isolators and the launcher.
#[allow(missing_docs, clippy::all, unreachable_pub)]
pub mod containerizer {
    include!(concat!(env!("OUT_DIR"), "/mesos.containerizer.rs"));
}

/// Resource providers in the registry: package `mesos.resource_provider`.
#[allow(missing_docs, clippy::all, unreachable_pub)]
pub mod resource_provider {
    /// Package `mesos.resource_provider.registry`.
    pub mod registry {
        include!(concat!(
            env!("OUT_DIR"),
            "/mesos.resource_provider.registry.rs"
        ));
    }
}
