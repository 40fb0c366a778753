//! Paths of earlier releases, for code that has moved to crates of its own.

pub use ::daemon::{cram_md5, store};
pub use ::zookeeper::election;
pub use client::{agent_client, cluster, detector, http_client, login};

pub use self::daemon::v1_api;

/// The crate `daemon`, with the files that it served.
pub mod daemon {
    pub use ::daemon::*;
    pub use files::{FileRoots, Files, FilesError};

    /// The module `daemon::v1_api`, with the calls that read files.
    pub mod v1_api {
        pub use ::daemon::v1_api::*;
        pub use files::v1_api::*;
    }
}

/// The crate `zookeeper`, with the functions that choose a detector.
pub mod zookeeper {
    pub use ::zookeeper::*;
    pub use client::detector;
}
