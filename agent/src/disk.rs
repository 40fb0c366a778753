//! The disk with the work directory: its usage, the removal of folders, and volumes.

mod ballast;
mod volumes;

use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};
use std::{fmt, io, thread};

use agent_core::input::FoundSandbox;
use agent_core::{Config, DiskAmount, DiskSpace, VolumeFolder};
use daemon::store::keep_private;
use extensions::results::SUCCESSES_FILE;
use files::sandboxes::{SandboxOwner, Sandboxes, ended_tasks, store_ended_tasks};
use messages::v1::Task;
use model::AgentId;
use rustix::fs::{
    AtFlags, CWD, FlockOperation, Mode, OFlags, Timespec, Timestamps, UTIME_NOW, flock, open,
    syncfs, utimensat,
};
use rustix::io::Errno;
use thiserror::Error;
use tokio::task::spawn_blocking;

use crate::volume_copies::{RealVolumeFiles, VolumeFiles};
use ballast::Ballast;
pub use volumes::SourceError;
pub(crate) use volumes::create as create_volume;
pub(crate) use volumes::{create_durably, is_volume_open, prepare_sources};

/// Name of the file in the work directory that the agent locks.
const LOCK: &str = ".agent.lock";

/// Maximum time for which the lock of a killed agent remains, with a process that it was just starting.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// Time between attempts to lock.
const LOCK_POLL: Duration = Duration::from_millis(10);

/// Depth of the sandboxes below an agent's folder, as in `frameworks/F/executors/E/runs/C`.
const SANDBOX_DEPTH: usize = 6;

/// Maximum number of bytes that are read of a [`SUCCESSES_FILE`]. The tasks of a shared executor fit.
const MAX_SUCCESSES_BYTES: u64 = 64 << 10;

/// Number of ended tasks after which a restarted agent reads those of no older sandbox.
const MAX_EARLIER_TASKS: usize = 1000;

/// A future result. The error is human-readable.
pub type Answer<T> = Pin<Box<dyn Future<Output = Result<T, String>> + Send>>;

/// The disk of an agent.
pub trait Disk: Send + Sync + fmt::Debug {
    /// Returns the used fraction of the filesystem that holds `path`, in `[0, 1]`.
    fn usage(&self, path: &Path) -> Answer<f64>;

    /// Returns the size and the free space of the filesystem that holds `path`. A disk without a size never fills.
    fn space(&self, _path: &Path) -> Answer<DiskSpace> {
        Box::pin(async { Ok(DiskSpace::default()) })
    }

    /// Returns the sizes of the contents of folders, in their order. A disk without a size returns none.
    fn sizes(&self, _folders: Vec<PathBuf>) -> Answer<Vec<DiskAmount>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Keeps this much space allocated in the work directory, and releases the rest.
    fn resize_ballast(&self, _work_dir: &Path, _bytes: u64) -> Answer<()> {
        Box::pin(async { Ok(()) })
    }

    /// Creates a directory and its missing parents.
    fn create(&self, path: PathBuf) -> Answer<()>;

    /// Returns the former agents that have a directory in `path`, and the time since the last
    /// change in each. Returns an empty list if `path` does not exist.
    fn former(&self, path: PathBuf) -> Answer<Vec<(AgentId, Duration)>>;

    /// Returns the sandboxes in the directory of an agent.
    fn sandboxes(&self, path: PathBuf) -> Answer<Vec<FoundSandbox>>;

    /// Returns the access to sandboxes by their virtual paths, unless the disk is simulated.
    fn stored_sandboxes(&self) -> Option<Sandboxes> {
        None
    }

    /// Stores the owner of a sandbox for as long as the sandbox exists. A simulated disk returns `None`.
    fn store_owner(&self, _sandbox: PathBuf, _owner: SandboxOwner) -> Option<Answer<()>> {
        None
    }

