//! The agent's message to the launch helper.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Everything that the launch helper does before it executes the command.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaunchInfo {
    /// The sandbox, which becomes the working directory.
    pub directory: PathBuf,
    /// Folder in the sandbox in which the command starts. Entered as the task's user, who can replace it by a link.
    pub folder: PathBuf,
    /// The user to switch to. `None` keeps the agent's.
    pub user: Option<Credentials>,
    /// Files to execute. The first that exists is taken.
    pub programs: Vec<PathBuf>,
    /// Arguments, starting with the program's own name.
    pub arguments: Vec<String>,
    /// The complete environment.
    pub environment: Vec<(String, String)>,
    /// Control files of cgroups. The helper enters each cgroup by writing `0` to its file. Missing if an
    /// older agent starts this helper during an upgrade.
    #[serde(default)]
    pub cgroups: Vec<PathBuf>,
    /// A process whose namespaces the command enters. `None` for those of the agent.
    pub joins: Option<i32>,
    /// Start time of that process in clock ticks since boot, since another one may have got its ID by now.
    /// Missing if an older agent starts this helper.
    #[serde(default)]
    pub joined_start: Option<u64>,
    /// Namespaces that the container doesn't share with the agent.
    pub namespaces: Namespaces,
    /// The command's standard input.
    pub input: Input,
    /// Folders of the host to show in the container.
    pub volumes: Vec<Volume>,
    /// Capabilities of the command. `None` changes nothing.
    pub capabilities: Option<Capabilities>,
    /// Whether the command may not gain privileges, for example by programs with a setuid bit.
    pub no_new_privileges: bool,
    /// Compiled seccomp filters for the command's system calls. They imply `no_new_privileges`.
    pub system_calls: Vec<Vec<Instruction>>,
}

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
}

/// A folder or file of the host that is shown at another path in the container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Path on the host.
    pub source: PathBuf,
    /// Path in the container. A relative one starts in the sandbox.
    pub target: PathBuf,
    /// Whether the container can't write to it.
    pub read_only: bool,
}

/// Sets of Linux capabilities. The bits are the kernel's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capabilities {
    /// Capabilities that the command has. `None` for those of its user.
    pub effective: Option<u64>,
    /// Capabilities that the command and its children can ever get.
    pub bounding: u64,
}
