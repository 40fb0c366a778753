//! The rights that endpoints need with `--close_unlisted_endpoints`. A new endpoint is closed until it is listed here.

use model::acls::Action;

/// The endpoints that every login may call: each applies the rules itself, or shows nothing that they could hide.
#[rustfmt::skip]
const FOR_ALL_LOGINS: &[&str] = &[
    // Several daemons have these. The empty path is the front page, and a path without an endpoint.
    "", "/api/v1", "/assets", "/files/browse", "/files/download", "/files/read", "/health", "/help", "/knock", "/state", "/version",
    "/executor-actors", "/files/output",
    // The master.
    "/agent", "/api/v1/scheduler", "/create-volumes", "/destroy-volumes", "/election", "/explain", "/framework",
    "/frameworks", "/machine/down", "/machine/up", "/maintenance/schedule", "/maintenance/status", "/missing-agents",
    "/own-teams", "/quota", "/redirect", "/reserve", "/roles", "/shell", "/shell/input", "/slaves", "/state-summary", "/task",
    "/task-command", "/tasks", "/team-usage", "/teardown", "/ui/agents", "/ui/frameworks", "/ui/maintenance", "/ui/masters",
    "/ui/roles", "/ui/services", "/ui/tasks", "/unreserve", "/usage", "/usage/history", "/weights",
    "/manual", "/ui/names", "/ui/scheduler",
    // The agent.
    "/api/v1/executor", "/api/v1/executor/containers", "/open-volumes",
    "/volumes/compare", "/volumes/export", "/volumes/import", "/volumes/usage",
    // The scheduler.
    "/candidates", "/deployments", "/evacuate", "/jobs", "/output", "/ping", "/proxies", "/scheduler", "/services",
    "/summary", "/teams", "/ui", "/v1", "/v1/scheduler", "/v2/apps", "/v2/deployments", "/v2/events", "/v2/groups", "/v2/info",
    "/v2/leader", "/v2/plugins", "/v2/pods", "/v2/queue", "/v2/tasks", "/v1/uploads", "/batches", "/v1/batches",
    "/cluster",
];

/// Returns the action and object that an endpoint needs, if Apache Mesos has no rule for it.
pub(super) fn right(path: &str) -> Option<(Action, Option<&str>)> {
    let object = match path {
        _ if FOR_ALL_LOGINS.contains(&path) => return None,
        // These only measure.
        "/__dropped__"
        | "/__peers__"
        | "/__processes__"
        | "/system/stats.json"
        | "/registrar(1)/registry" => "/metrics/snapshot",
        "/__trace__" => "/__actors__",
        _ => path,
    };
    Some((Action::GetEndpoints, Some(object)))
}
