//! The requests of people: their rights, the list, and logins.

use std::net::Ipv4Addr;
use std::time::Duration;

use model::acls::TEAM_PREFIX;
use model::certificate_role::CertificateRole;
use serde_json::Value;
use tracing::info;

use super::{Handler, Refusal, json, refuse};
use crate::authority::{Member, PublicKey};
use crate::people::Rank;
use crate::protocol::{FRAMEWORK_PREFIX, ListedMachine, Listing, MachineState, Password, Request};
use crate::roster::{ADMIN, Login, MONITOR, READER, Roster};
use crate::secret::Secret;

/// Maximum length of the name of a framework or a scaling group.
const MAX_NAME_BYTES: usize = 64;

/// Checks the name of a framework or a scaling group.
pub(super) fn check_name(owner: &str, name: &str) -> Result<(), Refusal> {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !name.chars().all(is_plain) {
        return refuse(
            400,
            format!(
                "A {owner}'s name has up to {MAX_NAME_BYTES} letters, digits, '-', '_' and '.'."
            ),
        );
    }
    Ok(())
}

/// Checks the secret of a login. Agents hold plain hashes of them, and the masters' file has one on each line.
pub(super) fn check_secret(secret: &Secret) -> Result<(), Refusal> {
    let text = secret.expose();
    if !(32..=128).contains(&text.len()) || !text.chars().all(|it| it.is_ascii_alphanumeric()) {
        return refuse(400, "A password has 32 to 128 random letters and digits.");
    }
    Ok(())
}

