//! The signals that end an attached run.

use std::future::pending;

use nix::sys::signal::{SigHandler, Signal, raise};
use tokio::signal::unix::{SignalKind, signal};

/// Exit status after such a signal, as a shell shows it for SIGINT.
const INTERRUPTED: u8 = 130;

/// A signal that has arrived.
#[derive(Clone, Copy)]
pub(crate) enum Interruption {
    CtrlC,
    Terminate,
}

impl Interruption {
    /// Waits for SIGINT or SIGTERM.
    pub(crate) async fn next() -> Self {
        let (Ok(mut interrupt), Ok(mut terminate)) = (
            signal(SignalKind::interrupt()),
            signal(SignalKind::terminate()),
        ) else {
            // Without handlers, the signals end the process.
            return pending().await;
        };
        tokio::select! {
            _ = interrupt.recv() => Self::CtrlC,
            _ = terminate.recv() => Self::Terminate,
        }
    }

    /// Returns the exit status, or dies of Ctrl-C: a shell leaves its loop or script only if its child does that.
    pub(crate) fn end(self) -> u8 {
        if matches!(self, Self::CtrlC) {
            #[expect(unsafe_code, reason = "no crate resets a handler without it")]
            // SAFETY: The default action runs no code of this process.
            let _ = unsafe { nix::sys::signal::signal(Signal::SIGINT, SigHandler::SigDfl) };
            let _ = raise(Signal::SIGINT);
        }
        INTERRUPTED
    }
}
