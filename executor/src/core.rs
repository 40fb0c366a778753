//! Decision logic for one task of an executor, without processes, sockets or a clock.

use std::time::Duration;

use extensions::ends::Details;
use extensions::results::has_result;
use extensions::task::CheckAddress;
use messages::v1::{
    ContainerId, ContainerStatus, DurationInfo, KillPolicy, TaskInfo, TaskState, TaskStatus,
    task_status::Reason,
};
use model::own_exit;
use model::task_state::TaskStateExt;
use runtime::Env;
use tracing::{error, info};

use crate::check::{CheckKind, Health, HealthChange, Probe, ProbeResult, Schedule, check_status};
use crate::exit::Exit;
use crate::machine::{KillSignal, Started};

/// Time reserved to report the task's end before the agent's grace period expires. After that, the
/// agent destroys the container.
const SHUTDOWN_MARGIN: Duration = Duration::from_secs(2);

/// Maximum time to wait for a connected agent to acknowledge the last update. The task's result is lost
/// after that, so this leaves time for an agent that is paused or waits for its disk.
const ACKNOWLEDGEMENT_TIME: Duration = Duration::from_secs(15 * 60);

/// Maximum time to wait for an acknowledgement during a shutdown. An agent that shuts down the
/// whole framework never sends one.
const SHUTDOWN_ACKNOWLEDGEMENT_TIME: Duration = Duration::from_secs(1);

/// Time after which a task that is expected to be short is reported as running.
const RUNNING_DELAY: Duration = Duration::from_millis(100);

/// An event to handle.
#[derive(Debug)]
pub enum Input {
    /// The agent has accepted the subscription.
    Subscribed {
        /// Whether the framework supports TASK_KILLING.
        knows_killing: bool,
    },
    /// The connection to the agent was lost.
    Disconnected,
    /// The agent launches a task.
    Launch(Box<TaskInfo>),
    /// The agent kills the task.
    Kill(Option<KillPolicy>),
    /// Another task of the same group has ended badly.
    GroupFailed(String),
    /// The executor must shut down.
    Shutdown {
        /// Whether an agent is connected and accepts updates.
        is_agent_there: bool,
    },
    /// The agent has acknowledged the update with this state.
    Acknowledged(TaskState),
    /// The task has started.
    Started(Box<Started>),
    /// The task's folder could not be created.
    NotPrepared(String),
    /// The task could not be started.
    NotStarted(String),
    /// No signal from outside has asked the task to end. It comes right before [`Input::Exited`], if that is known.
    Undisturbed,
    /// The task has ended. Contains an error if its exit status is unknown.
    Exited(Result<Exit, String>),
    /// A probe has ended.
    Probed(CheckKind, ProbeResult),
    /// A timer is due.
    Timer(Timer),
}

/// Timers. There is at most one of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// End of the grace period of a kill.
    Grace,
    /// End of the task's `max_completion_time`.
    CompletionTime,
    /// End of the wait for an acknowledgement.
    Acknowledgement,
    /// End of the time until the agent destroys the container.
    Shutdown,
    /// Time of the next probe.
    Probe(CheckKind),
    /// Time to report that a task runs which was expected to be short.
    Running,
}

impl Timer {
    /// Returns the name that introspection shows.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Grace => "end of the grace period",
            Self::CompletionTime => "maximum completion time",
            Self::Acknowledgement => "last acknowledgement",
            Self::Shutdown => "end of the shutdown",
            Self::Probe(CheckKind::Check) => "next check",
            Self::Probe(CheckKind::Health) => "next health check",
            Self::Running => "report as running",
        }
    }
}

/// An action that the executor requests.
#[derive(Debug, PartialEq)]
pub enum Effect {
    /// Send a status update.
    Update(Box<TaskStatus>),
    /// Note the success of a batch's command where the agent finds it, in case the update doesn't get there.
    NoteSuccess,
    /// Start the task. The result is [`Input::Started`], [`Input::NotPrepared`] or [`Input::NotStarted`].
    Start(Box<TaskInfo>),
    /// Look at the running task. The result is [`Input::Probed`].
    Probe(CheckKind, Box<Probe>),
    /// Send a signal to all processes of the task.
    Signal(KillSignal),
    /// Set a timer, replacing the previous one of this kind.
    SetTimer {
        /// The timer.
        timer: Timer,
        /// Delay from now.
        after: Duration,
    },
    /// Cancel a timer.
    CancelTimer(Timer),
    /// Forget the task, and kill its remaining processes. The executor exits with this status if it was the last.
    Exit(u8),
}

