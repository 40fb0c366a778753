//! The keys `private_network` and `aliases`, and the defaults that they change.

use std::collections::BTreeSet;

use group_network::HostName;
use scheduler_core::Name;
use scheduler_core::spec::{
    Command, Container, Engine, HostPort, ImageRules, Network, PrivateNetwork, Problem, Task,
};
use scheduler_core::state::State;

use crate::field::{Field, MAX_FINDINGS};
use crate::{Definition, Definitions, Finding};

const KEY: &str = "private_network";

/// Puts a task into the private network of its group, if its definition asks for that.
pub(super) fn read(field: &Field<'_>, task: &mut Task) {
    let key = field.get(KEY);
    if key.is_set() {
        key.clone().gives(KEY);
    }
    let aliases = field.get("aliases");
    if !key.is_on() {
        return aliases.forbid("needs `private_network: true`");
    }
    let alias = |field: &Field<'_>| {
        let name = field.text()?.to_ascii_lowercase().parse::<HostName>();
        name.map_err(|error| field.refuse(error.to_string())).ok()
    };
    let aliases = aliases.one_or_more().iter().filter_map(alias).collect();
    task.private_network = Some(PrivateNetwork { aliases });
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
}
