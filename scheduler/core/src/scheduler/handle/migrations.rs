//! Adds to the records of earlier releases what those did not store.

use std::sync::Arc;

use crate::placement::disk_of;
use crate::scheduler::parts::{Agents, Store};
use crate::state::{Deployment, Instance, Outcome, Phase, Stage, State, Workload};

/// Gives versions the outcomes that only their deployments had before format 5.
pub(crate) fn add_outcomes(store: &mut Store) {
    let state = State::clone(store);
    let past = state.past_deployments.iter().rev();
    let all = state.deployments.values().chain(past);
    for (deployment, action) in all.flat_map(|it| it.actions().map(move |action| (it, action))) {
        let workload = store.workloads.get(&action.name);
        if let Some(outcome) = workload.and_then(|it| former_outcome(it, deployment))
            && let Some(workload) = store.edit(&action.name)
        {
            if outcome == Outcome::Succeeded && !workload.is_removed {
                workload.stable = workload.stable.max(Some(deployment.version));
            }
            workload.outcomes.insert(deployment.version, outcome);
        }
    }
}

/// Returns the outcome of the version that a deployment has brought, unless it is stored already or still open.
fn former_outcome(workload: &Workload, deployment: &Deployment) -> Option<Outcome> {
    let version = deployment.version;
    if !workload.revisions.contains_key(&version) || workload.outcomes.contains_key(&version) {
        return None;
    }
    let outcome = deployment.end.as_ref().map(|(_, outcome)| outcome);
    if version != workload.current.version || workload.is_removed {
        return outcome.cloned();
    }
    let is_done = workload.stage == Stage::Done;
    match outcome {
        Some(it) if it.failed_service().as_ref() == Some(&workload.name) => outcome.cloned(),
        Some(Outcome::Cancelled) => None,
        _ => is_done.then_some(Outcome::Succeeded),
    }
}

pub(crate) fn lacks_agent_ports(store: &Store) -> bool {
    let mut tasks = store.workloads.values().flat_map(|it| it.tasks());
    tasks.any(|it| it.agent.port.is_none())
}

/// Takes the ports of the instances' agents from this leader's first list of agents.
pub(crate) fn add_agent_ports(store: &mut Store, agents: &mut Agents) {
    if !agents.take_ports_wanted() {
        return;
    }
    for (workload, instance) in store.instances_of(store.workloads.keys()) {
        let port = agents.get(&instance.agent.id).and_then(|it| it.agent.port);
        if instance.phase != Phase::Idle && instance.agent.port.is_none() && port.is_some() {
            let set = |it: &mut Instance| Arc::make_mut(&mut it.agent).port = port;
            store.edit_instance(&workload.name, &instance.id, set);
        }
    }
}

/// Takes the disks of volumes from the list of agents.
pub(crate) fn add_disks(store: &mut Store, agents: &Agents) {
    for copy in store
        .volumes_without_disks()
        .iter()
        .filter_map(|it| it.current())
    {
        let resource = agents
            .get(&copy.agent.id)
            .and_then(|it| it.volume(&copy.id));
        let disk = resource.and_then(|it| disk_of(&it.to_proto()));
        store.edit_copy(&copy.id, |it| it.disk = disk);
    }
}
