//! An agent's memory of launches. A launch replaces the previous one in each of its slots.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use messages::v1::{TaskInfo, TaskState, TaskStatus};
use model::{FrameworkId, TaskId};
use serde::{Deserialize, Serialize};

use super::{Launch, Note, Recall, Recalled};
use crate::results::End;

/// Maximum number of slots. The one with the oldest launch makes way.
pub const MAX_REMEMBERED_LAUNCHES: usize = 10_000;

/// Maximum size of a note. The agent forgets a larger one at once.
const MAX_NOTE_BYTES: usize = 4096;

/// The place of a launch in the memory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Slot(FrameworkId, Subject);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Subject {
    /// The latest launch of all.
    Revision,
    Writer(String),
    /// A run by a schedule or by parents. A later requested run doesn't tell which of those have had their runs.
    AutomaticRun(String),
    RequestedRun(String),
}

/// The launches of all frameworks.
#[derive(Debug, Clone, Default)]
pub struct Memory {
    launches: BTreeMap<Slot, Launch>,
    /// The slots of the attempts that have not ended.
    running: BTreeMap<(FrameworkId, TaskId), Slot>,
    complete_since: u64,
    changed: BTreeSet<Slot>,
}

impl Memory {
    /// Continues with stored launches.
    pub fn new(launches: BTreeMap<Slot, Launch>, complete_since: u64) -> Self {
        let running = launches.iter().filter(|(_, launch)| launch.is_running());
        let running =
            running.map(|(slot, launch)| ((slot.0.clone(), launch.task.clone()), slot.clone()));
        Self {
            running: running.collect(),
            launches,
            complete_since,
            changed: BTreeSet::new(),
        }
    }

    /// Returns [`Recalled::complete_since`], which must be stored with the launches.
    pub const fn complete_since(&self) -> u64 {
        self.complete_since
    }

    /// Returns the number of slots in use.
    pub fn slot_count(&self) -> usize {
        self.launches.len()
    }

    /// Records a task if it has a note. `now` is in milliseconds since 1970.
    pub fn record_start(&mut self, framework: &FrameworkId, task: &TaskInfo, now: u64) {
        let Some(text) = Note::text_in(task) else {
            return;
        };
        let note = serde_json::from_str::<Note>(text).ok();
        let Some(Note {
            number,
            leader,
            run,
            writer,
        }) = note.filter(|_| text.len() <= MAX_NOTE_BYTES)
        else {
            self.complete_since = self.complete_since.max(now);
            return;
        };
        let mut put = |subject, run, writer| {
            let launch = Launch {
                note: Note {
                    number,
                    leader,
                    run,
                    writer,
                },
                task: (&task.task_id).into(),
                agent: (&task.agent_id).into(),
                arrived: now,
                end: None,
            };
            self.put(Slot(framework.clone(), subject), launch);
        };
        put(Subject::Revision, None, None);
        if let Some(writer) = writer {
            put(Subject::Writer(writer.workload.clone()), None, Some(writer));
        }
        match run {
            Some(run) if run.cause.is_automatic() => {
                put(Subject::AutomaticRun(run.job.clone()), Some(run), None)
            }
            Some(run) => put(Subject::RequestedRun(run.job.clone()), Some(run), None),
            None => {}
        }
    }

    /// Records the terminal status of a task, if that is a remembered attempt.
    pub fn record_end(&mut self, framework: &FrameworkId, status: &TaskStatus) {
        if let Some(slot) = self
            .running
            .remove(&(framework.clone(), (&status.task_id).into()))
            && let Some(launch) = self.launches.get_mut(&slot)
        {
            launch.end = Some(End::of(status));
            self.changed.insert(slot);
        }
    }

    /// Answers a scheduler. `exists` tells whether the agent still has a task.
    pub fn recall(&self, request: &Recall, exists: impl Fn(&TaskId) -> bool) -> Recalled {
        let first = Slot(request.framework.clone(), Subject::Revision);
        let own =
            (self.launches.range(first..)).take_while(|(slot, _)| slot.0 == request.framework);
        let mut launches: Vec<_> = own
            .map(|(_, launch)| launch)
            .filter(|launch| request.wants(launch))
            .cloned()
            .collect();
        // A task can vanish without a status, such as when its agent gets a new ID.
        for launch in &mut launches {
            if launch.is_running() && !exists(&launch.task) {
                launch.end = Some(End::of(&TaskStatus {
                    state: TaskState::TaskGone.into(),
                    message: Some("Its agent has lost the task".to_owned()),
                    ..TaskStatus::default()
                }));
            }
        }
        Recalled {
            launches,
            complete_since: self.complete_since,
        }
    }

