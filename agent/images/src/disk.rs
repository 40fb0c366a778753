//! The store's files.
//!
//! ```text
//! v1/                 the version of this layout. Apache Mesos' own files may lie beside it
//!   images/KEY        a record: the image that a name meant at its last pull
//!   layers/DIGEST/    a complete layer. Named `named-layers` if its whiteouts are `Format::Names`
//!   staging/N/        work in progress, and layers on their way out
//! ```

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use extensions::disk::reserve_bytes;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::whiteouts::Format;
use crate::{Digest, Image, Name};

/// Mode of the store. Layers contain devices and setuid programs, which the machine's users must not reach.
const PRIVATE_MODE: u32 = 0o700;

/// The version of new records. Those of version 0 lack the settings whose keys the image has in another case, those
/// up to version 1 lack `VOLUME` and `EXPOSE`, and those up to version 2 lack the digest and `HEALTHCHECK`.
pub(crate) const RECORD_VERSION: u32 = 3;

/// The first version that has all settings which a task needs.
pub(crate) const RUNNABLE_VERSION: u32 = 2;

/// The result of a pull.
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    #[serde(default)]
    pub(crate) version: u32,
    pub(crate) name: Name,
    pub(crate) image: Image,
}

/// An open store. All methods block.
#[derive(Debug)]
pub(crate) struct Disk {
    pub(crate) format: Format,
    images: PathBuf,
    layers: PathBuf,
    staging: PathBuf,
    /// The name of the next staging folder. It starts at the time, to differ from those of earlier agents.
    next_staging: AtomicU64,
    /// The locked root. The lock also keeps `systemd-tmpfiles` from removing old files of a store in `/tmp`.
    root: File,
}

/// A staging folder. Dropping it removes it.
pub(crate) struct Staging(pub(crate) PathBuf);

impl Disk {
    /// Opens or creates a store. Also returns the staging folders that an earlier agent has left.
    pub(crate) fn open(folder: &Path) -> io::Result<(Self, Vec<Staging>)> {
        fs::create_dir_all(folder)?;
        let path = folder.canonicalize()?.join("v1");
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(PRIVATE_MODE).create(&path)?;
        let root = lock(&path)?;
        let (images, staging) = (path.join("images"), path.join("staging"));
        let create = |path: &Path| builder.create(path);
        create(&images).and_then(|()| create(&staging))?;
        let left = list(&staging)?.into_iter().map(Staging).collect();
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let first = u64::try_from(now.as_micros()).unwrap_or_default();
        let folders = [(Format::Overlay, "layers"), (Format::Names, "named-layers")];
        // A store keeps its format, so it also opens on a full disk.
        let format = match folders.iter().find(|(_, name)| path.join(name).exists()) {
            Some((format, _)) => *format,
            None => Format::probe(&staging.join(first.to_string()))?,
        };
        let [(_, overlay), (_, names)] = folders;
        let layers = path.join(if format == Format::Overlay {
            overlay
        } else {
            names
        });
        create(&layers)?;
        let disk = Self {
            format,
            images,
            layers,
            staging,
            next_staging: AtomicU64::new(first + 1),
            root,
        };
        Ok((disk, left))
    }

    pub(crate) fn layer(&self, layer: &Digest) -> PathBuf {
        self.layers.join(layer.hex())
    }

    pub(crate) fn has_layer(&self, layer: &Digest) -> bool {
        self.layer(layer).is_dir()
    }

    /// Returns the digests of all layers.
    pub(crate) fn layers(&self) -> io::Result<Vec<Digest>> {
        digests(&self.layers)
    }

    /// Moves a layer from a staging folder into the store.
    pub(crate) fn add_layer(&self, staging: &Staging, layer: &Digest) -> io::Result<()> {
        // Another pull may have brought it. Renaming would replace an empty layer, which may be mounted.
        if self.has_layer(layer) {
            return Ok(());
        }
        match fs::rename(staging.0.join(layer.hex()), self.layer(layer)) {
            Err(_) if self.has_layer(layer) => Ok(()),
            renamed => renamed,
        }
    }

    /// Moves a layer out of the store. This needs no free space.
    pub(crate) fn take_layer(&self, layer: &Digest) -> io::Result<Staging> {
        let path = self.staging_path();
        fs::rename(self.layer(layer), &path)?;
        Ok(Staging(path))
    }

