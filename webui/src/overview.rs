//! The overview page at `/`.

use askama::Template;

use crate::format::{ago, amount, megabytes};

/// Data of the overview page. Times are in seconds since 1970, memory and disk in MB.
#[derive(Debug, Clone, Default)]
pub struct Overview {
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
    /// Number of registered agents whose resources cannot be offered.
    pub agents_inactive: usize,
    /// Number of unreachable agents.
    pub agents_unreachable: usize,
    /// Number of tasks by state.
    pub tasks: Tasks,
    /// Resources of all agents together.
    pub resources: Vec<ResourceRow>,
    /// Registered agents.
    pub agents: Vec<AgentRow>,
    /// Registered frameworks.
    pub frameworks: Vec<FrameworkRow>,
    /// Tasks that have not ended.
    pub active_tasks: Vec<TaskRow>,
    /// Tasks that have ended, newest first.
    pub completed_tasks: Vec<TaskRow>,
    /// Number of omitted rows for each of the four lists above.
    pub cut: [usize; 4],
    /// The text that the lists are filtered by. Empty for all.
    pub search: String,
    /// Time of the response.
    pub now: f64,
    /// Address of the master's `/` as seen from this page, such as `../`. All links begin with it.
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

/// A resource of the whole cluster.
#[derive(Debug, Clone)]
pub struct ResourceRow {
    /// Name, such as `cpus`.
    pub name: String,
    /// Total amount.
    pub total: f64,
    /// Amount used by tasks and executors.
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

/// An agent in the list.
#[derive(Debug, Clone)]
pub struct AgentRow {
    /// Agent ID.
    pub id: String,
    /// Host name.
    pub hostname: String,
    /// Address: `ip:port`.
    pub address: String,
    /// State, such as `Active`.
    pub state: &'static str,
    /// Resources of the agent.
    pub resources: Vec<ResourceRow>,
    /// Number of running tasks.
    pub tasks: usize,
    /// Time of the registration.
    pub registered: f64,
}

/// A framework in the list.
#[derive(Debug, Clone)]
pub struct FrameworkRow {
    /// Framework ID.
    pub id: String,
    /// Name of the framework.
    pub name: String,
    /// URL of the framework's own web page, if it has one.
    pub url: Option<String>,
    /// User that runs its tasks.
    pub user: String,
    /// Roles of the framework.
    pub roles: String,
    /// State, such as `Active`.
    pub state: &'static str,
    /// Number of active tasks.
    pub tasks: usize,
    /// Allocated CPUs.
    pub cpus: f64,
    /// Allocated memory.
    pub mem: f64,
    /// Time of the subscription.
    pub registered: f64,
}

impl FrameworkRow {
    /// Returns the framework's URL if it is HTTP or HTTPS. Other schemes could run scripts.
    pub(crate) fn link(&self) -> Option<&str> {
        self.url
            .as_deref()
            .filter(|url| url.starts_with("http://") || url.starts_with("https://"))
    }
}

/// A task in a list.
#[derive(Debug, Clone)]
pub struct TaskRow {
    /// Task ID.
    pub id: String,
    /// Name of the task.
    pub name: String,
    /// Name of the framework.
    pub framework: String,
    /// Framework ID.
    pub framework_id: String,
    /// State, such as `TASK_RUNNING`.
    pub state: &'static str,
    /// Whether the task runs and fails its health check.
    pub is_unhealthy: bool,
    /// The reason of the state, in words.
    pub reason: String,
    /// Host name of the agent.
    pub host: String,
    /// Agent ID.
    pub agent_id: String,
    /// Allocated CPUs.
    pub cpus: f64,
    /// Allocated memory.
    pub mem: f64,
    /// Time of the last state change, if known.
    pub since: Option<f64>,
}

impl TaskRow {
    /// Returns the state as a word, such as `running`. Also used as a CSS class.
    pub(crate) fn word(&self) -> String {
        self.state.trim_start_matches("TASK_").to_lowercase()
    }
}

#[derive(Template)]
#[template(path = "overview.html")]
struct Page<'a> {
    it: &'a Overview,
}

impl Page<'_> {
    fn title(&self) -> &str {
        self.it.cluster.as_deref().unwrap_or("Mesos")
    }

    fn since(&self, time: &f64) -> String {
        ago(self.it.now - time)
    }

    fn cut(&self, list: usize) -> usize {
        self.it.cut.get(list).copied().unwrap_or_default()
    }
}

/// Renders the overview page.
pub fn render(overview: &Overview) -> String {
    // Rendering to a string fails only if a value's `Display` fails.
    Page { it: overview }
        .render()
        .unwrap_or_else(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_cluster_has_placeholders() {
        let page = render(&Overview::default());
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
            id: "f".to_owned(),
            name: "<script>alert(1)</script>".to_owned(),
            url: Some("javascript:alert(1)".to_owned()),
            user: "root".to_owned(),
            roles: "*".to_owned(),
            state: "Active",
            tasks: 0,
            cpus: 0.0,
            mem: 0.0,
            registered: 0.0,
        };
        let page = render(&Overview {
            frameworks: vec![framework],
            ..Overview::default()
        });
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
        let page = render(&Overview {
            resources: vec![mem],
            ..Overview::default()
        });
        assert!(page.contains("2 GB") && page.contains("512 MB"), "{page}");
        assert!(page.contains("width:25%"), "{page}");
    }
}
