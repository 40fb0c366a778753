//! Process 1 of a container, which images expect to be their own command.
//!
//! Beside a command executor, the task gets process 1 of a nested namespace ([`reserve`]). Below a supervisor it
//! doesn't, but can still write to `/proc/1/fd/1` to reach its log ([`link_streams`]).

use std::io;

use nix::sched::CloneFlags;
use rustix::mount::MountFlags;

use super::root;
use crate::info::LaunchInfo;
use crate::system::System;

pub(super) const FOLDER: &str = "/proc/1/fd";

/// The links, each with its content. The command is the supervisor's first child.
const LINKS: [(&str, &str); 3] = [
    ("0", "/proc/2/fd/0"),
    ("1", "/proc/2/fd/1"),
    ("2", "/proc/2/fd/2"),
];

/// One of the two processes that return from [`reserve`], with its socket to the other.
pub(super) enum Side<Place> {
    Parent(Place),
    FirstProcess(Place),
}

/// Starts process 1 of a nested PID namespace, in the container's root. All later children of the parent join it.
///
/// The parent returns only after process 1 has [sent](System::send_ready) that it is confined. The task can replace
/// the parent's program, which must never see the new `/proc` while the kernel's settings in it are writable.
pub(super) fn reserve<S: System>(system: &mut S) -> io::Result<Side<S::Place>> {
    let (one, other) = system.socket_pair()?;
    system.unshare(CloneFlags::CLONE_NEWPID)?;
    if system.fork()?.is_some() {
        drop(other);
        system.await_ready(&one)?;
        return Ok(Side::Parent(one));
    }
    system.setsid()?;
    root::renew_proc(system)?;
    Ok(Side::FirstProcess(other))
}

/// Covers [`FOLDER`], which `open` opens, by links to the command's files, since those of a supervisor are closed to
/// the task. Must be called before a volume can hide it.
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
