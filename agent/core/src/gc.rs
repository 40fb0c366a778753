//! Garbage collection of sandboxes. Each is kept for some time after its executor has ended. The
//! fuller the disk, the shorter that time.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use model::ids::{AgentId, ContainerId, ExecutorId, FrameworkId};

use crate::agent::Agent;
use crate::effect::Effect;
use crate::input::FoundSandbox;
use crate::limits::{MAX_REMOVALS_AT_ONCE, MAX_SCHEDULED_PATHS};
use crate::paths;
use crate::results::SandboxId;
use crate::timer::Timer;
use crate::turn::Turn;

/// A folder below the work directory, identified by its owner. This takes much less memory than its
/// path.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SandboxPath {
    /// The folder of a framework.
    Framework(FrameworkId),
    /// The folder of an executor, with all its runs.
    Executor(FrameworkId, ExecutorId),
    /// The sandbox of one run.
    Run(FrameworkId, ExecutorId, ContainerId),
    /// The folder of an agent with another id.
    Former(AgentId),
    /// A sandbox in such a folder. It is removed alone only if the folder has kept results.
    FormerRun(Arc<SandboxId>),
}

/// The folders to remove.
#[derive(Debug, Default)]
pub(crate) struct Gc {
    /// Removal time of each scheduled folder, on the same clock as `now`.
    scheduled: BTreeMap<SandboxPath, Duration>,
    /// The scheduled folders, ordered by time.
    by_time: BTreeSet<(Duration, SandboxPath)>,
    /// Folders that are due for removal.
    due: BTreeSet<SandboxPath>,
    /// The due folders, in the order of their removal. It can contain folders that are not due any
    /// more.
    due_in_order: VecDeque<SandboxPath>,
    /// Folders that are being removed.
    removing: BTreeMap<PathBuf, SandboxPath>,
    armed: Option<Duration>,
}

impl SandboxPath {
    pub(crate) fn to_path(&self, work_dir: &Path, agent: &AgentId) -> PathBuf {
        match self {
            Self::Framework(framework) => paths::framework(work_dir, agent, framework),
            Self::Executor(framework, executor) => {
                paths::executor(work_dir, agent, framework, executor)
            }
            Self::Run(framework, executor, container) => {
                paths::run(work_dir, agent, framework, executor, container)
            }
            Self::Former(agent) => paths::agent(work_dir, agent),
            Self::FormerRun(sandbox) => sandbox.path(work_dir),
        }
    }
}

impl Gc {
    /// Schedules the removal of a folder. Replaces an earlier schedule for it.
    pub(crate) fn schedule(&mut self, folder: SandboxPath, after: Duration, now: Duration) {
        self.forget(&folder);
        let when = now.saturating_add(after);
        self.scheduled.insert(folder.clone(), when);
        self.by_time.insert((when, folder));
        if self.scheduled.len() > MAX_SCHEDULED_PATHS
            && let Some((_, oldest)) = self.by_time.first().cloned()
        {
            self.remove_soon(oldest);
        }
    }

    /// Schedules the removal of a folder, unless it is scheduled for a later time.
    fn schedule_later(&mut self, folder: SandboxPath, after: Duration, now: Duration) {
        let when = now.saturating_add(after);
        if self
            .scheduled
            .get(&folder)
            .is_none_or(|known| *known < when)
        {
            self.schedule(folder, after, now);
        }
    }

    /// Keeps a folder that will be used again. Returns the paths that are already being removed and
    /// contain the folder: they must be gone before it can be used.
    pub(crate) fn unschedule(&mut self, folder: &SandboxPath, path: &Path) -> Vec<PathBuf> {
        self.forget(folder);
        self.due.remove(folder);
        path.ancestors()
            .filter(|part| self.removing.contains_key(*part))
            .map(Path::to_path_buf)
            .collect()
    }

    /// Makes all folders due that are scheduled within `margin` from now.
    pub(crate) fn prune(&mut self, margin: Duration, now: Duration) {
        let limit = now.saturating_add(margin);
        while let Some((when, folder)) = self.by_time.first().cloned() {
            if when > limit {
                break;
            }
            self.remove_soon(folder);
        }
    }

    /// Makes the scheduled folders due whose time has come. Called when the timer fires.
    pub(crate) fn remove_due(&mut self, turn: &mut Turn<'_, '_>) {
        self.armed = None;
        self.prune(Duration::ZERO, turn.env.now);
    }

    /// Returns the number of folders that wait for their removal.
    pub(crate) fn pending(&self) -> usize {
        self.scheduled.len() + self.due.len() + self.removing.len()
    }

