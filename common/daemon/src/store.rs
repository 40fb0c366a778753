//! Persistent state of actors, in a file or in memory.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

/// Maximum size of a stored state in bytes.
pub const MAX_STATE_BYTES: u64 = 256 << 20;

/// Stores one state. [`Store::save`] is atomic: after a crash, either the new state or the previous
/// one is there.
pub trait Store: Send + fmt::Debug {
    /// Returns the saved state, or `None` if nothing was saved yet.
    ///
    /// # Errors
    ///
    /// If the state can't be read.
    fn load(&self) -> Result<Option<Vec<u8>>, StoreError>;

    /// Replaces the state.
    ///
    /// # Errors
    ///
    /// If the state can't be written. The previous one is kept.
    fn save(&mut self, text: &[u8]) -> Result<(), StoreError>;
}

impl<S: Store + ?Sized> Store for Box<S> {
    fn load(&self) -> Result<Option<Vec<u8>>, StoreError> {
        (**self).load()
    }

    fn save(&mut self, text: &[u8]) -> Result<(), StoreError> {
        (**self).save(text)
    }
}

/// The reason why a state can't be loaded or saved.
#[derive(Debug, Error)]
pub enum StoreError {
    /// Another process uses the file.
    #[error("the state '{}' is in use by another process; give each its own", .0.display())]
    InUse(PathBuf),
    /// The file can't be read or written.
    #[error("cannot {what} the state '{}': {error}", path.display())]
    File {
        /// The failed operation.
        what: &'static str,
        /// The file's path.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
    },
    /// The file contains something else.
    #[error("the state is not readable: {0}; it is of another program or version, or damaged")]
    Malformed(String),
    /// The state can't be serialized.
    #[error("the state cannot be written: {0}")]
    Unwritable(String),
}

/// A file that is replaced and synced as a whole. It belongs to one process at a time: a second
/// file with the suffix `.lock` is locked while this value exists.
#[derive(Debug)]
pub struct FileStore {
    path: PathBuf,
    lock: File,
}

impl FileStore {
    /// Opens the store at `path`. The file need not exist yet, but its directory must.
    ///
    /// # Errors
    ///
    /// If another process uses the file, or its directory is not writable.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, StoreError> {
        let path = path.into();
        let lock = beside(&path, ".lock");
        let failed = |error| StoreError::File {
            what: "lock",
            path: lock.clone(),
            error,
        };
        let file = File::options()
            .create(true)
            .append(true)
            .open(&lock)
            .map_err(failed)?;
        keep_private(&file).map_err(failed)?;
        match file.try_lock() {
            Ok(()) => Ok(Self { path, lock: file }),
            Err(fs::TryLockError::WouldBlock) => Err(StoreError::InUse(path)),
            Err(fs::TryLockError::Error(error)) => Err(failed(error)),
        }
    }

    fn failed(&self, what: &'static str) -> impl FnOnce(io::Error) -> StoreError {
        let path = self.path.clone();
        move |error| StoreError::File { what, path, error }
    }
}

impl Drop for FileStore {
    /// Closing is not enough: a child that another thread is just starting shares the lock until it runs its program.
    fn drop(&mut self) {
        let _ = self.lock.unlock();
    }
}

/// Lets only its owner open a file. Whoever can read a file can also lock it.
///
/// # Errors
///
/// If the file belongs to another user.
pub fn keep_private(file: &File) -> io::Result<()> {
    file.set_permissions(fs::Permissions::from_mode(0o600))
}

/// Replaces a file as a whole: after a crash, either the new or the previous one is there.
///
/// # Errors
///
/// If the file can't be written. The previous one is kept.
pub fn replace_file(path: &Path, text: &[u8]) -> io::Result<()> {
    let fresh = beside(path, ".new");
    let mut file = File::create(&fresh)?;
    keep_private(&file)?;
    file.write_all(text)?;
    file.sync_all()?;
    fs::rename(&fresh, path)?;
    // Sync the directory, so that the rename survives a power failure.
    let folder = path.parent().filter(|path| !path.as_os_str().is_empty());
    File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
}

fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

