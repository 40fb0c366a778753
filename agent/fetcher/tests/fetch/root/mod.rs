//! Tests that need root.

mod fetching;
pub(crate) mod image_store;
