//! Runs commands until they end, as many in parallel as the cluster has room for.
//!
//! This file decides what runs next and what an end costs. `agents` decides which agents are avoided, `image` keeps one image, `job` has the
//! stored part of a command, `launch` makes its task, `list` sets the commands, and `report` tells the results.

mod agents;
mod image;
mod job;
mod launch;
mod list;
mod maintenance;
mod report;
mod throttle;

use std::collections::BTreeSet;
use std::time::Duration;

use messages::v1::{self, Label, Offer, TaskInfo, TaskStatus};
use model::AgentId;
use serde::{Deserialize, Serialize};
use tracing::warn;

use self::agents::{Agents, Trust};
pub use self::image::ImageLookup;
pub(crate) use self::job::{Job, JobResult, StoredResult};
pub use self::job::{MAX_CRASHES, MAX_REPEATS};
use self::launch::Launch;
pub use self::list::{ListError, OtherCommands};
use self::maintenance::Maintenance;
pub use self::report::Hints;
use self::throttle::Throttle;
use crate::api::{Preemptions, Stop, Wait};
use crate::batch_log::Record;
use crate::definition::Settings;
use crate::ended::{Cause, Circumstances, Ended};
use crate::{Needs, Run, Tally, Task, Tasks};

/// The framework's label with the value of `--at-most`, for `mesos why`.
pub const AT_MOST_LABEL: &str = "mesos.at_most";

/// The framework's label while it avoids agents because of their maintenance.
pub const MAINTENANCE_LABEL: &str = "mesos.avoids_maintenance";

/// Number of its free repeats that a command may spend on failing agents while others do the work.
pub const MAX_TRIALS: u32 = 3;

/// Version of the stored plan. The first had no number.
const FORMAT: u32 = 2;

/// The commands of a batch and their results. `mesos run --state` stores it as JSON.
///
/// Its host owns the [`Tasks`], and `now` is always the time since 1970.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Commands {
    #[serde(default)]
    format: Format,
    /// Beginning of the names of the tasks.
    #[serde(default = "list::default_prefix")]
    prefix: String,
    /// These four settings are stored, since the changes after a stored state apply before the flags do.
    needs: Needs,
    attempts: u32,
    at_most: Option<usize>,
    #[serde(default)]
    workdir: Option<String>,
    jobs: Vec<Job>,
    /// The digest of `--image`.
    #[serde(default, skip_serializing_if = "ImageLookup::is_pending")]
    pub image: ImageLookup,
    /// Number of commands with a result.
    done: usize,
    /// Number of those that have failed.
    #[serde(skip)]
    failed: usize,
    /// The commands to launch, as their [rank](Job::rank) and their index in `jobs`. After a restart,
    /// it also has those that still run.
    #[serde(skip)]
    queue: BTreeSet<(u32, usize)>,
    /// Indexes of the commands that had a task when the state was loaded.
    #[serde(skip)]
    inherited: BTreeSet<usize>,
    /// Indexes of the commands whose results [`Self::take_results`] has not returned.
    #[serde(skip)]
    unrecorded: Vec<usize>,
    /// The sums of all commands.
    #[serde(skip)]
    preemptions: Preemptions,
    #[serde(skip)]
    agents: Agents,
    #[serde(skip)]
    maintenance: Maintenance,
    /// Set once a command has exceeded a limit of the team.
    #[serde(skip)]
    throttle: Option<Throttle>,
    #[serde(skip)]
    launch: Launch,
    #[serde(skip)]
    phase: Phase,
    /// The flags that the commands in the report need.
    #[serde(skip)]
    pub hints: Hints,
}

/// The life of a batch in one process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    /// The stored changes are being applied.
    #[default]
    Loading,
    /// No command is known to have started, so a launch may fail because of the user's flags.
    Starting,
    /// A command has run, so a failed launch is the fault of its agent.
    Running,
    /// No agent could start any command.
    Refused,
}

/// Stores [`FORMAT`], and refuses a later one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "u32", into = "u32")]
struct Format;

