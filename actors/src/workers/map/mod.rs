//! Applies a function to many inputs on the workers.

mod coordinator;
mod error;
mod function;
mod outcomes;
mod protocol;

pub use error::MapError;
pub use function::{Function, register};
pub use outcomes::Outcomes;
pub use protocol::Transferable;

/// An input with its output, or the reason why there is none.
type Outcome<I, O> = Result<(I, O), MapError<I>>;
