//! The checks of the volumes of groups in a user's request.
//!
//! `state/group_volumes.rs` defines the terms *keeper*, *copy* and *sharer*.

use std::collections::{BTreeMap, BTreeSet};

use super::{Admission, Edits, invalid};
use crate::request::Refusal;
use crate::spec::{Problem, Task};
use crate::state::{Instance, Workload, connected_parts};
use crate::{Name, shell_word};

const KEY: &str = "volumes";

/// Maximum number of a group's volumes that its definitions name, and of the services and jobs that name any.
const MAX_PER_GROUP: usize = 200;

/// The tasks of the services and jobs that use any volume of a group after a request, by their names.
type Sharers<'a> = BTreeMap<&'a Name, &'a Task>;

impl Admission<'_> {
    /// Returns the mistakes in the names of a workload and of its group's volumes.
    pub(super) fn volume_name_problems(&self, name: &Name, task: &Task) -> Vec<Problem> {
        let mut problems = Vec::new();
        if name.kept_volume().is_some() && self.store.workload(name).is_none() {
            problems.push(Problem::new("name", "must not end with '#volume'"));
        }
        let is_free = |keeper: Name| {
            self.store
                .workloads
                .get(&keeper)
                .is_none_or(|it| it.is_keeper())
        };
        if task.has_group_volumes() && !name.group().is_some_and(|it| it.is_plain()) {
            let message = format!(
                "a volume with a name belongs to a group: write a name such as 'shop/{name}'"
            );
            problems.push(Problem::new(KEY, message));
        } else if let Some(volume) = task
            .group_volumes()
            .find(|it| !name.keeper_of(it.name).is_some_and(is_free))
        {
            let message = format!(
                "the name '{}' is too long for this group, or is taken",
                volume.name
            );
            problems.push(Problem::new(KEY, message));
        }
        problems
    }

    /// Refuses edits after which the sharers of a volume could not run.
    pub(crate) fn check_group_volumes(&self, edits: &Edits) -> Result<(), Refusal> {
        let mut groups = BTreeMap::<_, Vec<&Name>>::new();
        for name in edits.workloads.keys() {
            let is_keeper = self
                .store
                .workloads
                .get(name)
                .is_some_and(|it| it.is_keeper());
            if is_keeper
                || edits
                    .spec(self.store, name)
                    .is_some_and(|it| it.task.has_group_volumes())
            {
                groups.entry(name.group()).or_default().push(name);
            }
        }
        for edited in groups.into_values() {
            // All edited names are in one group, so any of them finds its workloads.
            let present = edited
                .first()
                .into_iter()
                .flat_map(|it| self.store.neighbours(it));
            let names = present.map(|it| &it.name).chain(edited.iter().copied());
            let tasks = names.filter_map(|it| Some((it, &edits.spec(self.store, it)?.task)));
            let sharers: Sharers<'_> = tasks.filter(|it| it.1.has_group_volumes()).collect();
            check_counts(&sharers)?;
            for name in &edited {
                self.check_removal(name, &sharers)?;
                self.check_sizes(name, &sharers)?;
            }
            self.check_agents(&sharers, edits)?;
        }
        Ok(())
    }

    /// Refuses to destroy a volume that a definition still names.
    fn check_removal(&self, name: &Name, sharers: &Sharers<'_>) -> Result<(), Refusal> {
        let Some(volume) = name.kept_volume() else {
            return Ok(());
        };
        let is_sharer = |(user, task): &(&&Name, &&Task)| {
            task.group_volumes()
                .any(|it| user.keeper_of(it.name).as_ref() == Some(name))
        };
        match sharers.iter().find(is_sharer) {
            Some((user, _)) => Err(Refusal::Conflict(format!(
                "'{user}' uses the volume '{volume}'"
            ))),
            None => Ok(()),
        }
    }

    /// Refuses a size that differs from another sharer's, or from that of the volume. Mesos can't resize a shared volume.
    fn check_sizes(&self, name: &Name, sharers: &Sharers<'_>) -> Result<(), Refusal> {
        let volumes = sharers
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
            let keeper = self.store.keeper(name, volume);
            let kept = keeper.and_then(|it| Some(size_of_copy(it, it.current_copy()?)));
            let message = if let Some(present) = kept.filter(|it| *it != Some(size)) {
                let present = present.map_or("no size".to_owned(), |it| format!("{it} MB"));
                format!(
                    "'{volume}' has {present}, and a volume with a name can't be resized: leave 'size' out, or export \
                     the volume, destroy it, deploy, and import it"
                )
            } else if let Some((other, _)) = sharers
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

    /// Refuses a further volume for a workload, if that would connect data on different agents.
    fn check_agents(&self, sharers: &Sharers<'_>, edits: &Edits) -> Result<(), Refusal> {
        let links: Vec<_> = sharers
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
            let owners = part.iter().flat_map(|(name, task)| {
                let keepers = task
                    .group_volumes()
                    .filter_map(|it| self.store.keeper(name, it.name));
                keepers.chain(self.store.workloads.get(*name))
            });
            let mut holders =
                owners.flat_map(|owner| owner.site_holders().map(move |it| (owner, it)));
            if let Some((owner, one)) = holders.next()
                && let Some((moved, other)) = holders.find(|it| it.1.agent.id != one.agent.id)
            {
                let (first, second) = (owner.name_of(one), moved.name_of(other));
                let (here, there) = (&one.agent.host, &other.agent.host);
                let message = format!(
                    "it would connect {first} on {here} with {second} on {there}, but volumes that are used \
                     together must be on one agent. First run `mesos volumes move {} {here}`",
                    shell_word(&second)
                );
                return Err(invalid(name, KEY, message));
            }
        }
        Ok(())
    }
}

fn check_counts(sharers: &Sharers<'_>) -> Result<(), Refusal> {
    let volumes: BTreeSet<_> = sharers.values().flat_map(|it| names_in(it)).collect();
    if sharers.len().max(volumes.len()) > MAX_PER_GROUP {
        return Err(Refusal::Limit(format!(
            "a group has at most {MAX_PER_GROUP} volumes with names, and as many services and jobs that use them"
        )));
    }
    Ok(())
}

fn names_in(task: &Task) -> BTreeSet<&str> {
    task.group_volumes().map(|it| it.name).collect()
}

/// Returns the size of a copy in MB, or `None` if its volume was defined without a size.
fn size_of_copy(keeper: &Workload, copy: &Instance) -> Option<u64> {
    let task = &keeper.spec_of(copy).task;
    let (volume, megabytes) = task.own_volumes().next()?;
    (!task.disk_of(volume).is_unsized).then_some(megabytes)
}
