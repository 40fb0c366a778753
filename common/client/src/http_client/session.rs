//! A session: a subscription with its events and calls.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use futures_util::future::join_all;
use http::{HeaderValue, StatusCode};
use http_body_util::BodyExt;
use messages::table::Described;
use runtime::recordio::Decoder;
use runtime::units::DurationText;
use runtime::{Actor, Context, Node};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

use super::connection::{Connection, STREAM_ID, broken, refusal, text};
use super::{SessionConfig, SessionEnd};

/// Maximum size of an event in bytes.
pub const MAX_RECORD_BYTES: usize = 256 << 20;

/// Maximum size of all waiting calls in bytes.
pub const MAX_CALLS_BYTES: usize = 64 << 20;

/// Maximum number of calls that wait for their responses at once. Each needs a connection, since servers may drop
/// pipelined requests.
const MAX_PARALLEL_CALLS: usize = 8;

/// A report of a session.
#[derive(Debug)]
pub enum SessionEvent<E> {
    /// The subscription was accepted. Events follow.
    Opened,
    /// Events in the order in which they were sent.
    Events(Vec<E>),
    /// The response to a call.
    Answered(Answer),
}

/// The response to a call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    /// The tag that was passed to [`Session::call`].
    pub tag: u64,
    /// The HTTP status. It is 202 for an accepted call.
    pub status: u16,
    /// The body. It contains the reason if the call was refused.
    pub text: String,
}

/// The error for a call that exceeds [`MAX_CALLS_BYTES`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("calls are made faster than they are answered: {waiting} bytes wait already")]
pub struct TooManyCalls {
    /// Size of the waiting calls in bytes.
    pub waiting: usize,
}

struct Call {
    tag: u64,
    body: Bytes,
    series: Option<&'static str>,
}

/// The actor's handle of a session. Dropping it closes its connections.
#[derive(Debug)]
pub struct Session {
    calls: mpsc::UnboundedSender<Call>,
    waiting: Arc<AtomicUsize>,
    _open: oneshot::Sender<()>,
}