impl Handler<'_> {
    /// Checks that a login may make a request.
    pub(super) fn authorize(
        &self,
        principal: &str,
        secret: &Secret,
        request: &Request,
    ) -> Result<(), Refusal> {
        let login = self.roster().login(principal);
        if !login.is_some_and(|it| it.secret.matches(secret)) {
            return refuse(
                401,
                "The principal or its secret is wrong. Run `mesos login` with a new token.",
            );
        }
        let needed = match request {
            Request::SetPassword(_) => Rank::Member,
            Request::List => Rank::Reader,
            _ => Rank::Admin,
        };
        if self.roster().rank(principal) < needed {
            return refuse(
                403,
                format!(
                    "Only the login '{ADMIN}' and other administrators may do that. Ask one of them."
                ),
            );
        }
        Ok(())
    }

    pub(super) fn operate(&mut self, request: Request, now: Duration) -> Result<Value, Refusal> {
        let principal = self.principal.clone();
        if !matches!(request, Request::List | Request::ListTokens) {
            info!(principal, ?request, "audit: a request");
        }
        match request {
            Request::List => Ok(json(self.listing())),
            Request::Token { kind, seconds } => self.issue_token(kind, seconds, now),
            Request::GroupToken { group, seconds } => self.issue_group_token(&group, seconds, now),
            Request::ListTokens => Ok(json(self.valid_tokens(now))),
            Request::RevokeToken(id) => self.revoke_token(&id, now),
            Request::RevokeTicket(ticket) => self.revoke_ticket(&ticket, now),
            Request::RemoveMachine(address) => self.remove_machine(address, now),
            Request::ShowLogin(name) => Ok(json(self.password(&name)?)),
            Request::ResetLogin { principal, secret } => {
                if ![ADMIN, MONITOR, READER].contains(&principal.as_str())
                    && self.person(&principal).is_none()
                {
                    return refuse(
                        400,
                        format!(
                            "Only '{ADMIN}', '{READER}', '{MONITOR}', persons and programs can be reset. Remove any other login, and add it again."
                        ),
                    );
                }
                self.commit(self.with_login(&principal, secret, None, now)?);
                Ok(json(self.password(&principal)?))
            }
            Request::AddFramework {
                name,
                secret,
                certificate,
            } => self.add_framework(&name, secret, certificate, now),
            Request::RemoveLogin(name) if self.person(&name).is_some() => {
                self.remove_person(&name, now)
            }
            Request::RemoveLogin(name) => {
                self.password(&name)?;
                if !name.starts_with(FRAMEWORK_PREFIX)
                    && !name.starts_with(TEAM_PREFIX)
                    && name != MONITOR
                {
                    return refuse(
                        400,
                        "Only logins of frameworks, members, persons and programs can be removed. `mesos logins reset` changes a password.",
                    );
                }
                let change = self.roster().with_login(&name, None, now);
                Ok(self.commit(change))
            }
            Request::AddMember {
                team,
                member,
                secret,
            } => self.add_member(&team, &member, secret, now),
            Request::SetRight {
                team,
                right,
                is_granted,
            } => self.set_right(&team, right, is_granted, now),
            Request::RemoveTeam(team) => self.remove_team(&team, now),
            Request::AddPerson {
                name,
                rank,
                is_program,
                secret,
            } => self.add_person(&name, rank, is_program, secret, now),
            Request::SetMembership { team, name, access } => {
                self.set_membership(&team, &name, access, now)
            }
            Request::SetUnixUser { principal, user } => self.set_unix_user(&principal, user, now),
            Request::SetPassword(hash) => self.set_password(&principal, hash, now),
            Request::SetName { name, is_certified } => self.set_name(&name, is_certified, now),
            Request::Adopt(name) => self.adopt(name),
        }
    }

    pub(super) fn listing(&self) -> Listing {
        let roster = self.roster();
        let awaited = roster
            .servers()
            .iter()
            .filter(|it| roster.machine(**it).is_none());
        let awaited = awaited.map(|address| (*address, CertificateRole::Server, None));
        let joined = (roster.machines.iter()).filter_map(|(address, it)| {
            Some((*address, it.value.as_ref()?.role, Some(it.seconds())))
        });
        let machines = awaited.chain(joined);
        let mut machines = Vec::from_iter(machines.map(|(address, role, joined)| ListedMachine {
            address,
            role,
            joined,
            name: self.reports.name(address),
            has_failed_backup: self.reports.has_failed_backup(address),
            state: joined.map_or(MachineState::Unknown, |_| {
                self.reports.state(address, roster.revision)
            }),
        }));
        machines.sort_by_key(|it| (it.role, it.address));
        let logins = roster.logins.iter().filter(|(_, it)| it.value.is_some());
        Listing {
            machines,
            is_from_minority: self.peers.is_in_minority(),
            teams: roster.teams(),
            people: roster.people(),
            unix_users: roster.unix_users(),
            defaults: roster.defaults.clone(),
            logins: logins
                .map(|(name, it)| (name.clone(), it.seconds()))
                .collect(),
        }
    }

    /// Returns the change that sets a login.
    pub(super) fn with_login(
        &self,
        principal: &str,
        secret: Secret,
        member: Option<Member>,
        now: Duration,
    ) -> Result<Roster, Refusal> {
        check_secret(&secret)?;
        Ok(self
            .roster()
            .with_login(principal, Some(Login { secret, member }), now))
    }

    fn add_framework(
        &mut self,
        name: &str,
        secret: Secret,
        certificate: Option<(Ipv4Addr, PublicKey)>,
        now: Duration,
    ) -> Result<Value, Refusal> {
        check_name("framework", name)?;
        self.check_room()?;
        let principal = format!("{FRAMEWORK_PREFIX}{name}");
        let former = self.roster().login(&principal).cloned();
        let (member, certificate) = match certificate {
            // Clients would take the framework for the master.
            Some((address, _)) if self.roster().servers().contains(&address) => {
                return refuse(
                    400,
                    format!(
                        "{address} is a server. Run the framework on another machine, or leave --address out, so that it uses HTTP."
                    ),
                );
            }
            Some((address, key)) => {
                let member = Member {
                    role: CertificateRole::Framework,
                    id: secret.derive("certificate").id(),
                    key,
                };
                let certificate = self
                    .cluster()
                    .authority
                    .certify(&member, address, [], now)?;
                (Some(member), Some(certificate))
            }
            None => (former.as_ref().and_then(|it| it.member.clone()), None),
        };
        let change = self.with_login(
            &principal,
            former.map_or(secret, |it| it.secret),
            member,
            now,
        )?;
        self.commit(change);
        let password = Password {
            certificate,
            ..self.password(&principal)?
        };
        Ok(json(password))
    }
}
