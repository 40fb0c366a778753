//! The containerizer named `docker`. The executor of a Docker task creates the task's container. Here are the
//! agent's duties: to run that executor, measure its Docker container, and remove what it leaves behind.
//!
//! The engine can hang. So nothing waits long for it, and whatever fails is repeated by the next sweep.

mod limits;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::File;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use docker::models::{ContainerStatsResponse, ContainerSummary, ContainerSummaryStateEnum};
use docker::query_parameters::{
    KillContainerOptionsBuilder, ListContainersOptionsBuilder, RemoveContainerOptionsBuilder,
    StatsOptionsBuilder,
};
use docker::{AGENT_LABEL, Docker, EXECUTOR_LABEL, container_id, container_name};
use extensions::images::{FilesId, Outcome, Resolve};
use futures_util::StreamExt as _;
use messages::v1::{self, ResourceStatistics, container_info};
use model::ids::ContainerId;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::cgroups::held_bytes;
use crate::container::Kind;
use crate::containerizer::{
    Answer, ContainerConfig, Containerizer, Counters, DestroyError, LaunchError, Launched,
    Limitation, NetworkLoad, RecoverError, ReportProgress, Termination, UploadSource, UsageError,
    Usages,
};
use crate::docker_session::DockerSession;
use crate::footprint::Footprints;
use crate::isolator::IsolatorError;
use crate::mesos::MesosContainerizer;
use crate::provisioner::Provisioner;
use crate::remove_tree::RemoveError;
use crate::resources::ContainerResources;
use crate::session::{Session, WindowSize};

/// Time for which the end of a container may wait for the engine.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for a measurement.
const USAGE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two sweeps.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Time for which the exit status of a command is remembered.
const SESSION_MEMORY: Duration = Duration::from_secs(60);

const NANOS_PER_SECOND: f64 = 1e9;

/// Settings of a [`DockerContainerizer`].
#[derive(Debug, Clone)]
pub struct DockerOptions {
    /// `--docker_socket`: the engine's socket.
    pub socket: String,
    /// The agent's work directory, by which its containers are found.
    pub work_dir: String,
    /// `--docker_remove_delay`: the time for which ended containers are kept.
    pub remove_delay: Duration,
    /// `--docker_kill_orphans`: kill containers whose executor has ended.
    pub kills_orphans: bool,
    /// `--cgroups_enable_cfs`: limit containers to the processors that they have requested.
    pub limits_cpus: bool,
}

/// Runs containers of type `DOCKER` in Docker, and all others as processes.
#[derive(Debug, Clone)]
pub struct DockerContainerizer {
    mesos: MesosContainerizer,
    options: DockerOptions,
    /// Commands in Docker containers.
    sessions: Arc<Mutex<BTreeMap<ContainerId, DockerSession>>>,
}

impl DockerContainerizer {
    /// Creates a containerizer that runs executors by `mesos`.
    pub fn new(mesos: MesosContainerizer, options: DockerOptions) -> Self {
        Self {
            mesos,
            options,
            sessions: Arc::default(),
        }
    }

    /// Returns whether a container that has not ended runs its task in Docker.
    fn is_docker(&self, id: &ContainerId) -> bool {
        let container = self.mesos.living(id);
        container.is_some_and(|it| it.kind == Kind::BesideDocker)
    }

    fn sessions(&self) -> MutexGuard<'_, BTreeMap<ContainerId, DockerSession>> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a command in a Docker container.
    async fn execute(
        self,
        config: ContainerConfig,
        terminal: Option<WindowSize>,
    ) -> Result<Session, LaunchError> {
        let user = extensions::session::user(&config.command);
        if user.is_some() && config.user.as_ref().is_some_and(|it| it != "root") {
            return Err(LaunchError::Unsupported(
                "in Docker, only a task of root can run a command as another user".to_owned(),
            ));
        }
        let id = config.container_id;
        let name = container_name(id.root().as_str());
        let client = self.connect().await.map_err(LaunchError::Start)?;
        let opened = DockerSession::open(client, &name, &config.command, terminal).await;
        let (session, io) = opened.map_err(LaunchError::Start)?;
        self.sessions().insert(id.clone(), session.clone());
        let mut end = session.end;
        tokio::spawn(async move {
            let _ = end.wait_for(Option::is_some).await;
            // Somebody may still ask for the exit status.
            sleep(SESSION_MEMORY).await;
            self.sessions().remove(&id);
        });
        Ok(io)
    }

