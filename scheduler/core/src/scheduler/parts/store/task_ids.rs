//! The IDs of new tasks. None may be that of a task which a later state, now lost, has launched.

use std::ops::Range;

use model::TaskId;

use crate::scheduler::parts::Store;
use crate::state::{Instance, Run};
use crate::{Name, Timestamp};

/// The least number of task IDs that an instance skips after a restore, when the clock may be behind the lost state's.
const SKIPPED_AFTER_RESTORE: u32 = 100;

#[derive(Debug, Clone, Default)]
pub(super) struct LaunchTimes {
    /// Whether this leader has launched a task.
    has_launched: bool,
    /// The task ID of a run that was due before this time may be taken: by a lost state, or before the clock was set back.
    ids_used_until: Timestamp,
    /// The time from the latest launch that this leader has inherited to its election.
    unseen: Range<Timestamp>,
}

impl LaunchTimes {
    pub(super) fn new(last_inherited: Timestamp, now: Timestamp) -> Self {
        Self {
            has_launched: false,
            ids_used_until: now.max(Timestamp(last_inherited.0 + 1)),
            unseen: last_inherited..now,
        }
    }

    /// Notes that the times up to `launched` may come again.
    pub(super) fn clock_stepped(&mut self, launched: Timestamp) {
        self.ids_used_until = self.ids_used_until.max(Timestamp(launched.0 + 1));
    }
}

impl Store {
    /// Records a launch, with the latest time that its task's ID may have.
    pub(crate) fn record_launch(&mut self, time: Timestamp) {
        self.state.launched = self.launched.max(time);
        self.launch_times.has_launched = true;
    }

    pub(crate) fn has_launched(&self) -> bool {
        self.launch_times.has_launched
    }

    /// Returns the time in which a lost state may have launched tasks.
    pub(crate) fn time_of_lost_state(&self, now: Timestamp) -> Range<Timestamp> {
        let unseen = &self.launch_times.unseen;
        // The clock may have been set back since the election.
        unseen.start..unseen.end.min(now)
    }

    /// Returns the number in the ID of an instance's next task.
    ///
    /// Unless this leader has seen its previous task, a lost state may have launched further ones, which have ended. It
    /// can't have launched more than one in each second.
    pub(crate) fn next_launch_number(&self, instance: &Instance, now: Timestamp) -> u32 {
        let is_latest = instance.launches == 0 || self.has_seen(&instance.id);
        let seconds = u32::try_from(now.since(instance.staged).as_secs()).unwrap_or(0);
        let skipped = match self.restored {
            _ if is_latest => 0,
            Some(_) => seconds.max(SKIPPED_AFTER_RESTORE),
            None => seconds,
        };
        instance.launches.saturating_add(skipped).saturating_add(1)
    }

    /// Returns the ID of the task for a run's latest launch, in Chronos' form. It has the run's due time, unless that
    /// ID may be taken.
    pub(crate) fn attempt_id(&self, name: &Name, run: &Run, now: Timestamp) -> TaskId {
        let time = match run.due {
            // The clock of a lost state may have been ahead by any amount.
            due if due >= self.launch_times.ids_used_until && self.restored.is_none() => due.0,
            due if due == now => due.0 + 1,
            _ => now.0,
        };
        // With `_`, the jobs `a/b` and `a_b` would get the same ID.
        let name = name.as_str().replace('/', ":");
        format!("ct:{time}:{}:{name}:{}", run.launches - 1, run.number).into()
    }
}
