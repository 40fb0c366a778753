//! The files of an upload, or those at its place in a volume. No operation follows a link.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{
    AtFlags, FileType, Mode, OFlags, Stat, fstat, mkdirat, openat, readlinkat, renameat, symlinkat,
    syncfs, unlinkat,
};
use rustix::io::Errno;

use super::manifest::{Content, Hash, PREFIX, Version, Versions};
use crate::system::volume::{Owner, give, has_new_mode, is_empty, keep_closed, names, path_of};

/// Maximum size of a file, and maximum number of entries, as in an upload.
const MAX_FILE_BYTES: u64 = 256 << 20;
const MAX_ENTRIES: usize = 50_000;

/// Maximum number of saved versions of one path.
const MAX_SAVED: u32 = 1000;
/// Maximum length of the part of a saved version's name that comes from the original. A name may have 255 bytes.
const MAX_SAVED_NAME_BYTES: usize = 230;

/// The name under which an entry is made, before it takes its place.
const TEMPORARY: &str = ".mesos-kept.new";

/// A folder that the upload implies.
const FOLDER: Version = Version {
    content: Content::Folder,
    mode: 0o755,
};

/// A file or folder below an open folder. The paths of its methods begin at that file or folder.
pub(super) struct Tree<'a> {
    top: &'a OwnedFd,
    base: &'a Path,
}

/// A path whose former content was saved, with the new name of that content.
pub(super) type Saved = (PathBuf, OsString);

/// A name in an open folder.
struct Slot {
    folder: OwnedFd,
    name: OsString,
}

