//! `mesos inspect`.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt::Write as _;

use crate::find::{TaskArguments, is_active};
use clap::Args;
use client::cluster::Cluster;
use messages::v1::Task;
use messages::v1::master::response::get_agents::Agent;
use model::usage::{Amounts, History};
use model::{Resource, Resources, sandbox, task_reason};
use serde::Deserialize;
use webui::format::ago;

use crate::agent_name;
use crate::agent_name::id_of;
use crate::ask_agents::address_of;
use crate::commands::inventory::describe;
use crate::commands::lists::state_word;
use crate::commands::usage::{self, Measure, agent_query, task_query};
use crate::commands::{drain, now};
use crate::output::hints::{polish, program};
use crate::output::{print_json, print_text};
use crate::scheduler::by_name;
use crate::suggest::did_you_mean;
use crate::table::table;

/// Number of characters of a graph.
const GRAPH_WIDTH: usize = 36;

/// Shows a task or an agent.
#[derive(Debug, Args)]
#[command(mut_arg("task", |it| it.help("The name or ID of a task, service, job, instance or agent")))]
pub(crate) struct Inspect {
    #[command(flatten)]
    pub(super) task: TaskArguments,
    /// Prints JSON, in the form of the operator API.
    #[arg(long)]
    json: bool,
}

impl Inspect {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        let agents = cluster.agents().await?.agents;
        let error = match by_name::one_task(cluster, &self.task).await {
            Ok(task) if self.json => return print_json(&task),
            Ok(task) => return print_text(&show_task(cluster, &task, &agents).await?),
            Err(error) => error,
        };
        let name = &self.task.task;
        match agent_name::select(&agents, name)? {
            None => {
                let hosts = agents.iter().map(|it| it.agent_info.hostname.as_str());
                let unknown = || format!("{error}{}", did_you_mean(name, hosts));
                Err(agent_name::absence(cluster, name)
                    .await
                    .unwrap_or_else(unknown)
                    .into())
            }
            Some(agent) if self.json => print_json(agent),
            Some(agent) => print_text(&show_agent(cluster, agent).await?),
        }
    }
}

async fn show_task(
    cluster: &Cluster,
    task: &Task,
    agents: &[Agent],
) -> Result<String, Box<dyn Error>> {
    let query = task_query(&task.framework_id.value, &task.task_id.value);
    let agent = agents.iter().find(|it| id_of(it) == task.agent_id.value);
    let host = match agent {
        Some(agent) => agent_name::label(agent),
        None => (agent_name::absence(cluster, &task.agent_id.value).await)
            .unwrap_or_else(|| "(its agent is not registered)".to_owned()),
    };
    let resources = Resources::from_proto_lossy(&task.resources).unallocated();
    let limits = task.limits.iter();
    let limits = limits.map(|(name, it)| format!("{name}:{}", it.value));
    let health = task.statuses.last().and_then(|status| status.healthy);
    let health = health.filter(|_| is_active(task));
    let mut text = fields(&[
        ("Name", &extensions::task_names::shown(task)),
        ("ID", &task.task_id.value),
        ("State", &state_word(task)),
        (
            "Health",
            health.map_or("", |it| if it { "healthy" } else { "unhealthy" }),
        ),
        (
            "Command",
            &command(cluster, &query).await.unwrap_or_default(),
        ),
        ("Image", image(task).unwrap_or_default()),
        ("Framework", &task.framework_id.value),
        ("Host", &host),
        ("Addresses", &addresses(task).join(", ")),
        ("Agent", &task.agent_id.value),
        ("Resources", &describe(&resources)),
        ("Reserved", &reservations(&resources)),
        ("Volumes", &volumes(&resources)),
        ("Limits", &Vec::from_iter(limits).join("; ")),
        ("User", task.user()),
        ("Sandbox", &sandbox::path(task)),
    ]);
    if is_active(task) && agent.is_some() {
        let requested = Amounts::of_task(&resources);
        text += &show_use(cluster, &query, &requested, &requested).await;
    }
    writeln!(text, "\nHistory")?;
    let now = now();
    for status in &task.statuses {
        let time = ago(now - status.timestamp.unwrap_or(now));
        writeln!(
            text,
            "{:>14} ago  {}",
            time,
            polish(&task_reason::describe(status))
        )?;
    }
    Ok(text)
}

