//! The system calls that put a container into its image.

use std::ffi::CString;
use std::io;

use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags, mount, mount_move, unmount};
use rustix::process::{chroot, fchdir, pivot_root};

use super::Place;

/// Mounts an overlay of `layers`, the highest first.
pub(super) fn mount_overlay(
    layers: &[Place],
    upper: &Place,
    work: &Place,
    target: &Place,
    flags: MountFlags,
    is_lasting: bool,
) -> io::Result<()> {
    // The options must fit into a page of memory. With paths this short, that is enough for 500 layers.
    let name = |place: &Place| place.path().display().to_string();
    let lower = layers.iter().map(name).collect::<Vec<_>>().join(":");
    let (upper, work) = (name(upper), name(work));
    let options = format!("lowerdir={lower},upperdir={upper},workdir={work}");
    let attempt = |options: String| {
        let options = CString::new(options).map_err(|_| Errno::INVAL)?;
        let (target, options) = (target.path(), options.as_c_str());
        mount("overlay", target, "overlay", flags, options)
    };
    // `volatile` ignores fsync(2), and Linux refuses to mount such changes again.
    if is_lasting {
        return Ok(attempt(options)?);
    }
    // Without `volatile`, the container's end syncs the whole disk. Linux has the option since 5.10.
    match attempt(format!("{options},volatile")) {
        Err(Errno::INVAL) => Ok(attempt(options)?),
        mounted => Ok(mounted?),
    }
}

/// Makes a mount the root of this namespace, and removes all mounts outside of it.
pub(super) fn change_root(root: &Place) -> io::Result<()> {
    fchdir(&root.0)?;
    match pivot_root(".", ".") {
        // The former root is now mounted on top of the new one, see pivot_root(2).
        Ok(()) => unmount(".", UnmountFlags::DETACH)?,
        // The machine runs from its initramfs, which can only be covered.
        Err(Errno::INVAL) => {
            mount_move(".", "/")?;
            chroot(".")?;
        }
        Err(error) => return Err(error.into()),
    }
    std::env::set_current_dir("/")
}
