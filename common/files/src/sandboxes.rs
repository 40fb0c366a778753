//! The sandboxes on an agent's disk, including those whose executors the agent and its master have forgotten.
//!
//! Small files beside each sandbox name its owner and its ended tasks, and a list has the times of removals. So a
//! path is enough to serve a sandbox, to authorize its reader, and to say when it was removed.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use messages::v1::Task;
use model::acls::Owner;
use runtime_core::percent;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The header in which an agent tells the master the [`SandboxState`] of the requested path.
pub const STATE_HEADER: &str = "mesos-sandbox-v1";

/// The current and the previous list of removals, in the work directory. A line has seconds since 1970 and a virtual path.
const REMOVALS: [&str; 2] = ["meta/removed-v1", "meta/removed-v1.1"];

/// The names of the files beside a sandbox, up to the dot before its container's ID. Both hold JSON.
const OWNER_FILE: &str = "owner-v1";
const TASKS_FILE: &str = "tasks-v1";

/// Size at which the current list replaces the previous one.
const MAX_REMOVALS_BYTES: u64 = 4 << 20;

/// The user and role by which rules judge the readers of a sandbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SandboxOwner {
    /// The user that the executor was meant to run as.
    pub user: String,
    /// The role of the executor's resources, if it is known.
    pub role: Option<String>,
}

/// An agent's knowledge of a sandbox.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SandboxState {
    /// The sandbox exists.
    Present(SandboxOwner),
    /// The agent has removed the sandbox at this time, in seconds since 1970.
    Removed(u64),
    /// The sandbox has never existed, or its removal is no longer listed.
    Missing,
}

/// The sandboxes in a work directory, under the agent's present and former IDs. All methods block on disk I/O.
#[derive(Debug, Clone)]
pub struct Sandboxes {
    work_dir: PathBuf,
    /// Held while a removal is listed.
    listing: Arc<Mutex<()>>,
}

impl SandboxOwner {
    /// Stores the owner of a sandbox, which need not exist yet.
    ///
    /// # Errors
    ///
    /// If the file can't be written.
    pub fn write(&self, sandbox: &Path) -> io::Result<()> {
        let file = file_beside(sandbox, OWNER_FILE).ok_or(io::ErrorKind::InvalidInput)?;
        let folder = file.parent().unwrap_or(&file);
        DirBuilder::new()
            .recursive(true)
            .mode(0o755)
            .create(folder)?;
        append_to(&file)?.write_all(&serde_json::to_vec(self)?)
    }

    /// Returns the stored owner of a sandbox, or else the owner of its folder.
    pub fn read(sandbox: &Path) -> Option<Self> {
        let sandbox = sandbox.canonicalize().ok()?;
        read_beside(&sandbox, OWNER_FILE).or_else(|| {
            let user = crate::names::user(sandbox.metadata().ok()?.uid());
            Some(Self { user, role: None })
        })
    }

    /// Returns the form that rules take.
    pub fn as_owner(&self) -> Owner<'_> {
        Owner {
            user: &self.user,
            role: self.role.as_deref(),
        }
    }
}

impl SandboxState {
    /// Parses the value of [`STATE_HEADER`].
    pub fn from_header(value: &str) -> Option<Self> {
        serde_json::from_str(&percent::decode(value).ok()?).ok()
    }

    pub(crate) fn to_header(&self) -> String {
        percent::encode(&serde_json::to_string(self).unwrap_or_default())
    }
}

impl Sandboxes {
    /// Creates the access to an agent's work directory.
    pub fn new(work_dir: &Path) -> Self {
        Self {
            work_dir: work_dir.to_owned(),
            listing: Arc::default(),
        }
    }

    /// Returns whether a folder is that of one of the agent's IDs.
    pub fn is_agent_folder(&self, folder: &Path) -> bool {
        folder.parent() == Some(&self.agents())
    }

    /// Lists the removal of a sandbox, and deletes the files beside it. Ignores any other folder.
    ///
    /// # Errors
    ///
    /// If the list can't be written.
    pub fn note_removal(&self, folder: &Path, seconds: u64) -> io::Result<()> {
        let below = folder
            .strip_prefix(self.agents())
            .ok()
            .and_then(Path::to_str);
        let Some((sandbox, "")) = below.and_then(|it| split(it.get(it.find('/')?..)?)) else {
            return Ok(());
        };
        // The files are usually gone already, with the executor's folder.
        for name in [OWNER_FILE, TASKS_FILE] {
            let _ = file_beside(folder, name).map(fs::remove_file);
        }
        let _listing = self.listing.lock().unwrap_or_else(PoisonError::into_inner);
        let [current, previous] = REMOVALS.map(|it| self.work_dir.join(it));
        if current
            .metadata()
            .is_ok_and(|it| it.len() >= MAX_REMOVALS_BYTES)
        {
            fs::rename(&current, previous)?;
        }
        append_to(&current)?.write_all(format!("{seconds} {sandbox}\n").as_bytes())
    }

