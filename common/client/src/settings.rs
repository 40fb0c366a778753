//! The user's settings file, with the clusters to which `mesos login` has logged in.

mod choice;
mod variable;

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use daemon::store::replace_file;
use daemon::text_file;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use zookeeper::detector::default_master;

use self::choice::MachineCluster;
pub use self::choice::{Candidate, ChoiceError, LOCAL};
pub use self::variable::LOGIN_VARIABLE;
use crate::{gateway, local_cluster};

/// Version of the file's format.
const VERSION: u32 = 1;
/// Version of a file that has gateways, which earlier releases can't use.
const VERSION_WITH_GATEWAYS: u32 = 2;

/// The port of the masters.
pub const MASTER_PORT: u16 = 5050;

/// A file that exists on the machines of a cluster from `mesos init`.
const MEMBER_FILE: &str = "/etc/mesos/cluster/masters";
const NO_LOGIN: &str = "it has no login, and this machine's cluster needs one. Run `mesos login` with a token from \
                        `mesos tokens add admin`, which root can make on a server";

/// The cluster that this process has selected.
static SELECTED: OnceLock<KnownCluster> = OnceLock::new();

/// The content of the package's `/etc/mesos/zk`.
const PACKAGED_MASTER: &str = "zk://localhost:2181/mesos";
/// The masters of a machine on which nobody has named any. The second is the last resort.
const UNCONFIGURED_MASTERS: [&str; 2] = [PACKAGED_MASTER, "127.0.0.1:5050"];
static IS_UNCONFIGURED: OnceLock<bool> = OnceLock::new();

/// The reason why no cluster can be selected.
#[derive(Debug, Error)]
pub enum SettingsError {
    /// The settings can't be read or written, or lack something.
    #[error("cannot use '{}': {reason}", path.display())]
    Unusable {
        /// The settings file, or [`LOGIN_VARIABLE`].
        path: PathBuf,
        /// The fault, with any advice.
        reason: String,
    },
    /// It is unclear which cluster is meant.
    #[error(transparent)]
    Choice(#[from] ChoiceError),
}

/// The content of the settings file.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    version: u32,
    /// The name of the cluster that commands use without `--master`.
    #[serde(default)]
    pub current: Option<String>,
    /// The clusters by name.
    pub clusters: BTreeMap<String, KnownCluster>,
    /// The addresses of [gateways](gateway), by the names of the clusters that are reached through them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub gateways: BTreeMap<String, String>,
}

/// A cluster from `mesos init`, and the user's login there.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownCluster {
    /// The addresses of its servers. No other machine gets the secret.
    pub servers: Vec<Ipv4Addr>,
    /// The certificate of its authority, in PEM format.
    pub authority: String,
    /// The name of the login.
    pub principal: String,
    /// The password of the login.
    pub secret: String,
    /// The Unix user of tasks that name none. The user's own account is rarely on the agents.
    pub user: String,
}

/// Returns the value of `--master` for these servers.
pub fn masters(servers: &[Ipv4Addr]) -> String {
    Vec::from_iter(servers.iter().map(|it| format!("{it}:{MASTER_PORT}"))).join(",")
}

impl KnownCluster {
    /// Returns whether each address in a value of `--master` is that of one of its masters.
    fn has_masters(&self, masters: &str) -> bool {
        masters.split(',').all(|master| {
            let host = master.trim().trim_start_matches("https://");
            let host = host
                .strip_suffix(&format!(":{MASTER_PORT}"))
                .unwrap_or(host);
            host.parse().is_ok_and(|it| self.servers.contains(&it))
        })
    }
}

impl Settings {
    /// Returns the path of the file, or `None` if the user has no home.
    pub fn path() -> Option<PathBuf> {
        let configured = std::env::var_os("XDG_CONFIG_HOME").filter(|it| !it.is_empty());
        let default = || std::env::home_dir().map(|home| home.join(".config"));
        let folder = configured.map(PathBuf::from).or_else(default)?;
        Some(folder.join("mesos/clusters.json"))
    }

