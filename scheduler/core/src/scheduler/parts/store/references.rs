//! The store's indexes of what definitions refer to: used services, parent jobs, service ports and dependencies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;

use crate::request::UsedPort;
use crate::scheduler::Changed;
use crate::scheduler::parts::{Store, set_member};
use crate::state::{Stage, Workload};
use crate::{Name, Version};

#[derive(Debug, Clone, Default)]
pub(super) struct References {
    /// The services that each workload uses through the proxy, in any version that runs or may be launched.
    used: BTreeMap<Name, BTreeSet<Name>>,
    /// The workloads that use each service.
    users: BTreeMap<Name, BTreeSet<Name>>,
    /// The further networks of each workload, in the same versions.
    joined: BTreeMap<Name, BTreeSet<Name>>,
    /// The workloads of other groups in each group's network.
    guests: BTreeMap<Name, BTreeSet<Name>>,
    /// The jobs that have, or once had, each job as their parent.
    children: BTreeMap<Name, BTreeSet<Name>>,
    service_ports: BTreeMap<u16, Name>,
    /// The services with one instance on each agent.
    per_agent: BTreeSet<Name>,
    awaiting_images: BTreeSet<Name>,
    /// The jobs with an unfinished run that a deployment has made due.
    with_deployment_runs: BTreeSet<Name>,
    /// The latest result of [`Store::unfinished_within`] for each question, where the next search begins.
    /// Many services may wait for the same large group.
    searches: BTreeMap<(Name, Version, bool), Option<Name>>,
}

impl References {
    pub(super) fn forget_searches(&mut self) {
        self.searches.clear();
    }
}

