//! The driver's decisions about its subscription.

use std::time::Duration;

use messages::v1::scheduler::{Call, Event, call, event};
use messages::v1::{FrameworkId, FrameworkInfo, MasterInfo};
use model::Role;
use model::capabilities::framework_roles;
use runtime::Env;
use runtime_core::libprocess::Peer;

use super::config::Backoff;
use super::refusal::Refusal;
use client::http_client::{Endpoint, SessionEnd};

/// Maximum number of redirects in a row. After it the driver waits and asks the detected master
/// again: masters that redirect to each other have no leader yet.
const MAX_REDIRECTS: u32 = 5;

/// Number of redirects by a new leader that are not followed. It hears of its election at the same time
/// as the driver, and until then redirects to the former leader, which may be paused or cut off.
const MAX_EARLY_REDIRECTS: u32 = 10;

/// Delay before a new leader that redirects is asked again.
const EARLY_REDIRECT_DELAY: Duration = Duration::from_millis(100);

/// Number of connection failures after which the delay stops doubling. An unreachable master has no
/// load that must be reduced, and should be found soon after it starts.
const MAX_UNREACHABLE_FAILURES: u32 = 3;

/// Number of missed heartbeats after which the master counts as disconnected. TCP may not notice a
/// broken network.
const MAX_SILENT_HEARTBEATS: u32 = 5;

/// Limits for the heartbeat interval that a master sends.
const MIN_HEARTBEAT: Duration = Duration::from_millis(10);
const MAX_HEARTBEAT: Duration = Duration::from_secs(24 * 60 * 60);

/// The server to subscribe to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Target {
    /// The detected master.
    Leader(Peer),
    /// The target of a redirect.
    Redirect(Endpoint),
}

/// A subscription to send.
#[derive(Debug, PartialEq)]
pub(super) struct Attempt {
    /// The session's number.
    pub(super) session: u64,
    pub(super) target: Target,
    pub(super) call: Call,
    /// Whether to replace another scheduler of the same framework. True for a restarted framework
    /// until it has subscribed.
    pub(super) force: bool,
}

/// An event for the driver.
#[derive(Debug)]
pub(super) enum Input {
    /// The start of the framework.
    Start,
    /// The framework continues as a new one, without an ID.
    StartAnew,
    /// Result of [`Effect::DetectLeader`].
    LeaderDetected(Option<Peer>),
    /// An event from the master.
    Event {
        /// The session's number.
        session: u64,
        event: Box<Event>,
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
    /// Time to subscribe again, with the number of the retry.
    Retry(u64),
    /// Time at which a heartbeat must have arrived in this session.
    Heartbeat(u64),
}

/// An action that the driver requests.
#[derive(Debug, PartialEq)]
pub(super) enum Effect {
    /// Wait until the leader is no longer this one. [`Input::LeaderDetected`] follows.
    DetectLeader {
        previous: Option<Peer>,
    },
    /// Open a session.
    Subscribe(Box<Attempt>),
    /// Close the session.
    Disconnect,
    SetTimer {
        timer: Timer,
        after: Duration,
    },
    /// Notify the framework.
    Notify(Notification),
}

/// A notification for the framework.
#[derive(Debug, PartialEq)]
pub(super) enum Notification {
    /// The framework is subscribed. `again` is true if it was subscribed before, even before a
    /// restart.
    Subscribed {
        id: FrameworkId,
        again: bool,
    },
    Event(Box<Event>),
    /// The framework is no longer subscribed.
    Disconnected(String),
    /// An attempt to subscribe has failed.
    SubscriptionFailed(String),
    /// The driver has given up. No more notifications follow.
    Refused(Refusal),
}

#[derive(Debug, PartialEq, Eq)]
enum Subscription {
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

    /// Notifies the framework that a session has ended.
    fn disconnected(&mut self, was_up: bool, reason: impl ToString) {
        let reason = reason.to_string();
        self.notify(match was_up {
            true => Notification::Disconnected(reason),
            false => Notification::SubscriptionFailed(reason),
        });
    }
}

/// The driver's state.
#[derive(Debug)]
pub(super) struct Core {
    subscribe: call::Subscribe,
    backoff: Backoff,
    leader: Option<Peer>,
    redirect: Option<Endpoint>,
    redirects: u32,
    /// Number of redirects by the present leader that will not be followed.
    early_redirects: u32,
    subscription: Subscription,
    /// The master that has accepted the framework last.
    master: Option<MasterInfo>,
    sessions: u64,
    /// Number of failed attempts since the last subscription.
    failures: u32,
    /// Number of the latest retry. Timers of earlier ones are ignored.
    retries: u64,
    /// Whether the framework has subscribed since it was started.
    has_subscribed: bool,
    heartbeat: Duration,
    silent_heartbeats: u32,
}

impl Core {
    pub(super) fn new(subscribe: call::Subscribe, backoff: Backoff) -> Self {
        Self {
            subscribe,
            backoff,
            leader: None,
            redirect: None,
            redirects: 0,
            early_redirects: 0,
            subscription: Subscription::Down,
            master: None,
            sessions: 0,
            failures: 0,
            retries: 0,
            has_subscribed: false,
            heartbeat: Duration::ZERO,
            silent_heartbeats: 0,
        }
    }

