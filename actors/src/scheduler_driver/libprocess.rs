//! The libprocess transport.
//!
//! The master talks to an actor of its own as it does to Apache Mesos' native scheduler driver. The
//! actor translates the master's messages to v1 events.

use std::time::Duration;

use messages::internal::AuthenticateMessage;
use messages::protocol::{AuthenticatorToClient, FrameworkToMaster, MasterToFramework};
use messages::v1::scheduler::{Call, Event, event};
use messages::v1::{FrameworkId, MasterInfo};
use messages::{internal, scheduler};
use runtime::{Actor, Context, Declaration, Handle, Instant, Pid};
use runtime_core::libprocess::Peer;

use super::events::{event_of, of_type};
use super::probe;
use client::http_client::{Answer, SessionEnd, SessionEvent};
use daemon::cram_md5::{ClientLogin, LoginRefusal, LoginStep};

/// Maximum time for the response to a subscription. A leading master may be busy; one that doesn't
/// lead never responds.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time after which a subscription without response is repeated.
const REPEAT_INTERVAL: Duration = Duration::from_secs(2);

/// Time without messages after which the driver sends a [`probe`].
const PROBE_DELAY: Duration = Duration::from_secs(60);

/// Maximum time for the response to a probe. Then the driver subscribes again, which costs the
/// framework its offers.
const PROBE_TIMEOUT: Duration = Duration::from_secs(60);

/// The error that a master sends when its connection to the framework broke.
const DISCONNECTED: &str = "Framework disconnected";

/// A report to the framework's driver.
pub(super) enum Report {
    Event(SessionEvent<Event>),
    Ended(SessionEnd),
}

/// Passes reports to the driver, with the number of their session.
pub(super) type ReportSink = Box<dyn Fn(u64, Report) + Send>;

/// The driver's handle of a session. Dropping it closes the session.
#[derive(Debug)]
pub(super) struct Session {
    number: u64,
    client: Handle<Client>,
}

impl Session {
    pub(super) fn open(
        number: u64,
        client: Handle<Client>,
        master: Peer,
        subscribe: Call,
        force: bool,
    ) -> Self {
        client.call(move |client, context| client.open(number, master, subscribe, force, context));
        Self { number, client }
    }

    pub(super) fn call(&self, tag: u64, call: Call) {
        let number = self.number;
        self.client
            .call(move |client, context| client.send_call(number, tag, call, context));
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let number = self.number;
        self.client.call(move |client, _| {
            client.session.take_if(|session| session.number == number);
        });
    }
}

/// The actor that speaks libprocess. It keeps its pid for the framework's whole life, because a
/// master accepts a known pid again without `force`.
pub(super) struct Client {
    framework: Pid,
    login: Option<ClientLogin>,
    report: ReportSink,
    session: Option<Subscription>,
    /// Whether a session was opened before.
    has_opened: bool,
}

/// The state of a session.
struct Subscription {
    number: u64,
    subscribe: Call,
    /// Whether the subscription replaces another scheduler of the same framework.
    force: bool,
    /// Whether a response to the subscription is outstanding.
    is_pending: bool,
    /// Time of the master's last message.
    last_message: Instant,
    /// Whether a probe was sent since that message.
    is_probing: bool,
    /// Whether offers may have been lost between the former session and this one. No probe would show
    /// that, so the first silence leads to a new subscription, after which the master offers them again.
    may_lack_offers: bool,
    /// The destination of calls. `None` while the host's name is being resolved.
    target: Option<Pid>,
    /// The master's own pid, once it has accepted the framework.
    master: Option<Pid>,
}

impl Client {
    /// Creates the actor. `report` receives its reports.
    pub(super) fn new(framework: Pid, login: Option<ClientLogin>, report: ReportSink) -> Self {
        Self {
            framework,
            login,
            report,
            session: None,
            has_opened: false,
        }
    }

    fn open(
        &mut self,
        number: u64,
        master: Peer,
        subscribe: Call,
        force: bool,
        context: &mut Context<'_, Self>,
    ) {
        self.session = Some(Subscription {
            number,
            subscribe,
            force,
            is_pending: false,
            last_message: context.now(),
            is_probing: false,
            may_lack_offers: std::mem::replace(&mut self.has_opened, true),
            target: None,
            master: None,
        });
        match master {
            Peer::Resolved(pid) => self.subscribe(number, pid, force, context),
            Peer::Named { id, host, port } => {
                let node = context.node().clone();
                let authority = format!("{host}:{port}");
                context.run(
                    async move { node.world().resolve(&host, port).await },
                    move |client, found, context| match found {
                        Ok(address) => {
                            client.subscribe(number, Pid::new(id, address), force, context);
                        }
                        Err(error) => {
                            let reason = error.to_string();
                            client.end(number, SessionEnd::Unreachable { authority, reason });
                        }
                    },
                );
            }
        }
    }