    /// Stores the ended tasks of a sandbox in the same way.
    fn store_ended_tasks(&self, _sandbox: PathBuf, _tasks: Vec<Task>) -> Option<Answer<()>> {
        None
    }

    /// Makes all that was written to sandboxes before this call survive a power failure. Reports each error of a write once.
    fn sync(&self) -> Answer<()> {
        Box::pin(async { Ok(()) })
    }

    /// Returns the content of a sandbox's [`SUCCESSES_FILE`], if it has one. Blocks briefly.
    fn successes(&self, _sandbox: &Path) -> Option<String> {
        None
    }

    /// Sets the modification time of those directories that exist to now. A disk without times does
    /// nothing.
    fn touch(&self, _paths: Vec<PathBuf>) -> Answer<()> {
        Box::pin(async { Ok(()) })
    }

    /// Removes a directory and its contents, except for filesystems that are mounted there.
    /// Succeeds if the directory does not exist.
    fn remove(&self, path: PathBuf) -> Answer<()>;

    /// Creates the folders of volumes, and keeps the data of those that exist. The result survives a
    /// power failure.
    fn create_volumes(&self, folders: Vec<VolumeFolder>) -> Answer<()>;

    /// Deletes the data of volumes, if there is any. The result survives a power failure.
    fn erase_volumes(&self, folders: Vec<VolumeFolder>) -> Answer<()>;

    /// Returns the access to the files in volumes. Without it, the agent neither copies nor describes volumes.
    fn volume_files(&self, _config: &Arc<Config>) -> Option<Arc<dyn VolumeFiles>> {
        None
    }
}

/// This machine's disk, with a work directory that no other agent uses.
#[derive(Debug)]
pub struct RealDisk {
    /// Lock file of the work directory, locked while the agent runs.
    _lock: File,
    /// A folder in the filesystem of the sandboxes. syncfs(2) reports each error since its descriptor was opened, while a
    /// later one misses those that any program has seen.
    filesystem: Arc<File>,
    stored: Sandboxes,
    ballast: Arc<Mutex<Ballast>>,
    /// Whether the agent can mount volumes. Otherwise tasks must be able to follow a link to them.
    pub(crate) mounts_volumes: bool,
}

/// The reason why a work directory can't be used.
#[derive(Debug, Error)]
pub enum DiskError {
    /// The lock file can't be opened or locked.
    #[error("cannot open '{}': {error}", path.display())]
    Lock {
        /// The lock file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// Another agent uses the work directory.
    #[error("--work_dir '{}' is in use by another agent; stop that one first, or choose another directory", .0.display())]
    InUse(PathBuf),
}

impl RealDisk {
    /// Locks a work directory. Only one agent can use it, because agents remove the folders of
    /// others.
    ///
    /// # Errors
    ///
    /// Fails if another agent uses the directory, or if it isn't writable.
    pub fn open(work_dir: &Path) -> Result<Self, DiskError> {
        let path = work_dir.join(LOCK);
        let failed = |error| DiskError::Lock {
            path: path.clone(),
            error,
        };
        let file = File::options()
            .create(true)
            .append(true)
            .open(&path)
            .map_err(failed)?;
        keep_private(&file).map_err(failed)?;
        let sandboxes = agent_core::paths::agents(work_dir);
        let filesystem = if sandboxes.is_dir() {
            &sandboxes
        } else {
            work_dir
        };
        let filesystem = Arc::new(File::open(filesystem).map_err(failed)?);
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            match flock(&file, FlockOperation::NonBlockingLockExclusive) {
                Ok(()) => {
                    return Ok(Self {
                        _lock: file,
                        filesystem,
                        stored: Sandboxes::new(work_dir),
                        ballast: Arc::default(),
                        mounts_volumes: false,
                    });
                }
                Err(Errno::WOULDBLOCK) if Instant::now() < deadline => thread::sleep(LOCK_POLL),
                Err(Errno::WOULDBLOCK) => return Err(DiskError::InUse(work_dir.to_owned())),
                Err(error) => return Err(failed(error.into())),
            }
        }
    }
}

