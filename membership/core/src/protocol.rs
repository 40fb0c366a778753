//! The calls that `mesos-membership` takes on a server, as JSON over HTTPS.
//!
//! `GET /authority` returns a [`ServerInfo`]. `POST /v1` takes a [`Call`], which carries its own proof. The port asks for
//! no client certificate, so that a machine can return after its certificate has expired.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use model::certificate_role::CertificateRole;
use serde::{Deserialize, Serialize};

use crate::authority::Member;
pub use crate::authority::PublicKey;
use crate::cluster::Cluster;
use extensions::machine_addresses::MachineAddresses;
pub use model::teams::FRAMEWORK_PREFIX;

use crate::defaults::Adopted;
use crate::people::{ListedPerson, Rank, TeamAccess};
use crate::roster::Entry;
pub use crate::roster::Roster;
use crate::secret::Secret;
use crate::teams::{Right, Teams, principal};
pub use crate::token::Ticket;
use crate::token::TokenKind;

/// The port of `mesos-membership`.
pub const PORT: u16 = 5055;
/// The port of `mesos-agent`.
pub const AGENT_PORT: u16 = 5051;

/// The facts that a server tells everybody.
#[derive(Debug, Serialize, Deserialize)]
pub struct ServerInfo {
    /// The certificate of the cluster's authority.
    pub authority: String,
    /// The server's clock, in seconds since 1970.
    pub time: u64,
    /// The cluster's defaults. Earlier releases send none.
    #[serde(default)]
    pub defaults: Adopted,
    /// The subnet of private networks, if `mesos init` was given one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subnet: Option<extensions::networks::Subnet>,
}

/// A request to a server.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    /// Checks that a machine could join, and that the server reaches it. Changes nothing, and returns `null`.
    Check {
        /// The proof.
        ticket: Ticket,
        /// The machine's address.
        address: Ipv4Addr,
        /// The ports on which the machine listens meanwhile. Without any, the server tries the first of its role.
        #[serde(default)]
        ports: Vec<u16>,
    },
    /// Adds a machine, in place of any other at its address. Returns a [`JoinResponse`].
    Join {
        /// The proof.
        ticket: Ticket,
        /// The machine's address.
        address: Ipv4Addr,
        /// A new secret, with which the machine will make its further calls.
        secret: Secret,
        /// The key to certify.
        key: PublicKey,
    },
    /// Returns a machine's [`Grant`].
    Refresh {
        /// The proof.
        machine: MachineProof,
        /// Whether to issue a new certificate.
        renews: bool,
        /// The state of the machine's files. Commands and earlier releases send none.
        #[serde(default)]
        report: Option<Report>,
        /// The receipt of the machine's latest grant.
        #[serde(default)]
        receipt: Receipt,
    },
    /// Removes the calling machine. Returns `null`.
    Leave {
        /// The proof.
        machine: MachineProof,
    },
    /// Returns the [`Password`] for a token of a person.
    LogIn {
        /// The proof.
        ticket: Ticket,
    },
    /// Serves a person who has logged in.
    Operate {
        /// The name of the login.
        principal: String,
        /// Its password.
        secret: Secret,
        /// The request.
        request: Request,
    },
    /// Exchanges changes with another server. Returns a [`GossipResponse`].
    #[serde(rename = "exchange")]
    Gossip(Box<Gossip>),
}

/// A request of one server to another.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Gossip {
    /// The secret of the servers.
    pub secret: Secret,
    /// The entries to add. They may be none, or the whole roster.
    pub change: Roster,
    /// The hash of the caller's roster, if it wants one that differs.
    pub digest: Option<String>,
    /// The revision that the caller reserves or writes.
    #[serde(default)]
    pub revision: Option<u64>,
    /// Whether the caller wants the machines' reports.
    #[serde(default)]
    pub wants_reports: bool,
}

impl Call {
    /// Returns the call by which a command asks for a machine's grant.
    pub fn refresh(machine: MachineProof, renews: bool) -> Self {
        Self::Refresh {
            machine,
            renews,
            report: None,
            receipt: Receipt::default(),
        }
    }
}

/// The proof that a call comes from a machine of the cluster.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MachineProof {
    /// The address with which it has joined.
    pub address: Ipv4Addr,
    /// The secret with which it has joined.
    pub secret: Secret,
}

