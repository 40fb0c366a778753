//! A container in the network of its group, and in further ones.

use std::iter;
use std::net::Ipv4Addr;

use extensions::networks::{HostName, Subnet};
use model::ids::ContainerId;
use serde::{Deserialize, Serialize};

use crate::NetworkId;

/// A container in a group's network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The container.
    pub container: ContainerId,
    /// The network of its own group.
    pub network: NetworkId,
    /// Its address there.
    pub address: Ipv4Addr,
    /// The name that `hostname` prints in it.
    pub hostname: String,
    /// The names of its service. In this container, they lead to itself.
    #[serde(default)]
    pub own_names: Vec<HostName>,
    /// The networks of other groups that it has joined.
    #[serde(default)]
    pub further: Vec<FurtherLink>,
}

/// A container's link into the network of another group.
///
/// All networks have the same subnet, and a container can't have one address twice. So it sees each further network in
/// [another subnet](Subnet::beside), and its link translates between the two.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FurtherLink {
    /// The other group's network.
    pub network: NetworkId,
    /// The container's address, as that network knows it.
    pub address: Ipv4Addr,
    /// The subnet of that network.
    pub subnet: Subnet,
    /// The subnet in which the container sees it.
    pub seen_as: Subnet,
}

impl Member {
    /// Iterates over its networks, each with its address in that network's list. Its own comes first.
    pub fn links(&self) -> impl Iterator<Item = (&NetworkId, Ipv4Addr)> {
        let further = self.further.iter().map(|it| (&it.network, it.address));
        iter::once((&self.network, self.address)).chain(further)
    }
}

impl FurtherLink {
    /// Returns the address of the container's interface.
    pub const fn seen_address(&self) -> Ipv4Addr {
        self.seen_as.translate(self.address)
    }
}
