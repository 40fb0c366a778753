//! Actors, and the declaration of what they receive.

use std::any::Any;
use std::collections::HashMap;

use runtime_wire::{DecodeError, LocalMessage, Message, Pid};

use crate::context::Context;
use crate::mailbox::{Body, Declared};

/// A deterministic state machine that handles one event at a time. It meets the world only
/// through its [`Context`]: no clock, socket, thread, file, environment variable or random number
/// of its own.
pub trait Actor: Send + Sized + 'static {
    /// The kind of actor, shown by introspection.
    const KIND: &'static str;

    /// Declares the messages that the actor handles.
    fn declare(declaration: &mut Declaration<Self>);

    /// Runs before the first event.
    fn initialize(&mut self, _context: &mut Context<'_, Self>) {}

    /// Runs when no more events wait, or after many events: the place for work that is worth
    /// doing once for several events, such as publishing a snapshot.
    fn flush(&mut self, _context: &mut Context<'_, Self>) {}

    /// Runs when a linked actor has ended, or the connection to its node has broken.
    fn exited(&mut self, _peer: &Pid, _context: &mut Context<'_, Self>) {}

    /// Handles a request that is no message. A server that builds on this crate puts it into the
    /// [mailbox](crate::inspect::Mailbox::request), and chooses its type.
    fn request(&mut self, _request: Box<dyn Any + Send>, _context: &mut Context<'_, Self>) {}

    /// Runs after the last event.
    fn finalize(&mut self, _context: &mut Context<'_, Self>) {}
}

type MessageHandler<A> =
    Box<dyn Fn(&mut A, &Pid, Body, &mut Context<'_, A>) -> Result<(), Unhandled> + Send + Sync>;

/// The reason why a handler did not get a message.
#[derive(Debug)]
pub(crate) enum Unhandled {
    /// The message is for actors of the same node only, and came from outside.
    OnlyLocal,
    Undecodable(DecodeError),
}

struct MessageEntry<A: Actor> {
    help: &'static str,
    handle: MessageHandler<A>,
}

/// The messages of one type of actor, filled by [`Actor::declare`].
pub struct Declaration<A: Actor> {
    messages: HashMap<&'static str, MessageEntry<A>>,
    attachment: Option<Box<dyn Any + Send + Sync>>,
}

impl<A: Actor> Default for Declaration<A> {
    fn default() -> Self {
        Self {
            messages: HashMap::new(),
            attachment: None,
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
            attachment: declaration.attachment.take(),
        };
        (declaration, declared)
    }

    /// Handles messages of type `M`. `help` is a sentence that describes them.
    pub fn on<M: Message>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, M, &mut Context<'_, A>) + Send + Sync + 'static,
    ) -> &mut Self {
        self.add(M::NAME, help, move |actor, from, body, context| {
            let message = match body {
                Body::Local(value) => match value.downcast::<M>() {
                    Ok(message) => *message,
                    Err(_) => return Err(Unhandled::OnlyLocal),
                },
                Body::Encoded { codec, bytes } => {
                    M::decode(codec, &bytes).map_err(Unhandled::Undecodable)?
                }
            };
            handler(actor, from, message, context);
            Ok(())
        })
    }

    /// Handles messages of type `M` from actors of the same node.
    pub fn on_local<M: LocalMessage>(
        &mut self,
        help: &'static str,
        handler: impl Fn(&mut A, &Pid, M, &mut Context<'_, A>) + Send + Sync + 'static,
    ) -> &mut Self {
        self.add(M::NAME, help, move |actor, from, body, context| {
            let Body::Local(value) = body else {
                return Err(Unhandled::OnlyLocal);
            };
            let message = value.downcast::<M>().map_err(|_| Unhandled::OnlyLocal)?;
            handler(actor, from, *message, context);
            Ok(())
        })
    }

    fn add(
        &mut self,
        name: &'static str,
        help: &'static str,
        handle: impl Fn(&mut A, &Pid, Body, &mut Context<'_, A>) -> Result<(), Unhandled>
        + Send
        + Sync
        + 'static,
    ) -> &mut Self {
        let handle = Box::new(handle);
        self.messages.insert(name, MessageEntry { help, handle });
        self
    }

    /// Keeps a value with the actor's mailbox, where other threads can read it, such as a table of requests.
    pub fn attach(&mut self, value: impl Any + Send + Sync) {
        self.attachment = Some(Box::new(value));
    }

    /// Returns the handler of the messages with this name.
    pub(crate) fn message(&self, name: &str) -> Option<&MessageHandler<A>> {
        self.messages.get(name).map(|entry| &entry.handle)
    }
}