async fn show_agent(cluster: &Cluster, agent: &Agent) -> Result<String, Box<dyn Error>> {
    let total = Resources::from_proto_lossy(&agent.total_resources);
    let requested = Resources::from_proto_lossy(&agent.allocated_resources);
    let id = id_of(agent);
    let text = fields(&[
        ("Host", &agent_name::label(agent)),
        ("ID", id),
        ("State", drain::state_word(agent)),
        ("Address", address_of(agent)),
        ("Version", &agent.version),
        ("Resources", &describe(&total)),
        ("Reserved", &reservations(&total)),
    ]);
    let (requested, total) = (Amounts::from(&requested), Amounts::from(&total));
    let used = show_use(cluster, &agent_query(id), &requested, &total).await;
    Ok(format!(
        "{text}{used}\n`{} top --host={id}` lists its tasks.\n",
        program()
    ))
}

/// Returns a line for each role that has reserved a part of these resources.
fn reservations(resources: &Resources) -> String {
    let roles = BTreeSet::from_iter(resources.iter().filter_map(Resource::reservation_role));
    let lines = roles.into_iter().map(|role| {
        let own = resources.filter(|it| it.reservation_role() == Some(role));
        format!("{} for '{role}'", describe(&own))
    });
    Vec::from_iter(lines).join("\n")
}

/// Returns a line for each persistent volume among these resources.
fn volumes(resources: &Resources) -> String {
    let lines = resources.iter().filter_map(|it| {
        let path = &it.disk()?.volume.as_ref()?.container_path;
        Some(format!("{path} ({})", it.persistence_id()?))
    });
    Vec::from_iter(lines).join("\n")
}

/// Returns a line for each field that has a value.
fn fields(fields: &[(&str, &str)]) -> String {
    let present = fields.iter().filter(|(_, value)| !value.is_empty());
    // Commands can have several lines.
    let line = |(title, value): &(&str, &str)| {
        format!("{title:<11}{}\n", value.replace('\n', "\n           "))
    };
    present.map(line).collect()
}

/// Returns a table of the use beside the request, or the reason why there is none.
async fn show_use(cluster: &Cluster, query: &str, requested: &Amounts, scale: &Amounts) -> String {
    match usage::history(cluster, query).await {
        Ok(history) => format!("\n{}", use_table(&history, requested, scale)),
        Err(error) => format!("\nIts use of resources is unknown: {error}\n"),
    }
}

fn use_table(history: &History, requested: &Amounts, scale: &Amounts) -> String {
    let (Some(first), Some(last)) = (history.samples.first(), history.samples.last()) else {
        return "Its use of resources has not been measured yet.\n".to_owned();
    };
    let measures = [
        Measure::Cpu,
        Measure::Mem,
        Measure::Disk,
        Measure::Throttled,
    ];
    let rows = measures.into_iter().filter_map(|measure| {
        let peak = measure.peak(history);
        peak.or(measure.among(requested))?;
        Some([
            measure.title().to_owned(),
            measure.format(measure.of(last)),
            measure.format(measure.among(requested)),
            measure.format(peak),
            measure.graph(history, scale, GRAPH_WIDTH),
        ])
    });
    let span = format!("LAST {}", ago(last.time - first.time));
    let text = table(
        ["", "USED", "REQUESTED", "PEAK", &span],
        &Vec::from_iter(rows),
    );
    match history.is_shared {
        true => text + "The use is that of its executor, divided equally among its tasks.\n",
        false => text,
    }
}

/// Returns a task's command, if the master knows it and the user may see it.
async fn command(cluster: &Cluster, query: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Response {
        command: Option<String>,
    }
    let path = format!("/master/task-command?{query}");
    cluster.json::<Response>(&path).await.ok()?.command
}

fn image(task: &Task) -> Option<&str> {
    let container = task.container.as_ref()?;
    let in_docker = container.docker.as_ref().map(|it| it.image.as_str());
    let image = container.mesos.as_ref().and_then(|it| it.image.as_ref());
    in_docker.or(image.and_then(|it| Some(it.docker.as_ref()?.name.as_str())))
}

/// Returns the IP addresses that a task's container has last reported.
fn addresses(task: &Task) -> Vec<&str> {
    let containers = task
        .statuses
        .iter()
        .filter_map(|it| it.container_status.as_ref());
    let networks = containers.rev().find(|it| !it.network_infos.is_empty());
    let networks = networks.into_iter().flat_map(|it| &it.network_infos);
    let addresses = networks.flat_map(|it| &it.ip_addresses);
    addresses
        .filter_map(|it| it.ip_address.as_deref())
        .collect()
}
