//! Notices a stored state that is older than the running tasks, and treats it as a restored one.
//!
//! An unknown task is usually one that was given up, and is killed. Its ID tells the two apart: the UUID of an
//! instance ends with the time of its first launch, and the state has the time of the latest launch.

use std::sync::Arc;

use messages::v1::TaskStatus;
use messages::v1::task_status::Reason;
use model::TaskId;

use super::updates::has_ended;
use super::{Scheduler, Turn};
use crate::event::Event;
use crate::state::{Instance, Restored, instance_of};
use crate::{InstanceId, Name, Timestamp};

/// The UUID version for custom layouts, and its position in the text. Earlier releases have used version 4.
const STAMPED: char = '8';
const VERSION_INDEX: usize = 14;

/// The position of the time in a UUID's text.
const STAMP_INDEX: usize = 24;

/// Number of launch stamps that a new leader skips if its clock is behind the state's latest launch.
const SKIPPED_STAMPS: u64 = 10_000;

/// The time between the state's latest launch and this leader's first one. Only a lost state can have launched a task
/// in it.
#[derive(Debug, Clone)]
pub(super) struct Gap {
    /// The latest launch that the state had at the takeover.
    after: Timestamp,
    /// This leader's first launch.
    before: Option<Timestamp>,
    /// Whether the master has been asked for all tasks because one had ended unheard.
    is_searched: bool,
    /// A run that was due before this time may have had its task ID already: in a lost state, or before the clock was
    /// set back.
    ids_used_until: Timestamp,
}

impl Gap {
    pub(super) fn new(after: Timestamp, now: Timestamp) -> Self {
        Self {
            after,
            before: None,
            is_searched: false,
            ids_used_until: now.max(Timestamp(after.0 + 1)),
        }
    }

    /// Notes that the times up to `launched` may come again.
    pub(super) fn clock_stepped(&mut self, launched: Timestamp) {
        self.ids_used_until = self.ids_used_until.max(Timestamp(launched.0 + 1));
    }

    /// Returns the time for the task ID of a run: its due time, or else the present if that ID may have been used.
    pub(super) fn id_time(&self, due: Timestamp, now: Timestamp) -> Timestamp {
        match due < self.ids_used_until {
            true if now == due => Timestamp(due.0 + 1),
            true => now,
            false => due,
        }
    }
}

impl Scheduler {
    /// Records a launch, and returns its timestamp. Each is later than the one before, whatever the clock says.
    pub(super) fn stamp_launch(&mut self, time: Timestamp) -> Timestamp {
        // While the clock is behind, stamps only count up. The first one must leave room for those of a lost state.
        let needs_room = self.gap.before.is_none() && time < self.state.launched;
        let step = if needs_room { SKIPPED_STAMPS } else { 1 };
        let stamp = time.max(Timestamp(self.state.launched.0 + step));
        self.state.launched = stamp;
        self.gap.before.get_or_insert(stamp);
        stamp
    }

    /// Returns the ID of an instance that is launched now.
    pub(super) fn new_instance_id(&mut self, name: &Name, turn: &mut Turn<'_, '_>) -> InstanceId {
        let random = turn.env.uuid().to_string();
        let digit = |(index, it)| if index == VERSION_INDEX { STAMPED } else { it };
        let start = String::from_iter(random.char_indices().take(STAMP_INDEX).map(digit));
        let (prefix, stamp) = (
            super::offers::id_prefix(name),
            self.stamp_launch(turn.now).0,
        );
        format!("{prefix}.instance-{start}{stamp:012x}").into()
    }

    /// Begins a restore if an unknown task was launched by a state that is lost.
    pub(super) fn notice_older_state(&mut self, task: &TaskId, turn: &mut Turn<'_, '_>) {
        let is_looking = self
            .state
            .restored
            .as_ref()
            .is_some_and(|it| it.is_looking(turn.now));
        if is_looking || !self.is_newer_than_state(task) {
            return;
        }
        let restored = self.state.restored.get_or_insert_default();
        *restored = Arc::new(Restored {
            until: None,
            absent: None,
            ..Restored::clone(restored)
        });
        for workload in self.state.workloads.clone().values() {
            self.unplanned.insert(workload.name.clone());
            // A task that was only launched at the time of this state has probably run since.
            for instance in workload.instances.values().filter(|it| !it.has_data) {
                self.put_instance(
                    &workload.name,
                    Instance {
                        has_data: true,
                        ..Instance::clone(instance)
                    },
                );
            }
        }
        turn.publish(Event::OlderState(task.clone()));
        self.look_for_unknown(turn);
        self.await_reports(turn.now);
    }

    fn is_newer_than_state(&self, task: &TaskId) -> bool {
        let Gap { after, before, .. } = self.gap;
        let Some((id, launches)) = instance_of(task) else {
            // A job's task ID has the due time, not the launch time. After this leader's first launch, such a task
            // may be its own.
            let due = task
                .as_str()
                .strip_prefix("ct:")
                .and_then(|it| it.split(':').next()?.parse().ok());
            return before.is_none() && after > Timestamp(0) && due.map(Timestamp) > Some(after);
        };
        match self.find_instance(id.as_str()) {
            Some((_, known)) => launches > known.launches,
            None => {
                stamp_of(&id).is_some_and(|it| after < it && before.is_none_or(|first| it < first))
            }
        }
    }

    /// Asks for all tasks before the next launch, if a known task has ended without this state hearing of it. A lost
    /// state may have heard, and replaced the task already.
    pub(super) fn suspect_older_state(
        &mut self,
        instance: &Instance,
        status: &TaskStatus,
        turn: &mut Turn<'_, '_>,
    ) {
        let is_unheard = has_ended(status)
            && status.reason() == Reason::Reconciliation
            && instance.started.is_some()
            && self.unconfirmed.contains(&instance.task_id);
        if is_unheard && !std::mem::replace(&mut self.gap.is_searched, true) {
            turn.effects.push(super::Effect::Reconcile(Vec::new()));
            self.await_reports(turn.now);
        }
    }
}

/// Returns the time of an instance's first launch, unless an earlier release has launched it.
fn stamp_of(instance: &InstanceId) -> Option<Timestamp> {
    let (_, uuid) = instance.as_str().rsplit_once(".instance-")?;
    uuid.get(VERSION_INDEX..)?
        .starts_with(STAMPED)
        .then_some(())?;
    u64::from_str_radix(uuid.get(STAMP_INDEX..)?, 16)
        .ok()
        .map(Timestamp)
}
