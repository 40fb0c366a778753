//! Finds the agent that a client names.

use master_core::Snapshot;
use model::AgentId;
use model::agent_name::{self, AgentNames, address_in_id};
use runtime::http::Response;

/// Returns the ID of the agent with this name. A registered agent goes before a missing one, such as
/// its predecessor on the same host. A name that no agent has is taken for an ID.
pub(super) fn resolve(snapshot: &Snapshot, name: &str) -> Result<AgentId, Box<Response>> {
    let (agents, id) = (&snapshot.agents, AgentId::from(name));
    if agents.get(&id).is_some() {
        return Ok(id);
    }
    let registered = agents.registered().values().map(|it| AgentNames {
        id: it.id().as_str(),
        hostname: it.hostname(),
        ip: Some(it.pid().address.ip()),
    });
    let missing = agents.recovered().keys().chain(agents.unreachable().keys());
    let missing = missing.chain(agents.gone().keys()).map(|id| {
        let seen = agents.last_seen(id);
        let recovered = || Some(agents.recovered().get(id)?.hostname.as_str());
        AgentNames {
            id: id.as_str(),
            hostname: seen
                .map(|it| it.hostname.as_str())
                .or_else(recovered)
                .unwrap_or_default(),
            ip: (seen.and_then(|it| Some(it.address?.ip()))).or_else(|| address_in_id(id.as_str())),
        }
    });
    let found = match agent_name::find(name, with_machine_names(snapshot, registered)) {
        Ok(None) => agent_name::find(name, with_machine_names(snapshot, missing)),
        found => found,
    };
    let found = found.map_err(|error| Response::text(400, format!("{error}\n")))?;
    Ok(found.unwrap_or(id))
}

/// Gives each agent a second time, under the name of its machine.
fn with_machine_names<'a>(
    snapshot: &'a Snapshot,
    agents: impl Iterator<Item = AgentNames<'a>>,
) -> impl Iterator<Item = AgentNames<'a>> {
    agents.flat_map(|names| {
        let hostname = snapshot.agents.machine_name(&names.id.into());
        let hostname = hostname.unwrap_or_default();
        [names, AgentNames { hostname, ..names }]
    })
}
