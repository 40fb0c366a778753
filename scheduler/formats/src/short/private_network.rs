//! The keys `private_network`, `aliases`, `networks`, `segments` and `internal`, and the defaults that they change.

use std::collections::BTreeSet;

use extensions::networks::HostName;
use scheduler_core::Name;
use scheduler_core::spec::{
    Command, Container, Engine, HostPort, ImageRules, Network, PrivateNetwork, Problem, Task,
};
use scheduler_core::state::State;

use crate::field::{Field, MAX_FINDINGS};
use crate::scope::Scope;
use crate::{Definition, Definitions, Finding};

const KEY: &str = "private_network";

/// Puts a task into the private network of its group, if its definition asks for that.
pub(super) fn read(field: &Field<'_>, name: Option<&Name>, scope: &Scope<'_>, task: &mut Task) {
    let key = field.get(KEY);
    if key.is_set() {
        key.clone().gives(KEY);
    }
    let (aliases, networks) = (
        field.get("aliases"),
        field.get("networks").gives("networks"),
    );
    let (segments, internal) = (field.get("segments"), field.get("internal"));
    if !key.is_on() {
        segments.forbid("needs `private_network: true`");
        internal.forbid("needs `private_network: true`");
        networks.forbid(
            "needs `private_network: true`. For a network of Docker or CNI, write 'network'",
        );
        return aliases.forbid("needs `private_network: true`");
    }
    let alias = |field: &Field<'_>| {
        let name = field.text()?.to_ascii_lowercase().parse::<HostName>();
        name.map_err(|error| field.refuse(error.to_string())).ok()
    };
    let aliases = aliases.one_or_more().iter().filter_map(alias).collect();
    let mut further = Vec::new();
    for item in networks.one_or_more() {
        let group = name.and_then(|it| scope.network(it, &item));
        let is_new =
            |it: &Name| !further.contains(it) && name.and_then(Name::group).as_ref() != Some(it);
        further.extend(group.filter(is_new));
    }
    task.private_network = Some(PrivateNetwork {
        aliases,
        further,
        segments: segments
            .one_or_more()
            .iter()
            .filter_map(Field::filled)
            .collect(),
        is_internal: internal.is_on(),
    });
    if !field.has("network") {
        task.network = Network::Bridge;
    }
    let container = task.container.get_or_insert_with(|| Container {
        engine: Engine::Mesos,
        rules: ImageRules::Docker,
        ..Container::default()
    });
    if container.engine == Engine::Any {
        container.engine = Engine::Mesos;
    }
    // Members reach each other on any port, so a service needs none by default.
    if !field.has("ports") {
        task.ports.clear();
        if matches!(&task.command, Command::Shell(text) if text.contains("$PORT")) {
            key.warn("leaves $PORT empty: add `ports: [{container: 8080}]`");
        }
    }
    for port in task.ports.iter_mut().filter(|it| it.container == 0) {
        port.container = match port.host {
            HostPort::Fixed(number) => number,
            HostPort::Any | HostPort::None => port.publish.unwrap_or(0),
        };
    }
    task.close_unpublished_ports();
}

impl Definitions {
    /// Returns a warning for each definition that stays outside the private network of its group, or leaves it,
    /// without saying so.
    pub fn outside_networks(&self, state: &State) -> Vec<Finding> {
        let members = self.workloads.iter().filter(|it| it.spec.is_member());
        let new: BTreeSet<Name> = members.filter_map(|it| it.name.group()).collect();
        let warning = |it: &Definition| {
            let has_network =
                |group: &Name| new.contains(group) || state.networks.contains_key(group);
            let group = it.name.group().filter(has_network)?;
            let message = format!(
                "is outside the private network of '{group}', so its ports are open to everybody: write \
                 `{KEY}: true` in the short form, or `false` if you mean that"
            );
            let path = "name".to_owned();
            // A member that is updated by Marathon's JSON stays one without the key.
            let is_unstated = !it.spec.is_member() && !it.origins.0.contains_key(KEY);
            is_unstated.then(|| it.origins.locate(&Problem { path, message }))
        };
        let warnings = self.workloads.iter().filter_map(warning);
        warnings.take(MAX_FINDINGS).collect()
    }

    /// Takes the definitions out of further networks that don't exist, with a warning. `state` must have the networks of
    /// other teams, too.
    pub fn leave_missing_networks(&mut self, state: &State) {
        for guest in &mut self.workloads {
            let Some(network) = &mut guest.spec.task.private_network else {
                continue;
            };
            let is_missing = |group: &mut Name| !state.networks.contains_key(group);
            for group in network.further.extract_if(.., is_missing) {
                let message = format!(
                    "has no effect, because the network of '{group}' does not exist: deploy the front with \
                     `mesos deploy --project-name {group}`, and then this project again"
                );
                let path = "networks".to_owned();
                self.warnings
                    .push(guest.origins.locate(&Problem { path, message }));
            }
        }
    }

    /// Returns a warning for each name that means two services in the networks of a guest. `state` must have the
    /// networks of other teams, too.
    pub fn contested_names(&self, state: &State) -> Vec<Finding> {
        let shared = self.workloads.iter().flat_map(|guest| {
            let groups = guest.spec.further_networks().iter();
            groups.filter_map(|group| self.shared_names(guest, group, state))
        });
        shared.take(MAX_FINDINGS).collect()
    }

    /// Returns a warning if the names of a guest's own group mean other services in a further network.
    fn shared_names(&self, guest: &Definition, group: &Name, state: &State) -> Option<Finding> {
        let (own_group, further) = (guest.name.group()?, state.networks.get(group)?);
        let neighbours = self
            .workloads
            .iter()
            .filter(|it| it.name.is_within(&own_group));
        let mut own: BTreeSet<_> = neighbours
            .flat_map(|it| it.spec.host_names(&it.name))
            .collect();
        let deployed = state.networks.get(&own_group).into_iter();
        own.extend(deployed.flat_map(|it| it.list.services.keys()).cloned());
        let path_name = guest.name.host_name_in(group).ok()?;
        let is_other = |name: &&HostName| {
            let owner = further.guest_names.get(*name);
            further.list.services.contains_key(*name)
                && **name != path_name
                && owner.is_none_or(|it| !it.is_within(&own_group))
        };
        let shared: Vec<_> = own
            .iter()
            .filter(is_other)
            .map(|it| format!("'{it}'"))
            .collect();
        let message = format!(
            "joins the network of '{group}', where another service has the name {}. In this service, that name means its \
             own group's. From that network, this service is reached as '{path_name}'",
            shared.join(", ")
        );
        let path = "networks".to_owned();
        (!shared.is_empty()).then(|| guest.origins.locate(&Problem { path, message }))
    }
}