impl Store for FileStore {
    fn load(&self) -> Result<Option<Vec<u8>>, StoreError> {
        match fs::metadata(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(self.failed("read")(error)),
            Ok(data) if data.len() > MAX_STATE_BYTES => {
                let text = format!("it is longer than {MAX_STATE_BYTES} bytes");
                return Err(StoreError::Malformed(text));
            }
            Ok(_) => {}
        }
        fs::read(&self.path).map(Some).map_err(self.failed("read"))
    }

    fn save(&mut self, text: &[u8]) -> Result<(), StoreError> {
        replace_file(&self.path, text).map_err(self.failed("write"))
    }
}

/// A state in memory, shared by all clones. For tests, and for state that need not outlive the
/// process.
#[derive(Debug, Clone, Default)]
pub struct MemoryStore(Arc<Mutex<Option<Vec<u8>>>>);

impl Store for MemoryStore {
    fn load(&self) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone())
    }

    fn save(&mut self, text: &[u8]) -> Result<(), StoreError> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(text.to_vec());
        Ok(())
    }
}

/// A value that is kept in a [`Store`] as JSON. It can only be changed by [`Kept::change`], which
/// saves it before it returns.
///
/// ```
/// use daemon::store::{Kept, MemoryStore};
///
/// let store = MemoryStore::default();
/// let mut counter = Kept::<u64>::load(store.clone()).unwrap();
/// counter.change(|counter| *counter += 1).unwrap();
/// // The next life goes on with it.
/// assert_eq!(*Kept::<u64>::load(store).unwrap(), 1);
/// ```
#[derive(Debug)]
pub struct Kept<T> {
    value: T,
    store: Box<dyn Store>,
}

impl<T: Serialize + DeserializeOwned + Default> Kept<T> {
    /// Loads the value, or the default of `T` if the store is empty.
    ///
    /// # Errors
    ///
    /// If the store can't be read, or contains something else.
    pub fn load(store: impl Store + 'static) -> Result<Self, StoreError> {
        let value = match store.load()? {
            Some(text) => serde_json::from_slice(&text)
                .map_err(|error| StoreError::Malformed(error.to_string()))?,
            None => T::default(),
        };
        Ok(Self {
            value,
            store: Box::new(store),
        })
    }
}

impl<T: Serialize + Clone> Kept<T> {
    /// Changes the value and saves it.
    ///
    /// # Errors
    ///
    /// If it can't be saved. The value stays unchanged.
    pub fn change<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> Result<R, StoreError> {
        let mut value = self.value.clone();
        let result = change(&mut value);
        let text = serde_json::to_vec_pretty(&value)
            .map_err(|error| StoreError::Unwritable(error.to_string()))?;
        self.store.save(&text)?;
        self.value = value;
        Ok(result)
    }
}

impl<T> std::ops::Deref for Kept<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_keeps_the_last_state_and_is_locked() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        {
            let mut kept = Kept::<Vec<u8>>::load(FileStore::open(&path).unwrap()).unwrap();
            assert!(kept.is_empty());
            kept.change(|list| list.push(7)).unwrap();
            let second = FileStore::open(&path).unwrap_err();
            assert!(matches!(second, StoreError::InUse(_)), "{second}");
        }
        let kept = Kept::<Vec<u8>>::load(FileStore::open(&path).unwrap()).unwrap();
        assert_eq!(*kept, [7]);
    }

    #[test]
    fn incomplete_writes_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let mut store = FileStore::open(&path).unwrap();
        store.save(b"1").unwrap();
        fs::write(beside(&path, ".new"), b"gar").unwrap();
        assert_eq!(store.load().unwrap().unwrap(), b"1");
        store.save(b"2").unwrap();
        assert_eq!(store.load().unwrap().unwrap(), b"2");
    }

    #[test]
    fn a_change_that_cannot_be_saved_is_undone() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let mut kept = Kept::<u8>::load(FileStore::open(&path).unwrap()).unwrap();
        kept.change(|number| *number = 1).unwrap();
        fs::create_dir(beside(&path, ".new")).unwrap();
        let error = kept.change(|number| *number = 2).unwrap_err();
        assert!(error.to_string().contains("cannot write the state"));
        assert_eq!(*kept, 1);
    }

    #[test]
    fn other_data_is_refused() {
        let mut store = MemoryStore::default();
        store.save(b"hello").unwrap();
        let error = Kept::<u8>::load(store).unwrap_err();
        assert!(matches!(error, StoreError::Malformed(_)), "{error}");
    }
}
