//! The sandboxes that an agent keeps for detached batches.
//!
//! This file has the list, and chooses the sandboxes to give up. `handle/results.rs` acts on that. The shell stores each
//! [`ResultEvent`] in an index, and passes the list to the next agent.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use extensions::results::{BatchId, End, FoundTask};
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId, TaskId};
use serde::{Deserialize, Serialize};

use crate::disk_reserve::{DiskAmount, DiskSpace};
use crate::gc::SandboxPath;
use crate::paths;

/// A sandbox, under the agent's present ID or a former one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SandboxId {
    /// The ID that the agent had when it created the sandbox.
    pub agent: AgentId,
    /// Its framework.
    pub framework: FrameworkId,
    /// Its executor.
    pub executor: ExecutorId,
    /// Its container.
    pub container: ContainerId,
}

/// A fact about a batch, for the index. A restarted agent may repeat one.
#[derive(Debug, Clone, PartialEq)]
pub enum ResultEvent {
    /// The agent has accepted a task.
    Started {
        /// The name of the batch's scheduler.
        scheduler: String,
        /// The task, without an end.
        task: FoundTask,
    },
    /// A task has ended.
    Ended {
        /// The batch of its mark.
        batch: BatchId,
        /// The launch of its mark.
        launch: u64,
        /// Its framework.
        framework: FrameworkId,
        /// Its ID.
        task: TaskId,
        /// The parts of its terminal status.
        end: End,
    },
    /// The agent has begun to keep a sandbox.
    Kept(BatchId, SandboxId),
    /// The agent has given up a kept sandbox.
    Lost(BatchId, SandboxId),
}

/// The need for a batch's results, according to its scheduler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retention {
    /// The sandboxes have the only copy.
    Uncollected,
    /// The user has a copy.
    Collected,
    /// The sandboxes need not be kept.
    Released,
}

/// The kept sandboxes of each batch, as a former agent has left them.
pub type StoredResults = BTreeMap<BatchId, BTreeSet<SandboxId>>;

/// The kept sandboxes, and the marked tasks that have not ended.
#[derive(Debug, Default)]
pub(crate) struct KeptResults {
    sandboxes: BTreeMap<Arc<SandboxId>, KeptSandbox>,
    /// A batch stays until it is released, even if all its sandboxes are lost.
    batches: BTreeMap<BatchId, KeptBatch>,
    /// The batch and launch of each marked task that has not ended.
    tasks: BTreeMap<FrameworkId, BTreeMap<TaskId, (BatchId, u64)>>,
    /// Events that the shell has not taken.
    events: Vec<ResultEvent>,
    /// Time before which no sandbox is given up for space.
    pub(crate) next_space_review: Duration,
    pub(crate) is_measuring: bool,
}

#[derive(Debug)]
struct KeptSandbox {
    batch: BatchId,
    /// Measured once, after the container's end, and only if the disk is short.
    size: Option<DiskAmount>,
}

#[derive(Debug, Default)]
struct KeptBatch {
    sandboxes: BTreeSet<Arc<SandboxId>>,
    is_collected: bool,
}

// === impl SandboxId ===

impl SandboxId {
    /// Returns the sandbox's folder.
    pub fn path(&self, work_dir: &Path) -> PathBuf {
        let (framework, executor) = (&self.framework, &self.executor);
        paths::run(work_dir, &self.agent, framework, executor, &self.container)
    }
}

// === impl KeptResults ===

impl KeptResults {
    pub(crate) fn restore(&mut self, stored: StoredResults) {
        for (batch, sandboxes) in stored {
            self.batches.entry(batch).or_default();
            for sandbox in sandboxes {
                self.insert(batch, sandbox);
            }
        }
    }

    pub(crate) fn take_events(&mut self) -> Vec<ResultEvent> {
        std::mem::take(&mut self.events)
    }

    pub(crate) fn sandbox_count(&self) -> usize {
        self.sandboxes.len()
    }

    pub(crate) fn batch_count(&self) -> usize {
        self.batches.len()
    }

    pub(crate) fn has_batch(&self, batch: BatchId) -> bool {
        self.batches.contains_key(&batch)
    }

    pub(crate) fn start_task(&mut self, scheduler: String, task: FoundTask) {
        self.batches.entry(task.batch).or_default();
        let tasks = self.tasks.entry(task.framework.clone()).or_default();
        tasks.insert(task.task.clone(), (task.batch, task.launch));
        self.events.push(ResultEvent::Started { scheduler, task });
    }

    /// Returns whether any framework has had a marked task since it came to this agent.
    pub(crate) fn has_tasks(&self) -> bool {
        !self.tasks.is_empty()
    }

    /// Returns the batch of a marked task that has not ended.
    pub(crate) fn batch_of(&self, framework: &FrameworkId, task: &TaskId) -> Option<BatchId> {
        Some(self.tasks.get(framework)?.get(task)?.0)
    }

    /// Records a task's end, if the task is marked.
    pub(crate) fn end_task(&mut self, framework: FrameworkId, task: TaskId, end: End) {
        let tasks = self.tasks.get_mut(&framework);
        if let Some((batch, launch)) = tasks.and_then(|it| it.remove(&task)) {
            self.events.push(ResultEvent::Ended {
                batch,
                launch,
                framework,
                task,
                end,
            });
        }
    }

    /// Forgets the tasks of a framework that has left the agent. Its shutdown ends them without a status.
    pub(crate) fn forget_tasks(&mut self, framework: &FrameworkId) {
        self.tasks.remove(framework);
    }

