//! Ctrl-C and SIGTERM, during a run and after it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

/// Number of runs that wait for a signal.
static WAITING: Mutex<usize> = Mutex::new(0);
/// Whether that number is 0, for the signals' handler.
static IS_IDLE: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(AtomicBool::new(true)));

/// Waits for SIGINT or SIGTERM.
pub(super) async fn interrupted() {
    struct Waiting;

    impl Drop for Waiting {
        fn drop(&mut self) {
            count(-1);
        }
    }

    count(1);
    let _waiting = Waiting;
    daemon::interrupted().await;
}

fn count(change: isize) {
    let mut waiting = WAITING.lock().unwrap_or_else(PoisonError::into_inner);
    *waiting = waiting.saturating_add_signed(change);
    IS_IDLE.store(*waiting == 0, Ordering::SeqCst);
}

/// Lets the signals end the process whenever no run waits for them. Tokio never removes its handlers, so a program that
/// goes on after a map could not be interrupted any more.
#[cfg(feature = "tls")]
pub(crate) fn restore_default_between_runs() {
    use signal_hook::consts::{SIGINT, SIGTERM};

    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        for signal in [SIGINT, SIGTERM] {
            if let Err(error) =
                signal_hook::flag::register_conditional_default(signal, Arc::clone(&IS_IDLE))
            {
                tracing::warn!(%error, signal, "this signal will be ignored after the map");
            }
        }
    });
}
