//! The libprocess transport.
//!
//! The agent talks to an actor of its own as it does to Apache Mesos' native executor driver. The
//! actor translates the agent's messages to v1 events.

use messages::internal;
use messages::protocol::{AgentToExecutor, ExecutorToAgent};
use messages::v1::executor::{Call, Event, call, event};
use messages::v1::{AgentId, AgentInfo, ExecutorId, FrameworkId};
use runtime::{Actor, Context, Declaration, Handle, Pid, Placement};

use super::callbacks::Callbacks;
use super::environment::ExecutorEnvironment;
use client::http_client::{SessionEnd, SessionEvent};

/// A report to the executor's driver.
enum Report {
    Event(Box<Event>),
    Ended(SessionEnd),
}

/// Passes reports to the driver, with the number of their session.
type ReportSink = Box<dyn Fn(u64, Report) + Send>;

/// The driver's handle of a session. Dropping it closes the session.
#[derive(Debug)]
pub(super) struct Session {
    number: u64,
    client: Handle<Client>,
}

impl Session {
    pub(super) fn open(number: u64, client: Handle<Client>, subscribe: Call) -> Self {
        client.call(move |client, context| client.open(number, subscribe, context));
        Self { number, client }
    }

    pub(super) fn call(&self, call: Call) {
        let number = self.number;
        self.client
            .call(move |client, context| client.send_call(number, call, context));
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let number = self.number;
        self.client.call(move |client, _| {
            client.session.take_if(|(current, _)| *current == number);
        });
    }
}

/// Spawns the actor that speaks libprocess for this executor. Returns `None` if the node has no port.
pub(super) fn spawn<A: Actor>(
    environment: &ExecutorEnvironment,
    context: &mut Context<'_, A>,
    callbacks: Callbacks<A>,
) -> Option<Handle<Client>> {
    if context.node().address().port() == 0 {
        return None;
    }
    let Callbacks { on_event, on_end } = callbacks;
    let handle = context.handle();
    let report = Box::new(move |session, report| {
        handle.call(move |actor: &mut A, context| match report {
            Report::Event(event) => {
                let events = SessionEvent::Events(vec![*event]);
                on_event(actor, session, events, context);
            }
            Report::Ended(reason) => on_end(actor, session, reason, context),
        });
    });
    let client = Client {
        executor: context.me().clone(),
        agent: environment.agent_pid.clone(),
        framework_id: environment.framework_id.to_proto(),
        executor_id: environment.executor_id.to_proto(),
        report,
        session: None,
        registration: None,
        is_registered: false,
        must_reregister: false,
    };
    // Apache Mesos' drivers use the same name. A random UUID is never in use.
    let name = format!("executor-{}", context.uuid());
    context.spawn(name.as_str(), client, Placement::Here).ok()
}

/// The actor that speaks libprocess. It keeps its pid for the executor's whole life, since a
/// restarted agent contacts the executor by it.
pub(super) struct Client {
    executor: Pid,
    agent: Pid,
    framework_id: FrameworkId,
    executor_id: ExecutorId,
    report: ReportSink,
    /// The current session's number and its SUBSCRIBE call.
    session: Option<(u64, Call)>,
    /// The agent's first confirmation, which describes the executor and its framework.
    registration: Option<internal::ExecutorRegisteredMessage>,
    /// Whether the agent has registered the executor in the current session.
    is_registered: bool,
    /// Whether a restarted agent has asked the executor to reregister.
    must_reregister: bool,
}

impl Client {
    /// Opens a session. A new executor registers at once. One that has lost its agent only
    /// connects, and waits until the agent asks it to reregister, because an agent shuts down
    /// executors that reregister unasked.
    fn open(&mut self, session: u64, subscribe: Call, context: &mut Context<'_, Self>) {
        self.session = Some((session, subscribe));
        self.is_registered = false;
        context.relink_node(&self.agent);
        if self.registration.is_none() {
            let message = internal::RegisterExecutorMessage {
                framework_id: self.framework_id.clone(),
                executor_id: self.executor_id.clone(),
            };
            self.send(ExecutorToAgent::Register(message), context);
        } else {
            self.reregister(context);
        }
    }

    fn send(&self, message: ExecutorToAgent, context: &Context<'_, Self>) {
        context.send_any(&self.agent, message);
    }

    fn message(&mut self, from: &Pid, message: AgentToExecutor, context: &mut Context<'_, Self>) {
        match message {
            AgentToExecutor::Reconnect(_) => self.reconnect(from, context),
            // The scheduler may send it directly.
            AgentToExecutor::FrameworkToExecutor(message) => {
                let data = message.data;
                self.event(Event {
                    message: Some(event::Message { data }),
                    ..event_of(event::Type::Message)
                });
            }
            message if *from == self.agent => self.agent_message(message),
            _ => {}
        }
    }

