//! Validation of tasks before their launch, against the master's state.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use messages::v1;
use messages::v1::FrameworkInfo;
use messages::v1::agent_info::capability::Type;
use model::Resources;
use model::acls::{Action, Unauthorized};
use model::host_access;
use model::ids::ExecutorId;
use model::resources::ResourceError;
use model::resources::format::MAX_PARTS;
use model::validation::container::shares_cgroups;
use model::validation::task::{self, LaunchContext, TaskError};
use model::validation::task_group::{self, TaskGroupError};
use thiserror::Error;
use tracing::warn;

use crate::agents::Agent;
use crate::confinement::Confinement;
use crate::frameworks::Framework;
use crate::master::Master;

/// The context of a launch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Launch<'a> {
    pub(crate) framework: &'a Framework,
    pub(crate) agent: &'a Agent,
    pub(crate) sharing: &'a Sharing,
    /// Resources of the accepted offers that are not used yet.
    pub(crate) available: &'a Resources,
}

/// Whether the tasks of each executor share its cgroups, for one framework and agent. All tasks of
/// an executor must agree. Computed once for all tasks of a launch.
#[derive(Debug, Default)]
pub(crate) struct Sharing(OnceCell<BTreeMap<ExecutorId, bool>>);

/// Error for remaining offered resources that are too fragmented to launch anything.
#[derive(Debug, Error)]
#[error(
    "The offered resources are split into more than {MAX_PARTS} amounts, ranges and set items, \
     which is not supported"
)]
pub(crate) struct Fragmented;

/// Checks the resources of all tasks of an operation. One invalid task invalidates the operation.
pub(crate) fn resources_of(tasks: &[v1::TaskInfo]) -> Result<(), ResourceError> {
    for task in tasks {
        Resources::from_proto(&task.resources)?;
        if let Some(executor) = &task.executor {
            Resources::from_proto(&executor.resources)?;
        }
    }
    Ok(())
}

/// Checks that the remaining offered resources are not too fragmented, because each further task
/// would take long.
pub(crate) fn fragments(available: &Resources) -> Result<(), Fragmented> {
    if available.parts() > MAX_PARTS {
        return Err(Fragmented);
    }
    Ok(())
}

/// The reason for refusing to launch tasks.
#[derive(Debug, Error)]
pub(crate) enum LaunchError {
    /// The framework may not run commands as a user.
    #[error(transparent)]
    Unauthorized(#[from] Unauthorized),
    /// The framework lacks another right that the tasks need.
    #[error("{0}")]
    Forbidden(String),
    /// The tasks are invalid, or don't fit.
    #[error("{0}")]
    Invalid(String),
    /// The tasks exceed a limit of their team. They may fit later.
    #[error("{0}")]
    OverLimit(String),
}

impl LaunchError {
    /// Returns the state of the refused tasks.
    pub(crate) const fn state(&self, is_partition_aware: bool) -> v1::TaskState {
        match self {
            Self::OverLimit(_) if is_partition_aware => v1::TaskState::TaskDropped,
            Self::OverLimit(_) => v1::TaskState::TaskLost,
            _ => v1::TaskState::TaskError,
        }
    }
}

impl From<String> for LaunchError {
    fn from(reason: String) -> Self {
        Self::Invalid(reason)
    }
}

impl Master {
    /// Checks that a framework may launch a single task, or the tasks of a group with their executor.
    pub(crate) fn authorize_launch(
        &self,
        framework: &FrameworkInfo,
        agent: &Agent,
        tasks: &[v1::TaskInfo],
        of_group: Option<&v1::ExecutorInfo>,
    ) -> Result<(), LaunchError> {
        // Without the flag, nobody has checked the user of a framework with such an ID.
        if let Some(confinement) =
            Confinement::of(framework).filter(|_| self.config.team_frameworks)
        {
            return confinement.check_launch(&self.config.acls, agent.version(), tasks, of_group);
        }
        let of_tasks = tasks.iter().flat_map(commands_of);
        self.check_users(
            framework,
            of_tasks.chain(of_group.and_then(|it| it.command.as_ref())),
        )?;
        if let Some(executor) = of_group.or_else(|| tasks.first()?.executor.as_ref()) {
            let setting = executor.container.as_ref().and_then(host_access::of);
            self.check_host_access(framework, executor.command.as_ref(), setting)?;
        }
        let setting_of = if of_group.is_some() {
            host_access::of_nested
        } else {
            host_access::of
        };
        tasks.iter().try_for_each(|task| {
            let setting = task.container.as_ref().and_then(setting_of);
            self.check_host_access(framework, task.command.as_ref(), setting)
        })
    }

