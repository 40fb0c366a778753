//! Whether an isolator works on this machine, with this process's rights.

use std::path::Path;
use std::{env, io, thread};

use nix::sched::{CloneFlags, unshare};
use rustix::fs::{Access, access};
use rustix::mount::{MountFlags, MountPropagationFlags, mount, mount_change};
use rustix::process::geteuid;

use super::known::{KNOWN, Known};
use super::{IsolatorOptions, confinement, disk, home};
use crate::cgroups::{Cgroups, Controller, Wanted};
use crate::launcher::Launcher;

/// The reason why an isolator can't be used here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Unsupported {
    /// The agent has another user.
    #[error("without root")]
    NotRoot,
    /// A controller is missing or read-only, as in most containers, or `--launcher` is `posix`.
    #[error("without writable cgroups")]
    NoCgroups,
    /// Root lacks `CAP_SYS_ADMIN`, or a profile forbids mounts.
    #[error("without the right to create namespaces")]
    NoNamespaces,
    /// A private `/tmp` would hide the executors.
    #[error("while these programs are in /tmp")]
    ProgramsInTmp,
}

impl IsolatorOptions {
    /// Tries what one of the recommended isolators needs. Creates `--cgroups_root`, as the agent's start does.
    ///
    /// # Errors
    ///
    /// If the agent would not start with the isolator, or its tasks would fail.
    pub fn check_support(&self, name: &str) -> Result<(), Unsupported> {
        if name == disk::NAME {
            return Ok(());
        }
        if !geteuid().is_root() {
            return Err(Unsupported::NotRoot);
        }
        let known = KNOWN.iter().find(|known| known.name == name);
        let controllers = known.map(Known::controllers).unwrap_or_default();
        if !controllers.is_empty() && !self.can_create_cgroups(controllers) {
            return Err(Unsupported::NoCgroups);
        }
        if controllers.is_empty() || name == confinement::NAME {
            try_namespaces().map_err(|_| Unsupported::NoNamespaces)?;
        }
        if name == home::NAME && env::current_exe().is_ok_and(|own| own.starts_with("/tmp")) {
            return Err(Unsupported::ProgramsInTmp);
        }
        Ok(())
    }

    fn can_create_cgroups(&self, controllers: &[Controller]) -> bool {
        if self.launcher == Some(Launcher::Posix) {
            return false;
        }
        let mut wanted = Wanted::default();
        wanted.required.extend(controllers);
        wanted.required.insert(Controller::Freezer);
        let cgroups = (self.cgroups_root.parse())
            .and_then(|root| Cgroups::open(&self.cgroups_hierarchy, &root, &wanted));
        // The host's agent may have created the cgroup, which a container then sees read-only.
        let is_writable = |folder: &Path| access(folder, Access::WRITE_OK).is_ok();
        cgroups.is_ok_and(|cgroups| {
            let mut controllers = wanted.required.iter();
            controllers.all(|&controller| cgroups.ancestors(controller).take(1).all(is_writable))
        })
    }
}

/// Creates namespaces and mounts `/proc` there, as the launch helper does. They end with their thread.
fn try_namespaces() -> io::Result<()> {
    let attempt = thread::Builder::new().spawn(|| {
        unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWIPC)?;
        mount_change(
            "/",
            MountPropagationFlags::PRIVATE | MountPropagationFlags::REC,
        )?;
        mount("proc", "/proc", "proc", MountFlags::empty(), None)?;
        Ok(())
    })?;
    attempt.join().unwrap_or(Err(io::ErrorKind::Other.into()))
}
