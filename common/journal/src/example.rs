//! Contents for tests, with the names of the registry.

use serde::{Deserialize, Serialize};
use zookeeper::election::LOG_REPLICAS;

use crate::{Contents, LogError, Predecessor, Stamp, Subject};

/// A text, of which each entry is a piece.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Notes {
    format: u32,
    pub(crate) cluster: String,
    pub(crate) epoch: u64,
    saved: u64,
    pub(crate) text: String,
}

impl Notes {
    /// Creates notes whose text is the cluster's name.
    pub(crate) fn new(cluster: &str, epoch: u64) -> Self {
        Self {
            format: 1,
            cluster: cluster.to_owned(),
            epoch,
            saved: 0,
            text: cluster.to_owned(),
        }
    }
}

impl Contents for Notes {
    const SUBJECT: &'static Subject = &Subject {
        name: "registry",
        daemon: "master",
        command: "mesos registry",
        export_format: 1,
        file: "replicated_log/registry.redb",
        allows_readers: false,
        copy: "registry_copy",
        compresses_copy: true,
        copier: "copier",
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
        Ok(Self {
            text: String::from_utf8(entries.concat()).unwrap(),
            ..Self::new(&stamp.cluster, stamp.epoch)
        })
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            cluster: self.cluster.clone(),
            epoch: self.epoch,
            saved: self.saved,
        }
    }

    fn into_snapshot(self) -> Result<Vec<u8>, LogError> {
        Ok(self.text.into())
    }
}
