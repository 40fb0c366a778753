//! Teams in rules: the persons who act as their members, and the tasks that they own.

use messages::v1::{FrameworkInfo, Resource};

use super::{Acls, Action, Entity, Unauthorized};

/// The start of a team's role `teams/TEAM`, and of its members' principals `teams/TEAM/MEMBER`.
pub const TEAM_PREFIX: &str = "teams/";

/// The start of an object of `deploy_privileged` that allows only to publish one port, as in `port:80`.
pub const PORT_PREFIX: &str = "port:";

/// The name of that right in `mesos teams allow`.
pub const PUBLISH_PORTS: &str = "publish_ports";

/// The owner of a task, an executor or a framework.
#[derive(Debug, Clone, Copy)]
pub struct Owner<'a> {
    /// Its Unix user.
    pub user: &'a str,
    /// The role of its resources, if that is known. A role `teams/TEAM` makes it that team's.
    pub role: Option<&'a str>,
}

impl<'a> Owner<'a> {
    /// Returns the owner of a task or an executor with these resources.
    pub fn of(user: &'a str, resources: &'a [Resource]) -> Self {
        let role = resources
            .iter()
            .find_map(|it| it.allocation_info.as_ref()?.role.as_deref());
        Self { user, role }
    }

    /// Returns the owners of a framework: its user, and then each of its roles.
    pub fn all_of_framework(info: &'a FrameworkInfo) -> impl Iterator<Item = Self> {
        let roles = info
            .roles
            .iter()
            .chain(&info.role)
            .map(|it| Some(it.as_str()));
        [None].into_iter().chain(roles).map(|role| Self {
            user: &info.user,
            role,
        })
    }
}

/// Returns the team in a principal such as `teams/shop/ann`.
fn team_of(principal: &str) -> Option<&str> {
    Some(principal.strip_prefix(TEAM_PREFIX)?.split_once('/')?.0)
}

impl Acls {
    /// Decides about an action whose objects are users. A rule also allows it by listing the owner's team among them.
    ///
    /// # Errors
    ///
    /// Fails if the principal may do it neither to the user nor to the team.
    pub fn authorize_owned(
        &self,
        principal: Option<&str>,
        action: Action,
        owner: Owner<'_>,
    ) -> Result<(), Unauthorized> {
        if owner.role.is_some_and(|role| {
            role.starts_with(TEAM_PREFIX) && self.lists(principal, action, role)
        }) {
            return Ok(());
        }
        self.authorize(principal, action, Some(owner.user))
    }

    /// Returns whether the rules have `private_values`.
    pub const fn has_private_values(&self) -> bool {
        self.has_private_values
    }

    /// Decides about the variables, files, commands and checks of a task. With `private_values`, they are for those who
    /// may change the task's team, or run their own commands as its user.
    ///
    /// # Errors
    ///
    /// Fails if the principal may not read them.
    pub fn authorize_values(
        &self,
        principal: Option<&str>,
        owner: Owner<'_>,
    ) -> Result<(), Unauthorized> {
        let as_user = |action| self.authorize(principal, action, Some(owner.user)).is_ok();
        // A framework's tasks only name the administrator's user, and run as their own.
        let has_own_user = owner.user == crate::teams::DEFAULT_USER
            && principal.is_some_and(|name| name.starts_with(crate::teams::FRAMEWORK_PREFIX));
        if !self.has_private_values || (as_user(Action::RunTasks) && !has_own_user) {
            return Ok(());
        }
        match owner.role.and_then(crate::teams::of_role) {
            Some(team) => self.authorize(principal, Action::ChangeGroups, Some(team)),
            None if self.lists(principal, Action::DeployAsUsers, owner.user) => Ok(()),
            None => self.authorize_unknown(principal, Action::ChangeGroups),
        }
    }

    /// Returns whether a principal may read the values of all tasks.
    pub fn shows_all_values(&self, principal: Option<&str>) -> bool {
        let allows_all = |action| self.allows_all(principal, action);
        !self.has_private_values || allows_all(Action::RunTasks) || allows_all(Action::ChangeGroups)
    }

    /// Returns whether the first rule for an object allows it by name. Neither `ANY` nor `permissive` counts, so a new kind of object
    /// doesn't widen the rules that were written without it.
    pub fn lists(&self, principal: Option<&str>, action: Action, object: &str) -> bool {
        let first = self
            .rules_for(principal, action)
            .find(|(_, rule)| rule.objects.matches(Some(object)));
        first.is_some_and(|(_, rule)| rule.allows() && matches!(rule.objects, Entity::Some(_)))
    }

    /// Returns the right to limits that quota doesn't bound. A file that doesn't name it has the wider one decide.
    pub fn limits_action(&self) -> Action {
        if self.names(Action::UseLimits) {
            Action::UseLimits
        } else {
            Action::DeployPrivileged
        }
    }

    /// Returns whether there is such a team, and its quota bounds the limits of its tasks. Only the right of the whole
    /// team lifts that bound.
    pub fn bounds_limits(&self, team: &str) -> bool {
        let members = format!("{TEAM_PREFIX}{team}/%");
        let unbounded = || self.authorize(Some(&members), self.limits_action(), Some(team));
        self.lists(Some(&members), Action::ChangeGroups, team) && unbounded().is_err()
    }

    /// Returns whether a principal gets its rights from `mesos teams` and `mesos logins`, and not from rules that name it.
    pub fn is_member(&self, principal: Option<&str>) -> bool {
        principal.is_some_and(|it| team_of(it).is_some() || self.acts_as.contains_key(it))
    }

    /// Returns the principal as which a person acts in one team. It lacks the rights of her other teams.
    pub fn principal_in_team(&self, principal: Option<&str>, team: &str) -> Option<&str> {
        let mut aliases = self.aliases(principal).iter().map(String::as_str);
        aliases.find(|it| team_of(it) == Some(team))
    }

    pub(super) fn aliases(&self, principal: Option<&str>) -> &[String] {
        principal
            .and_then(|it| self.acts_as.get(it))
            .map_or(&[], Vec::as_slice)
    }

    /// Returns the teams in which a principal may make changes. Returns `None` unless it is a [member](Self::is_member).
    pub fn teams_of(&self, principal: Option<&str>) -> Option<Vec<String>> {
        let all = self
            .aliases(principal)
            .iter()
            .map(String::as_str)
            .chain(principal);
        self.is_member(principal)
            .then(|| all.filter_map(team_of).map(str::to_owned).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rule_that_lists_a_team_judges_by_it() {
        let acls: Acls = serde_json::from_str(
            r#"{"acts_as": {"ann": ["teams/blog/ann", "teams/shop/ann"]}, "view_tasks": [
                {"principals": {"values": ["teams/shop/%"]}, "users": {"values": ["teams/shop"]}},
                {"principals": {"type": "NONE"}, "users": {"values": ["root"]}},
                {"principals": {"type": "ANY"}, "users": {"type": "ANY"}}
            ]}"#,
        )
        .unwrap();
        let sees = |principal, role| {
            let owner = Owner { user: "root", role };
            acls.authorize_owned(Some(principal), Action::ViewTasks, owner)
                .is_ok()
        };
        assert!(sees("ann", Some("teams/shop")));
        assert!(!sees("ann", Some("teams/mail")) && !sees("ann", None));
        assert!(!sees("bob", Some("teams/shop")));
        assert_eq!(
            acls.principal_in_team(Some("ann"), "shop"),
            Some("teams/shop/ann")
        );
    }
}
