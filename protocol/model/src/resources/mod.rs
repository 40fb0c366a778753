//! Resources of agents, offers and tasks.

mod advice;
mod amounts;
mod body;
pub mod check;
mod checkpoint;
mod collection;
pub mod describe;
mod details;
mod error;
pub mod format;
mod parse;
mod quantities;
mod ranges;
mod resource;
mod scalar;
mod serde;
mod set;
mod sharing;
mod unsized_volume;
mod v0;
mod volume_path;

pub use advice::advice;
pub use body::{Kind, Value, ValueRef};
pub use collection::Resources;
pub use details::{Reservation, ReservationKind};
pub use error::ResourceError;
pub use quantities::Quantities;
pub use ranges::Ranges;
pub use resource::Resource;
pub use scalar::Scalar;
pub use set::Set;
pub use unsized_volume::UNSIZED_VOLUME_LABEL;
pub use v0::V0Value;

#[cfg(test)]
mod tests;
