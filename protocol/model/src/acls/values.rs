//! The values of rules: their usual spellings, and those that can never match.

use super::{Action, Entity};
use crate::Role;

/// The objects of `get_endpoints`.
const ENDPOINTS: [&str; 7] = [
    "/__actors__",
    "/containers",
    "/files/debug",
    "/logging/toggle",
    "/metrics",
    "/metrics/snapshot",
    "/monitor/statistics",
];

/// Returns the object of a rule as requests spell it, or the reason why it can never match.
pub(super) fn object(action: Action, value: &str) -> Result<String, String> {
    let parts = value
        .trim()
        .split('/')
        .filter(|it| !matches!(*it, "" | "."));
    let parts = Vec::from_iter(parts.map(|it| if it == "*" { "%" } else { it }));
    let path = format!("/{}", parts.join("/"));
    let fault = match action.objects() {
        "groups" => match parts[..] {
            [top] | [top, "%"] if !top.contains(['%', '*']) => return Ok(top.to_owned()),
            [top, ..] if !top.contains(['%', '*']) => {
                format!("rules are for top-level groups, such as '{top}'")
            }
            _ => "name a top-level group, or write {\"type\": \"ANY\"}".to_owned(),
        },
        "paths" if action == Action::GetEndpoints => {
            match ENDPOINTS.contains(&path.as_str()) || path.ends_with("/%") {
                true => return Ok(path),
                false => format!("rules apply only to {}", ENDPOINTS.join(", ")),
            }
        }
        "paths" => {
            let is_plain =
                !parts.contains(&"..") && !path.trim_end_matches("/%").contains(['%', '*', ':']);
            match is_plain && value.trim().starts_with('/') {
                true => return Ok(path),
                false => "write an absolute path, or /FOLDER/% for all below a folder".to_owned(),
            }
        }
        "roles" => match Role::parse(value.strip_suffix("/%").unwrap_or(value)) {
            Ok(_) if !value.ends_with("/*") => return Ok(value.to_owned()),
            _ => "write a role, or ROLE/% for all below it".to_owned(),
        },
        "machines" if value != value.to_lowercase() => "write host names in lower case".to_owned(),
        _ => return name(value),
    };
    Err(fault)
}

/// Does the same for the name of a principal, a user or a machine.
pub(super) fn name(value: &str) -> Result<String, String> {
    let has_wildcard = value.trim_end_matches("/%").contains(['*', '%']);
    match value.is_empty() || has_wildcard || value.trim() != value || value.contains(", ") {
        true => Err("list each name by itself, or write {\"type\": \"ANY\"}".to_owned()),
        false => Ok(value.to_owned()),
    }
}

impl Entity {
    /// Returns whether a task's user may be one of these under another spelling: with a group, or as a number. Only an
    /// agent knows the number of a name, except that of root.
    pub(super) fn may_name_user(&self, user: &str) -> bool {
        let Self::Some(values) = self else {
            return false;
        };
        let number = |name: &str| name.parse::<u32>().ok().or((name == "root").then_some(0));
        let name = user.split(':').next().unwrap_or(user);
        values
            .iter()
            .any(|value| match (number(name), number(value)) {
                (Some(own), Some(listed)) => own == listed,
                (Some(own), None) => own != 0,
                (None, _) => value == name,
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acls::{Acls, Checker};

    #[test]
    fn usual_spellings_are_understood_and_others_reported() {
        for (action, value, expected) in [
            (Action::ViewGroups, "/blog/", Some("blog")),
            (Action::ViewGroups, "blog/%", Some("blog")),
            (Action::ViewGroups, "/blog/*", Some("blog")),
            (Action::ViewGroups, "blog/prod", None),
            (Action::ViewGroups, "*", None),
            (Action::ViewGroups, "/", None),
            (Action::UseHostPaths, "/srv//blog/", Some("/srv/blog")),
            (Action::UseHostPaths, "/srv/*", Some("/srv/%")),
            (Action::UseHostPaths, "/srv/blog*", None),
            (Action::UseHostPaths, "srv", None),
            (
                Action::GetEndpoints,
                "metrics/snapshot/",
                Some("/metrics/snapshot"),
            ),
            (Action::GetEndpoints, "/state", None),
            (Action::ViewRoles, "eng/%", Some("eng/%")),
            (Action::ViewRoles, "*", Some("*")),
            (Action::ViewRoles, "/eng", None),
            (Action::ViewRoles, "eng/*", None),
            (Action::RunTasks, "web-*", None),
            (Action::StartMaintenances, "Node1", None),
        ] {
            assert_eq!(object(action, value).ok().as_deref(), expected, "{value}");
        }
    }

    #[test]
    fn a_file_names_its_doubtful_values_and_its_principals() {
        let rule = r#"{"principals": {"values": ["ann", "teams/%"]}, "groups": {"values": ["/a", "b/c"]}}"#;
        let acls: Acls = serde_json::from_str(&format!(
            r#"{{"permissive": false, "view_groups": [{rule}]}}"#
        ))
        .unwrap();
        assert!(
            acls.authorize(Some("ann"), Action::ViewGroups, Some("a"))
                .is_ok()
        );
        assert!(matches!(&Vec::from_iter(acls.doubts())[..], [one] if one.contains("'b/c'")));
        assert_eq!(acls.principals(Checker::Scheduler), ["ann"].into());
        assert!(acls.principals(Checker::Master).is_empty());
    }

    #[test]
    fn a_number_does_not_pass_a_rule_against_its_name() {
        let allowed = |refused: &str| {
            let acls: Acls = serde_json::from_str(&format!(
                r#"{{"run_tasks": [{{"principals": {{"type": "ANY"}}, "users": {{"values": ["7"]}}}},
                    {{"principals": {{"type": "NONE"}}, "users": {{"values": ["{refused}"]}}}}]}}"#
            ))
            .unwrap();
            let users = ["root", "00:5", "1", "7", "daemon:web", "web"].into_iter();
            Vec::from_iter(
                users.filter(|it| acls.authorize(None, Action::RunTasks, Some(it)).is_ok()),
            )
        };
        assert_eq!(allowed("root"), ["1", "7", "daemon:web", "web"]);
        assert_eq!(allowed("daemon"), ["root", "00:5", "7", "web"]);
    }
}
