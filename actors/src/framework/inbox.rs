//! Messages from other threads to a [`Scheduler`].

use std::future::poll_fn;
use std::task::{Context, Poll};

use tokio::sync::mpsc::Receiver;

use super::scheduler::{Driver, Scheduler};

/// A [`Scheduler`] that receives messages of type `M` from other threads. Use an enum for several kinds.
///
/// ```no_run
/// use actors::framework::{Driver, Receive, Runner, Scheduler, channel};
/// # use actors::messages::v1::{Offer, TaskStatus};
///
/// struct Queue(Vec<String>);
/// # impl Scheduler for Queue {
/// #     fn offers(&mut self, _: Vec<Offer>, _: &mut Driver<'_>) {}
/// #     fn update(&mut self, _: &TaskStatus, _: &mut Driver<'_>) {}
/// # }
///
/// impl Receive<String> for Queue {
///     fn receive(&mut self, command: String, _: &mut Driver<'_>) {
///         self.0.push(command);
///     }
/// }
///
/// let (sender, inbox) = channel(100);
/// std::thread::spawn(move || sender.blocking_send("echo hello".to_owned()));
/// Runner::new("127.0.0.1:5050", Default::default()).run_with(Queue(Vec::new()), inbox)?;
/// # Ok::<_, actors::framework::RunError>(())
/// ```
pub trait Receive<M>: Scheduler {
    /// Called with each message, in order, also while there is no master.
    fn receive(&mut self, message: M, driver: &mut Driver<'_>);
}

/// A message, bound to the method that receives it.
pub(super) type Delivery<S> = Box<dyn FnOnce(&mut S, &mut Driver<'_>) + Send>;

type PollDelivery<S> = Box<dyn FnMut(&mut Context<'_>) -> Poll<Option<Delivery<S>>> + Send>;

/// The messages for a scheduler of type `S`, whatever their type.
#[doc(hidden)]
pub struct Inbox<S>(PollDelivery<S>);

impl<S: Scheduler> Inbox<S> {
    /// Creates an inbox with the messages of a channel.
    pub fn new<M: Send + 'static>(mut messages: Receiver<M>) -> Self
    where
        S: Receive<M>,
    {
        let bind = |message: M| -> Delivery<S> {
            Box::new(move |scheduler, driver| scheduler.receive(message, driver))
        };
        Self(Box::new(move |context| {
            messages.poll_recv(context).map(|message| message.map(bind))
        }))
    }

    /// Waits for the next message. Returns `None` when all senders are gone.
    pub(super) async fn next(mut self) -> Option<(Delivery<S>, Self)> {
        let delivery = poll_fn(|context| (self.0)(context)).await?;
        Some((delivery, self))
    }
}
