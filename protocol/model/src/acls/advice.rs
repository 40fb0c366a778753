//! The way to grant a right that was refused. People follow such advice, so it names only rights that are listed as narrow.

use serde_json::json;

use super::{Action, PORT_PREFIX, PUBLISH_PORTS, Unauthorized};

/// The folders below which hosts keep the data of applications. Any other may have files of the system or of Mesos.
const DATA_FOLDERS: [&str; 4] = ["/data/", "/media/", "/mnt/", "/srv/"];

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
        match (&self.teams, &self.principal) {
            (Some(teams), _) => self.advise_member(teams),
            (None, Some(principal)) if self.is_narrow() && self.rule != Some(0) => {
                self.advise_rule(principal)
            }
            (None, _) => String::new(),
        }
    }

    /// Returns whether the right is known to give no more than what was refused.
    fn is_narrow(&self) -> bool {
        let Some(object) = self.object.as_deref() else {
            return self.action == Action::ViewFlags;
        };
        match self.action {
            // A rule would take the last character for a wildcard.
            _ if object.ends_with(['%', '*']) => false,
            Action::DeployAsUsers | Action::RunTasks => {
                object.starts_with(char::is_alphabetic)
                    && !object.contains(':')
                    && !is_of_others(object)
            }
            Action::DeployPrivileged => object.starts_with(PORT_PREFIX),
            Action::UseHostPaths => DATA_FOLDERS.iter().any(|it| object.starts_with(it)),
            Action::CreateVolumes | Action::RegisterFrameworks | Action::ReserveResources => {
                !is_of_others(object)
            }
            Action::ChangeGroups
            | Action::UseLimits
            | Action::UseSecrets
            | Action::UseServices
            | Action::ViewGroups => true,
            _ => false,
        }
    }

    /// Returns the advice for a member of these teams. It gives no team the tasks or secrets of another.
    fn advise_member(&self, teams: &[String]) -> String {
        let (action, object) = (self.action, self.object.as_deref().unwrap_or_default());
        let grant = |team: &str, right: &str, object: &str| {
            format!(
                ". An administrator grants it by `mesos teams allow {team} {right} {}`",
                quote(object)
            )
        };
        match (action, teams) {
            (Action::UseHostPaths | Action::UseLimits | Action::UseServices, [team])
                if self.is_narrow() =>
            {
                grant(team, &action.to_string(), object)
            }
            (Action::DeployPrivileged, [team]) if self.is_narrow() => {
                grant(team, PUBLISH_PORTS, object.trim_start_matches(PORT_PREFIX))
            }
            (Action::RegisterFrameworks | Action::RunTasks, [_, ..]) => {
                ". Deploy a job, and `mesos trigger` it".to_owned()
            }
            (Action::DeployAsUsers, [_, ..]) => {
                ". Leave 'user' out, or name a user of an image that has no path of the host"
                    .to_owned()
            }
            (Action::ChangeGroups | Action::ViewGroups, [_, ..]) => {
                format!(
                    ". The names of your team begin with '{}/'",
                    teams.join("/' or '")
                )
            }
            _ => ". Ask an administrator".to_owned(),
        }
    }

    fn advise_rule(&self, principal: &str) -> String {
        let (action, object) = (self.action, self.object.as_deref());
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

/// Returns whether a user or a role has the files and volumes of others: those of the machine, the scheduler or a team.
fn is_of_others(name: &str) -> bool {
    let top = name.split('/').next().unwrap_or(name);
    matches!(top, "root" | "scheduler" | "teams")
        || name.starts_with("team-")
        || name.starts_with("mesos-")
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
        for user in ["root", "0", "team-blog", "mesos-proxy"] {
            assert_eq!(run(&acls, user).unwrap_err().advice(), "");
        }
        let unknown = acls.authorize_unknown(Some("a"), Action::RunTasks);
        assert_eq!(unknown.unwrap_err().advice(), "");
    }

    #[test]
    fn a_member_is_told_only_commands_that_grant_little() {
        for (action, object, command) in [
            (
                Action::UseHostPaths,
                "/srv/a b",
                Some("mesos teams allow shop use_host_paths '/srv/a b'"),
            ),
            (
                Action::DeployPrivileged,
                "port:80",
                Some("mesos teams allow shop publish_ports 80"),
            ),
            (Action::UseHostPaths, "/etc/mesos", None),
            (Action::DeployPrivileged, "shop", None),
            (Action::TeardownFrameworks, "scheduler", None),
            (Action::AccessSandboxes, "nobody", None),
            (Action::ChangeGroups, "blog", None),
            (Action::UseSecrets, "blog", None),
        ] {
            let refused = closed("").authorize(Some("teams/shop/ann"), action, Some(object));
            assert_eq!(refused.unwrap_err().advice().split('`').nth(1), command);
        }
    }
}
