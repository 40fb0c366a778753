//! Suggestions for mistyped names.

/// Minimum similarity of a suggestion, from 0 to 1. One wrong letter in three is above it.
const MIN_SIMILARITY: f64 = 0.6;

/// Returns the sentence that suggests the nearest of `known`, on a line of its own. Returns an empty
/// text if none is near.
pub(crate) fn did_you_mean<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let typed = typed.to_lowercase();
    let similarity = |name: &str| {
        // Spares the comparison of long IDs with a short name.
        let lengths = [name.len(), typed.len()].map(|length| length as f64);
        match lengths[0].min(lengths[1]) < MIN_SIMILARITY * lengths[0].max(lengths[1]) {
            true => 0.0,
            false => strsim::normalized_damerau_levenshtein(&name.to_lowercase(), &typed),
        }
    };
    let rated = known.into_iter().map(|name| (similarity(name), name));
    rated
        .filter(|(similarity, _)| *similarity >= MIN_SIMILARITY)
        .min_by(|a, b| b.0.total_cmp(&a.0))
        .map(|(_, name)| format!("\nDid you mean '{name}'?"))
        .unwrap_or_default()
}

/// Returns the advice for a command of Docker, Kubernetes or Nomad, on a line of its own.
pub(crate) fn instead_of(command: &str) -> Option<String> {
    let advice = match command {
        "apply" | "up" | "create" | "compose" => {
            "`mesos deploy FILE` starts services and jobs, also from a Compose file."
        }
        "plan" | "validate" | "diff" => {
            "`mesos deploy --dry-run FILE` checks a file, and shows what would change."
        }
        "rollout" => {
            "`mesos rollback NAME` undoes a change, and `mesos history NAME` lists the versions."
        }
        "alloc" => "`mesos ps` lists tasks, and `mesos logs NAME` prints their output.",
        "events" => {
            "`mesos history NAME` lists the changes, and `mesos why NAME` explains a failure."
        }
        "cp" => {
            "`mesos logs NAME --file=PATH` prints a file of a sandbox, and `mesos exec NAME cat PATH` one of a container."
        }
        "port-forward" | "port" | "expose" => {
            "`mesos addresses NAME` lists a service's ports, and `ports: [{publish: 8000}]` in its file opens one."
        }
        "reserve" | "unreserve" => "`mesos reservations add` and `remove` change reservations.",
        "stats" => "`mesos top` shows the use of resources.",
        "version" => "`mesos --version` prints the version.",
        "whoami" | "logout" => {
            "`mesos login` lists your logins, and `mesos login --remove=NAME` forgets one."
        }
        "list" | "ls" | "get" => "`mesos status` lists services and jobs, and `mesos ps` tasks.",
        "describe" => "`mesos why NAME` explains a service, job or task.",
        "down" => {
            "`mesos stop NAME` stops a project, and keeps its data. `mesos remove NAME` removes it."
        }
        "rm" | "delete" => "`mesos remove NAME` removes a service, job or group.",
        "node" | "nodes" => "`mesos agents` lists the machines.",
        _ => return None,
    };
    Some(format!("\n{advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_near_name_is_suggested() {
        let suggest = |typed| did_you_mean(typed, ["web", "worker", "workers", "database"]);
        assert_eq!(suggest("wbe"), "\nDid you mean 'web'?");
        assert_eq!(suggest("Wroker"), "\nDid you mean 'worker'?");
        assert_eq!(suggest("cache"), "");
        assert_eq!(suggest(""), "");
    }
}
