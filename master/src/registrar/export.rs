//! The registry as the contents of a log.

use journal::{Contents, LogError, Predecessor, Stamp, Subject};
use messages::registry as proto;
use messages::v1::DrainState;
use runtime::Node;
use serde::{Deserialize, Serialize};
use zookeeper::ZooKeeper;
use zookeeper::election::LOG_REPLICAS;

use super::apache::fetch_registry;
use super::entry::{Entry, replay};

/// A registry as `mesos registry export` writes it, in JSON. Each master that uses ZooKeeper keeps a
/// copy of the registry in this form.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Export {
    format: u32,
    /// The ID of the cluster.
    pub cluster: String,
    /// Number of leaders that the cluster has had, without those of Apache Mesos.
    pub epoch: u64,
    /// Time of the export in seconds since 1970.
    pub saved: u64,
    /// The registry.
    pub registry: proto::Registry,
}

impl Export {
    /// Creates an export. Without a cluster in `stamp`, the ID of the latest leader takes its place.
    pub fn new(stamp: Stamp, registry: proto::Registry) -> Self {
        let cluster = match &registry.master {
            Some(master) if stamp.cluster.is_empty() => master.info.id.clone(),
            _ => stamp.cluster,
        };
        Self {
            format: Self::SUBJECT.export_format,
            cluster,
            epoch: stamp.epoch,
            saved: stamp.saved,
            registry,
        }
    }

    /// Returns the export as a restore stores it. Its unfinished drains count as finished, since they may have been
    /// followed by new tasks. A master keeps a finished drain only if the agent is empty.
    #[must_use]
    pub fn for_restore(mut self) -> Self {
        let admitted = self
            .registry
            .slaves
            .iter_mut()
            .flat_map(|it| &mut it.slaves);
        let unreachable = self
            .registry
            .unreachable
            .iter_mut()
            .flat_map(|it| &mut it.slaves);
        let drains = admitted
            .map(|it| &mut it.drain_info)
            .chain(unreachable.map(|it| &mut it.drain_info));
        drains
            .flatten()
            .for_each(|it| it.set_state(DrainState::Drained));
        self
    }
}

impl Contents for Export {
    const SUBJECT: &'static Subject = &Subject {
        name: "registry",
        daemon: "master",
        command: "mesos registry",
        export_format: 1,
        file: "replicated_log/registry.redb",
        allows_readers: false,
        copy: "registry_copy",
        compresses_copy: false,
        copier: "registry-copier",
        folder: "",
        head: "/registry",
        node_format: 1,
        former_head: |_| None,
        predecessor: Some(Predecessor {
            name: "Apache Mesos",
            node: LOG_REPLICAS,
        }),
    };

    fn replay(stamp: Stamp, entries: &[Vec<u8>]) -> Result<Self, LogError> {
        Ok(Self::new(stamp, replay(entries)?.to_proto()))
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            cluster: self.cluster.clone(),
            epoch: self.epoch,
            saved: self.saved,
        }
    }

    fn into_snapshot(self) -> Result<Vec<u8>, LogError> {
        Entry::Snapshot(Box::new(self.registry)).encode()
    }

    async fn fetch_inherited(
        node: &Node,
        zookeeper: &dyn ZooKeeper,
        now: u64,
    ) -> Result<Option<(String, Self)>, LogError> {
        let stamp = Stamp {
            cluster: String::new(),
            epoch: 0,
            saved: now,
        };
        let found = fetch_registry(node, zookeeper).await?;
        Ok(found.map(|(leader, registry)| (leader, Self::new(stamp, registry))))
    }
}
