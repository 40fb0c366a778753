//! The cache of fetched files. Each user has a folder, since a user could put anything into it.
//!
//! The name of an entry consists of the checksums of its URI and of its content. So a damaged entry is noticed,
//! and fetched again.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, Write};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use aws_lc_rs::digest::{Context, SHA256, digest};
use rustix::fs::{Mode, OFlags, open};

/// A user's folder of the cache.
#[derive(Debug)]
pub(crate) struct Cache {
    folder: OwnedFd,
    /// Maximum size of all entries in bytes.
    max_bytes: u64,
}

impl Cache {
    /// Opens the folder. The user may have no access to the folders above it, so this comes before the process
    /// becomes that user.
    pub(crate) fn open(folder: &Path, max_bytes: u64) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let folder = open(folder, flags, Mode::empty())?;
        Ok(Self { folder, max_bytes })
    }

    /// Returns the cached content of a URI. If there is none, `fetch` writes it, while others who want the same
    /// URI wait. Returns `None` if the content is larger than the cache.
    pub(crate) fn get<E: From<io::Error>>(
        &self,
        uri: &str,
        fetch: impl FnOnce(&mut dyn Write) -> Result<(), E>,
    ) -> Result<Option<File>, E> {
        let folder = PathBuf::from(format!("/proc/self/fd/{}", self.folder.as_raw_fd()));
        let key = hex::encode(digest(&SHA256, uri.as_bytes()).as_ref());
        let mut options = File::options();
        let options = options.read(true).write(true).create(true).truncate(false);
        // URIs share a few locks, which stay forever.
        let lock = options.open(folder.join(key.get(..2).unwrap_or_default()))?;
        lock.lock()?;
        if let Some(found) = find(&folder, &key)? {
            return Ok(Some(found));
        }
        // Fetchers that were killed have left their files.
        self.evict(&folder)?;
        let new = folder.join(format!("{key}.new"));
        let mut file = options.open(&new)?;
        file.set_len(0)?;
        let mut writer = LimitedWriter {
            file: &mut file,
            bytes_left: Some(self.max_bytes),
        };
        if let Err(error) = fetch(&mut writer) {
            let _ = fs::remove_file(&new);
            let is_too_large = writer.bytes_left.is_none();
            return if is_too_large { Ok(None) } else { Err(error) };
        }
        let checksum = checksum(&mut file)?;
        match fs::rename(&new, folder.join(format!("{key}-{checksum}"))) {
            // Somebody else has needed the space.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            renamed => renamed?,
        }
        self.evict(&folder)?;
        file.rewind()?;
        Ok(Some(file))
    }

    /// Removes the entries that were not used for the longest time, until the others fit.
    fn evict(&self, folder: &Path) -> io::Result<()> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            // Others may remove entries, too. Locks are empty.
            if let Ok(metadata) = entry.metadata()
                && metadata.len() > 0
            {
                entries.push((metadata.modified()?, metadata.len(), entry.path()));
            }
        }
        entries.sort();
        let mut size: u64 = entries.iter().map(|(_, size, _)| size).sum();
        for (_, bytes, path) in entries {
            if size <= self.max_bytes {
                break;
            }
            let _ = fs::remove_file(path);
            size -= bytes;
        }
        Ok(())
    }
}

/// A file that refuses to grow beyond a size.
struct LimitedWriter<'a> {
    file: &'a mut File,
    /// `None` after a write was refused.
    bytes_left: Option<u64>,
}

impl Write for LimitedWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len() as u64;
        self.bytes_left = self.bytes_left.and_then(|left| left.checked_sub(length));
        self.bytes_left.ok_or(io::ErrorKind::FileTooLarge)?;
        self.file.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Returns the entry of a URI, unless it is damaged.
fn find(folder: &Path, key: &str) -> io::Result<Option<File>> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let Some(expected) = name.strip_prefix(key).and_then(|it| it.strip_prefix('-')) else {
            continue;
        };
        let mut file = File::options().read(true).write(true).open(entry.path())?;
        if checksum(&mut file)? == expected {
            file.set_modified(SystemTime::now())?;
            file.rewind()?;
            return Ok(Some(file));
        }
        fs::remove_file(entry.path())?;
    }
    Ok(None)
}

fn checksum(file: &mut File) -> io::Result<String> {
    file.rewind()?;
    let (mut context, mut buffer) = (Context::new(&SHA256), vec![0; 1 << 16]);
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hex::encode(context.finish().as_ref())),
            length => context.update(buffer.get(..length).unwrap_or_default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(cache: &Cache, uri: &str, content: Option<&str>) -> String {
        let file = cache.get(uri, |file| match content {
            Some(content) => file.write_all(content.as_bytes()),
            None => panic!("'{uri}' is in the cache"),
        });
        let mut text = String::new();
        file.unwrap().unwrap().read_to_string(&mut text).unwrap();
        text
    }

    #[test]
    fn a_uri_is_fetched_once_unless_its_entry_is_damaged() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::open(folder.path(), 1000).unwrap();
        assert_eq!(get(&cache, "a", Some("1")), "1");
        assert_eq!(get(&cache, "b", Some("2")), "2");
        assert_eq!(get(&cache, "a", None), "1");
        for entry in fs::read_dir(folder.path()).unwrap() {
            fs::write(entry.unwrap().path(), "damaged").unwrap();
        }
        assert_eq!(get(&cache, "a", Some("3")), "3");
        assert_eq!(get(&cache, "a", None), "3");
    }

    #[test]
    fn the_oldest_entries_make_room() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::open(folder.path(), 10).unwrap();
        get(&cache, "a", Some("12345"));
        get(&cache, "b", Some("12345"));
        get(&cache, "a", None);
        get(&cache, "c", Some("12345"));
        get(&cache, "a", None);
        get(&cache, "b", Some("12345"));
        let large = cache.get("large", |file| file.write_all(b"12345678901"));
        assert!(large.unwrap().is_none());
        get(&cache, "b", None);
        assert!(
            fs::read_dir(folder.path())
                .unwrap()
                .all(|entry| { entry.unwrap().metadata().unwrap().len() <= 10 })
        );
    }

    #[test]
    fn a_failed_download_takes_no_space() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::open(folder.path(), 10).unwrap();
        let broken =
            |file: &mut dyn Write| file.write_all(b"part").and(Err(io::Error::other("broken")));
        cache.get("a", broken).unwrap_err();
        for entry in fs::read_dir(folder.path()).unwrap() {
            assert_eq!(entry.unwrap().metadata().unwrap().len(), 0);
        }
    }
}
