//! The exit statuses of nested containers. They are kept until the container is removed or the top-level one ends,
//! so an executor learns them however often the agent restarts.
//!
//! Each is a file that the container's supervisor writes. They need not survive a power failure.

use std::fs;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::ExitStatus;

use launch::StatusRecord;
use model::ids::ContainerId;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use crate::containerizer::{Limitation, Termination};

/// The content of a file.
#[derive(Serialize, Deserialize)]
struct Exit {
    #[serde(flatten)]
    record: StatusRecord,
    /// Added by the agent.
    #[serde(default)]
    limitation: Option<Limitation>,
}

/// The files, in a folder for each top-level container. All methods block.
#[derive(Debug)]
pub(super) struct Exits {
    runtime_dir: PathBuf,
}

impl Exits {
    pub(super) const fn new(runtime_dir: PathBuf) -> Self {
        Self { runtime_dir }
    }

    fn folder(&self, id: &ContainerId) -> PathBuf {
        self.runtime_dir.join(format!("{}.exits", id.root()))
    }

    fn path(&self, id: &ContainerId) -> PathBuf {
        self.folder(id).join(id.as_str())
    }

    /// Creates the blank file of a container, and returns its path.
    pub(super) fn create(&self, id: &ContainerId) -> io::Result<PathBuf> {
        fs::create_dir_all(self.folder(id))?;
        fs::write(self.path(id), [b' '; StatusRecord::BYTES])?;
        std::path::absolute(self.path(id))
    }

    fn read(&self, id: &ContainerId) -> Option<Exit> {
        id.parent()?;
        serde_json::from_slice(&fs::read(self.path(id)).ok()?).ok()
    }

    /// Returns the end of a nested container that has no processes. Returns `None` if its command never started.
    pub(super) fn find(&self, id: &ContainerId) -> Option<Termination> {
        let Exit { record, limitation } = self.read(id)?;
        // Without a status, the supervisor was killed together with the command.
        let status = record.status.unwrap_or(Signal::KILL.as_raw());
        let status = Some(ExitStatus::from_raw(status));
        Some(Termination { status, limitation })
    }

    /// Adds the limit that a nested container has exceeded, before its cgroups are removed.
    pub(super) fn add_limitation(&self, id: &ContainerId, limitation: &Limitation) {
        let Some(mut exit) = self.read(id) else {
            return;
        };
        exit.limitation = Some(limitation.clone());
        // No other file has a space in its name.
        let new = self.folder(id).join(format!("{id} new"));
        let text = serde_json::to_vec(&exit).map_err(io::Error::from);
        let written = text.and_then(|text| fs::write(&new, text));
        if let Err(error) = written.and_then(|()| fs::rename(&new, self.path(id))) {
            tracing::warn!(container = %id, %error, "cannot record the exceeded limit");
        }
    }

    /// Forgets the end of a nested container, or those of all containers in a top-level one.
    pub(super) fn remove(&self, id: &ContainerId) {
        let removed = match id.parent() {
            Some(_) => fs::remove_file(self.path(id)),
            None => fs::remove_dir_all(self.folder(id)),
        };
        if let Err(error) = removed
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(container = %id, %error, "cannot remove an exit status");
        }
    }
}
