//! The decisions of a server about calls. It has no clock, socket or file.

mod operate;
mod people;
mod settings;
mod teams;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use daemon::CertificateRole;
use daemon::host_secret::hash;
use model::release::RELEASE;
use serde::Serialize;
use serde_json::Value;
use tracing::info;

use crate::authority::Member;
use crate::machine::Cluster;
use crate::protocol::{Call, Exchange, MachineProof, Password, Welcome};
use crate::roster::{FORMAT, FORMAT_WITH_TEAMS, Roster};
use crate::token::{Ticket, TokenKind};
use crate::{date, list};

/// Maximum number of entries in the roster, including removed and revoked ones.
pub(crate) const MAX_ENTRIES: usize = 100_000;
/// Maximum number of calls with a token from one address in each [`ATTEMPT_PERIOD`].
const MAX_ATTEMPTS: u32 = 20;
/// Maximum number of addresses that make such calls in each period.
const MAX_ATTEMPTING_ADDRESSES: usize = 10_000;
const ATTEMPT_PERIOD: Duration = Duration::from_secs(60);

/// The reason why a call fails.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// The HTTP status.
    pub(crate) status: u16,
    pub(crate) text: String,
}

fn refuse<T>(status: u16, text: impl Into<String>) -> Result<T, Refusal> {
    let text = text.into();
    Err(Refusal { status, text })
}

impl From<rcgen::Error> for Refusal {
    fn from(error: rcgen::Error) -> Self {
        let text = format!("The server can't issue a certificate: {error}");
        Self { status: 500, text }
    }
}

/// The result of a call.
#[derive(Debug, PartialEq)]
pub(crate) enum Outcome {
    /// Respond with this.
    Answer(Value),
    /// Pass a change on to the other servers, then respond.
    Changed(Box<Roster>, Value),
    /// Respond whether the machine of this role and address accepts a connection.
    Probe(CertificateRole, Ipv4Addr),
}

fn json(value: impl Serialize) -> Value {
    // All keys of our maps are texts or addresses.
    serde_json::to_value(value).unwrap_or_default()
}

/// The state of a server.
#[derive(Debug)]
pub(crate) struct Desk {
    cluster: Cluster,
    /// The hash of the roster, once it has been asked for.
    digest: Option<String>,
    is_unwritten: bool,
    /// The number of the present period, and the attempts of each address in it.
    attempts: (u64, BTreeMap<IpAddr, u32>),
    /// Whether this server restarts its ZooKeeper.
    pub(crate) restarts_zookeeper: bool,
    /// The servers that are known to read the latest format of the roster, including this one.
    pub(crate) upgraded: BTreeSet<Ipv4Addr>,
}

/// Returns the hash by which servers compare their rosters.
pub(crate) fn digest(roster: &Roster) -> String {
    hash(&serde_json::to_string(roster).unwrap_or_default())
}

impl Desk {
    pub(crate) fn new(cluster: Cluster) -> Self {
        Self {
            cluster,
            digest: None,
            is_unwritten: false,
            attempts: Default::default(),
            restarts_zookeeper: false,
            upgraded: BTreeSet::new(),
        }
    }