/// Opens an entry only as a place, so that no device or pipe is woken. Of a link, opens the link itself.
pub(super) fn open_entry(folder: &OwnedFd, name: &OsStr) -> io::Result<Option<OwnedFd>> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    match openat(folder, name, flags, Mode::empty()) {
        Ok(entry) => Ok(Some(entry)),
        Err(Errno::NOENT | Errno::NOTDIR) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn kind(found: &Stat) -> FileType {
    FileType::from_raw_mode(found.st_mode)
}

fn is_small_file(found: &Stat) -> bool {
    kind(found).is_file() && u64::try_from(found.st_size).is_ok_and(|it| it <= MAX_FILE_BYTES)
}

/// Opens the content of an entry, which must be a file.
fn read(entry: &OwnedFd) -> io::Result<io::Take<File>> {
    if !is_small_file(&fstat(entry)?) {
        return Err(io::Error::other("another process has replaced it"));
    }
    Ok(File::open(path_of(entry))?.take(MAX_FILE_BYTES))
}

fn version_of(entry: &OwnedFd) -> io::Result<Version> {
    let found = fstat(entry)?;
    let content = match kind(&found) {
        FileType::Directory => Content::Folder,
        FileType::Symlink => Content::Link(Hash::of(readlinkat(entry, c"", [])?.as_bytes())),
        _ if is_small_file(&found) => Content::File(Hash::of_file(read(entry)?)?),
        _ => Content::Other,
    };
    let mode = found.st_mode & 0o777;
    Ok(Version { content, mode })
}

/// Sets the mode of a file or folder. A link has none.
fn set_mode(entry: &OwnedFd, mode: u32) -> io::Result<()> {
    if kind(&fstat(entry)?).is_symlink() {
        return Ok(());
    }
    fs::set_permissions(path_of(entry), Permissions::from_mode(mode))
}

// === impl Tree ===

impl<'a> Tree<'a> {
    pub(super) const fn new(top: &'a OwnedFd, base: &'a Path) -> Self {
        Self { top, base }
    }

    /// Returns the names that lead from the open folder to a path.
    fn steps<'b>(&'b self, path: &'b Path) -> io::Result<Vec<&'b OsStr>> {
        let parts = self.base.components().chain(path.components());
        let name = |part| match part {
            Component::Normal(name) => Ok(name),
            _ => Err(io::Error::other("the path must be relative, without '..'")),
        };
        parts.map(name).collect()
    }

    fn walk(&self, steps: &[&OsStr]) -> io::Result<Option<OwnedFd>> {
        let mut found = self.top.try_clone()?;
        for name in steps {
            let Some(entry) = open_entry(&found, name)? else {
                return Ok(None);
            };
            found = entry;
        }
        Ok(Some(found))
    }

    fn find(&self, path: &Path) -> io::Result<Option<OwnedFd>> {
        self.walk(&self.steps(path)?)
    }

    /// Returns the place of a path, if its folder exists. The open folder itself has none.
    fn slot(&self, path: &Path) -> io::Result<Option<Slot>> {
        let mut steps = self.steps(path)?;
        let Some(name) = steps.pop().map(OsStr::to_owned) else {
            return Ok(None);
        };
        Ok(self.walk(&steps)?.map(|folder| Slot { folder, name }))
    }

    pub(super) fn open(&self, path: &Path) -> io::Result<OwnedFd> {
        Ok(self.find(path)?.ok_or(Errno::NOENT)?)
    }

    pub(super) fn has(&self, path: &Path) -> io::Result<bool> {
        Ok(self.find(path)?.is_some())
    }

    pub(super) fn version(&self, path: &Path) -> io::Result<Version> {
        let found = self.find(path)?;
        found.map_or(Ok(Version::default()), |it| version_of(&it))
    }

    /// Reads all entries. Leaves out manifests, which the copy of an exported volume has.
    pub(super) fn list(&self) -> io::Result<Versions> {
        let (mut all, mut waiting) = (Versions::new(), vec![PathBuf::new()]);
        while let Some(path) = waiting.pop() {
            let entry = self.open(&path)?;
            let version = version_of(&entry)?;
            if version.content == Content::Folder {
                for name in names(&entry)?.take(MAX_ENTRIES) {
                    let name = OsString::from_vec(name?.into_bytes());
                    if !name.as_bytes().starts_with(PREFIX.as_bytes()) {
                        waiting.push(path.join(name));
                    }
                }
            }
            if version.content == Content::Other || all.len() + waiting.len() >= MAX_ENTRIES {
                return Err(io::Error::other(
                    "the upload has a special file, a file above 256 MB, or more than 50,000 entries",
                ));
            }
            all.insert(path, version);
        }
        Ok(all)
    }

    /// Gives an owner and the upload's mode to the volume and the tree's folder, as far as they are empty and have none yet.
    pub(super) fn adopt(&self, upload: Version, owner: Owner) -> io::Result<()> {
        let base = self.steps(Path::new(""))?;
        if base.is_empty() && upload.content != Content::Folder {
            return Err(io::Error::other(
                "it is a file, but a whole volume is mounted there: give that volume a `subpath`",
            ));
        }
        for (steps, mode) in [(&[][..], None), (&base[..], Some(upload.mode))] {
            let Some(folder) = self.walk(steps)? else {
                continue;
            };
            let found = fstat(&folder)?;
            if !kind(&found).is_dir() || !is_empty(&folder)? {
                continue;
            }
            if found.st_uid == 0 {
                give(&folder, owner)?;
            }
            let is_wanted = upload.content == Content::Folder && has_new_mode(&found);
            if let Some(mode) = mode.filter(|_| is_wanted) {
                set_mode(&folder, keep_closed(&found, mode))?;
            }
        }
        Ok(())
    }

    pub(super) fn set_mode(&self, path: &Path, mode: u32) -> io::Result<()> {
        let entry = self.open(path)?;
        if self.steps(path)?.is_empty() {
            return set_mode(&entry, keep_closed(&fstat(&entry)?, mode));
        }
        set_mode(&entry, mode)
    }

    /// Takes a file, a link or a whole folder out, and saves it. Returns its new name, unless it was an empty folder.
    pub(super) fn set_aside(&self, path: &Path) -> io::Result<Option<OsString>> {
        let slot = self.slot(path)?.ok_or(Errno::NOENT)?;
        if unlinkat(&slot.folder, &slot.name, AtFlags::REMOVEDIR).is_ok() {
            return Ok(None);
        }
        slot.save(&slot.name).map(Some)
    }

    /// Removes the whole tree.
    pub(super) fn remove_all(&self) -> io::Result<()> {
        let slot = self.slot(Path::new(""))?.ok_or(Errno::NOENT)?;
        if remove(&slot.folder, &slot.name)? {
            return Ok(());
        }
        fs::remove_dir_all(path_of(&slot.folder).join(&slot.name))
    }

    /// Removes the temporary entry that an interrupted update may have left beside a path.
    pub(super) fn remove_leftover(&self, path: &Path) -> io::Result<()> {
        let slot = self.slot(path)?;
        slot.map_or(Ok(()), |it| {
            remove(&it.folder, TEMPORARY.as_ref()).map(drop)
        })
    }

    /// Gives a path a version of `source`, with the missing folders above it. Saves the present content if `saves` is set,
    /// and anything else that is in the way.
    pub(super) fn put(
        &self,
        path: &Path,
        source: &OwnedFd,
        version: Version,
        owner: Owner,
        saves: bool,
    ) -> io::Result<Vec<Saved>> {
        let (mut steps, mut saved) = (self.steps(path)?, Vec::new());
        let (name, depth) = (steps.pop().ok_or(Errno::ISDIR)?, self.base.iter().count());
        let mut folder = self.top.try_clone()?;
        for (index, step) in steps.iter().enumerate() {
            let slot = Slot::new(folder, step);
            if !slot.present()?.is_some_and(|it| kind(&it.1).is_dir()) {
                let own: PathBuf = steps.iter().take(index + 1).skip(depth).collect();
                let name = slot.replace(source, FOLDER, slot.owner(owner)?, true)?;
                saved.extend(name.map(|name| (own, name)));
            }
            folder = slot.present()?.ok_or(Errno::NOENT)?.0;
        }
        let slot = Slot::new(folder, name);
        let is_top = path.as_os_str().is_empty();
        let name = match slot.present()? {
            Some((file, found))
                if is_small_file(&found) && matches!(version.content, Content::File(_)) =>
            {
                let owner = (found.st_uid, found.st_gid);
                // Running containers have this very file mounted, and would not see another one of its name.
                match is_top.then(|| File::options().write(true).open(path_of(&file))) {
                    Some(Ok(open)) => slot.overwrite(open.into(), source, version, owner, saves)?,
                    // A program that runs can't be opened for writing.
                    _ => slot.replace(source, version, owner, saves)?,
                }
            }
            _ if is_top => slot.replace(source, version, owner, saves)?,
            _ => slot.replace(source, version, slot.owner(owner)?, saves)?,
        };
        saved.extend(name.map(|name| (path.to_owned(), name)));
        Ok(saved)
    }
}

// === impl Slot ===

impl Slot {
    fn new(folder: OwnedFd, name: &OsStr) -> Self {
        let name = name.to_owned();
        Self { folder, name }
    }

    fn present(&self) -> io::Result<Option<(OwnedFd, Stat)>> {
        let Some(entry) = open_entry(&self.folder, &self.name)? else {
            return Ok(None);
        };
        let found = fstat(&entry)?;
        Ok(Some((entry, found)))
    }

    /// Returns the owner of a new entry: that of its folder, or `usual` in place of root.
    fn owner(&self, usual: Owner) -> io::Result<Owner> {
        let folder = fstat(&self.folder)?;
        let of_folder = Some((folder.st_uid, folder.st_gid));
        Ok(of_folder.filter(|it| it.0 != 0).unwrap_or(usual))
    }

    /// Makes a complete copy of `source` under the temporary name.
    fn stage(&self, source: &OwnedFd, version: Version, owner: Owner) -> io::Result<()> {
        remove(&self.folder, TEMPORARY.as_ref())?;
        let open =
            || io::Result::Ok(open_entry(&self.folder, TEMPORARY.as_ref())?.ok_or(Errno::NOENT)?);
        let copy = match version.content {
            Content::Folder => {
                mkdirat(&self.folder, TEMPORARY, Mode::RWXU)?;
                open()?
            }
            Content::Link(_) => {
                symlinkat(readlinkat(source, c"", [])?, &self.folder, TEMPORARY)?;
                open()?
            }
            _ => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                let mut file = File::from(openat(&self.folder, TEMPORARY, flags, Mode::RUSR)?);
                io::copy(&mut read(source)?, &mut file)?;
                file.into()
            }
        };
        give(&copy, owner)?;
        set_mode(&copy, version.mode)
    }

    /// Puts a copy of `source` here. Returns the name under which the former content was saved, if it was.
    fn replace(
        &self,
        source: &OwnedFd,
        version: Version,
        owner: Owner,
        saves: bool,
    ) -> io::Result<Option<OsString>> {
        self.stage(source, version, owner)?;
        let mut saved = None;
        if let Some((_, found)) = self.present()? {
            // Otherwise the rename replaces it in one step.
            let is_in_way = kind(&found).is_dir() || version.content == Content::Folder;
            if saves || (is_in_way && !remove(&self.folder, &self.name)?) {
                saved = Some(self.save(&self.name)?);
            }
        }
        renameat(&self.folder, TEMPORARY, &self.folder, &self.name)?;
        Ok(saved)
    }

    /// Overwrites the file in place, so that running containers see the new content.
    fn overwrite(
        &self,
        file: OwnedFd,
        source: &OwnedFd,
        version: Version,
        owner: Owner,
        saves: bool,
    ) -> io::Result<Option<OsString>> {
        let mut saved = None;
        if saves {
            let mode = fstat(&file)?.st_mode & 0o777;
            self.stage(&file, Version { mode, ..version }, owner)?;
            saved = Some(self.save(TEMPORARY.as_ref())?);
            // The copy must be on the disk before its original changes.
            syncfs(&file)?;
        }
        set_mode(&file, version.mode)?;
        let mut file = File::from(file);
        let bytes = io::copy(&mut read(source)?, &mut file)?;
        file.set_len(bytes)?;
        Ok(saved)
    }

    /// Renames an entry to the next free `.NAME.saved-N~`, which neither `*` nor `*.conf` matches.
    fn save(&self, entry: &OsStr) -> io::Result<OsString> {
        let own = self.name.as_bytes();
        let own = own.get(..MAX_SAVED_NAME_BYTES).unwrap_or(own);
        for number in 1..=MAX_SAVED {
            let end = format!(".saved-{number}~");
            let name = OsString::from_vec([b".", own, end.as_bytes()].concat());
            if open_entry(&self.folder, &name)?.is_none() {
                renameat(&self.folder, entry, &self.folder, &name)?;
                return Ok(name);
            }
        }
        Err(io::Error::other(format!(
            "it has {MAX_SAVED} saved versions: delete some"
        )))
    }
}

/// Removes an entry, unless it is a folder with content. Returns whether it is gone.
fn remove(folder: &OwnedFd, name: &OsStr) -> io::Result<bool> {
    let removed = match unlinkat(folder, name, AtFlags::empty()) {
        Err(Errno::ISDIR) => unlinkat(folder, name, AtFlags::REMOVEDIR),
        removed => removed,
    };
    match removed {
        Ok(()) | Err(Errno::NOENT | Errno::NOTDIR) => Ok(true),
        Err(Errno::NOTEMPTY) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
