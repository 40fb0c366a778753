//! The archives of the uploads that this agent has fetched. Only the agent's user can read them.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::time::SystemTime;

/// The least size with which a file counts. This limits the number of files.
const MIN_FILE_BYTES: u64 = 256 << 10;

pub(crate) struct UploadCache {
    pub(crate) folder: PathBuf,
    pub(crate) max_bytes: u64,
}

/// The file of a download. It is removed unless it gets into the cache.
pub(crate) struct PartialFile {
    pub(crate) file: File,
    path: PathBuf,
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        // If this fails, or the agent is killed, the file is evicted like any other.
        let _ = fs::remove_file(&self.path);
    }
}

impl UploadCache {
    /// Opens an entry of this size, and marks it as used.
    pub(crate) fn open(&self, name: &str, bytes: u64) -> Option<File> {
        let file = File::open(self.folder.join(name)).ok()?;
        file.set_modified(SystemTime::now()).ok()?;
        (file.metadata().ok()?.len() == bytes).then_some(file)
    }

    /// Creates the file of a download. Its name is random, since agents may share the folder.
    pub(crate) fn create(&self) -> io::Result<PartialFile> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.folder)?;
        let path = self
            .folder
            .join(format!("{:x}.partial", rand::random::<u64>()));
        Ok(PartialFile {
            file: File::create_new(&path)?,
            path,
        })
    }

    /// Makes a download an entry. The returned file stays readable even if the cache has no room for it.
    pub(crate) fn insert(&self, name: &str, download: &PartialFile) -> io::Result<File> {
        download.file.sync_data()?;
        match fs::rename(&download.path, self.folder.join(name)) {
            // Another download has needed the space.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            renamed => renamed?,
        }
        self.evict()?;
        download.file.try_clone()
    }

    /// Removes the least recently used files until the others fit.
    fn evict(&self) -> io::Result<()> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.folder)?.flatten() {
            if let Ok(metadata) = entry.metadata() {
                files.push((metadata.modified()?, metadata.len(), entry.path()));
            }
        }
        files.sort();
        let mut total = 0;
        for (_, bytes, path) in files.into_iter().rev() {
            total += bytes.max(MIN_FILE_BYTES);
            if total > self.max_bytes {
                let _ = fs::remove_file(path);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_used_entry_makes_room_and_a_failed_download_takes_none() {
        let folder = tempfile::tempdir().unwrap();
        let cache = UploadCache {
            folder: folder.path().to_owned(),
            max_bytes: 2 * MIN_FILE_BYTES,
        };
        let add = |name| cache.insert(name, &cache.create().unwrap()).unwrap();
        for name in ["a", "b"] {
            add(name).set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
        cache.open("a", 0).unwrap();
        add("c");
        drop(cache.create().unwrap());
        assert_eq!(
            ["a", "b", "c"].map(|it| cache.open(it, 0).is_some()),
            [true, false, true]
        );
        assert_eq!(folder.path().read_dir().unwrap().count(), 2);
    }
}
