//! The making, checking and revoking of tokens.
//!
//! A token is valid by its signature, so each server honours it at once. The roster lists it for people, and records
//! its revocation.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde_json::Value;
use tracing::info;

use super::operate::check_name;
use super::{Handler, Refusal, json, refuse};
use crate::authority::DAY;
use crate::date;
use crate::protocol::IssuedToken;
use crate::roster::{Entry, Roster, change_of, find};
use crate::token::{Ticket, TokenKind};

/// Maximum validity of a token in days, unless it is for a scaling group.
const MAX_TOKEN_DAYS: u32 = 30;
/// The validity of a token that doesn't expire, in seconds. It is more than a century.
const UNLIMITED_SECONDS: u64 = u32::MAX as u64;

/// Returns whether the roster no longer needs an entry. Revocations stay, since clocks can go back.
pub(crate) fn has_expired(entry: &Entry<Option<IssuedToken>>, now: Duration) -> bool {
    let end = entry.value.as_ref().and_then(|it| it.expires);
    end.is_some_and(|it| now.as_secs() >= it)
}

impl Handler<'_> {
    pub(super) fn issue_token(
        &mut self,
        kind: TokenKind,
        seconds: u64,
        now: Duration,
    ) -> Result<Value, Refusal> {
        if !(1..=(DAY * MAX_TOKEN_DAYS).as_secs()).contains(&seconds) {
            return refuse(
                400,
                format!(
                    "A token is valid for 1 second to {MAX_TOKEN_DAYS} days. One for agents lasts longer with --scaling-group."
                ),
            );
        }
        self.issue(kind, None, seconds, now)
    }

    pub(super) fn issue_member_token(
        &mut self,
        principal: &str,
        now: Duration,
    ) -> Result<Value, Refusal> {
        self.issue(TokenKind::Member, Some(principal), DAY.as_secs(), now)
    }

    pub(super) fn issue_group_token(
        &mut self,
        group: &str,
        seconds: Option<u64>,
        now: Duration,
    ) -> Result<Value, Refusal> {
        check_name("scaling group", group)?;
        match seconds.unwrap_or(UNLIMITED_SECONDS) {
            0 => refuse(400, "A token is valid for at least 1 second."),
            seconds => self.issue(
                TokenKind::Agent,
                Some(group),
                seconds.min(UNLIMITED_SECONDS),
                now,
            ),
        }
    }

    fn issue(
        &mut self,
        kind: TokenKind,
        subject: Option<&str>,
        seconds: u64,
        now: Duration,
    ) -> Result<Value, Refusal> {
        let roster = self.roster();
        let mut issued = now.as_secs();
        if kind == TokenKind::Server {
            // Dates the token after each server's join. Otherwise it would count as used up.
            let entries = roster
                .servers()
                .iter()
                .filter_map(|it| roster.machines.get(it));
            issued = entries.fold(issued, |issued, it| {
                issued.max(it.seconds().saturating_add(1))
            });
        }
        let member = subject.filter(|_| kind == TokenKind::Member);
        // Tokens of the same second would be equal, so that revoking one would revoke both.
        let token = loop {
            let (from, validity) = (Duration::from_secs(issued), Duration::from_secs(seconds));
            let token =
                self.cluster()
                    .authority
                    .sign_token(kind, member, roster.servers(), from, validity);
            if !roster.tokens.contains_key(&token.ticket.id()) {
                break token;
            }
            issued = issued.saturating_add(1);
        };
        if kind != TokenKind::Server {
            self.check_room()?;
        }
        let listed = IssuedToken {
            kind,
            subject: subject.map(str::to_owned),
            made_by: self.principal.clone(),
            issued,
            expires: (seconds < UNLIMITED_SECONDS).then(|| issued.saturating_add(seconds)),
        };
        let mut tokens = change_of(&roster.tokens, &token.ticket.id(), Some(listed), now);
        tokens
            .values_mut()
            .for_each(|change| change.revision = roster.revision);
        self.commit(Roster {
            tokens,
            ..Roster::default()
        });
        Ok(token.to_string().into())
    }

    /// Returns the listed tokens that still let somebody in.
    pub(super) fn valid_tokens(&self, now: Duration) -> BTreeMap<&str, &IssuedToken> {
        let roster = self.roster();
        let awaits_server = roster.joined_servers().count() < roster.servers().len();
        let valid = roster.tokens.iter().filter_map(|(id, entry)| {
            let token = entry.value.as_ref().filter(|_| !has_expired(entry, now))?;
            let is_valid = match token.kind {
                TokenKind::Agent => true,
                TokenKind::Server => awaits_server || !self.has_server_joined_since(token.issued),
                kind => {
                    let login = roster
                        .logins
                        .get(token.subject.as_deref().unwrap_or(kind.name()));
                    login.is_some_and(|it| it.revision <= entry.revision)
                }
            };
            is_valid.then_some((id.as_str(), token))
        });
        valid.collect()
    }

    pub(super) fn revoke_token(&mut self, id: &str, now: Duration) -> Result<Value, Refusal> {
        if !self.roster().tokens.contains_key(id) {
            return refuse(
                404,
                "No token has this ID. `mesos tokens` lists them. To revoke one that is not listed, give the token itself.",
            );
        }
        self.revoke(id, now)
    }

    pub(super) fn revoke_ticket(
        &mut self,
        ticket: &Ticket,
        now: Duration,
    ) -> Result<Value, Refusal> {
        self.check_signature(ticket)?;
        self.revoke(&ticket.id(), now)
    }

    fn revoke(&mut self, id: &str, now: Duration) -> Result<Value, Refusal> {
        let tokens = change_of(&self.roster().tokens, id, None, now);
        Ok(self.commit(Roster {
            tokens,
            ..Roster::default()
        }))
    }

    pub(super) fn check_signature(&self, ticket: &Ticket) -> Result<(), Refusal> {
        if self.cluster().authority.has_signed(ticket) {
            return Ok(());
        }
        refuse(
            403,
            format!(
                "This cluster did not make the token. `{}` makes one.",
                ticket.maker()
            ),
        )
    }

    /// Checks that a ticket with a right signature has neither expired nor been revoked.
    pub(super) fn check_validity(&self, ticket: &Ticket, now: Duration) -> Result<(), Refusal> {
        let end = ticket.issued.saturating_add(ticket.seconds.into());
        let fate = match self.roster().tokens.get(&ticket.id()) {
            Some(entry) if entry.value.is_none() => {
                format!("was revoked at {}", date(entry.seconds()))
            }
            _ if now.as_secs() >= end => format!("expired at {}", date(end)),
            // A restore has lost its entry, and perhaps its revocation.
            None if u64::from(ticket.seconds) > (DAY * MAX_TOKEN_DAYS).as_secs() => {
                "is not in this server's list".to_owned()
            }
            _ => return Ok(()),
        };
        refuse(
            403,
            format!(
                "The token {fate}. Run `{}` on a server for a new one.",
                ticket.maker()
            ),
        )
    }

    /// Returns whether a person has changed an entry after a ticket was made. An unlisted ticket has only its time.
    pub(super) fn predates<T>(&self, ticket: &Ticket, entry: &Entry<T>) -> bool {
        match self.roster().tokens.get(&ticket.id()) {
            Some(listed) => listed.revision < entry.revision,
            None => ticket.issued < entry.seconds(),
        }
    }

    pub(super) fn is_for_scaling_group(&self, ticket: &Ticket) -> bool {
        find(&self.roster().tokens, &ticket.id()).is_some_and(|it| it.subject.is_some())
    }

    pub(super) fn has_server_joined_since(&self, seconds: u64) -> bool {
        let roster = self.roster();
        let mut entries = roster
            .joined_servers()
            .filter_map(|it| roster.machines.get(&it));
        entries.any(|it| it.seconds() >= seconds)
    }

    pub(super) fn log_in(
        &self,
        ticket: &Ticket,
        peer: IpAddr,
        now: Duration,
    ) -> Result<Value, Refusal> {
        self.check_validity(ticket, now)?;
        if matches!(ticket.kind, TokenKind::Server | TokenKind::Agent) {
            return refuse(403, "This token is for `mesos join`.");
        }
        let principal = ticket.member.as_deref().unwrap_or(ticket.kind.name());
        // A password is reset because it has leaked, and so may its tokens have.
        if (self.roster().logins.get(principal)).is_some_and(|it| self.predates(ticket, it)) {
            return refuse(
                403,
                format!(
                    "The password was reset or removed after this token was made. `{}` makes a new one.",
                    ticket.maker()
                ),
            );
        }
        info!(principal, client = %peer, "audit: a token is used to log in");
        Ok(json(self.password(principal)?))
    }
}
