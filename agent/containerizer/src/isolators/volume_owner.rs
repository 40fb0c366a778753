//! `volume/owner`: the files in a persistent volume follow its task to another user, as when a group becomes a team.

use std::io;
use std::path::Path;

use rustix::fs::{AtFlags, FileType, Gid, Mode, OFlags, Uid, chownat, fstat, openat};
use rustix::io::Errno;

use crate::walk::{Step, Walk};

pub(super) const NAME: &str = "volume/owner";

/// The IDs of a user and a group.
pub(super) type Ids = (u32, u32);

/// Gives all that a `former` owner has below a folder to the `next`. Follows no links, and can be repeated. Blocks.
pub(super) fn hand_over(folder: &Path, former: Ids, next: Ids) -> io::Result<()> {
    let mut walk = Walk::inside(folder)?;
    while let Some(step) = walk.step() {
        let name = match step {
            Step::Entry(name) => name,
            Step::Left(_) => continue,
            Step::Failed(_, error) => return Err(error.into()),
        };
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let entry = openat(walk.folder(), &name, flags, Mode::empty())?;
        let found = fstat(&entry)?;
        if found.st_uid == former.0 {
            let group = (found.st_gid == former.1).then(|| Gid::from_raw(next.1));
            chownat(
                &entry,
                "",
                Some(Uid::from_raw(next.0)),
                group,
                AtFlags::EMPTY_PATH,
            )?;
        }
        if FileType::from_raw_mode(found.st_mode) == FileType::Directory {
            match walk.enter(&name) {
                Ok(()) | Err(Errno::XDEV) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(())
}
