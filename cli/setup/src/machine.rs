//! The state that a machine stores. All its other files follow from this.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use daemon::CertificateRole;
use daemon::host_secret::hash;
use model::release::check_format;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Result;
use crate::authority::{Authority, Member};
use crate::defaults::{Adopted, NewDefault};
use crate::files::File;
use crate::protocol::{FRAMEWORK_PREFIX, Grant, MachineProof};
use crate::roster::{FORMAT, Roster, SCHEDULER, find};
use crate::secret::Secret;

/// Version of the machine's file. That of the cluster's follows from [`Roster::format`].
const VERSION: u32 = 1;

/// Target rate of the agents' calls. The interval grows with the number of machines.
const REFRESHES_PER_SECOND: usize = 50;

/// The folder of all files that `init`, `join` and `mesos-membership` keep up to date.
pub(crate) const FOLDER: &str = "/etc/mesos/cluster";
const MACHINE_FILE: &str = "/etc/mesos/cluster/machine.json";
const CLUSTER_FILE: &str = "/etc/mesos/cluster/cluster.json";

/// A machine's place in its cluster. The machine belongs to the cluster once this is stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Machine {
    version: u32,
    pub(crate) address: Ipv4Addr,
    pub(crate) role: CertificateRole,
    /// Whether tasks run here. Only a server can do without.
    pub(crate) runs_agent: bool,
    /// The addresses of all servers, as last heard.
    pub(crate) servers: Vec<Ipv4Addr>,
    /// The certificate of the cluster's authority.
    pub(crate) authority: String,
    /// The proof of this machine's calls.
    pub(crate) secret: Secret,
    /// The private key of its certificate.
    pub(crate) key: Secret,
    /// Java's class path, on a server that runs ZooKeeper.
    pub(crate) zookeeper: Option<String>,
    /// The cluster's defaults, as last heard.
    #[serde(default)]
    pub(crate) defaults: Adopted,
}

impl Machine {
    /// Creates a machine with a new key, and returns its entry for the roster.
    pub(crate) fn new(
        address: Ipv4Addr,
        servers: Vec<Ipv4Addr>,
        authority: String,
        defaults: Adopted,
    ) -> Result<(Self, Member)> {
        let role = match servers.contains(&address) {
            true => CertificateRole::Server,
            false => CertificateRole::Agent,
        };
        let (secret, (key, public)) = (Secret::random(), crate::authority::new_key()?);
        let member = Member {
            role,
            id: secret.id(),
            key: public,
        };
        let machine = Self {
            version: VERSION,
            address,
            role,
            runs_agent: true,
            servers,
            authority,
            secret,
            key,
            zookeeper: None,
            defaults,
        };
        Ok((machine, member))
    }

    /// Returns this machine, or `None` if it belongs to no cluster.
    pub(crate) fn load() -> Result<Option<Self>> {
        read(Path::new(MACHINE_FILE), VERSION)
    }

    pub(crate) fn save(&self) -> Result<bool> {
        File::secret(MACHINE_FILE, serde_json::to_string_pretty(self)?).write()
    }

    pub(crate) fn has(&self, default: NewDefault) -> bool {
        self.defaults.contains(default.name)
    }

    pub(crate) fn is_server(&self) -> bool {
        self.role == CertificateRole::Server
    }

    /// Returns the addresses of the servers other than this one.
    pub(crate) fn other_servers(&self) -> Vec<Ipv4Addr> {
        Vec::from_iter(
            self.servers
                .iter()
                .copied()
                .filter(|it| *it != self.address),
        )
    }

    pub(crate) fn proof(&self) -> MachineProof {
        MachineProof {
            address: self.address,
            secret: self.secret.clone(),
        }
    }

    /// Returns the password with which commands on this machine read the metrics of its agent.
    pub(crate) fn local_password(&self) -> Secret {
        self.secret.derive("local")
    }
}

/// The keys and the roster of a cluster, which only servers have. It is also the form of their backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Cluster {
    version: u32,
    pub(crate) authority: Authority,
    pub(crate) roster: Roster,
}

impl Cluster {
    pub(crate) fn new(authority: Authority, roster: Roster) -> Self {
        Self {
            version: roster.format(),
            authority,
            roster,
        }
    }

