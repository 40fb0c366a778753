//! Finds the hierarchies of this machine, and prepares `--cgroups_root` in them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::str::FromStr;

use procfs::process::{MountInfo, MountInfos};
use procfs::{FromRead as _, ProcError};

use super::controller::InV2;
use super::{Cgroups, Controller, Version, create, processes_in, view, wait_until};
use crate::isolator::{IsolatorError, write};

/// The cgroup to which the agent moves if its own is to contain those of containers.
const AGENT_LEAF: &str = "agent.leaf";

/// `--cgroups_root`: a path that stays below the top of a hierarchy. It can be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Root(PathBuf);

impl FromStr for Root {
    type Err = CgroupError;

    /// Ignores slashes at the start and the end, as Apache Mesos does.
    fn from_str(text: &str) -> Result<Self, CgroupError> {
        let names = Path::new(text).components().filter_map(|part| match part {
            Component::Normal(name) => Some(Ok(name)),
            Component::ParentDir => Some(Err(CgroupError::Root(text.to_owned()))),
            _ => None,
        });
        names.collect::<Result<_, _>>().map(Self)
    }
}

impl Root {
    pub(super) fn depth(&self) -> usize {
        self.0.iter().count()
    }

    /// Returns the top of a hierarchy, and then each cgroup down to this one.
    fn levels(&self, top: &Path) -> Vec<PathBuf> {
        let level = |depth| top.iter().chain(self.0.iter().take(depth)).collect();
        (0..=self.depth()).map(level).collect()
    }
}

/// The controllers that isolators use.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) required: BTreeSet<Controller>,
    /// Used if the machine has them.
    pub(crate) optional: BTreeSet<Controller>,
}

/// The reason why an agent can't use cgroups.
#[derive(Debug, thiserror::Error)]
pub enum CgroupError {
    /// The mounts of this machine can't be read.
    #[error("cannot read the mounts: {0}")]
    Mounts(#[from] ProcError),
    /// There are no cgroups.
    #[error("no cgroups are mounted at '{}'; see --cgroups_hierarchy", .0.display())]
    NotMounted(PathBuf),
    /// `--cgroups_root` could lead out of the hierarchy.
    #[error("--cgroups_root '{0}' must not contain '..'; it is a path below --cgroups_hierarchy")]
    Root(String),
    /// The kernel doesn't offer a controller, or it is disabled.
    #[error(
        "the cgroup controller '{name}' is not available at '{}'; mount or enable it, or leave its \
         isolator out of --isolation",
        hierarchy.display()
    )]
    NoController {
        /// The controller.
        name: &'static str,
        /// The folder in which it was expected.
        hierarchy: PathBuf,
    },
    /// The cgroups can't be changed.
    #[error(
        "{0}; cgroups need root, and a writable '/sys/fs/cgroup' if the agent runs in a container"
    )]
    NotAllowed(#[from] IsolatorError),
}

/// The top of the hierarchy of each controller.
type Tops = BTreeMap<Controller, PathBuf>;

impl Cgroups {
    /// Finds the hierarchies below `hierarchy` and creates the cgroup `root` in them.
    pub(crate) fn open(
        hierarchy: &Path,
        root: &Root,
        wanted: &Wanted,
    ) -> Result<Self, CgroupError> {
        let not_mounted = || CgroupError::NotMounted(hierarchy.to_owned());
        let hierarchy = fs::canonicalize(hierarchy).map_err(|_| not_mounted())?;
        let mounts = mounts_below(&hierarchy)?;
        let is_v2 =
            |mount: &MountInfo| mount.fs_type == "cgroup2" && mount.mount_point == hierarchy;
        let controllers = wanted.required.union(&wanted.optional).copied();
        let (version, tops) = if mounts.iter().any(is_v2) {
            (Version::V2, find_v2(&hierarchy, controllers))
        } else if mounts.iter().any(|mount| mount.fs_type == "cgroup") {
            (Version::V1, find_v1(&mounts, controllers))
        } else {
            return Err(not_mounted());
        };
        if let Some(missing) = wanted.required.iter().find(|one| !tops.contains_key(one)) {
            let name = missing.name();
            return Err(CgroupError::NoController { name, hierarchy });
        }
        let mut folders = BTreeMap::new();
        for (&controller, top) in &tops {
            let folder = top.join(&root.0);
            match create(&folder) {
                Err(error) if controller == Controller::Unified => {
                    tracing::warn!("systemd needs KillMode=process to spare tasks: {error}");
                    continue;
                }
                created => created?,
            }
            if version == Version::V1 && top.join("cpuset.mems").exists() {
                inherit_cpuset(&root.levels(top))?;
            }
            folders.insert(controller, folder);
        }
        let all_folders = match version {
            Version::V1 => {
                let possible = mounts.iter().map(|mount| mount.mount_point.join(&root.0));
                possible.filter(|folder| folder.exists()).collect()
            }
            Version::V2 => {
                enable(&root.levels(&hierarchy), &tops)?;
                folders.values().cloned().collect()
            }
        };
        Ok(Self {
            version,
            root: root.clone(),
            folders,
            all_folders,
            inherited: view::inherited(&mounts, &read(Path::new("/proc/self/cgroup"))),
        })
    }
}

