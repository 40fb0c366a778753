//! The files of the index of results, one for each batch.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufRead, BufReader, Cursor, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use agent_core::results::SandboxId;
use extensions::results::BatchId;

/// The index's folder in the work directory. The number is the version of its format.
const FOLDER: &str = "meta/results-v1";

/// The storage of the index of results. All methods block, and fail with the disk's error.
pub trait ResultFiles: Send + Sync + std::fmt::Debug {
    /// Returns the batches that have a file.
    fn list(&self) -> io::Result<Vec<BatchId>>;

    /// Opens a batch's file. One that doesn't exist is empty.
    fn read(&self, batch: BatchId) -> io::Result<Box<dyn BufRead>>;

    /// Appends to a batch's file, without a sync. A failure may leave a part of the bytes.
    fn append(&self, batch: BatchId, bytes: &[u8]) -> io::Result<()>;

    /// Removes a batch's file, if it exists.
    fn remove(&self, batch: BatchId) -> io::Result<()>;

    /// Returns whether a sandbox is known not to exist.
    fn is_missing(&self, _sandbox: &SandboxId) -> bool {
        false
    }
}

/// The files in a work directory.
#[derive(Debug)]
pub(crate) struct RealResultFiles {
    work_dir: PathBuf,
}

/// Files in memory, for simulations. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct MemoryResultFiles(Arc<Mutex<BTreeMap<BatchId, Vec<u8>>>>);

// === impl RealResultFiles ===

impl RealResultFiles {
    pub(crate) fn new(work_dir: &Path) -> Self {
        let work_dir = work_dir.to_owned();
        Self { work_dir }
    }

    fn path(&self, batch: BatchId) -> PathBuf {
        self.work_dir.join(format!("{FOLDER}/{batch}"))
    }
}

impl ResultFiles for RealResultFiles {
    fn list(&self) -> io::Result<Vec<BatchId>> {
        let entries = unless_missing(fs::read_dir(self.work_dir.join(FOLDER)))?;
        let mut batches = Vec::new();
        for entry in entries.into_iter().flatten() {
            batches.extend(entry?.file_name().to_string_lossy().parse::<BatchId>());
        }
        Ok(batches)
    }

    fn read(&self, batch: BatchId) -> io::Result<Box<dyn BufRead>> {
        Ok(match unless_missing(File::open(self.path(batch)))? {
            Some(file) => Box::new(BufReader::new(file)),
            None => Box::new(io::empty()),
        })
    }

    fn append(&self, batch: BatchId, bytes: &[u8]) -> io::Result<()> {
        let (path, mut options) = (self.path(batch), File::options());
        options.create(true).append(true).mode(0o600);
        let mut file = match unless_missing(options.open(&path))? {
            Some(file) => file,
            None => {
                let folder = self.work_dir.join(FOLDER);
                DirBuilder::new().mode(0o700).create(folder)?;
                options.open(&path)?
            }
        };
        file.write_all(bytes)
    }

    fn remove(&self, batch: BatchId) -> io::Result<()> {
        unless_missing(fs::remove_file(self.path(batch))).map(drop)
    }

    fn is_missing(&self, sandbox: &SandboxId) -> bool {
        matches!(sandbox.path(&self.work_dir).try_exists(), Ok(false))
    }
}

fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

// === impl MemoryResultFiles ===

impl MemoryResultFiles {
    fn files(&self) -> MutexGuard<'_, BTreeMap<BatchId, Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ResultFiles for MemoryResultFiles {
    fn list(&self) -> io::Result<Vec<BatchId>> {
        Ok(self.files().keys().copied().collect())
    }

    fn read(&self, batch: BatchId) -> io::Result<Box<dyn BufRead>> {
        let bytes = self.files().get(&batch).cloned().unwrap_or_default();
        Ok(Box::new(Cursor::new(bytes)))
    }

    fn append(&self, batch: BatchId, bytes: &[u8]) -> io::Result<()> {
        self.files().entry(batch).or_default().extend(bytes);
        Ok(())
    }

    fn remove(&self, batch: BatchId) -> io::Result<()> {
        self.files().remove(&batch);
        Ok(())
    }
}
