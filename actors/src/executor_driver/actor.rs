//! The executor driver, and the trait for actors that use it.

use std::time::Duration;

use bytes::Bytes;
use messages::v1::executor::{Call, Event, event};
use messages::v1::{
    KillPolicy, TaskGroupInfo, TaskId, TaskInfo, TaskState, TaskStatus, task_status::Source,
};
use runtime::inspect::NodeView;
use runtime::{Actor, Causes, Context, Declaration, EncodeError, Handle, Message};
use tracing::{debug, warn};

use super::callbacks::Callbacks;
use super::core::{Core, Effect, Input, MAX_UPDATES, Notification, ShutdownReason, TooManyUpdates};
use super::environment::ExecutorEnvironment;
use super::events::{self, Delivery};
use super::launch_trace::LaunchTrace;
use super::libprocess::Client;
use super::notes::{ExecutorView, Note};
use super::transport::{AgentSession, Transport};
use crate::payload::Payload;
use client::http_client::{Answer, SessionEnd, SessionEvent};

/// Maximum time for which a stopped executor waits until the agent has its updates, unless the agent may restart.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// An actor that is an executor. It owns an [`ExecutorDriver`], which calls these methods for the
/// agent's events.
pub trait ExecutorActor: Actor {
    /// Returns the actor's driver.
    fn driver(&mut self) -> &mut ExecutorDriver;