    /// Keeps a sandbox, unless it is kept already or its batch is released.
    pub(crate) fn keep(&mut self, batch: BatchId, sandbox: SandboxId) {
        if self.has_batch(batch) && !self.sandboxes.contains_key(&sandbox) {
            self.events.push(ResultEvent::Kept(batch, sandbox.clone()));
            self.insert(batch, sandbox);
        }
    }

    fn insert(&mut self, batch: BatchId, sandbox: SandboxId) {
        let sandbox = Arc::new(sandbox);
        let of_batch = &mut self.batches.entry(batch).or_default().sandboxes;
        of_batch.insert(Arc::clone(&sandbox));
        let kept = KeptSandbox { batch, size: None };
        self.sandboxes.insert(sandbox, kept);
    }

    /// Records the loss of a sandbox, if it is kept.
    pub(crate) fn lose(&mut self, sandbox: &SandboxId) {
        let Some(KeptSandbox { batch, .. }) = self.sandboxes.remove(sandbox) else {
            return;
        };
        if let Some(kept) = self.batches.get_mut(&batch) {
            kept.sandboxes.remove(sandbox);
        }
        self.events.push(ResultEvent::Lost(batch, sandbox.clone()));
    }

    pub(crate) fn set_collected(&mut self, batch: BatchId, is_collected: bool) {
        if let Some(kept) = self.batches.get_mut(&batch) {
            kept.is_collected = is_collected;
        }
    }

    /// Forgets a batch, and returns its sandboxes.
    pub(crate) fn release(&mut self, batch: BatchId) -> BTreeSet<Arc<SandboxId>> {
        let released = self.batches.remove(&batch).unwrap_or_default().sandboxes;
        for sandbox in &released {
            self.sandboxes.remove(sandbox);
        }
        released
    }

    /// Returns whether a folder is a kept sandbox, or contains one. `own` is the agent's present ID.
    pub(crate) fn protects(&self, folder: &SandboxPath, own: &AgentId) -> bool {
        let (agent, framework, executor, container) = match folder {
            _ if self.sandboxes.is_empty() => return false,
            SandboxPath::FormerRun(sandbox) => return self.sandboxes.contains_key(sandbox),
            SandboxPath::Former(agent) => (agent, None, None, None),
            SandboxPath::Framework(framework) => (own, Some(framework), None, None),
            SandboxPath::Executor(framework, id) => (own, Some(framework), Some(id), None),
            SandboxPath::Run(framework, id, run) => (own, Some(framework), Some(id), Some(run)),
        };
        // An empty ID sorts before all others.
        let start = SandboxId {
            agent: agent.clone(),
            framework: framework.cloned().unwrap_or_else(|| "".into()),
            executor: executor.cloned().unwrap_or_else(|| "".into()),
            container: container.cloned().unwrap_or_else(|| "".into()),
        };
        let mut later = self.sandboxes.range::<SandboxId, _>(start..);
        later.next().is_some_and(|(first, _)| {
            first.agent == *agent
                && framework.is_none_or(|it| *it == first.framework)
                && executor.is_none_or(|it| *it == first.executor)
                && container.is_none_or(|it| *it == first.container)
        })
    }

    pub(crate) fn sandboxes(&self) -> impl Iterator<Item = &Arc<SandboxId>> {
        self.sandboxes.keys()
    }

    pub(crate) fn unmeasured(&self) -> impl Iterator<Item = &Arc<SandboxId>> {
        let unmeasured = self.sandboxes.iter().filter(|(_, it)| it.size.is_none());
        unmeasured.map(|(sandbox, _)| sandbox)
    }

    pub(crate) fn set_size(&mut self, sandbox: &SandboxId, size: DiskAmount) {
        if let Some(kept) = self.sandboxes.get_mut(sandbox) {
            kept.size = Some(size);
        }
    }

    /// Returns the measured sandboxes to give up for `missing` bytes: the collected ones first, and the largest first.
    /// Spares all uncollected ones if even their removal would not free that much.
    pub(crate) fn choose_for_space(&self, missing: u64, space: &DiskSpace) -> Vec<Arc<SandboxId>> {
        let candidate = |(sandbox, kept): (&Arc<SandboxId>, &KeptSandbox)| {
            let is_collected = self.batches.get(&kept.batch)?.is_collected;
            Some((is_collected, space.weigh(kept.size?), Arc::clone(sandbox)))
        };
        let mut candidates: Vec<_> = self.sandboxes.iter().filter_map(candidate).collect();
        let sizes = candidates.iter().map(|(_, size, _)| *size);
        if sizes.fold(0, u64::saturating_add) < missing {
            candidates.retain(|(is_collected, ..)| *is_collected);
        }
        candidates.sort_by_key(|(is_collected, size, _)| Reverse((*is_collected, *size)));
        let mut freed = 0_u64;
        let needed = candidates.into_iter().take_while(|(_, size, _)| {
            let is_needed = freed < missing;
            freed = freed.saturating_add(*size);
            is_needed
        });
        needed.map(|(.., sandbox)| sandbox).collect()
    }

    /// Returns the sandbox to give up if there are too many: one of a collected batch, or else of the batch with most.
    pub(crate) fn choose_for_limit(
        &self,
        has_ended: impl Fn(&SandboxId) -> bool,
    ) -> Option<Arc<SandboxId>> {
        let candidates = self.batches.values().filter_map(|batch| {
            let sandbox = batch.sandboxes.iter().find(|it| has_ended(it))?;
            Some(((batch.is_collected, batch.sandboxes.len()), sandbox))
        });
        let (_, chosen) = candidates.max_by_key(|(rank, _)| *rank)?;
        Some(Arc::clone(chosen))
    }
}
