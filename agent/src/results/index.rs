//! The index of results: an append-only file for each batch, with its tasks and sandboxes.
//!
//! A line has a task's launch, or `-` if it is about the batch, and then a [`Line`] as JSON. So a reader skips the
//! lines that it doesn't need without parsing them. Each line *starts* with a newline, so that one that was cut off
//! can't spoil the next. Lines may be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead as _, Read as _, Write as _};
use std::sync::Arc;
use std::time::Duration;

use agent_core::results::{ResultEvent, Retention, SandboxId, StoredResults};
use extensions::results::{
    BatchId, End, Found, FoundTask, Holdings, MAX_FOUND_TASKS, Review, Survey,
};
use model::{AgentId, ExecutorId, FrameworkId, TaskId};
use serde::{Deserialize, Serialize};
use tracing::{error, warn};

use super::files::ResultFiles;

/// Time without a review after which a batch is released. It begins anew with each start of the agent, so no clock shortens it.
pub(super) const MAX_SILENCE: Duration = Duration::from_secs(30 * 24 * 3600);

/// Maximum size of the lines that wait for room on the disk. Further lines about tasks are dropped.
const MAX_UNWRITTEN_BYTES: usize = 16 << 20;

/// A line of a batch's file.
#[derive(Debug, Serialize, Deserialize)]
enum Line {
    /// The batch's scheduler, and the time of the line.
    Reviewed(String, Duration),
    Kept(SandboxId),
    Lost(SandboxId),
    Started(FrameworkId, TaskId, AgentId, ExecutorId, Duration),
    Ended(FrameworkId, TaskId, End),
}

/// The index. It holds the batches in memory, and reads their tasks from the disk.
#[derive(Debug)]
pub(crate) struct Index {
    files: Arc<dyn ResultFiles>,
    batches: BTreeMap<BatchId, IndexedBatch>,
    /// The lines that are not in their files yet.
    unwritten: BTreeMap<BatchId, Vec<u8>>,
    unwritten_bytes: usize,
    is_failing: bool,
    /// Changes that the core has not been told.
    changes: BTreeMap<BatchId, Retention>,
    sandbox_count: usize,
    /// Number of losses since they were last taken.
    losses: u64,
}

#[derive(Debug, Default)]
struct IndexedBatch {
    scheduler: String,
    /// The time since the last review.
    silence: Duration,
    is_collected: bool,
    sandbox_count: usize,
    lost: BTreeSet<ExecutorId>,
    /// The IDs under which the agent has made the sandboxes.
    agent_ids: BTreeSet<AgentId>,
}

impl Index {
    /// Reads the index, and returns it with the kept sandboxes. Those that have vanished count as lost.
    pub(crate) fn open(files: Arc<dyn ResultFiles>) -> io::Result<(Self, StoredResults)> {
        let mut index = Self {
            files,
            batches: BTreeMap::new(),
            unwritten: BTreeMap::new(),
            unwritten_bytes: 0,
            is_failing: false,
            changes: BTreeMap::new(),
            sandbox_count: 0,
            losses: 0,
        };
        let mut stored = StoredResults::new();
        for id in index.files.list()? {
            match index.load(id)? {
                Some(kept) => drop(stored.insert(id, kept)),
                None => index.remove_file(id),
            }
        }
        Ok((index, stored))
    }

    /// Reads a batch, and returns its kept sandboxes. Returns `None` if the file has lost its scheduler's name.
    fn load(&mut self, id: BatchId) -> io::Result<Option<BTreeSet<SandboxId>>> {
        let (mut scheduler, mut kept, mut lost) = (None, BTreeSet::new(), BTreeSet::new());
        let is_wanted = |launch: Option<u64>| launch.is_none();
        self.read(id, is_wanted, |_, line| match line {
            Line::Reviewed(name, _) => scheduler = Some(name),
            Line::Kept(sandbox) => drop(kept.insert(sandbox)),
            Line::Lost(sandbox) => drop(lost.insert(sandbox)),
            Line::Started(..) | Line::Ended(..) => {}
        })?;
        let Some(scheduler) = scheduler else {
            return Ok(None);
        };
        let is_gone = |it: &SandboxId| lost.contains(it) || self.files.is_missing(it);
        let (gone, kept): (BTreeSet<_>, BTreeSet<_>) = kept.into_iter().partition(is_gone);
        self.sandbox_count += kept.len();
        let batch = IndexedBatch {
            scheduler,
            silence: Duration::ZERO,
            is_collected: false,
            sandbox_count: kept.len(),
            agent_ids: kept.iter().map(|sandbox| sandbox.agent.clone()).collect(),
            lost: gone.into_iter().chain(lost).map(|it| it.executor).collect(),
        };
        self.batches.insert(id, batch);
        Ok(Some(kept))
    }

