//! Opens sessions with the ensemble of a `zk://` URL.

use std::fmt;
use std::io;
use std::iter::successors;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use daemon_flags::ZkUrl;
use runtime::units::DurationText;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::{info, warn};

use super::adapter::{Adapter, ClientCrate};
use super::settings::certificates;
use super::{NodeKind, Pending, Session, ZkError, ZooKeeper, client};

/// The ensemble of a `zk://` URL.
#[derive(Clone)]
pub(super) struct Ensemble {
    url: ZkUrl,
    /// Whether only the user in the URL may read new nodes.
    pub(super) is_private: bool,
    /// The session timeout to ask for.
    requested_timeout: Duration,
    /// The shortest session timeout that a server has granted. Clones share it.
    granted_timeout: Arc<Mutex<Option<Duration>>>,
}

impl fmt::Debug for Ensemble {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.url)
    }
}

impl ZooKeeper for Ensemble {
    fn connect(&self) -> Pending<Arc<dyn Session>> {
        let ensemble = self.clone();
        Box::pin(async move {
            let (sender, receiver) = oneshot::channel();
            if let Err(error) = ensemble.start_thread(sender) {
                return Err(ZkError::Other(format!("can't start a thread: {error}")));
            }
            receiver.await.unwrap_or(Err(ZkError::Disconnected))
        })
    }

    fn session_timeout(&self) -> Duration {
        let granted = self.granted_timeout.lock();
        let granted = granted.unwrap_or_else(PoisonError::into_inner);
        granted.unwrap_or(self.requested_timeout)
    }
}

impl Ensemble {
    pub(super) fn new(url: ZkUrl, requested_timeout: Duration) -> Self {
        Self {
            url,
            is_private: false,
            requested_timeout,
            granted_timeout: Arc::default(),
        }
    }

    /// Runs a session on a thread of its own. So a busy actor doesn't delay heartbeats, and a session
    /// is closed even if the actor that used it has ended.
    fn start_thread(
        self,
        sender: oneshot::Sender<Result<Arc<dyn Session>, ZkError>>,
    ) -> io::Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let serve = async move {
            let session = match timeout(self.requested_timeout, self.open()).await {
                Err(_) | Ok(Err(ZkError::Disconnected)) => {
                    let encrypted = certificates().is_ok_and(|texts| texts.is_some());
                    let manner = if encrypted { " (encrypted)" } else { "" };
                    Err(ZkError::Unreachable(format!("{}{manner}", self.url)))
                }
                Ok(session) => session,
            };
            let ended = session.as_ref().ok().map(|session| session.ended());
            drop(sender.send(session));
            if let Some(ended) = ended {
                ended.await;
            }
        };
        thread::Builder::new()
            .name("zookeeper".into())
            .spawn(move || runtime.block_on(serve))?;
        Ok(())
    }

    async fn open(&self) -> Result<Arc<dyn Session>, ZkError> {
        match ClientCrate::selected()? {
            ClientCrate::ZookeeperClient => self.open_with::<client::Client>().await,
            #[cfg(feature = "async-adapter")]
            ClientCrate::ZookeeperAsync => self.open_with::<super::async_client::Client>().await,
        }
    }

    /// Opens a session and creates the path of the URL.
    async fn open_with<A: Adapter>(&self) -> Result<Arc<dyn Session>, ZkError> {
        let mut client = A::open(&self.url, self.requested_timeout).await?;
        self.record_timeout(client.granted_timeout());
        let root = self.url.path.trim_end_matches('/');
        create_path(&client, root).await?;
        client.set_root(root);
        if self.is_private {
            client.make_private();
        }
        Ok(Arc::new(client))
    }

    /// Records the timeout of a new session. Logs a difference to the requested one, once.
    fn record_timeout(&self, granted: Duration) {
        let shortest = self.granted_timeout.lock();
        let mut shortest = shortest.unwrap_or_else(PoisonError::into_inner);
        if shortest.is_some_and(|shortest| shortest <= granted) {
            return;
        }
        *shortest = Some(granted);
        let difference = format!(
            "ZooKeeper grants a session timeout of {} instead of {}",
            DurationText(granted),
            DurationText(self.requested_timeout),
        );
        // The protocol counts in milliseconds.
        let (granted, requested) = (granted.as_millis(), self.requested_timeout.as_millis());
        if granted < requested {
            warn!("{difference}. For a longer one, raise maxSessionTimeout in zoo.cfg");
        } else if granted > requested {
            info!("{difference}. For a shorter one, lower minSessionTimeout in zoo.cfg");
        }
    }
}

/// Creates a node and its missing ancestors. Doesn't touch existing ones, which may be protected.
async fn create_path(session: &impl Session, path: &str) -> Result<(), ZkError> {
    let ancestors = successors(Some(path), |path| Some(path.rsplit_once('/')?.0));
    let mut missing = Vec::new();
    for path in ancestors.take_while(|path| !path.is_empty()) {
        match session.read(path).await {
            Err(ZkError::NoNode) => missing.push(path),
            Ok(_) | Err(ZkError::NotAllowed) => break,
            Err(error) => return Err(error),
        }
    }
    for path in missing.into_iter().rev() {
        match session.create(path, b"", NodeKind::Persistent).await {
            Ok(_) | Err(ZkError::NodeExists) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_granted_timeout_counts() {
        let seconds = Duration::from_secs;
        let ensemble = Ensemble::new("zk://a".parse().unwrap(), seconds(2));
        assert_eq!(ensemble.session_timeout(), seconds(2));
        for (granted, expected) in [(6, 6), (4, 4), (6, 4)] {
            ensemble.clone().record_timeout(seconds(granted));
            assert_eq!(ensemble.session_timeout(), seconds(expected));
        }
    }
}
