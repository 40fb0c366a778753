//! Paths of earlier releases.

#[cfg(feature = "http")]
pub use {daemon_flags as flags, daemon_flags::text_file, daemon_logging as logging};

pub use self::request::RequestError;

pub mod former_actors;
mod request;
