//! The results of detached batches: the agent keeps the sandboxes of marked tasks until their batch is released.
//!
//! A kept sandbox is scheduled for removal like any other, but skipped when it is due. It is given up only if its
//! container is evicted, if there are too many, or if nothing else can end a shortage of disk space.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use extensions::results::{BatchId, End, FoundTask, Mark};
use messages::v1::task_status::Reason;
use messages::{internal, v1};
use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId, TaskId};
use model::task_state::TaskStateExt as _;
use runtime_core::Time;

use crate::agent::Agent;
use crate::disk_reserve::{DiskAmount, DiskSpace, Occupant};
use crate::effect::Effect;
use crate::gc::SandboxPath;
use crate::handle::admission::Refusal;
use crate::input::FoundSandbox;
use crate::limits::{
    CLEANUP_TIMEOUT, MAX_KEPT_BATCHES, MAX_KEPT_SANDBOXES, MAX_SCHEDULER_NAME_BYTES,
    RESULT_SPACE_REVIEW_INTERVAL,
};
use crate::results::{ResultEvent, Retention, SandboxId, StoredResults};
use crate::turn::Turn;

/// On an agent without a reserve, results must leave the size of the disk divided by this free.
const DISK_PER_MARGIN: u64 = 50;

impl Agent {
    /// Goes on keeping the sandboxes that a former agent has kept. Must be called before the first input.
    pub fn restore_results(&mut self, stored: StoredResults) {
        self.results.restore(stored);
    }

    /// Returns the events since the last call. They must reach the index before the effects of their inputs are
    /// carried out.
    pub fn take_result_events(&mut self) -> Vec<ResultEvent> {
        self.results.take_events()
    }

    /// Returns the kept sandboxes, each with whether its container has ended.
    pub fn kept_sandboxes(&self) -> Vec<(Arc<SandboxId>, bool)> {
        let all = self.results.sandboxes();
        all.map(|it| (Arc::clone(it), self.has_ended(it))).collect()
    }

    /// Refuses the tasks of a further batch if the agent has too many.
    pub(crate) fn check_batches(&self, tasks: &[v1::TaskInfo]) -> Result<(), Refusal> {
        let mut marks = tasks.iter().filter_map(|it| mark(it.labels.as_ref()));
        if self.results.batch_count() < MAX_KEPT_BATCHES
            || marks.all(|it| self.results.has_batch(it.batch))
        {
            return Ok(());
        }
        let message = format!("The agent already keeps the results of {MAX_KEPT_BATCHES} batches");
        Err(Refusal::dropped(Reason::ContainerLaunchFailed, message))
    }

    /// Records the start of a task, if it is marked.
    pub(crate) fn start_marked_task(
        &mut self,
        now: Time,
        framework: &FrameworkId,
        executor: &v1::ExecutorId,
        task: &v1::TaskId,
        labels: Option<&v1::Labels>,
    ) {
        let (Some(mark), Some(agent)) = (mark(labels), &self.state.id) else {
            return;
        };
        let task = FoundTask {
            batch: mark.batch,
            launch: mark.launch,
            task: task.into(),
            framework: framework.clone(),
            agent: agent.clone(),
            executor: executor.into(),
            started: now.since(Duration::ZERO.into()),
            end: None,
        };
        self.results.start_task(mark.scheduler, task);
    }

    /// Records the end of a marked task, if the update is one.
    pub(crate) fn end_marked_task(&mut self, update: &internal::StatusUpdate) {
        let status = &update.status;
        if self.results.has_tasks() && status.state().is_terminal() {
            let (framework, task) = ((&update.framework_id).into(), (&status.task_id).into());
            self.results.end_task(framework, task, End::of(status));
        }
    }

    /// Keeps an executor's sandbox, if this task of it is marked.
    pub(crate) fn keep_sandbox(
        &mut self,
        now: Duration,
        framework: &FrameworkId,
        executor: &ExecutorId,
        task: &TaskId,
    ) {
        if let Some(batch) = self.results.batch_of(framework, task)
            && let Some(sandbox) = self.sandbox_id(framework, executor)
        {
            self.results.keep(batch, sandbox);
            self.limit_results(MAX_KEPT_SANDBOXES, now);
        }
    }

