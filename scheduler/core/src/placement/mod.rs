//! The placement of a task: constraints, spreading, the resources of an offer, and the task as Mesos wants it.

mod abilities;
mod arguments;
mod attributes;
mod constraints;
mod container;
mod disks;
mod files;
mod image;
mod pod;
mod private_network;
mod room;
mod spread;
mod task_info;
mod volumes;

pub use arguments::{join_arguments, shell_word};
pub(crate) use constraints::{Constraints, whole_match};
pub(crate) use disks::has_disks;
pub(crate) use pod::task_group;
pub(crate) use private_network::member_variables;
pub(crate) use room::{Allotment, Room, amounts, has_fixed_ports, scalars, shortage};
pub(crate) use spread::{Candidates, Placing, Rank, Reputation};
pub(crate) use task_info::{TaskParts, Variables, inner_port, task_info, variable_name};
pub use volumes::reserved_for;
pub(crate) use volumes::{disk_of, volume_of};

use std::collections::BTreeMap;

use messages::v1;
use model::AgentId;

use self::attributes::attribute_text;
use crate::state::{Agent, NetworkSupport};

impl Agent {
    /// Returns the properties of an agent as Mesos describes it.
    pub(crate) fn new(
        id: AgentId,
        host: &str,
        attributes: &[v1::Attribute],
        domain: Option<&v1::DomainInfo>,
    ) -> Self {
        let text = |attribute: &v1::Attribute| (attribute.name.clone(), attribute_text(attribute));
        // Of a repeated attribute, Marathon takes the first value.
        let mut attributes: BTreeMap<_, _> = attributes.iter().rev().map(text).collect();
        if let Some(domain) = domain.and_then(|it| it.fault_domain.as_ref()) {
            attributes.insert("@region".to_owned(), domain.region.name.clone());
            attributes.insert("@zone".to_owned(), domain.zone.name.clone());
        }
        Self {
            id,
            host: host.to_owned(),
            attributes,
            port: None,
            ip: None,
            network_support: NetworkSupport::Unknown,
            release: None,
        }
    }

    /// Returns the value of a constraint's field.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        match name {
            "hostname" | "@hostname" => Some(&self.host),
            name => self.attributes.get(name).map(String::as_str),
        }
    }
}