impl Disk for RealDisk {
    fn volume_files(&self, config: &Arc<Config>) -> Option<Arc<dyn VolumeFiles>> {
        Some(Arc::new(RealVolumeFiles {
            config: Arc::clone(config),
            mounts_volumes: self.mounts_volumes,
        }))
    }

    fn usage(&self, path: &Path) -> Answer<f64> {
        let path = path.to_owned();
        aside(move || {
            let found = rustix::fs::statvfs(&path).map_err(|error| error.to_string())?;
            if found.f_blocks == 0 {
                return Ok(0.0);
            }
            let used = found.f_blocks.saturating_sub(found.f_bfree);
            Ok(used as f64 / found.f_blocks as f64)
        })
    }

    fn space(&self, path: &Path) -> Answer<DiskSpace> {
        let path = path.to_owned();
        aside(move || {
            let found = rustix::fs::statvfs(&path).map_err(|error| error.to_string())?;
            let amount = |blocks: u64, inodes| DiskAmount {
                bytes: blocks.saturating_mul(found.f_frsize),
                inodes,
            };
            Ok(DiskSpace {
                total: amount(found.f_blocks, found.f_files),
                available: amount(found.f_bavail, found.f_favail),
            })
        })
    }

    fn sizes(&self, folders: Vec<PathBuf>) -> Answer<Vec<DiskAmount>> {
        let size = |folder| crate::disk_space::amount(containerizer::folder_size(&[folder]));
        aside(move || Ok(folders.into_iter().map(size).collect()))
    }

    fn resize_ballast(&self, work_dir: &Path, bytes: u64) -> Answer<()> {
        let (ballast, work_dir) = (Arc::clone(&self.ballast), work_dir.to_owned());
        aside(move || {
            let mut ballast = ballast.lock().unwrap_or_else(PoisonError::into_inner);
            ballast
                .resize(&work_dir, bytes)
                .map_err(|error| error.to_string())
        })
    }

    fn create(&self, path: PathBuf) -> Answer<()> {
        aside(move || std::fs::create_dir_all(&path).map_err(|error| error.to_string()))
    }

    fn former(&self, path: PathBuf) -> Answer<Vec<(AgentId, Duration)>> {
        aside(move || match former(&path) {
            Ok(found) => Ok(found),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(format!("'{}': {error}", path.display())),
        })
    }

    fn sandboxes(&self, path: PathBuf) -> Answer<Vec<FoundSandbox>> {
        aside(move || {
            let mut found = sandboxes(&path);
            found.sort_by_key(|(sandbox, _)| sandbox.age);
            let mut count = 0;
            for (sandbox, folder) in &mut found {
                if count >= MAX_EARLIER_TASKS {
                    break;
                }
                sandbox.ended_tasks = ended_tasks(folder);
                count += sandbox.ended_tasks.len();
            }
            Ok(found.into_iter().map(|(sandbox, _)| sandbox).collect())
        })
    }

    fn stored_sandboxes(&self) -> Option<Sandboxes> {
        Some(self.stored.clone())
    }

    fn store_owner(&self, sandbox: PathBuf, owner: SandboxOwner) -> Option<Answer<()>> {
        Some(aside(move || {
            owner.write(&sandbox).map_err(|error| error.to_string())
        }))
    }

    fn store_ended_tasks(&self, sandbox: PathBuf, tasks: Vec<Task>) -> Option<Answer<()>> {
        Some(aside(move || {
            store_ended_tasks(&sandbox, &tasks).map_err(|error| error.to_string())
        }))
    }

    fn sync(&self) -> Answer<()> {
        let filesystem = Arc::clone(&self.filesystem);
        aside(move || syncfs(&filesystem).map_err(|error| error.to_string()))
    }