    /// Reads the file. A user without one has no clusters.
    ///
    /// # Errors
    ///
    /// If the file is malformed, or from a later release.
    pub fn load() -> Result<Self, SettingsError> {
        // A process that has changed its user often keeps a home that it may not enter.
        let Some(path) = Self::path().filter(|it| it.exists()) else {
            return Ok(Self {
                version: VERSION,
                current: None,
                clusters: BTreeMap::new(),
                gateways: BTreeMap::new(),
            });
        };
        let text = text_file::read(&path).and_then(|file| Ok(file.json()?));
        text.and_then(|it| Self::parse(&it)).map_err(failed(&path))
    }

    fn parse(json: &str) -> io::Result<Self> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }
        let Versioned { version } = serde_json::from_str(json)?;
        model::release::check_format(version, VERSION_WITH_GATEWAYS).map_err(io::Error::other)?;
        let settings: Self = serde_json::from_str(json)?;
        match &settings.current {
            Some(name) if !settings.clusters.contains_key(name) => Err(io::Error::other(format!(
                "'current' is '{name}', which is not among the 'clusters'"
            ))),
            _ => Ok(settings),
        }
    }

    /// Writes the file, which only its user can read. Returns its path.
    ///
    /// # Errors
    ///
    /// If the user has no home, or the file can't be written.
    pub fn save(&self) -> Result<PathBuf, SettingsError> {
        let homeless = || failed(Path::new("~/.config"))(io::Error::other("set HOME"));
        let path = Self::path().ok_or_else(homeless)?;
        let write = || {
            let folder = path.with_file_name("");
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(folder)?;
            let version = if self.gateways.is_empty() {
                VERSION
            } else {
                VERSION_WITH_GATEWAYS
            };
            replace_file(
                &path,
                &serde_json::to_vec_pretty(&Self {
                    version,
                    ..self.clone()
                })?,
            )
        };
        write().map_err(failed(&path))?;
        Ok(path)
    }

    /// Returns the masters that a value of `--master` stands for, and their cluster with its name if it is known.
    fn resolve(
        &self,
        master: Option<String>,
    ) -> Option<(String, Option<(&String, &KnownCluster)>)> {
        let master = master.or_else(|| self.current.clone())?;
        Some(match self.clusters.get_key_value(&master) {
            Some(named @ (_, cluster)) => (masters(&cluster.servers), Some(named)),
            None => {
                let current = self
                    .current
                    .as_ref()
                    .and_then(|it| self.clusters.get_key_value(it));
                let mut all = current.into_iter().chain(&self.clusters);
                let cluster = all.find(|(_, it)| it.has_masters(&master));
                (master, cluster)
            }
        })
    }

    /// Returns the clusters between which the user must choose for this `--master`. There are none unless a
    /// `mesos-local` of hers is among them.
    fn choices(&self, master: Option<&str>) -> Result<Vec<Candidate>, ChoiceError> {
        let has_variable = self.current.as_deref() == Some(LOGIN_VARIABLE);
        if master.map_or(has_variable, |master| master != LOCAL) {
            return Ok(Vec::new());
        }
        let local = local_cluster::running();
        match master {
            Some(_) if local.is_empty() && !self.clusters.contains_key(LOCAL) => {
                Err(ChoiceError::NoLocal)
            }
            Some(_) => Ok(self.called_local(&local)),
            None if local.is_empty() => Ok(Vec::new()),
            None => Ok(self.candidates(&local, MachineCluster::find(&local))),
        }
    }

    /// Returns the masters that commands use without `--master`, or `None` if the user must name a cluster.
    pub fn default_master(&self) -> Option<String> {
        // `select` reports a damaged variable.
        let settings = self.with_variable().unwrap_or_else(|_| self.clone());
        let master = master_variable();
        let local = settings
            .choices(master.as_deref())
            .and_then(choice::only_local);
        let other = || {
            settings
                .resolve(master)
                .map_or_else(default_master, |(master, _)| master)
        };
        Some(local.ok()?.unwrap_or_else(other))
    }

    /// Returns the cluster for a command without `--master` that only reads, if a change would have to name one.
    pub fn default_for_reading(&self) -> Option<Candidate> {
        if master_variable().is_some() {
            return None;
        }
        let choices = self.with_variable().ok()?.choices(None).ok()?;
        choices.first().filter(|_| choices.len() > 1).cloned()
    }

    /// Returns the masters for a command with this `--master`. If they belong to a known cluster, the process then
    /// uses its authority and its login. Must be called before the first node is created.
    ///
    /// # Errors
    ///
    /// If the user must name one of several clusters, or if the cluster's authority, its gateway or [`LOGIN_VARIABLE`] is
    /// invalid.
    pub fn select(&self, master: Option<String>) -> Result<String, SettingsError> {
        let master = self.select_login(master)?;
        if let Some(cluster) = selected() {
            gateway::tls(&cluster.authority)
                .map_err(unusable)?
                .use_by_default();
        }
        Ok(master)
    }

    /// Selects the login as [`Self::select`] does, but leaves the encryption of the process's nodes as it is.
    ///
    /// # Errors
    ///
    /// If the user must name one of several clusters, or if the cluster's gateway or [`LOGIN_VARIABLE`] is invalid.
    pub fn select_login(&self, master: Option<String>) -> Result<String, SettingsError> {
        let settings = self.with_variable()?;
        let master = master.or_else(master_variable);
        if let Some(local) = choice::only_local(settings.choices(master.as_deref())?)? {
            return Ok(local);
        }
        let Some((master, cluster)) = settings.resolve(master) else {
            if Path::new(MEMBER_FILE).exists() {
                return Err(unusable(NO_LOGIN));
            }
            let master = default_master();
            IS_UNCONFIGURED.get_or_init(|| UNCONFIGURED_MASTERS.contains(&master.as_str()));
            return Ok(master);
        };
        if let Some((name, cluster)) = cluster {
            if let Some(address) = settings.gateways.get(name) {
                gateway::select(gateway::parse(address).map_err(unusable)?);
            }
            SELECTED.get_or_init(|| cluster.clone());
        }
        Ok(master)
    }
}

