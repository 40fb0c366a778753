//! Explains what the master offers to a framework, and why not more.

use std::collections::{BTreeMap, HashMap};
use std::error::Error;
use std::fmt::Write as _;

use actors::framework::NEEDS_LABEL;
use client::cluster::{Cluster, ClusterError};
use master_core::allocator::{AgentExplanation, Explanation, RoleExplanation};
use messages::v1::master::call::Type;
use messages::v1::master::response::{GetFrameworks, get_frameworks};
use model::{Resources, Role};
use runtime_core::percent;
use scheduler_batch::api::BatchStatus;
use scheduler_formats::status::Demand;
use webui::format::amount;

use crate::batches::hosted;
use crate::commands::operator::call;
use crate::output::hints::polish;
use crate::output::some_of;
use crate::scheduler::owners::candidates;
use crate::table::table;

/// Maximum number of agents in the table for a service or job. The causes below it cover all.
const MAX_DEMAND_ROWS: usize = 10;

/// Maximum number of ranges of free ports that are listed for an agent.
const MAX_RANGES: usize = 2;

pub(super) async fn explain_framework(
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
    Ok(text + &explain_offers(cluster, framework, all, None).await?)
}

/// Explains the offers to all roles of a framework, or those to the role of one of its demands.
pub(super) async fn explain_offers(
    cluster: &Cluster,
    framework: &get_frameworks::Framework,
    all: &GetFrameworks,
    demand: Option<&Demand>,
) -> Result<String, Box<dyn Error>> {
    let (info, mut text) = (&framework.framework_info, String::new());
    let id = info.id.as_ref().map_or("", |id| &id.value);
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
        let subject = demand.map_or("It", |_| "Its scheduler");
        writeln!(
            text,
            "{subject} is not connected, and gets no offers until it returns."
        )?;
    }
    if !framework.offers.is_empty() && demand.is_none() {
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
        let (minimum, max_rows) = match demand {
            Some(demand) if demand.role != role.role => continue,
            Some(demand) => (vec![demand.resources.clone()], MAX_DEMAND_ROWS),
            None if needs.is_empty() => (role.minimum, usize::MAX),
            None => (needs.clone(), usize::MAX),
        };
        let role = RoleExplanation { minimum, ..role };
        text.push_str(&explain_role(&role, &names, max_rows)?);
    }
    if explanation.omitted_agents > 0 {
        writeln!(text, "… and {} more agents.", explanation.omitted_agents)?;
    }
    text.push_str(&machines_down(cluster).await);
    text.push_str(&running_batches(cluster).await);
    Ok(text)
}

/// Names the largest detached batches that the user may see. The table shows only the framework of their team.
async fn running_batches(cluster: &Cluster) -> String {
    let mut batches = Vec::new();
    for scheduler in candidates(cluster).await.unwrap_or_default() {
        batches.extend(hosted::list(&scheduler).await.unwrap_or_default());
    }
    let cpus = |it: &BatchStatus| {
        it.resources.resources().scalar("cpus").to_f64() * it.counts.running as f64
    };
    batches.retain(|it| it.counts.running > 0);
    batches.sort_by(|a, b| cpus(b).total_cmp(&cpus(a)));
    let describe = |it: &BatchStatus| format!("{} ({} CPUs)", it.name, amount(cpus(it)));
    let names: Vec<_> = batches.iter().map(describe).collect();
    if names.is_empty() {
        return String::new();
    }
    format!("Detached batches that hold room: {}.\n", some_of(&names))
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
    max_rows: usize,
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
        .take(max_rows)
        .map(|agent| {
            let holders = agent.held_by.iter().map(|holder| {
                let id = holder.framework_id.as_str();
                format!(
                    "{} ({})",
                    names.get(id).unwrap_or(&id),
                    amounts(&holder.resources)
                )
            });
            let free = match agent.free.as_str() {
                "" | "{}" => "nothing".to_owned(),
                free => with_port_count(free),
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
    let unlisted = role.agents.get(max_rows..).unwrap_or_default();
    let mut verdicts = BTreeMap::<_, usize>::new();
    for agent in unlisted {
        let verdict = verdict_and_causes(agent).0;
        *verdicts
            .entry(verdict.split(", again in").next())
            .or_default() += 1;
    }
    for (verdict, count) in verdicts {
        writeln!(text, "{count} more: {}", verdict.unwrap_or_default())?;
    }
    let mut hosts_by_cause: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for agent in &role.agents {
        for cause in verdict_and_causes(agent).1 {
            hosts_by_cause
                .entry(cause)
                .or_default()
                .push(agent.hostname.clone());
        }
    }
    for (cause, mut hosts) in hosts_by_cause {
        hosts.dedup();
        writeln!(text, "On {}: {cause}.", some_of(&hosts))?;
    }
    Ok(text)
}

/// Returns resources without their ports, of which a framework may hold many.
fn amounts(resources: &str) -> String {
    let resources = polish(resources);
    let parts = resources.split("; ").filter(|it| !it.starts_with("ports"));
    Vec::from_iter(parts).join("; ")
}

/// Returns resources with the number of their ports in place of the many ranges that tasks leave.
fn with_port_count(resources: &str) -> String {
    let resources = polish(resources);
    let shorten = |part: &str| {
        let (name, ranges) = part.strip_suffix(']')?.split_once(":[")?;
        let length = |range: &str| {
            let (first, last) = range.trim().split_once('-')?;
            let (first, last) = (first.parse::<u32>().ok()?, last.parse::<u32>().ok()?);
            Some(u64::from(last.checked_sub(first)?) + 1)
        };
        let count: u64 = ranges.split(',').map(length).sum::<Option<_>>()?;
        (ranges.split(',').count() > MAX_RANGES).then(|| format!("{count} {name}"))
    };
    let parts = resources.split("; ");
    Vec::from_iter(parts.map(|it| shorten(it).unwrap_or_else(|| it.to_owned()))).join("; ")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_ranges_of_ports_become_their_count() {
        let few = "cpus:2; ports:[80-80, 31000-32000]";
        assert_eq!(with_port_count(few), few);
        let many = "cpus:2; ports:[1-3, 5-5, 7-8]; mem:5";
        assert_eq!(with_port_count(many), "cpus:2; 6 ports; mem:5");
    }
}