fn mounts_below(hierarchy: &Path) -> Result<Vec<MountInfo>, ProcError> {
    let mounts = MountInfos::from_file("/proc/self/mountinfo")?.into_iter();
    let mounts = mounts
        .filter(|mount| mount.mount_point.starts_with(hierarchy))
        // The list includes mounts that are hidden by later ones.
        .filter(|mount| mount.mount_point.join("cgroup.procs").exists());
    Ok(mounts.collect())
}

/// Finds the hierarchies of controllers, and those in which containers must leave the agent's systemd unit.
fn find_v1(mounts: &[MountInfo], controllers: impl Iterator<Item = Controller>) -> Tops {
    // Entering a cgroup of version 2 delays every launch, and an agent at the top has no unit to leave.
    let is_in_unit = !read(Path::new("/proc/self/cgroup"))
        .lines()
        .any(|line| line == "0::/");
    let controllers = controllers
        .chain([Controller::Systemd])
        .chain(is_in_unit.then_some(Controller::Unified));
    let find = |controller: Controller| {
        let mount = mounts
            .iter()
            .find(|mount| controller.is_mounted_at(mount))?;
        Some((controller, mount.mount_point.clone()))
    };
    controllers.filter_map(find).collect()
}

fn find_v2(hierarchy: &Path, controllers: impl Iterator<Item = Controller>) -> Tops {
    let available = read(&hierarchy.join("cgroup.controllers"));
    let found = controllers.filter(|controller| match controller.in_v2() {
        InV2::Named(name) => available.split_whitespace().any(|other| other == name),
        InV2::BuiltIn => true,
        InV2::Missing => false,
    });
    found.map(|one| (one, hierarchy.to_owned())).collect()
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Gives these cgroups of version 1, and later ones below the last, the processors and memory nodes of their
/// parent. A new cpuset has none, and refuses processes.
fn inherit_cpuset(levels: &[PathBuf]) -> Result<(), IsolatorError> {
    for (parent, child) in levels.iter().zip(levels.iter().skip(1)) {
        for name in ["cpuset.cpus", "cpuset.mems"] {
            if read(&child.join(name)).trim().is_empty() {
                write(&child.join(name), read(&parent.join(name)))?;
            }
        }
    }
    levels
        .last()
        .map_or(Ok(()), |root| write(&root.join("cgroup.clone_children"), 1))
}

/// Enables controllers of version 2 for the cgroups below each level.
fn enable(levels: &[PathBuf], tops: &Tops) -> Result<(), IsolatorError> {
    let names = tops
        .keys()
        .filter_map(|controller| match controller.in_v2() {
            InV2::Named(name) => Some(format!("+{name}")),
            InV2::BuiltIn | InV2::Missing => None,
        });
    let names: Vec<_> = names.collect();
    if names.is_empty() {
        return Ok(());
    }
    let agent = rustix::process::getpid().as_raw_nonzero().get();
    for (depth, folder) in levels.iter().enumerate() {
        // Only the machine's topmost cgroup, which has no type, can have both processes and controllers for
        // its children. The top of a cgroup namespace is an ordinary one.
        let has_agent = || processes_in(folder).is_ok_and(|all| all.contains(&agent));
        if folder.join("cgroup.type").exists() && (depth == 0 || has_agent()) {
            move_to_leaf(folder, AGENT_LEAF)?;
        }
        write(&folder.join("cgroup.subtree_control"), names.join(" "))?;
    }
    Ok(())
}

/// Moves all processes of a cgroup into a new one below it. In version 2, only a cgroup without processes can
/// enable controllers for its children.
pub(super) fn move_to_leaf(folder: &Path, name: &str) -> Result<(), IsolatorError> {
    let processes = || processes_in(folder).unwrap_or_default();
    if processes().is_empty() {
        return Ok(());
    }
    let leaf = folder.join(name);
    tracing::info!("moving processes to the cgroup '{}'", leaf.display());
    create(&leaf)?;
    wait_until(|| {
        for pid in processes() {
            // It may have ended. If it stays, the kernel refuses the controllers.
            let _ = write(&leaf.join("cgroup.procs"), pid);
        }
        processes().is_empty()
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_the_root_stays_in_the_hierarchy() {
        let levels = |text: &str| text.parse::<Root>().unwrap().levels(Path::new("/top"));
        for text in ["a/b", "/a/b", "a/b/", "//a/./b//", "./a/b"] {
            assert_eq!(
                levels(text),
                ["/top", "/top/a", "/top/a/b"].map(PathBuf::from),
                "{text}"
            );
        }
        for text in ["", "/", "."] {
            assert_eq!(levels(text), [PathBuf::from("/top")], "{text}");
        }
        for text in ["..", "../a", "/a/../../b", "a/.."] {
            let error = text.parse::<Root>().unwrap_err().to_string();
            assert!(error.contains("--cgroups_root"), "{error}");
        }
    }

    #[test]
    fn errors_name_the_place_and_the_flag() {
        let folder = tempfile::tempdir().unwrap();
        let error = Cgroups::open(folder.path(), &Root::default(), &Wanted::default()).unwrap_err();
        assert!(matches!(error, CgroupError::NotMounted(_)));
        assert!(error.to_string().contains("--cgroups_hierarchy"), "{error}");
    }
}