    fn limit_results(&mut self, max_sandboxes: usize, now: Duration) {
        while self.results.sandbox_count() > max_sandboxes
            && let Some(sandbox) = self.results.choose_for_limit(|it| self.has_ended(it))
        {
            let executor = &sandbox.executor;
            tracing::warn!(%executor, "Removing results: the agent keeps at most {max_sandboxes} sandboxes");
            self.give_up(sandbox, now);
        }
    }

    /// Records the marked tasks in the checkpoint again. The index is not synced, so it may lack them.
    pub(crate) fn recover_marked_tasks(&mut self, turn: &Turn<'_, '_>) {
        let state = self.state.clone();
        for executor in state.executors() {
            let (framework, info) = (&executor.framework_id, &executor.info);
            for (id, task) in executor.launched.iter().chain(&executor.terminated) {
                let (time, labels) = (turn.env.time, task.labels.as_ref());
                self.start_marked_task(time, framework, &info.executor_id, &task.task_id, labels);
                self.keep_sandbox(turn.env.now, framework, &executor.id, id);
                if let Some(last) = task.statuses.last().filter(|it| it.state().is_terminal()) {
                    let end = End::of(last);
                    self.results.end_task(framework.clone(), id.clone(), end);
                }
            }
        }
    }

    pub(crate) fn results_reviewed(
        &mut self,
        turn: &Turn<'_, '_>,
        changes: BTreeMap<BatchId, Retention>,
    ) {
        for (batch, retention) in changes {
            match retention {
                Retention::Uncollected => self.results.set_collected(batch, false),
                Retention::Collected => self.results.set_collected(batch, true),
                Retention::Released => {
                    for sandbox in self.results.release(batch) {
                        self.schedule_folders(sandbox, turn.env.now);
                    }
                }
            }
        }
    }

    /// Records that the sandbox of an evicted executor is lost, if it is kept.
    pub(crate) fn lose_sandbox(&mut self, framework: &FrameworkId, executor: &ExecutorId) {
        if let Some(sandbox) = self.sandbox_id(framework, executor) {
            self.results.lose(&sandbox);
        }
    }

    /// Looks for the ordinary sandboxes in a former agent's folder that is due, but has kept ones too.
    pub(crate) fn search_former_agent(&mut self, turn: &mut Turn<'_, '_>, agent: AgentId) {
        self.results.next_space_review = turn.env.now + CLEANUP_TIMEOUT;
        turn.push(Effect::FindFormerSandboxes(agent));
    }

    pub(crate) fn former_sandboxes_found(&mut self, agent: &AgentId, found: Vec<FoundSandbox>) {
        for sandbox in found {
            let sandbox = Arc::new(SandboxId {
                agent: agent.clone(),
                framework: sandbox.framework_id,
                executor: sandbox.executor_id,
                container: sandbox.container_id,
            });
            self.gc.remove_soon(SandboxPath::FormerRun(sandbox));
        }
    }

    /// Returns the free space that results must leave, in bytes.
    fn result_margin(&self, space: &DiskSpace) -> u64 {
        if self.config.disk_reserve_bytes > 0 {
            self.reserve.bytes()
        } else {
            space.total.bytes / DISK_PER_MARGIN
        }
    }

    /// Returns whether the agent has kept sandboxes, and had less free space at its last check than they must leave.
    pub(crate) fn results_lack_room(&self) -> bool {
        let space = self.reserve.space();
        self.results.sandbox_count() > 0 && space.room() < self.result_margin(&space)
    }

    /// Begins to make room at the cost of results, if nothing else is left to remove.
    pub(crate) fn review_result_space(&mut self, turn: &mut Turn<'_, '_>) {
        let now = turn.env.now;
        if !self.results_lack_room() || self.gc.is_busy() || now < self.results.next_space_review {
            return;
        }
        if self.config.disk_reserve_bytes == 0 {
            // No measurement for an eviction tells whether a container is to blame.
            self.results.next_space_review = now + self.config.disk_watch_interval;
            let containers = self.containers.keys().cloned().collect();
            turn.push(Effect::MeasureContainers(containers));
        } else if self.reserve.blames_nobody() {
            self.results.next_space_review = now + RESULT_SPACE_REVIEW_INTERVAL;
            self.measure_results(turn);
        }
    }

    /// Goes on with the review on an agent without a reserve, unless a running container has filled the disk.
    pub(crate) fn review_occupants(
        &mut self,
        turn: &mut Turn<'_, '_>,
        space: &DiskSpace,
        occupants: &BTreeMap<ContainerId, Occupant>,
    ) {
        let margin = self.result_margin(space);
        if occupants.values().all(|it| space.excess(it) < margin) {
            self.measure_results(turn);
        }
    }

