//! The cgroups of containers, in version 1 or 2 of the kernel's interface.

mod adopt;
mod controller;
mod nested;
mod setup;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use model::ids::ContainerId;

use crate::isolator::{IsolatorError, write};
use crate::process::{KillError, ProcessId, kill_all};
use crate::process_table::Entry;

pub(crate) use controller::Controller;
pub use setup::CgroupError;
pub(crate) use setup::{Root, Wanted};

/// Polling interval while a cgroup is being frozen or removed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Maximum number of polls while a cgroup is being frozen or removed.
const MAX_POLLS: usize = 100;

/// The version of the interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Version {
    /// Each controller has a hierarchy of its own.
    V1,
    /// All controllers share one hierarchy.
    V2,
}

/// The cgroups of all containers of an agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cgroups {
    version: Version,
    root: Root,
    /// The folder with the containers' cgroups, by controller. In version 2 they are all the same.
    folders: BTreeMap<Controller, PathBuf>,
    /// `--cgroups_root` in every hierarchy that has it, for cleanup. An earlier agent may have used other
    /// controllers.
    all_folders: BTreeSet<PathBuf>,
    /// The agent's own cgroups in version 1, by the tops of their hierarchies. Containers stay in those for which
    /// they get none.
    inherited: BTreeMap<PathBuf, PathBuf>,
}

impl Cgroups {
    pub(crate) const fn version(&self) -> Version {
        self.version
    }

    /// Returns whether containers have cgroups of this controller.
    pub(crate) fn uses(&self, controller: Controller) -> bool {
        self.folders.contains_key(&controller)
    }

    /// Returns `--cgroups_root` and then the cgroups above it, without the top of the hierarchy.
    pub(crate) fn ancestors(&self, controller: Controller) -> impl Iterator<Item = &Path> {
        let folder = self.folders.get(&controller).into_iter();
        folder
            .flat_map(|folder| folder.ancestors())
            .take(self.root.depth())
    }

    /// Returns the path of a control file of a container.
    pub(crate) fn file(&self, controller: Controller, id: &ContainerId, name: &str) -> PathBuf {
        self.folder(controller, id).join(name)
    }

    /// Returns the cgroup of a container for a controller that is [in use](Self::uses).
    fn folder(&self, controller: Controller, id: &ContainerId) -> PathBuf {
        let folder = self.folders.get(&controller).cloned().unwrap_or_default();
        self.folder_of(controller, &folder, id)
    }

    /// Returns the cgroup of a container below `folder`. A nested container has cgroups of its own to find
    /// its processes. It shares the limits of the outermost one, unless it is [separate](Self::separate).
    fn folder_of(&self, controller: Controller, folder: &Path, id: &ContainerId) -> PathBuf {
        match (self.version, controller) {
            (Version::V2, _) | (Version::V1, Controller::Freezer) => self.own_folder(folder, id),
            (Version::V1, Controller::Systemd | Controller::Unified) => folder.to_owned(),
            (Version::V1, _) => {
                let separate = nested::folder_in_v1(folder, id).filter(|it| it.is_dir());
                separate.unwrap_or_else(|| self.own_folder(folder, &id.root()))
            }
        }
    }

    /// Returns the path below `folder` of a cgroup that a container shares with no other.
    fn own_folder(&self, folder: &Path, id: &ContainerId) -> PathBuf {
        match self.version {
            Version::V1 => folder.join(id.as_str()),
            Version::V2 => folder.join(id.as_str().replace('.', "/")),
        }
    }

    /// Returns the text of a control file, or an empty one if the container has ended.
    pub(crate) fn read(&self, controller: Controller, id: &ContainerId, name: &str) -> String {
        fs::read_to_string(self.file(controller, id, name)).unwrap_or_default()
    }

    /// Returns the folders of a container, without duplicates.
    fn folders_of(&self, id: &ContainerId) -> BTreeSet<PathBuf> {
        let folders = self.folders.iter();
        let own = folders.map(|(&controller, folder)| self.folder_of(controller, folder, id));
        own.collect()
    }

    /// Returns whether a container has all its cgroups.
    fn has(&self, id: &ContainerId) -> bool {
        self.folders_of(id).iter().all(|folder| folder.exists())
    }

