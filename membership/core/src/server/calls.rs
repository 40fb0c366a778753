//! The decisions about calls. A [`Handler`] makes one, from this server's copy of the roster.

mod machines;
mod operate;
mod people;
mod settings;
mod teams;
pub(super) mod tokens;

use std::net::IpAddr;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use super::peers::Peers;
use super::replica::Replica;
use super::reports::Reports;
use crate::authority::Member;
use crate::cluster::Cluster;
use crate::protocol::{Call, Password, Refusal, Request};
use crate::roster::Roster;

/// Maximum number of entries in the roster, including removed and revoked ones.
const MAX_ENTRIES: usize = 100_000;

pub(super) fn refuse<T>(status: u16, text: impl Into<String>) -> Result<T, Refusal> {
    let text = text.into();
    Err(Refusal { status, text })
}

impl From<rcgen::Error> for Refusal {
    fn from(error: rcgen::Error) -> Self {
        let text = format!("The server can't issue a certificate: {error}");
        Self { status: 500, text }
    }
}

pub(super) fn json(value: impl Serialize) -> Value {
    // All keys of our maps are texts or addresses.
    serde_json::to_value(value).unwrap_or_default()
}

/// The agreement that a call needs from the other servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consistency {
    /// None: this server's copy suffices.
    Local,
    /// The call waits for their changes, but goes on without them.
    BestEffort,
    /// The call needs the changes that most servers have.
    MajorityRead,
    /// The call also needs a revision, and most servers must store its change.
    MajorityWrite,
}

/// The parts of a server that decide about one call.
pub(super) struct Handler<'a> {
    replica: &'a mut Replica,
    peers: &'a Peers,
    reports: &'a mut Reports,
    /// The revision that most servers have reserved for this call.
    revision: Option<u64>,
    /// The login that makes the call. Empty for a machine or a token.
    principal: String,
    /// The entries that the call has written.
    change: Roster,
}

impl<'a> Handler<'a> {
    pub(super) fn new(
        replica: &'a mut Replica,
        peers: &'a Peers,
        reports: &'a mut Reports,
    ) -> Self {
        Self {
            replica,
            peers,
            reports,
            revision: None,
            principal: String::new(),
            change: Roster::default(),
        }
    }

    /// Returns the consistency of a call. Refuses one without a proof, so that strangers cause no work on other servers.
    pub(super) fn consistency(&self, call: &Call) -> Result<Consistency, Refusal> {
        Ok(match call {
            Call::Check { ticket, .. } | Call::Join { ticket, .. } | Call::LogIn { ticket } => {
                self.check_signature(ticket)?;
                Consistency::BestEffort
            }
            Call::Refresh {
                machine, receipt, ..
            } => self.refresh_consistency(machine, receipt)?,
            Call::Leave { machine } => {
                self.member(machine)?;
                Consistency::BestEffort
            }
            Call::Operate {
                principal,
                secret,
                request,
            } => {
                self.authorize(principal, secret, request)?;
                match request {
                    // The last server must be able to make the tokens that replace the others.
                    Request::List
                    | Request::ListTokens
                    | Request::ShowLogin(_)
                    | Request::Token { .. } => Consistency::BestEffort,
                    _ => Consistency::MajorityWrite,
                }
            }
            Call::Gossip(_) => Consistency::Local,
        })
    }

    /// Decides about a call from the address `peer`. `now` is the time since 1970. Returns the response and the change.
    pub(super) fn decide(
        mut self,
        call: Call,
        peer: IpAddr,
        revision: Option<u64>,
        now: Duration,
    ) -> Result<(Value, Roster), Refusal> {
        self.revision = revision;
        let response = match call {
            Call::Check {
                ticket, address, ..
            } => self
                .admit_machine(&ticket, address, peer, now)
                .map(|_| Value::Null),
            Call::Join {
                ticket,
                address,
                secret,
                key,
            } => {
                let role = self.admit_machine(&ticket, address, peer, now)?;
                let id = secret.id();
                self.join(&ticket, address, Member { role, id, key }, now)
            }
            Call::Refresh {
                machine,
                renews,
                report,
                receipt,
            } => {
                self.readmit(&machine, receipt);
                self.refresh(&machine, peer, report, renews.then_some(now))
            }
            Call::Leave { machine } => self.leave(&machine, now),
            Call::LogIn { ticket } => self.log_in(&ticket, peer, now),
            Call::Operate {
                principal,
                secret,
                request,
            } => {
                // The login may have been removed while the call waited.
                self.authorize(&principal, &secret, &request)?;
                self.principal = principal;
                self.operate(request, now)
            }
            Call::Gossip(_) => refuse(400, "Servers exchange their changes without delay."),
        }?;
        Ok((response, self.change))
    }

    fn cluster(&self) -> &Cluster {
        self.replica.cluster()
    }

    fn roster(&self) -> &Roster {
        &self.cluster().roster
    }

    /// Makes a change, at the revision of this call. Returns the empty response.
    fn commit(&mut self, mut change: Roster) -> Value {
        if let Some(revision) = self.revision {
            change.set_revision(revision);
        }
        self.write(change);
        Value::Null
    }

    fn write(&mut self, change: Roster) {
        self.change.merge(change.clone());
        self.replica.merge(change);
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