    /// Returns whether folders are due or being removed.
    pub(crate) fn is_busy(&self) -> bool {
        !self.due.is_empty() || !self.removing.is_empty()
    }

    /// Sets the timer, unless it already fires in time.
    pub(crate) fn arm(&mut self, turn: &mut Turn<'_, '_>) {
        let Some((when, _)) = self.by_time.first() else {
            return;
        };
        if self.armed.is_none_or(|armed| *when < armed) {
            self.armed = Some(*when);
            turn.set_timer(Timer::Gc, when.saturating_sub(turn.env.now));
        }
    }

    /// Makes a folder due, whether it was scheduled or not.
    pub(crate) fn remove_soon(&mut self, folder: SandboxPath) {
        self.forget(&folder);
        if self.due.insert(folder.clone()) {
            self.due_in_order.push_back(folder);
        }
    }

    /// Returns the next folder to remove. Returns `None` if there is none, or if too many are being
    /// removed.
    fn next_due(&mut self) -> Option<SandboxPath> {
        while self.removing.len() < MAX_REMOVALS_AT_ONCE {
            let folder = self.due_in_order.pop_front()?;
            if self.due.remove(&folder) {
                return Some(folder);
            }
        }
        None
    }

    fn forget(&mut self, folder: &SandboxPath) {
        if let Some(when) = self.scheduled.remove(folder) {
            self.by_time.remove(&(when, folder.clone()));
        }
    }
}

impl Agent {
    /// Starts the removal of due folders, a limited number at a time. Skips those with kept results, which are
    /// scheduled again at their release.
    pub(crate) fn begin_removals(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(agent) = self.state.id.clone() else {
            return;
        };
        while let Some(folder) = self.gc.next_due() {
            if self.results.protects(&folder, &agent) {
                if let SandboxPath::Former(former) = folder {
                    self.search_former_agent(turn, former);
                }
                continue;
            }
            let path = folder.to_path(&self.config.work_dir, &agent);
            turn.push(Effect::RemovePath(path.clone()));
            self.gc.removing.insert(path, folder);
        }
    }

    pub(crate) fn path_removed(
        &mut self,
        turn: &mut Turn<'_, '_>,
        path: &PathBuf,
        result: Result<(), String>,
    ) {
        let Some(folder) = self.gc.removing.remove(path) else {
            return;
        };
        match result {
            Ok(()) => self.state.counters.path_removals_succeeded += 1,
            Err(error) => {
                tracing::warn!(path = %path.display(), "Failed to delete: {error}");
                self.state.counters.path_removals_failed += 1;
            }
        }
        self.detach_folder(turn, &folder);
        self.launch_pending(turn, path);
    }

    /// Schedules the removal of folders that belong to former agents. Their time starts with their
    /// last change, whose age is given for each.
    pub(crate) fn former_agents(
        &mut self,
        turn: &mut Turn<'_, '_>,
        found: Vec<(AgentId, Duration)>,
    ) {
        for (id, age) in found {
            if self.state.id.as_ref() != Some(&id) {
                let after = self.config.gc_delay.saturating_sub(age);
                self.gc
                    .schedule(SandboxPath::Former(id), after, turn.env.now);
            }
        }
    }

    /// Schedules the removal of sandboxes that an earlier process of this agent has left, and makes them
    /// readable until then.
    pub(crate) fn sandboxes_found(&mut self, turn: &mut Turn<'_, '_>, found: Vec<FoundSandbox>) {
        for sandbox in found {
            let FoundSandbox {
                framework_id,
                executor_id,
                container_id,
                age,
                ended_tasks,
            } = sandbox;
            if self.containers.contains_key(&container_id) {
                continue;
            }
            self.recall_tasks(&framework_id, &container_id, ended_tasks);
            let Some(agent) = &self.state.id else { return };
            let run = SandboxPath::Run(framework_id.clone(), executor_id.clone(), container_id);
            let path = run.to_path(&self.config.work_dir, agent);
            let SandboxPath::Run(_, _, container_id) = &run else {
                return;
            };
            let names = [
                path.display().to_string(),
                paths::virtual_run(&framework_id, &executor_id, container_id),
            ];
            attach(turn, &path, names);
            // An executor whose end this process has noticed may be younger than its folder was.
            let executor = self.state.executor(&framework_id, &executor_id);
            if executor.is_some_and(|it| it.container_id == *container_id) {
                continue;
            }
            let after = self.config.gc_delay.saturating_sub(age);
            let now = turn.env.now;
            self.gc.schedule_later(run, after, now);
            if executor.is_none() {
                // The link on the disk knows which run is the latest.
                let link =
                    paths::latest_run(&self.config.work_dir, agent, &framework_id, &executor_id);
                let names = [
                    link.display().to_string(),
                    paths::virtual_latest_run(&framework_id, &executor_id),
                ];
                attach(turn, &link, names);
                let folder = SandboxPath::Executor(framework_id.clone(), executor_id);
                self.gc.schedule_later(folder, after, now);
            }
            if self.framework(&framework_id).is_none() {
                let folder = SandboxPath::Framework(framework_id);
                self.gc.schedule_later(folder, after, now);
            }
        }
    }

