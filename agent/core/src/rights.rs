//! The rights of nested containers, as far as they depend on what the framework has asked for.
//!
//! The containerizer keeps a container within the privileges of its parent. Users and volumes from outside of the
//! sandbox can't be compared that way, so they must be among those of the executor and its tasks, which the master has
//! authorized.

use messages::v1::volume::Mode;
use messages::v1::{ContainerInfo, Task, Volume};
use model::host_access::is_from_outside;
use model::ids::ContainerId;

use crate::agent::Snapshot;
use crate::config::Config;
use crate::state::{Executor, Framework};

const ROOT: &str = "root";

/// The refusal of a user that the framework has not named.
pub const OTHER_USER: &str =
    "Executors may run commands only as their own user, or as that of one of their tasks.";

/// The executor whose container is or contains another one.
#[derive(Debug, Clone, Copy)]
pub struct Owner<'a> {
    pub(crate) executor: &'a Executor,
    user: &'a str,
    config: &'a Config,
}

impl<'a> Owner<'a> {
    pub(crate) fn new(
        config: &'a Config,
        framework: &'a Framework,
        executor: &'a Executor,
    ) -> Self {
        Self {
            executor,
            user: executor.user_or(&framework.info.user),
            config,
        }
    }

    /// Finds the owner of a container.
    pub fn of(snapshot: &'a Snapshot, container: &ContainerId) -> Option<Self> {
        let root = container.root();
        snapshot.state.frameworks.values().find_map(|framework| {
            let mut executors = framework.executors.values();
            let executor = executors.find(|executor| executor.container_id == root)?;
            Some(Self::new(&snapshot.config, framework, executor))
        })
    }

    fn tasks(self) -> impl Iterator<Item = &'a Task> {
        self.executor.launched.values().map(|task| &**task)
    }

    /// Returns the user of the task whose container is or contains this one, or else that of the executor.
    pub fn user_of(self, container: &ContainerId) -> &'a str {
        let task = self.tasks().find(|task| contains(task, container));
        let user = task.and_then(|task| task.user.as_deref());
        // The executor has told the task's container, and may have lied.
        let user = user.filter(|user| self.check_user(user).is_ok());
        user.unwrap_or(self.user)
    }

    /// Checks that the executor may run a command as a user.
    ///
    /// # Errors
    ///
    /// Returns a message for the executor.
    pub fn check_user(self, user: &str) -> Result<(), String> {
        let own = self.user;
        if user == own {
            return Ok(());
        }
        if !self.tasks().any(|task| task.user.as_deref() == Some(user)) {
            return Err(OTHER_USER.to_owned());
        }
        if user == ROOT && self.config.switch_user {
            return Err(format!(
                "A task can be root only if its executor is, and that runs as '{own}'; make root the user \
                 of the framework, or of all tasks in the group."
            ));
        }
        Ok(())
    }

    /// Checks that the framework has named each volume that comes from outside of the sandbox. The error is a message
    /// for the client.
    pub(crate) fn check_volumes(self, requested: &ContainerInfo) -> Result<(), String> {
        let default = self.config.default_container_info.as_ref();
        let own = self.executor.info.container.as_ref().or(default);
        let is_named = |volume: &Volume| {
            let containers = self.tasks().filter_map(|task| task.container.as_ref());
            let mut named = containers.chain(own).flat_map(|it| &it.volumes);
            named.any(|named| covers(named, volume))
        };
        let mut outside = requested.volumes.iter().filter(|it| is_from_outside(it));
        outside.find(|it| !is_named(it)).map_or(Ok(()), |volume| {
            Err(format!(
                "volume at '{}': a nested container can have a path of the host or a Docker volume only if \
                 the framework has given it to the executor or to one of its tasks, with that mode",
                volume.container_path
            ))
        })
    }
}

/// Returns whether a task has a nested container that is or contains another one.
fn contains(task: &Task, container: &ContainerId) -> bool {
    let mut statuses = task.statuses.iter().rev();
    let own = statuses.find_map(|it| it.container_status.as_ref()?.container_id.as_ref());
    let own = own.filter(|id| id.parent.is_some()).map(ContainerId::from);
    let mut levels = std::iter::successors(Some(container.clone()), ContainerId::parent);
    own.is_some_and(|own| levels.any(|id| id == own))
}

/// Returns whether a volume gives at least the access that another one asks for.
fn covers(named: &Volume, requested: &Volume) -> bool {
    (&named.host_path, &named.source) == (&requested.host_path, &requested.source)
        && (named.mode() != Mode::Ro || requested.mode() == Mode::Ro)
}
