//! The statuses of a task.

use std::sync::Arc;

use messages::binary::{append_field, decode_trusted, field_size};
use messages::v1::TaskStatus;
use messages::wire::{Reader, Value};

use crate::limits::MAX_STATUSES_PER_TASK;

/// Number of the field `statuses` in `v1::Task`.
const STATUSES: u32 = 8;
/// Number of the field `state` in `v1::TaskStatus`.
const STATE: u32 = 2;
/// Number of the field `timestamp` in `v1::TaskStatus`.
const TIMESTAMP: u32 = 6;

/// Statuses without their data, oldest first. Cheap to clone.
///
/// They are stored as in an encoded `v1::Task`. That takes much less memory than decoded ones,
/// because most fields are unset, and responses can copy it.
#[derive(Debug, Clone, Default)]
pub(super) struct Statuses(Arc<[u8]>);

impl Statuses {
    pub(super) fn new(statuses: &[TaskStatus]) -> Self {
        let size = statuses.iter().map(|it| field_size(STATUSES, it)).sum();
        let mut bytes = Vec::with_capacity(size);
        for status in statuses {
            encode(status, &mut bytes);
        }
        Self(bytes.into())
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = TaskStatus> {
        self.entries().map(|(_, status)| decode(status))
    }

    pub(super) fn last(&self) -> Option<TaskStatus> {
        self.entries().last().map(|(_, status)| decode(status))
    }

    /// Returns the time of the first status without decoding it, or 0 if it has none.
    pub(super) fn first_time(&self) -> Option<f64> {
        let (_, first) = self.entries().next()?;
        match field(first, TIMESTAMP) {
            Some(Value::Fixed64(bits)) => Some(f64::from_bits(bits)),
            _ => Some(0.0),
        }
    }

    /// Adds a status. It replaces the last one if that has the same state. Returns whether the state
    /// is new.
    pub(super) fn push(&mut self, status: &TaskStatus) -> bool {
        let last = self.entries().last();
        let replaced = last.filter(|(_, last)| state(last) == Some(status.state));
        let kept = match replaced {
            Some((start, _)) => 0..start,
            None if self.entries().count() >= MAX_STATUSES_PER_TASK => {
                self.entries().nth(1).map_or(0, |(start, _)| start)..self.0.len()
            }
            None => 0..self.0.len(),
        };
        let is_new = replaced.is_none();
        let mut bytes = Vec::with_capacity(kept.len() + field_size(STATUSES, status));
        bytes.extend_from_slice(self.0.get(kept).unwrap_or_default());
        encode(status, &mut bytes);
        self.0 = bytes.into();
        is_new
    }

    /// Returns the encoded statuses, each with the offset of its field.
    fn entries(&self) -> impl Iterator<Item = (usize, &[u8])> {
        let mut reader = Reader::new(&self.0);
        std::iter::from_fn(move || {
            let start = self.0.len() - reader.rest().len();
            match reader.field() {
                Ok(Some((_, Value::Length(status)))) => Some((start, status)),
                _ => None,
            }
        })
    }
}

fn encode(status: &TaskStatus, out: &mut Vec<u8>) {
    if status.data.is_none() {
        return append_field(STATUSES, status, out);
    }
    let without_data = TaskStatus {
        data: None,
        ..status.clone()
    };
    append_field(STATUSES, &without_data, out);
}

fn decode(status: &[u8]) -> TaskStatus {
    // Never fails, because the bytes were written by `encode`.
    decode_trusted(status).unwrap_or_default()
}

/// Returns the state of an encoded status.
fn state(status: &[u8]) -> Option<i32> {
    match field(status, STATE)? {
        Value::Varint(state) => Some(state as i32),
        _ => None,
    }
}

fn field(status: &[u8], wanted: u32) -> Option<Value<'_>> {
    let mut reader = Reader::new(status);
    loop {
        let (number, value) = reader.field().ok()??;
        if number == wanted {
            return Some(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use messages::v1::TaskState::{self, TaskKilling, TaskRunning, TaskStarting};

    use super::*;

    fn status(state: TaskState, time: usize) -> TaskStatus {
        TaskStatus {
            state: state.into(),
            timestamp: Some(time as f64),
            ..TaskStatus::default()
        }
    }

    #[test]
    fn a_repeated_state_replaces_the_last_status_and_data_is_dropped() {
        let mut statuses = Statuses::new(&[status(TaskStarting, 1)]);
        assert!(statuses.push(&status(TaskRunning, 2)));
        assert!(!statuses.push(&TaskStatus {
            data: Some("large".into()),
            ..status(TaskRunning, 3)
        }));
        let expected = [status(TaskStarting, 1), status(TaskRunning, 3)];
        assert_eq!(statuses.iter().collect::<Vec<_>>(), expected);
        assert_eq!(statuses.first_time(), Some(1.0));
    }

    #[test]
    fn the_oldest_status_is_dropped_at_the_limit() {
        let mut statuses = Statuses::default();
        let numbered = |time: usize| status([TaskRunning, TaskKilling][time % 2], time);
        for time in 0..=MAX_STATUSES_PER_TASK {
            assert!(statuses.push(&numbered(time)));
        }
        assert!(
            statuses
                .iter()
                .eq((1..=MAX_STATUSES_PER_TASK).map(numbered))
        );
    }
}
