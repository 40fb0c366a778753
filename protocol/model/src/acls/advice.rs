//! The way to grant a right that was refused.

use serde_json::json;

use super::{Action, Unauthorized};

/// The start of the principals of a team's members, which are `teams/TEAM/MEMBER`.
pub const TEAM_PREFIX: &str = "teams/";

impl Unauthorized {
    /// Returns the same refusal for the action that would grant only what is needed.
    #[must_use]
    pub fn for_want_of(self, action: Action) -> Self {
        let rule = self.rule.filter(|_| action == self.action);
        Self {
            action,
            rule,
            ..self
        }
    }

    /// Returns a further sentence, with the full stop before it, that names the command or rule which grants exactly
    /// this right. It is empty if only a wider rule would.
    pub fn advice(&self) -> String {
        let (action, object) = (self.action, self.object.as_deref());
        // A rule would take the last character for a wildcard.
        let is_exact = object.map_or(!action.has_named_objects(), |it| !it.ends_with(['%', '*']));
        let Some(principal) = self.principal.as_deref().filter(|_| is_exact) else {
            return String::new();
        };
        if let Some((team, _)) = principal
            .strip_prefix(TEAM_PREFIX)
            .and_then(|it| it.split_once('/'))
        {
            let object = object
                .map(|it| format!(" {}", quote(it)))
                .unwrap_or_default();
            let usual_way = match action {
                // They need further rights, on all groups or on the tasks of others.
                Action::OperateSchedulers => return ". Ask an administrator".to_owned(),
                Action::RegisterFrameworks | Action::RunTasks => {
                    return ". Deploy a job, and `mesos trigger` it".to_owned();
                }
                Action::DeployAsUsers => {
                    return ". Leave 'user' out, or name a user of an image that has no path of the host".to_owned();
                }
                Action::ChangeGroups | Action::ViewGroups => {
                    format!(". The names of your team begin with '{team}/'")
                }
                _ => String::new(),
            };
            return format!(
                "{usual_way}. An administrator grants it by `mesos teams allow {team} {action}{object}`"
            );
        }
        if self.rule == Some(0) {
            return String::new();
        }
        let objects = object.map_or_else(|| json!({"type": "ANY"}), |it| json!({"values": [it]}));
        let (principals, key) = (json!({"values": [principal]}), action.objects());
        // These follow another action until the file names them.
        let caution = match action {
            Action::UseLimits | Action::UseSecrets | Action::UseServices => {
                ", with rules for all other principals behind it,"
            }
            _ => "",
        };
        format!(
            ". This first rule of '{action}' in --acls{caution} grants it: {{\"principals\":{principals},\"{key}\":{objects}}}"
        )
    }
}

/// Quotes a word for a shell, if it needs that.
fn quote(word: &str) -> String {
    match word
        .chars()
        .all(|it| it.is_ascii_alphanumeric() || "/-_.:".contains(it))
    {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acls::Acls;

    fn closed(rules: &str) -> Acls {
        serde_json::from_str(&format!(r#"{{"permissive": false{rules}}}"#)).unwrap()
    }

    #[test]
    fn the_advised_rule_grants_the_right_and_no_other() {
        let run = |acls: &Acls, user| acls.authorize(Some("a"), Action::RunTasks, Some(user));
        let advice = run(&closed(""), "web").unwrap_err().advice();
        let rule = advice.split_once("grants it: ").unwrap().1;
        let acls = closed(&format!(r#", "run_tasks": [{rule}]"#));
        assert!(run(&acls, "web").is_ok() && run(&acls, "root").is_err());
        let unknown = acls.authorize_unknown(Some("a"), Action::RunTasks);
        assert_eq!(unknown.unwrap_err().advice(), "");
    }

    #[test]
    fn a_member_is_told_the_command() {
        let refused =
            closed("").authorize(Some("teams/shop/ann"), Action::UseHostPaths, Some("/a b"));
        let text = format!("{:#}", refused.unwrap_err());
        assert!(
            text.ends_with("`mesos teams allow shop use_host_paths '/a b'`"),
            "{text}"
        );
    }
}
