//! Paths of earlier releases, for code that has moved to crates of its own.

pub use ::daemon::{cram_md5, store};
pub use client::{agent_client, cluster, http_client, login};
pub use zookeeper::{self, detector, election};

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
