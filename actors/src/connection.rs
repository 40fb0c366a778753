//! The settings by which the drivers find a master, log in and encode their calls.

pub use client::detector::{
    Detection, Detector, FixedDetector, default_master, detector, detector_with_login,
};
pub use client::http_client::{
    Authorization, AuthorizationError, ContentType, Endpoint, EndpointError, TooManyCalls,
};
pub use client::login::{Login, LoginError};
pub use daemon::cram_md5::ClientLogin;
pub use daemon::flags::{LocatorError, MasterLocator, ZkUrl};
pub use runtime_core::libprocess::{ParsePeerError, Peer};
