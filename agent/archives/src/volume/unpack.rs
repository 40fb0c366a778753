//! Unpacks a volume's archive into a staging folder that nobody else can enter.
//!
//! Each entry must be in a folder that this archive has created, and none replaces a folder. So no path leads through a
//! link, or out of that folder. In our own archives each folder is followed by its content. Other programs write entries
//! in any order, and leave folders out.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, lchown};
use std::path::{Component, Path, PathBuf};

use extensions::transfers::{Losses, STAGED_ROOT, STAGING_FOLDER, Sender, UNFINISHED_MARK};
use nix::unistd::User;
use rustix::fs::{Mode, OFlags, Timespec, XattrFlags, lsetxattr, syncfs};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::envelope::{self, BLOCK_BYTES, Envelope};
use super::{ENTRY_BYTES, MAX_DEPTH, at};
use crate::budget::Budget;
use crate::entry::{Dialect, Entry, Kind, Privileges, Sink, create, is_portable, set_time};
use crate::tar;

const STAGING_MODE: u32 = 0o700;
/// Mode of a folder for which an archive has no entry.
const IMPLIED_MODE: u32 = 0o755;

/// Unpacks and verifies an archive, and writes its files through to the disk. The volume's own files stay as they are.
pub(super) fn unpack(
    mut archive: impl BufRead,
    volume: &Path,
    max_bytes: u64,
    sender: &Sender,
) -> io::Result<Losses> {
    let mut start = Vec::new();
    (&mut archive)
        .take(2 * BLOCK_BYTES as u64)
        .read_to_end(&mut start)?;
    let is_plain = !envelope::is_start(&start)?;
    if is_plain && (start.len() < BLOCK_BYTES || !tar::is_start(&start)) {
        return Err(io::Error::other(
            "it is no tar archive. If it is compressed, decompress it first",
        ));
    }
    let staging = create_staging(&volume.join(STAGING_FOLDER))?;
    let mut tree = Tree {
        // The volume's owner can rename the staging folder, so its path is not used again.
        root: format!("/proc/self/fd/{}/{STAGED_ROOT}", staging.as_raw_fd()).into(),
        budget: Budget::new(max_bytes, u64::MAX).with_holes(),
        rights: Rights::of(sender)?,
        folders: Vec::new(),
        lost: Losses::default(),
        is_plain,
    };
    if is_plain {
        // An archive has no checksum, but it ends with two empty blocks. Reading beyond them shows a cut.
        let mut rest = start.as_slice().chain(archive).chain(CutOff);
        tar::unpack(&mut rest, &mut tree)?;
        check_only_padding(rest.into_inner().0)?;
    } else {
        let mut envelope = Envelope::after(&start, archive);
        // This reader takes no byte too many, since the last block is not part of the hash.
        tar::unpack(BufReader::with_capacity(1, &mut envelope), &mut tree)?;
        envelope.verify()?;
    }
    if tree.folders.is_empty() || (is_plain && fs::read_dir(&tree.root)?.next().is_none()) {
        return Err(io::Error::other("it is empty"));
    }
    tree.leave_folders(0)?;
    syncfs(&staging)?;
    Ok(tree.lost)
}

/// A stream that fails each read.
struct CutOff;

impl Read for CutOff {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.fill_buf().map(<[u8]>::len)
    }
}

impl BufRead for CutOff {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        Err(io::Error::other("it is cut off"))
    }

    fn consume(&mut self, _: usize) {}
}

/// Fails if a second archive follows, whose files would be left out.
fn check_only_padding(rest: impl BufRead) -> io::Result<()> {
    for byte in rest.bytes() {
        if byte? != 0 {
            return Err(io::Error::other("data follows its end"));
        }
    }
    Ok(())
}

fn create_staging(path: &Path) -> io::Result<File> {
    DirBuilder::new().mode(STAGING_MODE).create(path)?;
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let folder = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    if folder.metadata()?.uid() != geteuid().as_raw() {
        return Err(io::Error::other("another process changes the volume"));
    }
    // New files would inherit the volume's default ACL.
    let _ = rustix::fs::fremovexattr(&folder, "system.posix_acl_default");
    folder.set_permissions(Permissions::from_mode(STAGING_MODE))?;
    Ok(folder)
}

/// The privileges that files may keep.
#[derive(Clone, Copy)]
enum Rights {
    All,
    /// Those of the user and group with these IDs, if this machine has the user.
    OfUser(Option<(u32, u32)>),
}

