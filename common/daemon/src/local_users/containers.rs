//! Tells the processes of containers from those of the machine.
//!
//! A container with an image has its own root folder and process IDs, and shares the machine's users. Its seccomp filter
//! keeps it from changing its namespaces. A user's own sandboxes differ: Snap shares the process IDs, and Flatpak and
//! rootless containers have their own users.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;

/// Returns whether a process runs in a container with an image.
pub(super) fn contain(pid: i32) -> io::Result<bool> {
    let shares = |link: &str| {
        let own = fs::metadata(format!("/proc/self/{link}"))?;
        let other = fs::metadata(format!("/proc/{pid}/{link}"))?;
        io::Result::Ok((own.dev(), own.ino()) == (other.dev(), other.ino()))
    };
    Ok(!shares("ns/pid")? && !shares("root")? && shares("ns/user")?)
}
