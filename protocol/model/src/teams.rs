//! The roles and Unix users of teams, the Unix users of frameworks, and the logins of tasks.

use messages::v1::{Label, Labels};
use sha2::{Digest as _, Sha256};

use crate::acls::TEAM_PREFIX;
use crate::host_secret::hash;

/// The label by which a task has a [`TaskLogin`]. Its value is that of [`login_label`].
pub const LOGIN_LABEL: &str = "mesos.login";

/// The label with the megabytes of a team's quota, or `inf` if that bounds nothing. The master gives it to all of the
/// team's tasks, so that agents know the latest quota.
pub const MEMORY_QUOTA_LABEL: &str = "mesos.memory_quota";

/// The label by which a framework asks the master to bound a task's limits by its team's quota. An agent gets it only with
/// the tasks that it may kill for that quota.
pub const BOUNDED_LABEL: &str = "mesos.bounded_limits";

/// The Unix user of the administrator's tasks. For a framework's login, it stands for the [`framework_user`].
pub const DEFAULT_USER: &str = "nobody";

/// The start of the principals of frameworks. The rules name them all as `frameworks/%`.
pub const FRAMEWORK_PREFIX: &str = "frameworks/";

/// The start of the names of their Unix users.
pub const FRAMEWORK_USER_PREFIX: &str = "framework-";

/// Maximum length of a Unix user's name that `useradd` accepts.
const MAX_USER_BYTES: usize = 32;

/// The first ID of the Unix users that we create, and the number of such IDs. They are above those of containers' user
/// namespaces.
const FIRST_UNIX_ID: u32 = 1_900_000_000;
const UNIX_IDS: u32 = 200_000_000;

/// The start of the principals of tasks.
const TASK_PREFIX: &str = "tasks/";

/// Adds [`BOUNDED_LABEL`] to a task's labels.
pub fn mark_bounded(labels: &mut Option<Labels>) {
    labels.get_or_insert_default().labels.push(Label {
        key: BOUNDED_LABEL.to_owned(),
        value: None,
    });
}

/// Returns whether a task's labels include [`BOUNDED_LABEL`].
pub fn is_bounded(labels: Option<&Labels>) -> bool {
    labels.is_some_and(|it| it.labels.iter().any(|label| label.key == BOUNDED_LABEL))
}

/// Returns the Unix user of a team's tasks.
pub fn user(team: &str) -> String {
    format!("team-{team}")
}

/// Returns the Unix user of a framework's login, or `None` for any other principal. A name that `useradd` might refuse
/// is replaced by a hash.
pub fn framework_user(principal: &str) -> Option<String> {
    let name = principal.strip_prefix(FRAMEWORK_PREFIX)?;
    let user = format!("{FRAMEWORK_USER_PREFIX}{name}");
    let is_plain = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    if user.len() <= MAX_USER_BYTES && user.bytes().all(is_plain) {
        return Some(user);
    }
    Some(format!("{FRAMEWORK_USER_PREFIX}{:.16}", hash(name)))
}

/// Returns the ID of an owner's Unix user and group. It follows from the owner's name, so all machines agree on it.
pub fn unix_id(owner: &str) -> u32 {
    let start = format!("{:.8}", hash(owner));
    FIRST_UNIX_ID + u32::from_str_radix(&start, 16).unwrap_or_default() % UNIX_IDS
}

/// Returns the role of a team's tasks, which has its quota.
pub fn role(team: &str) -> String {
    format!("{TEAM_PREFIX}{team}")
}

/// Returns the team that has exactly this role.
pub fn of_role(role: &str) -> Option<&str> {
    role.strip_prefix(TEAM_PREFIX)
        .filter(|it| !it.contains('/'))
}

/// A login that masters accept while a task with its label runs. It lets that task be a framework.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskLogin<'a> {
    /// The team in whose role the task runs, if any.
    pub team: Option<&'a str>,
    /// A name that stays when the task is replaced, such as that of its job.
    pub name: &'a str,
}

impl<'a> TaskLogin<'a> {
    /// Parses `tasks/teams/TEAM/NAME` or `tasks/NAME`. Returns `None` for any other principal.
    pub fn parse(principal: &'a str) -> Option<Self> {
        let rest = principal.strip_prefix(TASK_PREFIX)?;
        let (team, name) = match rest.rsplit_once('/') {
            Some((role, name)) => (Some(of_role(role)?), name),
            None => (None, rest),
        };
        Some(Self { team, name })
    }

    /// Returns the principal. A `/` in the name becomes a `+`.
    pub fn principal(self) -> String {
        let role = self.team.map(|it| role(it) + "/").unwrap_or_default();
        format!("{TASK_PREFIX}{role}{}", self.name.replace('/', "+"))
    }

    /// Returns the Unix user of the task, and of all that it launches.
    pub fn user(self) -> String {
        self.team.map_or_else(|| DEFAULT_USER.to_owned(), user)
    }
}

/// Returns the value of [`LOGIN_LABEL`]. Labels are visible to others, so the secret must be random.
pub fn login_label(principal: &str, secret: &str) -> String {
    let hash = Sha256::digest(format!("{principal}:{secret}"));
    let digits: String = hex::encode(hash);
    format!("sha256:{digits}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_changes_the_team_of_a_login() {
        for team in [None, Some("shop")] {
            let name = "teams/blog/report";
            let principal = TaskLogin { team, name }.principal();
            assert_eq!(TaskLogin::parse(&principal).unwrap().team, team);
        }
        for other in ["teams/shop/ann", "tasks/a/b", "tasks/teams/shop/a/b"] {
            assert_eq!(TaskLogin::parse(other), None);
        }
    }

    #[test]
    fn later_releases_give_an_owner_the_same_user() {
        assert_eq!(unix_id("shop"), 2_075_025_107);
        let user = |principal: &str| framework_user(principal).unwrap();
        assert_eq!(user("frameworks/spark"), "framework-spark");
        assert_eq!(framework_user("teams/shop/ann"), None);
        let long = format!("frameworks/{}", "a".repeat(30));
        for principal in ["frameworks/Spark", "frameworks/spark.2", &long] {
            assert_eq!(user(principal).len(), FRAMEWORK_USER_PREFIX.len() + 16);
        }
    }
}
