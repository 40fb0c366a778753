//! The means to watch a node: counters of its actors, traces of its messages, and the endpoints that show both.
//!
//! Nothing here changes which messages arrive, or in which order.

pub mod inspect;
#[cfg(feature = "http")]
pub(crate) mod introspection;
pub(crate) mod mark;
#[cfg(feature = "http")]
pub(crate) mod page;
pub(crate) mod recorder;
#[cfg(feature = "http")]
pub(crate) mod trace;

pub(crate) use self::inspect::activity::{Activity, Pending};
pub(crate) use self::inspect::drops::{Drops, Reason, clip};
pub(crate) use self::inspect::flows::{Flows, Place, is_request};
pub(crate) use self::inspect::waiting::{Kind, Waiting, name_of};
pub(crate) use self::mark::{Mark, Marker, Sampler};
pub(crate) use self::recorder::{Handling, Notes, Recorder};
