//! All containers, running and recently ended.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use model::ids::ContainerId;
use tokio::sync::watch;

use crate::containerizer::{ContainerResources, Limitation, Termination};
use crate::isolator::Container;
use crate::process::Process;

/// Maximum number of ended containers to remember.
const MAX_ENDED: usize = 1000;

/// A container that was found.
#[derive(Debug)]
pub(crate) enum Found {
    /// It has ended.
    Ended(Termination),
    /// It is there. The receiver gets its end.
    Living(watch::Receiver<Option<Termination>>),
}

/// A container that has not ended.
#[derive(Debug)]
struct Living {
    directory: PathBuf,
    in_docker: bool,
    resources: watch::Sender<ContainerResources>,
    /// The memory limit that an operator has set.
    memory_limit: Option<u64>,
    /// The container's first process, or the fetcher before it.
    process: Option<Arc<Process>>,
    /// Whether the process executes the container's command.
    is_running: bool,
    /// Whether the container is being destroyed. No further process may start in it.
    is_being_destroyed: bool,
    /// The limit for which the container is killed.
    limitation: Option<Limitation>,
    end: watch::Sender<Option<Termination>>,
}

/// The containers by ID.
#[derive(Debug, Default)]
pub(crate) struct Table {
    living: BTreeMap<ContainerId, Living>,
    /// Ended containers, oldest first.
    ended: VecDeque<(ContainerId, Termination)>,
}

impl Table {
    /// Adds a container. Returns `false` if its ID is in use or remembered.
    pub(crate) fn add(
        &mut self,
        id: &ContainerId,
        directory: &Path,
        resources: ContainerResources,
        in_docker: bool,
    ) -> bool {
        if self.find(id).is_some() {
            return false;
        }
        let container = Living {
            directory: directory.to_owned(),
            in_docker,
            resources: watch::Sender::new(resources),
            memory_limit: None,
            process: None,
            is_running: false,
            is_being_destroyed: false,
            limitation: None,
            end: watch::Sender::new(None),
        };
        self.living.insert(id.clone(), container);
        true
    }

    /// Returns whether a container has not ended.
    pub(crate) fn lives(&self, id: &ContainerId) -> bool {
        self.living.contains_key(id)
    }

    /// Returns whether a container that has not ended runs its task in Docker.
    pub(crate) fn is_in_docker(&self, id: &ContainerId) -> bool {
        self.living.get(id).is_some_and(|found| found.in_docker)
    }

    /// Returns the nearest running ancestor. A task of a group runs in its executor's container.
    pub(crate) fn running_ancestor(&self, id: &ContainerId) -> Option<Container> {
        let parent = id.parent()?;
        let running = self.running(&parent).map(|(container, _)| container);
        running.or_else(|| self.running_ancestor(&parent))
    }

    /// Returns the containers that are nested in one, at any depth.
    pub(crate) fn nested_in(&self, id: &ContainerId) -> Vec<ContainerId> {
        let prefix = format!("{id}.");
        let is_nested = |other: &&ContainerId| other.as_str().starts_with(&prefix);
        self.living.keys().filter(is_nested).cloned().collect()
    }

    pub(crate) fn find(&self, id: &ContainerId) -> Option<Found> {
        if let Some(container) = self.living.get(id) {
            return Some(Found::Living(container.end.subscribe()));
        }
        let ended = self.ended.iter().find(|(ended, _)| ended == id);
        ended.map(|(_, termination)| Found::Ended(termination.clone()))
    }

    /// Finds a container and makes sure that nothing more is started in it. The caller has to kill its
    /// process.
    pub(crate) fn begin_destroy(
        &mut self,
        id: &ContainerId,
    ) -> (Option<Found>, Option<Arc<Process>>) {
        let process = self.living.get_mut(id).and_then(|container| {
            container.is_being_destroyed = true;
            container.process.clone()
        });
        (self.find(id), process)
    }

    /// Sets the process of a container. Returns `false` if the container is being destroyed.
    pub(crate) fn set_process(&mut self, id: &ContainerId, process: Option<Arc<Process>>) -> bool {
        self.living.get_mut(id).is_some_and(|container| {
            container.process = process;
            !container.is_being_destroyed
        })
    }

    /// Marks a container as running its command. Returns `false` if the container is being destroyed.
    pub(crate) fn set_running(&mut self, id: &ContainerId) -> bool {
        self.living.get_mut(id).is_some_and(|container| {
            container.is_running = !container.is_being_destroyed;
            container.is_running
        })
    }

