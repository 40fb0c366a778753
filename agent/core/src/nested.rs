//! The containers that clients of the HTTP API run within those of executors, and the calls about them.

use messages::v1;
use model::ids::ContainerId;
use thiserror::Error;

use crate::limits::{MAX_CHECK_SESSIONS, MAX_NESTED_PER_EXECUTOR, MAX_SESSIONS};

/// The purpose of a nested container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NestedKind {
    /// A container with a sandbox of its own, such as a task of a group. It outlives the agent.
    Detached,
    /// A command whose input and output belong to a client of `/api/v1`. It ends with the client or the agent.
    Session,
    /// A session in which the default executor runs a check. These have a limit of their own, so that shells
    /// can't make tasks unhealthy.
    Check,
}

/// A nested container, from the admission of its launch until its end is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NestedContainer {
    /// Its purpose, which selects the limit that it counts towards.
    pub kind: NestedKind,
    /// Whether the agent has decided to kill it.
    pub is_killed: bool,
}

/// An authorized call that starts or ends a container.
#[derive(Debug, Clone, PartialEq)]
// Calls are boxed as a whole.
#[allow(clippy::large_enum_variant)]
pub enum ContainerCall {
    /// `LAUNCH_CONTAINER`, `LAUNCH_NESTED_CONTAINER` or `LAUNCH_NESTED_CONTAINER_SESSION`.
    Launch {
        /// The new container. Its ID names the parent.
        container_id: ContainerId,
        /// Its purpose.
        kind: NestedKind,
        /// The command to run.
        command: v1::CommandInfo,
        /// Its image, volumes and other settings.
        container_info: Option<v1::ContainerInfo>,
    },
    /// `KILL_CONTAINER` or `KILL_NESTED_CONTAINER`.
    Kill {
        /// A nested container, or that of an executor.
        container_id: ContainerId,
        /// The number of the signal. SIGKILL if it is `None`.
        signal: Option<i32>,
    },
}

/// The work that an admitted [`ContainerCall`] leaves to the containerizer.
#[derive(Debug, Clone, PartialEq)]
pub enum ContainerAction {
    /// Launch a container. [`Input::NestedLaunched`](crate::Input::NestedLaunched) follows if that succeeds, and
    /// [`Input::NestedEnded`](crate::Input::NestedEnded) in any case.
    Launch(Box<NestedLaunch>),
    /// Kill all processes of a container.
    Destroy(ContainerId),
    /// Send a signal other than SIGKILL to the command of a container.
    Signal(ContainerId, i32),
}

/// The parameters for launching a nested container.
#[derive(Debug, Clone, PartialEq)]
pub struct NestedLaunch {
    /// The new container.
    pub container_id: ContainerId,
    /// The command to run.
    pub command: v1::CommandInfo,
    /// Its settings, without those that have no effect in a nested container.
    pub container_info: Option<v1::ContainerInfo>,
    /// User who runs the command. `None` for the agent's own user.
    pub user: Option<String>,
    /// Whether `user` is that of the framework's login, and stands for the user that the task has named.
    pub has_framework_user: bool,
}

/// The reason why a [`ContainerCall`] is not carried out. `Display` gives the text for the client.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ContainerRefusal {
    /// The agent doesn't know the containers of its predecessor yet.
    #[error("Agent has not finished recovery")]
    Recovering,
    /// The new container has no parent.
    #[error("Containers without a parent are not supported: a task or executor needs one")]
    Standalone,
    /// The container, or the parent of the new one, doesn't run. The default executor tells this from a missing
    /// endpoint by the text.
    #[error("Container {0} cannot be found")]
    NotFound(ContainerId),
    /// The container was launched before.
    #[error("Container {0} exists")]
    Exists(ContainerId),
    /// The container asks for a volume that the framework has not named.
    #[error("{0}")]
    Volume(String),
    /// The limit for containers of this kind is reached.
    #[error("{} already. Try again later.", limit_text(*.0))]
    Limit(NestedKind),
}

fn limit_text(kind: NestedKind) -> String {
    match kind {
        NestedKind::Detached => {
            format!("This executor has {MAX_NESTED_PER_EXECUTOR} nested containers")
        }
        NestedKind::Session => format!("This agent has {MAX_SESSIONS} sessions"),
        NestedKind::Check => format!("This agent has {MAX_CHECK_SESSIONS} sessions for checks"),
    }
}