    /// Makes the arrival and departure of layers survive a power cut.
    pub(crate) fn sync_layers(&self) -> io::Result<()> {
        File::open(&self.layers)?.sync_all()
    }

    pub(crate) fn create_staging(&self) -> io::Result<Staging> {
        let path = self.staging_path();
        fs::create_dir(&path)?;
        Ok(Staging(path))
    }

    fn staging_path(&self) -> PathBuf {
        let number = self.next_staging.fetch_add(1, Ordering::Relaxed);
        self.staging.join(number.to_string())
    }

    /// Returns the keys of all records.
    pub(crate) fn records(&self) -> io::Result<Vec<Digest>> {
        digests(&self.images)
    }

    /// Reads a record. One that is damaged counts as missing, so the next pull replaces it.
    pub(crate) fn record(&self, key: &Digest) -> Option<Record> {
        serde_json::from_slice(&fs::read(self.images.join(key.hex())).ok()?).ok()
    }

    pub(crate) fn add_record(
        &self,
        staging: &Staging,
        key: &Digest,
        record: &Record,
    ) -> io::Result<()> {
        let path = staging.0.join("record");
        let mut file = File::create(&path)?;
        file.write_all(&serde_json::to_vec(record)?)?;
        file.sync_all()?;
        fs::rename(path, self.images.join(key.hex()))
    }

    pub(crate) fn remove_record(&self, key: &Digest) -> io::Result<()> {
        fs::remove_file(self.images.join(key.hex()))
    }

    /// Fails if the store is on the disk of `work_dir`, and less than its reserve is free. `wanted` is `--disk_reserve`.
    pub(crate) fn check_reserve(&self, work_dir: &Path, wanted: u64) -> io::Result<()> {
        let disk = rustix::fs::fstatvfs(&self.root)?;
        let [total, free] =
            [disk.f_blocks, disk.f_bavail].map(|it| it.saturating_mul(disk.f_frsize));
        let reserve = reserve_bytes(wanted, total);
        let is_shared = rustix::fs::fstat(&self.root)?.st_dev == rustix::fs::stat(work_dir)?.st_dev;
        if is_shared && free < reserve {
            // Schedulers know a full disk by the system's words for it.
            return Err(io::Error::other(format!(
                "No space left on device: the agent must keep {} MB free (--disk_reserve)",
                reserve >> 20
            )));
        }
        Ok(())
    }

    /// Returns the fraction of the file system that is free.
    pub(crate) fn free_fraction(&self) -> io::Result<f64> {
        let status = rustix::fs::fstatvfs(&self.root)?;
        Ok(status.f_bavail as f64 / status.f_blocks.max(1) as f64)
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        match fs::remove_dir_all(&self.0) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                warn!(folder = %self.0.display(), %error, "cannot remove files of the image store");
            }
            _ => {}
        }
    }
}

impl Drop for Disk {
    /// Closing is not enough: a child that another thread is just starting shares the lock until it runs its program.
    fn drop(&mut self) {
        let _ = self.root.unlock();
    }
}

/// Opens the store's root, and makes sure that it is this agent's alone.
fn lock(path: &Path) -> io::Result<File> {
    // The default is in `/tmp`, where any user could have prepared a store, or could swap it later.
    let user = rustix::process::geteuid().as_raw();
    for folder in path.ancestors() {
        let owner = fs::symlink_metadata(folder)?.uid();
        if owner != user && owner != 0 {
            return Err(io::Error::other(format!(
                "'{}' belongs to the user {owner}, who could replace images: choose another folder, or change \
                 its owner",
                folder.display()
            )));
        }
    }
    let root = File::open(path)?;
    match root.try_lock() {
        Ok(()) => Ok(root),
        Err(TryLockError::WouldBlock) => Err(io::Error::other(
            "another agent uses it: give each agent a folder of its own",
        )),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn list(folder: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|it| Ok(it?.path())).collect()
}

/// Returns the names in a folder that are the digits of a digest.
fn digests(folder: &Path) -> io::Result<Vec<Digest>> {
    let digest = |path: PathBuf| {
        let name = path.file_name()?.display();
        format!("sha256:{name}").parse().ok()
    };
    Ok(list(folder)?.into_iter().filter_map(digest).collect())
}
