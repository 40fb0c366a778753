//! Records of the living containers, so that a restarted agent finds them again.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use launch::{Capabilities, Instruction};
use messages::v1::RLimitInfo;
use model::ids::ContainerId;
use model::image_rules::ImageRules;
use serde::{Deserialize, Serialize};

use crate::container::Kind;
use crate::logs::Rotation;
use crate::process::ProcessId;
use crate::provisioner::ImageRecord;

const SUFFIX: &str = "json";
/// Extension of a record that is being written.
const UNFINISHED_SUFFIX: &str = "new";

/// Version of the format. Records without a version have no states of isolators.
const VERSION: u32 = 1;

/// The stored facts from which the next agent recovers a container.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ContainerRecord {
    #[serde(default)]
    version: u32,
    /// The boot in which it was started.
    boot_id: String,
    /// Whether its kind is [`Kind::BesideDocker`].
    #[serde(default)]
    in_docker: bool,
    /// The sandbox.
    pub(crate) directory: PathBuf,
    /// The first process. `None` before it is started, and after a reboot.
    pub(crate) process: Option<ProcessId>,
    /// Whether the next agent may take the container over. `false` until its files are fetched, and for sessions.
    pub(crate) is_launched: bool,
    /// Whether the launch helper stays as the parent of the command, and records its exit status.
    #[serde(default)]
    pub(crate) is_supervised: bool,
    /// Whether it is nested, and has limits on processors and memory within those of its parent.
    #[serde(default)]
    pub(crate) has_own_limits: bool,
    /// Whether the command runs as root, or as the agent's own user.
    #[serde(default)]
    pub(crate) runs_as_root: bool,
    /// The memory limit that an operator has set, in bytes.
    #[serde(default)]
    pub(crate) memory_limit: Option<u64>,
    #[serde(default = "Confinement::unknown")]
    pub(crate) confinement: Confinement,
    /// The limits of its logs, if it has asked for its own.
    #[serde(default)]
    pub(crate) log_rotation: Option<Rotation>,
    /// Whether its logs are the result of a batch, and so have no limits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_result: bool,
    #[serde(default)]
    pub(crate) images: ImageRecord,
    /// The rules for its volumes.
    #[serde(default, skip_serializing_if = "ImageRules::is_apache")]
    pub(crate) rules: ImageRules,
    /// The states of isolators, by their names.
    #[serde(default)]
    pub(crate) isolators: BTreeMap<String, serde_json::Value>,
}

/// The restrictions of a container's privileges, which its nested containers inherit.
///
/// A task can ask its agent for a nested container, which shares the task's mounts and cgroups. If that one had
/// more privileges, the task could escape its own restrictions, or become root through its own `/etc/passwd`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Confinement {
    pub(crate) capabilities: Option<Capabilities>,
    pub(crate) no_new_privileges: bool,
    pub(crate) system_calls: Vec<Vec<Instruction>>,
    pub(crate) rlimits: Option<RLimitInfo>,
}

impl Confinement {
    /// Returns the restrictions to assume for a container of an older version, which has recorded none.
    fn unknown() -> Self {
        Self {
            no_new_privileges: true,
            ..Self::default()
        }
    }
}

/// The record of one container, in memory and in its file.
#[derive(Debug)]
pub(crate) struct RecordFile {
    path: PathBuf,
    record: Mutex<ContainerRecord>,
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

impl RecordFile {
    pub(crate) fn get(&self) -> MutexGuard<'_, ContainerRecord> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the record, and replaces its file atomically.
    pub(crate) fn change(
        &self,
        change: impl FnOnce(&mut ContainerRecord),
    ) -> Result<(), RecordError> {
        let mut record = self.get();
        change(&mut record);
        record.version = VERSION;
        let new = self.path.with_extension(UNFINISHED_SUFFIX);
        let text = serde_json::to_vec(&*record).map_err(io::Error::from);
        text.and_then(|text| fs::write(&new, text))
            .and_then(|()| fs::rename(&new, &self.path))
            .map_err(failed("write", &self.path))
    }

    /// Removes the file, if there is one.
    pub(crate) fn remove(&self) {
        if let Err(error) = fs::remove_file(&self.path)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::error!("{}", failed("remove", &self.path)(error));
        }
    }
}

impl Records {
    /// Creates the folder if necessary.
    pub(crate) fn open(folder: PathBuf) -> Result<Self, RecordError> {
        fs::create_dir_all(&folder).map_err(failed("create", &folder))?;
        let boot_id = boot_id()?;
        Ok(Self { folder, boot_id })
    }

    /// Returns the record of a new container with this sandbox. Its first change creates the file.
    pub(crate) fn create(&self, id: &ContainerId, kind: Kind, directory: PathBuf) -> RecordFile {
        RecordFile {
            path: self.folder.join(format!("{id}.{SUFFIX}")),
            record: Mutex::new(ContainerRecord {
                boot_id: self.boot_id.clone(),
                in_docker: kind == Kind::BesideDocker,
                directory,
                ..ContainerRecord::default()
            }),
        }
    }

