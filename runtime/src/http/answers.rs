//! Large response bodies that wait in memory for their clients, bounded together.
//!
//! Most large bodies are written while the client reads them. Those for HTTP/1.0, which proxies
//! use, and for JSONP exist as a whole before the first byte is sent.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll};

use crate::machine::log::warn;
use crate::machine::sync::lock;
use bytes::Bytes;
use futures_core::Stream;

use crate::machine::metrics::{Counter, Metrics};

/// Size from which a body is counted, and of the parts in which it is sent.
pub(super) const LARGE_BYTES: usize = 256 << 10;

/// A body, or `None` once it was ended to free its memory.
type Content = Mutex<Option<Bytes>>;

/// The large bodies of a node that are being sent.
#[derive(Debug)]
pub(crate) struct Answers {
    waiting: Mutex<Vec<Weak<Content>>>,
    ended: Counter,
}

impl Answers {
    pub(crate) fn new(metrics: &Metrics) -> Arc<Self> {
        let answers = Arc::new(Self {
            waiting: Mutex::default(),
            ended: metrics.counter("runtime/answers_ended_reader_slow"),
        });
        let counted = Arc::clone(&answers);
        metrics.pull_gauge("runtime/answer_bytes_waiting", move || {
            let waiting = lock(&counted.waiting);
            let contents = waiting.iter().filter_map(Weak::upgrade);
            contents.map(|content| size(&content)).sum::<usize>() as f64
        });
        answers
    }

    /// Starts to send a body. Ends the largest earlier ones until the rest fit into `max_bytes`.
    pub(super) fn add(&self, body: Bytes, max_bytes: usize) -> Answer {
        let mut waiting = lock(&self.waiting);
        waiting.retain(|content| content.strong_count() > 0);
        let mut earlier: Vec<_> = waiting.iter().filter_map(Weak::upgrade).collect();
        earlier.sort_by_cached_key(|content| size(content));
        let mut total = 0_usize;
        for content in earlier {
            let bytes = size(&content);
            total = total.saturating_add(bytes);
            if total > max_bytes && lock(&content).take().is_some() {
                self.ended.increment();
                warn!(
                    bytes,
                    "ended a response: its client is too slow for --max_answer_backlog"
                );
            }
        }
        let content = Arc::new(Mutex::new(Some(body)));
        waiting.push(Arc::downgrade(&content));
        Answer { content, sent: 0 }
    }
}

fn size(content: &Content) -> usize {
    lock(content).as_ref().map_or(0, Bytes::len)
}

/// A large body in parts, so that actix-web does not copy it as a whole into its buffer.
pub(super) struct Answer {
    content: Arc<Content>,
    /// Number of bytes that actix-web has taken.
    sent: usize,
}

impl Stream for Answer {
    type Item = io::Result<Bytes>;

    fn poll_next(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let answer = self.get_mut();
        let content = lock(&answer.content);
        let Some(body) = content.as_ref() else {
            let error = io::Error::other("the client reads too slowly");
            return Poll::Ready(Some(Err(error)));
        };
        let part = body.slice(answer.sent..body.len().min(answer.sent + LARGE_BYTES));
        answer.sent += part.len();
        Poll::Ready((!part.is_empty()).then_some(Ok(part)))
    }
}
