//! Idle connections, which a command uses again. The pool of `hyper-util` needs sockets that can change threads, and
//! those of a simulated [`Node`](runtime::Node) can't.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http1::SendRequest;
use tokio::time::Instant;

/// Our daemons keep an idle connection longer than this, so they don't close one under a request.
const MAX_IDLE_TIME: Duration = Duration::from_secs(2);

const MAX_IDLE_CONNECTIONS: usize = 100;

pub(super) type Sender = SendRequest<Full<Bytes>>;

/// Clones share the connections.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pool(Arc<Mutex<Vec<Idle>>>);

#[derive(Debug)]
struct Idle {
    authority: String,
    since: Instant,
    sender: Sender,
}

impl Pool {
    /// Takes a connection to `host:port` that is still open.
    pub(super) async fn take(&self, authority: &str) -> Option<Sender> {
        let mut sender = {
            let mut all = self.fresh();
            let index = all.iter().rposition(|idle| idle.authority == authority)?;
            all.remove(index).sender
        };
        sender.ready().await.ok().map(|()| sender)
    }

    /// Keeps a connection whose response has been read to its end.
    pub(super) fn put(&self, authority: String, sender: Sender) {
        let mut all = self.fresh();
        if all.len() < MAX_IDLE_CONNECTIONS {
            let since = Instant::now();
            all.push(Idle {
                authority,
                since,
                sender,
            });
        }
    }

    fn fresh(&self) -> MutexGuard<'_, Vec<Idle>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|idle| idle.since.elapsed() < MAX_IDLE_TIME && !idle.sender.is_closed());
        all
    }
}
