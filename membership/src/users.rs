//! The Unix users of teams, and the files by which the daemons know the teams.

use model::teams::unix_id;

use crate::Result;
use crate::config::kept;
use crate::files::{self, File};
use crate::protocol::Grant;
use crate::teams::{PROXY_USER, Teams, role, rules, user};

/// Returns the files for the daemons' flags. The rules come first, so that they hold once the scheduler has a role.
pub(crate) fn files(grant: &Grant) -> [File; 3] {
    let teams = &grant.teams;
    let mut rules = rules(teams, &grant.acts_as, &grant.unix_users);
    if let Some(rules) = rules.as_object_mut() {
        rules.insert("private_values".to_owned(), true.into());
    }
    let by_group = |value: fn(&str) -> String| {
        Vec::from_iter(teams.keys().map(|team| format!("{team}={}", value(team)))).join(",")
    };
    [
        File::secret(kept("team_acls"), format!("{rules:#}")),
        File::secret(kept("group_users"), by_group(user)),
        File::secret(kept("group_roles"), by_group(role)),
    ]
}

/// Creates the users of the teams and of the proxy that this machine lacks. Returns the first error, after it has tried all.
pub(crate) fn create_users(teams: &Teams) -> Result<()> {
    let users = teams
        .keys()
        .map(|team| (user(team), unix_id(team)))
        .chain([(PROXY_USER.to_owned(), unix_id(PROXY_USER))]);
    let missing = users.filter(|(name, _)| files::user(name).is_err());
    let results: Vec<_> = missing
        .map(|(name, id)| task::users::create(&name, id))
        .collect();
    Ok(results.into_iter().collect::<std::io::Result<()>>()?)
}

#[cfg(test)]
mod tests {
    use model::acls::{Acls, Action};

    use super::*;
    use crate::teams::{Right, principal, reader};

    fn right(action: &str, object: Option<&str>) -> Right {
        let (action, object) = (action.to_owned(), object.map(str::to_owned));
        Right { action, object }
    }

    #[test]
    fn a_team_has_its_own_and_takes_nothing_from_the_other_logins() {
        let text = daemon::text_file::TextFile::decode(include_bytes!("acls.json"))
            .json()
            .unwrap()
            .to_string();
        let mut acls: Acls = serde_json::from_str(&text).unwrap();
        let shop = [
            right("use_services", Some("db")),
            right("publish_ports", Some("80")),
        ]
        .into();
        let teams = Teams::from([("shop".to_owned(), shop), ("blog".to_owned(), [].into())]);
        let acts_as = [(
            "eve".to_owned(),
            vec![principal("shop", "eve"), reader("blog", "eve")],
        )]
        .into();
        acls.prepend(serde_json::from_value(rules(&teams, &acts_as, &[].into())).unwrap());
        assert!(acls.doubts().is_empty(), "{:?}", acls.doubts());
        for (principal, action, object, is_allowed) in [
            ("teams/shop/ann", Action::ChangeGroups, "shop", true),
            ("teams/shop/ann", Action::ViewGroups, "blog", false),
            ("teams/shop/ann", Action::AccessSandboxes, "team-shop", true),
            ("teams/shop/ann", Action::ViewTasks, "nobody", false),
            ("teams/shop/ann", Action::DeployAsUsers, "root", false),
            ("teams/shop/ann", Action::UseServices, "db", true),
            ("teams/blog/bob", Action::UseServices, "db", false),
            (
                "teams/shop/ann",
                Action::RegisterFrameworks,
                "teams/shop",
                false,
            ),
            (
                "frameworks/spark",
                Action::RegisterFrameworks,
                "teams/shop",
                false,
            ),
            (
                "frameworks/spark",
                Action::RegisterFrameworks,
                "teams/shop/x",
                false,
            ),
            (
                "frameworks/spark",
                Action::RegisterFrameworks,
                "teams/later",
                false,
            ),
            (
                "frameworks/spark",
                Action::RegisterFrameworks,
                "spark",
                true,
            ),
            (
                "frameworks/spark",
                Action::RunPrivilegedTasks,
                "nobody",
                false,
            ),
            ("eve", Action::ChangeGroups, "shop", true),
            ("eve", Action::DeployPrivileged, "port:80", true),
            ("eve", Action::DeployPrivileged, "port:22", false),
            ("eve", Action::DeployPrivileged, "shop", false),
            ("eve", Action::ViewGroups, "blog", true),
            ("eve", Action::ChangeGroups, "blog", false),
            ("eve", Action::AttachContainersInput, "team-blog", false),
            ("scheduler", Action::CreateVolumes, "teams/shop", true),
            ("scheduler", Action::RegisterFrameworks, "teams/shop", true),
            ("scheduler", Action::RegisterFrameworks, "*", true),
            ("scheduler", Action::RunTasks, "team-shop", true),
            ("scheduler", Action::ViewRoles, "teams/shop", true),
            ("admin", Action::UseServices, "blog", true),
            ("reader", Action::ViewTasks, "team-blog", true),
        ] {
            let decision = acls.authorize(Some(principal), action, Some(object));
            assert_eq!(
                decision.is_ok(),
                is_allowed,
                "{principal} {action} {object}"
            );
        }
    }
}
