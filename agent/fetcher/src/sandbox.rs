//! File operations that can't leave a sandbox, whatever names and links it contains.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use cap_primitives::fs::{self as beneath, OpenOptions, OpenOptionsExt as _};
use launch::open_folder_without_links;
use rustix::fs::{
    AtFlags, CWD, FileType, Mode, OFlags, Timespec, Timestamps, fchmod, linkat, mkdirat, mknodat,
    openat, renameat, statat, symlinkat, unlinkat, utimensat,
};
use rustix::io::Errno;

/// Mode bits that an archive can set. They exclude setuid and setgid.
const PERMISSIONS: u32 = 0o777;
/// Mode bits that a folder's owner needs to fill and to remove it.
const OWNER: u32 = 0o700;

/// An open sandbox. All paths are resolved below it, and links that lead out of it are refused.
#[derive(Debug)]
pub(crate) struct Sandbox {
    root: File,
}

impl Sandbox {
    /// Opens the sandbox at `path`. Follows no links: it may be inside a sandbox whose task runs already.
    pub(crate) fn open(path: &Path) -> Result<Self, io::Error> {
        Ok(Sandbox {
            root: open_folder_without_links(CWD, path)?.into(),
        })
    }

    /// Opens a file for reading.
    pub(crate) fn read(&self, path: &Path) -> Result<File, io::Error> {
        let mut options = OpenOptions::new();
        // Without `NONBLOCK`, opening a pipe would block.
        options.read(true).custom_flags(libc::O_NONBLOCK);
        beneath::open(&self.root, path, &options)
    }

    /// Creates a file and its missing parent folders. Replaces an existing file.
    pub(crate) fn create(&self, path: &Path, mode: u32) -> Result<File, io::Error> {
        let (folder, name) = self.make_way(path)?;
        clear(&folder, &name)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let mode = Mode::from_raw_mode(mode & PERMISSIONS);
        Ok(File::from(openat(&folder, &name, flags, mode)?))
    }

    /// Writes `content` to a new file at `path`.
    pub(crate) fn write(
        &self,
        path: &Path,
        mode: u32,
        mut content: impl Read,
    ) -> Result<(), io::Error> {
        io::copy(&mut content, &mut self.create(path, mode)?).map(drop)
    }

    /// Sets the time of a file, a folder or a link. The sandbox itself keeps its time, by which it is removed.
    pub(crate) fn set_modified(&self, path: &Path, time: Timespec) -> Result<(), io::Error> {
        if inside(path)?.is_none() {
            return Ok(());
        }
        let (folder, name) = self.make_way(path)?;
        let times = Timestamps {
            last_access: time,
            last_modification: time,
        };
        Ok(utimensat(folder, name, &times, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    /// Makes a file readable and executable for everyone, and writable for its owner.
    pub(crate) fn make_executable(&self, path: &Path) -> Result<(), io::Error> {
        Ok(fchmod(self.read(path)?, Mode::from_raw_mode(0o755))?)
    }

    /// Creates a folder and its missing parents. Keeps an existing folder as it is, and replaces a file.
    pub(crate) fn folder(&self, path: &Path, mode: u32) -> Result<(), io::Error> {
        let Some(path) = inside(path)? else {
            return Ok(());
        };
        let (folder, name) = self.make_way(&path)?;
        if beneath::open_dir(&self.root, &path).is_ok() {
            return Ok(());
        }
        clear(&folder, &name)?;
        let mode = Mode::from_raw_mode(mode & PERMISSIONS | OWNER);
        Ok(mkdirat(folder, name, mode)?)
    }

    /// Creates a named pipe.
    pub(crate) fn pipe(&self, path: &Path, mode: u32) -> Result<(), io::Error> {
        let (folder, name) = self.make_way(path)?;
        clear(&folder, &name)?;
        let mode = Mode::from_raw_mode(mode & PERMISSIONS);
        Ok(mknodat(folder, name, FileType::Fifo, mode, 0)?)
    }

    /// Creates a symbolic link. Its target can be anywhere, because links out of the sandbox are
    /// never followed.
    pub(crate) fn symlink(&self, path: &Path, target: &Path) -> Result<(), io::Error> {
        let (folder, name) = self.make_way(path)?;
        clear(&folder, &name)?;
        Ok(symlinkat(target, &folder, &name)?)
    }

    /// Creates a hard link to `target`, which must be in the sandbox too.
    pub(crate) fn hard_link(&self, path: &Path, target: &Path) -> Result<(), io::Error> {
        let (from, old) = self.make_way(target)?;
        let (to, new) = self.make_way(path)?;
        let identity = |folder, name| {
            statat(folder, name, AtFlags::SYMLINK_NOFOLLOW).map(|it| (it.st_dev, it.st_ino))
        };
        // tar stores a file that it was given twice as a link to itself.
        if Ok(identity(&from, &old)?) == identity(&to, &new) {
            return Ok(());
        }
        clear(&to, &new)?;
        Ok(linkat(&from, &old, &to, &new, AtFlags::empty())?)
    }

    /// Creates a temporary folder. It is in the sandbox, so that the disk quota covers it.
    pub(crate) fn scratch(&self) -> Result<Scratch<'_>, io::Error> {
        let name = PathBuf::from(format!(".mesos-fetcher-{}", std::process::id()));
        mkdirat(&self.root, &name, Mode::from_raw_mode(OWNER))?;
        Ok(Scratch {
            sandbox: self,
            folder: open_folder_without_links(&self.root, &name)?.into(),
            name,
        })
    }

    /// Opens the parent folder of `path`, and creates it if it is missing. Returns it with the name
    /// of `path` in it.
    fn make_way(&self, path: &Path) -> Result<(File, OsString), io::Error> {
        let path = inside(path)?.ok_or_else(|| io::Error::other("its name is that of a folder"))?;
        let name = path.file_name().unwrap_or_default().to_owned();
        let folder = path.parent().unwrap_or(Path::new(""));
        Ok((self.make_folder(folder)?, name))
    }

    fn make_folder(&self, path: &Path) -> Result<File, io::Error> {
        if path.as_os_str().is_empty() {
            return self.root.try_clone();
        }
        match beneath::open_dir(&self.root, path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            found => return found,
        }
        let folder = self.make_folder(path.parent().unwrap_or(Path::new("")))?;
        match mkdirat(
            &folder,
            path.file_name().unwrap_or_default(),
            Mode::from_raw_mode(0o755),
        ) {
            Ok(()) | Err(Errno::EXIST) => beneath::open_dir(&self.root, path),
            Err(error) => Err(error.into()),
        }
    }
}

/// A temporary folder for one file or folder. Dropping it removes both.
pub(crate) struct Scratch<'a> {
    sandbox: &'a Sandbox,
    folder: File,
    name: PathBuf,
}

impl Scratch<'_> {
    /// Name of the file or folder in it.
    pub(crate) const CONTENT: &'static str = "fetched";

