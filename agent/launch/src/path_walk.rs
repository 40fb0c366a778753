//! Opens paths one name at a time, so that the kernel follows no symbolic link. A task's user can put links into its
//! sandbox at any time, or into its image, to redirect what root does there.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path};

use rustix::fs::{FileType, Mode, OFlags, fstat, mkdirat, mknodat, openat, readlinkat};
use rustix::io::Errno;

const FOLDER_MODE: Mode = Mode::from_raw_mode(0o755);
const FILE_MODE: Mode = Mode::from_raw_mode(0o644);

/// Maximum number of symbolic links in one path, as in the kernel.
const MAX_LINKS: usize = 40;

/// The way to handle a path that doesn't exist.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Missing {
    Fail,
    CreateFolder,
    CreateFile,
}

/// Opens a folder without following links. A relative path begins at `start`. The result only serves to resolve
/// paths (`O_PATH`).
///
/// # Errors
///
/// Fails if the path contains a symbolic link or `..`, or if there is no such folder.
pub fn open_folder_without_links(start: impl AsFd, path: &Path) -> io::Result<OwnedFd> {
    let found = open(start.as_fd(), path, Missing::Fail)?;
    match file_type(&found)? {
        FileType::Directory => Ok(found),
        _ => Err(Errno::NOTDIR.into()),
    }
}

/// Opens a file or folder like [`open_folder_without_links`], and can create what is missing.
pub(crate) fn open(start: BorrowedFd<'_>, path: &Path, missing: Missing) -> io::Result<OwnedFd> {
    let mut found: Option<OwnedFd> = None;
    let mut parts = path.components().peekable();
    while let Some(part) = parts.next() {
        let missing = match (part, missing) {
            (Component::ParentDir, _) => return Err(io::Error::other("the path contains '..'")),
            (Component::RootDir | Component::CurDir, _) => Missing::Fail,
            (_, Missing::CreateFile) if parts.peek().is_some() => Missing::CreateFolder,
            (_, missing) => missing,
        };
        let folder = found.as_ref().map_or(start, AsFd::as_fd);
        found = Some(open_entry(folder, part.as_os_str(), missing)?);
    }
    found.map_or_else(|| open_entry(start, ".".as_ref(), Missing::Fail), Ok)
}

/// Opens a path as if `root` were the root folder, and can create what is missing. Follows symbolic links, but
/// neither they nor `..` lead out of `root`. Linux has this as `RESOLVE_IN_ROOT` only since 5.6.
pub(crate) fn open_in_root(
    root: BorrowedFd<'_>,
    path: &Path,
    missing: Missing,
) -> io::Result<OwnedFd> {
    let reversed = |path: &Path| -> Vec<_> { path.iter().rev().map(OsStr::to_owned).collect() };
    let (mut names, mut links) = (reversed(path), 0);
    // All that is open between `root` and the next name.
    let mut opened: Vec<OwnedFd> = Vec::new();
    while let Some(name) = names.pop() {
        match name.as_bytes() {
            b"/" => opened.clear(),
            b"." => {}
            b".." => drop(opened.pop()),
            _ => {
                let missing = match missing {
                    Missing::CreateFile if !names.is_empty() => Missing::CreateFolder,
                    missing => missing,
                };
                let folder = opened.last().map_or(root, AsFd::as_fd);
                let entry = create_and_open(folder, &name, missing)?;
                if file_type(&entry)? != FileType::Symlink {
                    opened.push(entry);
                    continue;
                }
                links += 1;
                if links > MAX_LINKS {
                    return Err(Errno::LOOP.into());
                }
                let content = readlinkat(&entry, c"", Vec::new())?;
                names.extend(reversed(Path::new(OsStr::from_bytes(content.as_bytes()))));
            }
        }
    }
    opened.pop().map_or_else(|| root.try_clone_to_owned(), Ok)
}

/// Reads a regular file as if `root` were the root folder. Returns `None` if there is no such file.
///
/// # Errors
///
/// Fails if it is something else, such as a pipe, or is larger than `max_bytes`.
pub fn read_in_root(root: &Path, path: &Path, max_bytes: u64) -> io::Result<Option<Vec<u8>>> {
    let found = match open_in_root(File::open(root)?.as_fd(), path, Missing::Fail) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        found => File::from(found?),
    };
    let metadata = found.metadata()?;
    if !metadata.is_file() || metadata.len() > max_bytes {
        let reason = format!("it is no regular file of at most {max_bytes} bytes");
        return Err(io::Error::other(reason));
    }
    // The kernel's files in `/proc` have the length 0, so nothing is read from one that would block.
    let mut bytes = Vec::new();
    let file = File::open(format!("/proc/self/fd/{}", found.as_raw_fd()))?;
    file.take(metadata.len()).read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}