    pub(super) fn batch_count(&self) -> usize {
        self.batches.len()
    }

    pub(super) const fn sandbox_count(&self) -> usize {
        self.sandbox_count
    }

    pub(super) fn has_unwritten(&self) -> bool {
        !self.unwritten.is_empty()
    }

    pub(super) fn take_changes(&mut self) -> BTreeMap<BatchId, Retention> {
        std::mem::take(&mut self.changes)
    }

    pub(super) fn take_losses(&mut self) -> u64 {
        std::mem::take(&mut self.losses)
    }

    /// Adds an event. Only a task's start brings a released batch back.
    pub(super) fn record(&mut self, event: ResultEvent, now: Duration) {
        match event {
            ResultEvent::Started { scheduler, task } => {
                if !self.batches.contains_key(&task.batch) {
                    self.add_batch(task.batch, scheduler, now);
                }
                let (agent, executor) = (task.agent, task.executor);
                let line = Line::Started(task.framework, task.task, agent, executor, task.started);
                self.push(task.batch, Some(task.launch), &line);
            }
            ResultEvent::Ended {
                batch,
                launch,
                framework,
                task,
                end,
            } => self.push(batch, Some(launch), &Line::Ended(framework, task, end)),
            ResultEvent::Kept(id, sandbox) => {
                if let Some(batch) = self.batches.get_mut(&id) {
                    batch.agent_ids.insert(sandbox.agent.clone());
                    batch.sandbox_count += 1;
                    self.sandbox_count += 1;
                    self.push(id, None, &Line::Kept(sandbox));
                }
            }
            ResultEvent::Lost(id, sandbox) => {
                if let Some(batch) = self.batches.get_mut(&id) {
                    batch.lost.insert(sandbox.executor.clone());
                    batch.sandbox_count = batch.sandbox_count.saturating_sub(1);
                    self.sandbox_count = self.sandbox_count.saturating_sub(1);
                    self.losses += 1;
                    self.push(id, None, &Line::Lost(sandbox));
                }
            }
        }
    }

    fn add_batch(&mut self, id: BatchId, scheduler: String, now: Duration) {
        let line = Line::Reviewed(scheduler.clone(), now);
        let batch = IndexedBatch {
            scheduler,
            ..IndexedBatch::default()
        };
        self.batches.insert(id, batch);
        self.push(id, None, &line);
    }

    /// Applies a review, and returns the scheduler's remaining batches.
    pub(super) fn review(&mut self, review: &Review) -> Holdings {
        let (mut holdings, mut released) = (Holdings::default(), Vec::new());
        let all = self.batches.iter_mut();
        for (&id, batch) in all.filter(|(_, it)| it.scheduler == review.scheduler) {
            if review.released.contains(&id) {
                released.push(id);
                continue;
            }
            batch.silence = Duration::ZERO;
            let is_collected = review.collected.contains(&id);
            if std::mem::replace(&mut batch.is_collected, is_collected) != is_collected {
                let retention = if is_collected {
                    Retention::Collected
                } else {
                    Retention::Uncollected
                };
                self.changes.insert(id, retention);
            }
            holdings.batches.insert(id, batch.lost.clone());
            holdings.agent_ids.extend(batch.agent_ids.iter().cloned());
        }
        for id in released {
            self.release(id);
        }
        holdings
    }

    /// Lets time pass, and releases the batches whose scheduler has been silent for too long.
    pub(super) fn expire(&mut self, elapsed: Duration) {
        let mut expired = Vec::new();
        for (id, batch) in &mut self.batches {
            batch.silence += elapsed;
            expired.extend((batch.silence >= MAX_SILENCE).then_some(*id));
        }
        for id in expired {
            warn!(batch = %id, "releasing results: their scheduler has been silent for 30 days");
            self.release(id);
        }
    }