impl TryFrom<u32> for Format {
    type Error = String;

    fn try_from(format: u32) -> Result<Self, String> {
        let checked = model::release::check_format(format, FORMAT);
        checked.map(|()| Self).map_err(|it| it.to_string())
    }
}

impl From<Format> for u32 {
    fn from(_: Format) -> Self {
        FORMAT
    }
}

// === facts ===

impl Commands {
    /// Returns the settings of its commands.
    pub const fn settings(&self) -> &Settings {
        &self.launch.settings
    }

    /// Returns the number of its commands.
    pub const fn count(&self) -> usize {
        self.jobs.len()
    }

    /// Returns its progress.
    pub fn counts(&self, tasks: &Tasks) -> Tally {
        Tally {
            total: self.jobs.len(),
            done: self.done,
            failed: self.failed,
            running: tasks.len(),
        }
    }

    /// Returns its preemptions, if there were any.
    pub(crate) fn preemptions(&self) -> Option<&Preemptions> {
        Some(&self.preemptions).filter(|it| it.runs > 0)
    }

    /// Returns whether every command has succeeded.
    pub fn succeeded(&self) -> bool {
        self.jobs.iter().all(Job::has_finished)
    }

    /// Returns whether no command runs or will run.
    pub fn is_over(&self, tasks: &Tasks) -> bool {
        (self.done == self.jobs.len() || self.stop().is_some()) && tasks.is_empty()
    }

    /// Returns the labels by which commands and pages know the framework of this one batch.
    pub fn labels(&self, tasks: &Tasks) -> Vec<Label> {
        let mut labels = vec![self.counts(tasks).progress().label()];
        let at_most = self.at_most.map(|it| it.to_string());
        labels.extend(at_most.map(|it| launch::label(AT_MOST_LABEL, &it)));
        if !self.maintenance.agents.is_empty() {
            labels.push(launch::label(MAINTENANCE_LABEL, "true"));
        }
        labels
    }

    /// Returns the agents on which room would be of no use.
    pub fn unusable_agents(&self) -> BTreeSet<AgentId> {
        let avoided = self.agents.avoided().map(|id| AgentId::from(id.as_str()));
        avoided.chain(self.maintenance.agents.clone()).collect()
    }

    /// Returns whether room should be claimed for the waiting commands.
    pub fn may_claim(&self) -> bool {
        self.throttle.as_ref().is_none_or(|it| !it.is_doubtful)
    }

    /// Returns the longest time for which one of its tasks can hold its room, if it has a `--timeout`.
    pub fn max_task_time(&self) -> Option<Duration> {
        let settings = self.settings();
        let grace = settings.grace.unwrap_or_default();
        Some(settings.timeout?.saturating_add(grace))
    }

    /// Returns the task of a command that has failed, and has run in its sandbox.
    pub fn failed_in_sandbox(&self) -> Option<v1::Task> {
        let index = self.jobs.iter().rposition(Job::has_failed)?;
        let record = self.jobs.get(index)?.record(self.name(index))?;
        record
            .task()
            .filter(|_| self.workdir.is_none() && record.exit().is_some())
    }

    /// Returns the last task of its first command, once that has a result.
    pub fn first_task(&self) -> Option<v1::Task> {
        self.jobs.first()?.record(self.name(0))?.task()
    }

    /// Returns the exit code of its first command, as a shell would report it.
    pub fn first_exit_code(&self) -> Option<u8> {
        self.jobs.first()?.result.as_ref()?.exit_code()
    }

    /// Returns the results that it has not returned before, including the stored ones.
    pub fn take_records(&mut self) -> Vec<Record> {
        let indexes = self.take_results().into_iter();
        let record = |index| self.jobs.get::<usize>(index)?.record(self.name(index));
        indexes.filter_map(record).collect()
    }

    /// Like [`Self::take_records`], but returns only the commands' indexes.
    pub(crate) fn take_results(&mut self) -> Vec<usize> {
        std::mem::take(&mut self.unrecorded)
    }

