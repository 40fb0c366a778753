//! The launch of a container, as a pipeline of stages.
//!
//! The container's kind selects the stages. Destroying the container cancels the stage that runs. A launch that
//! fails or is cancelled is undone in reverse order, by the same code that ends a running container
//! ([`Shared::tear_down`]). Stages may block and wait, see [`blocking`](crate::blocking).

mod image;
mod nested;

use std::fs::File;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use extensions::image_settings::{ImageSettings, REQUIREMENT_URI};
use launch::{Credentials, Input, LaunchInfo};
use messages::v1::{self, DeviceAccess, RLimitInfo};
use model::ids::ContainerId;

use super::Shared;
use crate::container::{Container, Kind, LaunchedExecutor};
use crate::containerizer::{ContainerConfig, LaunchError, Launched, Termination};
use crate::isolator::{Additions, NewContainer};
use crate::isolators::VolumeLink;
use crate::launcher::Helper;
use crate::logs::Rotation;
use crate::process::Process;
use crate::records::Confinement;
use crate::sandbox::{self, Output};
use crate::session::SessionFiles;
use crate::{command, fetch, isolators};

/// A step of a launch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Refuses settings that this agent can't honour, an unknown user and an invalid command. Changes nothing.
    Check,
    /// Like `Check`, but leaves the container's settings to Docker.
    CheckCommand,
    /// Like `Check`, but first sets the volumes aside that will be links.
    CheckNested,
    /// Creates the sandbox.
    Provision,
    /// Creates a sandbox in that of the parent, with these links.
    ProvisionNested,
    /// Takes over the sandbox and the variables of the parent.
    ProvisionSession,
    /// Pulls the images of the container and its volumes, and takes over their command, variables and user.
    ProvisionImages,
    /// Collects what the isolators add: mounts, devices, variables, namespaces and restrictions.
    Prepare,
    /// Adds the files of the host that a container needs in its image, and the namespaces of Docker's rules.
    ArrangeRoot,
    /// Starts the launch helper, which enters new cgroups and namespaces and then pauses.
    CreateNamespaces,
    /// Starts the launch helper in the namespaces of the parent, with the parent's restrictions.
    JoinNamespaces,
    /// Lets the isolators set limits and attach what the resources contain, such as persistent volumes.
    Isolate,
    /// Sets the limits of a nested container that doesn't share its parent's cgroups.
    Limit,
    /// Downloads the command's files.
    Fetch,
    /// Lets the helper mount, drop its privileges and become the command.
    Execute,
}

impl Stage {
    /// Returns the name in lower-case words, such as `create namespaces`.
    fn name(self) -> String {
        let mut name = String::new();
        for letter in format!("{self:?}").chars() {
            if letter.is_ascii_uppercase() && !name.is_empty() {
                name.push(' ');
            }
            name.push(letter.to_ascii_lowercase());
        }
        name
    }
}

/// Returns the stages of a kind of container. As in Apache Mesos, files for Docker are fetched before its volumes are
/// mounted, so they never overwrite data.
#[rustfmt::skip]
const fn stages(kind: Kind) -> &'static [Stage] {
    use Stage::*;
    match kind {
        Kind::Plain        => &[Check,        Provision,        ProvisionImages, Prepare, ArrangeRoot,
                                CreateNamespaces, Isolate, Fetch, Execute],
        Kind::BesideDocker => &[CheckCommand, Provision,
                                CreateNamespaces, Fetch, Isolate, Execute],
        Kind::Nested       => &[CheckNested,  ProvisionNested,  ProvisionImages, Prepare, ArrangeRoot,
                                JoinNamespaces,   Limit,   Fetch, Execute],
        Kind::Session      => &[Check,        ProvisionSession, ProvisionImages, Prepare,
                                JoinNamespaces,            Fetch, Execute],
    }
}

/// A launch, with the results of its stages so far.
pub(super) struct Pipeline {
    shared: Arc<Shared>,
    container: Arc<Container>,
    config: ContainerConfig,
    /// The default, unless the container has an image with Docker's rules.
    image_settings: ImageSettings,
    /// The message for the launch helper.
    info: LaunchInfo,
    /// The user of the sandbox. `None` for the agent's.
    owner: Option<Credentials>,
    log_rotation: Option<Rotation>,
    /// Standard input. Only sessions have one.
    input: Option<File>,
    output: Option<Output>,
    devices: Vec<DeviceAccess>,
    rlimits: Option<RLimitInfo>,
    /// The volumes of a nested container that are not mounted.
    links: Vec<VolumeLink>,
    helper: Option<Helper>,
    /// The container of the fetcher, while that runs.
    fetcher: Option<Arc<Container>>,
}

