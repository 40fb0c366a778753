//! Records panics, because that of an actor ends only the actor.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Once;

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Starts to record panics, and forgets earlier ones. Each simulation runs on its own thread.
pub fn watch() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            // Fails only while the thread ends.
            let _ = PANICS.try_with(|panics| panics.borrow_mut().push(panic.to_string()));
            before(panic);
        }));
    });
    PANICS.with_borrow_mut(Vec::clear);
}

/// Returns the panics of this thread since the last call.
pub fn take() -> Vec<String> {
    PANICS.with_borrow_mut(std::mem::take)
}

/// Calls `work`. A panic of it goes on, but is not recorded.
pub(crate) fn tolerate<T>(work: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        PANICS.with_borrow_mut(Vec::pop);
        resume_unwind(panic)
    })
}