    fn agent_message(&mut self, message: AgentToExecutor) {
        match message {
            AgentToExecutor::Registered(message) => {
                let agent_info = message.slave_info.clone();
                self.registration = Some(message);
                self.registered(agent_info);
            }
            AgentToExecutor::Reregistered(message) => self.registered(message.slave_info),
            AgentToExecutor::RunTask(message) => {
                let task = message.task;
                self.event(Event {
                    launch: Some(event::Launch { task }),
                    ..event_of(event::Type::Launch)
                });
            }
            AgentToExecutor::KillTask(message) => {
                let kill = event::Kill {
                    task_id: message.task_id,
                    kill_policy: message.kill_policy,
                };
                self.event(Event {
                    kill: Some(kill),
                    ..event_of(event::Type::Kill)
                });
            }
            AgentToExecutor::Acknowledge(message) => {
                let acknowledged = event::Acknowledged {
                    task_id: message.task_id,
                    uuid: message.uuid,
                };
                self.event(Event {
                    acknowledged: Some(acknowledged),
                    ..event_of(event::Type::Acknowledged)
                });
            }
            AgentToExecutor::Shutdown(_) => self.event(event_of(event::Type::Shutdown)),
            AgentToExecutor::Reconnect(_) | AgentToExecutor::FrameworkToExecutor(_) => {}
        }
    }

    /// Handles the request of a restarted agent to reregister. If this side has not noticed the
    /// restart yet, it ends the current session first.
    fn reconnect(&mut self, agent: &Pid, context: &mut Context<'_, Self>) {
        self.agent = agent.clone();
        self.must_reregister = true;
        context.link_node(agent);
        if std::mem::take(&mut self.is_registered)
            && let Some((session, _)) = self.session.take()
        {
            let reason = format!("{agent} has restarted");
            (self.report)(session, Report::Ended(SessionEnd::Broken(reason)));
            return;
        }
        self.reregister(context);
    }

    /// Reregisters, if the agent has asked for it.
    fn reregister(&mut self, context: &mut Context<'_, Self>) {
        let Some((_, call)) = self.session.as_ref().filter(|_| self.must_reregister) else {
            return;
        };
        let subscribe = call.subscribe.clone().unwrap_or_default();
        let updates = subscribe.unacknowledged_updates.into_iter();
        let message = internal::ReregisterExecutorMessage {
            executor_id: self.executor_id.clone(),
            framework_id: self.framework_id.clone(),
            tasks: subscribe.unacknowledged_tasks,
            updates: updates.map(|update| self.update(update)).collect(),
        };
        self.must_reregister = false;
        self.send(ExecutorToAgent::Reregister(message), context);
    }

    fn agent_id(&self) -> Option<AgentId> {
        let registration = self.registration.as_ref()?;
        Some(registration.slave_id.clone())
    }

    fn update(&self, update: call::Update) -> internal::StatusUpdate {
        let status = update.status;
        internal::StatusUpdate {
            framework_id: self.framework_id.clone(),
            executor_id: Some(self.executor_id.clone()),
            slave_id: self.agent_id(),
            timestamp: status.timestamp.unwrap_or_default(),
            uuid: status.uuid.clone(),
            latest_state: None,
            status,
        }
    }

    fn send_call(&self, session: u64, call: Call, context: &Context<'_, Self>) {
        let is_current = |(current, _): &(u64, Call)| *current == session;
        if !self.session.as_ref().is_some_and(is_current) {
            return;
        }
        if let Some(update) = call.update {
            let message = internal::StatusUpdateMessage {
                update: self.update(update),
                pid: Some(context.me().to_string()),
            };
            self.send(ExecutorToAgent::StatusUpdate(message), context);
        } else if let (Some(message), Some(slave_id)) = (call.message, self.agent_id()) {
            let message = internal::ExecutorToFrameworkMessage {
                slave_id,
                framework_id: self.framework_id.clone(),
                executor_id: self.executor_id.clone(),
                data: message.data,
            };
            self.send(ExecutorToAgent::ExecutorToFramework(message), context);
        }
        // This transport has no heartbeats.
    }

    /// Reports an event in the current session.
    fn event(&self, event: Event) {
        if let Some((session, _)) = &self.session {
            (self.report)(*session, Report::Event(Box::new(event)));
        }
    }

    /// Handles the agent's confirmation that it has registered the executor.
    fn registered(&mut self, agent_info: AgentInfo) {
        let Some(registration) = &self.registration else {
            return;
        };
        self.is_registered = true;
        let subscribed = event::Subscribed {
            executor_info: registration.executor_info.clone(),
            framework_info: registration.framework_info.clone(),
            agent_info,
            container_id: None,
        };
        self.event(Event {
            subscribed: Some(subscribed),
            ..event_of(event::Type::Subscribed)
        });
    }
}

fn event_of(kind: event::Type) -> Event {
    Event {
        r#type: Some(kind.into()),
        ..Event::default()
    }
}

impl Actor for Client {
    const KIND: &'static str = "executor-driver";

    fn declare(declaration: &mut Declaration<Self>) {
        declaration.on_any(Self::message);
    }

    fn initialize(&mut self, context: &mut Context<'_, Self>) {
        context.link(&self.executor);
    }

    fn exited(&mut self, peer: &Pid, context: &mut Context<'_, Self>) {
        if *peer == self.executor {
            context.stop();
        } else if *peer == self.agent
            && let Some((session, _)) = self.session.take()
        {
            let reason = format!("the connection to {peer} broke");
            (self.report)(session, Report::Ended(SessionEnd::Broken(reason)));
        }
    }
}
