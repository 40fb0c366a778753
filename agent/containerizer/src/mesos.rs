//! The containerizer named `mesos`, which runs containers as processes of this machine.

mod destroy;
mod memory_limit;
mod recover;
mod start;
mod watch;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use messages::v1;
use model::ids::ContainerId;
use rustix::process::{Pid, Rlimit, Signal, kill_process};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::containerizer::{
    Answer, ContainerConfig, ContainerResources, Containerizer, Counters, DestroyError,
    LaunchError, Launched, Limitation, RecoverError, Termination, UsageError, Usages,
};
use crate::fetch::Fetcher;
use crate::group_task::{self, GroupTask};
use crate::isolator::{Container, Isolator, IsolatorError};
use crate::isolators::{IsolatorOptions, Isolators, IsolatorsError};
use crate::logs::Logrotate;
use crate::machine;
use crate::process::Process;
use crate::process_table::{self, ProcessTable};
use crate::records::{RecordError, Records};
use crate::remove_tree::RemoveError;
use crate::sandbox;
use crate::session::{self, Session, SessionFiles, WindowSize};
use crate::table::{Found, Table};

/// Maximum number of containers that are started at the same time. More would compete for the same
/// processors and disk.
const MAX_STARTS_AT_ONCE: usize = 8;

/// Settings of a [`MesosContainerizer`].
#[derive(Debug, Clone)]
pub struct Options {
    /// `--launcher_dir`: the folder with `mesos-containerizer` and `mesos-fetcher`.
    pub launcher_dir: PathBuf,
    /// The folder for the records of running containers.
    pub runtime_dir: PathBuf,
    /// `--frameworks_home`, with which relative URIs start.
    pub frameworks_home: Option<String>,
    /// `--hadoop_home`: the folder with `bin/hadoop`, in place of the variable `HADOOP_HOME`.
    pub hadoop_home: Option<PathBuf>,
    /// `--fetcher_stall_timeout`: the time after which a download without progress fails.
    pub fetcher_stall_timeout: Duration,
    /// `--fetcher_cache_dir`: the folder with a cache of fetched files for each user.
    pub fetcher_cache_dir: PathBuf,
    /// `--fetcher_cache_size`: the maximum size of each cache in bytes.
    pub fetcher_cache_bytes: u64,
    /// `--max_container_log_size`: the size in bytes at which `stdout` and `stderr` are rotated.
    pub max_log_bytes: u64,
    /// The module that `--container_logger` selects. Its limits replace `max_log_bytes`.
    pub logrotate: Option<Logrotate>,
    /// Settings of the isolators.
    pub isolators: IsolatorOptions,
    /// The soft and the hard limit on open files of containers that request none.
    pub open_files: (u64, u64),
}