    /// Returns the session with this number, unless it has ended.
    fn session_mut(&mut self, number: u64) -> Option<&mut Subscription> {
        self.session
            .as_mut()
            .filter(|session| session.number == number)
    }

    /// Subscribes over a new connection, since the old one may be half open.
    fn subscribe(&mut self, number: u64, pid: Pid, force: bool, context: &mut Context<'_, Self>) {
        let session = self.session.as_mut();
        let Some(session) = session.filter(|session| session.number == number) else {
            return;
        };
        context.relink_node(&pid);
        session.is_pending = true;
        session.force = force;
        session.target = Some(pid.clone());
        match &mut self.login {
            None => self.send_subscription(number, context),
            Some(login) => {
                login.restart();
                let client = context.me().to_string();
                context.send(&pid, AuthenticateMessage { pid: client });
            }
        }
        let own = context.me().address;
        context.after(SUBSCRIBE_TIMEOUT, move |client, _| {
            if client
                .session_mut(number)
                .is_some_and(|session| session.is_pending)
            {
                let seconds = SUBSCRIBE_TIMEOUT.as_secs();
                let reason = format!(
                    "no answer within {seconds} seconds. Does it lead, and can it connect to {own}?"
                );
                client.end(number, SessionEnd::Broken(reason));
            }
        });
    }

    /// Subscribes, and repeats it while there is no response. A master ignores subscriptions just after its election.
    fn send_subscription(&mut self, number: u64, context: &mut Context<'_, Self>) {
        let session = self.session_mut(number);
        if let Some(session) = session.filter(|session| session.is_pending)
            && let Some(master) = &session.target
        {
            send(master, session.subscribe.clone(), session.force, context);
            context.after(REPEAT_INTERVAL, move |client, context| {
                client.send_subscription(number, context);
            });
        }
    }

    /// Handles the master's part of the login, and subscribes when it is complete. The master forgets a login
    /// with the connection.
    fn log_in(
        &mut self,
        from: &Pid,
        message: AuthenticatorToClient,
        context: &mut Context<'_, Self>,
    ) {
        let (Some(login), Some(session)) = (&mut self.login, &self.session) else {
            return;
        };
        let is_asked = |master: &&Pid| session.is_pending && master.address == from.address;
        let Some(master) = session.target.as_ref().filter(is_asked) else {
            return;
        };
        match login.answer(message) {
            Ok(LoginStep::Answer(answer)) => context.send_any(from, answer),
            Ok(LoginStep::Complete) => {
                send(master, session.subscribe.clone(), session.force, context);
            }
            Ok(LoginStep::Ignore) => {}
            Err(refusal @ LoginRefusal::Refused(_)) => self.error(refusal.to_string()),
            Err(refusal @ LoginRefusal::Failed { .. }) => {
                let number = session.number;
                self.end(number, SessionEnd::Broken(refusal.to_string()));
            }
        }
    }

    /// Sends a probe when the master is silent, and subscribes again if it stays so.
    fn check_silence(&mut self, number: u64, context: &mut Context<'_, Self>) {
        let Some(session) = self.session_mut(number) else {
            return;
        };
        let silence = context
            .now()
            .saturating_duration_since(session.last_message);
        let Some(master) = session.target.clone() else {
            return;
        };
        let next = if silence < PROBE_DELAY {
            PROBE_DELAY - silence
        } else if !session.is_probing && !session.may_lack_offers {
            session.is_probing = true;
            let probe = probe::call(context.me(), session.subscribe.framework_id.clone());
            send(&master, probe, false, context);
            PROBE_TIMEOUT
        } else {
            session.may_lack_offers = false;
            self.subscribe(number, master, false, context);
            PROBE_DELAY
        };
        context.after(next, move |client, context| {
            client.check_silence(number, context);
        });
    }

    /// Sends a call, and reports it as answered at once, since masters don't acknowledge messages.
    fn send_call(&mut self, number: u64, tag: u64, call: Call, context: &Context<'_, Self>) {
        let session = self.session_mut(number);
        let Some(pid) = session.and_then(|session| session.target.as_ref()) else {
            return;
        };
        send(pid, call, false, context);
        let answer = Answer {
            tag,
            status: 202,
            text: String::new(),
        };
        (self.report)(number, Report::Event(SessionEvent::Answered(answer)));
    }

