//! `filesystem/home`: a task without an image has a `/tmp` of its own, with its `HOME` in it.

use std::future::ready;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;

use launch::Volume;
use rustix::fs::{Mode, OFlags, RawDir, open, openat};
use rustix::io::Errno;

use super::volume_links::create_folders;
use crate::container::{Container, Kind};
use crate::isolator::{Additions, Isolator, IsolatorError, IsolatorFuture, NewContainer};

pub(super) const NAME: &str = "filesystem/home";

const TMP: &str = "/tmp";

/// The folder in the sandbox that appears as `/tmp`. So it counts for the task's `disk`, and goes with the sandbox.
const TMP_IN_SANDBOX: &str = ".tmp";

/// The home's name in `/tmp`. A sandbox's path can have colons, which break `PATH`, and is too long for sockets.
const HOME_IN_TMP: &str = "home";

#[derive(Debug)]
pub(super) struct Home;

impl Isolator for Home {
    fn prepare<'a>(&'a self, new: NewContainer<'a>) -> IsolatorFuture<'a, Additions> {
        let has_image = new.image.is_some() || new.container.record.get().images.inside.is_some();
        let additions = if has_image {
            Ok(Additions::default())
        } else {
            create_home(new)
        };
        Box::pin(ready(additions.map_err(|reason| IsolatorError::System {
            action: "create the task's home".to_owned(),
            reason,
        })))
    }

    /// The next command must find an empty home, and nothing else in `/tmp`.
    fn is_vacant(&self, container: &Container) -> bool {
        let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        match open(
            container.directory.join(TMP_IN_SANDBOX),
            flags,
            Mode::empty(),
        ) {
            Ok(tmp) => {
                let home = openat(&tmp, HOME_IN_TMP, flags, Mode::empty());
                has_at_most(&tmp, 1) && home.is_ok_and(|home| has_at_most(&home, 0))
            }
            // It has the `/tmp` of the host.
            Err(error) => error == Errno::NOENT,
        }
    }
}

/// Returns whether a folder has at most this number of entries, besides `.` and `..`.
fn has_at_most(folder: &OwnedFd, count: usize) -> bool {
    let mut buffer = [MaybeUninit::uninit(); 1024];
    let mut entries = RawDir::new(folder, &mut buffer);
    (0..=count + 2).any(|_| entries.next().is_none())
}

fn create_home(new: NewContainer<'_>) -> io::Result<Additions> {
    let (mut additions, sandbox) = (Additions::default(), &new.launch.directory);
    let home = Path::new(TMP_IN_SANDBOX).join(HOME_IN_TMP);
    // Nested containers and sessions see the mounts of their parent.
    if new.container.kind == Kind::Plain && !needs_tmp_of_host(new) {
        create_folders(new.container.open_sandbox()?, &home)?;
        additions.volumes.push(Volume::of_sandbox(
            sandbox.clone(),
            TMP_IN_SANDBOX.into(),
            true,
            TMP.into(),
        ));
    }
    if !new
        .config
        .environment
        .iter()
        .any(|(name, _)| name == "HOME")
    {
        let has_home = new.container.root_sandbox.join(home).exists();
        let path = if has_home {
            &Path::new(TMP).join(HOME_IN_TMP)
        } else {
            sandbox
        };
        additions
            .environment
            .push(("HOME".to_owned(), path.display().to_string()));
    }
    Ok(additions)
}

/// Returns whether another `/tmp` would hide the container's sandbox, or one of its volumes.
fn needs_tmp_of_host(new: NewContainer<'_>) -> bool {
    let targets = new.launch.volumes.iter().map(|it| &it.target);
    targets
        .chain([&new.launch.directory])
        .any(|it| it.starts_with(Path::new(TMP)))
}
