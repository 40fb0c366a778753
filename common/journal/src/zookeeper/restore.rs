//! Writes exported contents to ZooKeeper.

use std::time::UNIX_EPOCH;

use daemon::flags::ZkUrl;
use zookeeper::{Version, ZooKeeper};

use super::entries::compress;
use super::head::{Head, LOST, RESTORING};
use super::nodes::Nodes;
use crate::{Contents, LogError, Stamp, Subject};

/// Writes contents for the daemons with `--zk=url`. Replaces existing ones only with `force`, and only
/// while no daemon is elected.
///
/// # Errors
///
/// If the log must not be replaced, or if a request fails. An interruption leaves the previous log. If
/// there was none, no daemon leads until a log is restored.
pub async fn to_zookeeper<C: Contents>(
    zookeeper: &dyn ZooKeeper,
    url: &ZkUrl,
    contents: C,
    force: bool,
) -> Result<(), LogError> {
    let Subject { name, daemon, .. } = C::SUBJECT;
    let nodes = Nodes::connect(zookeeper, url, C::SUBJECT).await?;
    let mut stamp = contents.stamp();
    let previous = match nodes.read_head_data().await? {
        None => None,
        Some((data, version)) if data == LOST => {
            // An interrupted restore may have left parts.
            stamp.epoch = stamp.epoch.max(nodes.last_epoch().await?);
            Some(version)
        }
        Some(_) if !force && !is_blank::<C>(&nodes).await => {
            return Err(LogError::Refused(format!(
                "There is a {name} at {url}. To replace it, stop all {daemon}s and add --force"
            )));
        }
        Some(_) if nodes.has_candidate().await? => {
            return Err(LogError::Refused(format!(
                "A {daemon} uses the {name} at {url}. Stop all {daemon}s first"
            )));
        }
        Some((data, version)) => {
            // Earlier leaders may still create parts, so the new ones need other names.
            stamp.epoch = stamp.epoch.max(nodes.last_epoch().await?);
            if let Ok(head) = Head::parse(&data, C::SUBJECT) {
                stamp.epoch = stamp.epoch.max(head.epoch);
                // The daemons' copies name this cluster.
                if stamp.cluster.is_empty() {
                    stamp.cluster = head.cluster;
                }
            }
            Some(version)
        }
    };
    // The daemons may have copies that are newer than the contents. The mark tells them that this is meant.
    let mark = UNIX_EPOCH.elapsed().map_or(0, |it| it.as_micros() as u64);
    write(&nodes, contents, stamp, previous, Some(mark)).await
}

async fn is_blank<C: Contents>(nodes: &Nodes) -> bool {
    let Ok(Some((head, entries))) = nodes.read_log_if(|_| true).await else {
        return false;
    };
    C::replay(head.stamp(0), &entries).is_ok_and(|contents| contents.is_blank())
}

/// Writes a log with the epoch after that of `stamp`, in place of the head with the version `previous`.
pub(super) async fn write<C: Contents>(
    nodes: &Nodes,
    contents: C,
    stamp: Stamp,
    previous: Option<Version>,
    mark: Option<u64>,
) -> Result<(), LogError> {
    let epoch = stamp.epoch.saturating_add(1);
    let snapshot = compress(&contents.into_snapshot()?).await?;
    let version = match previous {
        Some(version) => version,
        // Parts are children of the head, so that must exist before them.
        None => nodes.write_head(RESTORING, None).await?,
    };
    let parts = nodes.create_parts(format!("{epoch}-0"), 0, &snapshot);
    let head = Head::restored(stamp.cluster, epoch, parts.await?, mark, C::SUBJECT);
    nodes.write_head(&head.to_json()?, Some(version)).await?;
    nodes.delete_older(epoch, 0).await
}

#[cfg(test)]
mod tests {
    use super::super::fake::{FakeZooKeeper, Fault};
    use super::super::tests::{elect, leader, log, url};
    use super::*;
    use crate::Log as _;
    use crate::example::Notes;

    async fn restore(server: &FakeZooKeeper, force: bool) -> Result<(), LogError> {
        to_zookeeper(server, &url(), Notes::new("old", 5), force).await
    }

    /// Asserts that a new leader gets the restored registry.
    async fn assert_restored(server: &FakeZooKeeper) {
        assert_eq!(elect(server, "new").await.1, [b"old"]);
        let head = server.data("/registry");
        assert!(head.contains(r#""cluster":"old""#), "{head}");
    }

    #[tokio::test]
    async fn a_lost_registry_is_restored() {
        let server = FakeZooKeeper::default();
        restore(&server, false).await.unwrap();
        assert_restored(&server).await;
    }

    #[tokio::test]
    async fn an_existing_registry_is_only_replaced_by_force_and_without_masters() {
        let server = FakeZooKeeper::default();
        let (other, _) = elect(&server, "other").await;
        other.append(b"other".to_vec()).await.unwrap();
        let before = server.data("/registry");

        let error = restore(&server, false).await.unwrap_err().to_string();
        assert!(error.contains("--force"), "{error}");
        server.create_node("/json.info_0000000001");
        let error = restore(&server, true).await.unwrap_err().to_string();
        assert!(error.contains("Stop all masters"), "{error}");
        assert_eq!(server.data("/registry"), before);

        server.delete_all("/json.info_");
        restore(&server, true).await.unwrap();
        assert!(other.append(b"other".to_vec()).await.is_err());
        assert_restored(&server).await;
    }

    #[tokio::test]
    async fn an_interruption_leaves_the_previous_registry_or_the_new_one() {
        let mut kept = 0;
        for request in 1.. {
            let server = FakeZooKeeper::default();
            let previous = Notes::new("previous", 1);
            to_zookeeper(&server, &url(), previous, false)
                .await
                .unwrap();
            server.interrupt(server.requests() + request, Fault::CrashAfter);
            tokio::select! {
                result = restore(&server, true) => {
                    result.unwrap();
                    break;
                }
                () = server.crashed() => {}
            }
            match &elect(&server, "next").await.1[..] {
                [entry] if entry == b"previous" => kept += 1,
                entries => assert_eq!(entries, [b"old"]),
            }
            restore(&server, true).await.unwrap();
            assert_restored(&server).await;
        }
        assert!(kept > 0);
    }

    #[tokio::test]
    async fn no_master_leads_after_an_interruption() {
        let server = FakeZooKeeper::default();
        restore(&server, false).await.unwrap();
        let mut refusals = 0;
        for request in 1..server.requests() {
            let server = FakeZooKeeper::with_fault(request, Fault::CrashAfter);
            tokio::select! {
                result = restore(&server, false) => panic!("{request}: {result:?}"),
                () = server.crashed() => {}
            }
            // Either the registry is complete, or it must be restored again.
            let refusal = log(&server).take_over(&leader("early")).await.err();
            if let Some(error) = refusal {
                assert!(
                    error.to_string().contains("no registry has been restored"),
                    "{error}"
                );
                restore(&server, true).await.unwrap();
                refusals += 1;
            }
            assert_restored(&server).await;
        }
        assert!(refusals > 0);
    }
}