/// Returns the cluster that [`Settings::select`] has selected, if any.
pub fn selected() -> Option<&'static KnownCluster> {
    SELECTED.get()
}

/// Returns whether [`Settings::select`] has found neither a login nor a master that somebody has named.
pub fn is_unconfigured() -> bool {
    IS_UNCONFIGURED.get() == Some(&true)
}

fn master_variable() -> Option<String> {
    std::env::var("MESOS_MASTER")
        .ok()
        .filter(|it| !it.is_empty())
}

fn unusable(reason: impl ToString) -> SettingsError {
    SettingsError::Unusable {
        path: Settings::path().unwrap_or_default(),
        reason: reason.to_string(),
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> SettingsError {
    |error| SettingsError::Unusable {
        path: path.to_owned(),
        reason: error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn settings() -> serde_json::Value {
        let cluster = |principal, servers| json!({"servers": servers, "authority": "", "principal": principal, "secret": "", "user": ""});
        let (one, three) = (json!(["10.0.1.1"]), json!(["10.0.0.1", "10.0.0.2"]));
        json!({"version": 1, "current": "prod", "clusters": {"prod": cluster("p", three), "test": cluster("t", one)}})
    }

    #[test]
    fn a_login_is_used_only_for_its_own_masters() {
        let settings = Settings::parse(&settings().to_string()).unwrap();
        for (given, masters, principal) in [
            (None, "10.0.0.1:5050,10.0.0.2:5050", Some("p")),
            (Some("test"), "10.0.1.1:5050", Some("t")),
            (Some("10.0.0.2"), "10.0.0.2", Some("p")),
            (Some("10.0.1.1:5050"), "10.0.1.1:5050", Some("t")),
            (Some("10.0.0.1:6000"), "10.0.0.1:6000", None),
            (Some("10.0.0.1,10.0.0.9"), "10.0.0.1,10.0.0.9", None),
        ] {
            let (found, cluster) = settings.resolve(given.map(str::to_owned)).unwrap();
            let login = cluster.map(|(_, it)| it.principal.as_str());
            assert_eq!((found.as_str(), login), (masters, principal));
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (key, value, reason) in [
            ("version", json!(3), "its format is 3"),
            ("current", json!("staging"), "'staging'"),
            ("cluster", json!({}), "unknown field `cluster`"),
        ] {
            let mut file = settings();
            file[key] = value;
            let error = Settings::parse(&file.to_string()).err().unwrap();
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}
