//! The decision whether a container may join its networks, and with which addresses. Pure.
//!
//! A launch alone grants nothing: the list of each network must name the container's executor.

use extensions::networks::{GroupName, HostName, MAX_FURTHER_NETWORKS, Subnet};
use model::ids::{ContainerId, ExecutorId, FrameworkId};

use crate::lists::Lists;
use crate::{FurtherLink, Member, NetworkId};

/// A container that asks for networks.
#[derive(Debug, Clone)]
pub struct Applicant {
    /// The container.
    pub container: ContainerId,
    /// The framework whose lists count.
    pub framework: FrameworkId,
    /// The ID by which lists name it.
    pub executor: ExecutorId,
    /// Its own group.
    pub group: GroupName,
    /// The groups of its further networks.
    pub further: Vec<GroupName>,
    /// The name that `hostname` prints in it.
    pub hostname: String,
    /// The names of its service.
    pub own_names: Vec<HostName>,
}

/// The reason why an applicant is no member.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Denial {
    /// The list of this group lacks it so far.
    Unlisted(GroupName),
    /// No list can change this reason.
    Refused(String),
}

impl Applicant {
    /// Returns it as a member, with the subnet of its own network.
    pub(crate) fn admit(&self, lists: &Lists) -> Result<(Member, Subnet), Denial> {
        let find = |group: &GroupName| {
            let network = NetworkId {
                framework: self.framework.clone(),
                group: group.clone(),
            };
            let list = lists.get(&network);
            let found = list.and_then(|it| Some((it.address_of(&self.executor)?, it.subnet)));
            let (address, subnet) = found.ok_or_else(|| Denial::Unlisted(group.clone()))?;
            Ok((network, address, subnet))
        };
        let (network, address, own_subnet) = find(&self.group)?;
        let link = |(position, group): (usize, &GroupName)| {
            let (network, address, subnet) = find(group)?;
            let seen_as = own_subnet
                .beside(position + 1)
                .filter(|it| it.has_size_of(subnet));
            let seen_as = seen_as.ok_or_else(|| {
                Denial::Refused(format!(
                    "the network of '{group}' needs a free private subnet next to {own_subnet}. A container can have \
                     {MAX_FURTHER_NETWORKS} further networks of its own subnet's size, if the schedulers' \
                     --network_subnet is at most an eighth of its private range"
                ))
            })?;
            Ok(FurtherLink {
                network,
                address,
                subnet,
                seen_as,
            })
        };
        let further = self.further.iter().enumerate().map(link);
        let member = Member {
            container: self.container.clone(),
            network,
            address,
            hostname: self.hostname.clone(),
            own_names: self.own_names.clone(),
            further: further.collect::<Result<_, _>>()?,
        };
        Ok((member, own_subnet))
    }
}
