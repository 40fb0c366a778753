//! The checks of the volumes of groups in a user's request.
//!
//! `state/volume_consumers.rs` defines the terms *consumer* and *connected*.

use std::collections::{BTreeMap, BTreeSet};

use super::{Admission, Edits, invalid};
use crate::request::Refusal;
use crate::spec::{Problem, Task};
use crate::state::{Obstacle, connected_parts};
use crate::{Name, shell_word};

const KEY: &str = "volumes";

/// Maximum number of a group's volumes that its definitions name, and of the services and jobs that name any.
const MAX_PER_GROUP: usize = 200;

/// The tasks of the services and jobs that use any volume of a group after a request, by their names.
type Consumers<'a> = BTreeMap<&'a Name, &'a Task>;

impl Admission<'_> {
    /// Returns the mistake of a workload that names a group's volume outside of a group.
    pub(super) fn volume_name_problems(name: &Name, task: &Task) -> Vec<Problem> {
        let mut problems = Vec::new();
        if task.has_group_volumes() && !name.group().is_some_and(|it| it.is_plain()) {
            let message = format!(
                "a volume with a name belongs to a group: write a name such as 'shop/{name}'"
            );
            problems.push(Problem::new(KEY, message));
        }
        problems
    }

    /// Refuses edits after which the consumers of a volume could not run.
    pub(crate) fn check_group_volumes(&self, edits: &Edits) -> Result<(), Refusal> {
        edits
            .wiped_groups
            .iter()
            .try_for_each(|it| self.check_removal(it, edits))?;
        let mut groups = BTreeMap::<_, Vec<&Name>>::new();
        for name in edits.workloads.keys() {
            if (edits.spec(self.store, name)).is_some_and(|it| it.task.has_group_volumes()) {
                groups.entry(name.group()).or_default().push(name);
            }
        }
        for (group, edited) in groups {
            let present = self.store.workloads_in(group);
            let names = present.map(|it| &it.name).chain(edited.iter().copied());
            let tasks = names.filter_map(|it| Some((it, &edits.spec(self.store, it)?.task)));
            let consumers: Consumers<'_> = tasks.filter(|it| it.1.has_group_volumes()).collect();
            check_counts(&consumers)?;
            for name in &edited {
                self.check_sizes(name, &consumers)?;
            }
            self.check_agents(&consumers, edits)?;
        }
        Ok(())
    }

    /// Refuses to destroy the volumes of a group while a definition names one.
    fn check_removal(&self, group: &Name, edits: &Edits) -> Result<(), Refusal> {
        let names = self.store.workloads.keys().chain(edits.workloads.keys());
        for name in names.filter(|it| it.is_within(group) && *it != group) {
            let spec = edits.spec(self.store, name);
            if let Some(volume) = spec.and_then(|it| it.task.group_volumes().next()) {
                let message = format!("'{name}' uses the volume '{}'", volume.name);
                return Err(Refusal::Conflict(message));
            }
        }
        Ok(())
    }

    /// Refuses a size that differs from another consumer's, or from that of the volume. Mesos can't resize a shared volume.
    fn check_sizes(&self, name: &Name, consumers: &Consumers<'_>) -> Result<(), Refusal> {
        let volumes = consumers
            .get(name)
            .into_iter()
            .flat_map(|it| it.group_volumes());
        let before = self.store.workload(name).map(|it| &it.spec().task);
        for (volume, size) in volumes.filter_map(|it| Some((it.name, it.megabytes?))) {
            let size_in =
                |task: &Task| task.group_volumes().find(|it| it.name == volume)?.megabytes;
            if before.and_then(size_in) == Some(size) {
                continue;
            }
            let existing = self.store.group_volume(name, volume);
            let kept = existing.and_then(|it| Some(it.current()?.megabytes()));
            let message = if let Some(present) = kept.filter(|it| *it != Some(size)) {
                let present = present.map_or("no size".to_owned(), |it| format!("{it} MB"));
                format!(
                    "'{volume}' has {present}, and a volume with a name can't be resized: leave 'size' out, or export \
                     the volume, destroy it, and import it with --size"
                )
            } else if let Some((other, _)) = consumers
                .iter()
                .find(|it| size_in(it.1).is_some_and(|it| it != size))
            {
                format!(
                    "'{volume}' has another size in '{other}': give the same, or give it only once"
                )
            } else {
                continue;
            };
            return Err(invalid(name, KEY, message));
        }
        Ok(())
    }

    /// Refuses a further volume for a workload, if that would connect data on different agents. A copy that is out of
    /// reach can't be moved, so it doesn't count. The workload then waits for it, and its status names the ways on.
    fn check_agents(&self, consumers: &Consumers<'_>, edits: &Edits) -> Result<(), Refusal> {
        let links: Vec<_> = consumers
            .iter()
            .map(|(name, task)| ((*name, *task), names_in(task)))
            .collect();
        let gains = |(name, task): &&(&Name, &Task)| {
            let before = self
                .store
                .workload(name)
                .map(|it| names_in(&it.spec().task));
            edits.workloads.contains_key(*name)
                && !names_in(task).is_subset(&before.unwrap_or_default())
        };
        for part in connected_parts(&links) {
            let Some((name, _)) = part.iter().find(gains) else {
                continue;
            };
            let volumes = part.iter().flat_map(|(name, task)| {
                (self.store.volumes_for(name, task)).chain(self.store.own_volumes(name))
            });
            let copies = volumes.filter_map(|it| Some((&it.name, self.store.pinning(it)?)));
            let mut copies = copies.filter(|(_, copy)| {
                let obstacle = self.agents.volume_obstacle(copy);
                matches!(obstacle, None | Some(Obstacle::AgentDeactivated(_)))
            });
            if let Some((first, one)) = copies.next()
                && let Some((second, other)) = copies.find(|it| it.1.agent.id != one.agent.id)
            {
                let (here, there) = (&one.agent.host, &other.agent.host);
                let message = format!(
                    "it would connect {first} on {here} with {second} on {there}, but volumes that are used \
                     together must be on one agent. First run `mesos volumes move {} {here}`. If one of these \
                     machines is lost, `mesos volumes import` or `mesos volumes destroy` replaces its volume",
                    shell_word(&second.to_string())
                );
                return Err(invalid(name, KEY, message));
            }
        }
        Ok(())
    }
}

fn check_counts(consumers: &Consumers<'_>) -> Result<(), Refusal> {
    let volumes: BTreeSet<_> = consumers.values().flat_map(|it| names_in(it)).collect();
    if consumers.len().max(volumes.len()) > MAX_PER_GROUP {
        return Err(Refusal::Limit(format!(
            "a group has at most {MAX_PER_GROUP} volumes with names, and as many services and jobs that use them"
        )));
    }
    Ok(())
}

fn names_in(task: &Task) -> BTreeSet<&str> {
    task.group_volumes().map(|it| it.name).collect()
}
