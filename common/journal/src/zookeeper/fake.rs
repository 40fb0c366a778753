//! A ZooKeeper server in memory. Tests can interrupt each request.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::yield_now;
use zookeeper::{Change, NodeKind, Pending, Session, Version, ZkError, ZooKeeper};

/// Data and versions by path.
type Nodes = BTreeMap<String, (Vec<u8>, i32)>;

/// A server. Clones share its nodes.
#[derive(Debug, Clone, Default)]
pub(super) struct FakeZooKeeper(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    crashed: Notify,
}

#[derive(Debug, Default)]
struct State {
    nodes: Nodes,
    /// Number of requests so far.
    requests: usize,
    /// The request to interrupt.
    fault: Option<(usize, Fault)>,
    latency: Option<Duration>,
    /// The size above which a new node ends the connection.
    max_bytes: Option<usize>,
}

/// An interruption of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The connection is lost before the server has the request.
    RequestLost,
    /// The connection is lost before the client has the response.
    ResponseLost,
    /// The client crashes before the server has the request.
    CrashBefore,
    /// The client crashes before it has the response.
    CrashAfter,
}

impl FakeZooKeeper {
    /// Creates a server that interrupts a request.
    pub(super) fn with_fault(request: usize, fault: Fault) -> Self {
        let server = Self::default();
        server.interrupt(request, fault);
        server
    }

    /// Has the request with this number interrupted.
    pub(super) fn interrupt(&self, request: usize, fault: Fault) {
        self.0.state.lock().unwrap().fault = Some((request, fault));
    }

    /// Has each request take this long.
    pub(super) fn delay_responses(&self, latency: Duration) {
        self.0.state.lock().unwrap().latency = Some(latency);
    }

    /// Acts like a server with this `jute.maxbuffer`.
    pub(super) fn limit_nodes(&self, bytes: usize) {
        self.0.state.lock().unwrap().max_bytes = Some(bytes);
    }

    /// Resolves when the client has crashed.
    pub(super) async fn crashed(&self) {
        self.0.crashed.notified().await;
    }

    /// Returns the number of requests so far.
    pub(super) fn requests(&self) -> usize {
        self.0.state.lock().unwrap().requests
    }

    /// Returns the paths of all nodes.
    pub(super) fn paths(&self) -> Vec<String> {
        self.0.state.lock().unwrap().nodes.keys().cloned().collect()
    }

    /// Returns the data of a node.
    pub(super) fn data(&self, path: &str) -> String {
        let data = self.0.state.lock().unwrap().nodes[path].0.clone();
        String::from_utf8(data).unwrap()
    }

    /// Creates a node without data.
    pub(super) fn create_node(&self, path: &str) {
        let mut state = self.0.state.lock().unwrap();
        state.nodes.insert(path.to_owned(), Default::default());
    }

    /// Changes a node.
    pub(super) fn set_data(&self, path: &str, data: &str) {
        let mut state = self.0.state.lock().unwrap();
        let node = state.nodes.get_mut(path).unwrap();
        *node = (data.into(), node.1 + 1);
    }

    /// Deletes a node and its children.
    pub(super) fn delete_all(&self, path: &str) {
        let mut state = self.0.state.lock().unwrap();
        state.nodes.retain(|name, _| !name.starts_with(path));
    }

    fn serve<T: Send + 'static>(
        &self,
        request: impl FnOnce(&mut Nodes) -> Result<T, ZkError> + Send + 'static,
    ) -> Pending<T> {
        let server = Arc::clone(&self.0);
        Box::pin(async move {
            let latency = server.state.lock().unwrap().latency;
            match latency {
                Some(latency) => tokio::time::sleep(latency).await,
                None => yield_now().await,
            }
            let (result, fault) = {
                let mut state = server.state.lock().unwrap();
                let number = state.requests;
                state.requests += 1;
                let fault = state.fault.take_if(|(request, _)| *request == number);
                let fault = fault.map(|(_, fault)| fault);
                let is_lost = matches!(fault, Some(Fault::RequestLost | Fault::CrashBefore));
                ((!is_lost).then(|| request(&mut state.nodes)), fault)
            };
            match (result, fault) {
                (Some(result), None) => result,
                (_, Some(Fault::CrashBefore | Fault::CrashAfter)) => {
                    server.crashed.notify_one();
                    pending().await
                }
                _ => Err(ZkError::Disconnected),
            }
        })
    }
}

impl ZooKeeper for FakeZooKeeper {
    fn connect(&self) -> Pending<Arc<dyn Session>> {
        let session: Arc<dyn Session> = Arc::new(self.clone());
        Box::pin(async { Ok(session) })
    }

    fn session_timeout(&self) -> Duration {
        Duration::from_secs(10)
    }
}

impl Session for FakeZooKeeper {
    fn create(&self, path: &str, data: &[u8], _: NodeKind) -> Pending<String> {
        let (path, data) = (path.to_owned(), data.to_vec());
        let max_bytes = self.0.state.lock().unwrap().max_bytes;
        self.serve(move |nodes| {
            if max_bytes.is_some_and(|most| data.len() > most) {
                return Err(ZkError::Disconnected);
            }
            let (parent, _) = path.rsplit_once('/').unwrap();
            if !parent.is_empty() && !nodes.contains_key(parent) {
                return Err(ZkError::NoNode);
            }
            if nodes.contains_key(&path) {
                return Err(ZkError::NodeExists);
            }
            nodes.insert(path.clone(), (data, 0));
            Ok(path)
        })
    }

    fn read(&self, path: &str) -> Pending<(Vec<u8>, Version)> {
        let path = path.to_owned();
        self.serve(move |nodes| {
            let (data, version) = nodes.get(&path).cloned().ok_or(ZkError::NoNode)?;
            Ok((data, Version(version)))
        })
    }

    fn write(&self, path: &str, data: &[u8], version: Version) -> Pending<Version> {
        let (path, data) = (path.to_owned(), data.to_vec());
        self.serve(move |nodes| {
            let node = nodes.get_mut(&path).ok_or(ZkError::NoNode)?;
            if node.1 != version.0 {
                return Err(ZkError::WrongVersion);
            }
            *node = (data, node.1 + 1);
            Ok(Version(node.1))
        })
    }

    fn delete(&self, path: &str) -> Pending<()> {
        let path = path.to_owned();
        self.serve(move |nodes| nodes.remove(&path).map(|_| ()).ok_or(ZkError::NoNode))
    }

    fn children(&self, path: &str) -> Pending<(Vec<String>, Change)> {
        let prefix = format!("{path}/");
        self.serve(move |nodes| {
            let names = nodes.keys().filter_map(|name| name.strip_prefix(&prefix));
            let children = names.filter(|name| !name.contains('/'));
            let change: Change = Box::pin(pending());
            Ok((children.map(str::to_owned).collect(), change))
        })
    }

    fn ended(&self) -> Change {
        Box::pin(pending())
    }
}
