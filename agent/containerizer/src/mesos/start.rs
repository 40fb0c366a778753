//! The start of a container: its sandbox, its files, and its first process.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use launch::{Input, LaunchInfo, Namespaces};
use messages::v1;
use model::ids::ContainerId;
use rustix::process::{Pid, Resource};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::Shared;
use crate::confinement::Confinement;
use crate::containerizer::{ContainerConfig, LaunchError, Launched};
use crate::isolator::Container;
use crate::isolators::{set_rlimit, set_rlimits};
use crate::launcher::Helper;
use crate::process::{Process, ProcessId};
use crate::sandbox::{self, Output};
use crate::session::SessionFiles;
use crate::{command, fetch, group_task, process_table, user};

/// A container whose first process can be started.
struct Prepared {
    config: ContainerConfig,
    info: LaunchInfo,
    /// The user of the sandbox. `None` for the agent's.
    owner: Option<launch::Credentials>,
    output: Output,
    /// Standard input.
    input: Option<File>,
    /// The rlimits of the outermost container, if this one is nested.
    inherited_rlimits: Option<v1::RLimitInfo>,
}

impl Shared {
    pub(super) async fn launch(
        self: Arc<Self>,
        config: ContainerConfig,
        files: Option<SessionFiles>,
    ) -> Result<Launched, LaunchError> {
        let id = config.container_id.clone();
        match Arc::clone(&self).start(config, files).await {
            Ok(process) => {
                let pid = process.id().pid;
                tokio::spawn(self.watch(id, process));
                Ok(Launched { pid })
            }
            Err(error) => {
                let shared = Arc::clone(&self);
                let cleaned = id.clone();
                let _ = spawn_blocking(move || shared.clean_up(&cleaned)).await;
                self.table().end(&id, None);
                Err(error)
            }
        }
    }

    async fn start(
        self: Arc<Self>,
        config: ContainerConfig,
        files: Option<SessionFiles>,
    ) -> Result<Arc<Process>, LaunchError> {
        let id = config.container_id.clone();
        let helper = if config.command.uris.is_empty() {
            let both = move |shared: &Self| shared.spawn(&shared.prepare(config, files)?);
            self.with_start_permit(both).await?
        } else {
            let prepared = self
                .with_start_permit(move |shared| shared.prepare(config, files))
                .await?;
            let prepared = Arc::clone(&self).fetch(prepared).await?;
            self.with_start_permit(move |shared| shared.spawn(&prepared))
                .await?
        };
        // Wait without a start permit: a task can stall the execution of its program, and would block
        // other launches.
        let process = Arc::clone(&helper.process);
        let executed = helper.executed().await;
        if executed.is_ok() && self.table().set_running(&id) {
            return Ok(process);
        }
        // A helper that has failed ends by itself. Otherwise the container is being destroyed.
        self.wait_and_reap(&id, &process).await;
        Err(executed.map_or_else(LaunchError::Start, |()| LaunchError::Destroyed))
    }