    /// Checks that a framework may run commands as their users. `root` needs `--root_submissions`, too.
    fn check_users<'a>(
        &self,
        framework: &FrameworkInfo,
        commands: impl Iterator<Item = &'a v1::CommandInfo>,
    ) -> Result<(), LaunchError> {
        let users = commands.map(|command| command.user.as_ref().unwrap_or(&framework.user));
        for user in users.chain([&framework.user]) {
            if !self.config.root_submissions && user == "root" {
                let why = "User 'root' is not allowed to run tasks without --root_submissions set";
                return Err(LaunchError::Invalid(why.to_owned()));
            }
            let acls = &self.config.acls;
            let authorized =
                acls.authorize(framework.principal.as_deref(), Action::RunTasks, Some(user));
            authorized.inspect_err(|error| warn!("audit: {error}"))?;
        }
        Ok(())
    }

    /// Checks that a framework may give a container one of the settings in [`model::host_access`], if it has one.
    fn check_host_access(
        &self,
        framework: &FrameworkInfo,
        command: Option<&v1::CommandInfo>,
        setting: Option<&str>,
    ) -> Result<(), LaunchError> {
        let (acls, action) = (&self.config.acls, Action::RunPrivilegedTasks);
        // Files that refuse all unnamed actions were written without this one.
        if let Some(setting) = setting.filter(|_| acls.names(action)) {
            let user = command
                .and_then(|it| it.user.as_ref())
                .unwrap_or(&framework.user);
            let authorized = acls.authorize(framework.principal.as_deref(), action, Some(user));
            authorized.map_err(|error| {
                warn!("audit: {error}");
                LaunchError::Forbidden(format!(
                    "{error}, which a task needs for {setting}{}",
                    error.advice()
                ))
            })?;
        }
        Ok(())
    }
}

/// Returns the commands of a task, its executor and its checks.
pub(crate) fn commands_of(task: &v1::TaskInfo) -> impl Iterator<Item = &v1::CommandInfo> {
    let executor = task.executor.as_ref();
    let check = task.check.as_ref().and_then(|check| check.command.as_ref());
    let health_check = task.health_check.as_ref();
    let commands = [
        task.command.as_ref(),
        executor.and_then(|executor| executor.command.as_ref()),
        check.map(|check| &check.command),
        health_check.and_then(|check| check.command.as_ref()),
    ];
    commands.into_iter().flatten()
}

impl Launch<'_> {
    /// Checks a single task.
    pub(crate) fn check(self, task: &v1::TaskInfo) -> Result<(), TaskError> {
        let launch = self.with_context(|context| task::validate(task, context, self.available))?;
        for warning in launch.warnings {
            tracing::warn!("{warning}");
        }
        Ok(())
    }

    /// Checks a task group.
    pub(crate) fn check_group(
        self,
        group: &v1::TaskGroupInfo,
        executor: &v1::ExecutorInfo,
    ) -> Result<(), TaskGroupError> {
        self.with_context(|context| {
            task_group::validate(group, executor, context, self.available).map(drop)
        })
    }

    fn with_context<T>(self, check: impl FnOnce(LaunchContext<'_>) -> T) -> T {
        let Self {
            framework, agent, ..
        } = self;
        check(LaunchContext {
            framework: framework.id().as_str(),
            agent: agent.id().as_str(),
            handles_limits: agent.capabilities().has(Type::TaskResourceLimits),
            is_active: &|id| framework.tasks().contains_key(id),
            is_unreachable: &|id| framework.unreachable_tasks().contains(id),
            executor: &|id| {
                let key = (agent.id().clone(), id.into());
                let executor = framework.executors().get(&key);
                executor.map(|executor| executor.running())
            },
            sharing: &|executor| self.sharing.of(executor, framework, agent),
        })
    }
}

impl Sharing {
    fn of(&self, executor: &str, framework: &Framework, agent: &Agent) -> Option<bool> {
        let known = self.0.get_or_init(|| {
            let here = agent
                .tasks_of(framework.id())
                .filter_map(|id| framework.task(id));
            let away = framework.unreachable_tasks().values();
            let mut known = BTreeMap::new();
            for task in here.chain(away.filter(|task| task.agent() == agent.id())) {
                if let Some(executor) = task.executor() {
                    known
                        .entry(executor.clone())
                        .or_insert_with(|| shares_cgroups(task.details().container.as_deref()));
                }
            }
            known
        });
        known.get(executor).copied()
    }

    /// Records a launched task of an executor.
    pub(crate) fn add(&mut self, executor: &v1::ExecutorId, task: &v1::TaskInfo) {
        if let Some(known) = self.0.get_mut() {
            known
                .entry(executor.into())
                .or_insert_with(|| shares_cgroups(task.container.as_ref()));
        }
    }
}
