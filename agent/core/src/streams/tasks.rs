//! The status update streams of tasks.

use messages::internal::StatusUpdate;
use model::ids::{FrameworkId, TaskId};
use model::task_state::TaskStateExt;
use uuid::Uuid;

use super::{StatusStreams, Stream, Update};
use crate::checkpoint::UpdatesRecord;
use crate::timer::Timer;

type Key = (FrameworkId, TaskId);

impl Update for StatusUpdate {
    type Key = Key;

    const RETRY_TIMER: Timer = Timer::StatusRetry;

    fn key(&self) -> Key {
        (
            FrameworkId::from(&self.framework_id),
            TaskId::from(&self.status.task_id),
        )
    }

    fn is_terminal(&self) -> bool {
        self.status.state().is_terminal()
    }
}

impl StatusStreams<StatusUpdate> {
    /// Returns whether an update was added before.
    pub(crate) fn knows(&self, framework: &FrameworkId, task: &TaskId, uuid: &Uuid) -> bool {
        let key = (framework.clone(), task.clone());
        self.streams
            .get(&key)
            .is_some_and(|stream| stream.knows(uuid))
    }

    /// Returns the first unacknowledged update of a task, even if it was not sent yet.
    pub(crate) fn head(&self, framework: &FrameworkId, task: &TaskId) -> Option<&StatusUpdate> {
        let stream = self.streams.get(&(framework.clone(), task.clone()))?;
        stream.pending.front().map(|(_, update)| update)
    }

    /// Returns the keys of a framework's streams.
    pub(crate) fn keys_of(&self, framework: &FrameworkId) -> Vec<Key> {
        let first = (framework.clone(), TaskId::from(""));
        self.streams
            .range(first..)
            .take_while(|((owner, _), _)| owner == framework)
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// Removes all streams of a framework.
    pub(crate) fn forget(&mut self, framework: &FrameworkId) {
        for key in self.keys_of(framework) {
            self.close(key);
        }
    }

    /// Removes the stream of an earlier task with the same id.
    pub(crate) fn forget_task(&mut self, framework: &FrameworkId, task: &TaskId) {
        self.close((framework.clone(), task.clone()));
    }

    /// Restores a stream that an earlier agent has written.
    pub(crate) fn restore(&mut self, framework: FrameworkId, task: TaskId, record: UpdatesRecord) {
        let with_uuid = |update: StatusUpdate| {
            let uuid = Uuid::from_slice(update.uuid.as_ref()?).ok()?;
            Some((uuid, update))
        };
        let stream = Stream {
            is_checkpointed: true,
            pending: record.pending.into_iter().filter_map(with_uuid).collect(),
            acknowledged: (record.acknowledged.into_iter())
                .map(Uuid::from_bytes)
                .collect(),
            ..Stream::default()
        };
        self.streams.insert((framework, task), stream);
    }

    /// Returns the streams that have changed since the last call. `None` stands for a closed one.
    pub(crate) fn changes(&mut self) -> Vec<(Key, Option<UpdatesRecord>)> {
        let record = |stream: &Stream<StatusUpdate>| UpdatesRecord {
            pending: stream.pending.iter().map(|(_, it)| it.clone()).collect(),
            acknowledged: (stream.acknowledged.iter())
                .map(|uuid| uuid.into_bytes())
                .collect(),
        };
        let changed = std::mem::take(&mut self.changed).into_iter();
        let changes = changed.map(|key| {
            let stream = self.streams.get(&key).map(record);
            (key, stream)
        });
        changes.collect()
    }
}