    /// Reads this server's copy.
    ///
    /// # Errors
    ///
    /// If this machine is no server, or the file can't be used.
    pub fn load() -> Result<Self> {
        let missing =
            || format!("There is no {CLUSTER_FILE}. Only servers from `mesos init` have it.");
        Ok(read(Path::new(CLUSTER_FILE), FORMAT)?.ok_or_else(missing)?)
    }

    /// Reads a backup.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        Ok(read(path, FORMAT)?.ok_or_else(|| format!("There is no file {}.", path.display()))?)
    }

    /// Adds a change, or the roster of another server. Returns whether that has changed this one.
    pub(crate) fn merge(&mut self, other: Roster) -> bool {
        self.version = self.version.max(other.format());
        self.roster.merge(other)
    }

    pub(crate) fn save(&self) -> Result<bool> {
        File::secret(CLUSTER_FILE, serde_json::to_string_pretty(self)?).write()
    }

    /// Returns the further host names and addresses in the certificates of servers.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        let all = self.authority.names.iter().chain(self.roster.names.keys());
        all.filter(|it| find(&self.roster.names, it) != Some(&false))
            .cloned()
            .collect()
    }

    /// Returns what a machine needs to know. With the time since 1970, that includes a new certificate.
    pub(crate) fn grant(
        &self,
        member: &Member,
        address: Ipv4Addr,
        certified_at: Option<Duration>,
    ) -> Result<Grant, rcgen::Error> {
        let (roster, host) = (&self.roster, address.to_string());
        let servers = roster.servers();
        let joined = servers.iter().filter(|it| roster.machine(**it).is_some());
        let people = (roster.logins())
            .filter(|(name, _)| *name != SCHEDULER && !name.starts_with(FRAMEWORK_PREFIX));
        let hashes =
            people.map(|(name, it)| (name.to_owned(), hash(it.secret.derive(&host).expose())));
        // Agents take no messages from each other.
        let is_server = member.role == CertificateRole::Server;
        let revoked = (roster.revoked.iter())
            .filter(|(_, role)| is_server || **role != CertificateRole::Agent);
        let names = if is_server {
            self.names()
        } else {
            BTreeSet::new()
        };
        let certificate =
            certified_at.map(|now| self.authority.certify(member, address, names, now));
        Ok(Grant {
            servers: servers.to_vec(),
            has_majority: 2 * joined.count() > servers.len(),
            hashes: hashes.collect(),
            revoked: revoked.map(|(id, _)| id.clone()).collect(),
            certificate: certificate.transpose()?,
            teams: roster.teams(),
            acts_as: roster
                .people()
                .iter()
                .map(|(name, it)| (name.clone(), it.acts_as(name)))
                .collect(),
            defaults: roster.defaults.clone(),
            refresh_seconds: Some((roster.machines.len() / REFRESHES_PER_SECOND) as u64),
        })
    }

    /// Returns the grant of the server that has this copy.
    pub(crate) fn grant_to(
        &self,
        server: &Machine,
        certified_at: Option<Duration>,
    ) -> Result<Grant> {
        let member = self.roster.machine(server.address);
        let member = member.filter(|it| it.id == server.secret.id()).ok_or(
            "This server has left its cluster, or another one has taken its place. Run `mesos leave --force`.",
        )?;
        Ok(self.grant(member, server.address, certified_at)?)
    }
}

/// Reads a file with a version up to `readable`. Returns `None` if it doesn't exist.
pub(crate) fn read<T: DeserializeOwned>(path: &Path, readable: u32) -> Result<Option<T>> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }
    let failed = |reason: &str| format!("Can't use {}: {reason}.", path.display());
    // The error itself can contain a secret.
    let malformed =
        |error: serde_json::Error| failed(&format!("line {} is not as expected", error.line()));
    let bytes = match fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            return Err(failed("run this as root").into());
        }
        Err(error) => return Err(failed(&error.to_string()).into()),
    };
    let text = daemon::text_file::TextFile::decode(&bytes).json();
    let text = text.map_err(|_| failed("it is not JSON"))?;
    let Versioned { version } = serde_json::from_str(&text).map_err(malformed)?;
    check_format(version, readable).map_err(|it| failed(&it.to_string()))?;
    Ok(Some(serde_json::from_str(&text).map_err(malformed)?))
}