    /// Returns a path by which this process finds the folder, wherever it is moved.
    pub(crate) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.folder.as_raw_fd()).into()
    }

    /// Creates the content as a file, for writing and reading.
    pub(crate) fn create(&self) -> Result<File, io::Error> {
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        Ok(openat(&self.folder, Self::CONTENT, flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    /// Opens the content, which must be a file. Returns it with its mode.
    pub(crate) fn open(&self) -> Result<(File, u32), io::Error> {
        open_local(&self.path().join(Self::CONTENT))
    }

    /// Moves the content to a path in the sandbox.
    pub(crate) fn move_to(self, path: &Path) -> Result<(), io::Error> {
        let (folder, name) = self.sandbox.make_way(path)?;
        Ok(renameat(&self.folder, Self::CONTENT, folder, name)?)
    }
}

impl Drop for Scratch<'_> {
    fn drop(&mut self) {
        // If this fails, it is removed with the sandbox.
        let _ = beneath::remove_dir_all(&self.sandbox.root, &self.name);
    }
}

/// Opens a local file. Returns it with its mode.
pub(crate) fn open_local(path: &Path) -> Result<(File, u32), io::Error> {
    // Without `NONBLOCK`, opening a pipe or some devices would block.
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let file = File::from(openat(CWD, path, flags, Mode::empty())?);
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("it is not a file"));
    }
    Ok((file, metadata.mode()))
}