    pub(crate) const fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns whether the roster has changed since the last call. It must be stored before any response.
    pub(crate) fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.is_unwritten)
    }

    /// Adds a change, or the roster of another server.
    pub(crate) fn merge(&mut self, other: Roster) {
        if self.cluster.merge(other) {
            (self.digest, self.is_unwritten) = (None, true);
        }
    }

    /// Decides about a call from the address `peer`. `now` is the time since 1970.
    pub(crate) fn handle(
        &mut self,
        call: Call,
        peer: IpAddr,
        now: Duration,
    ) -> Result<Outcome, Refusal> {
        match call {
            Call::Check { ticket, address } => {
                let role = self.admit_machine(&ticket, address, peer, now)?;
                Ok(Outcome::Probe(role, address))
            }
            Call::Join {
                ticket,
                address,
                secret,
                key,
            } => {
                let role = self.admit_machine(&ticket, address, peer, now)?;
                let member = Member {
                    role,
                    id: secret.id(),
                    key,
                };
                self.join(address, member, now)
            }
            Call::Refresh { machine, renews } => {
                let member = self.member(&machine)?;
                let grant = (self.cluster).grant(member, machine.address, renews.then_some(now))?;
                Ok(Outcome::Answer(json(grant)))
            }
            Call::Leave { machine } => {
                self.member(&machine)?;
                info!(address = %machine.address, "audit: a machine leaves");
                let change = self.roster().with_machine(machine.address, None, now);
                self.commit(change, Value::Null)
            }
            Call::LogIn { ticket } => self.log_in(&ticket, peer, now),
            Call::Operate {
                principal,
                secret,
                request,
            } => self.operate(&principal, &secret, request, now),
            Call::Exchange {
                secret,
                change,
                digest: theirs,
            } => {
                if !secret.matches(&self.cluster.authority.servers_secret()) {
                    return refuse(403, "Only the servers of this cluster may do that.");
                }
                self.merge(change);
                let roster = &self.cluster.roster;
                let differs = theirs
                    .is_some_and(|it| it != *self.digest.get_or_insert_with(|| digest(roster)));
                Ok(Outcome::Answer(json(Exchange {
                    roster: differs.then(|| roster.clone()),
                    restarts_zookeeper: self.restarts_zookeeper,
                    format: Some(FORMAT),
                })))
            }
        }
    }

    const fn roster(&self) -> &Roster {
        &self.cluster.roster
    }

    /// Makes a change, unless it would be the first in a format that another server may not read.
    fn commit(&mut self, change: Roster, body: Value) -> Result<Outcome, Refusal> {
        let roster = self.roster();
        let is_new_format = change.format() > roster.format().max(FORMAT_WITH_TEAMS);
        let is_behind =
            |it: &&Ipv4Addr| roster.machine(**it).is_some() && !self.upgraded.contains(it);
        if let Some(server) = roster
            .servers()
            .iter()
            .find(is_behind)
            .filter(|_| is_new_format)
        {
            return refuse(
                409,
                format!(
                    "This needs Mesos {RELEASE} on all servers, and {server} has not answered with that. Upgrade or start it, and try again in ten seconds."
                ),
            );
        }
        self.merge(change.clone());
        Ok(Outcome::Changed(change.into(), body))
    }

    fn check_room(&self) -> Result<(), Refusal> {
        match self.roster().size() < MAX_ENTRIES {
            true => Ok(()),
            false => refuse(
                507,
                format!(
                    "The cluster has had {MAX_ENTRIES} machines and logins, which is the limit."
                ),
            ),
        }
    }

    /// Counts an attempt, and checks its ticket.
    fn check_ticket(
        &mut self,
        ticket: &Ticket,
        peer: IpAddr,
        now: Duration,
    ) -> Result<(), Refusal> {
        let period = now.as_secs() / ATTEMPT_PERIOD.as_secs();
        if self.attempts.0 != period {
            self.attempts = (period, BTreeMap::new());
        }
        let attempts = &mut self.attempts.1;
        let has_room = attempts.len() < MAX_ATTEMPTING_ADDRESSES;
        match attempts.get(&peer).copied() {
            Some(count @ ..MAX_ATTEMPTS) => attempts.insert(peer, count + 1),
            None if has_room => attempts.insert(peer, 1),
            _ => return refuse(429, "Too many attempts with tokens. Try again in a minute."),
        };
        let maker = ticket.maker();
        if !self.cluster.authority.has_signed(ticket) {
            return refuse(
                403,
                format!("This cluster did not make the token. `{maker}` makes one."),
            );
        }
        let end = ticket.issued.saturating_add(ticket.seconds.into());
        if now.as_secs() >= end {
            return refuse(
                403,
                format!(
                    "The token expired at {}. Run `{maker}` on a server for a new one.",
                    date(end)
                ),
            );
        }
        Ok(())
    }

    /// Returns the role in which a machine may join.
    fn admit_machine(
        &mut self,
        ticket: &Ticket,
        address: Ipv4Addr,
        peer: IpAddr,
        now: Duration,
    ) -> Result<CertificateRole, Refusal> {
        self.check_ticket(ticket, peer, now)?;
        self.check_room()?;
        let servers = self.roster().servers();
        let role = match (ticket.kind, servers.contains(&address)) {
            (TokenKind::Server, true) => CertificateRole::Server,
            (TokenKind::Server, false) => {
                return refuse(
                    403,
                    format!(
                        "{address} is none of the servers {}. Use a token from `mesos token agent`.",
                        list(servers)
                    ),
                );
            }
            (TokenKind::Agent, true) => {
                return refuse(
                    403,
                    format!("{address} is a server. Use a token from `mesos token server`."),
                );
            }
            // Otherwise a token would give the certificate of any other agent.
            (TokenKind::Agent, false) if peer != address => {
                return refuse(
                    403,
                    format!(
                        "The server sees this machine as {peer}, not as {address}. Agents and servers must reach each other without NAT."
                    ),
                );
            }
            (TokenKind::Agent, false) => CertificateRole::Agent,
            _ => return refuse(403, "This token is for `mesos login`."),
        };
        let removal = self
            .roster()
            .machines
            .get(&address)
            .filter(|it| it.value.is_none());
        if let Some(removal) = removal.filter(|it| ticket.issued < it.seconds()) {
            let (time, kind) = (date(removal.seconds()), role.name());
            return refuse(
                403,
                format!(
                    "{address} was removed at {time}, and the token is older. Run `mesos token {kind}` on a server for a new one."
                ),
            );
        }
        Ok(role)
    }

    fn join(
        &mut self,
        address: Ipv4Addr,
        member: Member,
        now: Duration,
    ) -> Result<Outcome, Refusal> {
        // One certificate's name must not stand for two machines: removing one would revoke both.
        let mut others = self
            .roster()
            .machines
            .iter()
            .filter(|(it, _)| **it != address);
        let is_taken = others.any(|(_, it)| it.value.as_ref().is_some_and(|it| it.id == member.id));
        if is_taken || self.roster().revoked.contains_key(&member.id) {
            return refuse(409, "A machine needs a new secret to join.");
        }
        let change = self
            .roster()
            .with_machine(address, Some(member.clone()), now);
        self.merge(change.clone());
        info!(%address, role = member.role.name(), "audit: a machine joins");
        let welcome = Welcome {
            grant: self.cluster.grant(&member, address, Some(now))?,
            cluster: (member.role == CertificateRole::Server).then(|| self.cluster.clone()),
        };
        Ok(Outcome::Changed(change.into(), json(welcome)))
    }

    /// Returns the machine that makes a call.
    fn member(&self, proof: &MachineProof) -> Result<&Member, Refusal> {
        let id = proof.secret.id();
        match self.roster().machine(proof.address) {
            Some(member) if member.id == id => Ok(member),
            _ if self.roster().revoked.contains_key(&id) => refuse(
                410,
                "This machine was removed from the cluster, or another one has joined with its address. \
                 Run `mesos join` with a new token, or `mesos leave`.",
            ),
            _ => refuse(
                404,
                "This server doesn't know this machine. Run `mesos join` with a new token.",
            ),
        }
    }

    fn log_in(&mut self, ticket: &Ticket, peer: IpAddr, now: Duration) -> Result<Outcome, Refusal> {
        self.check_ticket(ticket, peer, now)?;
        if matches!(ticket.kind, TokenKind::Server | TokenKind::Agent) {
            return refuse(403, "This token is for `mesos join`.");
        }
        let principal = ticket.member.as_deref().unwrap_or(ticket.kind.name());
        // A password is reset because it has leaked, and so may its tokens have.
        if (self.roster().logins.get(principal)).is_some_and(|it| ticket.issued < it.seconds()) {
            return refuse(
                403,
                format!(
                    "The password was reset or removed after this token was made. `{}` makes a new one.",
                    ticket.maker()
                ),
            );
        }
        info!(principal, client = %peer, "audit: a token is used to log in");
        Ok(Outcome::Answer(json(self.password(principal)?)))
    }

    fn password(&self, principal: &str) -> Result<Password, Refusal> {
        let Some(login) = self.roster().login(principal) else {
            return refuse(
                404,
                format!("There is no login '{principal}'. `mesos logins` lists them."),
            );
        };
        Ok(Password {
            principal: principal.to_owned(),
            secret: login.secret.clone(),
            certificate: None,
            servers: self.roster().servers().to_vec(),
        })
    }
}

#[cfg(test)]
mod tests;
