//! Status update streams. The updates of each task or operation are sent to the master one at a time
//! and in order. Each is repeated until it is acknowledged.

mod tasks;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use thiserror::Error;
use uuid::Uuid;

use crate::limits::{
    MAX_PENDING_UPDATES_PER_TASK, MAX_REMEMBERED_UPDATES_PER_TASK, MAX_STATUS_RETRY_INTERVAL,
    MIN_STATUS_RETRY_INTERVAL,
};
use crate::timer::Timer;
use crate::turn::Turn;

/// A status update of a task or of an operation.
pub(crate) trait Update: Clone {
    /// Identifies the task or the operation.
    type Key: Clone + Ord + std::fmt::Debug;

    /// The timer for retries of such updates.
    const RETRY_TIMER: Timer;

    /// Returns the key of the update's stream.
    fn key(&self) -> Self::Key;

    /// Returns whether this is the last update of its stream.
    fn is_terminal(&self) -> bool;
}

/// The status update streams of all tasks, or of all operations. They are paused until the agent is registered.
#[derive(Debug)]
pub(crate) struct StatusStreams<U: Update> {
    paused: bool,
    streams: BTreeMap<U::Key, Stream<U>>,
    /// Retry time of each stream's head.
    due: BTreeSet<(Duration, U::Key)>,
    /// Time at which the timer fires, if it is set.
    armed: Option<Duration>,
    /// Streams that have changed since they were last written.
    changed: BTreeSet<U::Key>,
}

/// The status updates of one task or operation.
#[derive(Debug)]
struct Stream<U> {
    /// Whether changes of the stream are written.
    is_checkpointed: bool,
    /// Unacknowledged updates, oldest first. Only the first one, the head, is sent.
    pending: VecDeque<(Uuid, U)>,
    /// Acknowledged updates, oldest first.
    acknowledged: VecDeque<Uuid>,
    /// Retry time of the head, if it was sent.
    deadline: Option<Duration>,
    /// The last delay between retries.
    interval: Duration,
}

/// The result of adding an update to its stream.
#[derive(Debug, PartialEq)]
pub(crate) enum Taken<U> {
    /// The update is the head, and must be sent now.
    Send(Box<U>),
    /// The update waits for earlier ones, or for a master.
    Queued,
    /// The update is already known.
    Duplicate,
    /// The update was refused, because too many are unacknowledged.
    Overflow,
}

/// The result of an acknowledgement.
#[derive(Debug, PartialEq)]
pub(crate) struct Acknowledged<U> {
    /// Whether the acknowledged update was terminal. If so, the stream is closed.
    pub(crate) terminal: bool,
    /// The next update, to be sent now.
    pub(crate) next: Option<Box<U>>,
}

/// The reason why an acknowledgement is ignored.
#[derive(Debug, PartialEq, Error)]
pub(crate) enum AcknowledgeError {
    /// The stream is unknown or closed.
    #[error("Cannot find the status update stream")]
    UnknownStream,
    /// No update is outstanding.
    #[error("Unexpected status update acknowledgement {0}: no update is outstanding")]
    Unexpected(Uuid),
    /// Another update is outstanding.
    #[error("Unexpected status update acknowledgement (received {received}, expecting {expected})")]
    NotTheHead { received: Uuid, expected: Uuid },
}

impl<U: Update> Default for StatusStreams<U> {
    fn default() -> Self {
        Self {
            paused: true,
            streams: BTreeMap::new(),
            due: BTreeSet::new(),
            armed: None,
            changed: BTreeSet::new(),
        }
    }
}

impl<U> Default for Stream<U> {
    fn default() -> Self {
        Self {
            is_checkpointed: false,
            pending: VecDeque::new(),
            acknowledged: VecDeque::new(),
            deadline: None,
            interval: Duration::ZERO,
        }
    }
}

