//! The agents that a workload's next instance needs or prefers. A project stays on one machine while that has room, so
//! that the reboot of another leaves it alone.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::AgentId;

use super::pinning;
use crate::Timestamp;
use crate::placement::Placing;
use crate::plan::REBOOT_TIMEOUT;
use crate::scheduler::parts::{Agents, KnownAgent, Presence};
use crate::spec::{Count, Task};
use crate::state::{Goal, Owner, Phase, Revision, Shutdown, State, Volume, Workload};

/// Tells `placing` where new instances must start, and where they should. Returns the time at which that changes by itself.
pub(crate) fn direct(
    placing: &mut Placing<'_>,
    (state, agents): (&State, &Agents),
    (workload, revision): (&Workload, &Revision),
    now: Timestamp,
) -> Option<Timestamp> {
    let task = &revision.spec.task;
    if let Some((agent, shutdown)) = awaited_shutdown(agents, workload, revision)
        && now < shutdown.time + REBOOT_TIMEOUT
    {
        placing.constraints.confine(Some([agent.clone()].into()));
        return Some(shutdown.time + REBOOT_TIMEOUT);
    }
    let is_able = |known: &KnownAgent| placing.is_sound(&known.agent.id) && known.has_room(task);
    let only = pinning::agents_for(state, agents, workload, task, is_able);
    if is_single(revision) || task.has_group_volumes() {
        placing.home = of_group(state, agents, workload, task, is_able);
    }
    placing.constraints.confine(only);
    None
}

/// Returns the agent that has shut down with the files of a single instance, unless that machine is known to stay away.
pub(super) fn awaited_shutdown<'a>(
    agents: &Agents,
    workload: &'a Workload,
    revision: &Revision,
) -> Option<(&'a AgentId, &'a Shutdown)> {
    let vacant = workload.vacant_files(revision);
    let left = vacant.filter_map(|(_, files)| Some((&files.agent, files.shutdown.as_ref()?)));
    let (id, shutdown) = left.max_by_key(|(_, shutdown)| shutdown.time)?;
    let is_left = agents.is_draining(id)
        || agents.has_successor(id)
        || (agents.get(id)).is_some_and(|known| known.presence == Presence::Deactivated);
    // Its volumes bind an instance anyway, and it follows them when they move.
    let is_free = !revision.spec.task.has_persistent_volumes();
    (is_single(revision) && is_free && !is_left).then_some((id, shutdown))
}

fn is_single(revision: &Revision) -> bool {
    (revision.spec.service()).is_some_and(|service| service.count == Count::Fixed(1))
}

/// Returns the agents of a group's volumes. For a member of its private network, the other members count next.
fn of_group(
    state: &State,
    agents: &Agents,
    workload: &Workload,
    task: &Task,
    is_able: impl Fn(&KnownAgent) -> bool,
) -> BTreeSet<AgentId> {
    let Some(group) = workload.name.group() else {
        return BTreeSet::new();
    };
    let agent_of = |volume: &Arc<Volume>| Some(state.pinning(volume)?.agent.id.clone());
    let shared = state.owned_by(Owner::Group(group.clone()));
    // Backups are in a volume that only jobs have, on another machine on purpose.
    let services = state
        .workloads_in(Some(group.clone()))
        .filter(|member| member.spec().job().is_none());
    let mut names = workload.volume_names();
    names.extend(services.flat_map(|service| service.volume_names()));
    let shared = shared.filter(|volume| names.contains(volume.name.name.as_str()));
    let mut home: BTreeSet<_> = shared.filter_map(agent_of).collect();
    if !home.is_empty() || task.private_network.is_none() {
        return home;
    }
    let members: Vec<_> = state
        .workloads_in(Some(group))
        .filter(|member| !member.is_removed && member.spec().is_member())
        .collect();
    let singles = || members.iter().filter(|member| is_single(&member.current));
    let own_volumes = singles().flat_map(|member| state.own_volumes(&member.name));
    home.extend(own_volumes.filter_map(agent_of));
    if home.is_empty() {
        let staying = singles()
            .flat_map(|member| member.tasks())
            .filter(|instance| {
                instance.goal == Goal::Run
                    && instance.phase != Phase::Unreachable
                    && !agents.is_draining(&instance.agent.id)
            });
        home.extend(staying.map(|instance| instance.agent.id.clone()));
    }
    if home.is_empty() {
        // The first instance decides for the others.
        home.extend(pinning::best_agents(state, agents, &members, is_able).unwrap_or_default());
    }
    home
}
