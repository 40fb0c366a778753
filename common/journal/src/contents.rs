//! The description of what a daemon keeps in its log.

use std::future::ready;
use std::ops::Range;

use daemon::flags::ZkUrl;
use redb::{ReadTransaction, WriteTransaction};
use runtime::Node;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zookeeper::ZooKeeper;

use crate::LogError;

/// The contents of a log at one time. Their JSON is an export: an object with the field `format`, the
/// fields of [`Stamp`], and others.
pub trait Contents: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The names, places and formats of the log.
    const SUBJECT: &'static Subject;

    /// Rebuilds the contents from all entries of a log.
    ///
    /// # Errors
    ///
    /// If an entry can't be read.
    fn replay(stamp: Stamp, entries: &[Vec<u8>]) -> Result<Self, LogError>;

    /// Returns their origin.
    fn stamp(&self) -> Stamp;

    /// Returns the only entry of a restored log.
    ///
    /// # Errors
    ///
    /// If the contents can't be encoded.
    fn into_snapshot(self) -> Result<Vec<u8>, LogError>;

    /// Returns whether nothing has been stored yet. Such a log is not copied, and a restore replaces
    /// it without force.
    fn is_blank(&self) -> bool {
        false
    }

    /// Returns the address of a running [`Predecessor`] and its contents, with the epoch 0. `now` is
    /// the time in seconds since 1970.
    fn fetch_inherited(
        _node: &Node,
        _zookeeper: &dyn ZooKeeper,
        _now: u64,
    ) -> impl Future<Output = Result<Option<(String, Self)>, LogError>> {
        ready(Ok(None))
    }

    /// Returns the contents of a file as one entry, if a release without this log has written it.
    ///
    /// # Errors
    ///
    /// If the file can't be read.
    fn read_former_file(_file: &ReadTransaction) -> Result<Option<Vec<u8>>, redb::Error> {
        Ok(None)
    }

    /// Makes such releases refuse a file.
    ///
    /// # Errors
    ///
    /// If the file can't be written.
    fn mark_file(_file: &WriteTransaction) -> Result<(), redb::Error> {
        Ok(())
    }
}

/// The origin of exported contents.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Stamp {
    /// The ID of the log's first leader. Empty if it is not known.
    pub cluster: String,
    /// Number of leaders that the log has had. 0 for the contents of a [`Predecessor`].
    pub epoch: u64,
    /// Time of the export in seconds since 1970.
    pub saved: u64,
}

/// The names, places and formats of a daemon's log.
#[derive(Debug)]
pub struct Subject {
    /// The contents' name in messages, such as `registry`.
    pub name: &'static str,
    /// The daemon's name in messages, such as `master`.
    pub daemon: &'static str,
    /// The command that has `show`, `export` and `restore`. Empty if there is none.
    pub command: &'static str,
    /// Version of the format of exports.
    pub export_format: u32,
    /// The path of the file in a work directory.
    pub file: &'static str,
    /// Whether the file can be exported while the daemon runs. Each write then syncs more than once.
    pub allows_readers: bool,
    /// The name of the local copy in a work directory.
    pub copy: &'static str,
    /// Whether the local copy is compressed.
    pub compresses_copy: bool,
    /// The kind of the actor that keeps the copy.
    pub copier: &'static str,
    /// The path of the daemons' nodes in ZooKeeper, below that of `--zk`. May be empty.
    pub folder: &'static str,
    /// The path of the head node in that folder.
    pub head: &'static str,
    /// Version of the format of the nodes and their entries. Increase it with each new kind of entry,
    /// so that older daemons don't take over a log that they can't read.
    pub node_format: u32,
    /// Parses the head node if a release without this log has written it.
    pub former_head: fn(&[u8]) -> Option<FormerHead>,
    /// The system whose place the daemons may take.
    pub predecessor: Option<Predecessor>,
}

/// The head node of a release without this log. Its children `<prefix>-<number>` hold one entry, which
/// is not compressed. The next leader replaces the head and keeps the children, so the migration is a
/// single write.
#[derive(Debug)]
pub struct FormerHead {
    /// Number of the latest leadership.
    pub epoch: u64,
    /// The beginning of the children's names.
    pub prefix: String,
    /// Their numbers.
    pub numbers: Range<u64>,
}

/// Another system that had the contents before. The daemons copy them while it runs, and the first
/// one that leads writes its copy to ZooKeeper.
#[derive(Debug)]
pub struct Predecessor {
    /// Its name, such as `Apache Mesos`.
    pub name: &'static str,
    /// A node in ZooKeeper that only it creates.
    pub node: &'static str,
}

impl Subject {
    /// Returns the URL of the daemons' nodes, given the value of `--zk`.
    pub fn url(&self, flag: &ZkUrl) -> ZkUrl {
        let mut url = flag.clone();
        if !self.folder.is_empty() {
            url.path = format!("{}{}", url.path.trim_end_matches('/'), self.folder);
        }
        url
    }

    /// Returns the means by which an operator replaces a damaged log.
    pub(crate) fn remedy(&self) -> String {
        match self.command {
            "" => format!("the {}'s backup", self.daemon),
            command => format!("a copy with '{command} restore --force'"),
        }
    }
}

impl Stamp {
    /// Returns whether the contents come from a [`Predecessor`].
    pub(crate) const fn is_inherited(&self) -> bool {
        self.epoch == 0
    }
}
