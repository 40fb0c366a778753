//! The agent's message to the launch helper.

use std::fmt;
use std::path::PathBuf;

pub use extensions::image_settings::{Kept, KeptVersion, Tmpfs};
use serde::{Deserialize, Serialize};

/// Everything that the launch helper does before it executes the command.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaunchInfo {
    /// The sandbox, which becomes the working directory.
    pub directory: PathBuf,
    /// Folder in which the command starts, absolute or in the sandbox. Without `root`, it is entered as the task's user,
    /// who can replace it by a link.
    pub folder: PathBuf,
    /// The user to switch to. `None` keeps the agent's.
    pub user: Option<Credentials>,
    /// Files to execute. The first that exists is taken.
    pub programs: Vec<PathBuf>,
    /// Arguments, starting with the program's own name.
    pub arguments: Vec<String>,
    /// The complete environment.
    pub environment: Vec<(String, String)>,
    /// Control files of cgroups. The helper enters each cgroup by writing `0` to its file.
    pub cgroups: Vec<PathBuf>,
    /// A process whose namespaces the command enters. `None` for those of the agent.
    pub joins: Option<i32>,
    /// Start time of that process in clock ticks since boot, since another one may have got its ID by now.
    pub joined_start: Option<u64>,
    /// Namespaces that the container doesn't share with the agent.
    pub namespaces: Namespaces,
    /// Whether the command sees its own cgroup as the topmost one.
    pub cgroup_namespace: bool,
    /// The command's standard input.
    pub input: Input,
    /// Folders and files to show in the container, in the order in which they are mounted.
    pub volumes: Vec<Volume>,
    /// Capabilities of the command. `None` changes nothing.
    pub capabilities: Option<Capabilities>,
    /// Whether the command may not gain privileges, for example by programs with a setuid bit.
    pub no_new_privileges: bool,
    /// Compiled seccomp filters for the command's system calls. They imply `no_new_privileges`.
    pub system_calls: Vec<Vec<Instruction>>,
    /// Whether the helper waits for [`PROCEED`] once it is in its cgroups and namespaces. Missing if an older agent
    /// starts this helper.
    #[serde(default)]
    pub pauses: bool,
    /// The container's image. `None` if it sees the files of the agent, or those of the container that it joins.
    #[serde(default)]
    pub root: Option<Root>,
    /// The file of a network namespace that the command enters.
    #[serde(default)]
    pub network_namespace: Option<PathBuf>,
    /// The host name, if the container has one of its own.
    #[serde(default)]
    pub hostname: Option<String>,
    /// The file for a [`StatusRecord`](crate::StatusRecord). With one, the helper stays as the command's supervisor.
    #[serde(default)]
    pub status_file: Option<PathBuf>,
}

impl LaunchInfo {
    /// Returns whether the helper sends [`PROCEED`] before it pauses. Without new namespaces, the agent has nothing
    /// to wait for.
    pub fn reports_namespaces(&self) -> bool {
        self.pauses && (self.namespaces.pid || self.namespaces.ipc)
    }
}

/// The byte by which the helper and the agent tell each other to take the next step. No error text starts with it.
pub const PROCEED: u8 = 0;

/// The standard input of a command.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Input {
    /// There is none.
    #[default]
    Empty,
    /// The file [`INPUT_FILE`].
    File,
    /// The terminal [`INPUT_FILE`], which becomes that of the command's session.
    Terminal,
}

/// Number of the helper's open file that becomes the command's standard input.
pub const INPUT_FILE: i32 = 3;

/// An instruction of a seccomp program: operation, two jump distances and a constant.
pub type Instruction = (u16, u8, u8, u32);

/// The user and groups of a process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    /// The user ID.
    pub uid: u32,
    /// The ID of the user's own group.
    pub gid: u32,
    /// The IDs of all groups of the user.
    pub groups: Vec<u32>,
}

/// Namespaces to create.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Namespaces {
    /// Processes of the container see only each other.
    pub pid: bool,
    /// Shared memory, semaphores and message queues.
    pub ipc: bool,
    /// Size in bytes of the `/dev/shm` that comes with `ipc`. `None` for the kernel's default.
    #[serde(default)]
    pub shm_bytes: Option<u64>,
}

