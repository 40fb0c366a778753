//! `mesos top`.

use std::error::Error;
use std::fmt::Write as _;
use std::time::Duration;

use clap::Args;
use client::cluster::{Cluster, ClusterError};
use extensions::task_names::TaskName;
use futures_util::future::join_all;
use model::usage::{Amounts, ClusterUsage, TaskUsage};
use runtime_core::percent::encode;

use crate::agent_name::{find_agent, id_of};
use crate::commands::usage::{self, Measure, agent_query, task_query};
use crate::commands::watch;
use crate::find;
use crate::output::hints::program;
use crate::output::{note, print, print_text};
use crate::scheduler::by_name::is_listed;
use crate::table::Narrowing;

/// Time between two tables of `--watch`. Agents take a sample as often.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of rows with a graph. Each costs a request.
const MAX_GRAPHS: usize = 30;

/// Maximum number of rows that the master returns.
const MAX_ROWS: u16 = 1000;

/// Number of characters of a graph.
const GRAPH_WIDTH: usize = 15;

/// Lists the tasks or agents that use most.
#[derive(Debug, Args)]
pub(crate) struct Top {
    /// Only tasks of this service, job, instance or group, or with this name.
    name: Option<String>,
    /// Lists agents instead of tasks.
    #[arg(long, conflicts_with_all = ["framework", "name"])]
    agents: bool,
    /// The figure to sort by, and to show as a graph.
    #[arg(short, long, value_enum, default_value = "mem")]
    sort: Measure,
    /// Number of rows, at most 1000.
    #[arg(short = 'n', long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    /// Only tasks of this framework: its name or ID.
    #[arg(long)]
    framework: Option<String>,
    /// Only this agent and its tasks: its host name or ID.
    #[arg(long)]
    host: Option<String>,
    /// Repeats the list until you type q.
    #[arg(short, long)]
    watch: bool,
    /// Prints JSON with tasks and agents, in processors and bytes.
    #[arg(long, conflicts_with = "watch")]
    json: bool,
}

