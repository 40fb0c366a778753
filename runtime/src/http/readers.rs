//! Keeps clients that read large responses from taking the threads that also receive messages.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll, ready};

use crate::machine::sync::lock;
use actix_rt::ArbiterHandle;
use bytes::Bytes;
use futures_core::Stream;

use crate::actors::node::Node;
use crate::http::chunks::{CHUNK_BYTES, Chunks};
use crate::http::response::{Responder, Response};
use crate::machine::metrics::{Counter, Metrics};

/// Maximum number of responses that are computed or written in chunks for one address at a time.
const MAX_READS_PER_CLIENT: usize = 100;
/// Number of threads in a [`Pool`].
const THREADS: usize = 2;
/// Their niceness. When cores are scarce, each gets a third of the time of a thread with messages.
const NICENESS: i32 = 5;

/// # Plumbing: large responses
impl Node {
    /// Responds with the result of work that grows with the cluster, such as a page of all tasks.
    ///
    /// The work runs on one of a few threads with a low priority, so it must not wait for anything.
    /// Clients take turns, and it counts towards their limit of large responses. In a simulation, it runs at once.
    pub fn compute_response(
        &self,
        responder: Responder,
        compute: impl FnOnce() -> Response + Send + 'static,
    ) {
        let readers = &self.http().readers;
        let client = responder.peer().map(|peer| peer.ip());
        let read = match readers.admit(client) {
            Ok(read) => read,
            Err(refusal) => return responder.answer(refusal),
        };
        let work = move || {
            let response = compute();
            drop(read);
            responder.answer(response);
        };
        let Some(thread) = readers.computing.next(self) else {
            return work();
        };
        lock(&readers.waiting).push(client, Box::new(work));
        let readers = Arc::clone(readers);
        thread.spawn_fn(move || {
            let next = lock(&readers.waiting).pop();
            if let Some(work) = next {
                work();
            }
        });
    }
}

/// The computation of a response.
type Work = Box<dyn FnOnce() + Send>;

/// The work that waits for a thread. Clients take turns, so that none waits for all of another's.
#[derive(Default)]
struct FairQueue {
    /// The clients in the order of their turns. None has an empty queue.
    clients: VecDeque<(Option<IpAddr>, VecDeque<Work>)>,
}

impl FairQueue {
    fn push(&mut self, client: Option<IpAddr>, work: Work) {
        match self.clients.iter_mut().find(|it| it.0 == client) {
            Some((_, queue)) => queue.push_back(work),
            None => self.clients.push_back((client, VecDeque::from([work]))),
        }
    }

    fn pop(&mut self) -> Option<Work> {
        let (client, mut queue) = self.clients.pop_front()?;
        let work = queue.pop_front();
        if !queue.is_empty() {
            self.clients.push_back((client, queue));
        }
        work
    }
}

/// The large responses of a node.
pub(crate) struct Readers {
    /// Writes chunks of many responses in turns.
    writing: Pool,
    /// Computes one whole response after another.
    computing: Pool,
    waiting: Mutex<FairQueue>,
    /// The number of responses that each client is reading.
    reads: Mutex<BTreeMap<Option<IpAddr>, usize>>,
    refused: Counter,
}

impl Readers {
    pub(crate) fn new(metrics: &Metrics) -> Arc<Self> {
        Arc::new(Self {
            writing: Pool::default(),
            computing: Pool::default(),
            waiting: Mutex::default(),
            reads: Mutex::default(),
            refused: metrics.counter("runtime/requests_refused_too_many_reads"),
        })
    }

    /// Has a response written on a thread that receives no messages, since sorting or counting all
    /// tasks of a cluster can take a second before the first chunk.
    pub(super) fn start_writing(&self, node: &Node, chunks: &mut Chunks) {
        if let Some(thread) = self.writing.next(node) {
            chunks.write_on(thread);
        }
    }

