//! The frameworks that a scheduler runs on behalf of a team's members. The master confines them like a member's own.

use messages::v1::Labels;
use model::acls::{Acls, Action};
use model::teams;

const CONFINED_LABEL: &str = "mesos.confined";
const HOSTED_LABEL: &str = "mesos.hosted";

/// The key of the label from [`mark_owner`].
pub const OWNER_LABEL: &str = "mesos.owner";

/// The start of a seal. The hexadecimal digits of a hash follow.
const SEAL_PREFIX: &str = "t";
const SEAL_BYTES: usize = 8;

/// Maximum length of a Unix user's name. Those from a directory can include a domain.
const MAX_USER_BYTES: usize = 64;

/// The users that are no person's on any machine.
const SYSTEM_USERS: [&str; 3] = ["root", teams::DEFAULT_USER, "mesos-proxy"];

/// Marks a framework that a scheduler hosts. It is connected as long as that scheduler.
pub fn mark_hosted(labels: &mut Option<Labels>) {
    crate::add(labels, HOSTED_LABEL, "true".to_owned());
}

/// Returns whether a framework has the label of [`mark_hosted`].
pub fn is_hosted(labels: Option<&Labels>) -> bool {
    crate::find(labels, HOSTED_LABEL).is_some()
}

/// Asks the master to confine a framework that the rules would admit as it is.
pub fn ask_for_confinement(labels: &mut Option<Labels>) {
    crate::add(labels, CONFINED_LABEL, "true".to_owned());
}

/// Returns whether a framework has the label of [`ask_for_confinement`].
pub fn asks_for_confinement(labels: Option<&Labels>) -> bool {
    crate::find(labels, CONFINED_LABEL).is_some()
}

/// Returns whether a framework's ID has the seal of a confined one. An older master ignores the request, and gives none.
pub fn is_confined(framework_id: &str) -> bool {
    seal_in(framework_id).is_some()
}

/// Returns the seal in a framework's ID of the form `MASTER-SEAL-NUMBER`.
pub fn seal_in(framework_id: &str) -> Option<&str> {
    let part = framework_id.rsplit('-').nth(1)?;
    let digits = part.strip_prefix(SEAL_PREFIX)?;
    (digits.len() == 2 * SEAL_BYTES && digits.bytes().all(|it| it.is_ascii_hexdigit()))
        .then_some(part)
}

/// Returns the seal with the first bytes of a hash.
pub fn seal(hash: &[u8; 32]) -> String {
    format!("{SEAL_PREFIX}{}", hex::encode(hash.split_at(SEAL_BYTES).0))
}

/// Names the principal on whose behalf a hosted framework launches a task.
pub fn mark_owner(labels: &mut Option<Labels>, principal: &str) {
    crate::add(labels, OWNER_LABEL, principal.to_owned());
}

/// Returns the principal from [`mark_owner`].
pub fn owner(labels: Option<&Labels>) -> Option<&str> {
    crate::find(labels, OWNER_LABEL)
}

/// Returns whether an administrator has let a principal's commands run as this Unix user.
///
/// The grant is a rule of `deploy_privileged` that lists [`user_grant`]. Neither `ANY` nor `permissive` counts.
pub fn may_run_as(acls: &Acls, principal: &str, user: &str) -> bool {
    check_user_name(user).is_ok()
        && acls.lists(Some(principal), Action::DeployPrivileged, &user_grant(user))
}

/// Returns the object of `deploy_privileged` that allows only to run commands as a Unix user. No group has such a name.
pub fn user_grant(user: &str) -> String {
    format!("user:{user}")
}

/// Returns the sentence that follows a refusal by [`may_run_as`].
pub fn run_as_advice(principal: &str, user: &str) -> String {
    check_user_name(user).err().unwrap_or_else(|| {
        format!("An administrator can allow it with `mesos logins unix-user {principal} {user}`")
    })
}

/// Checks that a name can be that of a person's Unix user. Only an agent can check the user's IDs.
///
/// # Errors
///
/// Returns the reason as a sentence without a full stop.
pub fn check_user_name(user: &str) -> Result<(), String> {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.@".contains(it);
    let is_name = user.len() <= MAX_USER_BYTES
        && user.chars().all(is_plain)
        && !user.starts_with('-')
        && !user.chars().all(|it| it.is_ascii_digit());
    if !is_name {
        Err(format!(
            "A Unix user's name has up to {MAX_USER_BYTES} letters, digits, '-', '_', '.' and '@', and is not a number"
        ))
    } else if SYSTEM_USERS.contains(&user)
        || user.starts_with(&teams::user(""))
        || user.starts_with(teams::FRAMEWORK_USER_PREFIX)
    {
        Err(format!(
            "'{user}' belongs to the system or to a team, not to a person"
        ))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_grant_of_exactly_that_user_counts() {
        let acls: Acls = serde_json::from_str(
            r#"{"deploy_privileged": [
                {"principals": {"values": ["ann"]}, "groups": {"values": ["user:ann", "bob"]}},
                {"principals": {"values": ["eve"]}, "groups": {"values": ["user:root", "user:0", "user:team-blog"]}},
                {"principals": {"values": ["admin"]}, "groups": {"type": "ANY"}}
            ]}"#,
        )
        .unwrap();
        assert!(may_run_as(&acls, "ann", "ann"));
        for (principal, user) in [
            ("ann", "bob"),
            ("ann", "ann:0"),
            ("ann", ""),
            ("bob", "ann"),
            ("admin", "ann"),
            ("eve", "root"),
            ("eve", "0"),
            ("eve", "team-blog"),
        ] {
            assert!(!may_run_as(&acls, principal, user), "{principal} {user}");
        }
    }
}