    /// Sets the resources of a container.
    /// Returns those that apply, in which an operator's memory limit takes precedence.
    pub(crate) fn set_resources(
        &mut self,
        id: &ContainerId,
        mut resources: ContainerResources,
    ) -> Option<ContainerResources> {
        let container = self.living.get_mut(id)?;
        resources.mem_limit_bytes = container.memory_limit.or(resources.mem_limit_bytes);
        container.resources.send_replace(resources);
        Some(resources)
    }

    /// Sets a memory limit that takes precedence over that of the resources.
    pub(crate) fn set_memory_limit(&mut self, id: &ContainerId, bytes: u64) {
        if let Some(container) = self.living.get_mut(id) {
            container.memory_limit = Some(bytes);
            let resources = &container.resources;
            resources.send_modify(|resources| resources.mem_limit_bytes = Some(bytes));
        }
    }

    /// Sets the limit for which a container is killed, unless there is one.
    pub(crate) fn set_limitation(&mut self, id: &ContainerId, limitation: Option<Limitation>) {
        if let Some(container) = self.living.get_mut(id) {
            container.limitation = container.limitation.take().or(limitation);
        }
    }

    /// Returns a container that runs its command, and its first process.
    pub(crate) fn running(&self, id: &ContainerId) -> Option<(Container, Arc<Process>)> {
        let runs = |found: &&Living| found.is_running && !found.is_being_destroyed;
        let found = self.living.get(id).filter(runs)?;
        let container = Container {
            id: id.clone(),
            directory: found.directory.clone(),
            resources: found.resources.subscribe(),
        };
        Some((container, Arc::clone(found.process.as_ref()?)))
    }

    /// Ends a container and notifies those who wait for it.
    pub(crate) fn end(&mut self, id: &ContainerId, status: Option<std::process::ExitStatus>) {
        let Some(container) = self.living.remove(id) else {
            return;
        };
        let termination = Termination {
            status,
            limitation: container.limitation,
        };
        self.add_ended(id, termination.clone());
        container.end.send_replace(Some(termination));
    }

    /// Remembers the end of a container.
    pub(crate) fn add_ended(&mut self, id: &ContainerId, termination: Termination) {
        if self.ended.len() == MAX_ENDED {
            self.ended.pop_front();
        }
        self.ended.push_back((id.clone(), termination));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(table: &mut Table, id: &ContainerId) -> bool {
        table.add(
            id,
            Path::new("/sandbox"),
            ContainerResources::default(),
            false,
        )
    }

    #[test]
    fn an_id_is_taken_while_it_is_remembered() {
        let (mut table, id) = (Table::default(), ContainerId::from("a"));
        assert!(add(&mut table, &id));
        assert!(!add(&mut table, &id));
        table.end(&id, None);
        assert!(!add(&mut table, &id));
        assert!(matches!(table.find(&id), Some(Found::Ended(_))));
    }

    #[test]
    fn old_ends_are_forgotten() {
        let mut table = Table::default();
        let ids: Vec<_> = (0..=MAX_ENDED)
            .map(|number| ContainerId::from(number.to_string()))
            .collect();
        for id in &ids {
            assert!(add(&mut table, id));
            table.end(id, None);
        }
        assert!(table.find(&ids[0]).is_none());
        assert!(table.find(&ids[1]).is_some() && table.find(&ids[MAX_ENDED]).is_some());
    }

    #[test]
    fn those_who_wait_learn_the_first_limitation() {
        let (mut table, id) = (Table::default(), ContainerId::from("a"));
        add(&mut table, &id);
        let Some(Found::Living(end)) = table.find(&id) else {
            panic!("it lives")
        };
        assert_eq!(*end.borrow(), None);
        let limitation = |text: &str| {
            Some(Limitation {
                resource: crate::LimitedResource::Disk,
                limit: 1,
                message: text.to_owned(),
            })
        };
        table.set_limitation(&id, limitation("first"));
        table.set_limitation(&id, limitation("second"));
        table.end(&id, None);
        let termination = end.borrow().clone().unwrap();
        assert_eq!(termination.limitation, limitation("first"));
    }

    #[test]
    fn a_container_that_is_being_destroyed_does_not_run() {
        let (mut table, id) = (Table::default(), ContainerId::from("a"));
        add(&mut table, &id);
        assert!(table.set_running(&id));
        table.begin_destroy(&id);
        assert!(!table.set_running(&id));
        assert!(table.running(&id).is_none());
    }
}