impl Pipeline {
    pub(super) fn new(
        shared: Arc<Shared>,
        container: Arc<Container>,
        mut config: ContainerConfig,
        session: Option<SessionFiles>,
    ) -> Self {
        config.command.uris.retain(|it| it.value != REQUIREMENT_URI);
        let info = LaunchInfo {
            input: session.as_ref().map_or(Input::Empty, |it| it.input_kind),
            pauses: true,
            ..LaunchInfo::default()
        };
        let (input, output) = session.map(|it| (it.input, it.output)).unzip();
        Self {
            shared,
            container,
            config,
            image_settings: ImageSettings::default(),
            info,
            owner: None,
            log_rotation: None,
            input,
            output,
            devices: Vec::new(),
            rlimits: None,
            links: Vec::new(),
            helper: None,
            fetcher: None,
        }
    }

    /// Launches the container and begins to watch it, or undoes the launch.
    pub(super) async fn run(mut self) -> Result<Launched, LaunchError> {
        let error = match self.run_stages().await {
            Ok(process) if self.container.set_running() => {
                let pid = process.id().pid;
                let has_image = self.info.root.is_some();
                let output = self
                    .output
                    .filter(|_| has_image && self.info.namespaces.pid);
                tokio::spawn(self.shared.watch(self.container, process, output));
                return Ok(Launched { pid });
            }
            Err(error) if !self.container.is_destroyed() => error,
            _ => LaunchError::Destroyed,
        };
        self.undo().await;
        Err(error)
    }

    /// Returns the container's first process.
    async fn run_stages(&mut self) -> Result<Arc<Process>, LaunchError> {
        let container = Arc::clone(&self.container);
        for &stage in stages(container.kind) {
            let started = Instant::now();
            tracing::debug!(container = %container.id, ?stage, "launching");
            tokio::select! {
                biased;
                () = container.destroyed() => return Err(LaunchError::Destroyed),
                result = self.run_stage(stage) => result?,
            }
            if let Ok(mut times) = container.stage_times.lock() {
                times.push((stage.name(), started.elapsed()));
            }
        }
        if container.kind == Kind::Plain
            && let Some(inner) = container.inner_process()
        {
            container.executor.get_or_init(|| LaunchedExecutor {
                pid: inner.pid,
                has_fetched: !self.config.command.uris.is_empty(),
            });
        }
        Ok(Arc::clone(&earlier(self.helper.as_ref())?.process))
    }

    async fn run_stage(&mut self, stage: Stage) -> Result<(), LaunchError> {
        match stage {
            Stage::Check => self.check(),
            Stage::CheckCommand => self.check_command(),
            Stage::CheckNested => self.check_nested(),
            Stage::Provision => self.provision(),
            Stage::ProvisionNested => self.provision_nested(),
            Stage::ProvisionSession => self.provision_session(),
            Stage::ProvisionImages => self.provision_images().await,
            Stage::Prepare => self.prepare().await,
            Stage::ArrangeRoot => self.arrange_root(),
            Stage::CreateNamespaces => self.start_helper().await,
            Stage::JoinNamespaces => self.join_namespaces().await,
            Stage::Isolate => self.isolate().await,
            Stage::Limit => self.limit().await,
            Stage::Fetch => self.fetch().await,
            Stage::Execute => earlier(self.helper.as_mut())?.execute().await,
        }
    }

    /// Undoes the stages that have begun. The sandbox stays, with the logs that explain the failure.
    async fn undo(self) {
        if let Some(fetcher) = &self.fetcher {
            self.shared.tear_down(fetcher).await;
        }
        let termination = Termination {
            // The command was never executed.
            status: None,
            ..self.shared.tear_down(&self.container).await
        };
        self.undo_nested();
        self.shared.table().end(&self.container, termination);
    }

    // === check ===

    fn check(&mut self) -> Result<(), LaunchError> {
        if let Some(info) = &self.config.container_info {
            check_type(info).map_err(|text| LaunchError::Unsupported(text.to_owned()))?;
        }
        self.check_command()?;
        self.info.user.clone_from(&self.owner);
        self.check_images()?;
        Ok(self.shared.isolators.check(&self.config)?)
    }

    fn check_command(&mut self) -> Result<(), LaunchError> {
        self.owner = self.find_owner()?;
        if let Some(module) = &self.shared.logrotate {
            let own = module.overridden_by(&self.config.command);
            self.log_rotation = own.map_err(|error| LaunchError::Start(error.to_string()))?;
        }
        // The image may have the program.
        match self.config.image() {
            Some(_) if !self.config.command.shell() => Ok(()),
            _ => self.set_command(),
        }
    }

