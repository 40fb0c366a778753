//! HTTP on the sockets of any world. A [`Client`] makes single requests. A [`Session`] subscribes to a stream of
//! events of a v1 API, and sends calls on a second, keep-alive connection.
//!
//! A session runs on its actor's thread, uses the sockets of the node's world, and reports by
//! calling the actor. When a session ends, the actor decides whether to follow a redirect, try
//! again or give up.

mod authorization;
pub(crate) mod connection;
mod content_type;
mod endpoint;
pub mod fetch;
pub(crate) mod pool;
mod session;
mod session_config;
mod session_end;

pub use authorization::{Authorization, AuthorizationError};
pub use content_type::ContentType;
pub use endpoint::{Endpoint, EndpointError};
pub use fetch::Client;
pub use session::{Answer, MAX_CALLS_BYTES, MAX_RECORD_BYTES, Session, SessionEvent, TooManyCalls};
pub use session_config::SessionConfig;
pub use session_end::SessionEnd;
