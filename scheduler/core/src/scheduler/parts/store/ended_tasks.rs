//! The tasks that the scheduler counts as ended. It kills only those if they turn up again. Any other task that no
//! instance has shows that the state is out of date.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use model::TaskId;

use crate::Timestamp;
use crate::scheduler::parts::Store;
use crate::state::State;

/// Maximum number of tasks that are stored as given up. The oldest are forgotten, and then left alone if they return.
pub const MAX_GIVEN_UP_TASKS: usize = 100_000;

/// Time after which a task that was given up is forgotten.
const GIVEN_UP_LIFETIME: Duration = Duration::from_secs(90 * 24 * 3600);

/// Number of tasks whose confirmed ends are remembered, since an agent may repeat their earlier updates.
const MAX_RECENT_ENDS: usize = 10_000;

#[derive(Debug, Clone, Default)]
pub(super) struct EndedTasks {
    /// The tasks that were given up, oldest first.
    by_time: BTreeSet<(Timestamp, TaskId)>,
    recent: BTreeSet<TaskId>,
    /// The same, oldest first.
    recent_order: VecDeque<TaskId>,
}

impl EndedTasks {
    pub(super) fn new(state: &State) -> Self {
        let given_up = state.given_up.iter();
        Self {
            by_time: given_up.map(|(id, time)| (*time, id.clone())).collect(),
            ..Self::default()
        }
    }
}

impl Store {
    /// Records that a task counts as ended, although its agent has not said so.
    pub(crate) fn record_given_up(&mut self, task: &TaskId, now: Timestamp) {
        self.forget_given_up(task);
        self.state.given_up.insert(task.clone(), now);
        self.ended_tasks.by_time.insert((now, task.clone()));
        while let Some((time, oldest)) = self.ended_tasks.by_time.first().cloned()
            && (self.given_up.len() > MAX_GIVEN_UP_TASKS || now.since(time) > GIVEN_UP_LIFETIME)
        {
            self.forget_given_up(&oldest);
        }
    }

    /// Records that a task has certainly ended.
    pub(crate) fn record_confirmed_end(&mut self, task: &TaskId) {
        self.forget_given_up(task);
        let ended = &mut self.ended_tasks;
        if ended.recent.insert(task.clone()) {
            ended.recent_order.push_back(task.clone());
        }
        if ended.recent.len() > MAX_RECENT_ENDS
            && let Some(oldest) = ended.recent_order.pop_front()
        {
            ended.recent.remove(&oldest);
        }
    }

    pub(crate) fn counts_as_ended(&self, task: &TaskId) -> bool {
        self.given_up.contains_key(task) || self.ended_tasks.recent.contains(task)
    }

    fn forget_given_up(&mut self, task: &TaskId) {
        if let Some(time) = self.state.given_up.remove(task) {
            self.ended_tasks.by_time.remove(&(time, task.clone()));
        }
    }
}
