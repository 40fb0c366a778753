//! The agent's checkpoints: the state that outlives its process.

mod key_file;
mod reserved_file;
mod resources_file;

use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use agent_core::checkpoint::{Changes, Key, Record, Records, ResourcesRecord};
use daemon::store::keep_private;
use model::release::RELEASE;
use redb::{
    Database, ReadableDatabase as _, ReadableTable as _, TableDefinition, TableHandle as _,
};
use thiserror::Error;
use tokio::task::spawn_blocking;

use crate::executor_tokens::ExecutorTokens;
use crate::results::{MemoryResultFiles, RealResultFiles, ResultFiles};
use reserved_file::ReservedFile;
use resources_file::ResourcesFile;

/// Records by key, both as MessagePack. The number is the version of their format.
const RECORDS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new(RECORDS_NAME);
const RECORDS_NAME: &str = "records-1";

/// The remembered launches, in the same form. With a table of their own, earlier releases know the file to be newer.
const LAUNCHES: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("launches-1");

/// Size of the cache in bytes. Each write reads the pages that it changes.
const CACHE_BYTES: usize = 8 << 20;

/// The storage of checkpoints.
pub trait Checkpoints: Send + Sync + fmt::Debug {
    /// Reads all records. Blocks, so it should only be called at startup.
    ///
    /// # Errors
    ///
    /// Fails if a record is damaged or from a newer version.
    fn read(&self) -> Result<Records, CheckpointError>;

    /// Writes all changes or none of them, except that [`Key::Resources`] may be written ahead of the others.
    /// They survive a power failure.
    fn write(&self, changes: Changes) -> Writing;

    /// Returns the source of the tokens with which default executors launch nested containers. Its key outlives the
    /// agent's process. Without one, they get no token.
    fn container_tokens(&self) -> Option<&ExecutorTokens> {
        None
    }

    /// Returns the storage for the index of the results of detached batches. By default, the index ends with the
    /// agent's process.
    fn results(&self) -> Arc<dyn ResultFiles> {
        Arc::new(MemoryResultFiles::default())
    }
}

/// The result of a write. The error is human-readable.
pub type Writing = Pin<Box<dyn Future<Output = Result<(), String>> + Send>>;

/// The reason why checkpoints can't be read.
#[derive(Debug, Error)]
#[error("cannot read the agent's checkpoints in '{}': {problem}\n{}", path.display(), self.advice())]
pub struct CheckpointError {
    path: PathBuf,
    problem: Problem,
}

impl CheckpointError {
    /// Whether the checkpoints are lost. Otherwise, they can be read later or by another version.
    pub fn is_damaged(&self) -> bool {
        match &self.problem {
            Problem::Newer(_) | Problem::Resources(_) => false,
            Problem::Empty | Problem::Undecodable(_) => true,
            Problem::Database(redb::Error::Io(error)) => matches!(
                error.kind(),
                io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
            ),
            Problem::Database(error) => matches!(error, redb::Error::Corrupted(_)),
        }
    }

    /// Returns the cause, without advice.
    pub(crate) fn cause(&self) -> impl fmt::Display {
        &self.problem
    }

    fn advice(&self) -> &'static str {
        match self.problem {
            Problem::Newer(_) => "Install the newer version again.",
            Problem::Resources(_) => {
                "They list its reservations and volumes. Check the folder's owner and its disk, or restore \
                 it from a backup. To start without them, remove the folder: the data of a volume \
                 stays, and is back when you create one with the same role and ID."
            }
            _ if self.is_damaged() => agent_core::CLEANUP_ADVICE,
            _ => "Check the file's owner and its disk, and start the agent again.",
        }
    }
}

