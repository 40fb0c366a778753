//! Teams. A team is only a name for settings that the daemons have anyway: a group of the scheduler with a role and a
//! Unix user, and rules for its members' logins. Each machine derives these from the list of teams.

use std::collections::{BTreeMap, BTreeSet};

use extensions::hosted::user_grant;
use model::acls::{Acls, Action, PORT_PREFIX, PUBLISH_PORTS, TEAM_PREFIX};
use model::teams::TaskLogin;
pub use model::teams::{role, user};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::roster::{ADMIN, SCHEDULER};

/// The user of tasks that name none.
pub const TASK_USER: &str = model::teams::DEFAULT_USER;
/// The user of the proxy, whom the isolator `network/low_ports` knows.
pub const PROXY_USER: &str = "mesos-proxy";

/// The teams by their names, each with its further rights.
pub type Teams = BTreeMap<String, BTreeSet<Right>>;

/// The actions by which members and readers look at all tasks of their team, whatever user those have.
const TO_LOOK: [Action; 5] = [
    Action::AccessSandboxes,
    Action::ViewContainers,
    Action::ViewExecutors,
    Action::ViewFrameworks,
    Action::ViewTasks,
];

/// The actions by which members run commands. Those are limited to their team's user.
const ON_USER: [Action; 6] = [
    Action::AttachContainersInput,
    Action::AttachContainersOutput,
    Action::DeployAsUsers,
    Action::LaunchNestedContainerSessionsAsUser,
    Action::LaunchNestedContainerSessionsUnderParentWithUser,
    Action::WaitNestedContainers,
];

/// The start of the principals as which a team's read-only members act.
const READER_PREFIX: &str = "team-readers/";

/// The actions by which a framework would get at the resources and volumes of a team's role.
const ON_ROLE: [Action; 4] = [
    Action::CreateVolumes,
    Action::RegisterFrameworks,
    Action::ReserveResources,
    Action::ResizeVolumes,
];

/// A right that a team has besides those of every team.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Right {
    /// The action, as `--acls` names it.
    pub action: String,
    /// Its object, if the action has named ones.
    pub object: Option<String>,
}

impl Right {
    /// Returns the reason why this right would have no effect, if there is one.
    pub fn fault(&self) -> Option<String> {
        let name = &self.action;
        if name == PUBLISH_PORTS {
            let fault = || {
                format!(
                    "'{name}' needs one number below 1024. Every team may publish higher ports."
                )
            };
            return self.low_port().is_none().then(fault);
        }
        let Some(action) = Action::named(name) else {
            return Some(format!(
                "There is no action '{name}'. docs/apache/access-control.md lists them."
            ));
        };
        match (&self.object, action.has_named_objects()) {
            (None, true) => Some(format!("'{name}' needs one of its {}.", action.objects())),
            (Some(_), false) => Some(format!("'{name}' takes no value.")),
            _ => {
                let file = json!({name: [rule(action, listed([ADMIN]), self.objects())]});
                let acls = serde_json::from_value::<Acls>(file).ok()?;
                acls.doubts().first().cloned()
            }
        }
    }

    /// Returns the port that this right allows to publish, if it is of that kind.
    fn low_port(&self) -> Option<u16> {
        let number = self.object.as_ref()?.parse().ok()?;
        (self.action == PUBLISH_PORTS && (1..1024).contains(&number)).then_some(number)
    }

    fn objects(&self) -> Value {
        self.object.as_deref().map_or_else(any, |it| listed([it]))
    }
}

/// Returns the login of a member.
pub fn principal(team: &str, member: &str) -> String {
    format!("{TEAM_PREFIX}{team}/{member}")
}

/// Returns the principal as which a read-only member acts.
pub fn reader(team: &str, member: &str) -> String {
    format!("{READER_PREFIX}{team}/{member}")
}

fn listed<T: Serialize>(values: impl IntoIterator<Item = T>) -> Value {
    json!({"values": Vec::from_iter(values)})
}

fn any() -> Value {
    json!({"type": "ANY"})
}

fn rule(action: Action, principals: Value, objects: Value) -> Value {
    Value::from_iter([("principals", principals), (action.objects(), objects)])
}

