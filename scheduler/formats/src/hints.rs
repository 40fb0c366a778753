//! Advice for files as people type them, often with the habits of another tool.
//!
//! A hint only rewords a mistake that the readers have found. It never decides what is accepted.

pub(crate) mod foreign;
pub(crate) mod keys;
pub(crate) mod syntax;
pub(crate) mod values;

/// Maximum length of a user's text that a hint repeats.
const MAX_REPEATED_BYTES: usize = 80;