    fn successes(&self, sandbox: &Path) -> Option<String> {
        // The task can replace the file by a link or a pipe.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(open(sandbox.join(SUCCESSES_FILE), flags, Mode::empty()).ok()?);
        io::read_to_string(file.take(MAX_SUCCESSES_BYTES)).ok()
    }

    fn touch(&self, paths: Vec<PathBuf>) -> Answer<()> {
        aside(move || {
            let results: Vec<_> = paths.iter().map(|path| touch(path)).collect();
            results.into_iter().collect()
        })
    }

    fn remove(&self, path: PathBuf) -> Answer<()> {
        let stored = self.stored.clone();
        aside(move || {
            // Only the sandboxes of a former agent are not removed one by one.
            let removed = if stored.is_agent_folder(&path) {
                sandboxes(&path).into_iter().map(|it| it.1).collect()
            } else {
                vec![path.clone()]
            };
            let result = containerizer::remove_tree(&path);
            let now = SystemTime::UNIX_EPOCH
                .elapsed()
                .unwrap_or_default()
                .as_secs();
            let mut removed = removed.iter().filter(|it| !it.exists());
            if let Err(error) = removed.try_for_each(|it| stored.note_removal(it, now)) {
                tracing::warn!("cannot list the removal of '{}': {error}", path.display());
            }
            result.map_err(|error| error.to_string())
        })
    }

    fn create_volumes(&self, folders: Vec<VolumeFolder>) -> Answer<()> {
        let is_mounted = self.mounts_volumes;
        aside(move || {
            folders
                .iter()
                .try_for_each(|it| volumes::create(it, is_mounted))
        })
    }

    fn erase_volumes(&self, folders: Vec<VolumeFolder>) -> Answer<()> {
        aside(move || folders.iter().try_for_each(volumes::erase))
    }
}

pub(crate) fn aside<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Answer<T> {
    let working = spawn_blocking(work);
    Box::pin(async {
        working
            .await
            .unwrap_or_else(|_| Err("the agent is shutting down".to_owned()))
    })
}

fn touch(path: &Path) -> Result<(), String> {
    let now = Timespec {
        tv_sec: 0,
        tv_nsec: UTIME_NOW,
    };
    let times = Timestamps {
        last_access: now,
        last_modification: now,
    };
    match utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(error) => Err(format!(
            "cannot set the time of '{}': {error}",
            path.display()
        )),
    }
}

fn former(path: &Path) -> io::Result<Vec<(AgentId, Duration)>> {
    let now = SystemTime::now();
    let mut found = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else {
            continue;
        };
        if entry.file_type()?.is_dir() {
            let changed = last_change(&entry.path(), SANDBOX_DEPTH);
            // If the clock was set back, the age is zero, and the folder is kept.
            let age = now.duration_since(changed).unwrap_or_default();
            found.push((AgentId::from(name), age));
        }
    }
    Ok(found)
}

/// Returns the sandboxes `frameworks/F/executors/E/runs/C` in the directory of an agent, with their paths.
fn sandboxes(agent: &Path) -> Vec<(FoundSandbox, PathBuf)> {
    let now = SystemTime::now();
    let mut found = Vec::new();
    for (framework, path) in folders(&agent.join("frameworks")) {
        for (executor, path) in folders(&path.join("executors")) {
            for (container, path) in folders(&path.join("runs")) {
                let sandbox = FoundSandbox {
                    framework_id: framework.as_str().into(),
                    executor_id: executor.as_str().into(),
                    container_id: container.into(),
                    age: now
                        .duration_since(last_change(&path, 0))
                        .unwrap_or_default(),
                    ended_tasks: Vec::new(),
                };
                found.push((sandbox, path));
            }
        }
    }
    found
}

