//! Reads the networks and ports of an app. Pods and Chronos' jobs share some of these forms.

use std::collections::BTreeMap;

use scheduler_core::spec::{HostPort, NamedNetwork, Network, Port, Task};

use super::container::{described_port, dynamic_port};
use crate::field::Field;

/// The values of `docker.network`. The name of a user's network stands elsewhere.
pub(crate) const DOCKER_MODES: &[(&str, Network)] = &[
    ("HOST", Network::Host),
    ("BRIDGE", Network::Bridge),
    ("USER", Network::Named(String::new())),
];

const MODES: &[(&str, Network)] = &[
    ("host", Network::Host),
    ("container/bridge", Network::Bridge),
    ("container", Network::Named(String::new())),
];

/// Returns a task that is in the named networks, or else in `other`.
pub(crate) fn with_named(other: Network, named: Vec<NamedNetwork>) -> Task {
    let mut named = named.into_iter();
    let first = named.next().map(|it| (Network::Named(it.name), it.labels));
    let (network, network_labels) = first.unwrap_or((other, BTreeMap::new()));
    Task {
        network,
        network_labels,
        more_networks: named.collect(),
        ..Task::default()
    }
}

/// Returns a task that has the `networks` of an app or a pod, if there are any.
pub(super) fn listed(owner: &Field<'_>) -> Option<Task> {
    let items = Vec::from_iter(owner.get("networks").gives("network").items());
    let mut named = Vec::new();
    for item in &items {
        let (name, labels) = (item.get("name"), item.get("labels").text_map());
        match item.get("mode").choice(MODES) {
            Some(Network::Named(_)) | None => {
                let name = name.text().unwrap_or_default();
                named.push(NamedNetwork { name, labels });
            }
            Some(_) if items.len() > 1 => {
                item.refuse("must be the only network, or have the mode 'container'")
            }
            Some(network) => {
                name.ignore("only the mode 'container' has one");
                let network_labels = labels;
                return Some(Task {
                    network,
                    network_labels,
                    ..Task::default()
                });
            }
        }
    }
    (!named.is_empty()).then(|| with_named(Network::Host, named))
}

/// Returns a task that has the networks of an app, from the new form or the older ones.
fn networks(app: &Field<'_>) -> Task {
    let (address, mode) = (
        app.get("ipAddress"),
        app.get("container").get("docker").get("network"),
    );
    address.get("groups").ignore("networks have no groups");
    let (name, labels) = (
        address.get("networkName").filled(),
        address.get("labels").text_map(),
    );
    let old = match (mode.choice(DOCKER_MODES), name) {
        (Some(Network::Named(_)) | None, Some(name)) => Some(Network::Named(name)),
        (None, None) => address.is_set().then(|| Network::Named(String::new())),
        (Some(network @ Network::Named(_)), None) => Some(network),
        (Some(network), _) => {
            address.ignore("an address of its own needs the network USER");
            Some(network)
        }
    };
    let is_unnamed = old == Some(Network::Named(String::new()));
    match (listed(app), old) {
        (Some(task), Some(old)) => {
            let is_named = matches!(task.network, Network::Named(_));
            if task.network != old && !(is_unnamed && (is_named || !mode.is_set())) {
                mode.refuse("contradicts 'networks': remove one of them");
            }
            task
        }
        (Some(task), None) => task,
        (None, Some(_)) if is_unnamed && !mode.is_set() && !wants_address(app) => {
            address.ignore("an address of its own needs a 'networkName', or a scheduler with --default_network_name");
            Task::default()
        }
        (None, network) => {
            if mode.is_set() { mode } else { address }.gives("network");
            Task {
                network: network.unwrap_or_default(),
                network_labels: labels,
                ..Task::default()
            }
        }
    }
}

/// Returns whether an `ipAddress` without a name means the default network. Clients also send an unused
/// one, and an app must not leave the host's network for that.
fn wants_address(app: &Field<'_>) -> bool {
    let has_own_ports = !discovered(app).is_blank();
    has_own_ports
        || ["ports", "portDefinitions"]
            .iter()
            .all(|key| app.get(key).is_blank())
            && app.has_default_network()
}

fn discovered<'a>(app: &Field<'a>) -> Field<'a> {
    app.get("ipAddress").get("discovery").get("ports")
}