impl Rights {
    fn of(sender: &Sender) -> io::Result<Self> {
        Ok(match sender {
            // All files will belong to the agent's user, whom the sender may be.
            Sender::Administrator => Self::All,
            Sender::User(_) if !geteuid().is_root() => Self::OfUser(None),
            Sender::User(name) => {
                let user = User::from_name(name)?;
                Self::OfUser(user.map(|it| (it.uid.as_raw(), it.gid.as_raw())))
            }
        })
    }

    /// Returns the setuid and setgid bits that a file of this owner must not have.
    fn forbidden_bits(self, owner: &Privileges) -> Mode {
        let mut bits = Mode::empty();
        if let Self::OfUser(own) = self {
            bits.set(Mode::SUID, own.is_none_or(|it| it.0 != owner.user));
            bits.set(Mode::SGID, own.is_none_or(|it| it.1 != owner.group));
        }
        bits
    }

    /// Returns whether a file may have an extended attribute. Others can hold capabilities.
    fn allow(self, attribute: &OsStr) -> bool {
        let starts_with = |start: &str| attribute.as_bytes().starts_with(start.as_bytes());
        match self {
            Self::All => is_portable(attribute),
            Self::OfUser(_) => starts_with("user.") || starts_with("system.posix_acl_"),
        }
    }
}

/// A folder that may get further entries.
struct OpenFolder {
    /// Its path in the volume.
    path: PathBuf,
    /// The properties that it is yet to get. `None` if it has them, and only needs its time back.
    entry: Option<Entry>,
    modified: Option<Timespec>,
}

/// The files of an archive while they are created.
struct Tree {
    root: PathBuf,
    budget: Budget,
    rights: Rights,
    /// The folders from the root to the latest entry. Each gets its properties after its content.
    folders: Vec<OpenFolder>,
    lost: Losses,
    /// Whether the archive is from another program.
    is_plain: bool,
}

impl Sink for Tree {
    const DIALECT: Dialect = Dialect::Go;

    fn budget(&mut self) -> &mut Budget {
        &mut self.budget
    }

    fn add(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()> {
        self.create(entry, fill).map_err(at(&entry.path))
    }
}

impl Tree {
    fn create(
        &mut self,
        entry: &Entry,
        fill: impl FnOnce(&mut File, &mut Budget) -> io::Result<()>,
    ) -> io::Result<()> {
        self.budget.take_bytes(ENTRY_BYTES)?;
        let inside = inside(&entry.path)?;
        if self.is_plain {
            self.enter_folders_of(&inside, entry)?;
        }
        let is_parent = |it: &OpenFolder| inside.parent() == Some(&it.path);
        match (self.folders.iter().rposition(is_parent), &entry.kind) {
            (Some(depth), _) if depth < MAX_DEPTH => self.leave_folders(depth + 1)?,
            (None, Kind::Folder) if self.folders.is_empty() && inside.parent().is_none() => {}
            _ => {
                return Err(io::Error::other(
                    "it does not follow its folder, or is too deep",
                ));
            }
        }
        let path = self.root.join(&inside);
        // `tar -u` appends a file's later versions.
        if self.is_plain && path.symlink_metadata().is_ok_and(|former| former.is_file()) {
            fs::remove_file(&path)?;
        }
        match &entry.kind {
            Kind::Device(..) if self.is_plain => {
                self.lost.devices += 1;
                Ok(())
            }
            Kind::Device(..) => Err(io::Error::other("devices are not unpacked")),
            Kind::HardLink(target) => fs::hard_link(self.link_target(target)?, path),
            Kind::Folder => {
                if !(self.is_plain && path.symlink_metadata().is_ok_and(|it| it.is_dir())) {
                    fs::create_dir(path)?;
                }
                self.folders.push(OpenFolder {
                    path: inside,
                    entry: Some(entry.clone()),
                    modified: None,
                });
                Ok(())
            }
            kind => {
                if let Some(mut file) = create(&path, kind)? {
                    fill(&mut file, &mut self.budget)?;
                }
                self.describe(&path, entry)
            }
        }
    }

