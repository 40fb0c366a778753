//! The errors of a map.

use std::error::Error;
use std::fmt;

use crate::workers::WorkersError;

/// The reason why [`Runner::map`](crate::framework::Runner::map) has no output for one input, or for all that are left.
#[non_exhaustive]
pub enum MapError<I> {
    /// One input has failed. The others go on.
    #[non_exhaustive]
    Input {
        /// The input.
        input: I,
        /// Its position among the inputs, from 0.
        index: u64,
        /// Number of attempts that have failed. It is 0 if the input could not be sent.
        attempts: u32,
        /// The last failure: the message of a panic, or the end of the worker with the last lines of its standard error.
        reason: String,
    },
    /// The framework has failed or was interrupted. Nothing follows.
    Framework(WorkersError),
}

impl<I> fmt::Display for MapError<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Input {
                index,
                attempts: 0 | 1,
                reason,
                ..
            } => write!(f, "input {index} has failed: {reason}"),
            Self::Input {
                index,
                attempts,
                reason,
                ..
            } => write!(f, "input {index} has failed {attempts} times: {reason}"),
            Self::Framework(error) => error.fmt(f),
        }
    }
}

/// Leaves the input out, which may have megabytes.
impl<I> fmt::Debug for MapError<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<I> Error for MapError<I> {}
