//! The containerizer named `mesos`, which runs containers as processes of this machine.

mod destroy;
mod exits;
mod last_output;
mod pipeline;
mod recover;
mod signal;
mod update;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::future::ready;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use extensions::images::{FilesId, Outcome, Resolve};
use messages::v1;
use model::ids::ContainerId;
use model::sandbox::SHARED_UPLOADS;
use rustix::process::{Rlimit, Signal, geteuid};
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::blocking;
use crate::container::{Container, Kind};
use crate::containerizer::{
    Answer, ContainerConfig, Containerizer, Counters, DestroyError, LaunchError, Launched,
    Limitation, NetworkLoad, RecoverError, ReportProgress, Termination, UploadSource, UsageError,
    Usages,
};
use crate::fetch::Fetcher;
use crate::footprint::{self, Footprints};
use crate::isolator::{Isolator, IsolatorError};
use crate::isolators::{IsolatorOptions, Isolators, IsolatorsError};
use crate::launcher::{HelperProgram, Processes};
use crate::logs::Logrotate;
use crate::machine;
use crate::process::ProcessId;
use crate::process_table::{ProcessTable, first_child};
use crate::provisioner::{ImageError, ImageOptions, Provisioner};
use crate::records::{RecordError, Records};
use crate::remove_tree::RemoveError;
use crate::resources::ContainerResources;
use crate::sandbox;
use crate::session::{self, Session, SessionFiles, WindowSize};
use crate::table::Table;
use exits::Exits;
use pipeline::Pipeline;

/// Maximum number of containers that are started at the same time. More would compete for the same
/// processors and disk.
const MAX_STARTS_AT_ONCE: usize = 8;