    /// Derives the program, its arguments and its environment from `config`.
    fn set_command(&mut self) -> Result<(), LaunchError> {
        let (config, info) = (&self.config, &mut self.info);
        info.environment = command::environment(&config.environment, &config.command)?;
        let record = self.container.record.get();
        let inside = record.images.inside.as_ref();
        let sandbox = inside.map_or(&config.directory, |inside| &inside.sandbox);
        let program = command::program(&config.command, sandbox, &info.environment)?;
        (info.programs, info.arguments) = (program.files, program.arguments);
        Ok(())
    }

    // === provision ===

    fn provision(&mut self) -> Result<(), LaunchError> {
        let directory = &self.container.directory;
        self.output = Some(sandbox::create(directory, self.owner.as_ref())?);
        if let Some(link) = &self.config.latest_link {
            sandbox::point_link(link, directory)?;
        }
        self.find_sandbox()
    }

    fn find_sandbox(&mut self) -> Result<(), LaunchError> {
        let container = &self.container;
        self.info.directory = sandbox::real_path(&container.root_sandbox, &container.directory)?;
        Ok(())
    }

    // === prepare ===

    async fn prepare(&mut self) -> Result<(), LaunchError> {
        let shared = Arc::clone(&self.shared);
        if shared.isolators.confine_images() && self.container.kind == Kind::Plain {
            let group = self.owner.as_ref().map_or(0, |it| it.gid);
            sandbox::enclose(
                &self.container.directory,
                self.info.root.as_ref().map(|_| group),
            )?;
        }
        let image = shared.provisioner.last_image(&self.container.id);
        let image = image.filter(|_| self.info.root.is_some());
        for isolator in shared.isolators.all() {
            let new = NewContainer {
                container: &self.container,
                config: &self.config,
                launch: &self.info,
                image: image.as_ref(),
            };
            let additions = isolator.prepare(new).await?;
            self.add(additions)?;
        }
        Ok(())
    }

    fn add(&mut self, additions: Additions) -> Result<(), LaunchError> {
        let (info, namespaces) = (&mut self.info, additions.namespaces);
        info.volumes.extend(additions.volumes);
        info.namespaces.pid |= namespaces.pid;
        info.namespaces.ipc |= namespaces.ipc;
        info.namespaces.shm_bytes = namespaces.shm_bytes.or(info.namespaces.shm_bytes);
        info.network_namespace = additions
            .network_namespace
            .or(info.network_namespace.take());
        info.hostname = additions.hostname.or(info.hostname.take());
        self.devices.extend(additions.devices);
        self.confine(additions.confinement);
        if additions.environment.is_empty() {
            return Ok(());
        }
        self.config.environment.extend(additions.environment);
        self.set_command()
    }

    /// Adds restrictions, which replace earlier ones of their kind.
    fn confine(&mut self, confinement: Confinement) {
        let info = &mut self.info;
        info.capabilities = confinement.capabilities.or(info.capabilities);
        info.no_new_privileges |= confinement.no_new_privileges;
        if !confinement.system_calls.is_empty() {
            info.system_calls = confinement.system_calls;
        }
        self.rlimits = confinement.rlimits.or(self.rlimits.take());
    }

    // === create namespaces ===

    async fn start_helper(&mut self) -> Result<(), LaunchError> {
        let (shared, container) = (&self.shared, &self.container);
        let output = earlier(self.output.as_ref())?;
        let is_in_image = container.record.get().images.inside.is_some();
        let program = shared
            .helper
            .path(is_in_image && shared.isolators.confine_images())?;
        let helper = Helper::start(&program, output, self.input.as_ref())?;
        let process = container
            .process
            .get_or_init(|| Arc::clone(&helper.process));
        // Before the helper does anything, so that the next agent finds all that it does.
        container.record.change(|record| {
            record.process = Some(process.id());
            record.is_launched = self.config.command.uris.is_empty() && outlives_agent(container);
            record.log_rotation = self.log_rotation;
            record.has_result = self.config.has_result;
            record.rules = self.config.rules;
            record.runs_as_root = self.info.user.as_ref().is_none_or(|user| user.uid == 0);
            record.confinement = Confinement {
                capabilities: self.info.capabilities,
                no_new_privileges: self.info.no_new_privileges,
                system_calls: self.info.system_calls.clone(),
                rlimits: self.rlimits.clone(),
            };
        })?;
        isolators::set_rlimits(process.pid(), shared.open_files, self.rlimits.as_ref())?;
        self.info.cgroups = shared.processes.create(&container.id)?;
        self.info.cgroup_namespace = is_in_image
            && shared
                .processes
                .cgroups()
                .is_some_and(|it| it.view_needs_namespace());
        self.helper.insert(helper).separate(&self.info).await
    }

