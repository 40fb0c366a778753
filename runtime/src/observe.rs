//! The means to watch a node: counters of its actors, traces of its messages, and the endpoints that show both.
//!
//! Nothing here changes which messages arrive, or in which order. The rest of the runtime uses only [`mark`] and the
//! names below: records that it writes to. The endpoints, which read those records and the node, are private.

pub mod inspect;
#[cfg(feature = "http")]
mod introspection;
pub(crate) mod mark;
#[cfg(feature = "http")]
mod page;
mod recorder;
#[cfg(feature = "http")]
mod trace;

pub use self::inspect::activity::{Activity, Handled, Pending, Slowest};
pub(crate) use self::inspect::drops::clip;
pub use self::inspect::drops::{Drops, Reason};
pub(crate) use self::inspect::flows::is_request;
pub use self::inspect::flows::{Flow, Flows, Place};
pub use self::inspect::waiting::{Kind, Waiting, name_of};
pub(crate) use self::mark::{Mark, Marker, Sampler};
pub use self::recorder::{Handling, Notes, Recorder};
#[cfg(feature = "http")]
pub(crate) use self::trace::tracer::Tracer;
#[cfg(feature = "http")]
pub use self::{
    introspection::publish_version,
    trace::{TRACE_REPORT, Trace},
};

/// Adds the endpoints that show a node.
#[cfg(feature = "http")]
pub(crate) fn install(node: &crate::node::Node) {
    introspection::install(node);
    page::install(node);
}
