//! The driver's decisions.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use messages::v1::executor::{Call, Event, call, event};
use messages::v1::{ExecutorId, FrameworkId, TaskInfo, TaskStatus};
use runtime::Env;
use runtime::units::DurationText;
use thiserror::Error;

use super::environment::Checkpointing;
use client::http_client::SessionEnd;

/// Maximum number of updates to keep until the agent acknowledges them.
pub const MAX_UPDATES: usize = 10_000;

/// Delay before subscribing again to an agent that is not ready.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Interval of the executor's heartbeats. They keep proxies from closing the connection as idle.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// The reason why an executor must shut down.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ShutdownReason {
    /// The agent asked for it.
    #[error("the agent asks for it")]
    Asked,
    /// The agent is gone, and the framework does not use checkpointing.
    #[error("the agent is gone: {0}")]
    AgentLost(String),
    /// The agent does not know the executor. It replaced the agent that launched the executor, did
    /// not recover its executors, and has reported their tasks as lost.
    #[error("the agent refuses the executor: {0}")]
    Refused(String),
    /// The agent did not come back in time.
    #[error("the agent did not come back in time: {0}")]
    RecoveryTimedOut(String),
}

impl ShutdownReason {
    /// Returns whether the agent still accepts updates.
    pub fn is_agent_there(&self) -> bool {
        matches!(self, Self::Asked)
    }
}

/// The error for an update that exceeds [`MAX_UPDATES`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("{MAX_UPDATES} updates wait for the agent's acknowledgement already")]
pub struct TooManyUpdates;

/// An event for the driver.
#[derive(Debug)]
pub(super) enum Input {
    /// The start of the executor.
    Start,
    /// A status update from the executor.
    Update(Box<TaskStatus>),
    /// Data from the executor for the scheduler. It is sent at most once.
    Message(Bytes),
    /// An event from the agent.
    Event {
        /// The session's number.
        session: u64,
        event: Box<Event>,
    },
    /// The agent refused a call.
    CallRefused {
        /// The session's number.
        session: u64,
        status: u16,
        text: String,
    },
    /// The end of a session.
    SessionEnded {
        /// The session's number.
        session: u64,
        reason: SessionEnd,
    },
    /// A timer is due.
    Timer(Timer),
}

/// Timers. They are never cancelled. An outdated timer has no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Timer {
    /// Time to subscribe again.
    Retry,
    /// Time of the next heartbeat.
    Heartbeat,
    /// The recovery timeout. Holds the value of `losses` at its start, to detect an outdated timer.
    Recovery(u64),
}

impl Timer {
    /// Returns the name that introspection shows.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Retry => "next subscription",
            Self::Heartbeat => "next heartbeat",
            Self::Recovery(_) => "recovery timeout",
        }
    }
}

/// An action that the driver requests.
#[derive(Debug, PartialEq)]
pub(super) enum Effect {
    /// Open a new session with this number by this call.
    Subscribe {
        session: u64,
        call: Box<Call>,
    },
    /// Send a call in the current session.
    Send(Box<Call>),
    /// Close the session.
    Disconnect,
    SetTimer {
        timer: Timer,
        after: Duration,
    },
    /// Notify the executor.
    Notify(Notification),
}

/// A notification for the executor.
#[derive(Debug, PartialEq)]
pub(super) enum Notification {
    Event(Box<Event>),
    Acknowledged(Box<TaskStatus>),
    Disconnected(String),
    Shutdown(ShutdownReason),
}

#[derive(Debug, PartialEq, Eq)]
enum Subscription {
    /// Not connected. A retry may be scheduled.
    Down,
    /// The session with this number waits for SUBSCRIBED.
    Pending(u64),
    /// The session with this number has received SUBSCRIBED.
    Up(u64),
    /// The driver has given up.
    Stopped,
}

/// The context of a single input: time, randomness and the resulting effects.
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

    fn notify(&mut self, notification: Notification) {
        self.push(Effect::Notify(notification));
    }
}

/// The driver's state.
#[derive(Debug)]
pub(super) struct Core {
    framework_id: FrameworkId,
    executor_id: ExecutorId,
    checkpointing: Option<Checkpointing>,
    subscription: Subscription,
    sessions: u64,
    /// Tasks without an acknowledged update, by id.
    /// Boxed, because the map reserves room for eleven of them.
    tasks: BTreeMap<String, Box<TaskInfo>>,
    /// Unacknowledged updates, oldest first.
    updates: Vec<TaskStatus>,
    /// Number of these updates that the current session's subscription contained.
    subscribed_with: usize,
    /// A counter that increases when the agent is lost and when it is back, so it is odd while the
    /// agent is lost.
    losses: u64,
    /// The reason why the last session ended.
    last_failure: String,
}

