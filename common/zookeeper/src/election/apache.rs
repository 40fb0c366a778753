//! Masters of Apache Mesos in the cluster. While they run, ours don't stand for election, so that the
//! cluster has one registry.

use messages::v1::MasterInfo;
use tracing::info;

use super::nodes::{self, NodeError};
use crate::{Change, Session, ZkError};

/// The parent of a node for each running master of Apache Mesos. It remains when they have stopped.
pub const LOG_REPLICAS: &str = "/log_replicas";

/// Returns the number of running masters of Apache Mesos, and a future for its next change. `None` if
/// there has never been one.
async fn count(session: &dyn Session) -> Result<Option<(usize, Change)>, ZkError> {
    match session.children(LOG_REPLICAS).await {
        Ok((replicas, change)) => Ok(Some((replicas.len(), change))),
        Err(ZkError::NoNode) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Waits until no master of Apache Mesos runs.
pub(super) async fn stopped(session: &dyn Session) -> Result<(), ZkError> {
    let mut last_count = 0;
    while let Some((count, change)) = count(session).await?
        && count > 0
    {
        if count != last_count {
            info!(
                count,
                "masters of Apache Mesos are running: this master stands for election when all of \
                 them have stopped"
            );
            last_count = count;
        }
        change.await;
    }
    if last_count > 0 {
        info!("the last master of Apache Mesos has stopped");
    }
    Ok(())
}

/// Returns the leading master while masters of Apache Mesos run.
///
/// # Errors
///
/// If the nodes of the masters can't be read.
pub async fn apache_leader(session: &dyn Session) -> Result<Option<MasterInfo>, NodeError> {
    match count(session).await? {
        Some((count, _)) if count > 0 => Ok(nodes::masters(session).await?.0.leader),
        _ => Ok(None),
    }
}