/// A request of a person. Readers may list, everybody may set her password, and the rest is for administrators.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Returns a [`Listing`].
    List,
    /// Returns a new token as a text.
    Token {
        /// The right that it gives.
        kind: TokenKind,
        /// The time for which it is valid.
        seconds: u64,
    },
    /// Returns a new token for the agents of a scaling group as a text. It also works at the addresses of removed machines.
    GroupToken {
        /// The name of the group.
        group: String,
        /// The time for which it is valid. Without one, it is valid until it is revoked.
        seconds: Option<u64>,
    },
    /// Returns the [`IssuedToken`]s that are valid, by their IDs.
    ListTokens,
    /// Revokes the token with this ID. Returns `null`.
    RevokeToken(String),
    /// Revokes this token, even if it is not listed. Returns `null`.
    RevokeTicket(Ticket),
    /// Removes an agent's machine, and revokes its certificate. Returns `null`.
    RemoveMachine(Ipv4Addr),
    /// Returns a [`Password`].
    ShowLogin(String),
    /// Gives a login another password. Returns that [`Password`].
    ResetLogin {
        /// The name of the login.
        principal: String,
        /// The new password.
        secret: Secret,
    },
    /// Adds the login of a framework unless it exists. Returns its [`Password`].
    AddFramework {
        /// The name of the framework, without [`FRAMEWORK_PREFIX`].
        name: String,
        /// The password, if the login is new.
        secret: Secret,
        /// The address and key for a certificate, which replaces any former one.
        certificate: Option<(Ipv4Addr, PublicKey)>,
    },
    /// Removes the login of a member or a framework, and revokes its certificate. Returns `null`.
    RemoveLogin(String),
    /// Adds a team and a member of it, unless they exist. Returns a token for that member as a text.
    AddMember {
        /// The name of the team.
        team: String,
        /// The name of the member.
        member: String,
        /// The password, if the member is new.
        secret: Secret,
    },
    /// Gives a team a further right, or takes it back. Returns `null`.
    SetRight {
        /// The name of the team.
        team: String,
        /// The right.
        right: Right,
        /// Whether the team has it afterwards.
        is_granted: bool,
    },
    /// Removes a team without members. Returns `null`.
    RemoveTeam(String),
    /// Adds the login of a person or a program, unless it exists. Returns a token for it as a text.
    AddPerson {
        /// The name of the login.
        name: String,
        /// Its rank. `None` keeps the present one.
        rank: Option<Rank>,
        /// Whether it is a program, if the login is new.
        is_program: bool,
        /// The secret, if the login is new.
        secret: Secret,
    },
    /// Adds a person to a team, which may be new, or removes her. Returns `null`.
    SetMembership {
        /// The name of the team.
        team: String,
        /// The name of the person's login.
        name: String,
        /// Her rights afterwards.
        access: Option<TeamAccess>,
    },
    /// Lets the commands of a login run as a Unix user, or ends that. Returns `null`.
    SetUnixUser {
        /// The name of the login.
        principal: String,
        /// Its Unix user afterwards.
        user: Option<String>,
    },
    /// Stores the [hash](crate::people::hash_password) of the caller's password for the pages. Returns `null`.
    SetPassword(Secret),
    /// Adds a name to the servers' certificates, or takes it out. Returns all their further names.
    SetName {
        /// A host name or an IP address.
        name: String,
        /// Whether the certificates have it afterwards.
        is_certified: bool,
    },
    /// Adopts one of the [defaults](crate::defaults). Returns `null`.
    Adopt(String),
}

/// The part of the roster that one machine needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The addresses of all servers.
    pub servers: Vec<Ipv4Addr>,
    /// Whether most servers have joined, so that a master can lead.
    pub has_majority: bool,
    /// The logins of people, as hashes that are of use on this machine only.
    pub hashes: BTreeMap<String, String>,
    /// The revoked certificates that could otherwise send messages to this machine.
    pub revoked: Vec<String>,
    /// A new certificate, if the machine has asked for one.
    pub certificate: Option<String>,
    /// The teams. Earlier releases send none.
    #[serde(default)]
    pub teams: Teams,
    /// The least time until the machine's next call, which grows with the cluster. Earlier releases send none.
    #[serde(default)]
    pub refresh_seconds: Option<u64>,
    /// The principals as which each person acts. Earlier releases send none.
    #[serde(default)]
    pub acts_as: BTreeMap<String, Vec<String>>,
    /// The Unix users of logins, by principal. Earlier releases send none.
    #[serde(default)]
    pub unix_users: BTreeMap<String, String>,
    /// The cluster's defaults. Earlier releases send none.
    #[serde(default)]
    pub defaults: Adopted,
    /// The part that the machine shows in its next calls. Earlier releases send none.
    #[serde(default)]
    pub receipt: Receipt,
    /// Whether the server is cut off from most others, which may know more.
    #[serde(default)]
    pub is_from_minority: bool,
    /// The addresses of all machines, which the ports of tasks answer. Release 1.15 sends none.
    #[serde(default)]
    pub machines: Option<MachineAddresses>,
}

/// The part of its latest grant that a machine keeps, for servers that know less than the one that sent it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The revision of the roster. A server with a lower one might bring a removed login back.
    pub revision: u64,
    /// The revision of the latest restore, or 0. A server with a lower one belongs to the former cluster.
    #[serde(default)]
    pub restore: u64,
    /// The machine's entry, in case the only server that has stored it is lost.
    pub admission: Option<Admission>,
}

/// A machine's entry of the roster, which the authority has signed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    pub(crate) entry: Entry<Option<Member>>,
    pub(crate) signature: Secret,
}

/// The state of a machine's files, as its daemon reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The machine's name.
    pub name: Option<String>,
    /// The revision that it has applied. `None` until the daemon has applied one.
    pub applied: Option<u64>,
    /// The reason why its latest update has failed.
    pub error: Option<String>,
    /// Whether its latest daily backup has failed. Earlier releases don't send it.
    #[serde(default)]
    pub has_failed_backup: bool,
}