impl<U: Update> StatusStreams<U> {
    /// Adds an update to its stream. `is_checkpointed` says whether the stream must be written.
    pub(crate) fn update(
        &mut self,
        uuid: Uuid,
        update: U,
        is_checkpointed: bool,
        now: Duration,
    ) -> Taken<U> {
        let key = update.key();
        let stream = self.streams.entry(key.clone()).or_default();
        stream.is_checkpointed |= is_checkpointed;
        if stream.knows(&uuid) {
            return Taken::Duplicate;
        }
        let terminal = update.is_terminal();
        if stream.pending.len() >= MAX_PENDING_UPDATES_PER_TASK && !terminal {
            return Taken::Overflow;
        }
        let head = stream.pending.is_empty();
        stream.pending.push_back((uuid, update));
        if stream.is_checkpointed {
            self.changed.insert(key.clone());
        }
        if self.paused || !head {
            return Taken::Queued;
        }
        match self.send_head(&key, MIN_STATUS_RETRY_INTERVAL, now) {
            Some(update) => Taken::Send(update),
            None => Taken::Queued,
        }
    }

    /// Handles the acknowledgement of an update.
    pub(crate) fn acknowledge(
        &mut self,
        key: &U::Key,
        uuid: Uuid,
        now: Duration,
    ) -> Result<Acknowledged<U>, AcknowledgeError> {
        let Some(stream) = self.streams.get_mut(key) else {
            return Err(AcknowledgeError::UnknownStream);
        };
        let (expected, update) = stream
            .pending
            .front()
            .ok_or(AcknowledgeError::Unexpected(uuid))?;
        if *expected != uuid {
            return Err(AcknowledgeError::NotTheHead {
                received: uuid,
                expected: *expected,
            });
        }
        let terminal = update.is_terminal();
        stream.pending.pop_front();
        stream.remember(uuid);
        if stream.is_checkpointed {
            self.changed.insert(key.clone());
        }
        if let Some(deadline) = stream.deadline.take() {
            self.due.remove(&(deadline, key.clone()));
        }
        if terminal {
            self.streams.remove(key);
            return Ok(Acknowledged {
                terminal,
                next: None,
            });
        }
        let next = match self.paused {
            true => None,
            false => self.send_head(key, MIN_STATUS_RETRY_INTERVAL, now),
        };
        Ok(Acknowledged { terminal, next })
    }

    /// Drops the updates before a stream's terminal one. Returns that update if it must be sent now.
    pub(crate) fn skip_to_end(&mut self, key: &U::Key, now: Duration) -> Option<Box<U>> {
        let pending = &self.streams.get(key)?.pending;
        let end = pending.iter().position(|(_, it)| it.is_terminal())?;
        let skipped: Vec<_> = pending.iter().take(end).map(|(uuid, _)| *uuid).collect();
        let mut next = None;
        for uuid in skipped {
            next = self.acknowledge(key, uuid, now).ok()?.next;
        }
        next
    }

    /// Stops sending updates, because there is no master.
    pub(crate) fn pause(&mut self) {
        self.paused = true;
        self.due.clear();
        for stream in self.streams.values_mut() {
            stream.deadline = None;
        }
    }

    /// Starts sending updates. Returns the heads of all streams, to be sent now.
    pub(crate) fn resume(&mut self, now: Duration) -> Vec<U> {
        self.paused = false;
        self.resend(self.streams.keys().cloned().collect(), now)
    }

    /// Returns the heads of these streams, to be sent now. The streams must not be paused.
    pub(crate) fn resend(&mut self, keys: Vec<U::Key>, now: Duration) -> Vec<U> {
        keys.iter()
            .filter_map(|key| self.send_head(key, MIN_STATUS_RETRY_INTERVAL, now))
            .map(|update| *update)
            .collect()
    }

    /// Returns the heads whose acknowledgement is overdue, to be sent again.
    pub(crate) fn retry(&mut self, now: Duration) -> Vec<U> {
        self.armed = None;
        let mut updates = Vec::new();
        while let Some((deadline, key)) = self.due.first().cloned() {
            if deadline > now {
                break;
            }
            self.due.pop_first();
            let Some(stream) = self.streams.get_mut(&key) else {
                continue;
            };
            stream.deadline = None;
            let interval = (stream.interval * 2).min(MAX_STATUS_RETRY_INTERVAL);
            updates.extend(self.send_head(&key, interval, now).map(|update| *update));
        }
        updates
    }

    fn close(&mut self, key: U::Key) {
        let Some(stream) = self.streams.remove(&key) else {
            return;
        };
        if let Some(deadline) = stream.deadline {
            self.due.remove(&(deadline, key.clone()));
        }
        if stream.is_checkpointed {
            self.changed.insert(key);
        }
    }

