//! The state that only servers store, and the part of it that each machine gets.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use extensions::networks::Subnet;
use model::certificate_role::CertificateRole;
use model::host_secret::hash;
use serde::{Deserialize, Serialize};

use crate::Result;
use crate::authority::{Authority, Member};
use crate::machine::Machine;
use crate::protocol::{FRAMEWORK_PREFIX, Grant, Receipt};
use crate::roster::{FORMAT, Roster, SCHEDULER, find};

/// Target rate of the agents' calls. The interval grows with the number of machines.
const REFRESHES_PER_SECOND: usize = 50;

/// The keys and the roster of a cluster, which only servers have. It is also the form of their backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Cluster {
    version: u32,
    /// The keys.
    pub authority: Authority,
    /// The machines, logins and teams.
    pub roster: Roster,
    /// The subnet of private networks, if `mesos init` was given one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<Subnet>,
    /// The highest revision that this server has reserved for a change, its own or another server's.
    #[serde(default)]
    pub(crate) promised: u64,
    /// Whether this server replaces one whose disk is lost, and may still lack changes that the lost one had stored.
    #[serde(default)]
    pub(crate) is_catching_up: bool,
}

impl Cluster {
    /// Creates the state of a first server.
    pub fn new(authority: Authority, roster: Roster) -> Self {
        Self {
            version: FORMAT,
            authority,
            roster,
            subnet: None,
            promised: 0,
            is_catching_up: false,
        }
    }

    /// Adds a change, or the roster of another server. Returns whether that has changed this one.
    pub fn merge(&mut self, other: Roster) -> bool {
        self.version = FORMAT;
        self.roster.merge(other)
    }

    /// Returns the further host names and addresses in the certificates of servers.
    pub fn names(&self) -> BTreeSet<String> {
        let all = self.authority.names.iter().chain(self.roster.names.keys());
        all.filter(|it| find(&self.roster.names, it) != Some(&false))
            .cloned()
            .collect()
    }

    /// Returns whether this server replaces another one, and has no vote yet.
    pub const fn is_catching_up(&self) -> bool {
        self.is_catching_up
    }

    /// Returns whether a machine was removed, or replaced by another one or by a restore.
    pub fn has_revoked(&self, machine: &Machine) -> bool {
        self.roster.revoked.contains_key(&machine.secret.id())
    }

    /// Returns the time between two calls of an agent.
    pub(crate) fn refresh_seconds(&self) -> u64 {
        (self.roster.machines.len() / REFRESHES_PER_SECOND) as u64
    }

    /// Returns what a machine needs to know. With the time since 1970, that includes a new certificate.
    pub fn grant(
        &self,
        member: &Member,
        address: Ipv4Addr,
        certified_at: Option<Duration>,
    ) -> Result<Grant, rcgen::Error> {
        let (roster, host) = (&self.roster, address.to_string());
        let servers = roster.servers();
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
        let joined = roster.machines.keys().copied();
        let joined = joined.filter(|machine| roster.machine(*machine).is_some());
        let machines = joined.chain(servers.iter().copied()).map(Into::into);
        Ok(Grant {
            machines: Some(machines.collect()),
            servers: servers.to_vec(),
            has_majority: roster.joined_servers().count() >= roster.majority(),
            hashes: hashes.collect(),
            revoked: revoked.map(|(id, _)| id.clone()).collect(),
            certificate: certificate.transpose()?,
            teams: roster.teams(),
            acts_as: roster
                .people()
                .iter()
                .map(|(name, it)| (name.clone(), it.acts_as(name)))
                .collect(),
            unix_users: roster.unix_users(),
            defaults: roster.defaults.clone(),
            refresh_seconds: Some(self.refresh_seconds()),
            receipt: Receipt {
                revision: roster.revision,
                restore: roster.servers.revision,
                admission: (roster.machines.get(&address))
                    .map(|it| self.authority.admit(address, it.clone())),
            },
            is_from_minority: false,
        })
    }

    /// Returns the grant of the server that has this copy.
    pub fn grant_to(&self, server: &Machine, certified_at: Option<Duration>) -> Result<Grant> {
        let member = self.roster.machine(server.address);
        let member = member.filter(|it| it.id == server.secret.id()).ok_or(
            "This machine is no longer a server of its cluster. After a restore, `mesos join` with a new token brings it back with its tasks. `mesos leave --force` ends its tasks and deletes its keys.",
        )?;
        Ok(self.grant(member, server.address, certified_at)?)
    }
}
