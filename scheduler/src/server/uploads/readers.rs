//! Decides which tasks may read an upload. A member can write any URI, but the master controls her roles.

use std::collections::BTreeMap;

use model::Role;
use model::acls::TEAM_PREFIX;

/// The roles that decide about reading.
#[derive(Debug, Clone, Default)]
pub struct Readers {
    /// `--role`. Its tasks come from definitions, which can name only the uploads of their own group.
    pub scheduler_role: Role,
    /// `--group_roles`.
    pub group_roles: BTreeMap<String, Role>,
}

impl Readers {
    /// Returns whether a task in `role` may read the uploads of a group. Those of a group with a role are for that role
    /// alone. All others are for the roles that belong to no group.
    pub(super) fn allow(&self, role: &Role, group: Option<&str>) -> bool {
        if *role == self.scheduler_role {
            return true;
        }
        match group.and_then(|it| self.group_roles.get(it)) {
            Some(own) => role.is_within(own),
            // The master may know a new team before this scheduler does.
            None => match role.as_str().strip_prefix(TEAM_PREFIX) {
                Some(team) => team.split('/').next() == group,
                None => !self.group_roles.values().any(|it| role.is_within(it)),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_teams_role_reads_its_own_uploads_and_no_others() {
        let role = |name| Role::parse(name).unwrap();
        let groups = [("shop", "teams/shop"), ("blog", "eng")];
        let readers = Readers {
            scheduler_role: role("scheduler"),
            group_roles: groups.map(|it| (it.0.to_owned(), role(it.1))).into(),
        };
        for (name, expected) in [
            ("teams/shop", "shop"),
            ("teams/shop/night", "shop"),
            ("teams/shopping", ""),
            ("eng", "blog"),
            ("*", "web none"),
            ("scheduler", "shop blog web none"),
        ] {
            let owners = [Some("shop"), Some("blog"), Some("web"), None].into_iter();
            let allowed = owners.filter(|it| readers.allow(&role(name), *it));
            let allowed: Vec<_> = allowed.map(|it| it.unwrap_or("none")).collect();
            assert_eq!(allowed.join(" "), expected, "{name}");
        }
    }
}
