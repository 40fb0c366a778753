//! Flags of Apache Mesos that have no effect here, and the means to declare them.
//!
//! A daemon knows every flag of Apache Mesos 1.11, so that no setting is dropped in silence. The help
//! of such a flag is what its user is told.

use crate::flags::{Flag, Kind, Support};

/// The reason for refusing another authorizer.
pub const ONLY_LOCAL: &str = "Modules can't be loaded, and the only authorizer is 'local'. \
                              Write your rules as --acls, then remove this flag.";
/// The reason for refusing another authenticator of HTTP clients.
pub const ONLY_BASIC: &str = "Modules can't be loaded, and HTTP clients can only log in by 'basic'. \
                              Give them credentials, then remove this flag.";
/// The reason for refusing another authenticator of libprocess messages.
pub const ONLY_CRAM_MD5: &str = "Modules can't be loaded, and the only login by messages is 'crammd5'. \
                                 Give agents and frameworks credentials, then remove this flag.";
/// The reason for refusing another way to elect or find the leading master.
pub const ONLY_ZOOKEEPER: &str = "Modules can't be loaded, and only ZooKeeper can elect the leader. \
                                  Give a zk:// URL as --zk to masters and as --master to agents.";

/// The flags of both daemons.
pub const COMMON: &[Flag] = &[
    missing_protection(
        "hooks",
        "Modules can't be loaded, and a hook may enforce a policy. \
         Remove this flag to run without your hooks.",
    ),
    missing_protection("master_detector", ONLY_ZOOKEEPER),
    needless(
        "memory_profiling",
        Kind::Bool,
        "It is for jemalloc, which the daemons don't use.",
    ),
];

/// Declares a flag that has no purpose here.
pub const fn needless(name: &'static str, kind: Kind, reason: &'static str) -> Flag {
    Flag::new(name, kind, reason).with_support(Support::Needless)
}

/// Declares a flag of a feature that we lack. Flags with the same consequence share one warning.
pub const fn missing_feature(name: &'static str, kind: Kind, consequence: &'static str) -> Flag {
    let flag = Flag::new(name, kind, consequence).with_support(Support::MissingFeature);
    match kind {
        Kind::Bool => flag.default("false"),
        _ => flag,
    }
}

/// Declares a flag without whose effect a cluster would be less safe than its operator believes.
pub const fn missing_protection(name: &'static str, advice: &'static str) -> Flag {
    Flag::text(name, advice).with_support(Support::MissingProtection)
}