fn open_entry(folder: BorrowedFd<'_>, name: &OsStr, missing: Missing) -> io::Result<OwnedFd> {
    let entry = create_and_open(folder, name, missing)?;
    if file_type(&entry)? == FileType::Symlink {
        let text = format!("'{}' is a symbolic link", name.display());
        return Err(io::Error::other(text));
    }
    Ok(entry)
}

/// Opens an entry of a folder. Of a symbolic link, opens the link itself.
fn create_and_open(folder: BorrowedFd<'_>, name: &OsStr, missing: Missing) -> io::Result<OwnedFd> {
    let created = match missing {
        Missing::Fail => Ok(()),
        Missing::CreateFolder => mkdirat(folder, name, FOLDER_MODE),
        Missing::CreateFile => mknodat(folder, name, FileType::RegularFile, FILE_MODE, 0),
    };
    if created != Err(Errno::EXIST) {
        created?;
    }
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(openat(folder, name, flags, Mode::empty())?)
}

fn file_type(file: &OwnedFd) -> io::Result<FileType> {
    Ok(FileType::from_raw_mode(fstat(file)?.st_mode))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_parts_are_created_and_links_are_refused() {
        let folder = tempfile::tempdir().unwrap();
        let start = File::open(folder.path()).unwrap();
        let walk = |path: &str, missing| open(start.as_fd(), Path::new(path), missing);
        walk("a/b", Missing::Fail).unwrap_err();
        walk("./a/b", Missing::CreateFile).unwrap();
        assert!(folder.path().join("a/b").is_file());
        open_folder_without_links(&start, Path::new("a")).unwrap();
        open_folder_without_links(&start, Path::new("a/b")).unwrap_err();

        std::os::unix::fs::symlink("a", folder.path().join("link")).unwrap();
        for path in ["link", "link/c", "a/../c"] {
            walk(path, Missing::CreateFolder).unwrap_err();
        }
        assert!(!folder.path().join("a/c").exists());
    }

    #[test]
    fn only_small_regular_files_within_a_root_are_read() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        std::fs::write(root.join("file"), "text").unwrap();
        std::os::unix::fs::symlink("/file", root.join("inside")).unwrap();
        std::os::unix::fs::symlink("/etc/passwd", root.join("outside")).unwrap();
        mknodat(
            File::open(root).unwrap(),
            "pipe",
            FileType::Fifo,
            FILE_MODE,
            0,
        )
        .unwrap();
        let read = |path: &str, max_bytes| read_in_root(root, Path::new(path), max_bytes);
        assert_eq!(read("/inside", 4).unwrap().unwrap(), b"text");
        assert_eq!(read("/outside", 4).unwrap(), None);
        read("/file", 3).unwrap_err();
        read("/pipe", 4).unwrap_err();
    }

    #[test]
    fn no_link_leads_out_of_a_root() {
        let folder = tempfile::tempdir().unwrap();
        let (root, outside) = (folder.path().join("root"), folder.path().join("outside"));
        for path in [&root, &outside] {
            std::fs::create_dir(path).unwrap();
        }
        let links = [
            ("absolute", outside.as_path()),
            ("upwards", Path::new("../outside")),
            ("dangling", Path::new("upwards/../../run/resolv.conf")),
            ("loop", Path::new("/loop")),
        ];
        for (name, content) in links {
            std::os::unix::fs::symlink(content, root.join(name)).unwrap();
        }
        let start = File::open(&root).unwrap();
        let walk = |path: &str| open_in_root(start.as_fd(), Path::new(path), Missing::CreateFile);
        for path in ["/absolute/a", "upwards/b", "/../outside/c", "/dangling"] {
            walk(path).unwrap();
        }
        assert_eq!(outside.read_dir().unwrap().count(), 0);
        let inside = outside.strip_prefix("/").unwrap().join("a");
        assert!(root.join(inside).is_file());
        for path in ["outside/b", "outside/c", "run/resolv.conf"] {
            assert!(root.join(path).is_file(), "{path}");
        }
        assert_eq!(walk("/loop").unwrap_err().raw_os_error(), Some(libc::ELOOP));
    }
}
