//! Slows a batch down once the master has refused a command for a limit of its team.
//!
//! Each command that ends makes room for one more. Beyond that the batch tries further ones now and then, twice as many
//! each time, since the limit may have been raised or other work may have ended.

use std::time::Duration;

/// Time between such trials.
const TRIAL_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Throttle {
    /// The master's refusal.
    pub(super) reason: String,
    /// Number of commands that may be launched now.
    pub(super) allowed: usize,
    /// Whether the master is likely to refuse those too. A claim for them would preempt other teams' commands in vain.
    pub(super) is_doubtful: bool,
    /// Number of commands in the next trial.
    trial_size: usize,
    next_trial: Duration,
    needs_revival: bool,
}

impl Throttle {
    pub(super) fn new(reason: String, now: Duration) -> Self {
        Self {
            reason,
            allowed: 0,
            is_doubtful: true,
            trial_size: 1,
            next_trial: now + TRIAL_INTERVAL,
            needs_revival: false,
        }
    }

    pub(super) fn allow(&mut self, count: usize) {
        self.needs_revival |= self.allowed == 0;
        self.is_doubtful = false;
        self.allowed = self.allowed.saturating_add(count);
    }

    pub(super) fn tick(&mut self, now: Duration) {
        if self.deadline().is_some_and(|it| it <= now) {
            self.allow(self.trial_size);
            self.is_doubtful = self.trial_size == 1;
            self.trial_size = self.trial_size.saturating_mul(2);
            self.next_trial = now + TRIAL_INTERVAL;
        }
    }

    pub(super) fn deadline(&self) -> Option<Duration> {
        (self.allowed == 0).then_some(self.next_trial)
    }

    pub(super) fn take_revival(&mut self) -> bool {
        std::mem::take(&mut self.needs_revival)
    }
}
