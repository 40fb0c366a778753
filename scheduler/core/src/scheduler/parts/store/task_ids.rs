//! The IDs of new instances and tasks. Each has the time of its launch, and the state has that of the latest launch.
//!
//! So the ID of an unknown task tells whether this state has given the task up, or is older than the task.

use model::TaskId;

use crate::scheduler::Turn;
use crate::scheduler::parts::Store;
use crate::state::{Run, instance_of, instance_prefix, job_and_run_of};
use crate::{InstanceId, Name, Timestamp};

/// The UUID version for custom layouts, and its position in the text. Earlier releases have used version 4.
const STAMPED: char = '8';

const VERSION_INDEX: usize = 14;

/// The position of the time in a UUID's text.
const STAMP_INDEX: usize = 24;

/// Number of launch stamps that a new leader skips if its clock is behind the state's latest launch.
const SKIPPED_STAMPS: u64 = 10_000;

/// The launches around this leader's takeover. A task from between the two was launched by a state that is lost.
#[derive(Debug, Clone, Default)]
pub(super) struct LaunchTimes {
    /// The latest launch that the state had at the takeover.
    last_inherited: Timestamp,
    /// Whether the clock showed an earlier time than that.
    was_clock_behind: bool,
    /// This leader's first launch.
    first_own: Option<Timestamp>,
    /// The task ID of a run that was due before this time may be taken: by a lost state, or before the clock was set back.
    ids_used_until: Timestamp,
}

impl LaunchTimes {
    pub(super) fn new(last_inherited: Timestamp, now: Timestamp) -> Self {
        Self {
            last_inherited,
            was_clock_behind: now < last_inherited,
            first_own: None,
            ids_used_until: now.max(Timestamp(last_inherited.0 + 1)),
        }
    }

    /// Notes that the times up to `launched` may come again.
    pub(super) fn clock_stepped(&mut self, launched: Timestamp) {
        self.ids_used_until = self.ids_used_until.max(Timestamp(launched.0 + 1));
    }
}

impl Store {
    /// Records a launch, and returns its timestamp. Each is later than the one before, whatever the clock says.
    pub(crate) fn stamp_launch(&mut self, time: Timestamp) -> Timestamp {
        // While the clock is behind, stamps only count up. The first one must leave room for those of a lost state.
        let needs_room = self.launch_times.first_own.is_none() && time < self.state.launched;
        let step = if needs_room { SKIPPED_STAMPS } else { 1 };
        let stamp = time.max(Timestamp(self.state.launched.0 + step));
        self.state.launched = stamp;
        self.launch_times.first_own.get_or_insert(stamp);
        stamp
    }

    /// Returns whether this leader has launched a task.
    pub(crate) fn has_launched(&self) -> bool {
        self.launch_times.first_own.is_some()
    }

    /// Returns the ID of an instance that is launched now. Its UUID ends with the time.
    pub(crate) fn new_instance_id(&mut self, name: &Name, turn: &mut Turn<'_, '_>) -> InstanceId {
        let random = turn.env.uuid().to_string();
        let digit = |(index, it)| if index == VERSION_INDEX { STAMPED } else { it };
        let start: String = random.char_indices().take(STAMP_INDEX).map(digit).collect();
        let stamp = self.stamp_launch(turn.now).0;
        format!("{}{start}{stamp:012x}", instance_prefix(name)).into()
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

    /// Returns whether an unknown task was launched by a later state than this one.
    pub(crate) fn is_older_than(&self, task: &TaskId) -> bool {
        let times = &self.launch_times;
        let (inherited, own) = (times.last_inherited, times.first_own);
        let Some((id, launches)) = instance_of(task) else {
            // A job's task ID has the due time, not the launch time. After this leader's first launch, such a task
            // may be its own.
            let is_later = due_time_of(task) > Some(inherited)
                || (times.was_clock_behind && self.is_of_future_run(task));
            return own.is_none() && inherited > Timestamp(0) && is_later;
        };
        let is_between = |time| inherited < time && own.is_none_or(|own| time < own);
        match self.find_instance(id.as_str()) {
            Some((_, known)) => launches > known.launches,
            None => stamp_of(&id).is_some_and(is_between),
        }
    }

    /// Returns whether a task attempts a run that its job has not reached. Only a clock that is behind calls for this
    /// weaker sign, since the runs of a job that is deployed anew count from 1 again.
    fn is_of_future_run(&self, task: &TaskId) -> bool {
        let is_future = |(job, number): (&str, &str)| {
            let job = self.workload(&job.replace(':', "/").parse().ok()?)?;
            Some(number.parse::<u64>().ok()? > job.runs.total)
        };
        job_and_run_of(task).and_then(is_future) == Some(true)
    }
}

fn due_time_of(attempt: &TaskId) -> Option<Timestamp> {
    let time = attempt.as_str().strip_prefix("ct:")?.split(':').next()?;
    time.parse().ok().map(Timestamp)
}

/// Returns the time of an instance's first launch, unless an earlier release has launched it.
fn stamp_of(instance: &InstanceId) -> Option<Timestamp> {
    let (_, uuid) = instance.as_str().rsplit_once(".instance-")?;
    let is_stamped = uuid.get(VERSION_INDEX..)?.starts_with(STAMPED);
    let stamp = u64::from_str_radix(uuid.get(STAMP_INDEX..)?, 16).ok()?;
    is_stamped.then_some(Timestamp(stamp))
}