    pub(crate) fn disk_usage(&mut self, turn: &mut Turn<'_, '_>, usage: Result<f64, String>) {
        match usage {
            Ok(usage) => {
                let delay = self.config.gc_delay;
                let age = max_age(delay, self.config.gc_disk_headroom, usage);
                self.state.sandbox_max_age = age;
                self.gc.prune(delay.saturating_sub(age), turn.env.now);
            }
            Err(error) => tracing::error!("Failed to get disk usage: {error}"),
        }
        // An agent with a reserve checks its free space all the time.
        if self.config.disk_reserve_bytes == 0 && self.results.sandbox_count() > 0 {
            turn.push(Effect::CheckSpace { ballast_bytes: 0 });
        }
        self.touch_running_sandboxes(turn);
        turn.set_timer(Timer::DiskWatch, self.config.disk_watch_interval);
    }

    /// Keeps the time of the sandboxes in use current. An executor may end with the agent, and the next
    /// agent may know nothing but its folder.
    fn touch_running_sandboxes(&self, turn: &mut Turn<'_, '_>) {
        let owners = self.containers.values();
        let running = owners.filter_map(|(framework, id)| self.executor(framework, id));
        let paths: Vec<_> = running.map(|it| it.directory.clone()).collect();
        if !paths.is_empty() {
            turn.push(Effect::TouchSandboxes(paths));
        }
    }
}

/// Makes a sandbox whose user is not known any more readable by these names.
fn attach(turn: &mut Turn<'_, '_>, path: &Path, names: [String; 2]) {
    for virtual_path in names {
        turn.push(Effect::AttachFile {
            path: path.to_owned(),
            virtual_path,
            user: None,
            role: None,
        });
    }
}

/// Returns the maximum age of sandboxes for a disk usage in `[0, 1]`.
fn max_age(delay: Duration, headroom: f64, usage: f64) -> Duration {
    let part = (1.0 - headroom - usage).clamp(0.0, 1.0);
    if part.is_nan() {
        delay
    } else {
        delay.mul_f64(part)
    }
}

#[cfg(test)]
mod tests {
    use messages::internal;
    use messages::protocol::{AgentToMaster, MasterToAgent};

    use super::*;
    use crate::input::Input;
    use crate::limits::MAX_COMPLETED_TASKS_PER_EXECUTOR;
    use crate::testing::{self, World, command_task, config};

    const RUN_FOLDER: &str = "/w/slaves/m-S0/frameworks/m-0001/executors/t/runs";

    fn world_with_finished_task() -> World {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        world.take();
        world.exited(container, Default::default());
        let update = world.only_update();
        world.acknowledge_sent(&update);
        world
    }

    fn removals(world: &mut World) -> Vec<PathBuf> {
        let path = |effect| match effect {
            Effect::RemovePath(path) => Some(path),
            _ => None,
        };
        world.take().into_iter().filter_map(path).collect()
    }

    #[test]
    fn age_depends_on_the_disk() {
        let day = Duration::from_secs(24 * 3600);
        assert_eq!(max_age(day * 10, 0.1, 0.0), day * 9);
        assert_eq!(max_age(day * 10, 0.0, 0.5), day * 5);
        assert_eq!(max_age(day, 0.1, 0.95), Duration::ZERO);
        assert_eq!(max_age(day, 0.1, f64::NAN), day);
    }

    #[test]
    fn folders_of_former_agents_are_removed_by_age() {
        let mut world = World::registered();
        let delay = config().gc_delay;
        let day = Duration::from_secs(24 * 3600);
        world.take();
        world.input(Input::FormerAgents(vec![
            (AgentId::from("m-S0"), delay * 2),
            (AgentId::from("old-S1"), day),
            (AgentId::from("older-S2"), delay * 2),
        ]));
        world.timer(Timer::Gc);
        assert_eq!(removals(&mut world), [Path::new("/w/slaves/older-S2")]);
        world.now += delay - day;
        world.timer(Timer::Gc);
        assert_eq!(removals(&mut world), [Path::new("/w/slaves/old-S1")]);
    }

