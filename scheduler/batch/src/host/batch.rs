//! One detached batch: its engine, its tasks, and the places of its results.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use extensions::hosted;
use extensions::results::{FoundTask, Mark};
use messages::v1::{Offer, Resource, TaskInfo, TaskStatus};
use model::{AgentId, ExecutorId, TaskId};
use scheduler_core::{Name, Timestamp};
use serde::{Deserialize, Serialize};
use tracing::{info, warn};

use super::queue::QueueEntry;
use super::records::RANGE_COMMANDS;
use super::retention::Retention;
use super::{PoolKey, Usage};
use crate::api::{BatchId, Stop};
use crate::commands::{Commands, ImageLookup, Job};
use crate::definition::{CommandList, Settings, Variables};
use crate::{Circumstances, Ended, Needs, Run, Task, Tasks};

/// The facts of a batch as a whole.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) name: Name,
    pub(super) role: String,
    pub(super) is_confined: bool,
    pub(super) owner: Option<String>,
    /// The resources of each command. A retry may change them.
    pub(super) needs: Needs,
    pub(super) has_env: bool,
    pub(super) unreachable_timeout: Duration,
    pub(super) keep: Duration,
    pub(super) created: Timestamp,
    pub(super) ended: Option<Timestamp>,
    /// Set while no further commands may start.
    pub(super) stop: Option<Stop>,
    pub(super) is_collected: bool,
    /// The leader time from which `keep` counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) expirable_since: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "ImageLookup::is_pending")]
    pub(super) image: ImageLookup,
}

/// The parts of a batch that never change.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Definition {
    pub(super) settings: Settings,
    pub(super) commands: CommandList,
}

#[derive(Debug)]
pub(super) struct Batch {
    pub(super) id: BatchId,
    pub(super) pool: PoolKey,
    pub(super) header: Header,
    /// The template or the first command, for people.
    pub(super) title: String,
    pub(super) usage: Usage,
    /// The size of what each task has besides its command.
    pub(super) settings_bytes: usize,
    pub(super) commands: Commands,
    pub(super) tasks: Tasks,
    /// The indexes of the commands whose tasks a cancellation kills.
    pub(super) cancelled: BTreeSet<usize>,
    /// The tasks that its pool has yet to kill.
    pub(super) to_kill: Vec<(TaskId, AgentId)>,
    pub(super) results: Results,
    /// Its place in the queue of its pool, while commands may start.
    pub(super) queued: Option<QueueEntry>,
    /// The CPUs of its tasks that this queue has counted for its owner, in thousandths.
    pub(super) charged_millicpus: u64,
    /// The host's time at which it is removed.
    pub(super) expiry: Option<Duration>,
    /// Its entry in the host's `wakes`.
    pub(super) wake: Option<Duration>,
    pub(super) stored_header: Option<Header>,
    /// The ranges of commands that have changed since they were stored.
    pub(super) unstored_ranges: BTreeSet<usize>,
}

/// The commands that have a result, by their indexes.
#[derive(Debug, Default)]
pub(super) struct Results {
    /// In the order in which they got it.
    pub(super) order: Vec<usize>,
    /// Changes whenever that list begins again.
    pub(super) generation: u64,
    /// The number of successes whose sandboxes each agent should have.
    pub(super) by_agent: BTreeMap<String, usize>,
    /// The successes whose sandboxes are removed.
    pub(super) removed: BTreeSet<usize>,
    /// The executors whose sandboxes are removed, as far as agents have told this leader.
    removed_executors: BTreeSet<ExecutorId>,
}

/// The parts of a task's ID, such as `build-7.12.0123456789abcdef`. The engine knows the task without the last one.
pub(super) struct TaskName<'a> {
    pub(super) batch: BatchId,
    /// `build-7.12`.
    pub(super) id: &'a str,
    /// `build-7`.
    pub(super) command: &'a str,
    pub(super) launch: u64,
}

impl<'a> TaskName<'a> {
    pub(super) fn parse(task: &'a str) -> Option<Self> {
        let (id, batch) = task.rsplit_once('.')?;
        let (command, launch) = id.rsplit_once('.')?;
        let (batch, launch) = (batch.parse().ok()?, launch.parse().ok()?);
        Some(Self {
            batch,
            id,
            command,
            launch,
        })
    }
}