    pub(super) fn framework_info(&self) -> &FrameworkInfo {
        &self.subscribe.framework_info
    }

    /// Returns the master that has accepted the framework last.
    pub(super) fn master(&self) -> Option<&MasterInfo> {
        self.master.as_ref()
    }

    /// Returns the endpoint at which the driver subscribes.
    pub(super) fn master_endpoint(&self) -> Option<Endpoint> {
        let detected = || self.leader.as_ref().map(super::transport::endpoint);
        self.redirect.clone().or_else(detected)
    }

    /// Sets the framework's description for later subscriptions.
    pub(super) fn describe(&mut self, update: call::UpdateFramework) {
        self.subscribe.framework_info = update.framework_info;
        self.subscribe.suppressed_roles = update.suppressed_roles;
        self.subscribe.offer_constraints = update.offer_constraints;
    }

    /// Remembers for later subscriptions that these roles want no offers, or all if `roles` is empty.
    pub(super) fn suppress(&mut self, roles: &[String]) {
        let mut suppressed = std::mem::take(&mut self.subscribe.suppressed_roles);
        if roles.is_empty() {
            let all = framework_roles(self.framework_info()).unwrap_or_default();
            suppressed = all.iter().map(Role::to_string).collect();
        }
        let others = roles.iter().filter(|role| !suppressed.contains(role));
        let others: Vec<_> = others.cloned().collect();
        suppressed.extend(others);
        self.subscribe.suppressed_roles = suppressed;
    }

    /// Remembers for later subscriptions that these roles want offers, or all if `roles` is empty.
    pub(super) fn revive(&mut self, roles: &[String]) {
        let is_suppressed = |role: &String| !roles.is_empty() && !roles.contains(role);
        self.subscribe.suppressed_roles.retain(is_suppressed);
    }

    pub(super) fn set_framework_id(&mut self, id: FrameworkId) {
        self.subscribe.framework_info.id = Some(id);
    }

    pub(super) fn framework_id(&self) -> Option<&FrameworkId> {
        self.subscribe.framework_info.id.as_ref()
    }

    pub(super) fn is_subscribed(&self) -> bool {
        matches!(self.subscription, Subscription::Up(_))
    }

    /// Returns whether this is the current session.
    pub(super) fn is_current(&self, session: u64) -> bool {
        matches!(
            self.subscription,
            Subscription::Pending(current) | Subscription::Up(current) if current == session
        )
    }

    /// Stops the driver. It ignores all further inputs, except for [`Input::StartAnew`].
    pub(super) fn stop(&mut self) {
        self.subscription = Subscription::Stopped;
    }

    /// Handles one input, and appends the resulting effects to `effects`.
    pub(super) fn handle(&mut self, input: Input, env: &mut Env<'_>, effects: &mut Vec<Effect>) {
        let turn = &mut Turn { env, effects };
        match input {
            Input::Start => turn.push(Effect::DetectLeader { previous: None }),
            Input::StartAnew => self.start_anew(turn),
            Input::LeaderDetected(leader) => self.leader_detected(turn, leader),
            Input::Event { session, event } if self.is_current(session) => {
                self.event(turn, session, event);
            }
            Input::SessionEnded { session, reason } if self.is_current(session) => {
                self.session_ended(turn, reason);
            }
            Input::Timer(Timer::Retry(number)) if number == self.retries => self.subscribe(turn),
            Input::Timer(Timer::Heartbeat(session)) if self.is_current(session) => {
                self.heartbeat_due(turn, session);
            }
            // They belong to an earlier session or attempt.
            Input::Event { .. } | Input::SessionEnded { .. } | Input::Timer(_) => {}
        }
    }

    fn start_anew(&mut self, turn: &mut Turn<'_, '_>) {
        self.subscribe.framework_info.id = None;
        self.has_subscribed = false;
        self.subscription = Subscription::Down;
        self.failures = 0;
        turn.push(Effect::Disconnect);
        self.subscribe(turn);
    }

    fn leader_detected(&mut self, turn: &mut Turn<'_, '_>, leader: Option<Peer>) {
        turn.push(Effect::DetectLeader {
            previous: leader.clone(),
        });
        let reason = match &leader {
            None => "no master leads",
            Some(_) => "another master leads",
        };
        self.leader = leader;
        if self.has_subscribed {
            self.early_redirects = MAX_EARLY_REDIRECTS;
        }
        let was_up = self.is_subscribed();
        let was_active = match self.subscription {
            Subscription::Stopped => return,
            Subscription::Pending(_) | Subscription::Up(_) => true,
            Subscription::Down => false,
        };
        self.subscription = Subscription::Down;
        self.redirect = None;
        self.failures = 0;
        if was_active {
            turn.push(Effect::Disconnect);
            turn.disconnected(was_up, reason);
        }
        self.subscribe(turn);
    }

