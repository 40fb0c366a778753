//! `mesos why`.

use std::collections::{BTreeMap, HashMap};
use std::error::Error;
use std::fmt::Write as _;

use crate::ask_agents::ended_tasks;
use crate::find;
use crate::suggest::did_you_mean;
use crate::table::table;
use actors::framework::NEEDS_LABEL;
use clap::Args;
use client::cluster::{Cluster, ClusterError};
use master_core::allocator::{AgentExplanation, Explanation, RoleExplanation};
use messages::v1::master::call::Type;
use messages::v1::master::response::{GetFrameworks, get_frameworks};
use model::{Resources, Role};
use runtime_core::percent;

use crate::commands::explain_task::explain_task;
use crate::commands::operator::{call, some_of};
use crate::commands::print_text;
use crate::commands::workloads::by_name;

/// Explains why a task failed, or why a framework gets no offers.
#[derive(Debug, Args)]
pub(crate) struct Why {
    /// The name of a service, job, task or framework, or the start or end of its ID.
    name: String,
}

impl Why {
    pub(crate) async fn run(&self, cluster: &Cluster) -> Result<(), Box<dyn Error>> {
        if let Some(text) = by_name::explain(cluster, &self.name).await {
            return print_text(&text);
        }
        let (mut tasks, frameworks) = (cluster.tasks().await?, cluster.frameworks().await?);
        if find::task(&tasks, &self.name).is_err()
            && find::framework(&frameworks, &self.name).is_err()
        {
            tasks
                .completed_tasks
                .extend(ended_tasks(cluster).await?.tasks);
        }
        let text = match find::task(&tasks, &self.name) {
            Ok(task) => explain_task(cluster, task).await?,
            Err(find::FindError::None { .. }) => {
                let framework = find::framework(&frameworks, &self.name);
                let framework = framework.map_err(|error| match error {
                    find::FindError::None { name, .. } => format!(
                        "No task or framework has the name or ID '{name}'. `mesos ps --all` and \
                         `mesos frameworks --all` list them{}",
                        did_you_mean(
                            &name,
                            find::task_names(&tasks).chain(find::framework_names(&frameworks))
                        )
                    ),
                    error => error.to_string(),
                })?;
                explain_framework(cluster, framework, &frameworks).await?
            }
            Err(error) => return Err(error.into()),
        };
        print_text(&text)
    }
}

async fn explain_framework(
    cluster: &Cluster,
    framework: &get_frameworks::Framework,
    all: &GetFrameworks,
) -> Result<String, Box<dyn Error>> {
    let info = &framework.framework_info;
    let id = info.id.as_ref().map_or("", |id| &id.value);
    let mut text = format!("Framework '{}' ({id})\n", info.name);
    if framework.unregistered_time.is_some() {
        text.push_str("It has ended.\n");
        return Ok(text);
    }
    let path = format!("/master/explain?framework_id={}", percent::encode(id));
    let explanation: Explanation = match cluster.json(&path).await {
        Err(ClusterError::Refused { status: 404, .. }) => {
            return Err(
                "This master can't explain its decisions: it is one of Apache Mesos".into(),
            );
        }
        other => other?,
    };
    if !explanation.active {
        text.push_str("It is not connected, and gets no offers until it returns.\n");
    }
    if !framework.offers.is_empty() {
        writeln!(
            text,
            "It holds {} offers, and has to accept or decline them.",
            framework.offers.len()
        )?;
    }
    let names: HashMap<_, _> = all
        .frameworks
        .iter()
        .filter_map(|it| Some((it.framework_info.id.as_ref()?.value.as_str(), it)))
        .map(|(id, it)| (id, it.framework_info.name.as_str()))
        .collect();
    let labels = info.labels.iter().flat_map(|labels| &labels.labels);
    let needs: Vec<_> = labels
        .filter(|label| label.key == NEEDS_LABEL)
        .filter_map(|label| label.value.clone())
        .collect();
    for role in explanation.roles {
        let minimum = match role.minimum.is_empty() {
            true => needs.clone(),
            false => role.minimum,
        };
        let role = RoleExplanation { minimum, ..role };
        text.push_str(&explain_role(&role, &names)?);
    }
    if explanation.omitted_agents > 0 {
        writeln!(text, "… and {} more agents.", explanation.omitted_agents)?;
    }
    text.push_str(&machines_down(cluster).await);
    Ok(text)
}

/// Names the machines that are down for maintenance. They have no agents, so no table shows them.
async fn machines_down(cluster: &Cluster) -> String {
    // The ACLs may hide maintenance from this user, who still gets the rest of the explanation.
    let response = cluster.call(call(Type::GetMaintenanceStatus)).await;
    let response = response.ok().and_then(|it| it.get_maintenance_status);
    let down = response
        .unwrap_or_default()
        .status
        .down_machines
        .into_iter();
    let names: Vec<_> = down.filter_map(|it| it.hostname.or(it.ip)).collect();
    match names.is_empty() {
        true => String::new(),
        false => format!("Down for maintenance: {}.\n", some_of(&names)),
    }
}

fn explain_role(
    role: &RoleExplanation,
    names: &HashMap<&str, &str>,
) -> Result<String, std::fmt::Error> {
    let mut text = format!("\nRole '{}'\n", role.role);
    if role.suppressed {
        text.push_str("The framework has suppressed offers: it has nothing to launch.\n");
        return Ok(text);
    }
    if !role.minimum.is_empty() {
        writeln!(text, "It needs {}.", role.minimum.join(" or "))?;
        if !role.agents.is_empty() && !role.agents.iter().any(|agent| is_enough(agent, role)) {
            text.push_str("No agent has that much, even when it is idle.\n");
        }
    }
    if role.agents.is_empty() {
        text.push_str("There are no agents.\n");
        return Ok(text);
    }
    let rows: Vec<_> = role
        .agents
        .iter()
        .map(|agent| {
            let holders = agent.held_by.iter().map(|holder| {
                let id = holder.framework_id.as_str();
                format!("{} ({})", names.get(id).unwrap_or(&id), holder.resources)
            });
            let free = match agent.free.as_str() {
                "" | "{}" => "nothing".to_owned(),
                free => free.to_owned(),
            };
            let holders: Vec<_> = holders.collect();
            [
                agent.hostname.clone(),
                verdict_and_causes(agent).0.to_owned(),
                free,
                holders.join(", "),
            ]
        })
        .collect();
    text.push_str(&table(["HOST", "OFFERED?", "FREE", "HELD BY"], &rows));
    let mut hosts_by_cause: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for agent in &role.agents {
        for cause in verdict_and_causes(agent).1 {
            hosts_by_cause
                .entry(cause)
                .or_default()
                .push(agent.hostname.clone());
        }
    }
    for (cause, hosts) in hosts_by_cause {
        writeln!(text, "On {}: {cause}.", some_of(&hosts))?;
    }
    Ok(text)
}

/// Splits what the allocator says about an agent. The causes, such as quota, are too long for a table,
/// and usually the same for many agents.
fn verdict_and_causes(agent: &AgentExplanation) -> (&str, impl Iterator<Item = &str>) {
    let mut parts = agent.offered.split("; ");
    (parts.next().unwrap_or_default(), parts)
}

/// Returns whether an idle agent would have enough for one of the role's alternatives.
fn is_enough(agent: &AgentExplanation, role: &RoleExplanation) -> bool {
    let parse = |text: &str| Resources::parse(text, &Role::any()).unwrap_or_default();
    let total = parse(&agent.total).quantities();
    let mut minimum = role.minimum.iter();
    minimum.any(|minimum| total.contains(&parse(minimum).quantities()))
}
