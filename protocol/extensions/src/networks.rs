//! The private network of a group, as scheduler and agent agree on it.
//!
//! 1. The scheduler sends an [`Update`] to the actor [`ACTOR`] of an agent, and gets a [`Report`] back. That tells
//!    whether the agent can have such networks, and gives its machine's key.
//! 2. Further updates carry the [`List`] of each group that runs there.
//! 3. A task asks for the network with [`request`]. Its container joins once a list of its own framework names its
//!    executor. So a launch alone grants nothing, and in a closed cluster only servers can send lists.
//!
//! Nothing here is secret. A machine's private key never leaves it.

mod list;
pub mod probe;
mod update;
mod values;

use messages::v1::{ContainerInfo, Label, Labels, NetworkInfo};

pub use list::{List, ListError, MAX_MACHINES, MAX_MEMBERS, MAX_SERVICES, Machine, Service};
pub use update::{GroupReport, Obstacle, Report, Update};
pub use values::{GroupName, HostName, PublicKey, Subnet, ValueError};

/// The name of the agent's actor. Agents of release 1.12 don't have it.
pub const ACTOR: &str = "group-networks";

/// The name under which a task asks for its group's network. An agent that doesn't know it fails the launch.
pub const NETWORK: &str = "mesos-group";

/// Maximum number of lists that an agent keeps.
pub const MAX_GROUPS: usize = 1000;

/// Maximum number of other groups' networks that a container joins.
pub const MAX_FURTHER_NETWORKS: usize = 7;

/// The beginning of the name that lists a service's instances.
pub const TASKS_PREFIX: &str = "tasks.";

/// The label of a [`request`] with a name that leads to the container itself.
const OWN_NAME_LABEL: &str = "own_name";

/// The label of a [`request`] that names the group.
const GROUP_LABEL: &str = "group";

/// The label of a [`request`] with a port such as `5432/tcp` that the container's own machine may reach.
const MACHINE_PORT_LABEL: &str = "machine_port";

/// The label of a [`request`] whose container gets no way out of its networks.
const INTERNAL_LABEL: &str = "internal";

/// Returns the entry of `network_infos` that asks for a group's network. It follows that of the bridge, which is the
/// container's way out. Only the mapped ports can be reached through the bridge. Further entries of this kind ask for
/// the networks of other groups.
pub fn request(group: &GroupName) -> NetworkInfo {
    let label = Label {
        key: GROUP_LABEL.to_owned(),
        value: Some(group.to_string()),
    };
    NetworkInfo {
        name: Some(NETWORK.to_owned()),
        labels: Some(Labels {
            labels: vec![label],
        }),
        ..NetworkInfo::default()
    }
}

/// Adds a port of the container to a [`request`]. Its own machine reaches that through the bridge, and no other does.
pub fn open_to_machine(request: &mut NetworkInfo, protocol: &str, port: u16) {
    request.labels.get_or_insert_default().labels.push(Label {
        key: MACHINE_PORT_LABEL.to_owned(),
        value: Some(format!("{port}/{protocol}")),
    });
}

/// Asks that the container of a [`request`] open no connection outside of its networks.
pub fn mark_internal(request: &mut NetworkInfo) {
    crate::add(&mut request.labels, INTERNAL_LABEL, "true".to_owned());
}

/// Returns whether a request has the mark of [`mark_internal`].
pub fn is_internal(request: &NetworkInfo) -> bool {
    request.name() == NETWORK && crate::find(request.labels.as_ref(), INTERNAL_LABEL).is_some()
}

/// Adds a name of the container's service to the [`request`] for its own network.
pub fn add_own_name(request: &mut NetworkInfo, name: &HostName) {
    request.labels.get_or_insert_default().labels.push(Label {
        key: OWN_NAME_LABEL.to_owned(),
        value: Some(name.to_string()),
    });
}

/// Iterates over the names that [`add_own_name`] has added.
pub fn own_names(request: &NetworkInfo) -> impl Iterator<Item = Result<HostName, ValueError>> {
    let labels = request.labels.iter().flat_map(|it| &it.labels);
    labels
        .filter(|it| it.key == OWN_NAME_LABEL)
        .map(|it| it.value().parse())
}

/// Iterates over the unchecked protocols and numbers that [`open_to_machine`] has added.
pub fn machine_ports(request: &NetworkInfo) -> impl Iterator<Item = (&str, &str)> {
    let labels = request.labels.iter().flat_map(|it| &it.labels);
    labels.filter(|it| it.key == MACHINE_PORT_LABEL).map(|it| {
        let (port, protocol) = it.value().split_once('/').unwrap_or_default();
        (protocol, port)
    })
}

/// Returns whether a container asks for a group's network.
pub fn is_requested(container: &ContainerInfo) -> bool {
    container
        .network_infos
        .iter()
        .any(|it| it.name() == NETWORK)
}

/// Returns the group that a [`request`] names, or `None` if `info` is for another network.
pub fn requested_group(info: &NetworkInfo) -> Option<Result<GroupName, ValueError>> {
    let mut labels = info.labels.iter().flat_map(|it| &it.labels);
    let label = labels.find(|it| it.key == GROUP_LABEL);
    (info.name() == NETWORK).then(|| label.map_or("", Label::value).parse())
}