    /// Sets the timer, unless it already fires in time. A timer that fires too early is harmless,
    /// and cheaper than one that is changed with every acknowledgement.
    pub(crate) fn arm(&mut self, turn: &mut Turn<'_, '_>) {
        let Some((deadline, _)) = self.due.first() else {
            return;
        };
        if self.armed.is_none_or(|armed| *deadline < armed) {
            self.armed = Some(*deadline);
            turn.set_timer(U::RETRY_TIMER, deadline.saturating_sub(turn.env.now));
        }
    }

    /// Returns the head of a stream, and schedules its retry.
    fn send_head(&mut self, key: &U::Key, interval: Duration, now: Duration) -> Option<Box<U>> {
        let stream = self.streams.get_mut(key)?;
        let (_, update) = stream.pending.front()?;
        let update = Box::new(update.clone());
        if let Some(deadline) = stream.deadline.take() {
            self.due.remove(&(deadline, key.clone()));
        }
        stream.interval = interval;
        stream.deadline = Some(now + interval);
        self.due.insert((now + interval, key.clone()));
        Some(update)
    }
}

impl<U> Stream<U> {
    fn knows(&self, uuid: &Uuid) -> bool {
        self.acknowledged.contains(uuid) || self.pending.iter().any(|(pending, _)| pending == uuid)
    }

    fn remember(&mut self, uuid: Uuid) {
        if self.acknowledged.len() >= MAX_REMEMBERED_UPDATES_PER_TASK {
            self.acknowledged.pop_front();
        }
        self.acknowledged.push_back(uuid);
    }
}

#[cfg(test)]
mod tests {
    use messages::internal::StatusUpdate;
    use messages::v1;
    use model::ids::{FrameworkId, TaskId};
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{framework_id, uuid};

    type Streams = StatusStreams<StatusUpdate>;

    const START: Duration = Duration::from_secs(100);

    fn update(task: &str, state: v1::TaskState, number: u8) -> (Uuid, StatusUpdate) {
        let status = v1::TaskStatus {
            task_id: TaskId::from(task).to_proto(),
            state: state as i32,
            ..Default::default()
        };
        let update = StatusUpdate {
            framework_id: framework_id().to_proto(),
            uuid: Some(uuid(number).as_bytes().to_vec().into()),
            status,
            ..Default::default()
        };
        (uuid(number), update)
    }

    fn resumed() -> Streams {
        let mut streams = Streams::default();
        assert!(streams.resume(START).is_empty());
        streams
    }

    fn take(streams: &mut Streams, state: v1::TaskState, number: u8) -> Taken<StatusUpdate> {
        let (uuid, update) = update("t", state, number);
        streams.update(uuid, update, true, START)
    }

    fn acknowledge(
        streams: &mut Streams,
        number: u8,
    ) -> Result<Acknowledged<StatusUpdate>, AcknowledgeError> {
        streams.acknowledge(&(framework_id(), TaskId::from("t")), uuid(number), START)
    }

    #[test]
    fn only_the_head_is_outstanding() {
        let mut streams = resumed();
        let starting = take(&mut streams, v1::TaskState::TaskStarting, 1);
        assert!(matches!(starting, Taken::Send(_)));
        assert_eq!(
            take(&mut streams, v1::TaskState::TaskRunning, 2),
            Taken::Queued
        );
        assert_eq!(
            take(&mut streams, v1::TaskState::TaskRunning, 2),
            Taken::Duplicate
        );
        assert_eq!(
            acknowledge(&mut streams, 2),
            Err(AcknowledgeError::NotTheHead {
                received: uuid(2),
                expected: uuid(1)
            })
        );
        let next = acknowledge(&mut streams, 1).unwrap().next.unwrap();
        assert_eq!(next.status.state(), v1::TaskState::TaskRunning);
        assert_eq!(
            take(&mut streams, v1::TaskState::TaskStarting, 1),
            Taken::Duplicate
        );
    }