    fn measure_results(&mut self, turn: &mut Turn<'_, '_>) {
        if !std::mem::replace(&mut self.results.is_measuring, true) {
            let ended = self.results.unmeasured().filter(|it| self.has_ended(it));
            turn.push(Effect::MeasureResults(ended.cloned().collect()));
        }
    }

    /// Gives up as many results as end the shortage.
    pub(crate) fn results_measured(
        &mut self,
        turn: &Turn<'_, '_>,
        sizes: Vec<(Arc<SandboxId>, DiskAmount)>,
        space: Result<DiskSpace, String>,
    ) {
        self.results.is_measuring = false;
        for (sandbox, size) in sizes {
            self.results.set_size(&sandbox, size);
        }
        // A measurement can take long. An eviction or a removal may have begun meanwhile.
        let is_blameless = self.config.disk_reserve_bytes == 0 || self.reserve.blames_nobody();
        let is_last_resort = is_blameless && !self.gc.is_busy();
        let Some(space) = space.ok().filter(|_| is_last_resort) else {
            return;
        };
        let missing = self.result_margin(&space).saturating_sub(space.room());
        let chosen = self.results.choose_for_space(missing, &space);
        if !chosen.is_empty() {
            let sandboxes = chosen.len();
            tracing::warn!(sandboxes, "Removing results of batches: the disk is full");
        }
        for sandbox in chosen {
            self.give_up(sandbox, turn.env.now);
        }
    }

    /// Records the loss of a kept sandbox, and removes it.
    fn give_up(&mut self, sandbox: Arc<SandboxId>, now: Duration) {
        self.results.lose(&sandbox);
        let run = self.run_folder(&sandbox);
        self.schedule_folders(sandbox, now);
        self.gc.remove_soon(run);
    }

    /// Schedules a sandbox that is no longer kept, and the folders above it. Those in use are scheduled at their end.
    fn schedule_folders(&mut self, sandbox: Arc<SandboxId>, now: Duration) {
        let (run, delay) = (self.run_folder(&sandbox), self.config.gc_delay);
        if self.has_ended(&sandbox) {
            self.gc.schedule(run, delay, now);
        }
        let SandboxId {
            agent,
            framework,
            executor,
            ..
        } = Arc::unwrap_or_clone(sandbox);
        if self.state.id.as_ref() != Some(&agent) {
            return self.gc.schedule(SandboxPath::Former(agent), delay, now);
        }
        let (has_framework, has_executor) =
            self.framework(&framework).map_or((false, false), |it| {
                let mut awaited = it.pending.iter().map(|it| &it.executor_info.executor_id);
                let is_awaited = awaited.any(|it| it.value == executor.as_str());
                (true, is_awaited || it.executors.contains_key(&executor))
            });
        if !has_executor {
            let folder = SandboxPath::Executor(framework.clone(), executor);
            self.gc.schedule(folder, delay, now);
        }
        if !has_framework {
            let folder = SandboxPath::Framework(framework);
            self.gc.schedule(folder, delay, now);
        }
    }

    fn run_folder(&self, sandbox: &Arc<SandboxId>) -> SandboxPath {
        if self.state.id.as_ref() != Some(&sandbox.agent) {
            return SandboxPath::FormerRun(Arc::clone(sandbox));
        }
        let (framework, executor) = (sandbox.framework.clone(), sandbox.executor.clone());
        SandboxPath::Run(framework, executor, sandbox.container.clone())
    }

    fn has_ended(&self, sandbox: &SandboxId) -> bool {
        !self.containers.contains_key(&sandbox.container)
    }

    fn sandbox_id(&self, framework: &FrameworkId, executor: &ExecutorId) -> Option<SandboxId> {
        Some(SandboxId {
            agent: self.state.id.clone()?,
            framework: framework.clone(),
            executor: executor.clone(),
            container: self.executor(framework, executor)?.container_id.clone(),
        })
    }
}

/// Reads a task's mark. One with an overlong name is ignored, since the agent holds that name for each batch.
fn mark(labels: Option<&v1::Labels>) -> Option<Mark> {
    Mark::of(labels).filter(|it| it.scheduler.len() <= MAX_SCHEDULER_NAME_BYTES)
}
