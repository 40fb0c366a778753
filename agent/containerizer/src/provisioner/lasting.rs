//! The changes to an image that outlive their task, as those of a stopped container do in Docker.
//!
//! ```text
//! <work_dir>/container-files/OWNER.ID/
//!   image.json     the format and the image. It is written last, so a folder without it is incomplete
//!   upper/ work/   the changes, or copy/ with all files
//! ```
//!
//! A folder keeps a lease on its image, so its task starts again without the registry. It goes when its scheduler
//! releases it, or when its container is evicted for it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, io};

use extensions::images::FilesId;
use images::{Digest, Image, Lease, Store};
use model::ids::ContainerId;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use super::{Backend, ImageError, failed};
use crate::remove_tree::remove_tree;

pub(super) const FOLDER: &str = "container-files";
const RECORD: &str = "image.json";
const FORMAT: u32 = 1;

/// Time without a task after which a disk that runs short loses a folder. Its scheduler may have ended before it could
/// release the folder.
const UNUSED_TIMEOUT: Duration = Duration::from_secs(30 * 24 * 3600);

/// Maximum number of folders of one owner. A container that needs a further one fails.
const MAX_FOLDERS: usize = 1000;

/// Number of digits of the hash by which a folder's name tells its owner.
const OWNER_DIGITS: usize = 16;

#[derive(Serialize, Deserialize)]
struct Record {
    format: u32,
    image: Image,
    is_copy: bool,
}

/// The folders. Clones share them.
#[derive(Debug, Clone)]
pub(super) struct LastingFiles {
    top: PathBuf,
    entries: Arc<Mutex<BTreeMap<String, Entry>>>,
    /// Notified when a folder may have become free.
    freed: Arc<Notify>,
}

#[derive(Debug)]
struct Entry {
    /// The image, and whether the folder is a copy of it. `None` while the folder is incomplete.
    content: Option<(Lease, bool)>,
    usage: Usage,
}

#[derive(Debug)]
enum Usage {
    UnusedSince(Instant),
    Used {
        by: ContainerId,
        /// Whether the folder goes with this container.
        is_released: bool,
    },
    /// It is being removed.
    Removed,
}

/// The state in which a container gets a folder.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Claim {
    /// It has the changes of an earlier task to the same image.
    Complete,
    Empty,
}

/// Returns the name of a folder. Any task can name any ID, so the name also has the task's owner.
pub(crate) fn name(owner: &str, id: &FilesId) -> String {
    let owner = Digest::of(owner.as_bytes());
    format!("{:.OWNER_DIGITS$}.{}", owner.hex(), id.as_str())
}

impl Entry {
    fn unused(content: Option<(Lease, bool)>) -> Self {
        let usage = Usage::UnusedSince(Instant::now());
        Self { content, usage }
    }

    fn give_to(&mut self, container: &ContainerId) {
        self.usage = Usage::Used {
            by: container.clone(),
            is_released: false,
        };
    }
}

impl LastingFiles {
    pub(super) fn new(top: PathBuf) -> Self {
        Self {
            top,
            entries: Arc::default(),
            freed: Arc::default(),
        }
    }

    /// Reads the folders of an earlier agent. Blocks.
    pub(super) fn read(top: PathBuf, store: &Store) -> Self {
        let entry = |folder: PathBuf| {
            let record = fs::read(folder.join(RECORD)).ok();
            let record = record.and_then(|it| serde_json::from_slice::<Record>(&it).ok());
            let entry = Entry::unused(record.map(|it| (store.lease(it.image), it.is_copy)));
            Some((folder.file_name()?.to_str()?.to_owned(), entry))
        };
        let folders = fs::read_dir(&top).into_iter().flatten().flatten();
        let files = Self::new(top);
        files
            .entries()
            .extend(folders.filter_map(|it| entry(it.path())));
        files
    }

    pub(super) fn len(&self) -> usize {
        self.entries().len()
    }

    /// Gives a folder to a container that an earlier agent has started.
    pub(super) fn adopt(&self, name: &str, container: &ContainerId) {
        if let Some(entry) = self.entries().get_mut(name) {
            entry.give_to(container);
        }
    }

    /// Gives a folder to a container, and empties it unless it belongs to this image. Waits for the container that has
    /// it, which is usually about to end. Blocks.
    pub(super) async fn claim(
        &self,
        name: &str,
        container: &ContainerId,
        image: &Image,
        backend: Backend,
    ) -> Result<(PathBuf, Claim), ImageError> {
        self.check_limit(name)?;
        let claim = loop {
            let freed = self.freed.notified();
            if let Some(claim) = self.try_claim(name, container, image, backend) {
                break claim;
            }
            freed.await;
        };
        let folder = self.top.join(name);
        if claim == Claim::Empty {
            remove_folder(&folder).map_err(failed("empty", &folder))?;
        }
        Ok((folder, claim))
    }