/// Exit status of an executor whose tasks have ended in good order.
pub(crate) const SUCCESS: u8 = 0;
/// Exit status of an executor that has lost its agent or a task.
pub(crate) const FAILURE: u8 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// No task was launched yet.
    Idle,
    /// The task is being started.
    Starting,
    /// The task is running.
    Running,
    /// The task got SIGTERM at `since` and will get SIGKILL at `until`. It may still be starting.
    Killing {
        since: Duration,
        until: Duration,
        cause: Cause,
    },
    /// The task has ended, and the last update is not yet acknowledged.
    Ended,
}

/// The reason why a task is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// The framework or the agent asked for it.
    Asked,
    /// The task has reached its `max_completion_time`.
    OutOfTime,
    /// The task has failed its health check too often.
    Unhealthy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Normal operation: the agent acknowledges updates.
    Serving,
    /// Shutting down on request of the agent.
    ShuttingDown,
    /// Shutting down without a connected agent.
    Alone,
}

/// Fixed properties of an executor.
#[derive(Debug, Clone, Copy)]
pub struct Properties {
    /// The kind of thing that runs, for messages to users.
    pub noun: &'static str,
    /// Default time between SIGTERM and SIGKILL.
    pub kill_grace: Duration,
    /// Time within which the executor must exit after a shutdown request.
    pub shutdown_grace: Duration,
    /// Whether the executor runs several tasks.
    pub runs_groups: bool,
}

/// State of a task.
#[derive(Debug)]
pub struct Core {
    properties: Properties,
    /// The task's own container.
    container: Option<ContainerId>,
    stage: Stage,
    task: Option<Box<TaskInfo>>,
    is_short: bool,
    knows_killing: bool,
    is_connected: bool,
    mode: Mode,
    started: Started,
    check: Option<Schedule>,
    check_result: Option<ProbeResult>,
    health: Option<Health>,
    is_healthy: Option<bool>,
    /// Whether the machine vouches that no signal from outside has ended the task.
    is_undisturbed: bool,
    /// The reason for which the executor itself has killed the task.
    kill_reason: Option<String>,
    /// The facts for the last update.
    details: Details,
}

impl Core {
    /// Creates the state before the launch.
    pub fn new(properties: Properties, container: Option<ContainerId>) -> Self {
        Self {
            properties,
            container,
            stage: Stage::Idle,
            task: None,
            is_short: false,
            knows_killing: false,
            is_connected: false,
            mode: Mode::Serving,
            started: Started::default(),
            check: None,
            check_result: None,
            health: None,
            is_healthy: None,
            is_undisturbed: false,
            kill_reason: None,
            details: Details::default(),
        }
    }

    /// Reports only the end of the task if that comes soon. Each update is a round trip to the scheduler, and three
    /// of them cost more than a short command.
    pub(crate) const fn expect_short_task(&mut self) {
        self.is_short = true;
    }