    pub(crate) fn jobs(&self) -> &[Job] {
        &self.jobs
    }

    /// Returns the name of a command's tasks.
    pub(crate) fn name(&self, index: usize) -> String {
        format!("{}-{}", self.prefix, index + 1)
    }

    pub(crate) fn index(&self, name: &str) -> Option<usize> {
        let number = name.strip_prefix(self.prefix.as_str())?;
        let number: usize = number.strip_prefix('-')?.parse().ok()?;
        number.checked_sub(1)
    }

    /// Returns the reason why the commands without a result will not be launched, if there is one.
    pub(crate) fn stop(&self) -> Option<Stop> {
        if self.phase == Phase::Refused {
            return Some(Stop::StartsNowhere);
        }
        let most = self.settings().max_failures?;
        (self.failed >= most).then_some(Stop::MaxFailures)
    }

    /// Returns a reason of its own why waiting commands don't start, if there is one.
    pub(crate) fn wait(&self, tasks: &Tasks) -> Option<Wait> {
        if let Some(throttle) = self.throttle.as_ref().filter(|it| it.allowed == 0) {
            return Some(Wait::for_limit(throttle.reason.clone()));
        }
        match self.at_most {
            Some(most) if tasks.len() >= most => Some(Wait::AtMost(most)),
            _ if self.agents.are_stuck(tasks) => Some(Wait::AgentsFail),
            _ => (!self.maintenance.agents.is_empty()).then_some(Wait::Maintenance),
        }
    }
}

// === launches ===

impl Commands {
    /// Returns the number of commands that may be launched now.
    pub(crate) fn wanted_count(&self, tasks: &Tasks) -> usize {
        let idle = self.jobs.len().saturating_sub(self.done + tasks.len());
        let most = if self.awaits_image() {
            Some(1)
        } else {
            self.at_most
        };
        let room = most.unwrap_or(usize::MAX).saturating_sub(tasks.len());
        if self.stop().is_some() {
            0
        } else {
            let allowed = self.throttle.as_ref().map_or(usize::MAX, |it| it.allowed);
            idle.min(room).min(allowed)
        }
    }

    /// Returns whether the other commands wait for the digest of the first one's image.
    fn awaits_image(&self) -> bool {
        let has_tag = (self.settings().image.as_ref()).is_some_and(|name| !name.contains('@'));
        has_tag && self.image.is_pending()
    }

    /// Learns from any status of one of its tasks. Returns whether that has changed what is stored.
    pub fn task_updated(&mut self, status: &TaskStatus) -> bool {
        let was_waiting = self.awaits_image();
        if was_waiting {
            self.image.record(status);
        }
        was_waiting && !self.awaits_image()
    }

    /// Iterates over those commands, the most urgent first.
    pub fn each_wanted(&self, tasks: &Tasks) -> impl Iterator<Item = Run> {
        let runs = self.queue.iter().filter_map(|it| self.run(it.1, tasks));
        runs.take(self.wanted_count(tasks))
    }

    /// Places up to `most` commands. `take` gets one and the index of an offer, and has it launched there if it fits.
    /// Returns a command that didn't fit.
    pub fn place_some(
        &mut self,
        tasks: &Tasks,
        offers: &[Offer],
        most: usize,
        now: Duration,
        mut take: impl FnMut(&Run, usize) -> bool,
    ) -> Option<Run> {
        let timeout = self.settings().timeout;
        let usable = (offers.iter().enumerate())
            .filter(|(_, offer)| self.maintenance.allows(offer, timeout, now));
        let mut agents: Vec<_> = usable
            .map(|(index, it)| (index, &it.agent_id.value))
            .collect();
        agents.sort_by_key(|(_, agent)| self.agents.trust(agent));
        let mut room = self.wanted_count(tasks).min(most);
        let (mut has_placed, mut left) = (false, None);
        for (offer, agent) in agents {
            while room > 0
                && let trust @ (Trust::Sound | Trust::OnTrial) = self.agents.trust(agent)
                && let Some((rank, run)) = self.first_in_queue(tasks)
            {
                let is_spared = trust == Trust::OnTrial
                    && (self.starts_nowhere(tasks)
                        || rank >= MAX_TRIALS && (has_placed || self.agents.has_sound_one(tasks)));
                if is_spared {
                    break;
                }
                if !take(&run, offer) {
                    left = Some(run);
                    break;
                }
                self.queue.pop_first();
                self.agents.placed(agent, run.name);
                if let Some(throttle) = &mut self.throttle {
                    throttle.allowed -= 1;
                }
                (room, has_placed) = (room - 1, true);
            }
        }
        left
    }

