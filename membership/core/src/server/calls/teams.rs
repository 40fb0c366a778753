//! The administrator's requests about teams.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use super::{Handler, Refusal, refuse};
use crate::roster::{Roster, change_of, find};
use crate::secret::Secret;
use crate::teams::PROXY_USER;
use crate::teams::{Right, principal, role, user};

/// Maximum number of teams. Each has about twenty rules, which daemons go through one by one.
const MAX_TEAMS: usize = 500;
/// Maximum number of a team's further rights.
const MAX_RIGHTS: usize = 100;
/// Maximum length of a team's name. That of a Unix user has 32 bytes.
const MAX_TEAM_BYTES: usize = 27;
/// Maximum length of a member's name.
const MAX_MEMBER_BYTES: usize = 64;

/// Returns whether a name suits a group, a role and a Unix user.
fn is_team_name(name: &str) -> bool {
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    let has_plain_ends =
        name.starts_with(|it: char| it.is_ascii_lowercase()) && !name.ends_with('-');
    // The group `mesos-proxy` has the key of the proxies.
    name.len() <= MAX_TEAM_BYTES
        && name.chars().all(is_plain)
        && has_plain_ends
        && name != PROXY_USER
}

pub(super) fn check_member_name(member: &str) -> Result<(), Refusal> {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.@".contains(it);
    if !(1..=MAX_MEMBER_BYTES).contains(&member.len()) || !member.chars().all(is_plain) {
        return refuse(
            400,
            format!(
                "A member's name has up to {MAX_MEMBER_BYTES} letters, digits, '-', '_', '.' and '@'."
            ),
        );
    }
    Ok(())
}

impl Handler<'_> {
    /// Returns the change that adds a team. It is empty if the team exists.
    pub(super) fn with_new_team(&self, team: &str, now: Duration) -> Result<Roster, Refusal> {
        if !is_team_name(team) {
            return refuse(
                400,
                format!(
                    "A team's name has up to {MAX_TEAM_BYTES} small letters, digits and '-', begins with a letter, and is not mesos-proxy."
                ),
            );
        }
        self.check_room()?;
        let teams = self.roster().teams();
        if teams.contains_key(team) {
            return Ok(Roster::default());
        }
        if teams.len() >= MAX_TEAMS {
            return refuse(
                507,
                format!("The cluster has {MAX_TEAMS} teams, which is the limit."),
            );
        }
        Ok(self.roster().with_team(team, [].into(), now))
    }

    fn rights(&self, team: &str) -> Result<&BTreeSet<Right>, Refusal> {
        match find(&self.roster().teams, team) {
            Some(rights) => Ok(rights),
            None => refuse(
                404,
                format!("There is no team '{team}'. `mesos teams` lists them."),
            ),
        }
    }

    pub(super) fn remove_team(&mut self, team: &str, now: Duration) -> Result<Value, Refusal> {
        self.rights(team)?;
        if let Some((member, _)) = self.listing().members(team).first() {
            return refuse(
                409,
                format!(
                    "'{team}' still has members. Begin with `mesos teams remove {team} {member}`."
                ),
            );
        }
        let roster = self.roster();
        let mut change = Roster {
            teams: change_of(&roster.teams, team, None, now),
            ..Roster::default()
        };
        // The rights of other teams on this one would also apply to the next team of its name.
        let objects = [team.to_owned(), role(team), user(team)].map(Some);
        for (other, mut rights) in roster.teams() {
            let count = rights.len();
            rights.retain(|it| !objects.contains(&it.object));
            if other != team && rights.len() < count {
                change.merge(roster.with_team(&other, rights, now));
            }
        }
        Ok(self.commit(change))
    }

    pub(super) fn add_member(
        &mut self,
        team: &str,
        member: &str,
        secret: Secret,
        now: Duration,
    ) -> Result<Value, Refusal> {
        let mut change = self.with_new_team(team, now)?;
        check_member_name(member)?;
        let principal = principal(team, member);
        if self.roster().login(&principal).is_none() {
            change.merge(self.with_login(&principal, secret, None, now)?);
        }
        self.commit(change);
        self.issue_member_token(&principal, now)
    }

    pub(super) fn set_right(
        &mut self,
        team: &str,
        right: Right,
        is_granted: bool,
        now: Duration,
    ) -> Result<Value, Refusal> {
        let mut rights = self.rights(team)?.clone();
        if !is_granted {
            if !rights.remove(&right) {
                return refuse(
                    404,
                    format!(
                        "'{team}' was not given this right. `mesos teams` lists those that it was given."
                    ),
                );
            }
        } else if let Some(fault) = right.fault() {
            return refuse(400, fault);
        } else if rights.insert(right) && rights.len() > MAX_RIGHTS {
            return refuse(
                507,
                format!(
                    "A team has at most {MAX_RIGHTS} further rights. Write others to /etc/mesos/acls.json."
                ),
            );
        }
        let change = self.roster().with_team(team, rights, now);
        Ok(self.commit(change))
    }
}