    async fn connect(&self) -> Result<Docker, String> {
        let connected = docker::connect(&self.options.socket).await;
        connected.map_err(|error| error.to_string())
    }

    /// Kills the Docker container of a container whose executor has ended, and removes it if it isn't kept.
    async fn end(self, id: ContainerId) {
        let name = container_name(id.as_str());
        let ending = async {
            let client = self.connect().await?;
            match self.options.remove_delay.is_zero() {
                true => remove(&client, &name).await,
                false => kill(&client, &name).await,
            }
        };
        let ended = timeout(KILL_TIMEOUT, ending).await;
        let ended = ended.unwrap_or_else(|_| Err("the Docker engine does not respond".to_owned()));
        if let Err(error) = ended {
            warn!(container = %id, error, "cannot end a Docker container, trying again later");
        }
    }

    /// Looks after the engine's containers from time to time. Never returns.
    async fn sweep(self) {
        let mut ended = BTreeMap::new();
        loop {
            if let Err(error) = self.sweep_once(&mut ended).await {
                warn!("cannot look for old Docker containers: {error}");
            }
            sleep(SWEEP_INTERVAL.min(self.options.remove_delay.max(Duration::from_secs(1)))).await;
        }
    }

    /// Kills containers without an executor, and removes those that ended long ago. `ended` has the time at
    /// which each was first seen.
    async fn sweep_once(&self, ended: &mut BTreeMap<String, Instant>) -> Result<(), String> {
        let client = self.connect().await?;
        let label = format!("{AGENT_LABEL}={}", self.options.work_dir);
        let filters = HashMap::from([("label", vec![label])]);
        let options = ListContainersOptionsBuilder::new()
            .all(true)
            .filters(&filters);
        let found = client.list_containers(Some(options.build())).await;
        let found = found.map_err(|error| docker::explain(&error))?;
        let mut names = BTreeSet::new();
        for container in &found {
            let Some(name) = name(container) else {
                continue;
            };
            if container_id(name).is_some_and(|id| self.mesos.living(&id.into()).is_some()) {
                continue;
            }
            if is_alive(container) {
                if self.options.kills_orphans {
                    info!(name, "killing a Docker container without an executor");
                    kill(&client, name).await?;
                }
                continue;
            }
            let since = ended.entry(name.to_owned()).or_insert_with(Instant::now);
            if since.elapsed() >= self.options.remove_delay {
                remove(&client, name).await?;
            }
            names.insert(name.to_owned());
        }
        ended.retain(|name, _| names.contains(name));
        Ok(())
    }

    /// Gives the container of a framework's own executor the resources of all its tasks. Other executors set
    /// the limits of their containers themselves.
    async fn update_executor(self, id: ContainerId) {
        let name = container_name(id.as_str());
        let updating = async {
            let client = self.connect().await?;
            let found = client.inspect_container(&name, None).await;
            let found = found.map_err(|error| docker::explain(&error))?;
            let labels = found.config.and_then(|config| config.labels);
            let is_own = labels.is_some_and(|labels| labels.contains_key(EXECUTOR_LABEL));
            // The latest ones, because updates can overtake each other.
            let resources = self.mesos.living(&id).map(|it| it.resources());
            let Some(resources) = resources.filter(|_| is_own) else {
                return Ok(());
            };
            let present = found.host_config.unwrap_or_default();
            let update = limits::update(&present, &resources, self.options.limits_cpus);
            let updated = client.update_container(&name, update).await;
            updated.map_err(|error| docker::explain(&error))
        };
        if let Ok(Err(error)) = timeout(KILL_TIMEOUT, updating).await {
            warn!(container = %id, error, "cannot change the limits of a Docker container");
        }
    }

