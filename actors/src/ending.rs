//! The end of a program's main actor.

use runtime::ExitReason;

/// Continues an actor's panic on this thread, so that the program fails.
pub(crate) fn pass_on_panic(reason: ExitReason) {
    if let ExitReason::Panicked(message) = reason {
        std::panic::resume_unwind(Box::new(message));
    }
}