#[derive(Debug, Error)]
enum Problem {
    #[error(
        "a newer version of this program has written them: their format is {0}, and Mesos {RELEASE} reads {RECORDS_NAME}"
    )]
    Newer(String),
    #[error("the file is empty")]
    Empty,
    #[error("a record is damaged: {0}")]
    Undecodable(#[from] rmp_serde::decode::Error),
    #[error(transparent)]
    Database(#[from] redb::Error),
    #[error(transparent)]
    Resources(io::Error),
}

/// Checkpoints in a work directory: in the folder `meta/resources` for reservations, volumes and
/// operations, and in the file `meta/agent.redb` for all else.
#[derive(Debug)]
pub struct FileCheckpoints {
    file: Arc<File>,
    container_tokens: Option<ExecutorTokens>,
    results: Arc<RealResultFiles>,
}

#[derive(Debug)]
struct File {
    path: PathBuf,
    /// Missing after an error, since the database then has to be opened again.
    database: Mutex<Option<Database>>,
    resources: ResourcesFile,
}

impl FileCheckpoints {
    /// Opens the checkpoints in a work directory and checks that they can be read. Blocks, so it should only
    /// be called at startup.
    ///
    /// # Errors
    ///
    /// Fails if the file is damaged, from a newer version, or can't be accessed.
    pub fn open(work_dir: &Path) -> Result<Self, CheckpointError> {
        let file = File {
            path: path_in(work_dir),
            database: Mutex::default(),
            resources: ResourcesFile::new(work_dir),
        };
        let mut checkpoints = Self {
            file: Arc::new(file),
            container_tokens: None,
            results: Arc::new(RealResultFiles::new(work_dir)),
        };
        checkpoints.read()?;
        let key = key_file::read_or_create(work_dir);
        checkpoints.container_tokens = Some(ExecutorTokens::new(&key));
        if let Err(error) = checkpoints.file.resources.prepare() {
            tracing::warn!("cannot set disk space aside for reservations and volumes: {error}");
        }
        Ok(checkpoints)
    }

    /// Returns whether an agent has left checkpoints in a work directory.
    pub(crate) fn exist(work_dir: &Path) -> bool {
        path_in(work_dir).exists()
    }

    /// Removes the checkpoints in a work directory, even if they are damaged. Those of reservations and
    /// volumes stay.
    ///
    /// # Errors
    ///
    /// Fails if the file can't be removed.
    pub fn remove(work_dir: &Path) -> io::Result<()> {
        match fs::remove_file(path_in(work_dir)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

fn path_in(work_dir: &Path) -> PathBuf {
    work_dir.join("meta").join("agent.redb")
}

impl Checkpoints for FileCheckpoints {
    fn read(&self) -> Result<Records, CheckpointError> {
        let file = &self.file;
        let mut records = file
            .with_database(load)
            .map_err(|problem| CheckpointError {
                path: file.path.clone(),
                problem,
            })?;
        let unusable = |error| CheckpointError {
            path: file.resources.folder.clone(),
            problem: Problem::Resources(error),
        };
        let mut resources = file.resources.read().map_err(unusable)?;
        if let Some(Record::Agent(agent)) = records.get_mut(&Key::Agent)
            && !agent.reservations.is_empty()
        {
            // Older versions had the reservations in the agent's own record. They move once, file first.
            let former = std::mem::take(&mut agent.reservations);
            if resources.resources.is_empty() {
                resources.resources = former;
                file.resources.write(&resources).map_err(unusable)?;
            }
            let changes = [(Key::Agent, Some(Record::Agent(agent.clone())))].into();
            (file.with_database(|database| Ok(save(database, &changes)?))).map_err(|problem| {
                CheckpointError {
                    path: file.path.clone(),
                    problem,
                }
            })?;
        }
        if resources != ResourcesRecord::default() {
            records.insert(Key::Resources, Record::Resources(Box::new(resources)));
        }
        Ok(records)
    }

    fn write(&self, changes: Changes) -> Writing {
        let file = Arc::clone(&self.file);
        let writing = spawn_blocking(move || file.write(changes));
        Box::pin(async {
            let written = writing.await.map_err(|error| error.to_string())?;
            written.map_err(|error| error.to_string())
        })
    }

    fn container_tokens(&self) -> Option<&ExecutorTokens> {
        self.container_tokens.as_ref()
    }

    fn results(&self) -> Arc<dyn ResultFiles> {
        self.results.clone()
    }
}

impl File {
    fn write(&self, mut changes: Changes) -> Result<(), Problem> {
        // A task's record must not be there without the volume that the task uses.
        if let Some(Some(Record::Resources(record))) = changes.remove(&Key::Resources) {
            self.resources.write(&record).map_err(Problem::Resources)?;
        }
        match changes.is_empty() {
            true => Ok(()),
            false => self.with_database(|database| Ok(save(database, &changes)?)),
        }
    }

    fn with_database<T>(
        &self,
        access: impl FnOnce(&Database) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        let mut open = self.database.lock().unwrap_or_else(PoisonError::into_inner);
        let database = match open.take() {
            Some(database) => database,
            None => open_database(&self.path)?,
        };
        let result = access(&database)?;
        *open = Some(database);
        Ok(result)
    }
}

/// Creates an empty database. It gets its name when it is complete, so that a crash leaves no damaged file.
fn create_database(path: &Path) -> Result<(), redb::Error> {
    let folder = path.parent().unwrap_or(path);
    fs::create_dir_all(folder)?;
    let new = path.with_extension("new");
    keep_private(&fs::File::create(&new)?)?;
    drop(Database::create(&new)?);
    fs::rename(new, path)?;
    Ok(fs::File::open(folder)?.sync_all()?)
}

fn open_database(path: &Path) -> Result<Database, Problem> {
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => create_database(path)?,
        Ok(metadata) if metadata.len() == 0 => return Err(Problem::Empty),
        _ => {}
    }
    let open = || -> Result<_, redb::Error> {
        let file = fs::File::options().read(true).write(true).open(path)?;
        keep_private(&file)?;
        let database = Database::builder()
            .set_cache_size(CACHE_BYTES)
            .create_with_backend(ReservedFile::new(file)?)?;
        let change = database.begin_write()?;
        change.open_table(RECORDS)?;
        change.open_table(LAUNCHES)?;
        let newer = change
            .list_tables()?
            .map(|it| it.name().to_owned())
            .find(|name| name != RECORDS_NAME && name != LAUNCHES.name());
        if newer.is_none() {
            change.commit()?;
        }
        Ok((database, newer))
    };
    match open()? {
        (_, Some(format)) => Err(Problem::Newer(format)),
        (database, None) => Ok(database),
    }
}

fn load(database: &Database) -> Result<Records, Problem> {
    let stored = || -> Result<Vec<_>, redb::Error> {
        let tables = database.begin_read()?;
        let (records, launches) = (tables.open_table(RECORDS)?, tables.open_table(LAUNCHES)?);
        let stored = records.iter()?.chain(launches.iter()?).map(|entry| {
            let (key, record) = entry?;
            Ok((key.value().to_vec(), record.value().to_vec()))
        });
        stored.collect()
    };
    let decode = |(key, record): (Vec<u8>, Vec<u8>)| {
        Ok((
            rmp_serde::from_slice(&key)?,
            rmp_serde::from_slice(&record)?,
        ))
    };
    stored()?.into_iter().map(decode).collect()
}

fn save(database: &Database, changes: &Changes) -> Result<(), redb::Error> {
    let change = database.begin_write()?;
    {
        let (mut others, mut launches) =
            (change.open_table(RECORDS)?, change.open_table(LAUNCHES)?);
        let mut encoded = Vec::new();
        for (key, record) in changes {
            let records = match key {
                Key::Launch(_) => &mut launches,
                _ => &mut others,
            };
            let key = rmp_serde::to_vec_named(key).map_err(io::Error::other)?;
            match record {
                Some(record) => {
                    encoded.clear();
                    rmp_serde::encode::write_named(&mut encoded, record)
                        .map_err(io::Error::other)?;
                    records.insert(key.as_slice(), encoded.as_slice())?
                }
                None => records.remove(key.as_slice())?,
            };
        }
    }
    change.commit()?;
    Ok(())
}

/// Checkpoints in memory, for tests and simulations. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct MemoryCheckpoints {
    records: Arc<Mutex<Records>>,
    results: MemoryResultFiles,
}

impl Checkpoints for MemoryCheckpoints {
    fn read(&self) -> Result<Records, CheckpointError> {
        Ok(self
            .records
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone())
    }

    fn results(&self) -> Arc<dyn ResultFiles> {
        Arc::new(self.results.clone())
    }

    fn write(&self, changes: Changes) -> Writing {
        let records = Arc::clone(&self.records);
        Box::pin(async move {
            // Others run in between, as during a real write.
            tokio::task::yield_now().await;
            let mut records = records.lock().unwrap_or_else(PoisonError::into_inner);
            for (key, record) in changes {
                match record {
                    Some(record) => records.insert(key, record),
                    None => records.remove(&key),
                };
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use agent_core::checkpoint::AgentRecord;

    use super::*;

    fn record() -> Record {
        Record::Agent(Box::new(AgentRecord {
            id: "S0".into(),
            info: Arc::default(),
            reservations: Vec::new(),
            host: Arc::default(),
            drain: None,
            remembers_since: None,
        }))
    }

    #[tokio::test]
    async fn records_are_there_after_reopening() {
        let work = tempfile::tempdir().unwrap();
        let key = Key::Updates("f".into(), "t".into());
        {
            let checkpoints = FileCheckpoints::open(work.path()).unwrap();
            let changes = [(Key::Agent, Some(record())), (key.clone(), Some(record()))];
            checkpoints.write(changes.into()).await.unwrap();
            checkpoints.write([(key, None)].into()).await.unwrap();
        }
        let checkpoints = FileCheckpoints::open(work.path()).unwrap();
        assert_eq!(checkpoints.read().unwrap(), [(Key::Agent, record())].into());
    }

    #[tokio::test]
    async fn the_reservations_of_an_older_version_move_to_their_own_file() {
        let work = tempfile::tempdir().unwrap();
        let reserved = model::Resources::parse("cpus(web):1", &model::Role::any())
            .unwrap()
            .to_proto();
        let mut former = record();
        if let Record::Agent(agent) = &mut former {
            agent.reservations.clone_from(&reserved);
        }
        let checkpoints = FileCheckpoints::open(work.path()).unwrap();
        checkpoints
            .write([(Key::Agent, Some(former))].into())
            .await
            .unwrap();
        let resources = ResourcesRecord {
            resources: reserved,
            ..ResourcesRecord::default()
        };
        let expected = [
            (Key::Agent, record()),
            (Key::Resources, Record::Resources(resources.into())),
        ]
        .into();
        for _ in 0..2 {
            assert_eq!(checkpoints.read().unwrap(), expected);
        }
    }

    #[test]
    fn records_of_a_newer_version_are_kept() {
        let work = tempfile::tempdir().unwrap();
        let newer = TableDefinition::<&[u8], &[u8]>::new("records-2");
        {
            FileCheckpoints::open(work.path()).unwrap();
            let database = Database::open(path_in(work.path())).unwrap();
            let change = database.begin_write().unwrap();
            change.open_table(newer).unwrap();
            change.commit().unwrap();
        }
        let error = FileCheckpoints::open(work.path()).unwrap_err();
        assert!(!error.is_damaged(), "{error:?}");
        let text = error.to_string();
        assert!(
            text.contains("records-2") && text.contains("records-1"),
            "{text}"
        );
        assert!(text.ends_with("Install the newer version again."), "{text}");
    }

    #[test]
    fn a_damaged_file_is_explained_and_can_be_removed() {
        let work = tempfile::tempdir().unwrap();
        fs::create_dir(work.path().join("meta")).unwrap();
        fs::write(path_in(work.path()), "nonsense".repeat(1000)).unwrap();
        let error = FileCheckpoints::open(work.path()).unwrap_err();
        assert!(error.is_damaged(), "{error:?}");
        assert!(error.to_string().contains("--recover=cleanup"), "{error}");
        FileCheckpoints::remove(work.path()).unwrap();
        FileCheckpoints::open(work.path()).unwrap();
    }

    #[tokio::test]
    async fn resources_outlive_the_other_records_and_are_never_given_up() {
        let work = tempfile::tempdir().unwrap();
        let resources = model::Resources::parse("cpus:1", &model::Role::any()).unwrap();
        let kept = Record::Resources(Box::new(ResourcesRecord {
            resources: resources.to_proto(),
            operations: Vec::new(),
        }));
        let changes = [
            (Key::Agent, Some(record())),
            (Key::Resources, Some(kept.clone())),
        ];
        let writing = FileCheckpoints::open(work.path())
            .unwrap()
            .write(changes.into());
        writing.await.unwrap();
        FileCheckpoints::remove(work.path()).unwrap();
        let records = FileCheckpoints::open(work.path()).unwrap().read().unwrap();
        assert_eq!(records, [(Key::Resources, kept)].into());

        let file = work
            .path()
            .join("meta/resources/resources_and_operations.state");
        fs::write(file, [9, 0, 0, 0, 1]).unwrap();
        let error = FileCheckpoints::open(work.path()).unwrap_err();
        assert!(!error.is_damaged(), "--no-strict must not discard them");
        assert!(
            error.to_string().contains("the file is incomplete"),
            "{error}"
        );
    }

    #[test]
    fn a_truncated_file_is_damaged() {
        for length in [0, 100, 5000] {
            let work = tempfile::tempdir().unwrap();
            FileCheckpoints::open(work.path()).unwrap();
            let file = fs::File::options().write(true).open(path_in(work.path()));
            file.unwrap().set_len(length).unwrap();
            let error = FileCheckpoints::open(work.path()).unwrap_err();
            assert!(error.is_damaged(), "{length}: {error:?}");
        }
    }

    #[tokio::test]
    async fn records_survive_growing_and_shrinking() {
        let work = tempfile::tempdir().unwrap();
        for count in [3000, 500, 6000] {
            let checkpoints = FileCheckpoints::open(work.path()).unwrap();
            let keys = (0..count).map(|number| Key::Framework(number.to_string().into()));
            for value in [Some(record()), None, None, Some(record()), None, None] {
                let changes = keys.clone().map(|key| (key, value.clone()));
                let changes = changes.chain([(Key::Agent, Some(record()))]);
                checkpoints.write(changes.collect()).await.unwrap();
            }
            drop(checkpoints);
            let reopened = FileCheckpoints::open(work.path()).unwrap();
            assert_eq!(reopened.read().unwrap(), [(Key::Agent, record())].into());
        }
    }
}
