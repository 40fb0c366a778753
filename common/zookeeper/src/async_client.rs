//! Sessions of the crate `zookeeper-async`.
//!
//! The crate forgets credentials and watches when it reconnects, and silently replaces an expired
//! session. [`Client`] makes up for it. It can't keep the crate from reconnecting without a pause
//! while the ensemble accepts connections but has no majority. This ends when the session expires.

use std::fmt;
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use daemon_flags::ZkUrl;
use tokio::net::lookup_host;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{sleep, timeout};
use tracing::warn;
use zookeeper_async::{Acl, CreateMode, Permission, ZkError as Error, ZkState, ZooKeeper};

use super::adapter::Adapter;
use super::settings::{absolute, certificates, servers};
use super::{Change, NodeKind, Pending, Session, Version, ZkError};

/// Pause between attempts to connect to closed ports.
const RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Connecting,
    /// The session is authenticated on its connection with this number.
    Ready(usize),
    Ended,
}

/// A session of `zookeeper-async`.
pub(super) struct Client {
    zookeeper: Arc<ZooKeeper>,
    acl: Vec<Acl>,
    state: watch::Receiver<State>,
    /// The timeout that the server has granted.
    session_timeout: Duration,
    /// The node that all paths are relative to. Empty for the root of the ensemble.
    root: String,
    /// Dropped with the client, to close the session.
    _open: oneshot::Sender<()>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Adapter for Client {
    async fn open(url: &ZkUrl, requested_timeout: Duration) -> Result<Self, ZkError> {
        if certificates()?.is_some() {
            let reason = "the crate zookeeper-async can't encrypt connections to ZooKeeper";
            return Err(ZkError::Other(reason.to_owned()));
        }
        let servers = resolve(servers(url), requested_timeout / 3).await?;
        let limit = granted_timeout(&servers, requested_timeout).await?;
        let connecting = ZooKeeper::connect_with_retry_time(&servers, limit, |_| {}, RETRY_DELAY);
        let zookeeper = Arc::new(connecting.await?);
        let (notify, changes) = mpsc::unbounded_channel();
        zookeeper.add_listener(move |state| {
            let _ = notify.send(state);
        });

        let credentials = url.credentials.clone();
        let acl = match &credentials {
            Some(_) => vec![
                Acl::new(Permission::READ, "world", "anyone"),
                Acl::new(Permission::ALL, "auth", ""),
            ],
            None => Acl::open_unsafe().clone(),
        };
        let (sender, mut state) = watch::channel(State::Connecting);
        let (open, closed) = oneshot::channel::<()>();
        let supervised = Arc::clone(&zookeeper);
        tokio::spawn(async move {
            tokio::select! {
                () = supervise(&supervised, credentials, changes, &sender, limit) => {}
                _ = closed => drop(timeout(limit, supervised.close()).await),
            }
            sender.send_replace(State::Ended);
        });
        if settled(&mut state).await == State::Ended {
            return Err(ZkError::Disconnected);
        }
        Ok(Self {
            zookeeper,
            acl,
            state,
            session_timeout: limit,
            root: String::new(),
            _open: open,
        })
    }

    fn granted_timeout(&self) -> Duration {
        self.session_timeout
    }

    fn set_root(&mut self, root: &str) {
        root.clone_into(&mut self.root);
    }

    fn make_private(&mut self) {
        self.acl.retain(|it| it.perms != Permission::READ);
    }
}

impl Client {
    /// Sends a request as soon as the session is connected and authenticated.
    fn request<T, F>(&self, send: impl FnOnce(Arc<ZooKeeper>) -> F + Send + 'static) -> Pending<T>
    where
        F: Future<Output = Result<T, Error>> + Send,
    {
        let zookeeper = Arc::clone(&self.zookeeper);
        let mut state = self.state.clone();
        let limit = self.session_timeout / 2;
        Box::pin(async move {
            let response = async move {
                let ready = settled(&mut state).await;
                if ready == State::Ended {
                    return Err(ZkError::Expired);
                }
                let response = send(zookeeper).await;
                // A new connection may have refused the request before it was authenticated.
                if response.is_err() && ready != *state.borrow() {
                    return Err(ZkError::Disconnected);
                }
                Ok(response?)
            };
            let response = timeout(limit, response).await;
            response.unwrap_or(Err(ZkError::Disconnected))
        })
    }
}

/// Returns the comma-separated addresses of the servers whose names resolve within `limit`. Given the
/// names, the crate would fail if any of them doesn't.
async fn resolve(servers: Vec<String>, limit: Duration) -> Result<String, ZkError> {
    let look_up = |server: String| async move {
        let found = timeout(limit, lookup_host(server.as_str())).await;
        match found.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            Ok(addresses) => addresses.collect(),
            Err(error) => {
                warn!(server, %error, "can't resolve a ZooKeeper server; this session omits it");
                Vec::<SocketAddr>::new()
            }
        }
    };
    let lookups = servers.into_iter().map(look_up).map(tokio::spawn);
    let mut addresses = Vec::new();
    for lookup in lookups.collect::<Vec<_>>() {
        let found = lookup.await.unwrap_or_default();
        addresses.extend(found.iter().map(SocketAddr::to_string));
    }
    if addresses.is_empty() {
        return Err(ZkError::Disconnected);
    }
    Ok(addresses.join(","))
}

/// Returns the session timeout that the servers grant. `zookeeper-async` doesn't tell it, so this opens a
/// short session of `zookeeper-client`.
async fn granted_timeout(servers: &str, requested: Duration) -> Result<Duration, ZkError> {
    let connector = zookeeper_client::Client::connector().with_session_timeout(requested);
    match connector.connect(servers).await {
        Ok(client) => Ok(client.session_timeout()),
        Err(error @ zookeeper_client::Error::BadArguments(_)) => {
            Err(ZkError::Other(error.to_string()))
        }
        Err(_) => Err(ZkError::Disconnected),
    }
}

/// Waits until the session is ready for requests or has ended.
async fn settled(state: &mut watch::Receiver<State>) -> State {
    let state = state.wait_for(|state| *state != State::Connecting).await;
    state.map_or(State::Ended, |state| *state)
}

/// Authenticates each connection. Returns when the session has ended, or no server has responded for
/// `limit`, after which they end it.
async fn supervise(
    zookeeper: &ZooKeeper,
    credentials: Option<String>,
    mut changes: mpsc::UnboundedReceiver<ZkState>,
    state: &watch::Sender<State>,
    limit: Duration,
) {
    for connection in 0.. {
        let connected = timeout(limit, reaches(&mut changes, ZkState::Connected)).await;
        if connected != Ok(true) {
            return;
        }
        let authenticated = match &credentials {
            Some(credentials) => {
                zookeeper
                    .add_auth("digest", credentials.clone().into())
                    .await
            }
            None => Ok(()),
        };
        if authenticated.is_ok() {
            state.send_replace(State::Ready(connection));
        }
        tokio::select! {
            is_lost = reaches(&mut changes, ZkState::Connecting) => if !is_lost { return },
            () = is_silent(zookeeper, limit) => return,
        }
        state.send_replace(State::Connecting);
    }
}

/// Waits until no server has responded for `limit`. The crate itself may take three times as long.
async fn is_silent(zookeeper: &ZooKeeper, limit: Duration) {
    let is_heard = || timeout(limit * 2 / 3, zookeeper.exists("/", false));
    while is_heard().await.is_ok() {
        sleep(limit / 3).await;
    }
}

/// Waits until the session has this state. Returns `false` if it ends before.
async fn reaches(changes: &mut mpsc::UnboundedReceiver<ZkState>, expected: ZkState) -> bool {
    while let Some(state) = changes.recv().await {
        if state == expected {
            return true;
        }
        if !matches!(state, ZkState::Connecting | ZkState::Connected) {
            return false;
        }
    }
    false
}

impl Session for Client {
    fn create(&self, path: &str, data: &[u8], kind: NodeKind) -> Pending<String> {
        let node = absolute(&self.root, path);
        let (path, data, acl) = (path.to_owned(), data.to_owned(), self.acl.clone());
        self.request(move |zookeeper| async move {
            let mode = match kind {
                NodeKind::Persistent => CreateMode::Persistent,
                NodeKind::EphemeralSequential => CreateMode::EphemeralSequential,
            };
            let created = zookeeper.create(&node, data, acl, mode).await?;
            let sequence = created.strip_prefix(&node).unwrap_or_default();
            Ok(path + sequence)
        })
    }

