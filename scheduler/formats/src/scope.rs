//! The meaning of a name by which one definition refers to another.

use std::collections::BTreeSet;

use scheduler_core::Name;
use scheduler_core::state::State;
use serde_json::Value;

use crate::field::Field;

/// The services, jobs and groups of a file and of the scheduler.
pub(crate) struct Scope<'a> {
    pub(crate) state: &'a State,
    /// The file's services, and the groups that they are in.
    services: BTreeSet<Name>,
    jobs: BTreeSet<Name>,
}

impl<'a> Scope<'a> {
    /// Collects the names of a file's definitions in the short form.
    pub(crate) fn new(file: &Value, state: &'a State) -> Self {
        let all = file.as_array().map_or(std::slice::from_ref(file), |it| it);
        let names = |key: &'static str| {
            let texts = all.iter().filter_map(move |it| it.get(key)?.as_str());
            texts.filter_map(|text| text.parse::<Name>().ok())
        };
        let groups = names("service").flat_map(|it| Vec::from_iter(it.groups()));
        Self {
            state,
            services: names("service").chain(groups).collect(),
            jobs: names("job").collect(),
        }
    }

    /// Returns it with further jobs.
    pub(crate) fn with_jobs(mut self, jobs: &[Name]) -> Self {
        self.jobs.extend(jobs.iter().cloned());
        self
    }

    pub(crate) fn is_job(&self, name: &Name) -> bool {
        let stored = self.state.workload(name);
        self.jobs.contains(name) || stored.is_some_and(|it| it.spec().job().is_some())
    }

    /// Returns whether it names a service, or a group of them.
    pub(crate) fn has_services(&self, name: &Name) -> bool {
        // Names with the same beginning are neighbours, so the others are not visited.
        let near = self.state.workloads.range(name.clone()..);
        let mut near = near.take_while(|(other, _)| other.as_str().starts_with(name.as_str()));
        self.services.contains(name)
            || self.state.groups.contains_key(name)
            || near.any(|(other, it)| {
                other.is_within(name) && !it.is_removed && it.spec().service().is_some()
            })
    }

    /// Reads a name in the definition of `own`, and looks for it from the innermost group outward: for
    /// `shop/web`, `db` is `shop/db` if that `exists`. A leading slash starts at the top.
    pub(crate) fn nearest(
        own: Option<&Name>,
        field: &Field<'_>,
        exists: impl Fn(&Name) -> bool,
    ) -> Option<Name> {
        let written = field.name()?;
        let is_relative = !field.value.as_str().is_some_and(|it| it.starts_with('/'));
        let groups = own
            .filter(|_| is_relative)
            .into_iter()
            .flat_map(Name::groups);
        let within = groups.filter_map(|group| format!("{group}/{written}").parse().ok());
        let found = within.filter(|it| Some(it) != own && exists(it)).last();
        Some(found.unwrap_or(written))
    }

    /// Reads the `uses` of a definition. The core refuses the names that are unknown.
    pub(crate) fn uses(&self, own: Option<&Name>, definition: &Field<'_>) -> Vec<Name> {
        let items = definition.get("uses").gives("uses").one_or_more();
        let exists = |it: &Name| self.has_services(it) || self.is_job(it);
        let find = |it: &Field<'_>| Self::nearest(own, it, exists);
        items.iter().filter_map(find).collect()
    }

    /// Reads the name of a group with a private network. The core refuses one that is unknown.
    pub(crate) fn network(&self, own: &Name, field: &Field<'_>) -> Option<Name> {
        let has_members = |group: &Name| {
            self.services
                .iter()
                .any(|it| it.group().as_ref() == Some(group))
        };
        let exists = |it: &Name| self.state.networks.contains_key(it) || has_members(it);
        let nearest = Self::nearest(Some(own), field, exists)?;
        let is_plain = field.value.as_str().is_some_and(|it| !it.contains('/'));
        // The refusal should name a group beside the own, and not one of another team.
        let parent = own
            .group()
            .and_then(|it| it.group())
            .filter(|_| is_plain && !exists(&nearest));
        parent.map_or(Some(nearest.clone()), |it| {
            format!("{it}/{nearest}").parse().ok()
        })
    }
}