/// The isolators that limit a nested container which doesn't share its parent's cgroups.
const NESTED_LIMITS: [&str; 2] = ["cgroups/cpu", "cgroups/mem"];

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
    /// Images can't be provided.
    #[error(transparent)]
    Images(#[from] ImageError),
    /// The records of containers can't be used.
    #[error(transparent)]
    Records(#[from] RecordError),
}

/// Runs containers as processes.
#[derive(Debug, Clone)]
pub struct MesosContainerizer {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    helper: HelperProgram,
    fetcher: Fetcher,
    processes: Processes,
    isolators: Isolators,
    provisioner: Provisioner,
    records: Records,
    exits: Exits,
    open_files: Rlimit,
    max_log_bytes: u64,
    logrotate: Option<Logrotate>,
    table: Mutex<Table>,
    /// Permits to start containers.
    starts: Arc<Semaphore>,
    /// The one permit to measure containers. A flood of requests would otherwise take the threads of launches.
    measurements: Arc<Semaphore>,
    destroy_errors: AtomicU64,
    fetches_succeeded: AtomicU64,
    fetches_failed: AtomicU64,
}

impl MesosContainerizer {
    /// Creates a containerizer that provides no images.
    ///
    /// # Errors
    ///
    /// Fails if `/proc` or the launch helper is missing, or an isolator can't be used.
    pub fn new(options: Options) -> Result<Self, CreateError> {
        Self::with_images(options, None)
    }

    /// Creates a containerizer, which provides images if it has settings for them.
    ///
    /// # Errors
    ///
    /// Fails like [`new`](Self::new), or if the store or the backend for images can't be used.
    pub fn with_images(
        mut options: Options,
        images: Option<ImageOptions>,
    ) -> Result<Self, CreateError> {
        machine::check(&options)?;
        options.isolators.isolation.serves_images = images.is_some() && geteuid().is_root();
        let processes = Processes::open(&options.isolators)?;
        let isolators = Isolators::open(&options.isolators, processes.cgroups())?;
        Self::with(options, images, processes, isolators)
    }

    fn with(
        options: Options,
        images: Option<ImageOptions>,
        processes: Processes,
        isolators: Isolators,
    ) -> Result<Self, CreateError> {
        let (soft, hard) = options.open_files;
        let shared = Shared {
            helper: HelperProgram::new(&options.launcher_dir),
            fetcher: Fetcher {
                launcher_dir: options.launcher_dir,
                frameworks_home: options.frameworks_home,
                hadoop_home: options.hadoop_home,
                stall_timeout: options.fetcher_stall_timeout,
                cache_dir: options.fetcher_cache_dir,
                cache_bytes: options.fetcher_cache_bytes,
                uploads: std::sync::OnceLock::new(),
            },
            processes,
            isolators,
            provisioner: Provisioner::open(&options.isolators.work_dir, images)?,
            exits: Exits::new(options.runtime_dir.clone()),
            records: Records::open(options.runtime_dir)?,
            open_files: Rlimit {
                current: Some(soft),
                maximum: Some(hard),
            },
            max_log_bytes: options.max_log_bytes,
            logrotate: options.logrotate,
            table: Mutex::default(),
            starts: Arc::new(Semaphore::new(MAX_STARTS_AT_ONCE)),
            measurements: Arc::new(Semaphore::new(1)),
            destroy_errors: AtomicU64::new(0),
            fetches_succeeded: AtomicU64::new(0),
            fetches_failed: AtomicU64::new(0),
        };
        Ok(Self {
            shared: Arc::new(shared),
        })
    }

    /// Adds a container to the table, and starts the pipeline of its launch.
    pub(crate) fn launch_as(
        &self,
        kind: Kind,
        mut config: ContainerConfig,
        session: Option<SessionFiles>,
    ) -> Answer<Result<Launched, LaunchError>> {
        let container = match self.shared.add(kind, &mut config) {
            Ok(container) => container,
            Err(error) => return Box::pin(ready(Err(error))),
        };
        let pipeline = Pipeline::new(Arc::clone(&self.shared), container, config, session);
        let launching = blocking::spawn_limited(&self.shared.starts, pipeline.run());
        Box::pin(async { launching.await.unwrap_or(Err(LaunchError::Stopping)) })
    }

    /// Returns a container that has not ended.
    pub(crate) fn living(&self, id: &ContainerId) -> Option<Arc<Container>> {
        self.shared.table().living(id)
    }

    fn running(&self, id: &ContainerId) -> Option<Arc<Container>> {
        self.shared.table().running(id)
    }
}

impl Containerizer for MesosContainerizer {
    fn recover(
        &self,
        known: BTreeSet<ContainerId>,
    ) -> Answer<Result<BTreeSet<ContainerId>, RecoverError>> {
        let recovering = Arc::clone(&self.shared).recover(known);
        Box::pin(async {
            let recovered = blocking::spawn(recovering).await;
            recovered.unwrap_or(Err(RecoverError::Stopping))
        })
    }

    fn launch(&self, config: ContainerConfig) -> Answer<Result<Launched, LaunchError>> {
        match config.container_id.parent() {
            None => self.launch_as(Kind::Plain, config, None),
            Some(_) => self.launch_as(Kind::Nested, config, None),
        }
    }

    fn open_session(
        &self,
        config: ContainerConfig,
        terminal: Option<WindowSize>,
    ) -> Answer<Result<Session, LaunchError>> {
        let parent = config
            .container_id
            .parent()
            .and_then(|it| self.running(&it));
        let in_image =
            parent.filter(|it| terminal.is_some() && it.record.get().images.inside.is_some());
        let in_image = in_image.and_then(|it| Some(it.inner_process()?.pid));
        let (session, files) = match session::create(terminal, in_image) {
            Ok(created) => created,
            Err(error) => return Box::pin(ready(Err(LaunchError::Session(error)))),
        };
        let launching = self.launch_as(Kind::Session, config, Some(files));
        Box::pin(async { launching.await.map(|_| session) })
    }

    fn limit_memory(&self, id: &ContainerId, bytes: u64) -> Answer<Result<(), String>> {
        let (shared, container) = (Arc::clone(&self.shared), self.running(id));
        let not_running = Err(format!("container '{id}' does not run"));
        let limiting = blocking::spawn(async move {
            Some(shared.limit_memory(container.as_deref()?, bytes).await)
        });
        Box::pin(async { limiting.await.flatten().unwrap_or(not_running) })
    }

    fn signal(&self, id: &ContainerId, signal: i32) -> bool {
        let (Some(container), signal) = (self.living(id), Signal::from_named_raw(signal)) else {
            return false;
        };
        let ends = signal == Some(Signal::TERM) || signal == Some(Signal::KILL);
        if ends && container.cancel_launch() {
            return true;
        }
        let (shared, runs) = (Arc::clone(&self.shared), container.is_running());
        if let Some(signal) = signal.filter(|_| runs) {
            drop(spawn_blocking(move || shared.signal(&container, signal)));
        }
        runs
    }

    fn remove_sandbox(&self, id: &ContainerId) -> Answer<Result<(), RemoveError>> {
        let Some(parent) = id.parent().and_then(|parent| self.running(&parent)) else {
            return Box::pin(ready(Ok(())));
        };
        let (shared, id) = (Arc::clone(&self.shared), id.clone());
        let removing = spawn_blocking(move || {
            shared.exits.remove(&id);
            sandbox::remove_nested(&parent.root_sandbox, &parent.directory, id.leaf())
        });
        Box::pin(async { removing.await.unwrap_or(Ok(())) })
    }

    fn runs(&self, id: &ContainerId) -> bool {
        self.running(id).is_some()
    }

    fn logs(&self, id: &ContainerId) -> Answer<Option<[Option<File>; 2]>> {
        let (shared, id) = (Arc::clone(&self.shared), id.clone());
        let opening = spawn_blocking(move || shared.open_logs(&id));
        Box::pin(async { opening.await.ok().flatten() })
    }

    fn wait(&self, id: &ContainerId) -> Answer<Option<Termination>> {
        if let Some(container) = self.living(id) {
            return container.ended();
        }
        let ended = self.shared.table().ended(id);
        if ended.is_some() || id.parent().is_none() {
            return Box::pin(ready(ended));
        }
        let (shared, id) = (Arc::clone(&self.shared), id.clone());
        let finding = spawn_blocking(move || shared.exits.find(&id));
        Box::pin(async { finding.await.ok().flatten() })
    }

    fn destroy(&self, id: &ContainerId) -> Answer<Result<Option<Termination>, DestroyError>> {
        let Some(container) = self.living(id) else {
            return Box::pin(ready(Ok(self.shared.table().ended(id))));
        };
        let destroying = tokio::spawn(Arc::clone(&self.shared).destroy(container));
        Box::pin(async { destroying.await.unwrap_or(Err(DestroyError::Stopping)) })
    }

    fn update(
        &self,
        id: &ContainerId,
        resources: ContainerResources,
    ) -> Answer<Result<(), IsolatorError>> {
        let Some(container) = self.living(id) else {
            return Box::pin(ready(Ok(())));
        };
        container.set_resources(resources);
        // An executor is launched with the resources of its first task, which need not wait for another thread.
        let latest = Some(container.resources());
        if container.applied.try_lock().is_ok_and(|it| *it == latest) {
            return Box::pin(ready(Ok(())));
        }
        let shared = Arc::clone(&self.shared);
        let updating = blocking::spawn(async move { shared.apply_resources(&container).await });
        Box::pin(async { updating.await.unwrap_or(Ok(())) })
    }

    fn limitation(&self, id: &ContainerId) -> Option<Limitation> {
        match self.living(id) {
            Some(container) => self.shared.limitation(&container),
            None => self.shared.table().ended(id)?.limitation,
        }
    }

    fn is_vacant(&self, id: &ContainerId) -> bool {
        let Some(container) = self.running(id) else {
            return false;
        };
        // An earlier agent may have had other isolators.
        let Some(executor) = container.executor.get() else {
            return false;
        };
        let uploads = container.directory.join(SHARED_UPLOADS);
        // An executor adopts the orphans of its task, so any process that is left descends from one of its children.
        first_child(executor.pid).is_err_and(|error| error.kind() == ErrorKind::NotFound)
            && (!executor.has_fetched || uploads.symlink_metadata().is_ok())
            && self.shared.table().nested_in(id).is_empty()
            && self
                .shared
                .isolators
                .all()
                .all(|it| it.is_vacant(&container))
    }

    fn usage(&self, ids: &[ContainerId]) -> Answer<Result<Usages, UsageError>> {
        let running: Vec<_> = ids.iter().filter_map(|id| self.running(id)).collect();
        let shared = Arc::clone(&self.shared);
        let measuring = async move { shared.usages(&running) };
        let measuring = blocking::spawn_limited(&self.shared.measurements, measuring);
        Box::pin(async { measuring.await.unwrap_or(Err(UsageError::Stopping)) })
    }

    fn held_memory(&self, ids: &[ContainerId]) -> Answer<BTreeMap<ContainerId, u64>> {
        let running: Vec<_> = ids.iter().filter_map(|id| self.running(id)).collect();
        let shared = Arc::clone(&self.shared);
        let measure = move |container: Arc<Container>| {
            let mut isolators = shared.isolators.all();
            let bytes = isolators.find_map(|it| it.held_memory(&container))?;
            Some((container.id.clone(), bytes))
        };
        let reading = spawn_blocking(|| running.into_iter().filter_map(measure).collect());
        Box::pin(async { reading.await.unwrap_or_default() })
    }

    fn footprints(&self, ids: &[ContainerId], work_dir: &Path) -> Answer<Footprints> {
        // One that is being launched counts too, since its fetcher writes to the sandbox.
        let living: Vec<_> = ids.iter().filter_map(|id| self.living(id)).collect();
        let (shared, work_dir) = (Arc::clone(&self.shared), work_dir.to_owned());
        let mut volumes = Default::default();
        let measure = move |it: Arc<Container>| {
            let nested = shared.table().nested_in(&it.id);
            (
                it.id.clone(),
                footprint::measure(&it, &nested, &work_dir, &mut volumes),
            )
        };
        let walking = spawn_blocking(|| living.into_iter().map(measure).collect());
        Box::pin(async { walking.await.unwrap_or_default() })
    }

    fn status(&self, id: &ContainerId) -> Option<v1::ContainerStatus> {
        let container = self.running(id)?;
        let first = first_process(&container)?;
        let mut status = v1::ContainerStatus {
            container_id: Some(id.to_proto()),
            executor_pid: u32::try_from(first.pid).ok(),
            ..v1::ContainerStatus::default()
        };
        for isolator in self.shared.isolators.all() {
            isolator.status(&container, &mut status);
        }
        Some(status)
    }

    fn stage_times(&self, id: &ContainerId) -> Vec<(String, Duration)> {
        let container = self.shared.table().living(id);
        let times = container.and_then(|it| it.stage_times.lock().ok().map(|times| times.clone()));
        times.unwrap_or_default()
    }

    fn network_load(&self) -> NetworkLoad {
        let mut isolators = self.shared.isolators.all();
        isolators
            .find_map(Isolator::network_load)
            .unwrap_or_default()
    }

    fn routers(&self) -> Option<Arc<dyn agent_network::Routers>> {
        self.shared.isolators.networks()?.routers()
    }

    fn use_networks(&self, actor: agent_network::Handle) {
        if let Some(isolator) = self.shared.isolators.networks() {
            isolator.use_networks(actor);
        }
    }

    fn use_uploads(&self, source: Box<dyn UploadSource>) {
        self.shared.fetcher.uploads.get_or_init(|| source);
    }

    fn resolve_image(&self, request: Resolve, report: ReportProgress) -> Answer<Outcome> {
        let shared = Arc::clone(&self.shared);
        let resolving =
            blocking::spawn(async move { shared.provisioner.resolve(&request, report).await });
        Box::pin(async { resolving.await.unwrap_or(Outcome::Pending(String::new())) })
    }

    fn release_files(&self, ids: BTreeSet<FilesId>) -> Answer<bool> {
        let shared = Arc::clone(&self.shared);
        let releasing = blocking::spawn(async move { shared.provisioner.release(&ids) });
        Box::pin(async { releasing.await.unwrap_or(false) })
    }

    fn provisioner(&self) -> Option<&Provisioner> {
        Some(&self.shared.provisioner)
    }

    fn counters(&self) -> Counters {
        Counters {
            destroy_errors: self.shared.destroy_errors.load(Ordering::Relaxed),
            fetches_succeeded: self.shared.fetches_succeeded.load(Ordering::Relaxed),
            fetches_failed: self.shared.fetches_failed.load(Ordering::Relaxed),
        }
    }
}

fn first_process(container: &Container) -> Option<ProcessId> {
    container.process.get().map(|process| process.id())
}

impl Shared {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a container to the table. Sets the sandbox of one that is nested in another.
    fn add(&self, kind: Kind, config: &mut ContainerConfig) -> Result<Arc<Container>, LaunchError> {
        let id = config.container_id.clone();
        // An executor repeats a launch if the agent has died before it responded.
        if self.exits.find(&id).is_some() {
            return Err(LaunchError::Exists(id));
        }
        // Held to the end, so that a parent that is being destroyed either refuses its child or finds it.
        let mut table = self.table();
        let parent = table.running_parent(&id);
        match (&parent, id.parent()) {
            (None, None) => {}
            (None, Some(parent)) => return Err(LaunchError::NoParent(parent)),
            (Some(it), _) if kind == Kind::Session => config.directory.clone_from(&it.directory),
            (Some(it), _) => config.directory = sandbox::nested(&it.directory, id.leaf()),
        }
        let record = self.records.create(&id, kind, config.directory.clone());
        let container = Arc::new(Container::new(id, kind, record, parent));
        container.set_resources(config.resources.clone());
        match table.add(&container) {
            true => Ok(container),
            false => Err(LaunchError::Exists(container.id.clone())),
        }
    }

    /// Returns the isolators that limit a container. Most nested ones share the limits of their parent.
    fn limiting_isolators(&self, container: &Container) -> impl Iterator<Item = &dyn Isolator> {
        let isolators: Vec<_> = match container.kind {
            Kind::Plain | Kind::BesideDocker => self.isolators.all().collect(),
            Kind::Nested if container.record.get().has_own_limits => {
                let names = NESTED_LIMITS.iter();
                names.filter_map(|name| self.isolators.get(name)).collect()
            }
            Kind::Nested | Kind::Session => Vec::new(),
        };
        isolators.into_iter()
    }

    /// Opens `stdout` and `stderr` of a running container. Blocks.
    fn open_logs(&self, id: &ContainerId) -> Option<[Option<File>; 2]> {
        let container = self.table().running(id)?;
        let mut path = container.directory.clone();
        path.extend(container.task_folder());
        let folder = sandbox::open_folder(&container.root_sandbox, &path).ok()?;
        Some(["stdout", "stderr"].map(|name| sandbox::open_file(&folder, name)))
    }

    /// Measures containers. Blocks.
    fn usages(&self, containers: &[Arc<Container>]) -> Result<Usages, UsageError> {
        let table = ProcessTable::read()?;
        let measure = |it: &Arc<Container>| Some((it.id.clone(), self.usage(it, &table)?));
        Ok(containers.iter().filter_map(measure).collect())
    }

    fn usage(&self, container: &Container, table: &ProcessTable) -> Option<v1::ResourceStatistics> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let (resources, first) = (container.resources(), first_process(container)?);
        let mut usage = v1::ResourceStatistics {
            timestamp: now.map_or(0.0, |now| now.as_secs_f64()),
            cpus_limit: resources.max_cpus(),
            mem_limit_bytes: resources.max_mem_bytes(),
            ..v1::ResourceStatistics::default()
        };
        let mut members = self.processes.members(&container.id, first, table);
        let nested = self.table().nested_in(&container.id);
        for (nested, first) in nested
            .iter()
            .filter_map(|it| Some((it, first_process(it)?)))
        {
            members.extend(self.processes.members(&nested.id, first, table));
        }
        if self.processes.cgroups().is_some() {
            let threads = members.iter().map(|entry| entry.threads).sum::<u64>();
            usage.processes = u32::try_from(members.len()).ok();
            usage.threads = u32::try_from(threads).ok();
        }
        for isolator in self.isolators.all() {
            isolator.usage(container, &members, &mut usage);
        }
        Some(usage)
    }
}