    fn read(&self, path: &str) -> Pending<(Vec<u8>, Version)> {
        let node = absolute(&self.root, path);
        self.request(|zookeeper| async move {
            let (data, stat) = zookeeper.get_data(&node, false).await?;
            Ok((data, Version(stat.version)))
        })
    }

    fn write(&self, path: &str, data: &[u8], version: Version) -> Pending<Version> {
        let (node, data) = (absolute(&self.root, path), data.to_owned());
        self.request(move |zookeeper| async move {
            let stat = zookeeper.set_data(&node, data, Some(version.0)).await?;
            Ok(Version(stat.version))
        })
    }

    fn delete(&self, path: &str) -> Pending<()> {
        let node = absolute(&self.root, path);
        self.request(|zookeeper| async move { zookeeper.delete(&node, None).await })
    }

    fn delete_version(&self, path: &str, version: Version) -> Pending<()> {
        let node = absolute(&self.root, path);
        self.request(move |zookeeper| async move { zookeeper.delete(&node, Some(version.0)).await })
    }

    fn protect(&self) -> Pending<bool> {
        if self.acl == *Acl::open_unsafe() || self.root.is_empty() {
            return Box::pin(ready(Ok(false)));
        }
        let (root, protected) = (self.root.clone(), self.acl.clone());
        self.request(|zookeeper| async move {
            let (acls, stat) = zookeeper.get_acl(&root).await?;
            let is_open = |acl: &Acl| acl.scheme == "world" && acl.perms != Permission::READ;
            if !acls.iter().any(is_open) {
                return Ok(false);
            }
            match zookeeper
                .set_acl(&root, protected, Some(stat.aversion))
                .await
            {
                // Another session has done it.
                Err(Error::BadVersion) => Ok(false),
                result => result.map(|_| true),
            }
        })
    }

