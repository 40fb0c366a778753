//! The former name of [`extensions::networks`].

#[doc(hidden)]
pub use extensions::networks::*;