    #[test]
    fn sandboxes_are_removed_after_the_delay() {
        let mut world = world_with_finished_task();
        let delay = config().gc_delay;
        assert_eq!(world.timer_set(&Timer::Gc), Some(delay));
        world.take();
        world.now += delay;
        world.timer(Timer::Gc);
        let removed = removals(&mut world);
        assert_eq!(removed.len(), 3, "{removed:?}");
        assert_eq!(removed[0], Path::new("/w/slaves/m-S0/frameworks/m-0001"));
        assert_eq!(removed[1], Path::new(RUN_FOLDER).parent().unwrap());
        assert_eq!(removed[2].parent().unwrap(), Path::new(RUN_FOLDER));
        assert_eq!(world.agent.gc.pending(), 3);

        for path in removed {
            world.input(Input::PathRemoved {
                path,
                result: Ok(()),
            });
        }
        let detached = |name: &str| {
            world.effects.iter().any(|effect| {
                matches!(effect, Effect::DetachFile { virtual_path } if virtual_path == name)
            })
        };
        assert!(detached("/frameworks/m-0001/executors/t/runs/latest"));
        assert!(detached(&format!("{RUN_FOLDER}/latest")));
        assert_eq!(
            world
                .agent
                .snapshot()
                .state
                .counters
                .path_removals_succeeded,
            3
        );
        assert_eq!(world.agent.gc.pending(), 0);
    }

    #[test]
    fn a_sandbox_is_touched_while_its_executor_runs_and_when_it_ends() {
        let mut world = World::registered();
        let container = world.running_command_task("t");
        let sandbox = Path::new(RUN_FOLDER).join(container.as_str());
        let is_touched = |world: &mut World| {
            let touches =
                |it: &Effect| matches!(it, Effect::TouchSandboxes(it) if it.contains(&sandbox));
            world.take().iter().any(touches)
        };
        world.input(Input::DiskUsage(Ok(0.0)));
        assert!(is_touched(&mut world));
        world.exited(container, Default::default());
        assert!(is_touched(&mut world));
        world.input(Input::DiskUsage(Ok(0.0)));
        assert!(!is_touched(&mut world));
    }

    #[test]
    fn an_end_that_the_agent_has_seen_counts_and_not_the_time_of_the_folder() {
        for is_acknowledged in [false, true] {
            let mut world = World::registered();
            let container_id = world.running_command_task("t");
            world.take();
            world.exited(container_id.clone(), Default::default());
            let update = world.only_update();
            if is_acknowledged {
                world.acknowledge_sent(&update);
            }
            world.input(Input::Sandboxes(vec![FoundSandbox {
                framework_id: crate::testing::framework_id(),
                executor_id: "t".into(),
                container_id,
                age: config().gc_delay * 2,
                ended_tasks: Vec::new(),
            }]));
            world.timer(Timer::Gc);
            assert!(removals(&mut world).is_empty());
        }
    }

    #[test]
    fn a_full_disk_removes_all_sandboxes() {
        let mut world = world_with_finished_task();
        world.take();
        world.input(Input::DiskUsage(Ok(0.95)));
        assert_eq!(
            world.timer_set(&Timer::DiskWatch),
            Some(config().disk_watch_interval)
        );
        assert_eq!(removals(&mut world).len(), 3);
        assert_eq!(world.agent.snapshot().state.sandbox_max_age, Duration::ZERO);
    }

    #[test]
    fn an_unknown_usage_removes_nothing() {
        let mut world = world_with_finished_task();
        world.take();
        world.input(Input::DiskUsage(Err("no such disk".into())));
        assert!(world.timer_set(&Timer::DiskWatch).is_some());
        assert!(removals(&mut world).is_empty());
    }

    #[test]
    fn folders_in_use_again_are_kept() {
        let mut world = world_with_finished_task();
        world.run(command_task("t", "true"));
        world.take();
        world.now += config().gc_delay;
        world.timer(Timer::Gc);
        let removed = removals(&mut world);
        assert_eq!(removed.len(), 1, "only the old run: {removed:?}");
        assert!(removed[0].starts_with(RUN_FOLDER));
    }

    #[test]
    fn a_launch_waits_for_its_folder_to_be_gone() {
        let mut world = world_with_finished_task();
        world.take();
        world.now += config().gc_delay;
        world.timer(Timer::Gc);
        let removed = removals(&mut world);
        world.run(command_task("t", "true"));
        assert!(world.launches().is_empty());
        assert_eq!(world.framework().pending.len(), 1);
        for path in removed {
            world.input(Input::PathRemoved {
                path,
                result: Ok(()),
            });
        }
        assert_eq!(world.launches().len(), 1);
        assert!(world.framework().pending.is_empty());
    }

