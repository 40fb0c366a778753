//! `mesos agents`.

use std::error::Error;
use std::fmt::Write as _;

use clap::Args;
use client::cluster::Cluster;
use master_core::views::{Absence, MissingAgent};
use messages::v1::master::response::get_agents::Agent;
use model::Resources;
use webui::format::{ago, amount, megabytes};

use crate::agent_name::{describe, id_of, machine_name, missing};
use crate::commands::{drain, now};
use crate::output::hints::program;
use crate::output::{print, print_json, print_text, some_of};
use crate::table::table;

/// Maximum number of missing agents that are explained below the list.
const MAX_EXPLAINED: usize = 10;

/// Lists agents.
#[derive(Debug, Args)]
pub(crate) struct Agents {
    /// Lists only the agents that the master has no connection to, with the reason.
    #[arg(long)]
    missing: bool,
    /// Prints JSON: the registered agents in the form of the operator API, or the missing ones.
    #[arg(long)]
    json: bool,
}

impl Agents {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if self.missing {
            let missing = missing(cluster).await?;
            return match self.json {
                true => print(format!("{}\n", serde_json::to_string(&missing)?).as_bytes()),
                false => print_text(&reasons(&missing)),
            };
        }
        let agents = cluster.agents().await?.agents;
        if self.json {
            return print_json(&agents);
        }
        let missing = missing(cluster).await?;
        let unregistered = missing
            .iter()
            .filter(|it| it.state != Absence::Disconnected);
        let unregistered = unregistered.map(|agent| {
            [
                host_of(agent).to_owned(),
                agent.state.name().to_owned(),
                duration(agent),
                "-".to_owned(),
                "-".to_owned(),
                "-".to_owned(),
                agent.name.as_deref().unwrap_or("-").to_owned(),
                agent.id.to_string(),
            ]
        });
        let rows: Vec<_> = agents.iter().map(row).chain(unregistered).collect();
        let titles = [
            "HOST",
            "STATE",
            "FOR",
            "CPUS USED",
            "MEMORY USED",
            "VERSION",
            "NAME",
            "ID",
        ];
        let has_names = agents.iter().any(|it| machine_name(it).is_some())
            || missing.iter().any(|it| it.name.is_some());
        let table = if has_names {
            table(titles, &rows)
        } else {
            let rows: Vec<_> = rows.into_iter().map(without_name).collect();
            table(without_name(titles), &rows)
        };
        print_text(&(table + &explain(cluster, &missing).await?))
    }
}

fn without_name<T>([host, state, age, cpus, memory, version, _, id]: [T; 8]) -> [T; 7] {
    [host, state, age, cpus, memory, version, id]
}

fn host_of(agent: &MissingAgent) -> &str {
    agent.hostname.as_deref().unwrap_or("?")
}

fn duration(agent: &MissingAgent) -> String {
    agent
        .since
        .map_or("-".to_owned(), |since| ago(now() - since))
}

fn row(agent: &Agent) -> [String; 8] {
    let total = Resources::from_proto_lossy(&agent.total_resources);
    let used = Resources::from_proto_lossy(&agent.allocated_resources);
    let share = |name, format: fn(f64) -> String| {
        let [used, total] = [&used, &total].map(|it| format(it.scalar(name).to_f64()));
        format!("{used} of {total}")
    };
    let registered = agent.registered_time.as_ref();
    [
        agent.agent_info.hostname.clone(),
        drain::state_word(agent).to_owned(),
        ago(now() - registered.map_or(0, |it| it.nanoseconds) as f64 / 1e9),
        share("cpus", amount),
        share("mem", megabytes),
        agent.version.clone(),
        machine_name(agent).unwrap_or("-").to_owned(),
        id_of(agent).to_owned(),
    ]
}

fn reasons(missing: &[MissingAgent]) -> String {
    let rows = missing.iter().map(|agent| {
        [
            extensions::machine_names::label(agent.name.as_deref(), host_of(agent)),
            agent.state.name().to_owned(),
            duration(agent),
            agent.tasks.to_string(),
            agent.reason.clone(),
            agent.id.to_string(),
        ]
    });
    let titles = ["HOST", "STATE", "FOR", "TASKS", "REASON", "ID"];
    table(titles, &Vec::from_iter(rows))
}

/// Returns a line for each of the first missing agents, with its reason and its tasks.
async fn explain(cluster: &Cluster, missing: &[MissingAgent]) -> Result<String, Box<dyn Error>> {
    let explained = missing.get(..MAX_EXPLAINED).unwrap_or(missing);
    let tasks = match explained.iter().any(|it| it.tasks > 0) {
        true => cluster.tasks().await?,
        false => Default::default(),
    };
    let mut text = String::new();
    for agent in explained {
        write!(text, "\n{}", describe(agent))?;
        let all = tasks.tasks.iter().chain(&tasks.unreachable_tasks);
        let own = all.filter(|it| it.agent_id.value == agent.id.as_str());
        let names: Vec<_> = own
            .map(|task| extensions::task_names::shown(task).into_owned())
            .collect();
        if !names.is_empty() {
            write!(text, " Its tasks: {}", some_of(&names))?;
        }
    }
    if missing.len() > explained.len() {
        write!(
            text,
            "\n`{} agents --missing` lists all {}.",
            program(),
            missing.len()
        )?;
    }
    Ok(if text.is_empty() { text } else { text + "\n" })
}