    /// Adds the settings of the batch to the task of a placed command.
    pub fn complete(&self, task: &mut TaskInfo) {
        if let Some(index) = self.index(&task.name)
            && let Some(job) = self.jobs.get(index)
        {
            self.launch.complete(task, index + 1, job, &self.image);
        }
    }

    /// Returns the task that a command needs, unless it has one.
    fn run(&self, index: usize, tasks: &Tasks) -> Option<Run> {
        let (job, name) = (self.jobs.get(index)?, self.name(index));
        let is_idle = tasks.of(&name).next().is_none();
        is_idle.then(|| Run {
            name,
            command: self.launch.script(job),
            needs: self.needs.clone(),
        })
    }

    /// Returns the rank and the task of the next command. Drops those before it, which run already.
    fn first_in_queue(&mut self, tasks: &Tasks) -> Option<(u32, Run)> {
        loop {
            let &(rank, index) = self.queue.first()?;
            if let Some(run) = self.run(index, tasks) {
                return Some((rank, run));
            }
            self.queue.pop_first();
        }
    }
}

// === ends ===

impl Commands {
    /// Records the end of a task, which has already been removed from the tasks.
    pub fn task_ended(&mut self, task: &Task, end: &Ended, details: &Circumstances, now: Duration) {
        let (end, cause) = launch::interpret(end, details, self.workdir.as_deref());
        if details.is_over_limit {
            return self.task_refused(task, &end, now);
        }
        self.throttle.iter_mut().for_each(|it| it.allow(1));
        if details.lacks_space || details.is_disk_fault {
            self.agents.lacks_space(&task.agent, now);
        } else if self.phase != Phase::Loading {
            self.judge_agent(task, &end, cause, now);
        }
        let (attempts, mut lost_millis) = (self.attempts, None);
        self.settle(&task.name, |job| {
            job.note_run(task, details, now);
            if details.is_preempted {
                lost_millis = Some(job.count_preemption());
            } else if !details.lacks_space {
                job.charge(&end, cause, details.exit_code, attempts);
            }
        });
        if let Some(millis) = lost_millis {
            let all = &mut self.preemptions;
            (all.runs, all.lost_millis) = (all.runs + 1, all.lost_millis + millis);
            all.latest_for.clone_from(&details.preempted_for);
        }
    }

    /// Queues a command again that has exceeded a limit of its team. That costs nothing.
    fn task_refused(&mut self, task: &Task, end: &Ended, now: Duration) {
        self.agents.lost(task);
        self.settle(&task.name, |job| job.last_launch = task.number);
        if let Ended::Lost { message, .. } = end
            && self.phase != Phase::Loading
        {
            let throttle = Throttle::new(message.clone(), now);
            if self.throttle.replace(throttle).is_none() {
                warn!("further commands wait. {message}");
            }
        }
    }

    /// Records the end of a task that its host has killed. It costs nothing.
    pub(crate) fn task_cancelled(&mut self, task: &Task, details: &Circumstances, now: Duration) {
        self.agents.lost(task);
        self.settle(&task.name, |job| job.note_run(task, details, now));
    }

    /// Fails a command that has no task and no result.
    pub(crate) fn fail(&mut self, index: usize, message: &str) {
        let result = JobResult::without_run(message.to_owned());
        self.settle(&self.name(index), |job| job.result = Some(result));
    }