    /// Subscribes, unless there is no leader or a subscription.
    fn subscribe(&mut self, turn: &mut Turn<'_, '_>) {
        let Some(leader) = self.leader.clone() else {
            return;
        };
        if self.subscription != Subscription::Down {
            return;
        }
        // Cancels a scheduled retry.
        self.retries += 1;
        self.sessions += 1;
        self.subscription = Subscription::Pending(self.sessions);
        let call = Call {
            framework_id: self.framework_id().cloned(),
            r#type: Some(call::Type::Subscribe.into()),
            subscribe: Some(self.subscribe.clone()),
            ..Call::default()
        };
        let redirect = self.redirect.clone().map(Target::Redirect);
        turn.push(Effect::Subscribe(Box::new(Attempt {
            session: self.sessions,
            target: redirect.unwrap_or(Target::Leader(leader)),
            force: !self.has_subscribed && call.framework_id.is_some(),
            call,
        })));
    }

    fn event(&mut self, turn: &mut Turn<'_, '_>, session: u64, event: Box<Event>) {
        self.silent_heartbeats = 0;
        match event.r#type() {
            event::Type::Heartbeat => {}
            event::Type::Subscribed => {
                if let Some(subscribed) = event.subscribed {
                    self.subscribed(turn, session, subscribed);
                }
            }
            // The master ends the subscription after this event. It would refuse the same
            // subscription again.
            event::Type::Error => {
                let message = event.error.map(|error| error.message).unwrap_or_default();
                turn.push(Effect::Disconnect);
                self.refused(turn, Refusal::Error(message));
            }
            _ => turn.notify(Notification::Event(event)),
        }
    }

    fn subscribed(&mut self, turn: &mut Turn<'_, '_>, session: u64, subscribed: event::Subscribed) {
        let again = self.framework_id().is_some();
        let id = subscribed.framework_id;
        self.subscribe.framework_info.id = Some(id.clone());
        self.subscription = Subscription::Up(session);
        self.master = subscribed.master_info;
        self.redirects = 0;
        self.failures = 0;
        self.has_subscribed = true;
        let interval = subscribed.heartbeat_interval_seconds;
        if let Some(interval) =
            interval.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok())
        {
            self.heartbeat = interval.clamp(MIN_HEARTBEAT, MAX_HEARTBEAT);
            turn.set_timer(Timer::Heartbeat(session), self.heartbeat);
        }
        turn.notify(Notification::Subscribed { id, again });
    }

    fn heartbeat_due(&mut self, turn: &mut Turn<'_, '_>, session: u64) {
        self.silent_heartbeats += 1;
        if self.silent_heartbeats > MAX_SILENT_HEARTBEATS {
            let silence = format!("nothing heard for {MAX_SILENT_HEARTBEATS} heartbeats");
            self.session_ended(turn, SessionEnd::Broken(silence));
        } else {
            turn.set_timer(Timer::Heartbeat(session), self.heartbeat);
        }
    }

    /// Handles the end of the current session.
    fn session_ended(&mut self, turn: &mut Turn<'_, '_>, reason: SessionEnd) {
        let was_up = self.is_subscribed();
        self.subscription = Subscription::Down;
        turn.push(Effect::Disconnect);
        if was_up {
            turn.disconnected(was_up, &reason);
        }
        match reason {
            SessionEnd::Redirected(_) if self.early_redirects > 0 => {
                self.early_redirects -= 1;
                self.retries += 1;
                turn.set_timer(Timer::Retry(self.retries), EARLY_REDIRECT_DELAY);
                return;
            }
            SessionEnd::Redirected(endpoint) if self.redirects < MAX_REDIRECTS => {
                self.redirects += 1;
                self.redirect = Some(endpoint);
                self.subscribe(turn);
                return;
            }
            SessionEnd::Refused {
                status: status @ (400 | 401 | 403 | 405 | 406 | 415 | 501),
                text,
            } => {
                self.refused(turn, Refusal::Status { status, text });
                return;
            }
            _ => {}
        }
        if !was_up {
            turn.disconnected(was_up, &reason);
        }
        self.redirects = 0;
        self.redirect = None;
        self.failures = self.failures.saturating_add(1);
        if matches!(reason, SessionEnd::Unreachable { .. }) {
            self.failures = self.failures.min(MAX_UNREACHABLE_FAILURES);
        }
        self.retries += 1;
        let delay = turn.env.up_to(self.backoff.after(self.failures));
        turn.set_timer(Timer::Retry(self.retries), delay);
    }

    fn refused(&mut self, turn: &mut Turn<'_, '_>, refusal: Refusal) {
        self.subscription = Subscription::Stopped;
        turn.notify(Notification::Refused(refusal));
    }

    /// Returns the reason if the response to a call means that the session is over: the master is
    /// no longer the leader, or it has lost the framework's stream. The latter happens if only the
    /// master noticed that the connection broke.
    pub(super) fn session_end_of(status: u16, text: &str) -> Option<String> {
        match (status, text) {
            (307 | 503, _) => Some(format!(
                "the master does not lead any more: {status} {text}"
            )),
            (403, "Framework is not subscribed") | (400, "Framework cannot be found") => {
                Some(format!("the master has lost the framework: {text}"))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests;
