//! The agent's events as messages with names, which introspection and traces show.

use messages::v1::executor::{Event, event};
use runtime::{Declaration, Handle, LocalMessage};

use super::actor::{ExecutorActor, receive};
use super::notes::Note;

/// The agent's name in the flow of messages and in traces.
pub(super) const AGENT: &str = "agent";

/// An event of the agent on its way through the executor's mailbox.
pub(super) struct Delivery {
    /// The number of the session by which it came.
    pub(super) session: u64,
    pub(super) event: Box<Event>,
    pub(super) note: Option<Note>,
}

/// Defines a message for each pattern of an event's type and note.
macro_rules! events {
    ($($name:ident: $pattern:pat => $help:literal,)+) => {
        $(
            struct $name(Delivery);

            impl LocalMessage for $name {
                const NAME: &'static str = concat!("mesos.executor.", stringify!($name));
            }
        )+

        pub(super) fn declare<A: ExecutorActor>(declaration: &mut Declaration<A>) {
            $(declaration.on_local($help, |actor, _, $name(delivery), context| {
                receive(actor, delivery, context);
            });)+
        }

        impl<A: ExecutorActor> Inbox<A> {
            /// Puts an event into the executor's mailbox.
            pub(super) fn post(&self, session: u64, mut event: Event) {
                let note = Note::take_from_event(&mut event);
                let delivery = Delivery { session, event: Box::new(event), note };
                match (delivery.event.r#type(), &delivery.note) {
                    $($pattern => self.post_as(stringify!($name), $name, delivery),)+
                }
            }
        }
    };
}

events! {
    Subscribed: (event::Type::Subscribed, _) => "The agent has accepted the executor.",
    Launch: (event::Type::Launch, _) => "Starts a task.",
    LaunchGroup: (event::Type::LaunchGroup, _) => "Starts the tasks of a group.",
    Kill: (event::Type::Kill, _) => "Kills a task.",
    Acknowledged: (event::Type::Acknowledged, _) => "The agent has stored a status update.",
    Message: (event::Type::Message, _) => "Data from the framework's scheduler.",
    Shutdown: (event::Type::Shutdown, _) => "Kills all tasks, and exits.",
    Error: (event::Type::Error, _) => "The agent reports an error.",
    Inspect: (event::Type::Heartbeat, Some(Note::Inspect)) => "Describes the executor's actors to the agent.",
    Heartbeat: (event::Type::Heartbeat | event::Type::Unknown, _) => "Keeps the connection open.",
}

/// The way into an executor's mailbox.
pub(super) struct Inbox<A: ExecutorActor> {
    pub(super) handle: Handle<A>,
    /// Whether the executor has [declared](super::ExecutorDriver::declare) the events.
    is_declared: bool,
}

impl<A: ExecutorActor> Inbox<A> {
    pub(super) fn of(context: &runtime::Context<'_, A>) -> Self {
        let mut declared = context.mailbox().declared.messages.iter();
        Self {
            handle: context.handle(),
            is_declared: declared.any(|(name, _)| *name == Launch::NAME),
        }
    }

    fn post_as<M: LocalMessage>(
        &self,
        name: &'static str,
        wrap: fn(Delivery) -> M,
        delivery: Delivery,
    ) {
        if self.is_declared {
            self.handle.send_from(AGENT, name, wrap(delivery));
        } else {
            self.handle.call_from(AGENT, name, |actor, context| {
                receive(actor, delivery, context)
            });
        }
    }
}
