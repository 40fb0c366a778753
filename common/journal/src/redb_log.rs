//! A log in a redb file.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::ops::Bound::Unbounded;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::Arc;

use daemon::store::keep_private;
use messages::v1::MasterInfo;
use redb::backends::{FileBackend, InMemoryBackend};
use redb::{
    Builder, ConcurrencyMode, Database, DatabaseError, ReadableDatabase, ReadableTable,
    StorageBackend as _, StorageError, TableDefinition, TableError,
};

use crate::{Contents, Log, LogError, Pending, Position};

const ENTRIES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("entries");

/// Size of the file's cache. It is small, since entries are only read at startup.
const CACHE_BYTES: usize = 64 << 10;

/// A log in a file that only its owner can read. One process at a time can write it.
#[derive(Debug)]
pub struct RedbLog<C> {
    database: Arc<Database>,
    contents: PhantomData<C>,
}

impl<C: Contents> RedbLog<C> {
    /// Opens the log in `work_dir`, or creates it. Blocks on disk I/O, so it should only be called
    /// at startup.
    ///
    /// # Errors
    ///
    /// If the file can't be used, or another process writes it.
    pub fn open(work_dir: &Path) -> Result<Self, LogError> {
        Self::open_and_review(work_dir, |_| Ok(None))
    }

    /// Opens the log like [`Self::open`]. Before anything changes, `review` gets the entries, and may
    /// refuse them or return a snapshot to replace them. The snapshot goes to a new file, so that no
    /// free page keeps what it has replaced.
    ///
    /// # Errors
    ///
    /// If the file can't be used, another process writes it, or `review` fails.
    pub fn open_and_review<E: From<LogError>>(
        work_dir: &Path,
        review: impl FnOnce(&[Vec<u8>]) -> Result<Option<Vec<u8>>, E>,
    ) -> Result<Self, E> {
        let path = work_dir.join(C::SUBJECT.file);
        let failed = |error| Self::unusable(&path, error);
        if path.metadata().is_ok_and(|it| it.len() == 0) {
            tracing::warn!(path = %path.display(), "the file is empty, so it begins anew; restore a backup if it had data");
        }
        let mut database = Self::create(&path).map_err(failed)?;
        let (mut entries, is_former) = Self::entries(&database).map_err(|it| failed(it.into()))?;
        match review(&entries)?.or_else(|| entries.pop().filter(|_| is_former)) {
            Some(snapshot) => database = Self::replace(&path, &snapshot).map_err(failed)?,
            None => Self::initialize(&database, None).map_err(|it| failed(it.into()))?,
        }
        sync_folder(&path).map_err(|error| failed(error.into()))?;
        Ok(Self {
            database: Arc::new(database),
            contents: PhantomData,
        })
    }

    /// Replaces the log in `work_dir` by a snapshot. Doesn't read the file, which may be damaged.
    pub(crate) fn overwrite(work_dir: &Path, snapshot: &[u8]) -> Result<(), LogError> {
        let path = work_dir.join(C::SUBJECT.file);
        let overwrite = || -> Result<_, Box<dyn Error>> {
            // redb locks some bytes of the file while it has it open.
            let old = FileBackend::new(create_private(&path)?);
            if !old.try_lock_range(Unbounded, Unbounded)? {
                return Err(DatabaseError::DatabaseAlreadyOpen.into());
            }
            Self::replace(&path, snapshot)?;
            Ok(sync_folder(&path)?)
        };
        overwrite().map_err(|error| Self::unusable(&path, error))
    }

    /// Returns the entries of an existing file, and leaves it unchanged.
    pub(crate) fn read(path: &Path) -> Result<Vec<Vec<u8>>, LogError> {
        let read = || -> Result<_, Box<dyn Error>> {
            let Some(copy) = copy_unless_in_use(path)? else {
                // Its daemon has checked it.
                return Ok(Self::entries(&Self::builder().open_read_only(path)?)?.0);
            };
            // Only a writer can check a file, or open it after a crash.
            Ok(Self::entries(&checking_builder().create_with_backend(copy)?)?.0)
        };
        read().map_err(|error| Self::unusable(path, error))
    }

