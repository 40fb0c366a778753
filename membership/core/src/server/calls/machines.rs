//! The calls by which machines join, follow and leave the cluster, and their removal.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use model::certificate_role::CertificateRole;
use serde_json::Value;
use tracing::info;

use super::{Consistency, Handler, Refusal, json, refuse};
use crate::authority::Member;
use crate::protocol::{JoinResponse, MachineProof, Receipt, Report};
use crate::roster::Roster;
use crate::token::{Ticket, TokenKind};
use crate::{date, list};

impl Handler<'_> {
    /// Returns the role in which a machine may join.
    pub(super) fn admit_machine(
        &self,
        ticket: &Ticket,
        address: Ipv4Addr,
        peer: IpAddr,
        now: Duration,
    ) -> Result<CertificateRole, Refusal> {
        self.check_validity(ticket, now)?;
        self.check_room()?;
        let servers = self.roster().servers();
        let role = match (ticket.kind, servers.contains(&address)) {
            (TokenKind::Server, true) => CertificateRole::Server,
            (TokenKind::Server, false) => {
                return refuse(
                    403,
                    format!(
                        "{address} is none of the servers {}. Use a token from `mesos tokens add agent`.",
                        list(servers)
                    ),
                );
            }
            (TokenKind::Agent, true) => {
                return refuse(
                    403,
                    format!("{address} is a server. Use a token from `mesos tokens add server`."),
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
        let Some(former) = self.roster().machines.get(&address) else {
            return Ok(role);
        };
        if role == CertificateRole::Server
            && former.value.is_some()
            && self.has_server_joined_since(ticket.issued)
        {
            return refuse(
                403,
                format!(
                    "The token is used up, since a server has joined after it was made. To replace {address}, run `mesos tokens add server` on another server."
                ),
            );
        }
        let is_locked_out = match role {
            CertificateRole::Server => ticket.issued < former.seconds(),
            // A stolen machine may still have its token. One that has left by itself is no danger.
            _ => !self.is_for_scaling_group(ticket) && self.predates(ticket, former),
        };
        if former.value.is_none() && is_locked_out {
            let (time, kind) = (date(former.seconds()), role.name());
            return refuse(
                403,
                format!(
                    "{address} was removed at {time}, and the token is older. Run `mesos tokens add {kind}` on a server for a new one."
                ),
            );
        }
        Ok(role)
    }

    pub(super) fn join(
        &mut self,
        ticket: &Ticket,
        address: Ipv4Addr,
        member: Member,
        now: Duration,
    ) -> Result<Value, Refusal> {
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
        let is_replacement = self.roster().machines.contains_key(&address);
        // The entry must be later than the token, which it uses up, even if this server's clock is behind.
        let time = now.max(Duration::from_secs(ticket.issued));
        self.write(
            self.roster()
                .with_machine(address, Some(member.clone()), time),
        );
        self.reports.forget(address);
        info!(%address, role = member.role.name(), "audit: a machine joins");
        let copy = || {
            let mut cluster = self.cluster().clone();
            cluster.is_catching_up |= is_replacement;
            cluster
        };
        Ok(json(JoinResponse {
            grant: self.cluster().grant(&member, address, Some(now))?,
            cluster: (member.role == CertificateRole::Server).then(copy),
        }))
    }

    pub(super) fn refresh_consistency(
        &self,
        proof: &MachineProof,
        receipt: &Receipt,
    ) -> Result<Consistency, Refusal> {
        if receipt.restore > self.roster().servers.revision {
            return refuse(
                503,
                "A restore has replaced this server. Run `mesos join` on it, with a token of the new servers.",
            );
        }
        let is_unknown = self.is_unknown(proof, receipt);
        if !is_unknown {
            self.member(proof)?;
        }
        // Either this server is behind, or the agent's revision was never confirmed. Only most servers together can tell.
        Ok(if receipt.revision > self.roster().revision {
            Consistency::MajorityRead
        } else if is_unknown {
            Consistency::BestEffort
        } else {
            Consistency::Local
        })
    }

    /// Returns whether a machine has joined the cluster, although this server has never heard of it.
    fn is_unknown(&self, proof: &MachineProof, receipt: &Receipt) -> bool {
        let id = proof.secret.id();
        let is_caller = |member: Option<&Member>| member.is_some_and(|it| it.id == id);
        !is_caller(self.roster().machine(proof.address))
            && !self.roster().revoked.contains_key(&id)
            && receipt.admission.as_ref().is_some_and(|it| {
                is_caller(it.entry.value.as_ref())
                    && self.cluster().authority.has_admitted(proof.address, it)
            })
    }

    /// Adds the entry of an unknown machine. A later entry at its address revokes it, as in any merge.
    pub(super) fn readmit(&mut self, proof: &MachineProof, receipt: Receipt) {
        if self.is_unknown(proof, &receipt)
            && let Some(admission) = receipt.admission
        {
            info!(address = %proof.address, "audit: a machine shows that it has joined");
            self.write(Roster {
                machines: [(proof.address, admission.entry)].into(),
                ..Roster::default()
            });
        }
    }

    pub(super) fn refresh(
        &mut self,
        proof: &MachineProof,
        peer: IpAddr,
        report: Option<Report>,
        certified_at: Option<Duration>,
    ) -> Result<Value, Refusal> {
        let mut grant = self
            .cluster()
            .grant(self.member(proof)?, proof.address, certified_at)?;
        grant.is_from_minority = self.peers.is_in_minority();
        // Earlier releases apply each grant, and report nothing.
        let report = report.unwrap_or(Report {
            applied: Some(grant.receipt.revision),
            ..Report::default()
        });
        // A copy of the machine's disk has the same proof, and would hide that the original is silent.
        if peer == proof.address {
            self.reports.receive(proof.address, report);
        }
        Ok(json(grant))
    }

    pub(super) fn leave(&mut self, proof: &MachineProof, now: Duration) -> Result<Value, Refusal> {
        self.member(proof)?;
        info!(address = %proof.address, "audit: a machine leaves");
        self.write(self.roster().with_machine(proof.address, None, now));
        Ok(Value::Null)
    }

    pub(super) fn remove_machine(
        &mut self,
        address: Ipv4Addr,
        now: Duration,
    ) -> Result<Value, Refusal> {
        if self.roster().servers().contains(&address) {
            return refuse(
                400,
                format!(
                    "{address} is a server, and their list is fixed until a restore. To replace it, run `mesos join` on a new machine with this address. For other servers, see `mesos init --help`."
                ),
            );
        }
        if !self.roster().machines.contains_key(&address) {
            return refuse(
                404,
                format!("No machine has joined as {address}. `mesos machines` lists them."),
            );
        }
        Ok(self.commit(self.roster().with_machine(address, None, now)))
    }

    /// Returns the machine that makes a call.
    pub(super) fn member(&self, proof: &MachineProof) -> Result<&Member, Refusal> {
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
}