    /// Creates the cgroups of a container.
    pub(crate) fn create(&self, id: &ContainerId) -> Result<(), IsolatorError> {
        self.folders_of(id).iter().try_for_each(|path| create(path))
    }

    /// Moves a process into the cgroups of a container.
    pub(crate) fn add(&self, id: &ContainerId, pid: i32) -> Result<(), IsolatorError> {
        let folders = self.folders_of(id);
        let mut folders = folders.iter();
        folders.try_for_each(|folder| write(&folder.join("cgroup.procs"), pid))
    }

    /// Returns the files through which a process with one thread enters the cgroups of a container by itself.
    ///
    /// Moving a whole process, as [`add`](Self::add) does, takes a lock that delays every fork on the machine.
    /// In version 1, a thread can move itself without that lock.
    pub(crate) fn entry_files(&self, id: &ContainerId) -> Vec<PathBuf> {
        let files = self.folders.iter().map(|(&controller, folder)| {
            let name = match (self.version, controller) {
                (Version::V2, _) | (_, Controller::Unified) => "cgroup.procs",
                (Version::V1, _) => "tasks",
            };
            self.folder_of(controller, folder, id).join(name)
        });
        files.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns the processes of a container, without those of nested ones.
    pub(crate) fn processes(&self, id: &ContainerId) -> io::Result<Vec<i32>> {
        let mut processes = processes_in(&self.folder(Controller::Freezer, id))?;
        if let Some(leaf) = self.leaf(id) {
            processes.extend(processes_in(&leaf)?);
        }
        Ok(processes)
    }

    /// Kills all processes of a container, also those in cgroups below its own. Blocks until they have ended.
    pub(crate) fn kill(&self, id: &ContainerId) -> Result<(), KillError> {
        let folder = self.folder(Controller::Freezer, id);
        if living(&folder).map_err(KillError::Find)?.is_empty() {
            return Ok(());
        }
        let frozen = || {
            // Frozen processes can't start others, or end so that their numbers are used again.
            self.freeze(&folder);
            living(&folder)
        };
        kill_all(frozen, || self.thaw(&folder))
    }

    /// Stops all processes in and below a cgroup.
    fn freeze(&self, folder: &Path) {
        let read = |name| fs::read_to_string(folder.join(name)).unwrap_or_default();
        let written = match self.version {
            Version::V1 => write(&folder.join("freezer.state"), "FROZEN"),
            Version::V2 => write(&folder.join("cgroup.freeze"), 1),
        };
        if written.is_ok() {
            wait_until(|| match self.version {
                Version::V1 => read("freezer.state") == "FROZEN\n",
                Version::V2 => number(&read("cgroup.events"), "frozen") == Some(1),
            });
        } else {
            // Version 2 has no freezer before Linux 5.2. Without this limit, which needs `cgroups/pids`,
            // killing is repeated until no process is left.
            let _ = write(&folder.join("pids.max"), 0);
        }
    }

    /// Continues all processes in and below a cgroup. In version 1, a frozen process survives SIGKILL.
    fn thaw(&self, folder: &Path) {
        for folder in subtree(folder).unwrap_or_else(|_| vec![folder.to_owned()]) {
            // The cgroup may have been removed.
            let _ = match self.version {
                Version::V1 => write(&folder.join("freezer.state"), "THAWED"),
                Version::V2 => write(&folder.join("cgroup.freeze"), 0),
            };
        }
    }

    /// Removes the cgroups of a container whose processes have ended, and all below them.
    pub(crate) fn remove(&self, id: &ContainerId) {
        let own = self.all_folders.iter().flat_map(|folder| {
            let separate = nested::folder_in_v1(folder, id).filter(|it| it.ends_with(id.as_str()));
            separate.into_iter().chain([self.own_folder(folder, id)])
        });
        for folder in own {
            let mut result = Ok(());
            // The kernel needs a moment to forget the last process.
            wait_until(|| {
                result = remove_subtree(&folder);
                result.as_ref().err().map(io::Error::kind) != Some(io::ErrorKind::ResourceBusy)
            });
            if let Err(error) = result {
                tracing::error!(folder = %folder.display(), %error, "cannot remove a cgroup");
            }
        }
    }
}

/// Returns a cgroup and all below it, parents first. Tasks that run as root can create such cgroups.
fn subtree(top: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut found, mut unvisited) = (Vec::new(), vec![top.to_owned()]);
    while let Some(folder) = unvisited.pop() {
        let Some(metadata) = unless_removed(fs::metadata(&folder))? else {
            continue;
        };
        // A folder has two links, and one more for each subfolder. Most have none, and need not be listed.
        if metadata.nlink() > 2 {
            for entry in unless_removed(fs::read_dir(&folder))?.into_iter().flatten() {
                let entry = entry?;
                if entry.file_type()?.is_dir() {
                    unvisited.push(entry.path());
                }
            }
        }
        found.push(folder);
    }
    Ok(found)
}

