//! The parts of a task that only a member of a private network has.

use messages::v1::NetworkInfo;

use super::{TaskParts, Variables, variable_name};
use crate::Name;
use crate::spec::{Spec, variable_prefix};
use crate::state::State;

/// Returns the requests for a task's networks. That of its own group comes first.
pub(super) fn requests(parts: &TaskParts<'_>) -> Vec<NetworkInfo> {
    let (spec, name) = (&parts.revision.spec, parts.name);
    let groups = spec.networks(name).flat_map(|it| it.network_name());
    let mut requests: Vec<_> = groups
        .map(|it| extensions::networks::request(&it))
        .collect();
    if let Some(own) = requests.first_mut() {
        for port in spec.task.ports.iter().filter(|it| it.loopback) {
            for protocol in port.protocols() {
                extensions::networks::open_to_machine(own, protocol, port.container);
            }
        }
        if (spec.task.private_network.iter()).any(|network| network.is_internal) {
            extensions::networks::mark_internal(own);
        }
        for host in spec.host_names(name) {
            extensions::networks::add_own_name(own, &host);
        }
    }
    requests
}

/// Returns the variables with a member's own ports, and with the names and ports of the members that it uses.
pub(crate) fn member_variables(name: &Name, spec: &Spec, state: &State) -> Variables {
    let mut variables = Variables::new();
    if !spec.is_member() {
        return variables;
    }
    let mut numbers = Vec::new();
    for (index, port) in spec.task.ports.iter().enumerate() {
        let number = port.container.to_string();
        let named = port.name.as_deref().map(variable_name);
        for key in [number.clone()].into_iter().chain(named) {
            variables.insert(format!("PORT_{key}"), number.clone());
        }
        variables.insert(format!("PORT{index}"), number.clone());
        numbers.push(number);
    }
    if let Some(first) = numbers.first() {
        variables.insert("PORT".to_owned(), first.clone());
        variables.insert("PORTS".to_owned(), numbers.join(","));
    }
    let by_name = spec.uses().filter(|it| spec.reaches_by_name(name, it));
    for service in by_name.filter_map(|it| state.workload(it)) {
        let Ok(host) = service.name.host_name() else {
            continue;
        };
        let prefix = variable_prefix(&service.name);
        let mut set = |name: &str, value| variables.insert(format!("{prefix}_{name}"), value);
        set("HOST", host.to_string());
        for (index, (_, key, port)) in service.serving_spec().task.tcp_ports().enumerate() {
            let number = port.container;
            set(&format!("PORT_{}", variable_name(&key)), number.to_string());
            if index == 0 {
                set("PORT", number.to_string());
                set("ADDRESS", format!("{host}:{number}"));
            }
        }
    }
    variables
}
