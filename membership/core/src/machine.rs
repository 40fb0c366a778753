//! The state that a machine stores. All its other files follow from this.

use std::net::Ipv4Addr;

use extensions::networks::Subnet;
use model::certificate_role::CertificateRole;
use serde::{Deserialize, Serialize};

use crate::Result;
use crate::authority::Member;
use crate::defaults::{Adopted, NewDefault};
use crate::protocol::{Grant, MachineProof};
use crate::secret::Secret;

/// Version of the machine's file.
pub const VERSION: u32 = 1;

/// A machine's place in its cluster. The machine belongs to the cluster once this is stored.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Machine {
    version: u32,
    /// Its address in the cluster's network.
    pub address: Ipv4Addr,
    /// A server or an agent.
    pub role: CertificateRole,
    /// Whether tasks run here. Only a server can do without.
    pub runs_agent: bool,
    /// The addresses of all servers, as last heard.
    pub servers: Vec<Ipv4Addr>,
    /// The certificate of the cluster's authority.
    pub authority: String,
    /// The proof of this machine's calls.
    pub secret: Secret,
    /// The private key of its certificate.
    pub key: Secret,
    /// Java's class path, on a server that runs ZooKeeper.
    pub zookeeper: Option<String>,
    /// The cluster's defaults, as last heard.
    #[serde(default)]
    pub defaults: Adopted,
    /// The name that its operator has given it, in place of its host name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The subnet of private networks, if `mesos init` was given one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<Subnet>,
}

impl Machine {
    /// Creates a machine with a new key, and returns its entry for the roster.
    pub fn new(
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
            name: None,
            subnet: None,
        };
        Ok((machine, member))
    }

    /// Takes over the servers and defaults of a grant that has been applied.
    pub(crate) fn follow(&mut self, grant: &Grant) {
        self.servers.clone_from(&grant.servers);
        self.defaults.extend(grant.defaults.iter().cloned());
    }

    /// Returns whether the machine's settings include a default.
    pub fn has(&self, default: NewDefault) -> bool {
        self.defaults.contains(default.name)
    }

    /// Returns whether the machine has the cluster's keys, and runs a master.
    pub fn is_server(&self) -> bool {
        self.role == CertificateRole::Server
    }

    /// Returns the addresses of the servers other than this one.
    pub fn other_servers(&self) -> Vec<Ipv4Addr> {
        Vec::from_iter(
            self.servers
                .iter()
                .copied()
                .filter(|it| *it != self.address),
        )
    }

    /// Returns the proof for this machine's calls.
    pub fn proof(&self) -> MachineProof {
        MachineProof {
            address: self.address,
            secret: self.secret.clone(),
        }
    }

    /// Returns the password with which commands on this machine read the metrics of its agent.
    pub fn local_password(&self) -> Secret {
        self.secret.derive("local")
    }
}