    #[test]
    fn the_terminal_acknowledgement_closes_the_stream() {
        let mut streams = resumed();
        take(&mut streams, v1::TaskState::TaskFinished, 1);
        let done = acknowledge(&mut streams, 1).unwrap();
        assert_eq!(
            done,
            Acknowledged {
                terminal: true,
                next: None
            }
        );
        assert!(streams.due.is_empty());
        assert!(matches!(
            acknowledge(&mut streams, 1),
            Err(AcknowledgeError::UnknownStream)
        ));
    }

    #[test]
    fn the_delay_between_retries_doubles_up_to_its_maximum() {
        let mut streams = resumed();
        take(&mut streams, v1::TaskState::TaskRunning, 1);
        let mut now = START;
        let mut waits = Vec::new();
        for _ in 0..9 {
            let (deadline, _) = streams.due.first().cloned().unwrap();
            assert!(
                streams
                    .retry(deadline - Duration::from_millis(1))
                    .is_empty()
            );
            assert_eq!(streams.retry(deadline).len(), 1);
            waits.push((deadline - now).as_secs());
            now = deadline;
        }
        assert_eq!(waits, [10, 20, 40, 80, 160, 320, 600, 600, 600]);
    }

    #[test]
    fn nothing_is_sent_without_a_master() {
        let mut streams = resumed();
        take(&mut streams, v1::TaskState::TaskStarting, 1);
        streams.pause();
        assert!(streams.retry(START + Duration::from_secs(1000)).is_empty());
        assert_eq!(
            take(&mut streams, v1::TaskState::TaskRunning, 2),
            Taken::Queued
        );
        assert_eq!(acknowledge(&mut streams, 1).unwrap().next, None);
        let heads = streams.resume(START);
        assert_eq!(heads.len(), 1);
        assert_eq!(heads[0].status.state(), v1::TaskState::TaskRunning);
    }

    #[test]
    fn too_many_unacknowledged_updates_are_not_taken_unless_terminal() {
        let mut streams = resumed();
        let (_, template) = update("t", v1::TaskState::TaskRunning, 0);
        for number in 0..MAX_PENDING_UPDATES_PER_TASK as u128 {
            streams.update(Uuid::from_u128(number), template.clone(), true, START);
        }
        assert_eq!(
            take(&mut streams, v1::TaskState::TaskRunning, 1),
            Taken::Overflow
        );
        assert_eq!(
            take(&mut streams, v1::TaskState::TaskFailed, 2),
            Taken::Queued
        );
    }

    #[test]
    fn forgetting_a_framework_removes_its_streams() {
        let mut streams = resumed();
        take(&mut streams, v1::TaskState::TaskRunning, 1);
        streams.forget(&FrameworkId::from("m-0000"));
        assert_eq!(streams.streams.len(), 1);
        streams.forget(&framework_id());
        assert!(streams.streams.is_empty() && streams.due.is_empty());
    }

    proptest! {
        /// Checks that updates are acknowledged in order, each exactly once, even if messages are
        /// lost or repeated.
        #[test]
        fn updates_arrive_in_order(script in prop::collection::vec(0u8..5, 0..200)) {
            let mut streams = resumed();
            let mut now = START;
            let mut made = 0u8;
            let mut seen: Vec<u8> = Vec::new();
            let mut wire: Vec<StatusUpdate> = Vec::new();
            for step in script {
                match step {
                    0 if made < 250 => {
                        made += 1;
                        let (uuid, update) = update("t", v1::TaskState::TaskRunning, made);
                        if let Taken::Send(update) = streams.update(uuid, update, false, now) {
                            wire.push(*update);
                        }
                    }
                    1 => wire.clear(),
                    2 => {
                        now += Duration::from_secs(700);
                        wire.extend(streams.retry(now));
                    }
                    3 => {
                        streams.pause();
                        wire.extend(streams.resume(now));
                    }
                    _ => {
                        let Some(update) = wire.pop() else { continue };
                        let uuid = Uuid::from_slice(update.uuid.as_ref().unwrap()).unwrap();
                        let number = uuid.as_bytes()[0];
                        let done =
                            streams.acknowledge(&(framework_id(), TaskId::from("t")), uuid, now);
                        if let Ok(done) = done {
                            seen.push(number);
                            wire.extend(done.next.map(|update| *update));
                        }
                    }
                }
            }
            prop_assert_eq!(seen.clone(), (1..=seen.len() as u8).collect::<Vec<_>>());
        }
    }
}
