//! The response of `/health`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use runtime::Instant;

/// Time that an election or a takeover may last before the scheduler counts as unhealthy.
const LEADERLESS_GRACE: Duration = Duration::from_secs(10);

/// The step at which a scheduler waits while none leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Election,
    Takeover,
}

/// The facts that decide whether a scheduler is of use. Threads that serve HTTP read them.
#[derive(Debug, Default)]
pub(super) struct Health {
    /// The present wait with its start. `None` while this or another scheduler leads.
    waiting: ArcSwapOption<(Wait, Instant)>,
    is_state_unusable: AtomicBool,
}

impl Health {
    /// Records the step at which the scheduler waits. The time of an unchanged one goes on.
    pub(super) fn set_waiting(&self, wait: Option<Wait>, now: Instant) {
        if self.waiting.load().as_deref().map(|it| it.0) != wait {
            self.waiting.store(wait.map(|it| Arc::new((it, now))));
        }
    }

    pub(super) fn set_state_unusable(&self, is_unusable: bool) {
        self.is_state_unusable.store(is_unusable, Ordering::Relaxed);
    }

    /// Returns the reason why the scheduler is unhealthy, if it is.
    pub(super) fn fault(&self, now: Instant) -> Option<&'static str> {
        if self.is_state_unusable.load(Ordering::Relaxed) {
            return Some(
                "This scheduler could not take over: its key or its version doesn't fit the state.",
            );
        }
        let (wait, since) = *self.waiting.load_full()?;
        (now >= since + LEADERLESS_GRACE).then_some(match wait {
            Wait::Election => "This scheduler finds no leader. Check ZooKeeper and its disks.",
            Wait::Takeover => {
                "This scheduler is elected, but has not taken over the state. Its log says why."
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_wait_or_an_unusable_state_is_a_fault() {
        let (health, start) = (Health::default(), Instant::now());
        let late = start + LEADERLESS_GRACE;
        health.set_waiting(Some(Wait::Election), start);
        assert_eq!(health.fault(start), None);
        health.set_waiting(Some(Wait::Election), late);
        assert!(health.fault(late).unwrap().contains("no leader"));
        health.set_waiting(Some(Wait::Takeover), late);
        assert_eq!(health.fault(late), None);
        let fault = health.fault(late + LEADERLESS_GRACE);
        assert!(fault.unwrap().contains("has not taken over"));
        health.set_waiting(None, late);
        assert_eq!(health.fault(late + LEADERLESS_GRACE), None);
        health.set_state_unusable(true);
        assert!(health.fault(late).is_some());
    }
}
