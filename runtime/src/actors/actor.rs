//! Actors, and the declaration of what they receive.

use std::any::{TypeId, type_name};
use std::collections::HashMap;

use runtime_core::{LocalMessage, Message, MessageSet, MessageVisitor, Pid};

use crate::actors::context::Context;
use crate::actors::event::{Body, Letter};
use crate::actors::hooks::ActorAttachments;
use crate::actors::links::ExitReason;
use crate::actors::mailbox::Declared;
use crate::actors::records::Reason;

/// A deterministic state machine that handles one event at a time. It meets the world only
/// through its [`Context`]: no clock, socket, thread, file, environment variable or random number
/// of its own.
///
/// A panic in any of its methods ends only this actor, with [`ExitReason::Panicked`].
///
/// ```
/// use runtime::{Actor, Context, Declaration, Node, Pid, Placement, World};
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Add(u64);
/// runtime::message!(Add = "example.Add");
///
/// struct Sum(u64);
///
/// impl Actor for Sum {
///     const KIND: &'static str = "sum";
///
///     fn declare(declaration: &mut Declaration<Self>) {
///         declaration.on("Adds a number.", Self::add);
///     }
/// }
///
/// impl Sum {
///     fn add(&mut self, _from: &Pid, Add(number): Add, _context: &mut Context<'_, Self>) {
///         self.0 += number;
///     }
/// }
///
/// runtime::run(async {
///     let node = Node::offline(World::Real);
///     let sum = node.spawn("sum", Sum(0), Placement::Here).unwrap();
///     node.send(&node.pid("nobody"), sum.pid(), Add(2));
///     assert_eq!(sum.ask(|sum, _| sum.0).await, Some(2));
/// });
/// ```
pub trait Actor: Send + Sized + 'static {
    /// The kind of actor, shown by introspection.
    const KIND: &'static str;

    /// Declares the messages and HTTP endpoints that the actor handles. The declaration also
    /// feeds `/help` and `/__processes__`.
    ///
    /// If two types of messages have the same name, the actor panics at its start, and a supervisor gives up at once.
    fn declare(declaration: &mut Declaration<Self>);

    /// Runs before the first event.
    fn initialize(&mut self, _context: &mut Context<'_, Self>) {}

    /// Runs when no more events wait, or after many events: the place for work that is worth
    /// doing once for several events, such as publishing a snapshot.
    fn flush(&mut self, _context: &mut Context<'_, Self>) {}

    /// Runs when a [link](Context::link) has ended. By default, it calls [`exited`](Self::exited).
    fn exited_with(&mut self, peer: &Pid, _reason: ExitReason, context: &mut Context<'_, Self>) {
        self.exited(peer, context);
    }

    /// Like [`exited_with`](Self::exited_with), for actors that don't need the reason.
    fn exited(&mut self, _peer: &Pid, _context: &mut Context<'_, Self>) {}

    /// Runs when the supervisor of a [child](Context::supervise) has given up. By default, it calls
    /// [`exited_with`](Self::exited_with), whether this actor is linked to the child or not.
    fn gave_up(&mut self, child: &Pid, reason: ExitReason, context: &mut Context<'_, Self>) {
        self.exited_with(child, reason, context);
    }

    /// Runs after the last event, unless the actor has panicked.
    fn finalize(&mut self, _context: &mut Context<'_, Self>) {}
}

type MessageHandler<A> =
    Box<dyn Fn(&mut A, &Pid, Body, &mut Context<'_, A>) -> Result<(), Reason> + Send + Sync>;

struct MessageEntry<A: Actor> {
    help: &'static str,
    /// `None` for a message of a set, which any later declaration may replace.
    message_type: Option<MessageType>,
    /// Whether the runtime sends the response. Any other handler needs a request's reply address for that.
    responds: bool,
    handle: MessageHandler<A>,
}

/// The Rust type of a message.
#[derive(Clone, Copy)]
struct MessageType {
    id: TypeId,
    name: &'static str,
}

impl MessageType {
    fn of<M: 'static>() -> Self {
        let (id, name) = (TypeId::of::<M>(), type_name::<M>());
        Self { id, name }
    }
}

/// The messages and endpoints of one type of actor, filled by [`Actor::declare`].
pub struct Declaration<A: Actor> {
    messages: HashMap<&'static str, MessageEntry<A>>,
    /// The error, if two types of messages have one name.
    pub(crate) conflict: Option<String>,
    pub(crate) attached: ActorAttachments,
}

impl<A: Actor> Default for Declaration<A> {
    fn default() -> Self {
        Self {
            messages: HashMap::new(),
            conflict: None,
            attached: ActorAttachments::default(),
        }
    }
}

impl<A: Actor> Declaration<A> {
    /// Asks the actor's type for its declaration. Also returns the part for the mailbox.
    pub(crate) fn of_actor() -> (Self, Declared) {
        let mut declaration = Self::default();
        A::declare(&mut declaration);
        let messages = declaration.messages.iter();
        let mut messages: Vec<_> = messages.map(|(name, it)| (*name, it.help)).collect();
        messages.sort_unstable();
        let declared = Declared {
            kind: A::KIND,
            messages,
            attached: std::mem::take(&mut declaration.attached),
        };
        (declaration, declared)
    }

    /// Handles messages of type `M`. `help` is a sentence that describes them.
    ///
    /// If such a message is sent as a request, the handler gets a reply address as its sender, which takes one response.
    /// With [`on_request`](Self::on_request), it gets the asker.
    pub fn on<M: Message>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, M, &mut Context<'_, A>) + Send + Sync + 'static,
    ) -> &mut Self {
        self.add(
            M::NAME,
            MessageType::of::<M>(),
            help,
            move |actor, from, body, context| {
                let message = body.open(context.core.peer.as_ref())?;
                handler(actor, from, message, context);
                Ok(())
            },
        )
    }

    /// Like [`on`](Self::on), for a handler that responds by [`Context::reply_envelope`].
    pub(super) fn on_asked<M: Message>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, M, &mut Context<'_, A>) + Send + Sync + 'static,
    ) -> &mut Self {
        if let Some(entry) = self.on(help, handler).messages.get_mut(M::NAME) {
            entry.responds = true;
        }
        self
    }

    /// Handles all messages of a set. A later declaration may take one of them over, also with another type.
    pub fn on_any<S: MessageSet>(
        &mut self,
        handler: fn(&mut A, &Pid, S, &mut Context<'_, A>),
    ) -> &mut Self {
        S::visit(&mut AddMessages {
            declaration: self,
            handler,
        });
        self
    }

    /// Handles messages of type `M` from actors of the same node.
    pub fn on_local<M: LocalMessage>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, M, &mut Context<'_, A>) + Send + Sync + 'static,
    ) -> &mut Self {
        self.add(
            M::NAME,
            MessageType::of::<M>(),
            help,
            move |actor, from, body, context| {
                let Body::Local(value) = body else {
                    return Err(Reason::NobodyTakesIt);
                };
                let message = value.downcast::<M>().map_err(|_| Reason::NobodyTakesIt)?;
                handler(actor, from, *message, context);
                Ok(())
            },
        )
    }

    fn add(
        &mut self,
        name: &'static str,
        message_type: MessageType,
        help: &'static str,
        handle: impl Fn(&mut A, &Pid, Body, &mut Context<'_, A>) -> Result<(), Reason>
        + Send
        + Sync
        + 'static,
    ) -> &mut Self {
        let handle = Box::new(handle);
        self.insert(
            name,
            MessageEntry {
                help,
                message_type: Some(message_type),
                responds: false,
                handle,
            },
        );
        self
    }

    /// Adds a handler. It replaces an earlier one for the same type, or from a set.
    fn insert(&mut self, name: &'static str, entry: MessageEntry<A>) {
        let later = entry.message_type;
        let earlier = self
            .messages
            .insert(name, entry)
            .and_then(|it| it.message_type);
        if let Some((earlier, later)) = earlier.zip(later)
            && earlier.id != later.id
        {
            self.conflict = Some(format!(
                "the actor '{}' declares two messages with the name '{name}': {} and {}. Give each a type and a \
                 name of its own with `message!`",
                A::KIND,
                earlier.name,
                later.name
            ));
        }
    }

    /// Calls the handler of the message with this name. Returns the reason if the actor does not take it.
    pub(crate) fn handle(
        &self,
        name: &str,
        actor: &mut A,
        letter: Letter,
        context: &mut Context<'_, A>,
    ) -> Result<(), Reason> {
        let envelope = &letter.envelope;
        context.core.begin_message(envelope, letter.origin);
        let handled = match self.messages.get(name) {
            None => Err(Reason::NobodyTakesIt),
            Some(entry) if entry.responds || envelope.request().is_none() => {
                (entry.handle)(actor, &envelope.from, letter.body, context)
            }
            Some(entry) => (entry.handle)(actor, &envelope.written_sender(), letter.body, context),
        };
        handled.inspect_err(|reason| {
            context.core.note_answer(&envelope.reply());
            (context.node()).refuse(context.core.peer.as_ref(), envelope, name, reason);
        })
    }
}

/// Adds the messages of a set to a declaration.
struct AddMessages<'a, A: Actor, S> {
    declaration: &'a mut Declaration<A>,
    handler: fn(&mut A, &Pid, S, &mut Context<'_, A>),
}

impl<A: Actor, S: MessageSet> MessageVisitor<S> for AddMessages<'_, A, S> {
    fn visit<M: Message>(&mut self, help: &'static str, variant: fn(M) -> S) {
        let handler = self.handler;
        self.declaration
            .on(help, move |actor, from, message, context| {
                handler(actor, from, variant(message), context);
            });
        if let Some(entry) = self.declaration.messages.get_mut(M::NAME) {
            entry.message_type = None;
        }
    }
}
