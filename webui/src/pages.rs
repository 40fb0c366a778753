//! The pages of the cluster, of its lists, and of one agent, framework or task.
//!
//! In each, `root` is the address of the daemon's `/` as seen from the page, such as `../`. All links
//! begin with it. `now` is the time of the response, and all times are in seconds since 1970.

use askama::Template;
use messages::v1::{TaskState, TaskStatus};
use serde_json::json;

use crate::format::{ago, amount, megabytes};
use crate::{Cell, FrameworkRow, Graphs, Table};

/// The overview at the master's `/`.
#[derive(Debug, Clone, Default, Template)]
#[template(path = "overview.html")]
pub struct ClusterView {
    /// Name of the cluster, if configured.
    pub cluster: Option<String>,
    /// Whether anybody can run tasks without credentials.
    pub is_open: bool,
    /// Address of the leading master: `host:port`.
    pub leader: String,
    /// Version of the master.
    pub version: String,
    /// Start time of the master.
    pub started: f64,
    /// Time of the master's election, or `None` while it recovers.
    pub elected: Option<f64>,
    /// Number of agents whose resources can be offered.
    pub agents_active: usize,
    /// Number of connected agents that are deactivated, draining or drained.
    pub agents_out_of_service: usize,
    /// Number of agents that are disconnected, unreachable, or not back after a failover.
    pub agents_missing: usize,
    /// Number of tasks by state.
    pub tasks: Tasks,
    /// Resources of all agents together.
    pub resources: Vec<ResourceRow>,
    /// The first agents.
    pub agents: Table,
    /// The first frameworks.
    pub frameworks: Table,
    /// The tasks that use most memory.
    pub active_tasks: Table,
    /// The tasks that have ended last.
    pub completed_tasks: Table,
    /// Number of connected agents whose usage is not known.
    pub silent_agents: usize,
    /// The text that the tables are filtered by. Empty for all.
    pub search: String,
    /// Time of the response.
    pub now: f64,
    /// Beginning of all links.
    pub root: String,
}

/// Number of tasks by state.
#[derive(Debug, Clone, Copy, Default)]
#[expect(
    missing_docs,
    reason = "each field counts the tasks in the state with its name"
)]
pub struct Tasks {
    pub staging: u64,
    pub starting: u64,
    pub running: u64,
    pub killing: u64,
    pub finished: u64,
    pub killed: u64,
    pub failed: u64,
    pub lost: u64,
    pub unreachable: u64,
}

impl Tasks {
    /// Returns the states other than running, each with its count and whether that is a sign of trouble.
    pub(crate) fn others(&self) -> [(&'static str, u64, bool); 8] {
        [
            ("staging", self.staging, false),
            ("starting", self.starting, false),
            ("killing", self.killing, false),
            ("finished", self.finished, false),
            ("killed", self.killed, false),
            ("failed", self.failed, self.failed > 0),
            ("lost", self.lost, self.lost > 0),
            ("unreachable", self.unreachable, self.unreachable > 0),
        ]
    }
}

/// A resource of the cluster or of an agent. Memory and disk are in MB.
#[derive(Debug, Clone)]
pub struct ResourceRow {
    /// Name, such as `cpus`.
    pub name: String,
    /// Total amount.
    pub total: f64,
    /// Amount allocated to tasks and executors.
    pub used: f64,
    /// Amount currently offered.
    pub offered: f64,
}

impl ResourceRow {
    pub(crate) fn percent(&self, part: f64) -> f64 {
        if self.total > 0.0 {
            (part / self.total * 100.0).clamp(0.0, 100.0)
        } else {
            0.0
        }
    }

    pub(crate) fn show(&self, value: f64) -> String {
        match self.name.as_str() {
            "mem" | "disk" => megabytes(value),
            _ => amount(value),
        }
    }

    pub(crate) fn idle(&self) -> f64 {
        (self.total - self.used - self.offered).max(0.0)
    }
}

/// The page of all agents, frameworks or tasks.
#[derive(Debug, Clone, Template)]
#[template(path = "list.html")]
pub struct ListView {
    /// The heading.
    pub title: &'static str,
    /// The rows.
    pub table: Table,
    /// Number of connected agents whose usage is not known.
    pub silent_agents: usize,
    /// Beginning of all links.
    pub root: String,
}

/// The master's page of an agent.
#[derive(Debug, Clone, Template)]
#[template(path = "agent.html")]
pub struct AgentView {
    /// Agent ID.
    pub id: String,
    /// Host name.
    pub hostname: String,
    /// State, as a word in lower case.
    pub state: String,
    /// The reason why the agent is missing, if it is.
    pub absence: Option<String>,
    /// Names and values of its address, version, attributes and so on.
    pub facts: Vec<(String, String)>,
    /// Its resources. Those of a missing agent are not known.
    pub resources: Vec<ResourceRow>,
    /// The last minutes of its machine.
    pub usage: Graphs,
    /// Its tasks.
    pub table: Table,
    /// The next scheduler that should move its tasks away before a drain.
    pub scheduler: Option<FrameworkRow>,
    /// The IDs of the schedulers whose pages the user has visited for that, with commas.
    pub visited: String,
    /// Beginning of all links.
    pub root: String,
}

impl AgentView {
    /// Returns the URL of the scheduler that a drain begins with.
    fn scheduler_url(&self) -> Option<String> {
        Some(
            self.scheduler
                .as_ref()?
                .href(&self.root)?
                .trim_end_matches('/')
                .to_owned(),
        )
    }