    /// Returns the containers of earlier agents, parents first. Sessions count as nested containers.
    pub(crate) fn read(&self) -> Result<Vec<(ContainerId, Kind, RecordFile)>, RecordError> {
        let unreadable = failed("read", &self.folder);
        let mut records = Vec::new();
        for entry in fs::read_dir(&self.folder).map_err(&unreadable)? {
            let path = entry.map_err(&unreadable)?.path();
            if path.extension().is_some_and(|it| it == UNFINISHED_SUFFIX) {
                // An agent died while it wrote this. The record, if there is one, has the former content.
                let _ = fs::remove_file(&path);
                continue;
            }
            let is_record = path.extension().is_some_and(|it| it == SUFFIX);
            let Some(id) = path.file_stem().filter(|_| is_record) else {
                continue;
            };
            let id = ContainerId::from(id.to_string_lossy().into_owned());
            let text = fs::read(&path).map_err(failed("read", &path))?;
            let record = self.decode(&text);
            let record = record.map_err(failed("use another version's record", &path))?;
            let kind = match id.parent() {
                Some(_) => Kind::Nested,
                None if record.in_docker => Kind::BesideDocker,
                None => Kind::Plain,
            };
            let record = Mutex::new(record);
            records.push((id, kind, RecordFile { path, record }));
        }
        records.sort_by(|(one, ..), (other, ..)| one.cmp(other));
        Ok(records)
    }

    /// Decodes a record. Fails if it is of the present boot and has an unknown format, since its container may still
    /// run.
    fn decode(&self, text: &[u8]) -> io::Result<ContainerRecord> {
        // A power failure can damage a file, but no container survives it.
        let value: serde_json::Value = serde_json::from_slice(text).unwrap_or_default();
        let is_present = value.get("boot_id").is_some_and(|id| *id == self.boot_id);
        match serde_json::from_value::<ContainerRecord>(value) {
            record if !is_present => Ok(ContainerRecord {
                process: None,
                ..record.unwrap_or_default()
            }),
            Ok(record) if record.version > VERSION => {
                let text = format!("its format {} is newer than {VERSION}", record.version);
                Err(io::Error::other(text))
            }
            record => Ok(record?),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PROCESS: ProcessId = ProcessId { pid: 7, start: 9 };

    fn only(records: &Records) -> (Kind, ContainerRecord) {
        let [(_, kind, file)] = &records.read().unwrap()[..] else {
            panic!("one container")
        };
        (*kind, file.get().clone())
    }

    #[test]
    fn a_reboot_ends_the_process_and_keeps_the_states_for_cleanup() {
        let work = tempfile::tempdir().unwrap();
        let mut records = Records::open(work.path().to_owned()).unwrap();
        let file = records.create(&"c".into(), Kind::Plain, "/sandbox".into());
        let changed = file.change(|record| {
            record.process = Some(PROCESS);
            record.isolators.insert("a/b".to_owned(), json!(1));
        });
        changed.unwrap();
        // An agent died while it wrote this one.
        fs::write(work.path().join("d.new"), "{").unwrap();
        assert_eq!(only(&records), (Kind::Plain, file.get().clone()));
        assert!(!work.path().join("d.new").exists());
        records.boot_id = "another".into();
        let (_, record) = only(&records);
        assert_eq!((record.process, record.isolators.len()), (None, 1));
        file.remove();
        assert!(records.read().unwrap().is_empty());
    }

    #[test]
    fn a_record_without_a_version_opens() {
        let work = tempfile::tempdir().unwrap();
        let records = Records::open(work.path().to_owned()).unwrap();
        let released = json!({
            "process": {"pid": 7, "start": 9}, "is_launched": true, "boot_id": records.boot_id,
            "directory": "/sandbox", "in_docker": true, "memory_limit": 5, "log_rotation": null,
            "confinement":
                {"capabilities": null, "no_new_privileges": false, "system_calls": [], "rlimits": null},
        });
        fs::write(work.path().join("c.json"), released.to_string()).unwrap();
        let (kind, record) = only(&records);
        assert_eq!((kind, record.process), (Kind::BesideDocker, Some(PROCESS)));
        assert_eq!((record.is_launched, record.memory_limit), (true, Some(5)));
    }

    #[test]
    fn a_damaged_record_has_no_process_and_one_of_a_later_version_is_refused() {
        let work = tempfile::tempdir().unwrap();
        let records = Records::open(work.path().to_owned()).unwrap();
        let path = work.path().join("c.json");
        fs::write(&path, "").unwrap();
        assert_eq!(only(&records).1.process, None);
        let boot_id = &records.boot_id;
        for later in [
            json!({"boot_id": boot_id, "process": "7@9"}),
            json!({"boot_id": boot_id, "version": VERSION + 1, "is_launched": true, "directory": "/"}),
        ] {
            fs::write(&path, later.to_string()).unwrap();
            let error = records.read().unwrap_err().to_string();
            assert!(error.contains("another version"), "{error}");
        }
    }
}
