//! Code that the daemons' v1 APIs share: media types, waiting calls, event streams, and the reads
//! that masters and agents answer alike.

mod calls;
mod media;
mod reads;
mod streams;

pub use calls::Calls;
pub use media::{CallError, Media, accepted, body_media, decode, read_body};
pub use reads::{flags, metrics, set_logging_level, version};
pub use streams::{SharedEvent, Streams};
