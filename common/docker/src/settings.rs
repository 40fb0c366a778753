//! Settings that the agent passes to its Docker executor in a variable. Unlike an argument, that is hidden
//! from other users.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// Folders with programs, after those that the operator has named.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The settings. All have defaults, because the executor can be newer than its agent.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ExecutorSettings {
    /// `--docker`: the absolute path or the name of Docker's client.
    pub client: String,
    /// The agent's own environment, which credential helpers get.
    pub agent_variables: BTreeMap<String, String>,
    /// `--executor_environment_variables`.
    pub executor_variables: BTreeMap<String, String>,
    /// `--default_container_dns`.
    pub dns: DefaultDns,
    /// `--cgroups_limit_swap`.
    pub limits_swap: bool,
    /// `--cgroups_pids_limit`.
    pub pids_limit: Option<u64>,
}

/// DNS settings of containers that have none of their own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DefaultDns {
    /// The settings in the network `BRIDGE`.
    pub bridge: Option<Dns>,
    /// The settings in networks of the kind `USER`, by name.
    pub named: BTreeMap<String, Dns>,
    /// The settings in all other networks of that kind.
    pub user: Option<Dns>,
}

/// The content of a container's `resolv.conf`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Dns {
    /// Addresses of name servers.
    pub nameservers: Vec<String>,
    /// Domains in which short names are looked up.
    pub search: Vec<String>,
    /// Options of the resolver, such as `ndots:2`.
    pub options: Vec<String>,
}

impl ExecutorSettings {
    /// Returns the `PATH` for Docker's client and its helpers: the agent's, then that of executors. It has no
    /// relative folders, which would be in a task's sandbox.
    pub fn search_path(&self) -> String {
        let given = [&self.agent_variables, &self.executor_variables];
        let given = given.into_iter().filter_map(|it| it.get("PATH"));
        let paths = given.map(String::as_str).chain([DEFAULT_PATH]);
        let folders = paths.flat_map(|path| path.split(':'));
        let folders: Vec<_> = folders.filter(|it| it.starts_with('/')).collect();
        folders.join(":")
    }

    /// Finds a program by its absolute path, or by its name in the [search path](Self::search_path).
    pub fn find_program(&self, name: &str) -> Option<PathBuf> {
        let is_program = |path: &PathBuf| {
            let found = path.metadata();
            found.is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
        };
        let folders = self.search_path();
        let mut paths = folders.split(':').map(|it| Path::new(it).join(name));
        paths.find(is_program)
    }
}
