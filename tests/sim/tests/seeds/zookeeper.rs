//! Connections to the simulated ZooKeeper ensemble, in which bugs can be planted.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use zookeeper::model::Client;
use zookeeper::{Change, NodeKind, Pending, Session, Version, ZkError, ZooKeeper};

use crate::seams::{Seam, Seams};

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A client of the ensemble.
#[derive(Debug, Clone)]
pub struct WatchedClient {
    pub client: Client,
    /// The node below which its paths are, as in a `zk://` URL. Empty for the ensemble's root.
    pub root: &'static str,
    pub seams: Seams,
}

#[derive(Debug)]
struct WatchedSession {
    session: Arc<dyn Session>,
    root: &'static str,
    seams: Seams,
}

impl ZooKeeper for WatchedClient {
    fn connect(&self) -> Pending<Arc<dyn Session>> {
        let (session, seams) = (self.client.connect(), self.seams.clone());
        let root = self.root;
        Box::pin(async move {
            let session = session.await?;
            while !root.is_empty() {
                match session.create(root, b"", NodeKind::Persistent).await {
                    Ok(_) | Err(ZkError::NodeExists) => break,
                    Err(ZkError::Disconnected) => sleep(RETRY_DELAY).await,
                    Err(error) => return Err(error),
                }
            }
            Ok(Arc::new(WatchedSession {
                session,
                root,
                seams,
            }) as Arc<dyn Session>)
        })
    }

    fn session_timeout(&self) -> Duration {
        self.client.session_timeout()
    }
}

impl WatchedSession {
    /// Returns a path from the ensemble's root.
    fn full(&self, path: &str) -> String {
        match (self.root, path) {
            (root, "/") if !root.is_empty() => root.to_owned(),
            (root, path) => format!("{root}{path}"),
        }
    }

    /// Returns the response to a write, unless a bug takes a lost one for a success.
    fn trust<T: Send + 'static>(&self, response: Pending<T>, success: T) -> Pending<T> {
        let seams = self.seams.clone();
        Box::pin(async move {
            match response.await {
                Err(ZkError::Disconnected) if !seams.pass(Seam::LostResponse) => Ok(success),
                response => response,
            }
        })
    }
}

impl Session for WatchedSession {
    fn create(&self, path: &str, data: &[u8], kind: NodeKind) -> Pending<String> {
        let (path, root) = (self.full(path), self.root);
        let created = self.trust(self.session.create(&path, data, kind), path);
        Box::pin(async move { Ok(created.await?.split_off(root.len())) })
    }

    fn read(&self, path: &str) -> Pending<(Vec<u8>, Version)> {
        self.session.read(&self.full(path))
    }

    fn write(&self, path: &str, data: &[u8], version: Version) -> Pending<Version> {
        let mut expected = version;
        self.seams.pass(Seam::Version(&mut expected));
        let response = self.session.write(&self.full(path), data, expected);
        self.trust(response, Version(version.0 + 1))
    }

    fn delete(&self, path: &str) -> Pending<()> {
        self.trust(self.session.delete(&self.full(path)), ())
    }

    fn children(&self, path: &str) -> Pending<(Vec<String>, Change)> {
        let (children, seams) = (self.session.children(&self.full(path)), self.seams.clone());
        Box::pin(async move {
            let (names, change) = children.await?;
            let change = match seams.pass(Seam::Watch) {
                true => change,
                false => Box::pin(pending()),
            };
            Ok((names, change))
        })
    }

    fn ended(&self) -> Change {
        self.session.ended()
    }
}