    /// Called when the agent has accepted the executor, for the first time or again.
    fn subscribed(&mut self, _subscribed: event::Subscribed, _context: &mut Context<'_, Self>) {}

    /// Called when the connection to the agent is lost. With checkpointing, the driver reconnects.
    fn disconnected(&mut self, _reason: &str, _context: &mut Context<'_, Self>) {}

    /// Called to launch a task.
    fn launch(&mut self, task: TaskInfo, context: &mut Context<'_, Self>);

    /// Called to launch a group of tasks: either all of them or none. By default, they fail.
    fn launch_group(&mut self, group: TaskGroupInfo, context: &mut Context<'_, Self>) {
        for task in group.tasks {
            let status = TaskStatus {
                task_id: task.task_id,
                state: TaskState::TaskFailed.into(),
                message: Some("The executor does not run groups of tasks".to_owned()),
                ..TaskStatus::default()
            };
            if let Err(error) = self.driver().update(status, context) {
                warn!(%error, "can't refuse a group of tasks");
            }
        }
    }

    /// Called to kill a task.
    fn kill(&mut self, task: TaskId, policy: Option<KillPolicy>, context: &mut Context<'_, Self>);

    /// Called when the agent has stored an update. The driver won't send it again.
    fn acknowledged(&mut self, _update: TaskStatus, _context: &mut Context<'_, Self>) {}

    /// Called with data from the framework's scheduler. Use [`Payload`] to decode it if it was sent
    /// as a message.
    fn message(&mut self, _data: Bytes, _context: &mut Context<'_, Self>) {}

    /// Called when the executor must end its tasks and itself.
    fn shutdown(&mut self, reason: ShutdownReason, context: &mut Context<'_, Self>);

    /// Called when the agent reports an error.
    fn error(&mut self, message: &str, _context: &mut Context<'_, Self>) {
        warn!(message, "the agent reports an error");
    }
}

/// Keeps an executor subscribed to its agent.
#[derive(Debug)]
pub struct ExecutorDriver {
    environment: ExecutorEnvironment,
    transport: Transport,
    core: Core,
    client: Option<Handle<Client>>,
    session: Option<AgentSession>,
    calls: u64,
    /// Whether the actor's end waits for the acknowledgement of its updates.
    delivers_last_updates: bool,
    /// Set from a traced launch until its tasks run.
    traced: Option<Box<LaunchTrace>>,
}

impl ExecutorDriver {
    /// Creates a driver for the executor that `environment` describes. A content type as
    /// `transport` selects HTTP.
    pub fn new(environment: &ExecutorEnvironment, transport: impl Into<Transport>) -> Self {
        let core = Core::new(
            environment.framework_id.to_proto(),
            environment.executor_id.to_proto(),
            environment.checkpointing,
        );
        Self {
            environment: environment.clone(),
            transport: transport.into(),
            core,
            client: None,
            session: None,
            calls: 0,
            delivers_last_updates: false,
            traced: None,
        }
    }

    /// Declares the agent's events as the actor's messages, such as `mesos.executor.Launch`. Call it in the actor's
    /// `declare`, and the task's page lists them. The events arrive without it, too.
    pub fn declare<A: ExecutorActor>(declaration: &mut Declaration<A>) {
        events::declare(declaration);
    }

    /// Returns whether the agent connects to the executor's node.
    #[doc(hidden)]
    pub fn needs_port(&self) -> bool {
        self.transport == Transport::Libprocess
    }

    /// Has `Context::stop` wait until the agent has acknowledged all updates or is lost: for 30 seconds at most, or for
    /// the agent's recovery timeout with checkpointing. The driver calls no method of the actor meanwhile.
    #[must_use]
    pub fn delivering_last_updates(self) -> Self {
        Self {
            delivers_last_updates: true,
            ..self
        }
    }

    /// Subscribes. Call it once, in the actor's `initialize`.
    pub fn start<A: ExecutorActor>(&mut self, context: &mut Context<'_, A>) {
        self.handle(Input::Start, context);
    }

    /// Returns the values that the agent has set for the executor.
    pub fn environment(&self) -> &ExecutorEnvironment {
        &self.environment
    }

    /// Returns whether the agent accepts calls now.
    pub fn is_subscribed(&self) -> bool {
        self.core.is_subscribed()
    }

    /// Returns whether all updates have been acknowledged.
    pub fn is_settled(&self) -> bool {
        self.core.unacknowledged() == 0
    }

    /// Sends a task's status update. The driver keeps it and sends it again after reconnecting,
    /// until the agent acknowledges it. It sets the update's uuid, timestamp, source and executor.
    ///
    /// # Errors
    ///
    /// If too many updates wait for acknowledgement.
    pub fn update<A: ExecutorActor>(
        &mut self,
        status: TaskStatus,
        context: &mut Context<'_, A>,
    ) -> Result<(), TooManyUpdates> {
        if self.core.unacknowledged() >= MAX_UPDATES {
            return Err(TooManyUpdates);
        }
        let status = TaskStatus {
            uuid: Some(Bytes::copy_from_slice(context.uuid().as_bytes())),
            timestamp: Some(context.wall_time().as_secs_f64()),
            source: Some(Source::Executor.into()),
            executor_id: Some(self.core.executor_id().clone()),
            ..status
        };
        self.handle(Input::Update(Box::new(status)), context);
        Ok(())
    }

    /// Sends a message to the framework's scheduler, like [`Self::send_message`]. The scheduler
    /// decodes it with [`Payload`].
    ///
    /// # Errors
    ///
    /// If the message can't be encoded.
    pub fn send<M: Message, A: ExecutorActor>(
        &mut self,
        message: &M,
        context: &mut Context<'_, A>,
    ) -> Result<(), EncodeError> {
        let data = Payload::write(message)?;
        self.send_message(data, context);
        Ok(())
    }

    /// Sends data to the framework's scheduler at most once. Drops it if the agent is not
    /// connected.
    pub fn send_message<A: ExecutorActor>(&mut self, data: Bytes, context: &mut Context<'_, A>) {
        self.handle(Input::Message(data), context);
    }

    /// Passes an input to the core and carries out the effects. Returns the notifications for the
    /// actor.
    fn handle<A: ExecutorActor>(
        &mut self,
        input: Input,
        context: &mut Context<'_, A>,
    ) -> Vec<Notification> {
        let mut effects = Vec::new();
        context.with_env(|env| self.core.handle(input, env, &mut effects));
        let mut notifications = Vec::new();
        for effect in effects {
            match effect {
                Effect::Subscribe { session, call } => self.subscribe(session, *call, context),
                Effect::Send(call) => self.send_or_hold(*call, context),
                Effect::Disconnect => {
                    self.session = None;
                    self.end_trace(context);
                }
                Effect::SetTimer { timer, after } => {
                    context.after_as(timer.name(), after, move |actor: &mut A, context| {
                        handle(actor, Input::Timer(timer), context);
                    });
                }
                Effect::Notify(notification) => notifications.push(notification),
            }
        }
        if self.delivers_last_updates {
            let recovery = self.environment.checkpointing.map(|it| it.recovery_timeout);
            let limit = DELIVERY_TIMEOUT.max(recovery.unwrap_or_default());
            context.delay_stop(self.core.has_updates_to_deliver().then_some(limit));
        }
        notifications
    }

    fn subscribe<A: ExecutorActor>(
        &mut self,
        session: u64,
        call: Call,
        context: &mut Context<'_, A>,
    ) {
        let (transport, environment) = (self.transport, &self.environment);
        match AgentSession::open(
            session,
            call,
            transport,
            environment,
            &mut self.client,
            context,
            Callbacks {
                on_event: session_event,
                on_end: session_ended,
            },
        ) {
            Ok(session) => self.session = Some(session),
            // A retry would fail again.
            Err(error) => {
                let reason = ShutdownReason::AgentLost(error.to_string());
                context.after(Duration::ZERO, move |actor: &mut A, context| {
                    actor.shutdown(reason, context);
                });
            }
        }
    }

    /// Sends a call. During a traced launch, that waits until the present event has been recorded.
    fn send_or_hold<A: ExecutorActor>(&mut self, call: Call, context: &mut Context<'_, A>) {
        let Some(traced) = &mut self.traced else {
            return self.send_call(call);
        };
        if traced.hold(call, &context.trace()) {
            let handle = context.handle();
            Causes::untraced(|| {
                handle.call_as("send traced calls", |actor, context| {
                    actor.driver().send_held(context)
                });
            });
        }
    }

    fn send_held<A: ExecutorActor>(&mut self, context: &mut Context<'_, A>) {
        let Some(traced) = self.traced.take() else {
            return;
        };
        let (calls, traced) = traced.release(&context.trace());
        self.traced = traced.map(Box::new);
        for call in calls {
            self.send_call(call);
        }
    }

    /// Sends the held calls, if there is a session, and stops recording.
    fn end_trace<A: ExecutorActor>(&mut self, context: &mut Context<'_, A>) {
        self.send_held(context);
        if let Some(traced) = self.traced.take() {
            traced.quit(&context.trace());
        }
    }

    /// Describes the actors of this node to the agent.
    fn send_view<A: ExecutorActor>(&mut self, context: &Context<'_, A>) {
        let mut node = NodeView::of(context.node());
        // The question itself would always be shown as the present event.
        for actor in &mut node.actors {
            actor
                .handling
                .take_if(|_| actor.id == context.me().id.as_str());
        }
        let declared = context.mailbox().declared.messages.iter();
        let messages = declared
            .map(|&(name, help)| (name.to_owned(), help.to_owned()))
            .collect();
        let mut call = self.core.heartbeat();
        Note::View(Box::new(ExecutorView { node, messages })).add_to_call(&mut call);
        self.send_call(call);
    }

    fn send_call(&mut self, call: Call) {
        let Some(session) = &self.session else { return };
        let kind = call.r#type().as_str_name();
        self.calls += 1;
        if let Err(error) = session.call(self.calls, call) {
            // Updates are sent again after the next subscription.
            warn!(kind, %error, "can't send a call to the agent");
        }
    }
}

/// Passes an input to the driver, and notifies the actor.
fn handle<A: ExecutorActor>(actor: &mut A, input: Input, context: &mut Context<'_, A>) {
    for notification in actor.driver().handle(input, context) {
        if context.is_stopping() && actor.driver().delivers_last_updates {
            return;
        }
        match notification {
            Notification::Event(event) => handle_event(actor, *event, context),
            Notification::Acknowledged(update) => actor.acknowledged(*update, context),
            Notification::Disconnected(reason) => actor.disconnected(&reason, context),
            Notification::Shutdown(reason) => actor.shutdown(reason, context),
        }
    }
}

/// Handles an event of an HTTP session, after its note.
pub(super) fn receive<A: ExecutorActor>(
    actor: &mut A,
    delivery: Delivery,
    context: &mut Context<'_, A>,
) {
    let Delivery {
        session,
        event,
        note,
    } = delivery;
    let driver = actor.driver();
    match note.filter(|_| driver.core.is_current(session)) {
        Some(Note::Inspect) => driver.send_view(context),
        Some(Note::Trace(invitation)) => {
            driver.end_trace(context);
            let traced = LaunchTrace::join(invitation, &event, &mut context.trace());
            driver.traced = Some(Box::new(traced));
        }
        Some(Note::Hello | Note::View(_)) | None => {}
    }
    handle(actor, Input::Event { session, event }, context);
}

fn session_ended<A: ExecutorActor>(
    actor: &mut A,
    session: u64,
    reason: SessionEnd,
    context: &mut Context<'_, A>,
) {
    handle(actor, Input::SessionEnded { session, reason }, context);
}

fn session_event<A: ExecutorActor>(
    actor: &mut A,
    session: u64,
    event: SessionEvent<Event>,
    context: &mut Context<'_, A>,
) {
    match event {
        SessionEvent::Opened | SessionEvent::Answered(Answer { status: 202, .. }) => {}
        SessionEvent::Events(events) => {
            for event in events {
                let event = Box::new(event);
                handle(actor, Input::Event { session, event }, context);
            }
        }
        SessionEvent::Answered(Answer { status, text, .. }) => {
            warn!(status, text, "the agent refuses a call");
            let input = Input::CallRefused {
                session,
                status,
                text,
            };
            handle(actor, input, context);
        }
    }
}

/// Calls the actor's method for an event. Drops an event that lacks the part its type requires.
fn handle_event<A: ExecutorActor>(actor: &mut A, event: Event, context: &mut Context<'_, A>) {
    let Event {
        subscribed,
        launch,
        launch_group,
        kill,
        message,
        error,
        ..
    } = event;
    if let Some(subscribed) = subscribed {
        actor.subscribed(subscribed, context);
    } else if let Some(event::Launch { task }) = launch {
        actor.launch(task, context);
    } else if let Some(event::LaunchGroup { task_group }) = launch_group {
        actor.launch_group(task_group, context);
    } else if let Some(event::Kill {
        task_id,
        kill_policy,
    }) = kill
    {
        actor.kill(task_id, kill_policy, context);
    } else if let Some(event::Message { data }) = message {
        actor.message(data, context);
    } else if let Some(event::Error { message }) = error {
        actor.error(&message, context);
    } else {
        debug!("ignored an event of an unknown kind");
    }
}