    /// Changes a command without a result. Then counts the result that it has got, or else queues it.
    fn settle(&mut self, name: &str, change: impl FnOnce(&mut Job)) {
        let Some(index) = self.index(name) else {
            return;
        };
        let Some(job) = self.jobs.get_mut(index).filter(|it| it.result.is_none()) else {
            return;
        };
        self.queue.remove(&(job.rank(), index));
        change(job);
        match job.result.as_ref().map(|result| result.finished) {
            Some(finished) => self.count_result(index, !finished),
            None => self.queue.extend([(job.rank(), index)]),
        }
    }

    /// Counts the result that a command has just got.
    fn count_result(&mut self, index: usize, has_failed: bool) {
        self.done += 1;
        self.failed += usize::from(has_failed);
        self.unrecorded.push(index);
    }
}

// === failing agents ===

impl Commands {
    /// Follows the time. Call it whenever some has passed, or tasks have changed.
    pub fn advance(&mut self, tasks: &Tasks, now: Duration) {
        self.agents.tick(tasks, now);
        self.throttle.iter_mut().for_each(|it| it.tick(now));
        if tasks.is_empty() && self.starts_nowhere(tasks) {
            self.give_up();
        }
    }

    /// Returns the next time when [`Self::advance`] is needed even without a change of the tasks.
    pub fn deadline(&self, tasks: &Tasks) -> Option<Duration> {
        let trial = self.throttle.as_ref().and_then(Throttle::deadline);
        self.agents.next(tasks).into_iter().chain(trial).min()
    }

    /// Returns whether it needs calls of [`Self::set_suitable_agents`] now.
    pub fn needs_agents(&self, tasks: &Tasks) -> bool {
        self.agents.are_stuck(tasks)
    }

    /// Takes the IDs of the agents that have room for a command when they are idle.
    pub fn set_suitable_agents(&mut self, suitable: BTreeSet<String>) {
        self.agents.set_suitable(suitable);
    }

    /// Returns whether offers that were declined may now be of use, once for each such change.
    pub fn take_need_of_offers(&mut self) -> bool {
        self.agents.take_revival() | self.throttle.as_mut().is_some_and(Throttle::take_revival)
    }

    /// Stops a batch of which no command can start, as with a wrong image. Those that were tried fail.
    fn give_up(&mut self) {
        self.phase = Phase::Refused;
        for (_, index) in std::mem::take(&mut self.queue) {
            if self.jobs.get_mut(index).is_some_and(Job::fail_if_refused) {
                self.count_result(index, true);
            }
        }
    }

    /// Learns from the end of a task whether its agent works.
    fn judge_agent(&mut self, task: &Task, end: &Ended, cause: Cause, now: Duration) {
        if self.phase == Phase::Starting && matches!(cause, Cause::Command | Cause::Executor) {
            self.phase = Phase::Running;
        }
        match cause {
            Cause::Command => self.agents.worked(task),
            Cause::Launch | Cause::Executor => self.avoid_agent(task, end, cause, now),
            Cause::Cluster => self.agents.lost(task),
        }
    }

    fn avoid_agent(&mut self, task: &Task, end: &Ended, cause: Cause, now: Duration) {
        let Some(mut pause) = self.agents.failed(task, now) else {
            return;
        };
        let (name, host, mut reason) = (&task.name, &task.host, job::message(end));
        let is_convinced = self.phase == Phase::Starting && self.agents.are_many_failing();
        if cause == Cause::Launch && !is_convinced && self.agents.has_alternative() == Some(true) {
            let job = self.index(name).and_then(|index| self.jobs.get(index));
            if job.is_some_and(|job| job.rank() >= MAX_TRIALS) {
                pause = self.agents.pause_long(&task.agent, now);
            }
            reason.push_str(". It waits for room on another agent");
        }
        warn!("avoiding the agent on {host} for {pause:?}: {name}: {reason}");
    }

    /// Returns whether the user's flags, and not some agents, seem to keep all commands from starting.
    fn starts_nowhere(&self, tasks: &Tasks) -> bool {
        self.phase == Phase::Starting && self.agents.are_hopeless(tasks)
    }
}
