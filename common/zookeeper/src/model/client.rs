//! Clients of the model. They ask the servers for news at short intervals, so that no event depends
//! on the order in which tasks are woken.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::Ensemble;
use super::servers::{Request, Servers};
use super::sessions::{Answer, Sent};
use super::tree::{SessionId, Tree};
use crate::{Change, NodeKind, Pending, Session, Version, ZkError, ZooKeeper};

/// Interval at which a client looks for a response.
const RESPONSE_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Interval at which a client looks for changes.
const CHANGE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A client of an [`Ensemble`].
#[derive(Debug, Clone)]
pub struct Client {
    ensemble: Ensemble,
    name: String,
}

/// An open session. It is closed when this is dropped, but not if its runtime ends before, as in a
/// crash.
#[derive(Debug)]
struct ClientSession {
    ensemble: Ensemble,
    id: SessionId,
    _open: oneshot::Sender<()>,
}

impl Ensemble {
    /// Waits until `ready` returns something.
    async fn wait<T>(
        &self,
        interval: Duration,
        mut ready: impl FnMut(&mut Servers) -> Option<T>,
    ) -> T {
        loop {
            if let Some(result) = self.with(&mut ready) {
                return result;
            }
            sleep(interval).await;
        }
    }

    /// Tells the servers that the client lives, until the session ends or is closed.
    async fn keep_alive(self, id: SessionId, mut closed: oneshot::Receiver<()>) {
        while let Some(pause) = self.with(|servers| servers.keep_alive(id)) {
            if timeout(pause, &mut closed).await.is_ok() {
                return self.with(|servers| servers.close(id));
            }
        }
    }
}

impl Client {
    pub(super) fn new(ensemble: Ensemble, name: &str) -> Self {
        Self {
            ensemble,
            name: name.to_owned(),
        }
    }
}

impl ZooKeeper for Client {
    fn connect(&self) -> Pending<Arc<dyn Session>> {
        let Self { ensemble, name } = self.clone();
        let limit = self.session_timeout();
        Box::pin(async move {
            let connected = ensemble.wait(CHANGE_POLL_INTERVAL, |servers| servers.connect(&name));
            let id = timeout(limit, connected).await;
            let id = id.map_err(|_| ZkError::Unreachable("the ensemble".to_owned()))?;
            let (open, closed) = oneshot::channel();
            tokio::spawn(ensemble.clone().keep_alive(id, closed));
            let session = ClientSession {
                ensemble,
                id,
                _open: open,
            };
            Ok(Arc::new(session) as Arc<dyn Session>)
        })
    }

    fn session_timeout(&self) -> Duration {
        self.ensemble
            .with(|servers| servers.settings.session_timeout)
    }
}

impl ClientSession {
    fn read_tree<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Tree) -> Result<T, ZkError> + Send + 'static,
    ) -> Pending<(T, Sent)> {
        let answer = Answer::default();
        let place = Arc::clone(&answer);
        let read = move |tree: &Tree| put(&place, read(tree));
        self.request(Request::Read(Box::new(read)), answer)
    }

    fn change_tree<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Tree) -> Result<T, ZkError> + Send + 'static,
    ) -> Pending<T> {
        let answer = Answer::default();
        let place = Arc::clone(&answer);
        let change = move |tree: &mut Tree| put(&place, change(tree));
        let response = self.request(Request::Write(Box::new(change)), answer);
        Box::pin(async move { Ok(response.await?.0) })
    }

    /// Sends a request as soon as the session is connected. Returns the response and the request's
    /// place in the session.
    fn request<T: Send + 'static>(
        &self,
        request: Request,
        answer: Answer<T>,
    ) -> Pending<(T, Sent)> {
        let (ensemble, id) = (self.ensemble.clone(), self.id);
        let limit = ensemble.with(|servers| servers.settings.session_timeout);
        Box::pin(async move {
            let mut request = Some(request);
            let response = async {
                let send = |servers: &mut Servers| {
                    let request = request.take_if(|_| !servers.is_disconnected(id))?;
                    Some(servers.send(id, request))
                };
                let sent = ensemble.wait(CHANGE_POLL_INTERVAL, send).await?;
                let respond = |servers: &mut Servers| servers.response(&sent, &answer);
                let response = ensemble.wait(RESPONSE_POLL_INTERVAL, respond).await?;
                Ok((response, sent))
            };
            let response = timeout(limit, response).await;
            response.unwrap_or(Err(ZkError::Disconnected))
        })
    }
}

/// Returns a path that begins with `/`.
fn absolute(path: &str) -> String {
    format!("/{}", path.trim_start_matches('/'))
}

fn put<T>(place: &Answer<T>, result: Result<T, ZkError>) {
    *place.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
}

impl Session for ClientSession {
    fn create(&self, path: &str, data: &[u8], kind: NodeKind) -> Pending<String> {
        let (path, data, id) = (absolute(path), data.to_vec(), self.id);
        self.change_tree(move |tree| tree.create(&path, &data, kind, id))
    }

    fn read(&self, path: &str) -> Pending<(Vec<u8>, Version)> {
        let path = absolute(path);
        let response = self.read_tree(move |tree| tree.read(&path));
        Box::pin(async move { Ok(response.await?.0) })
    }

    fn write(&self, path: &str, data: &[u8], version: Version) -> Pending<Version> {
        let (path, data) = (absolute(path), data.to_vec());
        self.change_tree(move |tree| tree.write(&path, &data, version))
    }

    fn delete(&self, path: &str) -> Pending<()> {
        let path = absolute(path);
        self.change_tree(move |tree| tree.delete(&path))
    }

    fn children(&self, path: &str) -> Pending<(Vec<String>, Change)> {
        let (ensemble, path) = (self.ensemble.clone(), absolute(path));
        let read = {
            let path = path.clone();
            self.read_tree(move |tree| Ok((tree.children(&path)?, tree.children_changed(&path))))
        };
        Box::pin(async move {
            let ((names, changed), sent) = read.await?;
            let change = async move {
                let has_changed = |servers: &mut Servers| {
                    servers.has_changed(&sent, &path, changed).then_some(())
                };
                ensemble.wait(CHANGE_POLL_INTERVAL, has_changed).await;
            };
            Ok((names, Box::pin(change) as Change))
        })
    }

    fn ended(&self) -> Change {
        let (ensemble, id) = (self.ensemble.clone(), self.id);
        Box::pin(async move {
            let has_ended = |servers: &mut Servers| servers.has_ended(id).then_some(());
            ensemble.wait(CHANGE_POLL_INTERVAL, has_ended).await;
        })
    }
}
