//! Switching to the task's user, so that the fetcher can't read files that the task can't.

use std::ffi::CString;

use nix::unistd::{Gid, Uid, User, initgroups, setgid, setgroups, setuid};

/// The reason why the fetcher can't become the task's user.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot become user '{user}': {reason}")]
pub struct UserError {
    user: String,
    reason: String,
}

/// Switches to the user `name` for good. A user of an image is given as `uid:gid`. Must be called while the process
/// has only one thread.
pub(crate) fn become_user(name: &str) -> Result<(), UserError> {
    let failed = |reason: String| UserError {
        user: name.to_owned(),
        reason,
    };
    let system = |error: nix::Error| failed(error.to_string());
    if let Some((Ok(uid), Ok(gid))) = name.split_once(':').map(|it| (it.0.parse(), it.1.parse())) {
        setgroups(&[]).map_err(system)?;
        setgid(Gid::from_raw(gid)).map_err(system)?;
        return setuid(Uid::from_raw(uid)).map_err(system);
    }
    let user = User::from_name(name)
        .map_err(system)?
        .ok_or_else(|| failed("there is no such user".to_owned()))?;
    if user.uid == Uid::effective() {
        return Ok(());
    }
    let c_name = CString::new(name).map_err(|error| failed(error.to_string()))?;
    initgroups(&c_name, user.gid).map_err(system)?;
    setgid(user.gid).map_err(system)?;
    setuid(user.uid).map_err(system)
}