impl Session {
    /// Subscribes by posting `subscribe`. Calls `notice` for each report and `ended` once at the
    /// end. Both receive `id`, so that the actor can ignore late reports of a session that it has
    /// dropped.
    pub fn open<A: Actor, E: Described + 'static>(
        id: u64,
        config: SessionConfig,
        subscribe: Bytes,
        context: &mut Context<'_, A>,
        notice: fn(&mut A, u64, SessionEvent<E>, &mut Context<'_, A>),
        ended: fn(&mut A, u64, SessionEnd, &mut Context<'_, A>),
    ) -> Self {
        let node = context.node().clone();
        Self::open_from(node, id, config, subscribe, context, notice, ended)
    }

    /// Like [`open`](Self::open), but connects with the encryption of `node`, which need not be the actor's.
    pub fn open_from<A: Actor, E: Described + 'static>(
        node: Node,
        id: u64,
        config: SessionConfig,
        subscribe: Bytes,
        context: &mut Context<'_, A>,
        notice: fn(&mut A, u64, SessionEvent<E>, &mut Context<'_, A>),
        ended: fn(&mut A, u64, SessionEnd, &mut Context<'_, A>),
    ) -> Self {
        let handle = context.handle();
        let tell = move |news: SessionEvent<E>| {
            let name = match &news {
                SessionEvent::Opened => "subscribed",
                SessionEvent::Events(_) => "events",
                SessionEvent::Answered(_) => "response",
            };
            handle.call_from("subscription", name, move |actor, context| {
                notice(actor, id, news, context);
            });
        };
        Self::subscribe(node, id, config, subscribe, context, tell, ended)
    }

    /// Like [`open_from`](Self::open_from), for an actor that turns the reports into messages of its own. `tell` runs outside of
    /// the actor's events.
    pub fn subscribe<A: Actor, E: Described + 'static>(
        node: Node,
        id: u64,
        config: SessionConfig,
        subscribe: Bytes,
        context: &mut Context<'_, A>,
        tell: impl Fn(SessionEvent<E>) + 'static,
        ended: fn(&mut A, u64, SessionEnd, &mut Context<'_, A>),
    ) -> Self {
        let (calls, outgoing) = mpsc::unbounded_channel();
        let (open, closed) = oneshot::channel();
        let waiting = Arc::new(AtomicUsize::new(0));
        let exchange = Exchange {
            node,
            config,
            stream_id: OnceCell::new(),
            tell,
            waiting: Arc::clone(&waiting),
        };
        context.run(
            async move {
                tokio::select! {
                    biased;
                    end = exchange.run::<E>(subscribe, outgoing) => end,
                    _ = closed => SessionEnd::Dismissed,
                }
            },
            move |actor, end, context| ended(actor, id, end, context),
        );
        Self {
            calls,
            waiting,
            _open: open,
        }
    }

    /// Sends a call after the previous one has been answered. The response arrives as
    /// [`SessionEvent::Answered`] with `tag`, unless the session ends first.
    ///
    /// # Errors
    ///
    /// If too many calls wait.
    pub fn call(&self, tag: u64, body: Bytes) -> Result<(), TooManyCalls> {
        self.call_in_series(tag, body, None)
    }

    /// Like [`call`](Self::call), but consecutive calls of one `series` are sent at once, and may arrive in any
    /// order. Their responses keep the order.
    ///
    /// # Errors
    ///
    /// If too many calls wait.
    pub fn call_in_series(
        &self,
        tag: u64,
        body: Bytes,
        series: Option<&'static str>,
    ) -> Result<(), TooManyCalls> {
        let size = body.len();
        let waiting = self.waiting.fetch_add(size, Ordering::AcqRel);
        if waiting + size > MAX_CALLS_BYTES {
            self.waiting.fetch_sub(size, Ordering::AcqRel);
            return Err(TooManyCalls { waiting });
        }
        // If the session has just ended, the actor will be told soon.
        let _ = self.calls.send(Call { tag, body, series });
        Ok(())
    }
}

struct Exchange<T> {
    node: Node,
    config: SessionConfig,
    /// The id of the subscription, which calls must carry. Agents don't send one.
    stream_id: OnceCell<HeaderValue>,
    tell: T,
    waiting: Arc<AtomicUsize>,
}

impl<T> Exchange<T> {
    async fn run<E>(&self, subscribe: Bytes, outgoing: mpsc::UnboundedReceiver<Call>) -> SessionEnd
    where
        E: Described,
        T: Fn(SessionEvent<E>),
    {
        let over = tokio::select! {
            biased;
            over = self.listen(subscribe) => over,
            over = self.speak(outgoing) => over,
        };
        match over {
            Ok(never) => match never {},
            Err(ended) => ended,
        }
    }

    /// Subscribes and reads events until the stream ends.
    async fn listen<E>(&self, subscribe: Bytes) -> Result<std::convert::Infallible, SessionEnd>
    where
        E: Described,
        T: Fn(SessionEvent<E>),
    {
        let mut connection = Connection::new(&self.node, &self.config);
        let answer = async {
            let response = connection.post(subscribe, &OnceCell::new()).await?;
            if response.status() != StatusCode::OK {
                return Err(refusal(&self.config, response).await);
            }
            Ok(response)
        };
        let response = self.in_time(answer).await?;
        if let Some(id) = response.headers().get(STREAM_ID) {
            let _ = self.stream_id.set(id.clone());
        }
        (self.tell)(SessionEvent::Opened);
        let mut decoder = Decoder::new(MAX_RECORD_BYTES);
        let mut body = response.into_body();
        // The server may go away before its first event, which contains the heartbeat interval.
        // Until then only a timeout can detect that.
        let mut next = self.in_time(async { Ok(body.frame().await) }).await?;
        while let Some(frame) = next {
            let frame = frame.map_err(|error| broken(&error))?;
            if let Ok(data) = frame.into_data() {
                decoder.feed(&data);
                let events = self.events::<E>(&mut decoder)?;
                if !events.is_empty() {
                    (self.tell)(SessionEvent::Events(events));
                }
            }
            next = body.frame().await;
        }
        if decoder.is_between_records() {
            Err(SessionEnd::Closed)
        } else {
            Err(SessionEnd::Broken(
                "the stream of events ended inside an event".to_owned(),
            ))
        }
    }

    fn events<E: Described>(&self, decoder: &mut Decoder) -> Result<Vec<E>, SessionEnd> {
        let mut events = Vec::new();
        let garbled = |error: String| SessionEnd::Broken(format!("cannot read an event: {error}"));
        while let Some(record) = decoder
            .next_record()
            .map_err(|error| garbled(error.to_string()))?
        {
            let event = self.config.content_type.decode(record);
            events.push(event.map_err(|error| garbled(error.to_string()))?);
        }
        Ok(events)
    }

    /// Sends the calls. Connects in advance, so that the first call does not wait.
    async fn speak<E>(
        &self,
        mut outgoing: mpsc::UnboundedReceiver<Call>,
    ) -> Result<std::convert::Infallible, SessionEnd>
    where
        T: Fn(SessionEvent<E>),
    {
        let mut connections =
            [(); MAX_PARALLEL_CALLS].map(|()| Connection::new(&self.node, &self.config));
        let [first, ..] = &mut connections;
        first.open().await?;
        let mut calls = Vec::new();
        loop {
            if calls.is_empty() && outgoing.recv_many(&mut calls, MAX_PARALLEL_CALLS).await == 0 {
                return Err(SessionEnd::Dismissed);
            }
            let mut runs = calls.chunk_by(|a, b| a.series.is_some() && a.series == b.series);
            let count = runs.next().map_or(0, <[Call]>::len);
            let together = calls.drain(..count).zip(&mut connections);
            for answer in join_all(together.map(|(call, on)| self.post(call, on))).await {
                (self.tell)(SessionEvent::Answered(answer?));
            }
        }
    }

    async fn post(&self, call: Call, on: &mut Connection<'_>) -> Result<Answer, SessionEnd> {
        let (tag, size) = (call.tag, call.body.len());
        let answer = async {
            let response = on.post(call.body, &self.stream_id).await?;
            Ok((response.status().as_u16(), text(response).await?))
        };
        let (status, text) = self.in_time(answer).await?;
        self.waiting.fetch_sub(size, Ordering::AcqRel);
        Ok(Answer { tag, status, text })
    }

    /// Waits for a response until the timeout.
    async fn in_time<A>(
        &self,
        answer: impl Future<Output = Result<A, SessionEnd>>,
    ) -> Result<A, SessionEnd> {
        let Some(response_timeout) = self.config.response_timeout else {
            return answer.await;
        };
        tokio::time::timeout(response_timeout, answer)
            .await
            .unwrap_or_else(|_| {
                let response_timeout = DurationText(response_timeout);
                Err(SessionEnd::Broken(format!(
                    "no answer within {response_timeout}"
                )))
            })
    }
}