    // === isolate ===

    async fn isolate(&self) -> Result<(), LaunchError> {
        let (container, process) = (&self.container, &earlier(self.helper.as_ref())?.process);
        let mut applied = container.applied.lock().await;
        // The agent may have changed them since the launch began.
        let resources = container.resources();
        for isolator in self.shared.isolators.all() {
            let isolating = isolator.isolate(container, &resources, process.pid(), &self.devices);
            isolating.await?;
        }
        *applied = Some(resources);
        Ok(())
    }

    // === fetch ===

    async fn fetch(&mut self) -> Result<(), LaunchError> {
        if self.config.command.uris.is_empty() {
            return Ok(());
        }
        let archives = self
            .shared
            .fetcher
            .open_uploads(&self.config, &self.container)
            .await;
        let archives = archives.map_err(|reason| self.not_fetched(reason))?;
        let (fetcher, process) = self.start_fetcher(&archives)?;
        tokio::select! {
            _ = process.exited() => {}
            () = self.shared.exceeded_limit(&self.container) => return Err(LaunchError::Limit),
        }
        let status = self.shared.tear_down(&fetcher).await.status;
        self.fetcher = None;
        let fetched = fetch::outcome(status, &earlier(self.output.as_ref())?.stderr);
        fetched.map_err(|reason| self.not_fetched(reason))?;
        self.shared
            .fetches_succeeded
            .fetch_add(1, Ordering::Relaxed);
        for isolator in self.shared.isolators.all() {
            isolator.check_fetched(&self.container)?;
        }
        self.give_fetched_files()?;
        self.open_sandbox_to_image()?;
        let (record, is_launched) = (&self.container.record, outlives_agent(&self.container));
        Ok(record.change(|record| record.is_launched = is_launched)?)
    }

    /// Starts the fetcher in a container of its own, beside the one that it serves. The cached pages of the fetched
    /// files count as its memory, and could exceed the other one's limit.
    fn start_fetcher(
        &mut self,
        archives: &fetch::Archives,
    ) -> Result<(Arc<Container>, Arc<Process>), LaunchError> {
        let (shared, output) = (&self.shared, earlier(self.output.as_ref())?);
        // The helper's path of the sandbox may be one in an image.
        let sandbox = &sandbox::real_path(&self.container.root_sandbox, &self.container.directory)?;
        let owner = self.owner.as_ref();
        let started = shared
            .fetcher
            .start(&self.config, sandbox, owner, output, archives);
        let process = Arc::new(started.map_err(|reason| self.not_fetched(reason))?);
        // No other container has a space in its ID.
        let id = ContainerId::from(format!("{} fetcher", self.container.id));
        let record = shared.records.create(&id, Kind::Plain, sandbox.clone());
        let fetcher = Arc::new(Container::new(id, Kind::Plain, record, None));
        fetcher.process.get_or_init(|| Arc::clone(&process));
        self.fetcher = Some(Arc::clone(&fetcher));
        let own = process.id();
        fetcher.record.change(|record| record.process = Some(own))?;
        shared.processes.create(&fetcher.id)?;
        shared.processes.add(&fetcher.id, own)?;
        Ok((fetcher, process))
    }

    fn not_fetched(&self, reason: fetch::FetchError) -> LaunchError {
        self.shared.fetches_failed.fetch_add(1, Ordering::Relaxed);
        let container = self.container.id.clone();
        LaunchError::Fetch { container, reason }
    }
}

/// Returns the result of an earlier stage, which [`stages`] has for every kind.
fn earlier<T>(result: Option<T>) -> Result<T, LaunchError> {
    result.ok_or_else(|| LaunchError::Start("a stage of the launch is missing".to_owned()))
}

fn outlives_agent(container: &Container) -> bool {
    container.kind != Kind::Session
}

/// Refuses containers that need another containerizer.
fn check_type(info: &v1::ContainerInfo) -> Result<(), &'static str> {
    if info.r#type() != v1::container_info::Type::Mesos {
        return Err("containers of type DOCKER need an agent with --containerizers=docker,mesos");
    }
    Ok(())
}

#[cfg(test)]
mod tests;
