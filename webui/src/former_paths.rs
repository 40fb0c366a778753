//! Pages of earlier releases, which took their lists as rows. Each is shown as today's page.

#![allow(missing_docs, reason = "the fields are those of today's pages")]

use messages::v1::{TaskState, TaskStatus};
use model::usage::{Amounts, Sample};

use crate::format::{ago, amounts};
use crate::*;

#[derive(Debug, Clone, Default)]
pub struct Overview {
    pub cluster: Option<String>,
    pub is_open: bool,
    pub leader: String,
    pub version: String,
    pub started: f64,
    pub elected: Option<f64>,
    pub agents_active: usize,
    pub agents_inactive: usize,
    pub agents_unreachable: usize,
    pub tasks: Tasks,
    pub resources: Vec<ResourceRow>,
    pub agents: Vec<AgentRow>,
    pub frameworks: Vec<FrameworkRow>,
    pub active_tasks: Vec<TaskRow>,
    pub completed_tasks: Vec<TaskRow>,
    pub cut: [usize; 4],
    pub search: String,
    pub now: f64,
    pub root: String,
}

#[derive(Debug, Clone)]
pub struct AgentPage {
    pub row: AgentRow,
    pub version: String,
    pub domain: Option<(String, String)>,
    pub attributes: Vec<(String, String)>,
    pub active_tasks: Vec<TaskRow>,
    pub completed_tasks: Vec<TaskRow>,
    pub now: f64,
    pub root: String,
}

#[derive(Debug, Clone)]
pub struct FrameworkPage {
    pub row: FrameworkRow,
    pub offers: usize,
    pub has_ended: bool,
    pub active_tasks: Vec<TaskRow>,
    pub completed_tasks: Vec<TaskRow>,
    pub now: f64,
    pub root: String,
}

#[derive(Debug, Clone)]
pub struct TaskPage {
    pub row: TaskRow,
    pub is_active: bool,
    pub history: Vec<HistoryEntry>,
    pub sandbox: String,
    pub now: f64,
    pub root: String,
}

#[derive(Debug, Clone)]
pub struct TaskRow {
    pub id: String,
    pub name: String,
    pub framework: String,
    pub framework_id: String,
    pub state: &'static str,
    pub is_unhealthy: bool,
    pub reason: String,
    pub host: String,
    pub agent_id: String,
    pub cpus: f64,
    pub mem: f64,
    pub since: Option<f64>,
}

pub fn render_overview(it: &Overview) -> String {
    let (query, frame) = (Query::default(), frame(&it.root, it.now));
    render(&ClusterView {
        cluster: it.cluster.clone(),
        is_open: it.is_open,
        leader: it.leader.clone(),
        version: it.version.clone(),
        started: it.started,
        elected: it.elected,
        agents_active: it.agents_active,
        agents_out_of_service: it.agents_inactive,
        agents_missing: it.agents_unreachable,
        tasks: it.tasks,
        resources: it.resources.clone(),
        agents: agent_table(it.agents.iter(), &query, &frame),
        frameworks: framework_table(it.frameworks.iter().cloned(), &query, &frame),
        active_tasks: task_table(it.active_tasks.iter(), &query, &frame),
        completed_tasks: task_table(it.completed_tasks.iter(), &query, &frame),
        silent_agents: 0,
        search: it.search.clone(),
        now: it.now,
        root: it.root.clone(),
    })
}

impl AgentPage {
    pub fn render(&self) -> String {
        let mut facts = vec![
            ("Address".to_owned(), self.row.address.clone()),
            ("Version".to_owned(), self.version.clone()),
            ("Since".to_owned(), ago(self.now - self.row.registered)),
        ];
        if let Some((region, zone)) = self.domain.clone() {
            facts.extend([("Region".to_owned(), region), ("Zone".to_owned(), zone)]);
        }
        facts.extend(self.attributes.iter().cloned());
        let tasks = self.active_tasks.iter().chain(&self.completed_tasks);
        render(&AgentView {
            scheduler: None,
            visited: String::new(),
            id: self.row.id.clone(),
            hostname: self.row.hostname.clone(),
            state: self.row.state.to_lowercase(),
            absence: None,
            facts,
            resources: self.row.resources.clone(),
            usage: Graphs::default(),
            table: task_table(tasks, &Query::default(), &frame(&self.root, self.now)),
            root: self.root.clone(),
        })
    }
}