impl Batch {
    /// Creates a batch in which nothing has run.
    pub(super) fn new(
        id: BatchId,
        header: Header,
        definition: &Definition,
        env: Variables,
    ) -> Result<Self, String> {
        let role = model::Role::parse(&header.role).map_err(|error| error.to_string())?;
        let settings_bytes = settings_bytes(&definition.settings, &env);
        let mut commands = Commands::default();
        commands.image = header.image.clone();
        commands.configure(Settings {
            needs: header.needs.clone(),
            is_confined: header.is_confined,
            env,
            ..definition.settings.clone()
        });
        let listed = commands.set_list(Some(header.name.as_str()), &definition.commands, false);
        listed.map_err(|error| error.to_string())?;
        let title = definition.commands.template().or(commands.first_command());
        let size = definition.commands.size()?;
        Ok(Self {
            id,
            pool: PoolKey {
                role,
                is_confined: header.is_confined,
            },
            header,
            title: super::status::shown(&definition.settings, title.unwrap_or_default()),
            usage: Usage {
                batches: 1,
                commands: size.commands,
                bytes: size.bytes + settings_bytes,
            },
            settings_bytes,
            commands,
            tasks: Tasks::default(),
            cancelled: BTreeSet::new(),
            to_kill: Vec::new(),
            results: Results::default(),
            queued: None,
            charged_millicpus: 0,
            expiry: None,
            wake: None,
            stored_header: None,
            unstored_ranges: BTreeSet::new(),
        })
    }

    /// Advances the number of launches to the batch's age in microseconds, so that a restored state reuses no task's ID.
    ///
    /// If the clock has been set back, the age leaves no gap. The time within the hour then does, since it differs for
    /// each leader.
    pub(super) fn skip_lost_launches(&mut self, now: Duration) {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or_default();
        let age = micros(Timestamp::from(now).since(self.header.created));
        let launched = self.tasks.launched();
        self.tasks.skip_to(if age > launched {
            age
        } else {
            launched.saturating_add(micros(now) % micros(Duration::from_hours(1)))
        });
    }

    /// Returns the ID by which the master knows a task.
    pub(super) fn task_id(&self, engines_id: &str) -> String {
        format!("{engines_id}.{}", self.id)
    }

    /// Iterates over its tasks, as the master knows them.
    pub(super) fn task_ids(&self) -> impl Iterator<Item = (TaskId, AgentId)> {
        self.tasks.iter().map(|(id, task)| self.ids(id, task))
    }

    fn ids(&self, id: &str, task: &Task) -> (TaskId, AgentId) {
        (self.task_id(id).as_str().into(), task.agent.as_str().into())
    }

    /// Returns the task of a command, with the engine's ID for it.
    pub(super) fn task_of(&self, index: usize) -> Option<(String, Task)> {
        let name = self.commands.name(index);
        let mut tasks = self.tasks.of(&name);
        tasks.next().map(|(id, task)| (id.clone(), task.clone()))
    }

    /// Returns whether a task is later than all that it has launched for that command.
    pub(super) fn lacks_launch(&self, found: &FoundTask) -> bool {
        let index =
            TaskName::parse(found.task.as_str()).and_then(|name| self.commands.index(name.command));
        index.is_some_and(|index| {
            let ended = self.commands.jobs().get(index).map(|job| job.last_launch);
            let running = self.task_of(index).map(|(_, task)| task.number);
            ended.max(running) < Some(found.launch)
        })
    }

    pub(super) fn lacks_variables(&self) -> bool {
        self.header.has_env && self.commands.settings().env.0.is_empty()
    }

    /// Returns the number of commands that may be launched now.
    pub(super) fn wanted(&self) -> usize {
        if self.header.stop.is_some() || self.lacks_variables() {
            return 0;
        }
        self.commands.wanted_count(&self.tasks)
    }

    /// Lets `keep` count from its end, or from the collection of the files that its user has named.
    pub(super) fn update_expiry(&mut self, retention: &Retention, now: Duration) {
        let has_files = !self.commands.settings().collect.is_empty()
            && self.results.by_agent.values().any(|count| *count > 0);
        let header = &mut self.header;
        let is_expirable = header.ended.is_some() && (header.is_collected || !has_files);
        let since = (header.expirable_since).unwrap_or_else(|| retention.leader_time(now).into());
        header.expirable_since = is_expirable.then_some(since);
        self.expiry =
            is_expirable.then(|| retention.host_time(Duration::from_millis(since.0) + header.keep));
    }

    pub(super) fn next_wake(&self) -> Option<Duration> {
        let times = [
            self.commands.deadline(&self.tasks),
            self.tasks.next_loss(self.header.unreachable_timeout),
            self.expiry,
        ];
        times.into_iter().flatten().min()
    }

