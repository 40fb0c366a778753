//! The requests about persons and programs.

use std::time::Duration;

use extensions::hosted::check_user_name;
use serde_json::Value;

use super::operate::check_secret;
use super::teams::check_member_name;
use super::{Handler, Refusal, refuse};
use crate::people::{Person, Rank, TeamAccess};
use crate::protocol::FRAMEWORK_PREFIX;
use crate::roster::LOCAL_LOGIN;
use crate::roster::{ADMIN, Login, MONITOR, READER, Roster, SCHEDULER, change_of, find};
use crate::secret::Secret;

impl Handler<'_> {
    pub(super) fn person(&self, name: &str) -> Option<Person> {
        find(&self.roster().people, name).copied()
    }

    pub(super) fn add_person(
        &mut self,
        name: &str,
        rank: Option<Rank>,
        is_program: bool,
        secret: Secret,
        now: Duration,
    ) -> Result<Value, Refusal> {
        check_member_name(name)?;
        check_secret(&secret)?;
        if [ADMIN, LOCAL_LOGIN, READER, SCHEDULER].contains(&name) {
            return refuse(
                400,
                format!("Every cluster has the login '{name}'. Choose another name."),
            );
        }
        let (roster, mut change) = (self.roster(), Roster::default());
        let former = self.person(name);
        if former.is_some_and(|it| it.is_program != is_program) {
            let remedy = if is_program {
                "a person. Choose another name"
            } else {
                "a program. Add --program"
            };
            return refuse(409, format!("'{name}' is {remedy}."));
        }
        if former.is_none() || roster.login(name).is_none() {
            self.check_room()?;
            change = roster.with_login(
                name,
                Some(Login {
                    secret,
                    member: None,
                }),
                now,
            );
        }
        let names_rank = rank.is_some();
        let rank = rank.unwrap_or(former.unwrap_or_default().rank);
        let person = Some(Person { rank, is_program });
        // A named rank also overrides a change that a cut-off server has stored, and could not confirm.
        if names_rank || person != former {
            change.people = change_of(&roster.people, name, person, now);
        }
        self.commit(change);
        self.issue_member_token(name, now)
    }

    /// Removes a login with all its rights, so that the next person of that name has none of them.
    pub(super) fn remove_person(&mut self, name: &str, now: Duration) -> Result<Value, Refusal> {
        let roster = self.roster();
        let mut change = roster.with_login(name, None, now);
        change.people = change_of(&roster.people, name, None, now);
        for team in roster.teams_of(name).keys() {
            change.merge(roster.with_membership(name, team, None, now));
        }
        Ok(self.commit(change))
    }

    pub(super) fn set_membership(
        &mut self,
        team: &str,
        name: &str,
        access: Option<TeamAccess>,
        now: Duration,
    ) -> Result<Value, Refusal> {
        if self.person(name).is_none() {
            return refuse(
                404,
                format!("There is no person '{name}'. `mesos logins add {name}` adds her."),
            );
        }
        let mut change = self.roster().with_membership(name, team, access, now);
        if access.is_some() {
            change.merge(self.with_new_team(team, now)?);
        }
        Ok(self.commit(change))
    }

    pub(super) fn set_unix_user(
        &mut self,
        principal: &str,
        user: Option<String>,
        now: Duration,
    ) -> Result<Value, Refusal> {
        self.password(principal)?;
        if [MONITOR, READER, SCHEDULER].contains(&principal)
            || principal.starts_with(FRAMEWORK_PREFIX)
        {
            return refuse(
                400,
                format!("'{principal}' is not the login of a person or a program."),
            );
        }
        let all = &self.roster().unix_users;
        match &user {
            Some(user) => check_user_name(user).or_else(|reason| refuse(400, reason + "."))?,
            None if all.contains_key(principal) => {}
            None => return refuse(404, format!("'{principal}' has no Unix user.")),
        }
        let unix_users = change_of(all, principal, user, now);
        Ok(self.commit(Roster {
            unix_users,
            ..Roster::default()
        }))
    }

    pub(super) fn set_password(
        &mut self,
        principal: &str,
        hash: Secret,
        now: Duration,
    ) -> Result<Value, Refusal> {
        check_secret(&hash)?;
        let passwords = change_of(&self.roster().passwords, principal, Some(hash), now);
        Ok(self.commit(Roster {
            passwords,
            ..Roster::default()
        }))
    }
}