/// Removes an existing file, link or empty folder.
fn clear(folder: &File, name: &OsStr) -> Result<(), io::Error> {
    match unlinkat(folder, name, AtFlags::empty()) {
        Err(Errno::ISDIR) => Ok(unlinkat(folder, name, AtFlags::REMOVEDIR)?),
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns `path` relative to the sandbox. Absolute paths start there. `None` is the sandbox
/// itself.
fn inside(path: &Path) -> Result<Option<PathBuf>, io::Error> {
    /// Maximum depth of a path. The kernel accepts none that is deeper.
    const MAX_DEPTH: usize = 1024;
    let mut inside = PathBuf::new();
    for (depth, component) in path.components().enumerate() {
        match component {
            Component::Normal(name) if depth < MAX_DEPTH => inside.push(name),
            Component::Normal(_) => return Err(Errno::NAMETOOLONG.into()),
            Component::RootDir | Component::CurDir => {}
            Component::ParentDir | Component::Prefix(_) => {
                return Err(io::Error::other("its name leads out of the sandbox"));
            }
        }
    }
    Ok(Some(inside).filter(|inside| !inside.as_os_str().is_empty()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    struct Fixture {
        work: tempfile::TempDir,
        sandbox: Sandbox,
    }

    fn fixture() -> Fixture {
        let work = tempfile::tempdir().unwrap();
        fs::create_dir(work.path().join("box")).unwrap();
        fs::create_dir(work.path().join("outside")).unwrap();
        let sandbox = Sandbox::open(&work.path().join("box")).unwrap();
        Fixture { work, sandbox }
    }

    impl Fixture {
        fn path(&self, name: &str) -> PathBuf {
            self.work.path().join(name)
        }

        fn write(&self, name: &str) -> Result<(), io::Error> {
            self.sandbox.write(Path::new(name), 0o640, &b"text"[..])
        }

        fn is_untouched(&self) -> bool {
            fs::read_dir(self.path("outside")).unwrap().count() == 0
        }
    }

    #[test]
    fn files_are_written_with_their_parent_folders() {
        let fixture = fixture();
        for name in ["a", "b/c/d", "/e", "./f", "\u{fc}ml\u{e4}ut"] {
            fixture.write(name).unwrap();
        }
        for name in [
            "box/a",
            "box/b/c/d",
            "box/e",
            "box/f",
            "box/\u{fc}ml\u{e4}ut",
        ] {
            assert_eq!(fs::read(fixture.path(name)).unwrap(), b"text", "{name}");
        }
        let found = fs::metadata(fixture.path("box/a")).unwrap();
        assert_eq!(found.mode() & 0o777, 0o640);
    }

    #[test]
    fn names_cannot_lead_out_of_the_sandbox() {
        let fixture = fixture();
        for name in ["../outside/a", "b/../../outside/a", "..", "", "/", "."] {
            assert!(fixture.write(name).is_err(), "{name}");
        }
        assert!(fixture.is_untouched());
    }

    #[test]
    fn links_cannot_lead_out_of_the_sandbox() {
        let fixture = fixture();
        for (link, target) in [
            ("up", "../outside".into()),
            ("far", fixture.path("outside")),
        ] {
            fixture.sandbox.symlink(Path::new(link), &target).unwrap();
            assert!(fixture.write(&format!("{link}/a")).is_err(), "{link}");
            assert!(
                fixture
                    .sandbox
                    .folder(&Path::new(link).join("b"), 0o755)
                    .is_err()
            );
            let stolen = fixture
                .sandbox
                .hard_link(Path::new("c"), &Path::new(link).join("d"));
            assert!(stolen.is_err());
        }
        assert!(fixture.is_untouched());
    }

    #[test]
    fn a_link_in_the_place_of_a_file_is_replaced_not_followed() {
        let fixture = fixture();
        symlink(fixture.path("outside/a"), fixture.path("box/a")).unwrap();
        fixture.write("a").unwrap();
        assert!(
            fs::symlink_metadata(fixture.path("box/a"))
                .unwrap()
                .is_file()
        );
        assert!(fixture.is_untouched());
    }

    #[test]
    fn links_that_stay_inside_are_followed() {
        let fixture = fixture();
        fixture.sandbox.folder(Path::new("lib"), 0o755).unwrap();
        fixture
            .sandbox
            .symlink(Path::new("sub/lib"), Path::new("../lib"))
            .unwrap();
        fixture.write("sub/lib/a").unwrap();
        assert!(fixture.path("box/lib/a").exists());
    }

    #[test]
    fn a_hard_link_is_the_same_file() {
        let fixture = fixture();
        fixture.write("a").unwrap();
        fixture
            .sandbox
            .hard_link(Path::new("b/c"), Path::new("a"))
            .unwrap();
        let same = Path::new("a");
        fixture.sandbox.hard_link(same, same).unwrap();
        let inode = |name| fs::metadata(fixture.path(name)).unwrap().ino();
        assert_eq!(inode("box/a"), inode("box/b/c"));
    }

    #[test]
    fn setuid_and_setgid_are_dropped() {
        let fixture = fixture();
        fixture
            .sandbox
            .write(Path::new("a"), 0o4755, &b""[..])
            .unwrap();
        fixture.sandbox.folder(Path::new("b"), 0o2000).unwrap();
        let mode = |name| fs::metadata(fixture.path(name)).unwrap().mode() & 0o7777;
        assert_eq!((mode("box/a"), mode("box/b")), (0o755, 0o700));
    }

    #[test]
    fn only_files_are_copied() {
        let fixture = fixture();
        assert!(open_local(&fixture.path("box")).is_err());
        assert!(open_local(Path::new("/dev/zero")).is_err());
    }
}
