//! The checks of private networks in a user's request.

use std::collections::{BTreeMap, BTreeSet};

use extensions::networks::MAX_SERVICES;
use extensions::networks::probe::TUNNEL_PORTS;

use super::{Admission, Edits, invalid};
use crate::Name;
use crate::request::Refusal;
use crate::spec::Spec;

const KEY: &str = "private_network";

/// Maximum number of other networks that a refusal names.
const MAX_SUGGESTIONS: usize = 5;

impl Admission<'_> {
    /// Refuses edits after which a name in a private network could not work.
    pub(crate) fn check_networks(&self, edits: &Edits) -> Result<(), Refusal> {
        let mut groups = BTreeMap::<Name, BTreeSet<&Name>>::new();
        for name in edits.workloads.keys() {
            if let Some(spec) = edits.spec(self.store, name).filter(|it| it.is_member()) {
                groups.entry(network_of(name)?).or_default().insert(name);
                self.check_subnet(name, spec)?;
                for group in spec.further_networks() {
                    self.check_guest(name, group, edits)?;
                    groups.entry(group.clone()).or_default().insert(name);
                }
            } else if let Some(group) = name.group().filter(|it| self.has_network(it)) {
                groups.entry(group).or_default();
            }
        }
        let new = groups.keys().filter(|it| !self.has_network(it)).count();
        if self.store.networks.len() + new > TUNNEL_PORTS.len() {
            return Err(Refusal::Limit(format!(
                "a scheduler holds at most {} private networks",
                TUNNEL_PORTS.len()
            )));
        }
        groups.into_iter().try_for_each(|(group, mut members)| {
            members.extend(self.store.all_in_network(&group).map(|it| &it.name));
            self.check_members(&group, &members, edits)
        })
    }

    fn has_network(&self, group: &Name) -> bool {
        self.store.networks.contains_key(group)
    }

    /// Checks that a guest has a subnet in which it sees each of its further networks.
    fn check_subnet(&self, name: &Name, spec: &Spec) -> Result<(), Refusal> {
        let subnet = self.settings.config().network_subnet;
        if (1..=spec.further_networks().len()).all(|it| subnet.beside(it).is_some()) {
            return Ok(());
        }
        let message = format!(
            "needs private subnets next to {subnet}, which has none: give the schedulers a smaller --network_subnet"
        );
        Err(invalid(name, "networks", message))
    }

    /// Checks that a workload can join the network of another group.
    fn check_guest(&self, name: &Name, group: &Name, edits: &Edits) -> Result<(), Refusal> {
        let is_new_member = |it: &Name| {
            it.group().as_ref() == Some(group)
                && edits.spec(self.store, it).is_some_and(Spec::is_member)
        };
        if !self.has_network(group) && !edits.workloads.keys().any(is_new_member) {
            let near = (self.store.networks.keys()).filter(|it| {
                it.top_group() == name.top_group() && name.group().as_ref() != Some(*it)
            });
            let near: Vec<_> = near
                .take(MAX_SUGGESTIONS)
                .map(|it| format!(" '{it}' has one."))
                .collect();
            let message = format!(
                "names the network of '{group}', which does not exist. A network has the name of its Compose project or \
                 group: first deploy the front as that, with `mesos deploy --project-name {group}`, or write the whole name of \
                 the front's project.{}",
                near.concat()
            );
            return Err(invalid(name, "networks", message));
        }
        let checked = name.host_name_in(group);
        checked
            .map(drop)
            .map_err(|error| invalid(name, "networks", error.to_string()))
    }

    /// Checks that each name has one owner, and that members use only members.
    fn check_members(
        &self,
        group: &Name,
        members: &BTreeSet<&Name>,
        edits: &Edits,
    ) -> Result<(), Refusal> {
        let spec = |name: &Name| edits.spec(self.store, name).filter(|it| it.is_member());
        let is_service = |name: &Name| spec(name).is_some_and(|it| it.service().is_some());
        let is_edited = |name: &Name| edits.workloads.contains_key(name);
        let mut owners = BTreeMap::new();
        for (&name, own) in members.iter().filter_map(|it| Some((it, spec(it)?))) {
            let hosts = if name.group().as_ref() == Some(group) {
                own.host_names(name)
            } else {
                let is_guest = own.further_networks().contains(group);
                Vec::from_iter(name.host_name_in(group).ok().filter(|_| is_guest))
            };
            for host in hosts {
                if let Some(other) = owners.insert(host.clone(), name).filter(|it| *it != name) {
                    let (name, other) = if is_edited(name) {
                        (name, other)
                    } else {
                        (other, name)
                    };
                    let message = format!(
                        "gives it the name '{host}', which '{other}' has: choose another name, or remove that one first"
                    );
                    return Err(invalid(name, KEY, message));
                }
            }
            let mut by_name = own.uses().filter(|it| own.reaches_by_name(name, it));
            if let Some(used) =
                by_name.find(|it| !is_service(it) && (is_edited(name) || is_edited(it)))
            {
                let problem = if edits.spec(self.store, used).is_some() {
                    format!(
                        "must be a service with `{KEY}: true`, too: change both in one deployment"
                    )
                } else {
                    format!("would not exist: keep it as long as '{name}'")
                };
                return Err(Refusal::Conflict(format!(
                    "'{name}' uses '{used}', which {problem}, or remove it from those 'uses'"
                ))
                .about(name, ""));
            }
        }
        if owners.len() > MAX_SERVICES {
            return Err(Refusal::Limit(format!(
                "the network of '{group}' can have at most {MAX_SERVICES} names"
            )));
        }
        Ok(())
    }
}

/// Returns the group whose network a workload would join, if both have names that a network can have.
fn network_of(name: &Name) -> Result<Name, Refusal> {
    let no_group = || invalid(name, KEY, format!("needs a group: call it 'GROUP/{name}'"));
    let group = name.group().ok_or_else(no_group)?;
    let checked = name.host_name().and_then(|_| group.network_name());
    checked.map_err(|error| invalid(name, "name", error.to_string()))?;
    Ok(group)
}