impl Report {
    /// Cuts the texts to a size that fits into a call, and that a server can keep for each machine.
    pub(crate) fn shortened(self) -> Self {
        const MAX_CHARACTERS: usize = 256;
        let shorten = |text: String| {
            let plain = text
                .chars()
                .map(|it| if it.is_control() { ' ' } else { it });
            plain.take(MAX_CHARACTERS).collect()
        };
        Self {
            name: self.name.map(shorten),
            error: self.error.map(shorten),
            ..self
        }
    }
}

/// A token as the roster lists it, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct IssuedToken {
    /// The right that it gives.
    pub kind: TokenKind,
    /// The login that it gives, or the scaling group that it is for.
    pub subject: Option<String>,
    /// The login that has made it.
    pub made_by: String,
    /// The time of its creation, in seconds since 1970.
    pub issued: u64,
    /// The time at which it expires, if it does.
    pub expires: Option<u64>,
}

/// The response to a machine that has joined.
#[derive(Debug, Serialize, Deserialize)]
pub struct JoinResponse {
    /// The machine's first grant.
    pub grant: Grant,
    /// The keys and the roster, if the machine is a server.
    pub cluster: Option<Cluster>,
}

/// A login with its password.
#[derive(Debug, Serialize, Deserialize)]
pub struct Password {
    /// The name of the login.
    pub principal: String,
    /// Its password.
    pub secret: Secret,
    /// A framework's new certificate, if one was asked for.
    pub certificate: Option<String>,
    /// The addresses of all servers.
    pub servers: Vec<Ipv4Addr>,
}

/// The reason why a call fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The HTTP status. After 404, and from 500 on, a client tries the next server.
    pub status: u16,
    /// The cause and the remedy.
    pub text: String,
}

/// The machines and logins of a cluster.
#[derive(Debug, Serialize, Deserialize)]
pub struct Listing {
    /// The machines, and the servers that have not joined yet.
    pub machines: Vec<ListedMachine>,
    /// The names of the logins, each with the time of its last change in seconds since 1970.
    pub logins: BTreeMap<String, u64>,
    /// The teams. Earlier releases send none.
    #[serde(default)]
    pub teams: Teams,
    /// The owners of those logins that are a person's or a program's. Earlier releases send none.
    #[serde(default)]
    pub people: BTreeMap<String, ListedPerson>,
    /// The Unix users of logins, by principal. Earlier releases send none.
    #[serde(default)]
    pub unix_users: BTreeMap<String, String>,
    /// The cluster's defaults. Earlier releases send none.
    #[serde(default)]
    pub defaults: Adopted,
    /// Whether the server is cut off from most others, so that it takes healthy machines for silent.
    #[serde(default)]
    pub is_from_minority: bool,
}

impl Listing {
    /// Returns the names and rights of a team's members: first its persons, then the logins that are only for this team.
    pub fn members(&self, team: &str) -> Vec<(&str, TeamAccess)> {
        let prefix = principal(team, "");
        let persons = self
            .people
            .iter()
            .filter_map(|(name, it)| Some((name.as_str(), *it.teams.get(team)?)));
        let others = self
            .logins
            .keys()
            .filter_map(|it| Some((it.strip_prefix(&prefix)?, TeamAccess::Full)));
        persons.chain(others).collect()
    }
}

/// A machine of a cluster.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListedMachine {
    /// Its address.
    pub address: Ipv4Addr,
    /// Its role.
    pub role: CertificateRole,
    /// The time at which it has joined, in seconds since 1970. `None` for a server that is awaited.
    pub joined: Option<u64>,
    /// Its name, if it has reported one.
    #[serde(default)]
    pub name: Option<String>,
    /// The state of its files.
    #[serde(default)]
    pub state: MachineState,
    /// Whether its latest daily backup has failed.
    #[serde(default)]
    pub has_failed_backup: bool,
}

/// The extent to which a machine has applied the roster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MachineState {
    /// It has not joined.
    #[default]
    Unknown,
    /// It has applied all confirmed changes.
    Current,
    /// It has not reported the latest change yet, but still has time.
    Pending,
    /// Its daemon runs, and lacks a change for this reason.
    Behind(String),
    /// No server has heard its daemon for this many seconds.
    Silent(u64),
}

/// The response of one server to another. Earlier releases send only the first fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GossipResponse {
    /// The whole roster, if it differs from the caller's.
    pub roster: Option<Roster>,
    /// Whether this server restarts its ZooKeeper. The others must not do so meanwhile.
    pub restarts_zookeeper: bool,
    /// The latest version of the roster that this server reads. Those that read up to 2 send none.
    pub format: Option<u32>,
    /// The highest revision that this server had reserved before the request.
    pub promised: u64,
    /// Whether this server may lack changes that its predecessor had stored. It then has no vote.
    pub is_catching_up: bool,
    /// Whether this server's ZooKeeper still shows a certificate that has expired.
    pub has_expired_zookeeper: bool,
    /// The reports that this server has received, each with its age in seconds.
    pub reports: Vec<(Ipv4Addr, u64, Report)>,
}
