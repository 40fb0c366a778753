//! `/proc/1/fd` in a container whose process 1 is a supervisor.
//!
//! Images write to `/proc/1/fd/1` to reach their log, and expect process 1 to be their own command. The supervisor's
//! files are closed to the task, so that folder is covered by links to those of the command.

use std::io;

use rustix::mount::MountFlags;

use crate::info::LaunchInfo;
use crate::system::System;

pub(super) const FOLDER: &str = "/proc/1/fd";

/// The links, each with its content. The command is the supervisor's first child.
const LINKS: [(&str, &str); 3] = [
    ("0", "/proc/2/fd/0"),
    ("1", "/proc/2/fd/1"),
    ("2", "/proc/2/fd/2"),
];

/// Covers [`FOLDER`], which `open` opens, if the container needs that. Must be called before a volume can hide it.
pub(super) fn link_streams<S: System>(
    system: &mut S,
    info: &LaunchInfo,
    open: impl Fn(&mut S) -> io::Result<S::Place>,
) -> io::Result<()> {
    if !info.namespaces.pid || info.status_file.is_none() {
        return Ok(());
    }
    system.enter_proc()?;
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC;
    let covered = open(system)?;
    system.mount("tmpfs", &covered, flags, "mode=555,size=4k")?;
    let folder = open(system)?;
    let mut links = LINKS.iter();
    links.try_for_each(|(name, content)| system.symlink(&folder, name, content))
}