    /// Counts a further read of a client, or returns its refusal.
    pub(super) fn admit(self: &Arc<Self>, client: Option<IpAddr>) -> Result<Read, Response> {
        let mut reads = lock(&self.reads);
        let count = reads.entry(client).or_default();
        if *count >= MAX_READS_PER_CLIENT {
            self.refused.increment();
            let text = format!(
                "This address already reads {MAX_READS_PER_CLIENT} large responses. Finish those \
                 first, or follow the events of SUBSCRIBE instead of polling.\n"
            );
            return Err(Response::text(429, text).with("Retry-After", "1"));
        }
        *count += 1;
        let readers = Arc::clone(self);
        Ok(Read { readers, client })
    }
}

/// Threads with a low priority that receive no messages. Each starts when it is first needed.
#[derive(Default)]
struct Pool {
    threads: [OnceLock<ArbiterHandle>; THREADS],
    turn: AtomicUsize,
}

impl Pool {
    /// Returns the thread whose turn it is, or `None` in a simulation.
    fn next(&self, node: &Node) -> Option<&ArbiterHandle> {
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        let thread = self.threads.get(turn % THREADS)?;
        let start = || thread.get_or_init(|| start_nice_thread(node));
        node.world().has_threads().then(start)
    }
}

fn start_nice_thread(node: &Node) -> ArbiterHandle {
    let thread = node.start_thread();
    thread.spawn_fn(|| {
        // On Linux this affects only the calling thread. If it fails, the priority stays.
        let _ = rustix::process::nice(NICENESS);
    });
    thread
}

/// A response that counts towards its client's limit until this is dropped.
pub(super) struct Read {
    readers: Arc<Readers>,
    client: Option<IpAddr>,
}

impl Drop for Read {
    fn drop(&mut self) {
        let mut reads = lock(&self.readers.reads);
        if let Some(count @ 2..) = reads.get_mut(&self.client) {
            *count -= 1;
        } else {
            reads.remove(&self.client);
        }
    }
}

/// A body that lets the other connections of its thread run after each full chunk.
pub(super) struct InTurns {
    chunks: Chunks,
    pause: Option<Pin<Box<dyn Future<Output = ()>>>>,
    _read: Option<Read>,
}

impl InTurns {
    pub(super) fn new(chunks: Chunks, read: Option<Read>) -> Self {
        Self {
            chunks,
            pause: None,
            _read: read,
        }
    }
}

impl Stream for InTurns {
    type Item = io::Result<Bytes>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(cx));
            self.pause = None;
        }
        let chunk = ready!(Pin::new(&mut self.chunks).poll_next(cx));
        if matches!(&chunk, Some(Ok(bytes)) if bytes.len() >= CHUNK_BYTES) {
            self.pause = Some(Box::pin(tokio::task::yield_now()));
        }
        Poll::Ready(chunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_take_turns() {
        let mut queue = FairQueue::default();
        let (done, order) = std::sync::mpsc::channel();
        for (host, number) in [(1, 10), (1, 11), (1, 12), (2, 20), (2, 21), (3, 30)] {
            let done = done.clone();
            let work = Box::new(move || done.send(number).unwrap());
            queue.push(Some(IpAddr::from([10, 0, 0, host])), work);
        }
        while let Some(work) = queue.pop() {
            work();
        }
        assert_eq!(Vec::from_iter(order.try_iter()), [10, 20, 30, 11, 21, 12]);
    }

    #[test]
    fn each_address_has_its_own_limit() {
        let readers = Readers::new(&Metrics::new());
        let admit = |host: u8| readers.admit(Some([10, 0, 0, host].into()));
        let mut reads: Vec<_> = (0..200).map_while(|_| admit(1).ok()).collect();
        assert_eq!(reads.len(), MAX_READS_PER_CLIENT);
        assert_eq!(admit(1).err().map(|refusal| refusal.status), Some(429));
        assert!(admit(2).is_ok());
        reads.pop();
        assert!(admit(1).is_ok());
        drop(reads);
        assert!(lock(&readers.reads).is_empty());
    }
}