    /// Deactivates the framework, so that the master sends no more offers.
    pub(super) fn deactivate(
        &mut self,
        framework_id: FrameworkId,
        context: &mut Context<'_, Self>,
    ) {
        let target = self.session.as_ref().and_then(|it| it.target.as_ref());
        if let Some(pid) = target {
            let message = internal::DeactivateFrameworkMessage { framework_id };
            context.send_any(pid, FrameworkToMaster::Deactivate(message));
        }
    }

    fn end(&mut self, number: u64, reason: SessionEnd) {
        if self.session_mut(number).is_some() {
            self.session = None;
            (self.report)(number, Report::Ended(reason));
        }
    }

    /// Handles a message. Only the master may send it, except for those of executors, which agents
    /// send directly.
    fn message(&mut self, from: &Pid, message: MasterToFramework, context: &mut Context<'_, Self>) {
        match message {
            MasterToFramework::Registered(message) => {
                self.registered(from, message.framework_id, message.master_info, context);
            }
            MasterToFramework::Reregistered(message) => {
                self.registered(from, message.framework_id, message.master_info, context);
            }
            MasterToFramework::Error(message) => self.error(message.message),
            message => {
                let Some(session) = &mut self.session else {
                    return;
                };
                let is_from_master = session.master.as_ref() == Some(from);
                if is_from_master {
                    session.last_message = context.now();
                    session.is_probing = false;
                }
                let is_from_executor = matches!(message, MasterToFramework::ExecutorToFramework(_));
                let is_registered = session.master.is_some();
                let number = session.number;
                if (is_from_master || (is_from_executor && is_registered))
                    && let Some(event) = event_of(message)
                    && !probe::is_response(context.me(), &event)
                {
                    self.event(number, event);
                }
            }
        }
    }

    /// Reports an event of a session.
    fn event(&self, number: u64, event: Event) {
        let events = SessionEvent::Events(vec![event]);
        (self.report)(number, Report::Event(events));
    }

    fn error(&mut self, message: String) {
        let Some(session) = &self.session else {
            return;
        };
        let number = session.number;
        if message != DISCONNECTED {
            let event = Event {
                error: Some(event::Error { message }),
                ..of_type(event::Type::Error)
            };
            self.event(number, event);
        } else if !session.is_pending {
            // Subscribe again, as the HTTP transport does.
            let reason = format!("the master has lost the framework: {message}");
            self.end(number, SessionEnd::Broken(reason));
        }
        // Otherwise a new subscription is already in progress.
    }

    /// Handles the registration of the framework. From now on its sender is the master.
    fn registered(
        &mut self,
        from: &Pid,
        framework_id: FrameworkId,
        master_info: MasterInfo,
        context: &mut Context<'_, Self>,
    ) {
        let Some(session) = &mut self.session else {
            return;
        };
        let is_target = |pid: &Pid| pid.id == from.id;
        if !session.target.as_ref().is_some_and(is_target) {
            return;
        }
        let number = session.number;
        let is_first = session.master.replace(from.clone()).is_none();
        session.is_pending = false;
        session.last_message = context.now();
        session.is_probing = false;
        session.subscribe.framework_id = Some(framework_id.clone());
        if let Some(subscribe) = &mut session.subscribe.subscribe {
            subscribe.framework_info.id = Some(framework_id.clone());
        }
        let subscribed = Some(event::Subscribed {
            framework_id,
            master_info: Some(master_info),
            heartbeat_interval_seconds: None,
        });
        let event = Event {
            subscribed,
            ..of_type(event::Type::Subscribed)
        };
        self.event(number, event);
        if is_first {
            self.check_silence(number, context);
        }
    }
}

fn send(master: &Pid, call: Call, force: bool, context: &Context<'_, Client>) {
    let call = scheduler::Call::from_v1(call, force);
    context.send_any(master, FrameworkToMaster::Call(call));
}

impl Actor for Client {
    const KIND: &'static str = "scheduler-driver";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_any(Self::message);
        declaration.on_any(Self::log_in);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.link(&self.framework);
    }

    fn exited(&mut self, peer: &Pid, context: &mut Context<'_, Self>) {
        if *peer == self.framework {
            context.stop();
            return;
        }
        if let Some(session) = &self.session
            && session.target.as_ref() == Some(peer)
        {
            let reason = match session.master {
                Some(_) => SessionEnd::Broken(format!("the connection to {peer} broke")),
                None => SessionEnd::Unreachable {
                    authority: peer.address.to_string(),
                    reason: "the connection was refused or closed".to_owned(),
                },
            };
            self.end(session.number, reason);
        }
    }
}