impl Core {
    pub(super) fn new(
        framework_id: FrameworkId,
        executor_id: ExecutorId,
        checkpointing: Option<Checkpointing>,
    ) -> Self {
        Self {
            framework_id,
            executor_id,
            checkpointing,
            subscription: Subscription::Down,
            sessions: 0,
            tasks: BTreeMap::new(),
            updates: Vec::new(),
            subscribed_with: 0,
            losses: 0,
            last_failure: String::new(),
        }
    }

    /// Returns whether calls can be sent.
    pub(super) fn is_subscribed(&self) -> bool {
        matches!(self.subscription, Subscription::Up(_))
    }

    /// Returns the number of updates that wait for an acknowledgement.
    pub(super) fn unacknowledged(&self) -> usize {
        self.updates.len()
    }

    /// Returns whether updates wait for an agent that may still take them.
    pub(super) fn has_updates_to_deliver(&self) -> bool {
        !self.updates.is_empty() && self.subscription != Subscription::Stopped
    }

    pub(super) fn executor_id(&self) -> &ExecutorId {
        &self.executor_id
    }

    /// Handles one input, and appends the resulting effects to `effects`.
    pub(super) fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        let turn = &mut Turn { env, effects };
        match input {
            Input::Start => {
                self.subscribe(turn);
                turn.set_timer(Timer::Heartbeat, HEARTBEAT_INTERVAL);
            }
            Input::Update(status) => self.update(turn, *status),
            Input::Message(data) => self.send(
                turn,
                Call {
                    message: Some(call::Message { data }),
                    ..self.call(call::Type::Message)
                },
            ),
            Input::Event { session, event } if self.is_current(session) => {
                self.event(turn, session, event);
            }
            // The agent is restarting. The next subscription repeats the refused updates.
            Input::CallRefused {
                session,
                status: status @ (503 | 404),
                text,
            } if self.is_current(session) => {
                self.session_ended(turn, &SessionEnd::Refused { status, text });
            }
            Input::SessionEnded { session, reason } if self.is_current(session) => {
                self.session_ended(turn, &reason);
            }
            Input::Timer(Timer::Retry) => self.subscribe(turn),
            Input::Timer(Timer::Heartbeat) => {
                self.send(turn, self.heartbeat());
                turn.set_timer(Timer::Heartbeat, HEARTBEAT_INTERVAL);
            }
            Input::Timer(Timer::Recovery(loss)) if loss == self.losses => {
                self.recovery_timed_out(turn);
            }
            // They belong to an earlier session or loss.
            Input::Event { .. }
            | Input::CallRefused { .. }
            | Input::SessionEnded { .. }
            | Input::Timer(Timer::Recovery(_)) => {}
        }
    }

    /// Returns whether the session with this number is the present one.
    pub(super) fn is_current(&self, session: u64) -> bool {
        matches!(
            self.subscription,
            Subscription::Pending(current) | Subscription::Up(current) if current == session
        )
    }

    fn call(&self, of: call::Type) -> Call {
        Call {
            executor_id: self.executor_id.clone(),
            framework_id: self.framework_id.clone(),
            r#type: Some(of.into()),
            ..Call::default()
        }
    }

    pub(super) fn heartbeat(&self) -> Call {
        self.call(call::Type::Heartbeat)
    }

    fn update_call(&self, status: TaskStatus) -> Call {
        Call {
            update: Some(call::Update { status }),
            ..self.call(call::Type::Update)
        }
    }

    /// Sends a call, unless the agent is not connected.
    fn send(&self, turn: &mut Turn<'_, '_>, call: Call) {
        if self.is_subscribed() {
            turn.push(Effect::Send(Box::new(call)));
        }
    }

    /// Subscribes, unless there is a subscription.
    fn subscribe(&mut self, turn: &mut Turn<'_, '_>) {
        if self.subscription != Subscription::Down {
            return;
        }
        self.sessions += 1;
        self.subscription = Subscription::Pending(self.sessions);
        self.subscribed_with = self.updates.len();
        let updates = self.updates.iter().cloned();
        let subscribe = call::Subscribe {
            unacknowledged_tasks: self.tasks.values().map(|task| (**task).clone()).collect(),
            unacknowledged_updates: updates.map(|status| call::Update { status }).collect(),
        };
        turn.push(Effect::Subscribe {
            session: self.sessions,
            call: Box::new(Call {
                subscribe: Some(subscribe),
                ..self.call(call::Type::Subscribe)
            }),
        });
    }

    /// Keeps an update until it is acknowledged, and sends it now if possible.
    fn update(&mut self, turn: &mut Turn<'_, '_>, status: TaskStatus) {
        self.updates.push(status.clone());
        self.send(turn, self.update_call(status));
    }

    fn event(&mut self, turn: &mut Turn<'_, '_>, session: u64, event: Box<Event>) {
        match event.r#type() {
            event::Type::Subscribed => {
                self.subscription = Subscription::Up(session);
                if self.losses % 2 == 1 {
                    self.losses += 1;
                    tracing::warn!("the agent is back");
                }
                // The updates that were made while the subscription was in progress.
                for status in self.updates.iter().skip(self.subscribed_with) {
                    self.send(turn, self.update_call(status.clone()));
                }
            }
            event::Type::Launch => {
                self.remember(event.launch.as_ref().map(|launch| &launch.task));
            }
            event::Type::LaunchGroup => {
                let group = event.launch_group.as_ref();
                self.remember(group.iter().flat_map(|group| &group.task_group.tasks));
            }
            event::Type::Acknowledged => {
                if let Some(acknowledged) = event.acknowledged {
                    self.acknowledged(turn, &acknowledged);
                }
                return;
            }
            event::Type::Shutdown => {
                turn.notify(Notification::Shutdown(ShutdownReason::Asked));
                return;
            }
            event::Type::Heartbeat => return,
            event::Type::Unknown
            | event::Type::Kill
            | event::Type::Message
            | event::Type::Error => {}
        }
        turn.notify(Notification::Event(event));
    }

    fn remember<'a>(&mut self, tasks: impl IntoIterator<Item = &'a TaskInfo>) {
        for task in tasks {
            self.tasks
                .insert(task.task_id.value.clone(), Box::new(task.clone()));
        }
    }

    fn acknowledged(&mut self, turn: &mut Turn<'_, '_>, acknowledged: &event::Acknowledged) {
        let event::Acknowledged { task_id, uuid } = acknowledged;
        let position = self
            .updates
            .iter()
            .position(|status| status.task_id == *task_id && status.uuid.as_ref() == Some(uuid));
        if let Some(position) = position {
            // The agent acknowledges the updates of a subscription before it confirms the subscription.
            if position < self.subscribed_with {
                self.subscribed_with -= 1;
            }
            self.tasks.remove(&task_id.value);
            let status = Box::new(self.updates.remove(position));
            turn.notify(Notification::Acknowledged(status));
        }
    }

    /// Handles the end of the current session.
    fn session_ended(&mut self, turn: &mut Turn<'_, '_>, reason: &SessionEnd) {
        let was_up = self.is_subscribed();
        self.subscription = Subscription::Down;
        // The log is the task's stderr, so it gets one line for each loss, and not one for each attempt.
        if self.losses.is_multiple_of(2) {
            tracing::warn!(%reason, "disconnected from the agent");
        }
        self.last_failure = reason.to_string();
        turn.push(Effect::Disconnect);
        if was_up {
            turn.notify(Notification::Disconnected(self.last_failure.clone()));
        }
        match (reason, self.checkpointing) {
            // The agent runs but is not ready. Even without checkpointing it is worth waiting,
            // since the agent has just started this executor.
            (
                SessionEnd::Refused {
                    status: 503 | 404, ..
                },
                times,
            ) => {
                turn.set_timer(Timer::Retry, RETRY_DELAY);
                if let Some(times) = times {
                    self.await_recovery(turn, times);
                }
            }
            // An agent that recovers its executors responds with 503 until it knows them, so this
            // response is final.
            (
                SessionEnd::Refused {
                    status: 400 | 401 | 403,
                    text,
                },
                _,
            ) => self.give_up(turn, ShutdownReason::Refused(text.clone())),
            (_, Some(times)) => {
                self.await_recovery(turn, times);
                let delay = turn.env.up_to(times.backoff_max);
                turn.set_timer(Timer::Retry, delay);
            }
            (_, None) => {
                let reason = ShutdownReason::AgentLost(self.last_failure.clone());
                self.give_up(turn, reason);
            }
        }
    }

    fn give_up(&mut self, turn: &mut Turn<'_, '_>, reason: ShutdownReason) {
        self.subscription = Subscription::Stopped;
        turn.notify(Notification::Shutdown(reason));
    }

    /// Starts the recovery timeout, unless it is running.
    fn await_recovery(&mut self, turn: &mut Turn<'_, '_>, times: Checkpointing) {
        if self.losses.is_multiple_of(2) {
            self.losses += 1;
            let timeout = DurationText(times.recovery_timeout);
            tracing::warn!("tasks go on; waiting up to {timeout} for the agent");
            turn.set_timer(Timer::Recovery(self.losses), times.recovery_timeout);
        }
    }

    fn recovery_timed_out(&mut self, turn: &mut Turn<'_, '_>) {
        if self.subscription != Subscription::Stopped {
            turn.push(Effect::Disconnect);
            let reason = ShutdownReason::RecoveryTimedOut(self.last_failure.clone());
            self.give_up(turn, reason);
        }
    }
}

#[cfg(test)]
mod tests;
