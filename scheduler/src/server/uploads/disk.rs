//! The files of a store.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::{Path, PathBuf};

use extensions::disk::reserve_bytes;
use model::uploads::{ArchiveId, MAX_PART_BYTES, Upload};
use tracing::warn;
use uploads::Hashing;

/// The folder of the uploads without an owner. No group can have this name.
const NO_GROUP: &str = "@";

/// The ending of an upload that is not complete.
const PARTIAL: &str = "partial";

/// The disk of a store. All methods block, and fail if the disk does.
pub trait Disk: Send {
    /// Removes what an earlier process has left incomplete, and returns the complete uploads.
    fn recover(&self) -> io::Result<Vec<Upload>>;

    /// Writes a part of an incomplete upload.
    fn write(&self, upload: &Upload, offset: u64, part: &[u8]) -> io::Result<()>;

    /// Marks an upload as complete. It then survives a power failure.
    fn complete(&self, upload: &Upload) -> io::Result<()>;

    /// Reads a part of a complete upload. The part is empty only at the end.
    fn read(&self, upload: &Upload, offset: u64) -> io::Result<Vec<u8>>;

    /// Removes an upload, whether it is complete or not.
    fn remove(&self, upload: &Upload) -> io::Result<()>;

    /// Returns the free space, without the machine's reserve.
    fn free_bytes(&self) -> io::Result<u64>;
}

/// Uploads as the files `uploads/v1/GROUP/HASH-BYTES`. Folders appear with their first upload.
pub struct Folder {
    parent: PathBuf,
    /// `--disk_reserve`.
    reserve_bytes: u64,
}

impl Folder {
    /// Returns the uploads in a scheduler's work directory, or in the folder of a backup.
    pub fn within(parent: &Path) -> Self {
        // The parent of a bare file name is empty.
        Self {
            parent: Path::new(".").join(parent),
            reserve_bytes: 0,
        }
    }

    /// Leaves the space that an agent on this disk keeps free with the same `--disk_reserve`.
    #[must_use]
    pub const fn with_reserve(mut self, bytes: u64) -> Self {
        self.reserve_bytes = bytes;
        self
    }

    fn root(&self) -> PathBuf {
        self.parent.join("uploads/v1")
    }

    fn group_folder(&self, upload: &Upload) -> PathBuf {
        self.root().join(upload.group().unwrap_or(NO_GROUP))
    }

    pub(super) fn path(&self, upload: &Upload) -> PathBuf {
        self.group_folder(upload).join(upload.archive().to_string())
    }
}

impl Disk for Folder {
    fn recover(&self) -> io::Result<Vec<Upload>> {
        let mut uploads = Vec::new();
        for (group, folder) in entries(&self.root())? {
            let group = Some(group.as_str()).filter(|it| *it != NO_GROUP);
            for (name, path) in entries(&folder)? {
                match name
                    .parse::<ArchiveId>()
                    .and_then(|it| Upload::new(group, it))
                {
                    Ok(upload) if path.metadata()?.len() == upload.archive().bytes() => {
                        uploads.push(upload)
                    }
                    Err(_) if !name.ends_with(PARTIAL) => {
                        warn!(path = %path.display(), "this file is no upload")
                    }
                    _ => fs::remove_file(path)?,
                }
            }
        }
        Ok(uploads)
    }

    fn write(&self, upload: &Upload, offset: u64, part: &[u8]) -> io::Result<()> {
        // Tasks run on servers, too.
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.group_folder(upload))?;
        let (path, is_first) = (self.path(upload).with_extension(PARTIAL), offset == 0);
        let file = File::options()
            .write(true)
            .create(is_first)
            .truncate(is_first)
            .open(path)?;
        file.write_all_at(part, offset)?;
        // One large sync at the end would hold up the log and ZooKeeper, which share the disk.
        file.sync_data()
    }

    fn complete(&self, upload: &Upload) -> io::Result<()> {
        let path = self.path(upload);
        fs::rename(path.with_extension(PARTIAL), &path)?;
        let mut folders = path
            .ancestors()
            .skip(1)
            .take_while(|it| it.starts_with(&self.parent));
        folders.try_for_each(|it| File::open(it)?.sync_all())
    }

    fn read(&self, upload: &Upload, offset: u64) -> io::Result<Vec<u8>> {
        let rest = upload.archive().bytes().saturating_sub(offset);
        let mut part = vec![0; MAX_PART_BYTES.min(rest as usize)];
        File::open(self.path(upload))?.read_exact_at(&mut part, offset)?;
        Ok(part)
    }

    fn remove(&self, upload: &Upload) -> io::Result<()> {
        let path = self.path(upload);
        for path in [path.with_extension(PARTIAL), path] {
            match fs::remove_file(path) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                removed => removed?,
            }
        }
        // This fails while the group has other uploads.
        let _ = fs::remove_dir(self.group_folder(upload));
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let root = self.root();
        let existing = root.ancestors().find(|it| it.exists()).unwrap_or(&root);
        let disk = rustix::fs::statvfs(existing)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        let reserve = reserve_bytes(self.reserve_bytes, bytes(disk.f_blocks));
        Ok(bytes(disk.f_bavail).saturating_sub(reserve))
    }
}

/// Returns the names and paths in a folder, or none if there is no such folder.
fn entries(folder: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    if !folder.is_dir() {
        return Ok(Vec::new());
    }
    let named = |it: fs::DirEntry| (it.file_name().to_string_lossy().into_owned(), it.path());
    fs::read_dir(folder)?.map(|it| it.map(named)).collect()
}

/// Passes each part of an upload and its offset to `take`. Fails with `InvalidData` if the hash is wrong.
pub(super) fn read_verified(
    disk: &dyn Disk,
    upload: &Upload,
    mut take: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut hash = Hashing::new(io::sink());
    while hash.written() < upload.archive().bytes() {
        let part = disk.read(upload, hash.written())?;
        take(hash.written(), &part)?;
        hash.write_all(&part)?;
    }
    if hash.id() != *upload.archive() {
        return Err(io::Error::new(ErrorKind::InvalidData, "it is damaged"));
    }
    Ok(())
}