    pub(super) fn has_unstored_changes(&self) -> bool {
        !self.unstored_ranges.is_empty() || self.stored_header.as_ref() != Some(&self.header)
    }

    fn note_change(&mut self, index: usize) {
        self.unstored_ranges.insert(index / RANGE_COMMANDS);
    }
}

// === tasks ===

impl Batch {
    /// Adds the task of a placed command, and returns it. `scheduler` is the scheduler's name.
    pub(super) fn launch(
        &mut self,
        run: Run,
        offer: &Offer,
        resources: Vec<Resource>,
        scheduler: &str,
        now: Duration,
    ) -> TaskInfo {
        if let Some(index) = self.commands.index(&run.name) {
            self.note_change(index);
        }
        let id = self.tasks.add(&run.name, offer, now);
        let mut task = run.into_task(self.task_id(&id), offer, resources);
        self.commands.complete(&mut task);
        let mark = Mark {
            scheduler: scheduler.to_owned(),
            batch: self.id,
            launch: self.tasks.launched(),
        };
        mark.add_to(&mut task.labels);
        if let Some(owner) =
            (self.header.owner.as_ref()).filter(|_| self.commands.settings().user.is_some())
        {
            hosted::mark_owner(&mut task.labels, owner);
        }
        task
    }

    /// Takes a task that a lost state has launched or that was given up, unless a later one has its command. Returns whether it does.
    pub(super) fn adopt(
        &mut self,
        task: Task,
        has_finished: bool,
        is_away: bool,
        now: Duration,
    ) -> bool {
        let Some(index) = self.commands.index(&task.name) else {
            return false;
        };
        // A task that was given up may have finished all the same. A retry clears the repeats, and so excludes it.
        let is_news = |job: &Job| {
            job.last_launch < task.number
                || (has_finished && job.last_launch == task.number && job.repeats > 0)
        };
        // Only a result that can be fetched is better than a later task, or than an earlier result.
        let has_result = has_finished && !is_away;
        let is_open = |job: &Job| {
            if job.has_finished() {
                has_result && job.last_launch < task.number
            } else {
                is_news(job)
            }
        };
        let rival = self.task_of(index);
        let is_outdated = !has_result && rival.as_ref().is_some_and(|it| it.1.number > task.number);
        if is_outdated || !self.commands.jobs().get(index).is_some_and(is_open) {
            return false;
        }
        if let Some((id, rival)) = rival {
            self.to_kill.push(self.ids(&id, &rival));
            self.tasks.remove(&id);
            self.cancelled.remove(&index);
        }
        if self
            .commands
            .jobs()
            .get(index)
            .is_some_and(Job::has_finished)
        {
            self.restart(&[index].into(), now);
        } else {
            self.commands.restart(index);
        }
        self.tasks.insert(task);
        self.note_change(index);
        true
    }

    /// Applies the status of one of its tasks.
    pub(super) fn apply(&mut self, id: &str, status: &TaskStatus, framework: &str, now: Duration) {
        if self.commands.task_updated(status) {
            self.header.image = self.commands.image.clone();
        }
        if let Some((task, end)) = self.tasks.update_as(id, status, now) {
            self.end(
                &task,
                &end,
                &Circumstances::of(&end, status, framework),
                now,
            );
        }
    }

    /// Ends all its tasks, since the master has removed their framework.
    pub(super) fn lose_tasks(&mut self, now: Duration) {
        let end = Ended::with_framework();
        for task in self.tasks.clear() {
            self.end(&task, &end, &Circumstances::unknown(&end), now);
        }
    }

    fn end(&mut self, task: &Task, end: &Ended, details: &Circumstances, now: Duration) {
        let Some(index) = self.commands.index(&task.name) else {
            return;
        };
        if self.cancelled.remove(&index) && *end != Ended::Finished {
            self.commands.task_cancelled(task, details, now);
        } else {
            self.commands.task_ended(task, end, details, now);
        }
        self.note_change(index);
    }

    /// Follows the time, and notes new results and the batch's end.
    pub(super) fn advance(&mut self, now: Duration) {
        for task in self.tasks.give_up(self.header.unreachable_timeout, now) {
            warn!(
                task.name,
                task.host, "giving up a task on an unreachable agent"
            );
            let end = Ended::given_up(&task.host);
            self.end(&task, &end, &Circumstances::unknown(&end), now);
        }
        self.commands.advance(&self.tasks, now);
        for index in self.commands.take_results() {
            self.note_result(index);
            self.note_change(index);
            self.header.is_collected = false;
        }
        self.header.stop = self.header.stop.or(self.commands.stop());
        let is_over = self.tasks.is_empty()
            && (self.header.stop.is_some() || self.commands.is_over(&self.tasks));
        if !is_over {
            self.header.ended = None;
        } else if self.header.ended.is_none() {
            info!(name = %self.header.name, "a batch has ended");
            self.header.ended = Some(now.into());
        }
    }
}