    fn builder() -> Builder {
        let mut builder = checking_builder();
        if C::SUBJECT.allows_readers {
            builder.set_concurrency_mode(ConcurrencyMode::SingleWriter);
        }
        builder
    }

    fn create(path: &Path) -> Result<Database, Box<dyn Error>> {
        create_private(path)?;
        Ok(Self::builder().create(path)?)
    }

    /// Puts a new file with one entry in the place of an open one.
    fn replace(path: &Path, snapshot: &[u8]) -> Result<Database, Box<dyn Error>> {
        let fresh = path.with_extension("new");
        if fresh.exists() {
            fs::remove_file(&fresh)?;
        }
        let database = Self::create(&fresh)?;
        Self::initialize(&database, Some(snapshot))?;
        fs::rename(fresh, path)?;
        Ok(database)
    }

    fn initialize(database: &Database, snapshot: Option<&[u8]>) -> Result<(), redb::Error> {
        let change = database.begin_write()?;
        let mut entries = change.open_table(ENTRIES)?;
        if let Some(snapshot) = snapshot {
            entries.insert(0, snapshot)?;
        }
        drop(entries);
        C::mark_file(&change)?;
        Ok(change.commit()?)
    }

    /// Returns the entries, and whether the file has a former format.
    fn entries(database: &impl ReadableDatabase) -> Result<(Vec<Vec<u8>>, bool), redb::Error> {
        let view = database.begin_read()?;
        if let Some(entry) = C::read_former_file(&view)? {
            return Ok((vec![entry], true));
        }
        let table = match view.open_table(ENTRIES) {
            Err(TableError::TableDoesNotExist(_)) => return Ok((Vec::new(), false)),
            table => table?,
        };
        let mut all = Vec::new();
        for entry in table.iter()? {
            all.push(entry?.1.value().to_vec());
        }
        Ok((all, false))
    }

    fn unusable(path: &Path, error: Box<dyn Error>) -> LogError {
        match error.downcast_ref::<DatabaseError>() {
            Some(DatabaseError::DatabaseAlreadyOpen) => {
                LogError::open(path, format!("a running {} uses it", C::SUBJECT.daemon))
            }
            Some(DatabaseError::Storage(cause)) if is_damage(cause) => {
                let command = C::SUBJECT.command;
                let advice = format!("Replace it by an export with '{command} restore --force'");
                LogError::open(path, format!("it is damaged ({error}). {advice}"))
            }
            _ => LogError::open(path, error),
        }
    }

    /// Runs `work` on a thread that may block.
    fn aside<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Database) -> Result<T, redb::Error> + Send + 'static,
    ) -> Pending<T> {
        let database = Arc::clone(&self.database);
        Box::pin(async move {
            tokio::task::spawn_blocking(move || work(&database))
                .await
                .map_err(|error| LogError::Storage(error.to_string()))?
                .map_err(|error| LogError::Storage(error.to_string()))
        })
    }
}

/// Returns a builder that verifies all checksums first. Otherwise redb may panic on a damaged page, or trust it.
fn checking_builder() -> Builder {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    builder.set_check_integrity_on_open(true);
    builder
}

/// Returns a copy of a file in memory, or `None` if a daemon has the file open.
fn copy_unless_in_use(path: &Path) -> Result<Option<InMemoryBackend>, Box<dyn Error>> {
    let file = FileBackend::new(File::open(path)?);
    if !file.try_lock_shared_range(Unbounded, Unbounded)? {
        return Ok(None);
    }
    let mut bytes = vec![0; usize::try_from(file.len()?)?];
    file.read(0, &mut bytes)?;
    if bytes.is_empty() {
        let empty = StorageError::Corrupted("the file is empty".to_owned());
        Err(DatabaseError::Storage(empty))?;
    }
    let copy = InMemoryBackend::new();
    copy.set_len(bytes.len() as u64)?;
    copy.write(0, &bytes)?;
    Ok(Some(copy))
}

/// Opens a file that only its owner can read. Creates it and its folder if needed.
fn create_private(path: &Path) -> io::Result<File> {
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    let file = File::options()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(path)?;
    keep_private(&file)?;
    Ok(file)
}