/// The root file system of a container with an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Root {
    /// The image.
    pub files: ImageFiles,
    /// An empty folder of the host, at which the root is put together.
    pub mount_point: PathBuf,
    /// Path of the sandbox in the container.
    pub sandbox: PathBuf,
    /// Whether the container that is joined has an image, too. The helper then stays among the agent's mounts, since
    /// the other container doesn't see the layers.
    pub is_in_other_image: bool,
    /// The user with whose rights missing mount points and the working directory are created inside volumes. `None`
    /// from an older agent, which expects that nothing is created there.
    #[serde(default)]
    pub creator: Option<Credentials>,
    /// Paths of the host's devices of which the container gets copies, besides the standard ones.
    #[serde(default)]
    pub devices: Vec<PathBuf>,
    /// Whether device nodes can be opened outside of `/dev`, too. An image can bring a node of any disk, so this
    /// needs a task of root, or a cgroup that limits devices.
    #[serde(default)]
    pub allows_devices: bool,
    /// Whether the command can't change the image's files. Volumes and the sandbox keep their own modes.
    #[serde(default)]
    pub is_read_only: bool,
    /// If set, the program starts a second time with these arguments, as process 1 of a nested PID namespace. `/proc`
    /// shows that namespace, and all children of the command start in it. A socket is the standard input of both.
    #[serde(default)]
    pub first_process: Option<Vec<String>>,
    /// Whether the task could have chosen to be root in its image. Its volumes are then prepared with the rights of root.
    #[serde(default)]
    pub may_be_root: bool,
    /// The uploads to put into persistent volumes.
    #[serde(default)]
    pub kept: Vec<Kept>,
    /// The version that brings them.
    #[serde(default)]
    pub kept_version: KeptVersion,
}

/// The files of an image, which one container can change. No path may contain a symbolic link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageFiles {
    /// Layers that are shared with other containers.
    Overlay {
        /// The layers, lowest first.
        layers: Vec<PathBuf>,
        /// The folder for the container's changes.
        upper: PathBuf,
        /// A folder for the kernel, on the file system of `upper`.
        work: PathBuf,
        /// Whether a later container gets both folders.
        #[serde(default)]
        is_lasting: bool,
    },
    /// A folder with a copy of all files.
    Copy(PathBuf),
}

/// A folder or file that is mounted in the container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub(crate) source: Source,
    /// Path in the container. A relative one starts in the sandbox. In an image, an absolute one is created if it is
    /// missing.
    pub target: PathBuf,
    /// Whether the container can't write to it.
    pub read_only: bool,
    /// Whether it is in a persistent volume, and first gets the image's files at `target` if it is an empty folder.
    #[serde(default)]
    pub is_filled: bool,
}

impl Volume {
    /// Shows a folder or file of the host.
    pub fn of_host(path: PathBuf, target: PathBuf) -> Self {
        Self::new(Source::Host(path), target)
    }

    /// Shows a path in a sandbox, which is created as a folder if it is missing. With `like_target`, it gets the
    /// owner and mode of the path that it hides.
    pub fn of_sandbox(sandbox: PathBuf, path: PathBuf, like_target: bool, target: PathBuf) -> Self {
        Self::new(
            Source::Sandbox {
                sandbox,
                path,
                like_target,
            },
            target,
        )
    }

    /// Shows a secret as a file that is only in memory.
    pub fn of_secret(data: Vec<u8>, target: PathBuf) -> Self {
        Self::new(Source::Secret(SecretData(data)), target)
    }

    /// Shows the files of an image.
    pub const fn of_image(files: ImageFiles, target: PathBuf) -> Self {
        Self::new(Source::Image(files), target)
    }

    /// Shows an empty folder that is only in memory.
    pub const fn of_tmpfs(options: Tmpfs, target: PathBuf) -> Self {
        Self::new(Source::Tmpfs(options), target)
    }

    /// Returns the same volume, but read-only.
    #[must_use]
    pub const fn read_only(mut self) -> Self {
        self.read_only = true;
        self
    }

    const fn new(source: Source, target: PathBuf) -> Self {
        Self {
            source,
            target,
            read_only: false,
            is_filled: false,
        }
    }
}

/// The content of a volume. See the constructors of [`Volume`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Source {
    Sandbox {
        sandbox: PathBuf,
        path: PathBuf,
        like_target: bool,
    },
    Secret(SecretData),
    Image(ImageFiles),
    Tmpfs(Tmpfs),
    /// Has no tag, as in the messages of older agents.
    #[serde(untagged)]
    Host(PathBuf),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sandbox { path, .. } | Self::Host(path) => write!(f, "'{}'", path.display()),
            Self::Secret(_) => f.write_str("a secret"),
            Self::Image(_) => f.write_str("an image"),
            Self::Tmpfs(_) => f.write_str("a tmpfs"),
        }
    }
}

/// The bytes of a secret. `Debug` hides them.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SecretData(pub(crate) Vec<u8>);

impl fmt::Debug for SecretData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

/// Sets of Linux capabilities. The bits are the kernel's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capabilities {
    /// Capabilities that the command has. `None` for those of its user.
    pub effective: Option<u64>,
    /// Capabilities that the command and its children can ever get.
    pub bounding: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_not_printed() {
        let volume = Volume::of_secret(vec![77], "key".into());
        assert!(!format!("{volume:?} {}", volume.source).contains("77"));
    }
}