    async fn measure(self, ids: Vec<ContainerId>) -> Vec<(ContainerId, ContainerStatsResponse)> {
        let Ok(client) = self.connect().await else {
            return Vec::new();
        };
        let options = StatsOptionsBuilder::new()
            .stream(false)
            .one_shot(true)
            .build();
        let mut measured = Vec::new();
        for id in ids {
            let name = container_name(id.as_str());
            if let Some(Ok(stats)) = client.stats(&name, Some(options.clone())).next().await {
                measured.push((id, stats));
            }
        }
        measured
    }
}

fn name(container: &ContainerSummary) -> Option<&str> {
    let name = container.names.as_ref()?.first()?;
    Some(name.trim_start_matches('/'))
}

/// Returns whether a container has processes, or is about to get new ones by its restart policy.
fn is_alive(container: &ContainerSummary) -> bool {
    use ContainerSummaryStateEnum::{PAUSED, RESTARTING, RUNNING};
    matches!(container.state, Some(RUNNING | RESTARTING | PAUSED))
}

async fn set_memory(client: &Docker, id: &ContainerId, bytes: u64) -> Result<(), docker::Error> {
    let name = container_name(id.as_str());
    let present = client.inspect_container(&name, None).await?.host_config;
    let update = limits::set_memory(&present.unwrap_or_default(), bytes);
    client.update_container(&name, update).await
}

/// Kills a container. Succeeds if it doesn't run.
async fn kill(client: &Docker, name: &str) -> Result<(), String> {
    let options = KillContainerOptionsBuilder::new().signal("SIGKILL").build();
    ignore_missing(client.kill_container(name, Some(options)).await)
}

/// Removes a container with its anonymous volumes, also if it runs.
async fn remove(client: &Docker, name: &str) -> Result<(), String> {
    let options = RemoveContainerOptionsBuilder::new()
        .force(true)
        .v(true)
        .build();
    ignore_missing(client.remove_container(name, Some(options)).await)
}

/// Accepts that there is no such container, that it doesn't run, or that it is already being removed.
fn ignore_missing(result: Result<(), docker::Error>) -> Result<(), String> {
    match result {
        Err(docker::Error::DockerResponseServerError {
            status_code: 404 | 409,
            ..
        }) => Ok(()),
        result => result.map_err(|error| docker::explain(&error)),
    }
}

/// Replaces the measurements of an executor by those of its Docker container.
fn add_stats(usage: &mut ResourceStatistics, stats: &ContainerStatsResponse) {
    let seconds = |nanos: Option<u64>| nanos.map(|nanos| nanos as f64 / NANOS_PER_SECOND);
    if let Some(cpu) = stats
        .cpu_stats
        .as_ref()
        .and_then(|stats| stats.cpu_usage.as_ref())
    {
        usage.cpus_user_time_secs = seconds(cpu.usage_in_usermode);
        usage.cpus_system_time_secs = seconds(cpu.usage_in_kernelmode);
    }
    let cpu = stats.cpu_stats.as_ref();
    if let Some(throttling) = cpu.and_then(|cpu| cpu.throttling_data.as_ref()) {
        let count = |count: Option<u64>| u32::try_from(count?).ok();
        usage.cpus_nr_periods = count(throttling.periods);
        usage.cpus_nr_throttled = count(throttling.throttled_periods);
        usage.cpus_throttled_time_secs = seconds(throttling.throttled_time);
    }
    if let Some(memory) = &stats.memory_stats {
        usage.mem_total_bytes = memory.usage;
        usage.mem_limit_bytes = memory.limit;
        let detail = |name: &str| memory.stats.as_ref()?.get(name).copied();
        usage.mem_rss_bytes = detail("rss").or_else(|| detail("anon"));
        usage.mem_cache_bytes = detail("cache").or_else(|| detail("file"));
    }
    for network in stats.networks.iter().flat_map(HashMap::values) {
        let add = |sum: &mut Option<u64>, more: Option<u64>| {
            *sum = Some(sum.unwrap_or(0) + more.unwrap_or(0));
        };
        add(&mut usage.net_rx_bytes, network.rx_bytes);
        add(&mut usage.net_rx_packets, network.rx_packets);
        add(&mut usage.net_rx_errors, network.rx_errors);
        add(&mut usage.net_rx_dropped, network.rx_dropped);
        add(&mut usage.net_tx_bytes, network.tx_bytes);
        add(&mut usage.net_tx_packets, network.tx_packets);
        add(&mut usage.net_tx_errors, network.tx_errors);
        add(&mut usage.net_tx_dropped, network.tx_dropped);
    }
}