impl FrameworkPage {
    pub fn render(&self) -> String {
        let tasks = self.active_tasks.iter().chain(&self.completed_tasks);
        render(&FrameworkView {
            row: self.row.clone(),
            offers: self.offers,
            has_ended: self.has_ended,
            table: task_table(tasks, &Query::default(), &frame(&self.root, self.now)),
            now: self.now,
            root: self.root.clone(),
        })
    }
}

impl TaskPage {
    pub fn render(&self) -> String {
        let row = &self.row;
        let requested = amounts([("cpus", row.cpus), ("mem", row.mem)]);
        render(&TaskView {
            id: row.id.clone(),
            name: row.name.clone(),
            framework_id: row.framework_id.clone(),
            framework: row.framework.clone(),
            agent_id: row.agent_id.clone(),
            host: row.host.clone(),
            state: ListedTask::state(&row),
            status: ListedTask::status(&row),
            is_active: self.is_active,
            has_shell: false,
            command: None,
            facts: vec![("Requested".to_owned(), requested)],
            usage: Graphs::default(),
            history: self.history.clone(),
            sandbox: self.sandbox.clone(),
            now: self.now,
            root: self.root.clone(),
        })
    }
}

fn frame(root: &str, now: f64) -> Frame<'_> {
    let root = Some(root);
    Frame { root, now }
}

fn in_bytes(cpus: f64, mem: f64, disk: f64) -> Amounts {
    let bytes = |megabytes: f64| (megabytes * f64::from(1 << 20)) as u64;
    Amounts {
        cpus,
        mem_bytes: bytes(mem),
        disk_bytes: bytes(disk),
    }
}

fn part_of(row: &AgentRow, part: fn(&ResourceRow) -> f64) -> Amounts {
    let of = |name: &str| row.resources.iter().find(|it| it.name == name).map(part);
    let [cpus, mem, disk] = ["cpus", "mem", "disk"].map(|name| of(name).unwrap_or_default());
    in_bytes(cpus, mem, disk)
}

impl ListedTask for &TaskRow {
    fn task(&self) -> [&str; 2] {
        [&self.id, &self.name]
    }
    fn framework(&self) -> [&str; 2] {
        [&self.framework_id, &self.framework]
    }
    fn agent(&self) -> [&str; 2] {
        [&self.agent_id, &self.host]
    }
    fn state(&self) -> TaskState {
        TaskState::from_str_name(self.state).unwrap_or(TaskState::TaskUnknown)
    }
    fn status(&self) -> Option<TaskStatus> {
        Some(TaskStatus {
            state: ListedTask::state(self).into(),
            healthy: Some(!self.is_unhealthy),
            message: Some(self.reason.clone()),
            ..TaskStatus::default()
        })
    }
    fn changed(&self) -> Option<f64> {
        self.since
    }
    fn requested(&self) -> Amounts {
        in_bytes(self.cpus, self.mem, 0.0)
    }
    fn used(&self) -> Sample {
        Sample::default()
    }
}

impl ListedAgent for &AgentRow {
    fn agent(&self) -> [&str; 2] {
        [&self.id, &self.hostname]
    }
    fn address(&self) -> Option<String> {
        Some(self.address.clone())
    }
    fn state(&self) -> &'static str {
        self.state
    }
    fn absence(&self) -> Option<String> {
        None
    }
    fn since(&self) -> Option<f64> {
        Some(self.registered)
    }
    fn tasks(&self) -> usize {
        self.tasks
    }
    fn total(&self) -> Amounts {
        part_of(self, |it| it.total)
    }
    fn requested(&self) -> Amounts {
        part_of(self, |it| it.used)
    }
    fn used(&self) -> Sample {
        Sample::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_from_frameworks_are_escaped() {
        let row = TaskRow {
            id: "a'\"><script>".to_owned(),
            name: "n".to_owned(),
            framework: "f".to_owned(),
            framework_id: "F/1".to_owned(),
            state: "TASK_RUNNING",
            is_unhealthy: true,
            reason: String::new(),
            host: "h".to_owned(),
            agent_id: "S".to_owned(),
            cpus: 1.0,
            mem: 1.0,
            since: None,
        };
        let page = TaskPage {
            row,
            is_active: true,
            history: Vec::new(),
            sandbox: "/s".to_owned(),
            now: 0.0,
            root: "../../".to_owned(),
        };
        let text = page.render();
        assert!(!text.contains("><script>"), "{text}");
        assert!(text.contains("\"../../framework/F%2F1"), "{text}");
        assert!(text.contains("running, unhealthy"), "{text}");
    }
}