fn remove_subtree(top: &Path) -> io::Result<()> {
    for folder in subtree(top)?.iter().rev() {
        unless_removed(fs::remove_dir(folder))?;
    }
    Ok(())
}

fn processes_in(folder: &Path) -> io::Result<Vec<i32>> {
    let text = match fs::read_to_string(folder.join("cgroup.procs")) {
        // A cgroup for single threads. A cgroup above it lists their processes.
        Err(error) if error.kind() == io::ErrorKind::Unsupported => String::new(),
        read => unless_removed(read)?.unwrap_or_default(),
    };
    Ok(text.lines().filter_map(|pid| pid.parse().ok()).collect())
}

/// Returns the processes in and below a cgroup that have not ended.
fn living(top: &Path) -> io::Result<Vec<ProcessId>> {
    let mut living = Vec::new();
    for folder in subtree(top)? {
        for pid in processes_in(&folder)? {
            living.extend(Entry::read(pid)?.filter(|entry| !entry.is_zombie));
        }
    }
    Ok(living.iter().map(Entry::id).collect())
}

/// Turns the error about a cgroup that doesn't exist into `None`.
fn unless_removed<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Returns the number that follows a word at the start of a line.
pub(crate) fn number(text: &str, name: &str) -> Option<u64> {
    let mut words = text.lines().filter_map(|line| line.split_once(' '));
    let (_, value) = words.find(|(word, _)| *word == name)?;
    value.trim().parse().ok()
}

/// Returns the bytes of private and shared memory from the lines of `memory.stat`. Shared memory includes files in `tmpfs`.
pub(crate) fn held_bytes(line: impl Fn(&str) -> Option<u64>) -> Option<u64> {
    let private = line("total_rss").or_else(|| line("anon"))?;
    let shared = line("total_shmem").or_else(|| line("shmem"));
    Some(private.saturating_add(shared.unwrap_or(0)))
}

/// Waits a limited time for a condition. Blocks.
fn wait_until(mut is_true: impl FnMut() -> bool) {
    for _ in 0..MAX_POLLS {
        if is_true() {
            return;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn create(folder: &Path) -> Result<(), IsolatorError> {
    fs::create_dir_all(folder).map_err(|reason| IsolatorError::File {
        action: "create the cgroup",
        path: folder.to_owned(),
        reason,
    })
}

#[cfg(test)]
impl Cgroups {
    /// Returns cgroups of version 2 in an ordinary folder, with one container that has only these files.
    pub(crate) fn mock_v2(id: &str, files: &[&str]) -> (tempfile::TempDir, Self) {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join(id)).unwrap();
        for name in files {
            fs::write(folder.path().join(id).join(name), "").unwrap();
        }
        let controllers = [Controller::Freezer, Controller::Memory, Controller::Pids];
        let cgroups = Self {
            version: Version::V2,
            root: Root::default(),
            folders: controllers
                .map(|one| (one, folder.path().to_owned()))
                .into(),
            all_folders: BTreeSet::new(),
            inherited: BTreeMap::new(),
        };
        (folder, cgroups)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_by_their_names() {
        let text = "oom 1\noom_kill 23\n";
        assert_eq!(number(text, "oom_kill"), Some(23));
        assert_eq!(number(text, "kill"), None);
    }

    #[test]
    fn without_a_freezer_a_container_is_kept_from_starting_processes() {
        let (_folder, cgroups) = Cgroups::mock_v2("c", &["pids.max"]);
        let folder = cgroups.folder(Controller::Freezer, &"c".into());
        cgroups.freeze(&folder);
        cgroups.thaw(&folder);
        assert_eq!(cgroups.read(Controller::Pids, &"c".into(), "pids.max"), "0");
        assert!(!folder.join("cgroup.freeze").exists());
    }
}
