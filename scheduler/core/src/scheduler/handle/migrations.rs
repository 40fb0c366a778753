//! Adds what the records of earlier releases lack, and only the master's list of agents has: the ports of the
//! instances' agents, and the disks of volumes.

use std::sync::Arc;

use crate::placement::disk_of;
use crate::scheduler::parts::{Agents, Store};
use crate::state::{Instance, Phase, Volume};

/// Returns whether a new leader must ask for the list.
pub(crate) fn need_agents(store: &Store) -> bool {
    let mut tasks = store
        .workloads
        .values()
        .flat_map(|workload| workload.tasks());
    tasks.any(|task| task.agent.port.is_none())
        || store.volumes.values().any(|volume| lacks_disk(volume))
}

fn lacks_disk(volume: &Volume) -> bool {
    volume.current().is_some_and(|copy| copy.disk.is_none())
}

/// Completes the records from a list. Asks for another list while a volume's agent is away.
pub(crate) fn complete(store: &mut Store, agents: &mut Agents) {
    if !agents.completes_records {
        return;
    }
    for (workload, instance) in store.instances_of(store.workloads.keys()) {
        let port = agents
            .get(&instance.agent.id)
            .and_then(|known| known.agent.port);
        if instance.phase != Phase::Idle && instance.agent.port.is_none() && port.is_some() {
            let set = |instance: &mut Instance| Arc::make_mut(&mut instance.agent).port = port;
            store.edit_instance(&workload.name, &instance.id, set);
        }
    }
    let volumes = store.volumes.clone();
    for copy in volumes.values().filter_map(|volume| volume.current()) {
        if copy.disk.is_none() {
            let resource = agents
                .get(&copy.agent.id)
                .and_then(|known| known.volume(&copy.id));
            let disk = resource.and_then(|resource| disk_of(&resource.to_proto()));
            store.edit_copy(&copy.id, |copy| copy.disk = disk);
        }
    }
    agents.completes_records = store.volumes.values().any(|volume| lacks_disk(volume));
}