impl Store {
    pub(crate) fn used_by(&self, user: &Name) -> impl Iterator<Item = &Name> + use<'_> {
        self.references.used.get(user).into_iter().flatten()
    }

    pub(crate) fn users_of(&self, service: &Name) -> impl Iterator<Item = &Name> + use<'_> {
        self.references.users.get(service).into_iter().flatten()
    }

    /// Iterates over the numbers that new users of these services get.
    pub(crate) fn used_ports<'a>(
        &'a self,
        services: impl Iterator<Item = &'a Name>,
    ) -> impl Iterator<Item = UsedPort> {
        let services = services.filter_map(|it| self.workload(it));
        services.flat_map(|service| {
            service.used_ports.iter().map(|(key, number)| UsedPort {
                service: service.name.clone(),
                key: key.clone(),
                number: *number,
            })
        })
    }

    /// Iterates over the members of a group's private network.
    pub(crate) fn members_of(&self, group: &Name) -> impl Iterator<Item = &Workload> {
        let all = within(&self.state.workloads, group, group).map(|(_, it)| &**it);
        all.filter(move |it| it.is_member() && it.name.group().as_ref() == Some(group))
    }

    /// Iterates over the workloads of other groups that join a group's network.
    pub(crate) fn guests_of(&self, group: &Name) -> impl Iterator<Item = &Workload> + use<'_> {
        let names = self.references.guests.get(group).into_iter().flatten();
        names.filter_map(|it| Some(&**self.state.workloads.get(it)?))
    }

    /// Iterates over the members and the guests of a group's network.
    pub(crate) fn all_in_network(&self, group: &Name) -> impl Iterator<Item = &Workload> {
        self.members_of(group).chain(self.guests_of(group))
    }

    /// Iterates over the jobs that have this one as a parent.
    pub(crate) fn children_of(&self, parent: &Name) -> impl Iterator<Item = &Workload> {
        let names = self.references.children.get(parent).into_iter().flatten();
        let jobs = names.filter_map(|name| self.workload(name));
        jobs.filter(|it| it.spec().parents().contains(parent))
    }

    /// Returns the service that has each service port.
    pub(crate) fn service_ports(&self) -> &BTreeMap<u16, Name> {
        &self.references.service_ports
    }

    pub(crate) fn has_per_agent_services(&self) -> bool {
        !self.references.per_agent.is_empty()
    }

    /// Returns a service in `group`, other than `own`, that has changed at or after `since` and is not rolled out yet.
    /// With `until_started`, one whose new instances run doesn't count.
    pub(crate) fn unfinished_within(
        &mut self,
        group: &Name,
        own: &Name,
        since: Version,
        until_started: bool,
    ) -> Option<Name> {
        let searches = &mut self.references.searches;
        // A member of the group leaves itself out, so its result is of no use to others.
        let key = (!own.is_within(group)).then(|| (group.clone(), since, until_started));
        let first = match key.as_ref().and_then(|key| searches.get(key)) {
            Some(found) => found.as_ref()?,
            None => group,
        };
        let is_unfinished = |it: &Workload| {
            it.stage != Stage::Done
                && it.current.version >= since
                && !(until_started && it.has_started)
        };
        let found = within(&self.state.workloads, group, first)
            .find(|(name, it)| *name != own && !it.is_removed && is_unfinished(it))
            .map(|(name, _)| name.clone());
        searches.extend(key.map(|key| (key, found.clone())));
        found
    }

    /// Iterates over the workloads whose deployments wait for images.
    pub(crate) fn awaiting_images(&self) -> impl Iterator<Item = &Arc<Workload>> {
        let names = self.references.awaiting_images.iter();
        names.filter_map(|it| self.workloads.get(it))
    }

    /// Iterates over the jobs with an unfinished run that a deployment has made due.
    pub(crate) fn with_deployment_runs(&self) -> impl Iterator<Item = &Workload> {
        let names = self.references.with_deployment_runs.iter();
        names.filter_map(|name| self.workload(name))
    }

    pub(super) fn index_definition(&mut self, workload: &Workload) {
        let (name, spec, index) = (&workload.name, workload.spec(), &mut self.references);
        if spec.service().is_some() {
            let ports = spec.task.ports.iter().map(|it| (it.service, name.clone()));
            index.service_ports.extend(ports);
        }
        for parent in spec.parents() {
            let children = index.children.entry(parent.clone()).or_default();
            children.insert(name.clone());
        }
    }

    /// Frees the service ports of a workload's current definition.
    pub(crate) fn release_service_ports(&mut self, name: &Name) {
        let workload = self.state.workloads.get(name);
        for port in workload.iter().flat_map(|it| &it.spec().task.ports) {
            if self.references.service_ports.get(&port.service) == Some(name) {
                self.references.service_ports.remove(&port.service);
            }
        }
    }

    /// Updates the entries that depend on which versions of a workload run.
    pub(super) fn index_uses(&mut self, name: &Name) {
        let (workload, index) = (self.state.workloads.get(name), &mut self.references);
        let is_per_agent = workload.is_some_and(|it| it.is_per_agent());
        set_member(&mut index.per_agent, name, is_per_agent);
        let awaits_image = workload.is_some_and(|it| {
            it.gates.image.is_some() && (it.deployment.is_some() || !it.spec().is_deployed())
        });
        set_member(&mut index.awaiting_images, name, awaits_image);
        let mut runs = workload.iter().flat_map(|job| &job.runs.active);
        let has_run = runs.any(|run| run.cause.deployment().is_some());
        set_member(&mut index.with_deployment_runs, name, has_run);
        let used = workload.map(|it| used_services(it)).unwrap_or_default();
        let changed = set_references(&mut index.used, &mut index.users, name, used);
        (self.changes).extend(changed.into_iter().map(Changed::Workload));
        let specs = workload.iter().flat_map(|it| it.live_specs());
        let joined = specs
            .flat_map(|it| it.further_networks())
            .cloned()
            .collect();
        set_references(&mut index.joined, &mut index.guests, name, joined);
    }
}

/// Sets the names that a workload refers to, in an index and in its reverse. Returns those that it has gained or lost.
fn set_references(
    targets: &mut BTreeMap<Name, BTreeSet<Name>>,
    referrers: &mut BTreeMap<Name, BTreeSet<Name>>,
    name: &Name,
    new: BTreeSet<Name>,
) -> BTreeSet<Name> {
    let changed = &new ^ &targets.remove(name).unwrap_or_default();
    for target in &changed {
        let others = referrers.entry(target.clone()).or_default();
        set_member(others, name, new.contains(target));
        if others.is_empty() {
            referrers.remove(target);
        }
    }
    if !new.is_empty() {
        targets.insert(name.clone(), new);
    }
    changed
}

fn used_services(workload: &Workload) -> BTreeSet<Name> {
    let specs = workload.live_specs();
    let used = specs.flat_map(|it| it.proxied_uses(&workload.name));
    used.cloned().collect()
}

/// Iterates over the entries at or below `group`, from `first` on.
pub(super) fn within<'a, T>(
    map: &'a OrdMap<Name, T>,
    group: &Name,
    first: &Name,
) -> impl Iterator<Item = (&'a Name, &'a T)> {
    // Names with the same beginning are neighbours, so the others are not visited.
    map.range(first.clone()..)
        .take_while(|(name, _)| name.as_str().starts_with(group.as_str()))
        .filter(|(name, _)| name.is_within(group))
}