    /// Handles one input, and appends the resulting effects to `effects`.
    pub fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        let turn = &mut Turn { env, effects };
        match input {
            Input::Subscribed { knows_killing } => self.subscribed(turn, knows_killing),
            Input::Disconnected => {
                self.is_connected = false;
                turn.push(Effect::CancelTimer(Timer::Acknowledgement));
            }
            Input::Launch(task) => self.launch(turn, task),
            Input::Kill(policy) => self.kill(turn, policy.as_ref()),
            Input::GroupFailed(other) => {
                let reason = format!("the task '{other}' of its group has ended");
                self.kill_reason.get_or_insert(reason);
                self.kill(turn, None);
            }
            Input::Shutdown { is_agent_there } => self.shutdown(turn, is_agent_there),
            Input::Acknowledged(state) => self.acknowledged(turn, state),
            Input::Started(started) => self.started(turn, *started),
            Input::NotPrepared(message) => {
                let reason = Some(Reason::ContainerLaunchFailed);
                self.end(turn, TaskState::TaskFailed, reason, message);
            }
            Input::NotStarted(reason) => self.not_started(turn, reason),
            Input::Undisturbed => self.is_undisturbed = true,
            Input::Exited(exit) => self.exited(turn, exit),
            Input::Probed(kind, result) => self.probed(turn, kind, result),
            Input::Timer(timer) => self.timer(turn, timer),
        }
    }

    fn subscribed(&mut self, turn: &mut Turn<'_, '_>, knows_killing: bool) {
        self.knows_killing = knows_killing;
        self.is_connected = true;
        if self.stage == Stage::Ended {
            self.await_acknowledgement(turn);
        }
    }

    fn launch(&mut self, turn: &mut Turn<'_, '_>, task: Box<TaskInfo>) {
        info!(task = task.task_id.value, "starting the task");
        self.task = Some(task.clone());
        self.stage = Stage::Starting;
        if !self.is_short {
            self.update(turn, TaskState::TaskStarting, None, None);
        }
        turn.push(Effect::Start(task));
    }

    fn started(&mut self, turn: &mut Turn<'_, '_>, started: Started) {
        info!(name = started.name, "the task has started");
        self.started = started;
        let Some(task) = &self.task else { return };
        if let Stage::Killing { until, .. } = self.stage {
            // It may have missed the signal.
            let signal = match turn.env.now < until {
                true => KillSignal::Terminate,
                false => KillSignal::Kill,
            };
            return turn.push(Effect::Signal(signal));
        }
        self.stage = Stage::Running;
        let time = duration(task.max_completion_time.as_ref()).filter(|time| !time.is_zero());
        if let Some(time) = time {
            turn.set_timer(Timer::CompletionTime, time);
        }
        self.check = task.check.as_ref().and_then(Schedule::of_check);
        if let Some(check) = &self.check {
            turn.set_timer(Timer::Probe(CheckKind::Check), check.delay);
        }
        let now = turn.env.now;
        let health = task.health_check.as_ref();
        self.health = health.and_then(|check| Health::new(check, now));
        if let Some(health) = &mut self.health {
            health.schedule.probe.address = CheckAddress::of(task.labels.as_ref());
            turn.set_timer(Timer::Probe(CheckKind::Health), health.schedule.delay);
        }
        match self.is_short {
            true => turn.set_timer(Timer::Running, RUNNING_DELAY),
            false => self.update(turn, TaskState::TaskRunning, None, None),
        }
    }

    fn not_started(&mut self, turn: &mut Turn<'_, '_>, reason: String) {
        let state = match self.stage {
            Stage::Killing { .. } => TaskState::TaskKilled,
            _ => TaskState::TaskFailed,
        };
        self.end(turn, state, None, reason);
    }

    /// Returns the schedule of a check.
    fn schedule(&self, kind: CheckKind) -> Option<&Schedule> {
        match kind {
            CheckKind::Check => self.check.as_ref(),
            CheckKind::Health => self.health.as_ref().map(|health| &health.schedule),
        }
    }

    fn probed(&mut self, turn: &mut Turn<'_, '_>, kind: CheckKind, result: ProbeResult) {
        if self.stage != Stage::Running {
            return;
        }
        if let Some(check) = self.check.as_ref().filter(|_| kind == CheckKind::Check) {
            turn.set_timer(Timer::Probe(kind), check.interval);
        }
        match kind {
            CheckKind::Check if self.check_result.as_ref() != Some(&result) => {
                let message = result.as_ref().err().cloned();
                self.check_result = Some(result);
                let reason = Some(Reason::TaskCheckStatusUpdated);
                self.update(turn, TaskState::TaskRunning, reason, message);
            }
            CheckKind::Check => {}
            CheckKind::Health => {
                let Some(health) = &mut self.health else {
                    return;
                };
                let change = health.judge(result, turn.env.now);
                let interval = health.interval(turn.env.now);
                turn.set_timer(Timer::Probe(kind), interval);
                if let Some(change) = change {
                    self.health_changed(turn, change);
                }
            }
        }
    }

    fn health_changed(&mut self, turn: &mut Turn<'_, '_>, change: HealthChange) {
        let (message, is_final) = match change {
            HealthChange::Healthy => (None, false),
            HealthChange::Unhealthy { reason, is_final } => (Some(reason), is_final),
        };
        info!(failure = message, "the task's health has changed");
        self.is_healthy = Some(message.is_none());
        if is_final {
            let failure = message.as_deref().unwrap_or_default();
            self.kill_reason = Some(format!("it was unhealthy: {failure}"));
        }
        let reason = Some(Reason::TaskHealthCheckStatusUpdated);
        self.update(turn, TaskState::TaskRunning, reason, message);
        if is_final {
            self.terminate(turn, self.kill_grace(None), Cause::Unhealthy);
        }
    }

    fn kill(&mut self, turn: &mut Turn<'_, '_>, policy: Option<&KillPolicy>) {
        let grace = self.kill_grace(policy);
        info!(?grace, "asked to kill the task");
        self.terminate(turn, grace, Cause::Asked);
    }

    /// Returns the time between SIGTERM and SIGKILL. `policy` takes precedence over the task's own.
    fn kill_grace(&self, policy: Option<&KillPolicy>) -> Duration {
        let own = self
            .task
            .as_ref()
            .and_then(|task| task.kill_policy.as_ref());
        let mut policies = policy.into_iter().chain(own);
        let grace = policies.find_map(|policy| duration(policy.grace_period.as_ref()));
        grace.unwrap_or(self.properties.kill_grace)
    }

    /// Sends SIGTERM to the task, and SIGKILL after `grace`.
    fn terminate(&mut self, turn: &mut Turn<'_, '_>, grace: Duration, cause: Cause) {
        let now = turn.env.now;
        match self.stage {
            Stage::Starting | Stage::Running => {
                self.stage = Stage::Killing {
                    since: now,
                    until: now + grace,
                    cause,
                };
                turn.push(Effect::CancelTimer(Timer::CompletionTime));
                if self.knows_killing && cause != Cause::OutOfTime {
                    self.update(turn, TaskState::TaskKilling, None, None);
                }
                turn.push(Effect::Signal(KillSignal::Terminate));
                turn.set_timer(Timer::Grace, grace);
            }
            // Schedulers may repeat a kill, so it can only shorten the grace period.
            Stage::Killing {
                since,
                until,
                cause,
            } if since + grace < until => {
                let until = since + grace;
                self.stage = Stage::Killing {
                    since,
                    until,
                    cause,
                };
                turn.set_timer(Timer::Grace, until.saturating_sub(now));
            }
            Stage::Idle | Stage::Killing { .. } | Stage::Ended => {}
        }
    }

    fn shutdown(&mut self, turn: &mut Turn<'_, '_>, is_agent_there: bool) {
        info!("shutting down");
        self.mode = if is_agent_there {
            Mode::ShuttingDown
        } else {
            Mode::Alone
        };
        match self.stage {
            Stage::Idle => turn.push(Effect::Exit(SUCCESS)),
            Stage::Ended if is_agent_there => self.await_acknowledgement(turn),
            Stage::Ended => turn.push(Effect::Exit(FAILURE)),
            Stage::Starting | Stage::Running | Stage::Killing { .. } => {
                let shutdown_grace = self.properties.shutdown_grace;
                let grace = shutdown_grace.saturating_sub(SHUTDOWN_MARGIN);
                self.terminate(turn, grace, Cause::Asked);
                turn.set_timer(Timer::Shutdown, shutdown_grace);
            }
        }
    }

    /// Waits for the acknowledgement of the last update, if an agent is there to send it.
    fn await_acknowledgement(&self, turn: &mut Turn<'_, '_>) {
        match self.mode {
            // The driver shuts the executor down if no agent returns within the recovery timeout.
            Mode::Serving if !self.is_connected => {}
            Mode::Serving => turn.set_timer(Timer::Acknowledgement, ACKNOWLEDGEMENT_TIME),
            Mode::ShuttingDown => {
                turn.set_timer(Timer::Acknowledgement, SHUTDOWN_ACKNOWLEDGEMENT_TIME);
            }
            Mode::Alone => turn.push(Effect::Exit(SUCCESS)),
        }
    }

    fn exited(&mut self, turn: &mut Turn<'_, '_>, exit: Result<Exit, String>) {
        let noun = self.properties.noun;
        let exit = match exit {
            Ok(exit) => exit,
            Err(error) => {
                let message = format!("Failed to get exit status for {noun}: {error}");
                return self.end(turn, TaskState::TaskFailed, None, message);
            }
        };
        let (state, reason) = match self.stage {
            Stage::Killing {
                cause: Cause::OutOfTime,
                ..
            } => (
                TaskState::TaskFailed,
                Some(Reason::MaxCompletionTimeReached),
            ),
            Stage::Killing { .. } => (TaskState::TaskKilled, None),
            _ if exit.is_success() => (TaskState::TaskFinished, None),
            _ if matches!(exit, Exit::OutOfMemory { .. }) => (
                TaskState::TaskFailed,
                Some(Reason::ContainerLimitationMemory),
            ),
            _ if matches!(exit, Exit::OutputLost { .. }) => {
                (TaskState::TaskFailed, Some(Reason::ContainerLimitationDisk))
            }
            _ => (TaskState::TaskFailed, None),
        };
        if state != TaskState::TaskFinished {
            self.details = exit.details();
        } else if (self.task.as_ref()).is_some_and(|task| has_result(task.labels.as_ref())) {
            turn.push(Effect::NoteSuccess);
        }
        let cause = self.kill_reason.take();
        let cause = cause.map_or_else(String::new, |cause| format!(", because {cause}"));
        self.end(turn, state, reason, format!("{noun} {exit}{cause}"));
    }

    fn end(
        &mut self,
        turn: &mut Turn<'_, '_>,
        state: TaskState,
        reason: Option<Reason>,
        message: String,
    ) {
        info!("{message}");
        let was_unhealthy = matches!(
            self.stage,
            Stage::Killing {
                cause: Cause::Unhealthy,
                ..
            }
        );
        self.is_healthy = was_unhealthy.then_some(false);
        self.stage = Stage::Ended;
        for timer in [
            Timer::CompletionTime,
            Timer::Grace,
            Timer::Probe(CheckKind::Check),
            Timer::Probe(CheckKind::Health),
        ] {
            turn.push(Effect::CancelTimer(timer));
        }
        if self.is_short {
            turn.push(Effect::CancelTimer(Timer::Running));
        }
        self.update(turn, state, reason, Some(message));
        self.await_acknowledgement(turn);
    }

    /// Sends a status update of the task. Only the first one after the start has its data and labels.
    fn update(
        &mut self,
        turn: &mut Turn<'_, '_>,
        state: TaskState,
        reason: Option<Reason>,
        message: Option<String>,
    ) {
        let Some(task) = &self.task else { return };
        let check = task.check.as_ref();
        let network = self.started.network.as_ref();
        let mut labels = self.started.labels.take();
        self.details.add_to(&mut labels);
        if matches!(state, TaskState::TaskFinished | TaskState::TaskFailed)
            && self.is_undisturbed
            && own_exit::is_marked(task.labels.as_ref())
        {
            own_exit::mark(&mut labels);
        }
        turn.push(Effect::Update(Box::new(TaskStatus {
            task_id: task.task_id.clone(),
            state: state.into(),
            reason: reason.map(Into::into),
            message,
            healthy: self.is_healthy,
            check_status: check.map(|check| check_status(check, self.check_result.as_ref())),
            data: self.started.data.take(),
            labels,
            container_status: (network.is_some() || self.container.is_some()).then(|| {
                ContainerStatus {
                    container_id: self.container.clone(),
                    network_infos: network.into_iter().cloned().collect(),
                    ..ContainerStatus::default()
                }
            }),
            ..TaskStatus::default()
        })));
    }

    fn acknowledged(&self, turn: &mut Turn<'_, '_>, state: TaskState) {
        if self.stage == Stage::Ended && state.is_terminal() {
            turn.push(Effect::Exit(SUCCESS));
        }
    }

    fn timer(&mut self, turn: &mut Turn<'_, '_>, timer: Timer) {
        match timer {
            Timer::Grace if matches!(self.stage, Stage::Killing { .. }) => {
                info!("the task did not end in time, killing its processes");
                turn.push(Effect::Signal(KillSignal::Kill));
            }
            Timer::CompletionTime if self.stage == Stage::Running => {
                info!("the task has reached its maximum completion time");
                // As in Apache Mesos, a framework's task gets no grace period. A batch's command gets its `--grace`.
                let labels = self.task.as_ref().and_then(|task| task.labels.as_ref());
                let grace = if has_result(labels) {
                    self.kill_grace(None)
                } else {
                    Duration::ZERO
                };
                self.terminate(turn, grace, Cause::OutOfTime);
            }
            Timer::Running if self.stage == Stage::Running => {
                self.update(turn, TaskState::TaskRunning, None, None);
            }
            Timer::Grace | Timer::CompletionTime | Timer::Running => {}
            Timer::Probe(kind) => {
                // A command that starts during a kill would count as a process of the task.
                let schedule = self.schedule(kind).filter(|_| self.stage == Stage::Running);
                if let Some(schedule) = schedule {
                    turn.push(Effect::Probe(kind, Box::new(schedule.probe.clone())));
                }
            }
            Timer::Acknowledgement if self.mode == Mode::ShuttingDown => {
                turn.push(Effect::Exit(SUCCESS));
            }
            Timer::Acknowledgement => {
                error!("Did not receive ACK for the terminal status update from the agent");
                turn.push(Effect::Exit(FAILURE));
            }
            Timer::Shutdown => {
                turn.push(Effect::Signal(KillSignal::Kill));
                turn.push(Effect::Exit(FAILURE));
            }
        }
    }
}

/// The context of a single input: the time and the resulting effects.
struct Turn<'a, 'e> {
    env: &'a mut Env<'e>,
    effects: &'a mut Vec<Effect>,
}

impl Turn<'_, '_> {
    fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    fn set_timer(&mut self, timer: Timer, after: Duration) {
        self.push(Effect::SetTimer { timer, after });
    }
}

/// Converts a protobuf duration. A negative one becomes zero.
fn duration(info: Option<&DurationInfo>) -> Option<Duration> {
    info.map(|info| Duration::from_nanos(u64::try_from(info.nanoseconds).unwrap_or(0)))
}

#[cfg(test)]
mod tests;
