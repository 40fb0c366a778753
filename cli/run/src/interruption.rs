//! The signals that end an attached run.

use nix::sys::signal::{SigHandler, Signal, raise};
use tokio::signal::unix::SignalKind;

/// Exit status after such a signal, as a shell shows it for SIGINT.
const INTERRUPTED: u8 = 130;

/// A signal that has arrived.
#[derive(Clone, Copy)]
pub(crate) struct Interruption(SignalKind);

impl Interruption {
    /// Waits for SIGINT or SIGTERM.
    pub(crate) async fn next() -> Self {
        Self(daemon::next_interruption().await)
    }

    /// Returns the exit status, or dies of Ctrl-C: a shell leaves its loop or script only if its child does that.
    pub(crate) fn end(self) -> u8 {
        if self.0 == SignalKind::interrupt() {
            #[expect(unsafe_code, reason = "no crate resets a handler without it")]
            // SAFETY: The default action runs no code of this process.
            let _ = unsafe { nix::sys::signal::signal(Signal::SIGINT, SigHandler::SigDfl) };
            let _ = raise(Signal::SIGINT);
        }
        INTERRUPTED
    }
}
