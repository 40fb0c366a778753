//! Begins the import of a volume that has no copy within reach. It is a move without a source, and takes a move's steps.

use std::time::Duration;

use extensions::team_usage::Item;
use model::AgentId;

use super::VolumeMover;
use super::volume_moves::{conflict, renew_lease};
use crate::request::{Import, ImportTarget, Refusal};
use crate::scheduler::Turn;
use crate::scheduler::parts::{Agents, ListState, Store};
use crate::scheduler::situation::pinning::best_agents;
use crate::spec::GroupVolume;
use crate::state::{
    CopyState, MoveStage, Owner, Phase, Volume, VolumeMove, VolumeName, instance_prefix,
};
use crate::{InstanceId, MoveId, Name};

/// Maximum age of the list of agents by which a destination is chosen.
const MAX_LIST_AGE: Duration = Duration::from_secs(10);

/// Maximum number of volumes of one group that imports can create.
const MAX_GROUP_VOLUMES: usize = 1000;

impl VolumeMover<'_> {
    /// Begins an import, in place of an earlier one. Returns the ID of its move.
    pub(crate) fn import(
        &mut self,
        import: Import,
        turn: &mut Turn<'_, '_>,
    ) -> Result<MoveId, Refusal> {
        let names = match import.target {
            ImportTarget::Group { group, name } => vec![self.of_group(group, name)?],
            ImportTarget::Instance { workload, id } => self.of_instance(&workload, id, turn)?,
        };
        let first = names
            .first()
            .ok_or_else(|| conflict("it has no volume of its own"))?;
        if self.settings.role_of_volume(self.store, first).is_any() {
            return Err(conflict(
                "persistent volumes need a scheduler with a --role",
            ));
        }
        let is_old = self.agents.list_state() == ListState::Pending
            || self.agents.listed() + MAX_LIST_AGE < turn.now;
        if is_old && self.agents.list_state() != ListState::Refused {
            self.agents.request_list(turn);
            return Err(Refusal::Unavailable(
                "the scheduler is asking the master for its agents".to_owned(),
            ));
        }
        let existing = names.iter().filter_map(|it| self.store.volumes.get(it));
        let existing: Vec<_> = existing.cloned().collect();
        existing
            .iter()
            .try_for_each(|it| check_out_of_reach(self.store, self.agents, it))?;
        // The restore of a lost volume needs no further space.
        let team = first.owner.name().top_group();
        if existing.iter().all(|it| it.copies.is_empty())
            && let Some(usage) = self.settings.team_usage(team)?
        {
            let megabytes = import.megabytes.unwrap_or(0) as f64;
            (usage.check(team, Item::Disk, megabytes)).map_err(Refusal::Limit)?;
        }
        let to = import.to.or_else(|| self.destination(first));
        let begun = VolumeMove {
            id: turn.env.uuid().to_string().into(),
            to: to.ok_or_else(|| conflict("no agent can take the volume. Name one with --host"))?,
            since: turn.now,
            stage: MoveStage::Preparing,
            is_import: true,
            megabytes: import.megabytes,
        };
        for earlier in existing.iter().filter_map(|it| it.moving.as_ref()) {
            self.cancel(&self.store.volumes_of_move(&earlier.id), turn.now);
        }
        for name in &names {
            self.store
                .edit_volume(name, |it| it.moving = Some(begun.clone()));
        }
        self.volumes.ask_for_offers();
        renew_lease(&mut turn.timers, &begun.id, turn.now);
        Ok(begun.id)
    }

    fn of_group(&self, group: Name, name: String) -> Result<VolumeName, Refusal> {
        if !group.is_plain() || !GroupVolume::is_name(&name) {
            return Err(conflict(format!(
                "a volume needs a group, and {}",
                GroupVolume::NAME_RULE
            )));
        }
        let name = VolumeName {
            owner: Owner::Group(group),
            name,
        };
        let others = self
            .store
            .owned_by(name.owner.clone())
            .filter(|it| it.name != name);
        if others.count() >= MAX_GROUP_VOLUMES {
            let message =
                format!("the group has {MAX_GROUP_VOLUMES} volumes already: destroy some");
            return Err(Refusal::Limit(message));
        }
        Ok(name)
    }

    /// Names the volumes of an instance, or of a new one.
    fn of_instance(
        &self,
        name: &Name,
        id: Option<InstanceId>,
        turn: &mut Turn<'_, '_>,
    ) -> Result<Vec<VolumeName>, Refusal> {
        let task = &self.store.existing(name)?.spec().task;
        let id = match id {
            Some(id)
                if self
                    .store
                    .owned_by(Owner::Instance(name.clone(), id.clone()))
                    .next()
                    .is_some() =>
            {
                id
            }
            Some(id) => return Err(Refusal::UnknownTask(id.to_string())),
            None => format!("{}{}", instance_prefix(name), turn.env.uuid()).into(),
        };
        let paths = task.own_volumes().map(|(it, _)| &it.path);
        Ok(paths
            .map(|it| VolumeName::of_instance(name, &id, it))
            .collect())
    }

    /// Chooses the agent of the connected volumes, or else the suitable one with the most free disk space.
    fn destination(&self, name: &VolumeName) -> Option<AgentId> {
        let (store, agents) = (&*self.store, &*self.agents);
        let consumers = store.consumers(name);
        // Without definitions, any volumes of the group may turn out to be connected.
        let near = if consumers.is_empty() {
            store.owned_by(name.owner.clone()).collect()
        } else {
            store.connected_volumes(name)
        };
        let mut others = near.into_iter().filter(|it| it.name != *name);
        let pinned = others.find_map(|volume| match &volume.moving {
            Some(own) if own.is_import && volume.name.owner != name.owner => Some(&own.to),
            _ => (store
                .pinning(volume)
                .filter(|it| agents.volume_obstacle(it).is_none()))
            .map(|it| &it.agent.id),
        });
        if pinned.is_some() {
            return pinned.cloned();
        }
        let connected = consumers.first().map(|it| store.connected(it));
        let workloads = connected.filter(|it| !it.is_empty()).unwrap_or(consumers);
        let best = best_agents(store, agents, &workloads, |_| true)?;
        let free_disk = |id: &AgentId| Some(agents.get(id)?.resources.as_ref()?.free.disk());
        best.into_iter().max_by_key(free_disk)
    }
}

/// Refuses an import that would displace a copy which tasks can use.
pub(super) fn check_out_of_reach(
    store: &Store,
    agents: &Agents,
    volume: &Volume,
) -> Result<(), Refusal> {
    let Some(copy) = volume.current() else {
        return Ok(());
    };
    let mut tasks = store.tasks_on(&volume.name, &copy.id).into_iter();
    let is_listed = agents
        .get(&copy.agent.id)
        .is_some_and(|known| known.volume(&copy.id).is_some())
        && !agents.has_lost_folder(&copy.id);
    if tasks.any(|(_, it)| it.phase != Phase::Unreachable)
        || (is_listed && !matches!(copy.state, CopyState::Outdated(_)))
    {
        let (name, host) = (&volume.name, &copy.agent.host);
        return Err(conflict(format!(
            "the master has not given up the copy of {name} on {host}. If that machine is lost, try again in a minute"
        )));
    }
    Ok(())
}
