//! Reads a log in ZooKeeper while another process writes it.

use std::sync::Arc;

use daemon::flags::ZkUrl;
use zookeeper::{ZkError, ZooKeeper};

use super::{Head, Nodes, connect};
use crate::{LogError, Subject};

/// Reads a log without taking it over, through a session that it keeps.
#[derive(Debug)]
pub struct Follower {
    zookeeper: Arc<dyn ZooKeeper>,
    url: ZkUrl,
    subject: &'static Subject,
    nodes: Option<Nodes>,
    /// The head of the entries that were parsed last.
    known: Option<Head>,
}

impl Follower {
    /// Creates a follower of the log at `url`. Doesn't connect yet.
    pub fn new(zookeeper: Arc<dyn ZooKeeper>, url: ZkUrl, subject: &'static Subject) -> Self {
        Self {
            zookeeper,
            url,
            subject,
            nodes: None,
            known: None,
        }
    }

    /// Passes all entries to `parse`, including each that was acknowledged before this call. Returns
    /// `None` if there is no log, or if it has not changed since the last success. Waits for as long as
    /// ZooKeeper doesn't respond.
    ///
    /// # Errors
    ///
    /// If the log can't be read or parsed.
    pub async fn read_if_changed<T>(
        &mut self,
        parse: impl FnOnce(&[Vec<u8>]) -> Result<T, LogError>,
    ) -> Result<Option<T>, LogError> {
        let found = loop {
            match self.read_in_session().await {
                Err(LogError::ZooKeeper {
                    error: ZkError::Expired,
                    ..
                }) => self.nodes = None,
                result => break result?,
            }
        };
        let Some((head, entries)) = found else {
            return Ok(None);
        };
        let parsed = parse(&entries)?;
        self.known = Some(head);
        Ok(Some(parsed))
    }

    /// Returns the number of the log's present leadership, without reading its entries.
    ///
    /// # Errors
    ///
    /// If the log can't be read.
    pub async fn epoch(&mut self) -> Result<Option<u64>, LogError> {
        let head = async { self.current_nodes().await?.read_head().await }.await;
        // The session may have expired.
        let head = head.inspect_err(|_| self.nodes = None)?;
        Ok(head.map(|(head, _)| head.epoch))
    }

    async fn read_in_session(&mut self) -> Result<Option<(Head, Vec<Vec<u8>>)>, LogError> {
        let known = self.known.clone();
        let nodes = self.current_nodes().await?;
        nodes.read_log_if(|head| Some(head) != known.as_ref()).await
    }

    /// Returns the nodes in a session whose server has all that was acknowledged.
    async fn current_nodes(&mut self) -> Result<&Nodes, LogError> {
        let nodes = match self.nodes.take() {
            Some(nodes) => nodes,
            None => connect(&*self.zookeeper, &self.url, self.subject).await?,
        };
        let nodes = self.nodes.insert(nodes);
        nodes.reach_majority().await?;
        Ok(nodes)
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake::FakeZooKeeper;
    use super::super::tests::{elect, url};
    use super::*;
    use crate::example::Notes;
    use crate::{Contents as _, Log as _};

    #[tokio::test]
    async fn changes_are_read_without_deposing_the_leader() {
        let all = |entries: &[Vec<u8>]| Ok(entries.to_vec());
        let server = FakeZooKeeper::default();
        server.create_node("");
        let mut follower = Follower::new(Arc::new(server.clone()), url(), Notes::SUBJECT);
        assert_eq!(follower.read_if_changed(all).await, Ok(None));
        let (log, _) = elect(&server, "one").await;
        let mut expected = Vec::new();
        for entry in [b"a", b"b"] {
            log.append(entry.into()).await.unwrap();
            expected.push(entry.to_vec());
            assert_eq!(
                follower.read_if_changed(all).await,
                Ok(Some(expected.clone()))
            );
            assert_eq!(follower.read_if_changed(all).await, Ok(None));
        }
    }
}