impl Top {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if self.agents && self.sort == Measure::Throttled {
            return Err("Only tasks are throttled. Leave out --agents, or sort by cpu".into());
        }
        let query = self.query(cluster).await?;
        let usage = self.usage(cluster, &query).await?;
        if self.json {
            return print(format!("{}\n", serde_json::to_string(&usage)?).as_bytes());
        }
        let text = self.text(cluster, &usage).await?;
        if !self.watch {
            return print_text(&text);
        }
        let next = async || {
            // The master may be failing over.
            Ok(match self.usage(cluster, &query).await {
                Ok(usage) => format!("\n{}", self.text(cluster, &usage).await?),
                Err(error) => format!("\n{error}\n"),
            })
        };
        watch::repeat(WATCH_INTERVAL, format!("\n{text}"), next).await
    }

    /// Returns the rows that a query and the name select.
    async fn usage(&self, cluster: &Cluster, query: &str) -> Result<ClusterUsage, Box<dyn Error>> {
        let Some(text) = &self.name else {
            return latest(cluster, query).await;
        };
        let mut usage = latest(cluster, &format!("{query}&name={}", encode(text))).await?;
        if usage.tasks.is_empty() {
            usage = latest(cluster, query).await?;
        }
        if usage.tasks.len() < usage.tasks_total {
            note(&format!(
                "Only the first {MAX_ROWS} tasks were searched. --framework and --host narrow the search."
            ));
        }
        usage
            .tasks
            .retain(|it| is_listed(text, &it.task_id, &it.name, name_of(it)));
        usage.tasks_total = usage.tasks.len();
        usage.tasks.truncate(self.limit.into());
        Ok(usage)
    }

    async fn query(&self, cluster: &Cluster) -> Result<String, Box<dyn Error>> {
        // The master can't select by every kind of name, and earlier ones by none.
        let limit = self.name.as_ref().map_or(self.limit, |_| MAX_ROWS);
        let mut query = format!("sort={}&limit={limit}", self.sort.key());
        if let Some(name) = &self.framework {
            let frameworks = cluster.frameworks().await?;
            let info = &find::named_framework(&frameworks, name)?.framework_info;
            let id = info.id.as_ref().map_or("", |id| &id.value);
            write!(query, "&framework_id={}", encode(id))?;
        }
        if let Some(name) = &self.host {
            let agent = find_agent(cluster, name).await?;
            write!(query, "&{}", agent_query(id_of(&agent)))?;
        }
        Ok(query)
    }

    async fn text(
        &self,
        cluster: &Cluster,
        usage: &ClusterUsage,
    ) -> Result<String, Box<dyn Error>> {
        let (mut text, shown, total) = match self.agents {
            true => (
                self.agent_table(cluster, usage).await,
                usage.agents.len(),
                usage.agents_total,
            ),
            false => (
                self.task_table(cluster, usage).await,
                usage.tasks.len(),
                usage.tasks_total,
            ),
        };
        if shown < total {
            writeln!(text, "These are {shown} of {total}. --limit shows more.")?;
        }
        if !self.agents && usage.tasks.iter().any(|it| it.is_shared) {
            writeln!(
                text,
                "* The use is that of an executor, divided equally among its tasks."
            )?;
        }
        let silent = usage.agents_total.saturating_sub(usage.agents_reporting);
        if silent > 0 {
            writeln!(
                text,
                "{silent} of {} agents have not reported. They hang, or run Apache Mesos. See `{} doctor`",
                usage.agents_total,
                program()
            )?;
        }
        Ok(text)
    }

    async fn task_table(&self, cluster: &Cluster, usage: &ClusterUsage) -> String {
        let rows = usage
            .tasks
            .iter()
            .enumerate()
            .map(|(row, task)| async move {
                let beside = |measure: Measure| measure.beside(&task.used, &task.requested);
                let query = task_query(&task.framework_id, &task.task_id);
                let name = name_of(task).map_or_else(|| task.name.clone(), |it| it.to_string());
                [
                    format!("{name}{}", if task.is_shared { "*" } else { "" }),
                    task.hostname.clone(),
                    beside(Measure::Cpu),
                    beside(Measure::Mem),
                    beside(Measure::Disk),
                    beside(Measure::Throttled),
                    self.graph(cluster, row, &query, &task.requested).await,
                    task.task_id.clone(),
                ]
            });
        let graph = self.graph_title();
        let titles = [
            "NAME",
            "HOST",
            "CPUS",
            "MEMORY",
            "DISK",
            "THROTTLED",
            &graph,
            "ID",
        ];
        let optional = [
            ("ID", true),
            ("THROTTLED", self.sort != Measure::Throttled),
            ("DISK", self.sort != Measure::Disk),
            (&graph, true),
        ];
        let optional = optional.into_iter().filter(|it| it.1).map(|it| it.0);
        let narrowing = Narrowing {
            hide_first: &Vec::from_iter(optional),
            cut: &[],
        };
        narrowing.table(titles, &join_all(rows).await)
    }

    async fn agent_table(&self, cluster: &Cluster, usage: &ClusterUsage) -> String {
        let rows = usage
            .agents
            .iter()
            .enumerate()
            .map(|(row, agent)| async move {
                // The use is that of the whole machine, which may offer only a part.
                let used = |measure: Measure| measure.format(measure.of(&agent.used));
                let requested = |measure: Measure| {
                    let [part, all] = [&agent.requested, &agent.total]
                        .map(|it| measure.format(measure.among(it).or(Some(0.0))));
                    format!("{part} of {all}")
                };
                let query = agent_query(&agent.agent_id);
                [
                    agent.hostname.clone(),
                    used(Measure::Cpu),
                    requested(Measure::Cpu),
                    used(Measure::Mem),
                    requested(Measure::Mem),
                    used(Measure::Disk),
                    requested(Measure::Disk),
                    self.graph(cluster, row, &query, &agent.total).await,
                ]
            });
        let (graph, asked) = (self.graph_title(), "REQUESTED");
        let titles = [
            "HOST", "CPUS", asked, "MEMORY", asked, "DISK", asked, &graph,
        ];
        let narrowing = Narrowing {
            hide_first: &[&graph],
            cut: &[],
        };
        narrowing.table(titles, &join_all(rows).await)
    }

    fn graph_title(&self) -> String {
        format!("{} HISTORY", self.sort.title().to_uppercase())
    }

    /// Returns the graph of a row. It is empty if the agent doesn't report.
    async fn graph(&self, cluster: &Cluster, row: usize, query: &str, scale: &Amounts) -> String {
        if row >= MAX_GRAPHS {
            return String::new();
        }
        let history = usage::history(cluster, query).await.unwrap_or_default();
        self.sort.graph(&history, scale, GRAPH_WIDTH)
    }
}

fn name_of(task: &TaskUsage) -> Option<TaskName> {
    TaskName::from_wire(&task.task_id, &task.name)
}

async fn latest(cluster: &Cluster, query: &str) -> Result<ClusterUsage, Box<dyn Error>> {
    usage::latest(cluster, query).await.map_err(|error| match error {
        ClusterError::Refused { status: 404, .. } => {
            "This master doesn't collect the use of resources. Each agent has it at /monitor/statistics"
                .into()
        }
        error => error.into(),
    })
}