/// Makes a new file survive a power failure.
fn sync_folder(file: &Path) -> io::Result<()> {
    File::open(file.parent().unwrap_or(file))?.sync_all()
}

fn is_damage(error: &StorageError) -> bool {
    match error {
        StorageError::Io(error) => {
            matches!(
                error.kind(),
                ErrorKind::InvalidData | ErrorKind::UnexpectedEof
            )
        }
        error => matches!(error, StorageError::Corrupted(_)),
    }
}

impl<C: Contents> Log for RedbLog<C> {
    fn take_over(&self, _: &MasterInfo) -> Pending<Vec<Vec<u8>>> {
        self.aside(|database| Ok(Self::entries(database)?.0))
    }

    fn append(&self, entry: Vec<u8>) -> Pending<Position> {
        self.aside(move |database| {
            let change = database.begin_write()?;
            let position = {
                let mut entries = change.open_table(ENTRIES)?;
                let last = entries.last()?.map(|(position, _)| position.value());
                let position = last.map_or(0, |last| last + 1);
                entries.insert(position, entry.as_slice())?;
                position
            };
            change.commit()?;
            Ok(Position(position))
        })
    }

    fn compact(&self, snapshot: Vec<u8>, up_to: Position) -> Pending<()> {
        self.aside(move |database| {
            let change = database.begin_write()?;
            {
                let mut entries = change.open_table(ENTRIES)?;
                entries.retain(|position, _| position > up_to.0)?;
                entries.insert(up_to.0, snapshot.as_slice())?;
            }
            change.commit()?;
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example::Notes;

    #[tokio::test]
    async fn entries_survive_reopening_and_compaction() {
        let folder = tempfile::tempdir().unwrap();
        let leader = MasterInfo::default();
        {
            let log = RedbLog::<Notes>::open(folder.path()).unwrap();
            for entry in [b"a", b"b", b"c"] {
                log.append(entry.to_vec()).await.unwrap();
            }
            log.compact(b"ab".to_vec(), Position(1)).await.unwrap();
        }
        let log = RedbLog::<Notes>::open(folder.path()).unwrap();
        assert_eq!(log.append(b"d".to_vec()).await.unwrap(), Position(3));
        assert_eq!(
            log.take_over(&leader).await.unwrap(),
            [&b"ab"[..], b"c", b"d"]
        );
    }

    #[test]
    fn errors_contain_the_logs_path() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        std::fs::write(&file, "").unwrap();
        let error = RedbLog::<Notes>::open(&file).unwrap_err();
        assert!(error.to_string().contains("registry.redb"), "{error}");
    }

    #[tokio::test]
    async fn damage_in_any_page_is_reported_or_harmless() {
        let folder = tempfile::tempdir().unwrap();
        let entries = Vec::from_iter((0..20).map(|it| vec![it; 1000]));
        let log = RedbLog::<Notes>::open(folder.path()).unwrap();
        for entry in &entries {
            log.append(entry.clone()).await.unwrap();
        }
        drop(log);
        let path = folder.path().join(Notes::SUBJECT.file);
        let (whole, mut reports) = (fs::read(&path).unwrap(), 0);
        let pages = whole.chunks(4096).enumerate();
        let used = pages.filter(|(_, page)| page.iter().any(|it| *it != 0));
        for start in used.flat_map(|(page, _)| [0, 4, 40, 900].map(|it| page * 4096 + it)) {
            let mut damaged = whole.clone();
            damaged[start..start + 8].fill(0xfe);
            fs::write(&path, &damaged).unwrap();
            let read = RedbLog::<Notes>::read(&path);
            assert!(fs::read(&path).unwrap() == damaged);
            let mut opened = Vec::new();
            let log = RedbLog::<Notes>::open_and_review(folder.path(), |found| {
                opened = found.to_vec();
                Ok::<_, LogError>(None)
            });
            for result in [read, log.map(|_| opened)] {
                match result.map_err(|it| it.to_string()) {
                    Ok(found) => assert!(found == entries, "at {start}"),
                    Err(error) if error.contains("it is damaged") => reports += 1,
                    Err(error) => panic!("at {start}: {error}"),
                }
            }
        }
        assert!(reports > 0);
    }
}