/// Returns the content of `--team_acls`.
pub fn rules(
    teams: &Teams,
    acts_as: &BTreeMap<String, Vec<String>>,
    unix_users: &BTreeMap<String, String>,
) -> Value {
    let mut all = BTreeMap::<String, Vec<Value>>::new();
    let mut add = |action: Action, principals, objects| {
        let rules = all.entry(action.to_string()).or_default();
        // Some actions restrict only once a file names them.
        if rules.is_empty() {
            let is_of_master = ON_ROLE.contains(&action) || action == Action::RunPrivilegedTasks;
            let trusted = [ADMIN].into_iter().chain(is_of_master.then_some(SCHEDULER));
            rules.push(rule(action, listed(trusted), any()));
        }
        rules.push(rule(action, principals, objects));
    };
    // Any machine may get their tasks.
    for action in [
        Action::GetMaintenanceSchedules,
        Action::GetMaintenanceStatuses,
    ] {
        add(
            action,
            listed([TEAM_PREFIX, READER_PREFIX].map(|it| format!("{it}%"))),
            any(),
        );
    }
    for (team, rights) in teams {
        let viewers = || listed([principal(team, "%"), reader(team, "%")]);
        let members = || listed([principal(team, "%")]);
        for right in rights {
            if let Some(action) = Action::named(&right.action) {
                add(action, members(), right.objects());
            } else if let Some(number) = right.low_port() {
                add(
                    Action::DeployPrivileged,
                    members(),
                    listed([format!("{PORT_PREFIX}{number}")]),
                );
            }
        }
        add(Action::ViewGroups, viewers(), listed([team]));
        add(Action::ChangeGroups, members(), listed([team]));
        for action in TO_LOOK {
            add(action, viewers(), listed([user(team), role(team)]));
        }
        for action in ON_USER {
            add(action, members(), listed([user(team)]));
        }
        // Batches and other frameworks have this user. They compete with the team for resources.
        add(Action::ViewFrameworks, viewers(), listed([TASK_USER]));
        let tasks = TaskLogin {
            team: Some(team),
            name: "%",
        };
        for action in [Action::ViewRoles, Action::GetQuotas] {
            add(action, viewers(), listed([role(team)]));
            add(action, listed([tasks.principal()]), listed([role(team)]));
        }
        // This also refuses the members. Only a master that confines their frameworks admits them (`--team_frameworks`).
        for action in ON_ROLE {
            add(
                action,
                json!({"type": "NONE"}),
                listed([role(team), role(team) + "/%"]),
            );
        }
    }
    // These come first, because an administrator's rule for all objects would hide them.
    for (principal, user) in unix_users {
        let action = Action::DeployPrivileged;
        let grant = rule(action, listed([principal]), listed([user_grant(user)]));
        all.entry(action.to_string()).or_default().insert(0, grant);
    }
    let all = all
        .into_iter()
        .map(|(action, rules)| (action, rules.into()));
    all.chain([("acts_as".to_owned(), json!(acts_as))])
        .collect()
}

#[cfg(test)]
mod tests {
    use extensions::hosted::may_run_as;
    use model::acls::Owner;

    use super::*;

    fn right(action: &str, object: Option<&str>) -> Right {
        let (action, object) = (action.to_owned(), object.map(str::to_owned));
        Right { action, object }
    }

    #[test]
    fn a_unix_user_is_for_the_commands_of_one_login() {
        let teams = [("shop".to_owned(), [right(PUBLISH_PORTS, Some("80"))].into())].into();
        let acts_as = [
            ("ann", "teams/shop/ann"),
            ("bob", "teams/shop/bob"),
            ("ida", ADMIN),
        ];
        let acts_as = acts_as.map(|(name, alias)| (name.to_owned(), vec![alias.to_owned()]));
        let users = ["ann", "ida"].map(|it| (it.to_owned(), it.to_owned()));
        let mut acls: Acls = serde_json::from_value(json!({"permissive": false})).unwrap();
        acls.prepend(
            serde_json::from_value(rules(&teams, &acts_as.into(), &users.into())).unwrap(),
        );
        assert!(acls.doubts().is_empty(), "{:?}", acls.doubts());
        for (principal, user, is_allowed) in [
            ("ann", "ann", true),
            ("ida", "ida", true),
            ("bob", "ann", false),
            ("ida", "ann", false),
        ] {
            assert_eq!(
                may_run_as(&acls, principal, user),
                is_allowed,
                "{principal} {user}"
            );
        }
        let task = Owner {
            user: "ann",
            role: Some("teams/shop"),
        };
        let may = |principal, action| acls.authorize_owned(Some(principal), action, task).is_ok();
        assert!(TO_LOOK.into_iter().all(|it| may("bob", it)));
        assert!(
            !ON_USER
                .into_iter()
                .any(|it| may("bob", it) || may("ann", it))
        );
        assert!(!may("ann", Action::RunTasks));
    }

    #[test]
    fn a_right_without_effect_is_a_fault() {
        assert_eq!(right("use_host_paths", Some("/srv/shop/")).fault(), None);
        assert_eq!(right("view_flags", None).fault(), None);
        for (action, object, words) in [
            ("use_host_path", Some("/srv"), "no action"),
            ("use_host_paths", None, "needs one of its paths"),
            ("use_host_paths", Some("srv"), "absolute path"),
            ("view_flags", Some("all"), "no value"),
        ] {
            assert!(right(action, object).fault().unwrap().contains(words));
        }
    }
}