    /// Returns the slots that have changed since the last call. `None` for one that is empty now.
    pub fn take_changes(&mut self) -> impl Iterator<Item = (Slot, Option<Launch>)> {
        mem::take(&mut self.changed).into_iter().map(|slot| {
            let launch = self.launches.get(&slot).cloned();
            (slot, launch)
        })
    }

    fn put(&mut self, slot: Slot, mut launch: Launch) {
        if let Some(former) = self.remove(&slot)
            && let Some((former, writer)) = former.note.writer.zip(launch.note.writer.as_mut())
        {
            writer.launches = writer.launches.max(former.launches);
        }
        if self.launches.len() >= MAX_REMEMBERED_LAUNCHES
            && let Some((oldest, forgotten)) = self
                .launches
                .iter()
                .min_by_key(|(_, launch)| launch.arrived)
        {
            self.complete_since = self.complete_since.max(forgotten.arrived);
            self.remove(&oldest.clone());
        }
        if launch.is_running() {
            self.running
                .insert((slot.0.clone(), launch.task.clone()), slot.clone());
        }
        self.changed.insert(slot.clone());
        self.launches.insert(slot, launch);
    }

    fn remove(&mut self, slot: &Slot) -> Option<Launch> {
        let launch = self.launches.remove(slot)?;
        if launch.is_running() {
            self.running.remove(&(slot.0.clone(), launch.task.clone()));
        }
        self.changed.insert(slot.clone());
        Some(launch)
    }
}

impl Launch {
    /// Returns whether it is a job's attempt that has not ended.
    pub const fn is_running(&self) -> bool {
        self.note.run.is_some() && self.end.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::launches::{Attempt, Cause, LeaderId, Lineage};

    fn start(memory: &mut Memory, job: &str, number: u64, cause: Cause) -> TaskStatus {
        let mut task = TaskInfo::default();
        task.task_id.value = format!("{job}-{number}");
        let run = Attempt {
            job: job.to_owned(),
            number,
            due: 0,
            cause,
            launches: 1,
            failures: 0,
            remaining: None,
        };
        let note = Note {
            run: Some(run),
            ..Note::new(LeaderId(1), number)
        };
        note.add_to(&mut task);
        memory.record_start(&"F".into(), &task, number);
        TaskStatus {
            task_id: task.task_id,
            state: TaskState::TaskFinished.into(),
            ..TaskStatus::default()
        }
    }

    /// Returns the number and the last state of each attempt in an answer.
    fn recall(
        memory: &Memory,
        framework: &str,
        after: u64,
        exists: bool,
    ) -> Vec<(u64, Option<TaskState>)> {
        let request = Recall {
            framework: framework.into(),
            after,
            lineage: Lineage::default(),
            tasks: BTreeSet::new(),
        };
        let launches = memory.recall(&request, |_| exists).launches;
        let attempt = |launch: &Launch| {
            Some((
                launch.note.run.as_ref()?.number,
                launch.end.as_ref().map(|end| end.status().state()),
            ))
        };
        launches.iter().filter_map(attempt).collect()
    }

    #[test]
    fn the_latest_automatic_and_the_latest_requested_run_outlive_a_restart() {
        let mut memory = Memory::default();
        start(&mut memory, "job", 1, Cause::Schedule { until: 1 });
        let end = start(&mut memory, "job", 2, Cause::Schedule { until: 2 });
        start(&mut memory, "job", 3, Cause::Request);
        let stored = memory
            .take_changes()
            .filter_map(|(slot, launch)| Some((slot, launch?)));
        let mut memory = Memory::new(stored.collect(), 0);
        memory.record_end(&"F".into(), &end);

        assert_eq!(
            recall(&memory, "F", 0, true),
            [(2, Some(TaskState::TaskFinished)), (3, None)]
        );
        assert_eq!(
            recall(&memory, "F", 2, false),
            [(3, Some(TaskState::TaskGone))]
        );
        assert_eq!(recall(&memory, "another", 0, true), []);
    }

    #[test]
    fn a_full_memory_says_what_it_has_forgotten() {
        let mut memory = Memory::default();
        for number in 1..=MAX_REMEMBERED_LAUNCHES as u64 + 1 {
            start(&mut memory, &format!("job{number}"), number, Cause::Request);
        }
        assert_eq!(
            (memory.slot_count(), memory.complete_since()),
            (MAX_REMEMBERED_LAUNCHES, 2)
        );
    }
}