    fn children(&self, path: &str) -> Pending<(Vec<String>, Change)> {
        let node = absolute(&self.root, path);
        let mut state = self.state.clone();
        self.request(|zookeeper| async move {
            state.mark_unchanged();
            let (sender, fired) = oneshot::channel::<()>();
            let names = zookeeper.get_children_w(&node, |_| drop(sender)).await?;
            let change: Change = Box::pin(async move {
                tokio::select! {
                    _ = fired => {}
                    _ = state.changed() => {}
                }
            });
            Ok((names, change))
        })
    }

    fn ended(&self) -> Change {
        let mut state = self.state.clone();
        Box::pin(async move {
            drop(state.wait_for(|state| *state == State::Ended).await);
        })
    }
}

impl From<Error> for ZkError {
    fn from(error: Error) -> Self {
        match error {
            Error::NoNode => Self::NoNode,
            Error::NodeExists => Self::NodeExists,
            Error::BadVersion => Self::WrongVersion,
            Error::NoAuth | Error::AuthFailed => Self::NotAllowed,
            Error::SessionExpired => Self::Expired,
            // The server refused the request, or it was never sent.
            Error::BadArguments
            | Error::InvalidACL
            | Error::NoChildrenForEphemerals
            | Error::NotEmpty
            | Error::Unimplemented => Self::Other(error.to_string()),
            _ => Self::Disconnected,
        }
    }
}
