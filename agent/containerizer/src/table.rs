//! All containers, living and recently ended.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use model::ids::ContainerId;

use crate::container::Container;
use crate::containerizer::Termination;

/// Maximum number of ended containers to remember.
const MAX_ENDED: usize = 1000;

/// The containers by ID.
#[derive(Debug, Default)]
pub(crate) struct Table {
    living: BTreeMap<ContainerId, Arc<Container>>,
    /// Ended containers, oldest first.
    ended: VecDeque<(ContainerId, Termination)>,
}

impl Table {
    /// Adds a container. Returns `false` if its ID is in use or remembered.
    pub(crate) fn add(&mut self, container: &Arc<Container>) -> bool {
        let id = &container.id;
        let is_new = !self.living.contains_key(id) && self.ended(id).is_none();
        if is_new {
            self.living.insert(id.clone(), Arc::clone(container));
        }
        is_new
    }

    /// Returns a container that has not ended.
    pub(crate) fn living(&self, id: &ContainerId) -> Option<Arc<Container>> {
        self.living.get(id).cloned()
    }

    /// Returns a container that runs its command.
    pub(crate) fn running(&self, id: &ContainerId) -> Option<Arc<Container>> {
        self.living(id).filter(|container| container.is_running())
    }

    /// Returns the end of a container, if it is remembered.
    pub(crate) fn ended(&self, id: &ContainerId) -> Option<Termination> {
        let found = self.ended.iter().find(|(ended, _)| ended == id);
        found.map(|(_, termination)| termination.clone())
    }

    /// Returns the container in which one is nested, if that runs.
    pub(crate) fn running_parent(&self, id: &ContainerId) -> Option<Arc<Container>> {
        self.running(&id.parent()?)
    }

    /// Returns the containers that are nested in one, at any depth.
    pub(crate) fn nested_in(&self, id: &ContainerId) -> Vec<Arc<Container>> {
        let prefix = format!("{id}.");
        let later = self.living.range(ContainerId::from(prefix.as_str())..);
        let nested = later.take_while(|(other, _)| other.as_str().starts_with(&prefix));
        nested.map(|(_, container)| Arc::clone(container)).collect()
    }

    /// Remembers the end of a container, and notifies those who wait for it.
    pub(crate) fn end(&mut self, container: &Container, termination: Termination) {
        self.living.remove(&container.id);
        if self.ended.len() == MAX_ENDED {
            self.ended.pop_front();
        }
        let id = container.id.clone();
        self.ended.push_back((id, termination.clone()));
        container.set_ended(termination);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_taken_until_its_end_is_forgotten() {
        let (mut table, folder) = (Table::default(), tempfile::tempdir().unwrap());
        let container = |number: usize| Container::in_folder(&number.to_string(), folder.path());
        for container in (0..=MAX_ENDED).map(container) {
            assert!(table.add(&container) && !table.add(&container));
            table.end(&container, Termination::default());
        }
        assert!(table.add(&container(0)));
        assert!(!table.add(&container(1)) && !table.add(&container(MAX_ENDED)));
    }

    #[test]
    fn nested_containers_are_found_at_any_depth() {
        let (mut table, folder) = (Table::default(), tempfile::tempdir().unwrap());
        for id in ["a", "a-b", "a.b", "a.b.c", "ab", "b.a"] {
            table.add(&Container::in_folder(id, folder.path()));
        }
        let nested = table.nested_in(&"a".into());
        let ids: Vec<_> = nested.iter().map(|it| it.id.as_str()).collect();
        assert_eq!(ids, ["a.b", "a.b.c"]);
    }
}
