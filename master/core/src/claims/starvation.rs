//! The time for which each team has waited for its fair share.
//!
//! The clock belongs to the team, not to a claim. It stands still while the team runs a step of a workflow and in short
//! pauses, so a workflow waits once.

use std::collections::BTreeMap;
use std::time::Duration;

use model::Role;

/// The longest pause that a clock outlasts.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// The most that one message adds. A framework that waits sends one each second.
const MAX_STEP: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Starvation(BTreeMap<Role, Clock>);

#[derive(Debug)]
struct Clock {
    waited: Duration,
    /// The last time at which the team has waited.
    advanced: Duration,
    /// That time, or the end of a later task of the team.
    seen: Duration,
}

impl Starvation {
    pub(super) fn waited(&self, role: &Role, now: Duration) -> Option<Duration> {
        let clock = self.0.get(role)?;
        (now <= clock.seen + MAX_PAUSE).then_some(clock.waited)
    }

    /// Iterates over the teams that still wait after `timeout`.
    pub(super) fn overdue(&self, timeout: Duration, now: Duration) -> impl Iterator<Item = &Role> {
        let is_overdue =
            move |clock: &Clock| clock.waited >= timeout && now <= clock.advanced + MAX_STEP;
        (self.0.iter()).filter_map(move |(role, clock)| is_overdue(clock).then_some(role))
    }

    /// Counts the time since a team's last message. Paused clocks are kept only for roles that are still in use.
    pub(crate) fn advance(&mut self, role: Role, now: Duration, is_used: impl Fn(&Role) -> bool) {
        if self.waited(&role, now).is_none() {
            self.0.remove(&role);
            (self.0).retain(|other, clock| now <= clock.seen + MAX_PAUSE || is_used(other));
        }
        let clock = self.0.entry(role).or_insert(Clock {
            waited: Duration::ZERO,
            advanced: now,
            seen: now,
        });
        clock.waited += now.saturating_sub(clock.advanced).min(MAX_STEP);
        clock.advanced = now;
        clock.seen = now;
    }

    pub(crate) fn reset(&mut self, role: &Role) {
        self.0.remove(role);
    }

    /// Notes that a team was busy with a task for the last `length`.
    pub(crate) fn task_ended(&mut self, role: &Role, length: Duration, now: Duration) {
        let clock = self.0.get_mut(role);
        if let Some(clock) = clock.filter(|clock| now <= clock.seen + MAX_PAUSE + length) {
            clock.seen = now;
        }
    }
}