    fn check_limit(&self, name: &str) -> Result<(), ImageError> {
        let entries = self.entries();
        let owned = entries
            .keys()
            .filter(|it| it.get(..OWNER_DIGITS) == name.get(..OWNER_DIGITS));
        if entries.contains_key(name) || owned.count() < MAX_FOLDERS {
            return Ok(());
        }
        Err(ImageError::Invalid(format!(
            "the agent keeps the files of {MAX_FOLDERS} containers for this owner already: remove services that have `keep_files`"
        )))
    }

    fn try_claim(
        &self,
        name: &str,
        container: &ContainerId,
        image: &Image,
        backend: Backend,
    ) -> Option<Claim> {
        let mut entries = self.entries();
        let entry = entries
            .entry(name.to_owned())
            .or_insert(Entry::unused(None));
        let Usage::UnusedSince(_) = entry.usage else {
            return None;
        };
        entry.give_to(container);
        let wants_copy = backend == Backend::Copy;
        entry
            .content
            .take_if(|(it, is_copy)| it.image().id != image.id || *is_copy != wants_copy);
        Some(
            entry
                .content
                .as_ref()
                .map_or(Claim::Empty, |_| Claim::Complete),
        )
    }

    /// Marks a folder as complete. Blocks.
    pub(super) fn complete(
        &self,
        name: &str,
        image: &Lease,
        backend: Backend,
    ) -> Result<(), ImageError> {
        let (folder, is_copy) = (self.top.join(name), backend == Backend::Copy);
        let record = Record {
            format: FORMAT,
            image: image.image().clone(),
            is_copy,
        };
        write_record(&folder, &record).map_err(failed("write to", &folder))?;
        if let Some(entry) = self.entries().get_mut(name) {
            entry.content = Some((image.clone(), is_copy));
        }
        Ok(())
    }

    /// Records the end of a container, and removes its folder if that was released or is incomplete. Blocks.
    pub(super) fn leave(&self, container: &ContainerId) {
        self.remove_if(|_, entry| match &entry.usage {
            Usage::Used { by, is_released } if by == container => {
                let is_over = *is_released || entry.content.is_none();
                entry.usage = Usage::UnusedSince(Instant::now());
                is_over
            }
            _ => false,
        });
    }

    /// Has a container's folder removed when the container ends.
    pub(super) fn discard(&self, container: &ContainerId) {
        for entry in self.entries().values_mut() {
            if let Usage::Used { by, is_released } = &mut entry.usage {
                *is_released |= by == container;
            }
        }
    }

    /// Removes the folders with these IDs, or has them go with their containers. Blocks.
    pub(super) fn release(&self, ids: &BTreeSet<FilesId>) {
        let ids: BTreeSet<_> = ids.iter().map(FilesId::as_str).collect();
        self.remove_if(|name, entry| match &mut entry.usage {
            _ if name.split_once('.').is_none_or(|it| !ids.contains(it.1)) => false,
            Usage::UnusedSince(_) => true,
            Usage::Used { is_released, .. } => {
                *is_released = true;
                false
            }
            Usage::Removed => false,
        });
    }

    /// Removes the folders that are incomplete, or that no task has had for long. Blocks.
    pub(super) fn expire(&self) {
        self.remove_if(|_, entry| match entry.usage {
            Usage::UnusedSince(since) => {
                entry.content.is_none() || since.elapsed() >= UNUSED_TIMEOUT
            }
            Usage::Used { .. } | Usage::Removed => false,
        });
    }

    fn remove_if(&self, mut is_over: impl FnMut(&str, &mut Entry) -> bool) {
        let mut over = Vec::new();
        for (name, entry) in self.entries().iter_mut() {
            if is_over(name, entry) {
                entry.usage = Usage::Removed;
                over.push(name.clone());
            }
        }
        for name in over {
            let removed = remove_folder(&self.top.join(&name));
            self.entries().remove(&name);
            if let Err(error) = removed {
                tracing::error!(folder = name, "cannot remove a container's files: {error}");
                // As an incomplete folder, it is tried again when the disk runs short.
                self.entries().entry(name).or_insert(Entry::unused(None));
            }
        }
        self.freed.notify_waiters();
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn write_record(folder: &Path, record: &Record) -> io::Result<()> {
    let open = fs::File::open(folder)?;
    if record.is_copy {
        rustix::fs::syncfs(&open)?;
    }
    let mut file = fs::File::create(folder.join(RECORD))?;
    file.write_all(&serde_json::to_vec(record)?)?;
    // After a power cut, the container's own files would be removed for lack of it.
    file.sync_all()?;
    open.sync_all()
}

/// Removes the record first, so that no task gets a folder half removed.
fn remove_folder(folder: &Path) -> io::Result<()> {
    match fs::remove_file(folder.join(RECORD)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => remove_tree(folder).map_err(io::Error::other),
    }
}
