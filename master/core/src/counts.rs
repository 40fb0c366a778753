//! Number of tasks by state.

use messages::v1::TaskState;
use model::task_state::TaskStateExt as _;

/// Number of task states in the protobuf enum.
const STATES: usize = 14;

/// Number of tasks by state. Updated with every change, so that views and metrics need not iterate
/// over the tasks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TaskCounts([u32; STATES]);

impl TaskCounts {
    /// Returns the number of tasks in `state`.
    pub fn get(&self, state: TaskState) -> u32 {
        self.0.get(index(state)).copied().unwrap_or_default()
    }

    /// Returns the number of tasks in a terminal state.
    pub(crate) fn ended(&self) -> u32 {
        let has_ended = |state: i32| TaskState::try_from(state).is_ok_and(|it| it.is_terminal());
        let ended = (0..).zip(self.0).filter(|(state, _)| has_ended(*state));
        ended.map(|(_, count)| count).sum()
    }

    /// Counts a task in `state`.
    pub(crate) fn add(&mut self, state: TaskState) {
        if let Some(count) = self.0.get_mut(index(state)) {
            *count = count.saturating_add(1);
        }
    }

    /// Removes a task in `state` from the count.
    pub(crate) fn remove(&mut self, state: TaskState) {
        if let Some(count) = self.0.get_mut(index(state)) {
            *count = count.saturating_sub(1);
        }
    }
}

fn index(state: TaskState) -> usize {
    usize::try_from(i32::from(state)).unwrap_or(STATES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_never_wrap() {
        let mut counts = TaskCounts::default();
        counts.add(TaskState::TaskRunning);
        counts.add(TaskState::TaskUnknown);
        assert_eq!(counts.get(TaskState::TaskRunning), 1);
        assert_eq!(counts.get(TaskState::TaskUnknown), 1);
        counts.remove(TaskState::TaskRunning);
        counts.remove(TaskState::TaskRunning);
        assert_eq!(counts.get(TaskState::TaskRunning), 0);
    }
}
