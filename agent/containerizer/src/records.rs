//! Records of the running containers, so that a restarted agent finds them again.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use model::ids::ContainerId;
use serde::{Deserialize, Serialize};

use crate::confinement::Confinement;
use crate::logs::Rotation;
use crate::process::ProcessId;

const SUFFIX: &str = "json";

/// A container that an earlier agent has launched.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ContainerRecord {
    /// The container's first process, or the fetcher before it.
    pub(crate) process: ProcessId,
    /// Whether the next agent may take the container over. `false` while the fetcher runs, and for sessions.
    pub(crate) is_launched: bool,
    /// The boot in which it was started.
    pub(crate) boot_id: String,
    /// The sandbox.
    pub(crate) directory: PathBuf,
    /// Whether the process runs its task in Docker.
    #[serde(default)]
    pub(crate) in_docker: bool,
    /// The memory limit that an operator has set, in bytes.
    #[serde(default)]
    pub(crate) memory_limit: Option<u64>,
    /// The restrictions that nested containers inherit.
    #[serde(default = "Confinement::unknown")]
    pub(crate) confinement: Confinement,
    /// The limits of its logs, if it has asked for its own.
    #[serde(default)]
    pub(crate) log_rotation: Option<Rotation>,
}

/// A folder with a file for each container. The files need not survive a power failure, since no
/// container does.
#[derive(Debug)]
pub(crate) struct Records {
    folder: PathBuf,
    boot_id: String,
}

/// The reason why the records of containers can't be used.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} '{}': {reason}", path.display())]
pub struct RecordError {
    action: &'static str,
    path: PathBuf,
    reason: io::Error,
}

fn failed<'a>(action: &'static str, path: &'a Path) -> impl Fn(io::Error) -> RecordError + 'a {
    move |reason| RecordError {
        action,
        path: path.to_owned(),
        reason,
    }
}

/// Returns the ID that the kernel chooses anew at each boot.
///
/// # Errors
///
/// Fails if `/proc` is not mounted.
pub fn boot_id() -> Result<String, RecordError> {
    let path = Path::new("/proc/sys/kernel/random/boot_id");
    let text = fs::read_to_string(path).map_err(failed("read", path))?;
    Ok(text.trim().to_owned())
}

impl Records {
    /// Creates the folder if necessary.
    pub(crate) fn open(folder: PathBuf) -> Result<Self, RecordError> {
        fs::create_dir_all(&folder).map_err(failed("create", &folder))?;
        let boot_id = boot_id()?;
        Ok(Self { folder, boot_id })
    }

    fn path(&self, id: &ContainerId) -> PathBuf {
        self.folder.join(format!("{id}.{SUFFIX}"))
    }

    /// Records a container.
    pub(crate) fn add(
        &self,
        id: &ContainerId,
        process: ProcessId,
        is_launched: bool,
        directory: &Path,
        in_docker: bool,
        confinement: Confinement,
    ) -> Result<(), RecordError> {
        let record = ContainerRecord {
            process,
            is_launched,
            boot_id: self.boot_id.clone(),
            directory: directory.to_owned(),
            in_docker,
            memory_limit: None,
            confinement,
            log_rotation: None,
        };
        self.write(id, &record)
    }

    /// Reads the record of a container that runs.
    pub(crate) fn get(&self, id: &ContainerId) -> Result<ContainerRecord, RecordError> {
        let path = self.path(id);
        let text = fs::read(&path).map_err(failed("read", &path))?;
        let record = serde_json::from_slice(&text).map_err(io::Error::from);
        record.map_err(failed("read", &path))
    }

    /// Records the memory limit that an operator has set for a container.
    pub(crate) fn set_memory_limit(&self, id: &ContainerId, bytes: u64) -> Result<(), RecordError> {
        let mut record = self.get(id)?;
        record.memory_limit = Some(bytes);
        self.write(id, &record)
    }

    /// Records the limits that a container has asked for its logs.
    pub(crate) fn set_log_rotation(
        &self,
        id: &ContainerId,
        own: Rotation,
    ) -> Result<(), RecordError> {
        let mut record = self.get(id)?;
        record.log_rotation = Some(own);
        self.write(id, &record)
    }

    fn write(&self, id: &ContainerId, record: &ContainerRecord) -> Result<(), RecordError> {
        let path = self.path(id);
        let new = path.with_extension("new");
        let text = serde_json::to_vec(record).map_err(io::Error::from);
        let written = text.and_then(|text| fs::write(&new, text));
        written
            .and_then(|()| fs::rename(&new, &path))
            .map_err(failed("write", &path))
    }

    /// Forgets a container that has ended.
    pub(crate) fn remove(&self, id: &ContainerId) {
        if let Err(error) = fs::remove_file(self.path(id))
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::error!(container = %id, %error, "cannot remove the record of a container");
        }
    }

    /// Returns all containers, with `None` for those that have ended because the machine was restarted.
    pub(crate) fn read(&self) -> Result<Vec<(ContainerId, Option<ContainerRecord>)>, RecordError> {
        let failed = failed("read", &self.folder);
        let mut records = Vec::new();
        for entry in fs::read_dir(&self.folder).map_err(&failed)? {
            let path = entry.map_err(&failed)?.path();
            let is_record = path.extension().is_some_and(|it| it == SUFFIX);
            let Some(id) = path.file_stem().filter(|_| is_record) else {
                continue;
            };
            let id = ContainerId::from(id.to_string_lossy().into_owned());
            let text = fs::read(&path).map_err(self::failed("read", &path))?;
            let record = self.decode(&text).map_err(io::Error::from);
            let record = record.map_err(self::failed("use another version's record", &path))?;
            records.push((id, record));
        }
        Ok(records)
    }

    /// Decodes a record of the present boot. Fails if it has an unknown format, since its container may still run.
    fn decode(&self, text: &[u8]) -> serde_json::Result<Option<ContainerRecord>> {
        // A power failure can damage a file, but no container survives it.
        let record: serde_json::Value = serde_json::from_slice(text).unwrap_or_default();
        let is_present = record.get("boot_id").is_some_and(|id| *id == self.boot_id);
        let record = is_present.then(|| serde_json::from_value(record));
        record.transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_found_again_until_the_machine_restarts() {
        let work = tempfile::tempdir().unwrap();
        let mut records = Records::open(work.path().join("run")).unwrap();
        let process = ProcessId { pid: 7, start: 9 };
        let id = ContainerId::from("c");
        records
            .add(
                &id,
                process,
                true,
                Path::new("/sandbox"),
                false,
                Confinement::unknown(),
            )
            .unwrap();
        // An agent died while it wrote this one.
        fs::write(work.path().join("run/d.new"), "{").unwrap();
        let [(found, Some(record))] = &records.read().unwrap()[..] else {
            panic!("one container")
        };
        assert_eq!((found, record.process), (&id, process));
        let damaged = work.path().join("run/e.json");
        fs::write(&damaged, "").unwrap();
        assert!(records.read().unwrap().contains(&("e".into(), None)));
        let unknown = serde_json::json!({"boot_id": records.boot_id, "process": "7@9"});
        fs::write(&damaged, unknown.to_string()).unwrap();
        let error = records.read().unwrap_err().to_string();
        assert!(error.contains("another version"), "{error}");
        fs::remove_file(damaged).unwrap();
        records.boot_id = "another".into();
        assert_eq!(records.read().unwrap(), [(id.clone(), None)]);
        records.remove(&id);
        assert!(records.read().unwrap().is_empty());
    }
}
