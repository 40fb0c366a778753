//! The means to watch a node: counters of its actors, traces of its messages, and the endpoints that show both.
//!
//! Nothing here changes which messages arrive, or in which order. It reads the core's `records`, and attaches to its hook
//! `Recorder`.

pub mod inspect;
#[cfg(feature = "http")]
mod introspection;
#[cfg(feature = "http")]
mod page;
pub mod system;
#[cfg(feature = "http")]
mod trace;

#[cfg(feature = "http")]
pub(crate) use self::trace::tracer::Tracer;
#[cfg(feature = "http")]
pub use self::{
    introspection::publish_version,
    trace::{TRACE_REPORT, Trace},
};

/// Adds the endpoints that show a node.
#[cfg(feature = "http")]
pub(crate) fn install(node: &crate::actors::node::Node) {
    introspection::install(node);
    page::install(node);
}