// === users' changes ===

impl Batch {
    /// Starts no further commands, and kills the running ones if asked to.
    pub(super) fn cancel(&mut self, kills_running: bool) {
        if self.header.ended.is_some() {
            return;
        }
        self.header.stop = Some(Stop::Cancelled);
        let running = self.tasks.iter().filter(|_| kills_running);
        let indexes: Vec<_> = running
            .filter_map(|it| self.commands.index(&it.1.name))
            .collect();
        for index in indexes {
            self.cancelled.insert(index);
            self.note_change(index);
            self.kill(index);
        }
    }

    /// Has the task of a command killed. Returns whether there is one.
    pub(super) fn kill(&mut self, index: usize) -> bool {
        let task = self.task_of(index);
        task.map(|(id, task)| self.to_kill.push(self.ids(&id, &task)))
            .is_some()
    }

    /// Lets the cancelled commands run, and these again.
    pub(super) fn retry(&mut self, chosen: &BTreeSet<usize>, needs: Option<Needs>, now: Duration) {
        if let Some(needs) = needs {
            self.header.needs = needs.clone();
            self.commands.configure(Settings {
                needs,
                ..self.commands.settings().clone()
            });
        }
        (self.header.stop, self.header.is_collected) = (None, false);
        self.restart(chosen, now);
    }

    /// Forgets the results of these commands, and lists the others anew.
    fn restart(&mut self, chosen: &BTreeSet<usize>, now: Duration) {
        self.commands.edit_jobs(|jobs| {
            for index in chosen {
                jobs.get_mut(*index).into_iter().for_each(Job::restart);
            }
        });
        for index in chosen {
            self.results.removed.remove(index);
            self.note_change(*index);
        }
        self.list_results(now);
    }
}

// === results ===

impl Batch {
    /// Lists its results anew, after its commands were changed as a whole.
    pub(super) fn list_results(&mut self, now: Duration) {
        self.results.order.clear();
        self.results.by_agent.clear();
        self.results.generation = Timestamp::from(now).0.max(self.results.generation + 1);
        for index in self.commands.take_results() {
            self.note_result(index);
        }
    }

    /// Returns the agent and the executor in whose sandbox a success has left its result. `--workdir` has it elsewhere.
    pub(super) fn sandbox_of(&self, index: usize) -> Option<(String, ExecutorId)> {
        let job = self
            .commands
            .jobs()
            .get(index)
            .filter(|it| it.has_finished())?;
        let run = job
            .run
            .as_ref()
            .filter(|_| self.commands.settings().workdir.is_none())?;
        let executor = run
            .executor
            .clone()
            .unwrap_or_else(|| self.task_id(&run.task));
        Some((run.agent.clone(), executor.as_str().into()))
    }

    fn note_result(&mut self, index: usize) {
        self.results.order.push(index);
        let Some((agent, executor)) = self.sandbox_of(index) else {
            return;
        };
        if self.results.removed_executors.contains(&executor) {
            self.results.removed.insert(index);
        }
        if !self.results.removed.contains(&index) {
            *self.results.by_agent.entry(agent).or_default() += 1;
        }
    }

    /// Notes that the sandbox of a command's success is removed.
    pub(super) fn lose_result(&mut self, index: usize) {
        if let Some((agent, _)) = self.sandbox_of(index)
            && self.results.removed.insert(index)
        {
            (self.results.by_agent.entry(agent))
                .and_modify(|count| *count = count.saturating_sub(1));
            self.note_change(index);
        }
    }

    /// Notes that an agent has removed the sandboxes of these executors. Returns whether that is news.
    pub(super) fn lose_sandboxes(&mut self, executors: BTreeSet<ExecutorId>) -> bool {
        let known = self.results.removed_executors.len();
        self.results.removed_executors.extend(executors);
        if self.results.removed_executors.len() == known {
            return false;
        }
        for index in 0..self.commands.count() {
            if self
                .sandbox_of(index)
                .is_some_and(|it| self.results.removed_executors.contains(&it.1))
            {
                self.lose_result(index);
            }
        }
        true
    }
}

pub(super) fn settings_bytes(settings: &Settings, env: &Variables) -> usize {
    serde_json::to_vec(&(settings, env)).map_or(0, |it| it.len())
}