    /// Returns the sandbox that contains a virtual path, and the rest of that path.
    pub(crate) fn find<'a>(&self, shown: &'a str) -> Option<(PathBuf, &'a str)> {
        let (sandbox, rest) = split(shown)?;
        let agents = fs::read_dir(self.agents()).ok()?.flatten();
        let folders = agents.map(|it| it.path().join(sandbox.trim_start_matches('/')));
        // An executor's ID may recur under several IDs of the agent.
        let dated = folders.filter_map(|it| Some((it.metadata().ok()?.mtime(), it)));
        Some((dated.max()?.1, rest))
    }

    /// Returns the time at which the sandbox with a virtual path was removed.
    pub(crate) fn removal(&self, shown: &str) -> Option<u64> {
        let (sandbox, _) = split(shown)?;
        let pattern = match sandbox.strip_suffix("/latest") {
            Some(runs) => format!(" {runs}/"),
            None => format!(" {sandbox}\n"),
        };
        REMOVALS.iter().find_map(|name| {
            let list = fs::read(self.work_dir.join(name)).ok()?;
            let list = String::from_utf8_lossy(&list);
            list.rsplit_once(&pattern)?
                .0
                .rsplit('\n')
                .next()?
                .parse()
                .ok()
        })
    }

    fn agents(&self) -> PathBuf {
        self.work_dir.join("slaves")
    }
}

/// Splits a virtual path after `/frameworks/F/executors/E/runs/C`.
fn split(shown: &str) -> Option<(&str, &str)> {
    let end = shown
        .match_indices('/')
        .nth(6)
        .map_or(shown.len(), |it| it.0);
    let (sandbox, rest) = shown.split_at_checked(end)?;
    let parts: Vec<_> = sandbox.strip_prefix('/')?.split('/').collect();
    let is_sandbox = matches!(parts[..], ["frameworks", _, "executors", _, "runs", _])
        && !parts.iter().any(|it| matches!(*it, "" | "." | ".."));
    is_sandbox.then_some((sandbox, rest.trim_start_matches('/')))
}

/// Stores the tasks that have ended in a sandbox, for as long as it exists.
///
/// # Errors
///
/// If the file can't be written.
pub fn store_ended_tasks(sandbox: &Path, tasks: &[Task]) -> io::Result<()> {
    let file = file_beside(sandbox, TASKS_FILE).ok_or(io::ErrorKind::InvalidInput)?;
    let mut file = append_to(&file)?;
    file.set_len(0)?;
    file.write_all(&serde_json::to_vec(&tasks)?)
}

/// Returns the tasks of [`store_ended_tasks`], if they were stored whole.
pub fn ended_tasks(sandbox: &Path) -> Vec<Task> {
    read_beside(sandbox, TASKS_FILE).unwrap_or_default()
}

/// Returns the path of a file about a sandbox. It is in the executor's folder, where no task can write.
fn file_beside(sandbox: &Path, name: &str) -> Option<PathBuf> {
    let name = format!("{name}.{}", sandbox.file_name()?.to_str()?);
    Some(sandbox.ancestors().nth(2)?.join(name))
}

fn read_beside<T: DeserializeOwned>(sandbox: &Path, name: &str) -> Option<T> {
    serde_json::from_slice(&fs::read(file_beside(sandbox, name)?).ok()?).ok()
}

fn append_to(file: &Path) -> io::Result<File> {
    File::options()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_path_of_one_sandbox_leads_to_the_disk() {
        let sandbox = "/frameworks/F/executors/E/runs/C";
        assert_eq!(
            split(&format!("{sandbox}/tasks/t")),
            Some((sandbox, "tasks/t"))
        );
        for run in ["", "/", "/.", "/..", "//C", "/./C"] {
            assert_eq!(split(&format!("/frameworks/F/executors/E/runs{run}")), None);
        }
    }

    #[test]
    fn the_latest_removals_are_listed() {
        let work = tempfile::tempdir().unwrap();
        fs::create_dir(work.path().join("meta")).unwrap();
        let sandboxes = Sandboxes::new(work.path());
        let runs = "frameworks/F/executors/E/runs";
        for run in 1..=3 {
            let folder = work.path().join(format!("slaves/S/{runs}/{run}"));
            sandboxes.note_removal(&folder, run).unwrap();
            let list = append_to(&work.path().join(REMOVALS[0])).unwrap();
            list.set_len(MAX_REMOVALS_BYTES).unwrap();
        }
        let times =
            ["1", "2", "latest"].map(|it| sandboxes.removal(&format!("/{runs}/{it}/stdout")));
        assert_eq!(times, [None, Some(2), Some(3)]);
    }
}