    /// Makes the folders above a path the open ones. A missing one gets the owner and the time of `entry`.
    fn enter_folders_of(&mut self, inside: &Path, entry: &Entry) -> io::Result<()> {
        let mut above: Vec<_> = inside.ancestors().skip(1).take(MAX_DEPTH + 1).collect();
        above.reverse();
        let open = self
            .folders
            .iter()
            .zip(&above)
            .take_while(|(open, path)| open.path == **path)
            .count();
        self.leave_folders(open)?;
        if above.len() > MAX_DEPTH {
            return Err(io::Error::other("it is too deep"));
        }
        for folder in above.into_iter().skip(open) {
            let path = self.root.join(folder);
            let (entry, modified) = match path.symlink_metadata() {
                Ok(it) if it.is_dir() => (
                    None,
                    Some(Timespec {
                        tv_sec: it.mtime(),
                        tv_nsec: it.mtime_nsec(),
                    }),
                ),
                Ok(_) => return Err(io::Error::other("its path has a link or a file")),
                Err(_) => {
                    self.budget.take_bytes(ENTRY_BYTES)?;
                    fs::create_dir(path)?;
                    let privileges = Privileges {
                        attributes: Vec::new(),
                        ..entry.privileges
                    };
                    let (path, modified) = (folder.to_owned(), entry.modified);
                    (
                        Some(Entry {
                            path,
                            kind: Kind::Folder,
                            mode: IMPLIED_MODE,
                            modified,
                            privileges,
                        }),
                        None,
                    )
                }
            };
            self.folders.push(OpenFolder {
                path: folder.to_owned(),
                entry,
                modified,
            });
        }
        Ok(())
    }

    /// Returns the path of a hard link's target, unless that leads through a symbolic link.
    fn link_target(&self, target: &Path) -> io::Result<PathBuf> {
        let target = inside(target)?;
        for folder in target.ancestors().skip(1) {
            if !self.root.join(folder).symlink_metadata()?.is_dir() {
                return Err(io::Error::other("the path of its target has a link"));
            }
        }
        Ok(self.root.join(target))
    }

    /// Completes the folders beyond the first `count`.
    fn leave_folders(&mut self, count: usize) -> io::Result<()> {
        for folder in self.folders.split_off(count).iter().rev() {
            let path = self.root.join(&folder.path);
            match &folder.entry {
                Some(entry) => self.describe(&path, entry)?,
                None => folder
                    .modified
                    .map_or(Ok(()), |time| set_time(&path, time))?,
            }
        }
        Ok(())
    }

    /// Gives a path the owner, extended attributes, mode and time of its entry.
    fn describe(&mut self, path: &Path, entry: &Entry) -> io::Result<()> {
        let (owner, agent) = (&entry.privileges, geteuid());
        // First, because it clears setuid bits and capabilities.
        if agent.is_root() {
            lchown(path, Some(owner.user), Some(owner.group))?;
        } else if owner.user != agent.as_raw() {
            self.lost.owners += 1;
        }
        for (name, value) in &owner.attributes {
            let is_allowed = self.rights.allow(name);
            match is_allowed.then(|| lsetxattr(path, name.as_os_str(), value, XattrFlags::empty()))
            {
                None | Some(Err(Errno::NOTSUP | Errno::PERM)) => self.lost.attributes += 1,
                Some(result) => result?,
            }
        }
        let mode = Mode::from_raw_mode(entry.mode & 0o7777);
        let mode = match entry.kind {
            Kind::Symlink(_) => None,
            // Other users than root can't move a folder that is closed to them.
            Kind::Folder if !agent.is_root() => Some(mode | Mode::RWXU),
            Kind::Folder => Some(mode),
            _ => {
                let forbidden = self.rights.forbidden_bits(owner);
                self.lost.setuid_bits += u64::from(mode.intersects(forbidden));
                Some(mode - forbidden)
            }
        };
        if let Some(mode) = mode {
            fs::set_permissions(path, Permissions::from_mode(mode.bits()))?;
        }
        entry.modified.map_or(Ok(()), |time| set_time(path, time))
    }
}

/// Returns a path of an archive in its plain form, which is empty for the volume itself.
fn inside(path: &Path) -> io::Result<PathBuf> {
    let plain: PathBuf = path
        .components()
        .filter(|it| *it != Component::CurDir)
        .collect();
    if !plain
        .components()
        .all(|it| matches!(it, Component::Normal(_)))
    {
        return Err(io::Error::other("it leads out of the volume"));
    }
    if plain.starts_with(STAGING_FOLDER) || plain.starts_with(UNFINISHED_MARK) {
        return Err(io::Error::other("the agent needs this name"));
    }
    Ok(plain)
}