impl Containerizer for DockerContainerizer {
    fn recover(
        &self,
        known: BTreeSet<ContainerId>,
    ) -> Answer<Result<BTreeSet<ContainerId>, RecoverError>> {
        let ends_all = known.is_empty();
        let recovering = self.mesos.recover(known);
        let containerizer = self.clone();
        Box::pin(async move {
            let running = recovering.await?;
            if ends_all {
                // The agent may exit after this.
                let mut ended = BTreeMap::new();
                let _ = timeout(KILL_TIMEOUT, containerizer.sweep_once(&mut ended)).await;
            }
            tokio::spawn(containerizer.sweep());
            Ok(running)
        })
    }

    fn launch(&self, config: ContainerConfig) -> Answer<Result<Launched, LaunchError>> {
        let info = config.container_info.as_ref();
        let wants_docker = info.is_some_and(|it| it.r#type() == container_info::Type::Docker);
        let id = &config.container_id;
        // The executor beside Docker keeps the agent's rights, and a task can ask for a nested container.
        if id.parent().is_some() && (wants_docker || self.is_docker(&id.root())) {
            let text = "containers of Docker can't be nested, or contain nested ones".to_owned();
            return Box::pin(async { Err(LaunchError::Unsupported(text)) });
        }
        if wants_docker && info.is_some_and(extensions::networks::is_requested) {
            let text =
                "containers of Docker can't join a group's network; use the containerizer mesos";
            return Box::pin(async { Err(LaunchError::Unsupported(text.to_owned())) });
        }
        match wants_docker {
            true => self.mesos.launch_as(Kind::BesideDocker, config, None),
            false => self.mesos.launch(config),
        }
    }

    fn wait(&self, container: &ContainerId) -> Answer<Option<Termination>> {
        let session = self.sessions().get(container).cloned();
        if let Some(mut session) = session {
            return Box::pin(
                async move { session.end.wait_for(Option::is_some).await.ok()?.clone() },
            );
        }
        let waiting = self.mesos.wait(container);
        if !self.is_docker(container) {
            return waiting;
        }
        let ending = self.clone().end(container.clone());
        Box::pin(async {
            let termination = waiting.await;
            ending.await;
            termination
        })
    }

    fn destroy(
        &self,
        container: &ContainerId,
    ) -> Answer<Result<Option<Termination>, DestroyError>> {
        let session = self.sessions().get(container).cloned();
        if let Some(session) = session {
            let killing = tokio::spawn(async move { session.signal(Signal::KILL).await });
            return Box::pin(async {
                let _ = killing.await;
                Ok(None)
            });
        }
        let destroying = self.mesos.destroy(container);
        if !self.is_docker(container) {
            return destroying;
        }
        let ending = self.clone().end(container.clone());
        Box::pin(async {
            let termination = destroying.await;
            ending.await;
            termination
        })
    }

    fn update(
        &self,
        container: &ContainerId,
        resources: ContainerResources,
    ) -> Answer<Result<(), IsolatorError>> {
        let updating = self.mesos.update(container, resources);
        if self.is_docker(container) {
            tokio::spawn(self.clone().update_executor(container.clone()));
        }
        updating
    }

    fn open_session(
        &self,
        config: ContainerConfig,
        terminal: Option<WindowSize>,
    ) -> Answer<Result<Session, LaunchError>> {
        match self.is_docker(&config.container_id.root()) {
            true => Box::pin(self.clone().execute(config, terminal)),
            false => self.mesos.open_session(config, terminal),
        }
    }

    fn limit_memory(&self, container: &ContainerId, bytes: u64) -> Answer<Result<(), String>> {
        if !self.is_docker(container) {
            return self.mesos.limit_memory(container, bytes);
        }
        let (containerizer, container) = (self.clone(), container.clone());
        Box::pin(async move {
            let client = containerizer.connect().await?;
            let set = set_memory(&client, &container, bytes).await;
            set.map_err(|error| docker::explain(&error))?;
            containerizer.mesos.limit_memory(&container, bytes).await
        })
    }

    fn signal(&self, container: &ContainerId, signal: i32) -> bool {
        let session = self.sessions().get(container).cloned();
        let (Some(session), Some(signal)) = (session, Signal::from_named_raw(signal)) else {
            return self.mesos.signal(container, signal);
        };
        tokio::spawn(async move { session.signal(signal).await });
        true
    }

    fn remove_sandbox(&self, container: &ContainerId) -> Answer<Result<(), RemoveError>> {
        self.mesos.remove_sandbox(container)
    }

    fn runs(&self, container: &ContainerId) -> bool {
        self.sessions().contains_key(container) || self.mesos.runs(container)
    }

    fn logs(&self, container: &ContainerId) -> Answer<Option<[Option<File>; 2]>> {
        self.mesos.logs(container)
    }

    fn limitation(&self, container: &ContainerId) -> Option<Limitation> {
        self.mesos.limitation(container)
    }

    fn is_vacant(&self, container: &ContainerId) -> bool {
        self.mesos.is_vacant(container)
    }

    fn footprints(&self, containers: &[ContainerId], work_dir: &Path) -> Answer<Footprints> {
        self.mesos.footprints(containers, work_dir)
    }

    fn usage(&self, containers: &[ContainerId]) -> Answer<Result<Usages, UsageError>> {
        let measuring = self.mesos.usage(containers);
        let ids = containers.iter().filter(|id| self.is_docker(id));
        let ids: Vec<_> = ids.cloned().collect();
        if ids.is_empty() {
            return measuring;
        }
        let asking = timeout(USAGE_TIMEOUT, self.clone().measure(ids));
        Box::pin(async {
            let mut usages = measuring.await?;
            for (id, stats) in asking.await.unwrap_or_default() {
                if let Some(usage) = usages.get_mut(&id) {
                    add_stats(usage, &stats);
                }
            }
            Ok(usages)
        })
    }

    fn held_memory(&self, containers: &[ContainerId]) -> Answer<BTreeMap<ContainerId, u64>> {
        let measuring = self.mesos.held_memory(containers);
        let ids = containers.iter().filter(|id| self.is_docker(id));
        let ids: Vec<_> = ids.cloned().collect();
        if ids.is_empty() {
            return measuring;
        }
        let asking = timeout(USAGE_TIMEOUT, self.clone().measure(ids));
        Box::pin(async {
            let mut held = measuring.await;
            for (id, stats) in asking.await.unwrap_or_default() {
                let lines = stats.memory_stats.and_then(|it| it.stats);
                let bytes = held_bytes(|name| lines.as_ref()?.get(name).copied());
                held.extend(bytes.map(|it| (id, it)));
            }
            held
        })
    }

    fn status(&self, container: &ContainerId) -> Option<v1::ContainerStatus> {
        self.mesos.status(container)
    }

    fn stage_times(&self, container: &ContainerId) -> Vec<(String, Duration)> {
        self.mesos.stage_times(container)
    }

    fn counters(&self) -> Counters {
        self.mesos.counters()
    }

    fn network_load(&self) -> NetworkLoad {
        self.mesos.network_load()
    }

    fn routers(&self) -> Option<Arc<dyn agent_network::Routers>> {
        self.mesos.routers()
    }

    fn use_networks(&self, actor: agent_network::Handle) {
        self.mesos.use_networks(actor);
    }

    fn use_uploads(&self, source: Box<dyn UploadSource>) {
        self.mesos.use_uploads(source);
    }

    fn resolve_image(&self, request: Resolve, report: ReportProgress) -> Answer<Outcome> {
        match request.may_use_docker {
            true => Box::pin(async { Outcome::NoStore }),
            false => self.mesos.resolve_image(request, report),
        }
    }

    fn release_files(&self, ids: BTreeSet<FilesId>) -> Answer<bool> {
        self.mesos.release_files(ids)
    }

    fn provisioner(&self) -> Option<&Provisioner> {
        self.mesos.provisioner()
    }
}
