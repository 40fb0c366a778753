//! Copies of a log's contents on the daemons' disks, in case ZooKeeper loses its data.

use std::io::{self, BufWriter};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use daemon::flags::ZkUrl;
use daemon::store::{FileStore, Store};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::head::{Head, Progress};
use crate::export::{ParseError, parse};
use crate::{Contents, LogError, Stamp, Subject};

/// The export in a daemon's work directory. Clones share it.
#[derive(Debug)]
pub struct LocalCopy<C> {
    store: Arc<Mutex<Box<dyn Store>>>,
    path: PathBuf,
    contents: PhantomData<C>,
}

/// The JSON of a copy: an export with one more field.
#[derive(Serialize)]
struct Saved<'a, C> {
    #[serde(flatten)]
    contents: &'a C,
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<Progress>,
}

/// The log from which a copy was made.
#[derive(Deserialize)]
pub(super) struct Origin {
    cluster: String,
    /// `None` if a predecessor had the contents, or an earlier release has copied them.
    progress: Option<Progress>,
}

impl Origin {
    /// Returns whether `head` is an earlier one of the same log.
    pub(super) fn is_ahead_of(&self, head: &Head) -> bool {
        self.cluster == head.cluster
            && self
                .progress
                .is_some_and(|it| head.progress().is_behind(it))
    }
}

impl<C> Clone for LocalCopy<C> {
    fn clone(&self) -> Self {
        Self {
            store: Arc::clone(&self.store),
            path: self.path.clone(),
            contents: PhantomData,
        }
    }
}

impl<C: Contents> LocalCopy<C> {
    /// Opens the copy in `work_dir`, which need not exist yet.
    ///
    /// # Errors
    ///
    /// If the directory can't be written, or another process uses it.
    pub fn open(work_dir: &Path) -> Result<Self, LogError> {
        let path = work_dir.join(C::SUBJECT.copy);
        std::fs::create_dir_all(work_dir).map_err(|error| LogError::open(&path, error))?;
        let store = FileStore::open(&path).map_err(|error| LogError::open(&path, error))?;
        Ok(Self::new(store, path))
    }

    /// Creates a copy in `store`. `path` is for messages.
    pub fn new(store: impl Store + 'static, path: impl Into<PathBuf>) -> Self {
        Self {
            store: Arc::new(Mutex::new(Box::new(store))),
            path: path.into(),
            contents: PhantomData,
        }
    }

    fn store(&self) -> MutexGuard<'_, Box<dyn Store>> {
        self.store.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn load<T: DeserializeOwned>(&self) -> Result<Option<T>, LogError> {
        let (Subject { name, daemon, .. }, path) = (C::SUBJECT, self.path.display());
        let unreadable = |reason: String| {
            LogError::Refused(format!(
                "This {daemon}'s copy of the {name}, {path}, can't be read: {reason}. Move it away if \
                 another {daemon} or ZooKeeper has the {name}"
            ))
        };
        let text = self.store().load();
        let text = text.map_err(|error| unreadable(error.to_string()))?;
        let parsed = text.map(|text| parse(&text, C::SUBJECT));
        parsed
            .transpose()
            .map_err(|error| unreadable(error.to_string()))
    }

    /// Returns the cluster of the copy, or `None` if there is no copy. That of a predecessor doesn't
    /// count: the log in ZooKeeper replaces it.
    fn cluster(&self) -> Result<Option<String>, LogError> {
        let own = self.load::<Stamp>()?.filter(|stamp| !stamp.is_inherited());
        Ok(own.map(|stamp| stamp.cluster))
    }

    pub(super) fn is_damaged(&self) -> bool {
        let Ok(Some(text)) = self.store().load() else {
            return false;
        };
        matches!(
            parse::<Origin>(&text, C::SUBJECT),
            Err(ParseError::Damaged(_))
        )
    }

    /// A damaged copy counts as none here, so that an existing log replaces it.
    pub(super) fn origin(&self) -> Result<Option<Origin>, LogError> {
        self.load()
            .or_else(|error| self.is_damaged().then_some(None).ok_or(error))
    }

    /// Returns the error for a log that is older than the copy.
    pub(super) fn refusal_of_older(&self, url: &ZkUrl) -> LogError {
        let Subject {
            name,
            daemon,
            command,
            ..
        } = C::SUBJECT;
        let (path, hint) = (self.path.display(), credentials_hint(url));
        LogError::Refused(format!(
            "The {name} at {url} is older than this {daemon}'s copy, so ZooKeeper has lost changes. Stop \
             all {daemon}s, and restore the newest of their copies with '{command} restore {path} --force \
             --zk={url}'{hint}. To go on with the older {name}, delete {path} on all {daemon}s"
        ))
    }

    /// Returns the copy if it is that of a predecessor.
    pub(super) fn inherited(&self) -> Result<Option<C>, LogError> {
        Ok(self.load::<C>()?.filter(|it| it.stamp().is_inherited()))
    }

    /// Succeeds if this daemon may use the log of `cluster`, since it doesn't know another one.
    pub(super) fn check_cluster(&self, cluster: &str, url: &ZkUrl) -> Result<(), LogError> {
        let (Subject { name, daemon, .. }, path) = (C::SUBJECT, self.path.display());
        let own = self.cluster();
        match own.or_else(|error| self.is_damaged().then_some(None).ok_or(error))? {
            Some(own) if own != cluster && !own.is_empty() && !cluster.is_empty() => {
                Err(LogError::Refused(format!(
                    "The {name} at {url} belongs to cluster {cluster}, but this {daemon} to {own}. \
                     Correct --zk if it is wrong. To move this {daemon} to the other cluster, delete {path}"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Succeeds if this daemon may begin with an empty log, since it has no copy of another one.
    pub(super) fn check_may_begin(&self, url: &ZkUrl) -> Result<(), LogError> {
        if self.cluster()?.is_none() {
            return Ok(());
        }
        let Subject {
            name,
            daemon,
            command,
            head,
            ..
        } = C::SUBJECT;
        let (path, folder) = (self.path.display(), C::SUBJECT.url(url).path);
        let node = format!("{}{head}", folder.trim_end_matches('/'));
        let hint = credentials_hint(url);
        Err(LogError::Refused(format!(
            "There is no {name} at {url}, but this {daemon} has a copy of one. Correct --zk if it is \
             wrong. If ZooKeeper has lost its data, restore the newest copy of all {daemon}s with \
             '{command} restore {path} --zk={url}'{hint}. To begin with an empty {name}, delete {path} \
             on all {daemon}s and the node {node} in ZooKeeper"
        )))
    }

    /// Replaces the copy.
    pub(super) fn save(&self, contents: &C, progress: Option<Progress>) -> Result<(), LogError> {
        let text = Self::encode(&Saved { contents, progress })
            .map_err(|error| LogError::Storage(error.to_string()))?;
        let saved = self.store().save(&text);
        saved.map_err(|error| LogError::Storage(error.to_string()))
    }

    fn encode(contents: &Saved<'_, C>) -> io::Result<Vec<u8>> {
        if !C::SUBJECT.compresses_copy {
            return Ok(serde_json::to_vec(contents)?);
        }
        let mut writer = BufWriter::new(GzEncoder::new(Vec::new(), Compression::fast()));
        serde_json::to_writer(&mut writer, contents)?;
        writer.into_inner()?.finish()
    }
}

fn credentials_hint(url: &ZkUrl) -> &'static str {
    match &url.credentials {
        Some(_) => " and the user and password in place of ****",
        None => "",
    }
}