/// The reason why a containerizer can't be created.
#[derive(Debug, thiserror::Error)]
pub enum CreateError {
    /// A helper program is missing.
    #[error(
        "'{}' is not there or cannot be executed; \
         --launcher_dir must name the directory of Mesos' helper programs", .0.display()
    )]
    Helper(PathBuf),
    /// The kernel doesn't describe processes and their files in `/proc`.
    #[error("the agent cannot read /proc/self/fdinfo; mount /proc: {0}")]
    Kernel(rustix::io::Errno),
    /// The isolators can't be used.
    #[error(transparent)]
    Isolators(#[from] IsolatorsError),
    /// The records of containers can't be used.
    #[error(transparent)]
    Records(#[from] RecordError),
}

/// Answer to those who ask an agent that is about to exit.
const STOPPING: &str = "the agent is shutting down";

/// Runs containers as processes.
#[derive(Debug, Clone)]
pub struct MesosContainerizer {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    fetcher: Fetcher,
    isolators: Isolators,
    records: Records,
    open_files: Rlimit,
    max_log_bytes: u64,
    logrotate: Option<Logrotate>,
    table: Mutex<Table>,
    /// Permits to start containers.
    starts: Semaphore,
    /// The one permit to measure containers. A flood of requests would otherwise take the threads of launches.
    measurements: Semaphore,
    destroy_errors: AtomicU64,
    fetches_succeeded: AtomicU64,
    fetches_failed: AtomicU64,
}

impl MesosContainerizer {
    /// Creates a containerizer.
    ///
    /// # Errors
    ///
    /// Fails if `/proc` or the launch helper is missing, or an isolator can't be used.
    pub fn new(options: Options) -> Result<Self, CreateError> {
        machine::check(&options)?;
        let (soft, hard) = options.open_files;
        let shared = Shared {
            fetcher: Fetcher {
                launcher_dir: options.launcher_dir,
                frameworks_home: options.frameworks_home,
                hadoop_home: options.hadoop_home,
                stall_timeout: options.fetcher_stall_timeout,
                cache_dir: options.fetcher_cache_dir,
                cache_bytes: options.fetcher_cache_bytes,
            },
            isolators: Isolators::open(&options.isolators)?,
            records: Records::open(options.runtime_dir)?,
            open_files: Rlimit {
                current: Some(soft),
                maximum: Some(hard),
            },
            max_log_bytes: options.max_log_bytes,
            logrotate: options.logrotate,
            table: Mutex::default(),
            starts: Semaphore::new(MAX_STARTS_AT_ONCE),
            measurements: Semaphore::new(1),
            destroy_errors: AtomicU64::new(0),
            fetches_succeeded: AtomicU64::new(0),
            fetches_failed: AtomicU64::new(0),
        };
        Ok(Self {
            shared: Arc::new(shared),
        })
    }

    /// Begins to launch a container, with the files of its session if it is one.
    fn begin(
        &self,
        mut config: ContainerConfig,
        files: Option<SessionFiles>,
    ) -> Answer<Result<Launched, LaunchError>> {
        if let Some(parent) = config.container_id.parent() {
            let directory = self.shared.table().running_ancestor(&config.container_id);
            let Some(directory) = directory.map(|ancestor| ancestor.directory) else {
                return Box::pin(async { Err(LaunchError::NoParent(parent)) });
            };
            config.directory = match config.is_session {
                true => directory,
                false => sandbox::nested(&directory, config.container_id.leaf()),
            };
        }
        let (id, directory) = (&config.container_id, &config.directory);
        let mut table = self.shared.table();
        if !table.add(id, directory, config.resources, config.in_docker) {
            let error = LaunchError::Exists(config.container_id);
            return Box::pin(async { Err(error) });
        }
        drop(table);
        let launching = tokio::spawn(Arc::clone(&self.shared).launch(config, files));
        Box::pin(async { launching.await.unwrap_or(Err(LaunchError::Stopping)) })
    }

    /// Returns whether a container has not ended.
    pub(crate) fn lives(&self, id: &ContainerId) -> bool {
        self.shared.table().lives(id)
    }

    /// Returns the present memory limit of a container.
    pub(crate) fn max_mem_bytes(&self, id: &ContainerId) -> Option<u64> {
        let (container, _) = self.shared.table().running(id)?;
        let resources = *container.resources.borrow();
        resources.max_mem_bytes()
    }

    /// Remembers the memory limit that an operator has set for a container.
    pub(crate) fn record_memory_limit(
        &self,
        id: &ContainerId,
        bytes: u64,
    ) -> Answer<Result<(), String>> {
        let (shared, id) = (Arc::clone(&self.shared), id.clone());
        let recording = spawn_blocking(move || shared.record_memory_limit(&id, bytes));
        Box::pin(async { recording.await.unwrap_or_else(|_| Err(STOPPING.to_owned())) })
    }

    /// Returns whether a container that has not ended runs its task in Docker.
    pub(crate) fn is_in_docker(&self, id: &ContainerId) -> bool {
        self.shared.table().is_in_docker(id)
    }
}

impl Containerizer for MesosContainerizer {
    fn recover(
        &self,
        known: BTreeSet<ContainerId>,
    ) -> Answer<Result<BTreeSet<ContainerId>, RecoverError>> {
        Box::pin(Arc::clone(&self.shared).recover(known))
    }

    fn launch(&self, config: ContainerConfig) -> Answer<Result<Launched, LaunchError>> {
        self.begin(config, None)
    }

    fn open_session(
        &self,
        config: ContainerConfig,
        terminal: Option<WindowSize>,
    ) -> Answer<Result<Session, LaunchError>> {
        let (session, files) = match session::create(terminal) {
            Ok(created) => created,
            Err(error) => return Box::pin(async { Err(LaunchError::Session(error)) }),
        };
        let config = ContainerConfig {
            is_session: true,
            ..config
        };
        let launching = self.begin(config, Some(files));
        Box::pin(async { launching.await.map(|_| session) })
    }

    fn limit_memory(&self, container: &ContainerId, bytes: u64) -> Answer<Result<(), String>> {
        let (shared, id) = (Arc::clone(&self.shared), container.clone());
        let limiting = spawn_blocking(move || shared.limit_memory(&id, bytes));
        Box::pin(async { limiting.await.unwrap_or_else(|_| Err(STOPPING.to_owned())) })
    }

    fn signal(&self, container: &ContainerId, signal: i32) -> bool {
        let Some((_, process)) = self.shared.table().running(container) else {
            return false;
        };
        let pid = process_table::inner_process(process.id()).ok();
        let signal = Signal::from_named_raw(signal);
        if let (Some(pid), Some(signal)) = (pid.and_then(|it| Pid::from_raw(it.pid)), signal) {
            // It may have ended.
            let _ = kill_process(pid, signal);
        }
        true
    }

    fn remove_sandbox(&self, container: &ContainerId) -> Answer<Result<(), RemoveError>> {
        let directory = |id: ContainerId| Some(self.shared.table().running(&id)?.0.directory);
        let folders = directory(container.root()).zip(container.parent().and_then(directory));
        let name = container.leaf().to_owned();
        Box::pin(async move {
            let Some((outermost, parent)) = folders else {
                return Ok(());
            };
            let removing =
                spawn_blocking(move || sandbox::remove_nested(&outermost, &parent, &name));
            removing.await.unwrap_or(Ok(()))
        })
    }

    fn runs(&self, container: &ContainerId) -> bool {
        self.shared.table().running(container).is_some()
    }

    fn logs(&self, container: &ContainerId) -> Answer<Option<[Option<File>; 2]>> {
        let (shared, id) = (Arc::clone(&self.shared), container.clone());
        let opening = spawn_blocking(move || shared.open_logs(&id));
        Box::pin(async { opening.await.ok().flatten() })
    }

    fn wait(&self, container: &ContainerId) -> Answer<Option<Termination>> {
        let found = self.shared.table().find(container);
        if found.is_some() || container.parent().is_none() {
            return Box::pin(end(found));
        }
        let (shared, id) = (Arc::clone(&self.shared), container.clone());
        let finding = spawn_blocking(move || {
            let (_, task) = shared.group_task(&id)?;
            Process::find(task.process).ok().flatten()
        });
        Box::pin(async {
            finding.await.ok().flatten()?.exited().await.ok()?;
            // Only its executor knows more.
            Some(Termination::default())
        })
    }

    fn destroy(
        &self,
        container: &ContainerId,
    ) -> Answer<Result<Option<Termination>, DestroyError>> {
        let destroying = tokio::spawn(Arc::clone(&self.shared).destroy(container.clone()));
        Box::pin(async { destroying.await.unwrap_or(Err(DestroyError::Stopping)) })
    }

    fn update(
        &self,
        container: &ContainerId,
        resources: ContainerResources,
    ) -> Result<(), IsolatorError> {
        let Some(resources) = self.shared.table().set_resources(container, resources) else {
            return Ok(());
        };
        let mut isolators = self.shared.isolators.all.iter();
        let updated = isolators.try_for_each(|one| match one.update(container, &resources) {
            // An executor may keep memory after a task has ended. That must not end its other tasks.
            Err(error @ IsolatorError::MemoryInUse { .. }) => {
                tracing::warn!(%container, "keeping the former memory limit: {error}");
                Ok(())
            }
            updated => updated,
        });
        // The files vanish with the container.
        updated.or_else(|error| match self.shared.table().running(container) {
            Some(_) => Err(error),
            None => Ok(()),
        })
    }

    fn limitation(&self, container: &ContainerId) -> Option<Limitation> {
        let found = self.shared.table().find(container);
        match found {
            Some(Found::Ended(termination)) => termination.limitation,
            _ => self.shared.limitation(container),
        }
    }

    fn usage(&self, containers: &[ContainerId]) -> Answer<Result<Usages, UsageError>> {
        let running: Vec<_> = {
            let table = self.shared.table();
            containers
                .iter()
                .filter_map(|id| table.running(id))
                .collect()
        };
        let shared = Arc::clone(&self.shared);
        let measuring = tokio::spawn(async move {
            let _permit = shared.measurements.acquire().await;
            let shared = Arc::clone(&shared);
            let measuring = spawn_blocking(move || shared.usages(running));
            measuring.await.unwrap_or(Err(UsageError::Stopping))
        });
        Box::pin(async { measuring.await.unwrap_or(Err(UsageError::Stopping)) })
    }

    fn status(&self, container: &ContainerId) -> Option<v1::ContainerStatus> {
        let (_, process) = self.shared.table().running(container)?;
        Some(v1::ContainerStatus {
            container_id: Some(container.to_proto()),
            executor_pid: u32::try_from(process.id().pid).ok(),
            ..v1::ContainerStatus::default()
        })
    }

    fn counters(&self) -> Counters {
        Counters {
            destroy_errors: self.shared.destroy_errors.load(Ordering::Relaxed),
            fetches_succeeded: self.shared.fetches_succeeded.load(Ordering::Relaxed),
            fetches_failed: self.shared.fetches_failed.load(Ordering::Relaxed),
        }
    }
}

/// Waits for the end of a container.
async fn end(found: Option<Found>) -> Option<Termination> {
    match found? {
        Found::Ended(termination) => Some(termination),
        Found::Living(mut end) => end.wait_for(Option::is_some).await.ok()?.clone(),
    }
}

impl Shared {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Finds a task that shares its executor with others. Returns the executor's container, too. Blocks.
    fn group_task(&self, id: &ContainerId) -> Option<(Container, GroupTask)> {
        let (executor, process) = self.table().running(&id.parent()?)?;
        let table = ProcessTable::read().ok()?;
        let processes = &self.isolators.processes;
        let members = processes.members(&executor.id, process.id(), &table);
        let task = group_task::find(id, &executor.directory, &members)?;
        Some((executor, task))
    }

    /// Opens `stdout` and `stderr` of a container, or of a task that shares its executor with others. Blocks.
    fn open_logs(&self, id: &ContainerId) -> Option<[Option<File>; 2]> {
        let running = self.table().running(id);
        let folder = match running {
            Some((container, _)) => container.directory,
            None => {
                let (executor, task) = self.group_task(id)?;
                executor.directory.join(task.folder)
            }
        };
        let (outermost, _) = self.table().running(&id.root())?;
        let folder = sandbox::open_folder(&outermost.directory, &folder).ok()?;
        Some(["stdout", "stderr"].map(|name| sandbox::open_file(&folder, name)))
    }

    /// Returns the isolators that limit and measure a container. Nested ones share the limits of their parent.
    fn isolators_of(&self, id: &ContainerId) -> &[Box<dyn Isolator>] {
        match id.parent() {
            None => &self.isolators.all,
            Some(_) => &[],
        }
    }

    /// Measures containers, each with its first process. Blocks.
    fn usages(&self, containers: Vec<(Container, Arc<Process>)>) -> Result<Usages, UsageError> {
        let table = ProcessTable::read()?;
        let usages = containers.into_iter().map(|(container, process)| {
            let usage = self.usage(&container, &process, &table);
            (container.id, usage)
        });
        Ok(usages.collect())
    }

    fn usage(
        &self,
        container: &Container,
        process: &Process,
        table: &ProcessTable,
    ) -> v1::ResourceStatistics {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let resources = *container.resources.borrow();
        let mut usage = v1::ResourceStatistics {
            timestamp: now.map_or(0.0, |now| now.as_secs_f64()),
            cpus_limit: resources.max_cpus(),
            mem_limit_bytes: resources.max_mem_bytes(),
            ..v1::ResourceStatistics::default()
        };
        let processes = &self.isolators.processes;
        let members = processes.members(&container.id, process.id(), table);
        for isolator in &self.isolators.all {
            isolator.usage(container, &members, &mut usage);
        }
        usage
    }
}