/// Returns the names and paths of the folders in a directory. Symbolic links are none.
pub(crate) fn folders(path: &Path) -> Vec<(String, PathBuf)> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let folders = folders.filter_map(|entry| {
        let name = entry.file_name().into_string().ok()?;
        Some((name, entry.path()))
    });
    folders.collect()
}

/// Returns the time of the last change in a directory and in those up to `depth` levels below.
fn last_change(path: &Path, depth: usize) -> SystemTime {
    let own = fs::symlink_metadata(path).and_then(|found| found.modified());
    let own = own.unwrap_or(SystemTime::UNIX_EPOCH);
    let below = match depth
        .checked_sub(1)
        .map(|depth| (depth, fs::read_dir(path)))
    {
        Some((depth, Ok(entries))) => entries
            .flatten()
            .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
            .map(|entry| last_change(&entry.path(), depth))
            .max(),
        _ => None,
    };
    below.map_or(own, |below| own.max(below))
}

/// A disk for simulations. It is always empty, and all operations succeed.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoDisk;

impl Disk for NoDisk {
    fn usage(&self, _: &Path) -> Answer<f64> {
        Box::pin(async { Ok(0.0) })
    }

    fn create(&self, _: PathBuf) -> Answer<()> {
        Box::pin(async { Ok(()) })
    }

    fn former(&self, _: PathBuf) -> Answer<Vec<(AgentId, Duration)>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn sandboxes(&self, _: PathBuf) -> Answer<Vec<FoundSandbox>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    fn remove(&self, _: PathBuf) -> Answer<()> {
        Box::pin(async { Ok(()) })
    }

    fn create_volumes(&self, _: Vec<VolumeFolder>) -> Answer<()> {
        Box::pin(async { Ok(()) })
    }

    fn erase_volumes(&self, _: Vec<VolumeFolder>) -> Answer<()> {
        Box::pin(async { Ok(()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_created_measured_and_removed() {
        let work = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(work.path()).unwrap();
        let folder = work.path().join("a/b");
        runtime::run(async {
            disk.create(folder.clone()).await.unwrap();
            assert!(folder.is_dir());
            let usage = disk.usage(&folder).await.unwrap();
            assert!((0.0..=1.0).contains(&usage), "{usage}");
            disk.remove(work.path().join("a")).await.unwrap();
            assert!(!work.path().join("a").exists());
            assert!(disk.usage(&folder).await.is_err());
        });
    }

    #[test]
    fn a_work_directory_can_only_be_used_by_one_agent() {
        let work = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(work.path()).unwrap();
        let error = RealDisk::open(work.path()).unwrap_err();
        assert!(error.to_string().contains("another agent"), "{error}");
        drop(disk);
        assert!(RealDisk::open(work.path()).is_ok());
    }

    #[test]
    fn former_agents_are_as_old_as_their_last_run() {
        let work = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(work.path()).unwrap();
        let agents = work.path().join("slaves");
        let day = Duration::from_secs(24 * 3600);
        let long_ago = SystemTime::now() - 10 * day;
        runtime::run(async {
            assert_eq!(disk.former(agents.clone()).await, Ok(Vec::new()));
            let run = agents.join("S0/frameworks/F0/executors/E0/runs/C0");
            fs::create_dir_all(&run).unwrap();
            fs::write(agents.join("stray"), "").unwrap();
            for folder in run.ancestors().take(7) {
                File::open(folder).unwrap().set_modified(long_ago).unwrap();
            }
            let found = disk.former(agents.clone()).await.unwrap();
            assert_eq!(found.len(), 1);
            assert_eq!(found[0].0.as_str(), "S0");
            assert!(found[0].1 >= 10 * day, "{found:?}");

            disk.touch(vec![run.join("missing"), run]).await.unwrap();
            let found = disk.sandboxes(agents.join("S0")).await.unwrap();
            assert!(found[0].age < day, "{found:?}");
            let found = disk.former(agents).await.unwrap();
            assert!(found[0].1 < day, "{found:?}");
        });
    }
}
