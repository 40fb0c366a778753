//! Tests that need the programs of the part `containers`.

mod image_store;
mod makers;