    fn release(&mut self, id: BatchId) {
        let batch = self.batches.remove(&id).unwrap_or_default();
        self.sandbox_count = self.sandbox_count.saturating_sub(batch.sandbox_count);
        self.unwritten_bytes -= self.unwritten.remove(&id).map_or(0, |it| it.len());
        self.changes.insert(id, Retention::Released);
        self.remove_file(id);
    }

    fn remove_file(&self, id: BatchId) {
        if let Err(error) = self.files.remove(id) {
            warn!(batch = %id, "cannot remove the index of results: {error}");
        }
    }

    /// Returns the first [`MAX_FOUND_TASKS`] tasks that a scheduler asks for.
    pub(super) fn survey(&self, survey: &Survey) -> io::Result<Found> {
        let mut found = Found::default();
        for (id, &since) in &survey.since {
            let room = MAX_FOUND_TASKS - found.tasks.len();
            let batch = self.batches.get(id);
            if room > 0 && batch.is_some_and(|it| it.scheduler == survey.scheduler) {
                found.tasks.extend(self.tasks(*id, since, room)?);
            }
        }
        Ok(found)
    }

    /// Returns the first `max` tasks of a batch from the launch `since` on.
    fn tasks(&self, batch: BatchId, since: u64, max: usize) -> io::Result<Vec<FoundTask>> {
        let mut tasks = BTreeMap::new();
        let is_wanted = |launch: Option<u64>| launch.is_some_and(|it| it >= since);
        self.read(batch, is_wanted, |launch, line| match (launch, line) {
            (Some(launch), Line::Started(framework, task, agent, executor, started)) => {
                let key = (launch, framework.clone(), task.clone());
                tasks.entry(key).or_insert(FoundTask {
                    batch,
                    launch,
                    task,
                    framework,
                    agent,
                    executor,
                    started,
                    end: None,
                });
                if tasks.len() > max {
                    tasks.pop_last();
                }
            }
            (Some(launch), Line::Ended(framework, task, end)) => {
                if let Some(task) = tasks.get_mut(&(launch, framework, task)) {
                    task.end = Some(end);
                }
            }
            _ => {}
        })?;
        Ok(tasks.into_values().collect())
    }

    /// Visits the intact lines of a batch whose launch is wanted, including the unwritten ones.
    fn read(
        &self,
        id: BatchId,
        is_wanted: impl Fn(Option<u64>) -> bool,
        mut visit: impl FnMut(Option<u64>, Line),
    ) -> io::Result<()> {
        let unwritten = self.unwritten.get(&id).map_or(&[][..], Vec::as_slice);
        for bytes in self.files.read(id)?.chain(unwritten).split(b'\n') {
            let bytes = bytes?;
            let text = str::from_utf8(&bytes).unwrap_or_default();
            // A power failure can leave zeros behind the last intact line.
            let (launch, json) = text.trim_matches('\0').split_once(' ').unwrap_or_default();
            let launch = launch.parse().ok();
            if is_wanted(launch)
                && let Ok(line) = serde_json::from_str(json)
            {
                visit(launch, line);
            }
        }
        Ok(())
    }

    fn push(&mut self, id: BatchId, launch: Option<u64>, line: &Line) {
        let is_dropped = launch.is_some() && self.unwritten_bytes >= MAX_UNWRITTEN_BYTES;
        if (is_dropped && self.is_failing) || !self.batches.contains_key(&id) {
            return;
        }
        let bytes = self.unwritten.entry(id).or_default();
        let before = bytes.len();
        // Writes to memory don't fail.
        let _ = match launch {
            Some(launch) => write!(bytes, "\n{launch} "),
            None => write!(bytes, "\n- "),
        };
        let _ = serde_json::to_writer(&mut *bytes, line);
        self.unwritten_bytes += bytes.len() - before;
    }

    /// Appends the new lines to their files. Those that the disk refuses stay for the next call.
    pub(super) fn write(&mut self) {
        let mut failure = None;
        self.unwritten.retain(|id, bytes| {
            let result = self.files.append(*id, bytes);
            result.map_err(|error| failure = Some(error)).is_err()
        });
        self.unwritten_bytes = self.unwritten.values().map(Vec::len).sum();
        if let Some(error) = failure.as_ref().filter(|_| !self.is_failing) {
            error!("cannot write the index of results, trying again: {error}");
        }
        self.is_failing = failure.is_some();
    }
}
