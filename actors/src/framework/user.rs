//! The default user of tasks.

use nix::unistd::{Uid, User};
use thiserror::Error;

/// Returns the user that tasks run as by default: `MESOS_TASK_USER`, that of the cluster in the user's settings, or
/// the user who runs this process.
///
/// # Errors
///
/// If the user has no name.
pub fn current_user() -> Result<String, UnknownUser> {
    let configured = std::env::var("MESOS_TASK_USER").ok();
    let of_cluster = || client::settings::selected().map(|it| it.user.clone());
    if let Some(user) = configured.filter(|it| !it.is_empty()).or_else(of_cluster) {
        return Ok(user);
    }
    let uid = Uid::current();
    let user = User::from_uid(uid).ok().flatten();
    user.map(|user| user.name).ok_or(UnknownUser(uid))
}

/// The current user has no name on this machine.
#[derive(Debug, Clone, Copy, Error)]
#[error("No username for uid {0}. Set MESOS_TASK_USER to the user who runs the tasks")]
pub struct UnknownUser(Uid);