/// Returns a task that has the networks and ports of an app.
pub(super) fn read(app: &Field<'_>) -> Task {
    let (task, container) = (networks(app), app.get("container"));
    let (new, old) = (
        container.get("portMappings"),
        container.get("docker").get("portMappings"),
    );
    if !new.is_blank() && new.value != old.value {
        old.forbid("contradicts container.portMappings: remove one of them");
    }
    let mappings = if new.is_blank() && old.is_set() {
        old
    } else {
        new
    };
    let (required, discovered) = (app.get("requirePorts"), discovered(app));
    let ports = if task.network == Network::Host {
        for list in [mappings, discovered] {
            list.ignore("the task is in the host's network; see 'portDefinitions'");
        }
        host_ports(app, &required)
    } else {
        required.flag();
        mapped_ports(app, mappings, &task.network)
    };
    Task { ports, ..task }
}

/// Reads the ports outside the host's network. As in Marathon, there is one unless the list is empty,
/// and at least one for each of `ports` or `portDefinitions`.
fn mapped_ports(app: &Field<'_>, mappings: Field<'_>, network: &Network) -> Vec<Port> {
    let any = |name: Option<&str>| Port {
        host: host_port(&mappings.unset(), network),
        ..dynamic_port(name.map(str::to_owned))
    };
    let discovered = discovered(app);
    let mut ports = if !discovered.is_blank() {
        mappings.forbid("can't be combined with ipAddress.discovery.ports");
        let read = |it: Field<'_>| Port {
            host: any(None).host,
            container: it.get("number").required().whole().unwrap_or(0),
            ..described_port(&it)
        };
        Vec::from_iter(discovered.gives("ports").items().map(read))
    } else if mappings.is_set() {
        let items = mappings.clone().gives("ports").items();
        items.map(|it| mapping(&it, network)).collect()
    } else {
        vec![any(Some("default"))]
    };
    // Exports of older versions repeat the service ports of the mappings here.
    for list in [app.get("portDefinitions"), app.get("ports")] {
        let count = list.items().count();
        if count > mappings.items().count() {
            list.warn("only gives the number of ports: outside the host's network, describe them in 'portMappings'");
        }
        ports.resize(ports.len().max(count), any(None));
    }
    ports
}

fn host_ports(app: &Field<'_>, required: &Field<'_>) -> Vec<Port> {
    let is_required = required.is_on();
    required.echo(required.flag());
    let numbered = |port: Port, number: &Field<'_>| {
        let service = number.whole().unwrap_or(0);
        let wants_service_port = is_required && service == 0;
        if wants_service_port {
            required.warn("gives a port 0 the number of its service port, or any other if the agent doesn't offer that");
        }
        let host = match is_required && service != 0 {
            true => HostPort::Fixed(service),
            false => HostPort::Any,
        };
        Port {
            host,
            service,
            wants_service_port,
            ..port
        }
    };
    let (new, old) = (app.get("portDefinitions"), app.get("ports"));
    let numbers = Vec::from_iter(old.items().map(|it| numbered(dynamic_port(None), &it)));
    if old.is_set() && new.is_blank() {
        old.gives("ports");
        return numbers;
    }
    if !new.is_set() {
        return vec![numbered(dynamic_port(Some("default".to_owned())), &new)];
    }
    let ports = new.gives("ports").items();
    let ports = Vec::from_iter(ports.map(|it| numbered(described_port(&it), &it.get("port"))));
    let services = |ports: &[Port]| Vec::from_iter(ports.iter().map(|it| it.service));
    if services(&ports) != services(&numbers) {
        old.forbid("contradicts 'portDefinitions': remove one of them");
    }
    ports
}

pub(crate) fn mapping(field: &Field<'_>, network: &Network) -> Port {
    Port {
        host: host_port(field, network),
        container: field.get("containerPort").whole().unwrap_or(0),
        service: field.get("servicePort").whole().unwrap_or(0),
        networks: field.get("networkNames").texts(),
        ..described_port(field)
    }
}

pub(super) fn host_port(port: &Field<'_>, network: &Network) -> HostPort {
    match port.get("hostPort").whole() {
        None if matches!(network, Network::Named(_)) => HostPort::None,
        None | Some(0) => HostPort::Any,
        Some(number) => HostPort::Fixed(number),
    }
}
