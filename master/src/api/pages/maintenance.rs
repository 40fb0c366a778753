//! The page of maintenance.

use std::collections::{BTreeMap, BTreeSet};

use master_core::agents::Agent;
use master_core::maintenance::Machine;
use master_core::{Snapshot, views};
use webui::{AgentRow, MachineRow, MaintenancePage, facts};

use super::Visit;
use crate::api::seen::agent_state;

const NANOS_PER_SECOND: f64 = 1e9;

pub(super) fn render(visit: &Visit<'_>) -> String {
    let snapshot = &visit.seen.snapshot;
    let deactivated = snapshot.agents.deactivated().keys();
    let agents = deactivated.filter_map(|id| snapshot.agents.get(id));
    let page = MaintenancePage {
        agents: agents.map(|it| agent_row(snapshot, it)).collect(),
        machines: machine_rows(snapshot, visit.request.principal()),
        cut_agents: 0,
        cut_machines: 0,
        now: visit.now,
        root: visit.root.clone(),
    };
    page.render_for(&visit.viewer, &visit.base(), |name| {
        visit.request.query(name)
    })
}

fn agent_row(snapshot: &Snapshot, agent: &Agent) -> AgentRow {
    let offered = snapshot.offered_on(agent);
    AgentRow {
        id: agent.id().to_string(),
        hostname: (snapshot.agents.machine_name(agent.id()))
            .unwrap_or(agent.hostname())
            .to_owned(),
        address: agent.pid().address.to_string(),
        state: agent_state(agent),
        resources: facts::resources(agent.total(), &agent.total_used(), &offered),
        tasks: agent.tasks().len(),
        registered: agent.registered().seconds(),
    }
}

/// Returns the scheduled machines that a principal may see.
fn machine_rows(snapshot: &Snapshot, principal: Option<&str>) -> Vec<MachineRow> {
    let down = views::maintenance_status(snapshot, principal).down_machines;
    let down: BTreeSet<_> = down.iter().map(Machine::from).collect();
    let mut agents: BTreeMap<Machine, usize> = BTreeMap::new();
    for agent in snapshot.agents.registered().values() {
        if agent.unavailability().is_some() {
            *agents.entry(agent.machine()).or_default() += 1;
        }
    }
    let seconds = |nanoseconds: i64| nanoseconds as f64 / NANOS_PER_SECOND;
    let mut rows = Vec::new();
    for window in views::maintenance_schedule(snapshot, principal).windows {
        let time = window.unavailability;
        rows.extend(window.machine_ids.iter().map(|id| MachineRow {
            hostname: id.hostname().to_owned(),
            ip: id.ip().to_owned(),
            is_down: down.contains(&id.into()),
            agents: agents.get(&id.into()).copied().unwrap_or_default(),
            start: seconds(time.start.nanoseconds),
            duration: time.duration.map(|it| seconds(it.nanoseconds)),
        }));
    }
    rows
}