    /// Returns an operator's call for this agent, such as `drain_agent`.
    fn call(&self, name: &str) -> String {
        json!({"type": name.to_uppercase(), name: {"agent_id": {"value": self.id}}}).to_string()
    }
}

/// The page at an agent's own `/`.
#[derive(Debug, Clone, Template)]
#[template(path = "machine.html")]
pub struct MachineView {
    /// Host name.
    pub hostname: String,
    /// State, as a word in lower case.
    pub state: &'static str,
    /// The reason why the agent gets no tasks, if there is one.
    pub trouble: Option<String>,
    /// Address of the master's `/`, if a master is known.
    pub master_url: Option<String>,
    /// Names and values of its ID, version, attributes and so on.
    pub facts: Vec<(String, String)>,
    /// Its resources.
    pub resources: Vec<ResourceRow>,
    /// The last minutes of its machine.
    pub usage: Graphs,
    /// Its tasks.
    pub table: Table,
    /// Beginning of all links.
    pub root: String,
}

/// The page of a framework.
#[derive(Debug, Clone, Template)]
#[template(path = "framework.html")]
pub struct FrameworkView {
    /// The framework, as in the list.
    pub row: FrameworkRow,
    /// Number of offers that it holds.
    pub offers: usize,
    /// Whether it has ended.
    pub has_ended: bool,
    /// Its tasks.
    pub table: Table,
    /// Time of the response.
    pub now: f64,
    /// Beginning of all links.
    pub root: String,
}

impl FrameworkView {
    /// Returns the call that removes the framework.
    pub(crate) fn teardown(&self) -> String {
        let teardown = json!({"framework_id": {"value": self.row.id}});
        json!({"type": "TEARDOWN", "teardown": teardown}).to_string()
    }
}

/// The page of a task.
#[derive(Debug, Clone, Template)]
#[template(path = "task.html")]
pub struct TaskView {
    /// Task ID.
    pub id: String,
    /// Name of the task.
    pub name: String,
    /// Framework ID.
    pub framework_id: String,
    /// Name of the framework.
    pub framework: String,
    /// Agent ID.
    pub agent_id: String,
    /// Host name of the agent.
    pub host: String,
    /// The state.
    pub state: TaskState,
    /// The latest status.
    pub status: Option<TaskStatus>,
    /// Whether it has not ended.
    pub is_active: bool,
    /// Whether the page offers a shell in its container.
    pub has_shell: bool,
    /// Its command line, if it is known and the client may see it.
    pub command: Option<String>,
    /// Names and values of its resources, image, ports, health and so on.
    pub facts: Vec<(String, String)>,
    /// Its last minutes.
    pub usage: Graphs,
    /// Its states, oldest first.
    pub history: Vec<HistoryEntry>,
    /// Path of its sandbox on the agent.
    pub sandbox: String,
    /// Time of the response.
    pub now: f64,
    /// Beginning of all links.
    pub root: String,
}

impl TaskView {
    pub(crate) fn badge(&self) -> Cell {
        crate::tasks::state(self.state, self.status.as_ref())
    }

    /// Returns the call that kills the task.
    pub(crate) fn kill(&self) -> String {
        let (framework, task) = (&self.framework_id, &self.id);
        let kill = json!({"framework_id": {"value": framework}, "task_id": {"value": task}});
        json!({"type": "KILL_TASK", "kill_task": kill}).to_string()
    }
}

/// A state of a task.
#[derive(Debug, Clone)]
pub struct HistoryEntry {
    /// Time of the status.
    pub time: f64,
    /// The state and its reason, in words.
    pub text: String,
}

/// The page of an agent, framework or task that the master doesn't know.
#[derive(Debug, Clone, Template)]
#[template(path = "unknown.html")]
pub struct UnknownView {
    /// `agent`, `framework` or `task`.
    pub kind: &'static str,
    /// Beginning of all links.
    pub root: String,
}

/// Formats the time from an event until now, for templates.
pub(crate) fn since(now: &f64, time: &f64) -> String {
    ago(now - time)
}

/// Renders a page. This fails only if a value's `Display` fails.
pub fn render(page: &impl Template) -> String {
    page.render().unwrap_or_else(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Frame, Query, framework_table};

    #[test]
    fn an_empty_cluster_has_placeholders() {
        let page = render(&ClusterView::default());
        for words in [
            "No agents yet",
            "No frameworks yet",
            "No active tasks",
            "--cluster",
        ] {
            assert!(page.contains(words), "{words}");
        }
    }

    #[test]
    fn text_from_frameworks_is_escaped() {
        let framework = FrameworkRow {
            id: "F/1\"".to_owned(),
            name: "<script>alert(1)</script>".to_owned(),
            url: Some("javascript:alert(1)".to_owned()),
            user: "root".to_owned(),
            roles: "*".to_owned(),
            state: "active",
            tasks: 0,
            cpus: 0.0,
            mem: 0.0,
            registered: 0.0,
        };
        let (root, now) = (Some("./"), 0.0);
        let rows = [framework].into_iter();
        let page = render(&ClusterView {
            frameworks: framework_table(rows, &Query::default(), &Frame { root, now }),
            ..ClusterView::default()
        });
        assert!(page.contains("\"./framework/F%2F1%22\""), "{page}");
        assert!(!page.contains("<script>alert"));
        assert!(!page.contains("href=\"javascript"));
    }

    #[test]
    fn resources_are_shown_in_suitable_units() {
        let mem = ResourceRow {
            name: "mem".to_owned(),
            total: 2048.0,
            used: 512.0,
            offered: 512.0,
        };
        let page = render(&ClusterView {
            resources: vec![mem],
            ..ClusterView::default()
        });
        assert!(page.contains("2 GB") && page.contains("512 MB"), "{page}");
        assert!(page.contains("width:25%"), "{page}");
    }
}