    #[test]
    fn a_waiting_launch_reregisters_with_its_executor() {
        let mut world = world_with_finished_task();
        world.now += config().gc_delay;
        world.timer(Timer::Gc);
        world.message(MasterToAgent::RunTask(internal::RunTaskMessage {
            framework: testing::framework_info(),
            task: testing::executor_task("u", "t"),
            launch_executor: Some(true),
            ..Default::default()
        }));
        assert_eq!(world.framework().pending.len(), 1);
        world.input(Input::MasterDetected(testing::master()));
        world.take();
        world.timer(Timer::Registration);
        let sent = world.sent();
        let [AgentToMaster::Reregister(message)] = &sent[..] else {
            panic!("{sent:?}")
        };
        assert_eq!(message.tasks[0].task_id.value, "u");
        assert_eq!(message.executor_infos.len(), 1);
        assert_eq!(message.executor_infos[0].executor_id.value, "t");
    }

    /// Lets three tasks for one executor wait for its old folder. The master expects that executor to run already.
    fn world_with_doomed_launches() -> (World, Vec<PathBuf>) {
        let mut world = world_with_finished_task();
        world.take();
        world.now += config().gc_delay;
        world.timer(Timer::Gc);
        let removed = removals(&mut world);
        for task in ["u", "v", "w"] {
            world.message(MasterToAgent::RunTask(internal::RunTaskMessage {
                framework: testing::framework_info(),
                task: testing::executor_task(task, "t"),
                launch_executor: Some(false),
                ..Default::default()
            }));
        }
        assert_eq!(world.framework().pending.len(), 3);
        (world, removed)
    }

    #[test]
    fn each_waiting_launch_that_is_refused_is_reported() {
        let (mut world, removed) = world_with_doomed_launches();
        for path in removed {
            let result = Ok(());
            world.input(Input::PathRemoved { path, result });
        }
        assert_eq!(world.updates().len(), 3);
    }

    #[test]
    fn launches_that_wait_only_behind_a_killed_one_go_on() {
        let (mut world, _) = world_with_doomed_launches();
        let id = FrameworkId::from(&testing::framework_info().id.unwrap());
        for launch in world
            .agent
            .framework_mut(&id)
            .unwrap()
            .pending
            .iter_mut()
            .skip(1)
        {
            std::sync::Arc::make_mut(launch).waits_for.clear();
        }
        world.kill("u");
        assert_eq!(world.updates().len(), 3);
    }

    #[test]
    fn a_waiting_launch_can_be_killed() {
        let mut world = world_with_finished_task();
        world.take();
        world.now += config().gc_delay;
        world.timer(Timer::Gc);
        let removed = removals(&mut world);
        world.run(command_task("t", "true"));
        world.kill("t");
        let update = world.only_update();
        assert_eq!(
            update.status.message(),
            "Killed before delivery to the executor"
        );
        for path in removed {
            world.input(Input::PathRemoved {
                path,
                result: Ok(()),
            });
        }
        assert!(world.launches().is_empty());
    }

    #[test]
    fn few_folders_are_removed_at_once() {
        let mut world = World::registered();
        for number in 0..20 {
            let container = world.running_command_task(&format!("t{number}"));
            world.take();
            world.exited(container, Default::default());
            let update = world.only_update();
            world.acknowledge_sent(&update);
        }
        world.take();
        world.input(Input::DiskUsage(Ok(1.0)));
        let mut begun = removals(&mut world);
        let mut removed = 0;
        while !begun.is_empty() {
            assert_eq!(begun.len(), MAX_REMOVALS_AT_ONCE.min(41 - removed));
            let path = begun.remove(0);
            world.input(Input::PathRemoved {
                path,
                result: Ok(()),
            });
            removed += 1;
            begun.extend(removals(&mut world));
        }
        assert_eq!(removed, 41, "20 runs, 20 executors and the framework");
        assert_eq!(world.agent.gc.pending(), 0);
    }

    #[test]
    fn histories_are_bounded() {
        let mut world = World::registered();
        for number in 0..10 {
            let id = format!("t{number}");
            let container = world.running_command_task(&id);
            world.take();
            world.exited(container, Default::default());
            let update = world.only_update();
            world.acknowledge_sent(&update);
        }
        let state = world.agent.snapshot().state;
        let completed = &state.completed_frameworks[0].completed_executors;
        assert_eq!(
            completed.len(),
            config().max_completed_executors_per_framework
        );
        assert_eq!(completed.last().unwrap().id.as_str(), "t9");
        assert!(completed[0].completed.len() <= MAX_COMPLETED_TASKS_PER_EXECUTOR);
    }
}