    /// Runs a step of a launch when there is a permit for it.
    async fn with_start_permit<T: Send + 'static>(
        self: &Arc<Self>,
        step: impl FnOnce(&Self) -> Result<T, LaunchError> + Send + 'static,
    ) -> Result<T, LaunchError> {
        let shared = Arc::clone(self);
        let _permit = self.starts.acquire().await;
        let running = spawn_blocking(move || step(&shared));
        running.await.unwrap_or(Err(LaunchError::Stopping))
    }

    /// Checks the container, creates its sandbox, and lets the isolators prepare. Blocks.
    fn prepare(
        &self,
        mut config: ContainerConfig,
        files: Option<SessionFiles>,
    ) -> Result<Prepared, LaunchError> {
        check_support(&config)?;
        let joins = self.inner_process_of_parent(&config.container_id)?;
        let outermost = joins.map(|_| self.records.get(&config.container_id.root()));
        let outermost = outermost.transpose()?;
        let owner = config.user.as_deref().map(user::credentials);
        let owner = owner.transpose()?.flatten();
        let mut folder = PathBuf::new();
        if let Some(ProcessId { pid, .. }) = joins.filter(|_| config.is_session) {
            let inherited = process_table::environment(pid);
            folder = group_task::folder(&inherited, &config.directory);
            // Variables such as LD_PRELOAD must not reach another user. The sandbox's owner is checked, too,
            // since a setuid process keeps the environment of its caller.
            let process = PathBuf::from(format!("/proc/{pid}"));
            if [&process, &config.directory].map(|path| user::owns(owner.as_ref(), path))
                == [true; 2]
            {
                let own = std::mem::replace(&mut config.environment, inherited);
                config.environment.extend(own);
            }
        }
        let environment = command::environment(&config.environment, &config.command)?;
        let program = command::program(&config.command, &config.directory, &environment)?;
        let mut stdin = Input::Empty;
        let (output, input) = match (files, &outermost) {
            (Some(files), _) => {
                stdin = match files.is_terminal {
                    true => Input::Terminal,
                    false => Input::File,
                };
                (files.output, Some(files.input))
            }
            (None, Some(outermost)) => (
                sandbox::create_nested(&outermost.directory, &config.directory, owner.as_ref())?,
                None,
            ),
            (None, None) => (sandbox::create(&config.directory, owner.as_ref())?, None),
        };
        if let Some(link) = &config.latest_link {
            sandbox::point_link(link, &config.directory)?;
        }
        let top = outermost
            .as_ref()
            .map_or(&config.directory, |it| &it.directory);
        let mut info = LaunchInfo {
            directory: sandbox::real_path(top, &config.directory)?,
            folder,
            user: owner.clone().filter(|_| !config.in_docker),
            programs: program.files,
            arguments: program.arguments,
            environment,
            cgroups: self.isolators.processes.entry_files(&config.container_id),
            input: stdin,
            ..LaunchInfo::default()
        };
        if !config.in_docker {
            self.isolators.prepare(&config, &mut info)?;
        }
        if let Some(outermost) = &outermost {
            (info.joins, info.joined_start) = joins.map(|it| (it.pid, it.start)).unzip();
            info.namespaces = Namespaces::default();
            outermost.confinement.pass_on(&mut info);
        }
        Ok(Prepared {
            config,
            info,
            owner,
            output,
            input,
            inherited_rlimits: outermost.and_then(|it| it.confinement.rlimits),
        })
    }

    /// Returns the process whose namespaces a nested container shares.
    fn inner_process_of_parent(&self, id: &ContainerId) -> Result<Option<ProcessId>, LaunchError> {
        let Some(parent) = id.parent() else {
            return Ok(None);
        };
        let running = self.table().running(&parent);
        let inner = match running {
            Some((_, process)) => process_table::inner_process(process.id()).ok(),
            None => self.group_task(&parent).map(|(_, task)| task.process),
        };
        inner.map(Some).ok_or(LaunchError::NoParent(parent))
    }

    async fn fetch(self: Arc<Self>, prepared: Prepared) -> Result<Prepared, LaunchError> {
        let id = prepared.config.container_id.clone();
        let shared = Arc::clone(&self);
        let starting = spawn_blocking(move || {
            let Prepared {
                config,
                info,
                owner,
                output,
                ..
            } = &prepared;
            let process = shared
                .fetcher
                .start(config, &info.directory, owner.as_ref(), output);
            let process =
                process.map_err(|reason| shared.not_fetched(&config.container_id, reason))?;
            let process = Arc::new(process);
            shared.record_and_isolate(&prepared, &process, false)?;
            Ok((process, prepared))
        });
        let (process, prepared) = starting.await.unwrap_or(Err(LaunchError::Stopping))?;
        let container = Container {
            id: id.clone(),
            directory: prepared.config.directory.clone(),
            resources: watch::channel(prepared.config.resources).1,
        };
        let limitation = tokio::select! {
            _ = process.exited() => None,
            limitation = self.exceeded_limit(&container) => {
                process.kill();
                Some(limitation)
            }
        };
        let status = self.wait_and_reap(&id, &process).await;
        if let Some(limitation) = limitation {
            return Err(LaunchError::Limit(limitation));
        }
        if !self.table().set_process(&id, None) {
            return Err(LaunchError::Destroyed);
        }
        fetch::outcome(status, &prepared.output.stderr)
            .map_err(|reason| self.not_fetched(&id, reason))?;
        self.fetches_succeeded.fetch_add(1, Ordering::Relaxed);
        // The cached pages of the fetched files count as memory of the fetcher's cgroups, and can exceed
        // the container's limit. So the command gets new cgroups.
        let cleaning = spawn_blocking(move || self.clean_up_isolators(&id));
        cleaning.await.map_err(|_| LaunchError::Stopping)?;
        Ok(prepared)
    }

    fn not_fetched(&self, id: &ContainerId, reason: fetch::FetchError) -> LaunchError {
        self.fetches_failed.fetch_add(1, Ordering::Relaxed);
        LaunchError::Fetch {
            container: id.clone(),
            reason,
        }
    }

    /// Starts the launch helper, records it, isolates it, and lets it execute the command. Blocks.
    fn spawn(&self, prepared: &Prepared) -> Result<Helper, LaunchError> {
        let Prepared {
            info,
            output,
            input,
            ..
        } = prepared;
        let mut helper = Helper::start(&self.fetcher.launcher_dir, output, input.as_ref())
            .map_err(|error| LaunchError::Start(error.to_string()))?;
        self.record_and_isolate(prepared, &helper.process, true)?;
        // This fails if the helper was killed, which is noticed when waiting for it.
        let _ = helper.go(info);
        Ok(helper)
    }

    /// Records a new process of a container and isolates it. Kills it if that fails, or if the container is
    /// being destroyed. Blocks.
    fn record_and_isolate(
        &self,
        prepared: &Prepared,
        process: &Arc<Process>,
        is_launched: bool,
    ) -> Result<(), LaunchError> {
        let config = &prepared.config;
        let (id, own) = (&config.container_id, process.id());
        let isolate = || {
            let directory = &config.directory;
            // Sessions end with the agent.
            let goes_on = is_launched && !config.is_session;
            let confinement = Confinement::of(config, &prepared.info);
            self.records
                .add(id, own, goes_on, directory, config.in_docker, confinement)?;
            if let Some(module) = self.logrotate.as_ref().filter(|_| is_launched) {
                let own = module.overridden_by(&config.command);
                if let Some(own) = own.map_err(|error| LaunchError::Start(error.to_string()))? {
                    self.records.set_log_rotation(id, own)?;
                }
            }
            self.isolators.processes.create(id)?;
            if !is_launched {
                // Unlike the launch helper, the fetcher doesn't enter the cgroups by itself.
                self.isolators.processes.add(id, own)?;
            } else if let Some(pid) = Pid::from_raw(own.pid) {
                set_rlimit(pid, Resource::Nofile, self.open_files)?;
                set_rlimits(pid, prepared.inherited_rlimits.as_ref())?;
                let mut isolators = self.isolators_of(id).iter();
                isolators.try_for_each(|one| one.isolate(config, pid))?;
            }
            Ok(())
        };
        let isolated = isolate();
        if !self.table().set_process(id, Some(Arc::clone(process))) || isolated.is_err() {
            process.kill();
        }
        if isolated.is_err() {
            // Nobody else waits for it.
            process.reap();
        }
        isolated
    }
}

/// Refuses containers that need another containerizer.
fn check_support(config: &ContainerConfig) -> Result<(), LaunchError> {
    let info = config.container_info.as_ref();
    let Some(info) = info.filter(|_| !config.in_docker) else {
        return Ok(());
    };
    let refused = |text: &str| Err(LaunchError::Unsupported(text.to_owned()));
    if info.r#type() != v1::container_info::Type::Mesos {
        return refused(
            "containers of type DOCKER need an agent with --containerizers=docker,mesos",
        );
    }
    let mesos = info.mesos.as_ref();
    if mesos.is_some_and(|mesos| mesos.image.is_some()) {
        return refused(
            "container images are not supported yet: mesos.image needs the isolator docker/runtime or \
             appc/runtime; use a container of type DOCKER",
        );
    }
    Ok(())
}
