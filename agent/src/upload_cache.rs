//! The archives of the uploads that this agent has fetched. Only the agent's user can read them.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use containerizer::{Answer, UploadSource};
use model::Role;
use model::uploads::Upload;
use runtime::{Node, Placement, SpawnError};

use crate::actor::SharedSnapshot;
use crate::upload_downloads::{self, Cache, UploadDownloads};

/// The least size with which a file counts. This limits the number of files.
const MIN_FILE_BYTES: u64 = 256 << 10;

struct UploadCache {
    folder: PathBuf,
    max_bytes: u64,
}

/// The containerizer's way to the actor.
#[derive(Debug)]
struct Source(Node);

/// Starts the actor that downloads into this cache. It has a thread of its own, since it waits for the disk.
pub(crate) fn start(
    options: &containerizer::Options,
    agent: SharedSnapshot,
    node: &Node,
) -> Result<Box<dyn UploadSource>, SpawnError> {
    let cache = UploadCache {
        folder: options.fetcher_cache_dir.join("uploads"),
        max_bytes: options.fetcher_cache_bytes,
    };
    let master = move || Some(agent.load().state.master.as_ref()?.pid.clone());
    node.spawn(
        upload_downloads::ACTOR,
        UploadDownloads::new(cache, master),
        Placement::OwnThread,
    )?;
    Ok(Box::new(Source(node.clone())))
}

impl UploadSource for Source {
    fn open(&self, upload: Upload, role: Role) -> Answer<Result<Arc<File>, String>> {
        Box::pin(upload_downloads::open::<UploadCache>(
            self.0.clone(),
            upload,
            role,
        ))
    }
}

/// The file of a download. It is removed unless it gets into the cache.
struct PartialFile {
    file: File,
    path: PathBuf,
}

impl Write for PartialFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        // If this fails, or the agent is killed, the file is evicted like any other.
        let _ = fs::remove_file(&self.path);
    }
}

impl Cache for UploadCache {
    type Archive = Arc<File>;
    type Partial = PartialFile;

    /// Opens an entry of this size, and marks it as used.
    fn open(&self, name: &str, bytes: u64) -> Option<Arc<File>> {
        let file = File::open(self.folder.join(name)).ok()?;
        file.set_modified(SystemTime::now()).ok()?;
        (file.metadata().ok()?.len() == bytes).then(|| file.into())
    }

    /// Creates the file of a download. Its name is random, since agents may share the folder.
    fn create(&self) -> io::Result<PartialFile> {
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
    fn insert(&self, name: &str, download: PartialFile) -> io::Result<Arc<File>> {
        download.file.sync_data()?;
        match fs::rename(&download.path, self.folder.join(name)) {
            // Another download has needed the space.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            renamed => renamed?,
        }
        self.evict()?;
        download.file.try_clone().map(Arc::new)
    }
}

impl UploadCache {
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
        let add = |name| cache.insert(name, cache.create().unwrap()).unwrap();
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
