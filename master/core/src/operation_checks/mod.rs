//! Checks of operations that reserve resources or change volumes, whether a framework or an
//! operator asks for them. The error messages match Apache Mesos.

mod authorization;
mod reservations;
mod volumes;

use messages::binary;
use messages::v1::agent_info::capability::Type as Capability;
use messages::v1::offer::{Operation, operation::Type};
use model::operation::resources_mut;
use model::resources::check::check_all;
use model::validation::resources;
use model::{Resource, Resources};

pub(crate) use authorization::authorize;

use crate::agents::Agent;
use crate::frameworks::Framework;
use crate::limits::MAX_RESOURCE_BYTES;

/// The agent that an operation is for, and who asks for it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Request<'a> {
    pub(crate) agent: &'a Agent,
    /// `None` for an operator.
    pub(crate) framework: Option<&'a Framework>,
    pub(crate) principal: Option<&'a str>,
}

/// Checks each resource of an operation by itself, and converts it to the new format.
pub(crate) fn normalize(operation: &mut Operation, agent: &Agent) -> Result<(), String> {
    let kind = operation.r#type();
    let (article, is_present) = match kind {
        Type::Reserve => ("A", operation.reserve.is_some()),
        Type::Unreserve => ("An", operation.unreserve.is_some()),
        Type::Create => ("A", operation.create.is_some()),
        Type::Destroy => ("A", operation.destroy.is_some()),
        Type::GrowVolume => ("A", operation.grow_volume.is_some()),
        Type::ShrinkVolume => ("A", operation.shrink_volume.is_some()),
        Type::CreateDisk => ("A", operation.create_disk.is_some()),
        Type::DestroyDisk => ("A", operation.destroy_disk.is_some()),
        Type::Unknown | Type::Launch | Type::LaunchGroup => ("", true),
    };
    if !is_present {
        let name = kind.as_str_name();
        return Err(format!(
            "{article} {name} offer operation must have the Offer.Operation.{} field set.",
            name.to_lowercase()
        ));
    }
    for proto in resources_mut(operation) {
        if binary::encoded_size(proto) > MAX_RESOURCE_BYTES {
            return Err(format!(
                "A resource takes more than {MAX_RESOURCE_BYTES} bytes. Use shorter labels"
            ));
        }
        check_all(std::slice::from_ref(proto)).map_err(|error| error.to_string())?;
        let resource = Resource::from_proto(proto).map_err(|error| error.to_string())?;
        // Sums of resources would drop it.
        if let Some(id) = resource.persistence_id().filter(|_| resource.is_empty()) {
            return Err(format!("Persistent volume '{id}' must be larger than zero"));
        }
        *proto = resource.to_proto();
        if kind != Type::Create {
            volumes::restore_creator(proto, &resource, agent);
        }
    }
    Ok(())
}

impl Request<'_> {
    /// Checks a normalized operation, except for whether its resources are available.
    pub(crate) fn validate(self, operation: &Operation) -> Result<(), String> {
        match operation.r#type() {
            Type::Reserve => operation.reserve.iter().try_for_each(|it| self.reserve(it)),
            Type::Unreserve => operation
                .unreserve
                .iter()
                .try_for_each(reservations::unreserve),
            Type::Create => operation.create.iter().try_for_each(|it| self.create(it)),
            Type::Destroy => operation.destroy.iter().try_for_each(|it| self.destroy(it)),
            Type::GrowVolume => operation
                .grow_volume
                .iter()
                .try_for_each(|it| self.grow(it)),
            Type::ShrinkVolume => operation
                .shrink_volume
                .iter()
                .try_for_each(|it| self.shrink(it)),
            // The resources of providers are never offered.
            Type::CreateDisk | Type::DestroyDisk => {
                Err("'source' is not managed by a resource provider".to_owned())
            }
            Type::Unknown | Type::Launch | Type::LaunchGroup => Err("Unknown operation".to_owned()),
        }
    }

    /// Returns the kind of reservation and the capability that the agent lacks for it, if any.
    fn missing_capability(self, resource: &Resource) -> Option<(String, &'static str)> {
        let lacks = |capability| !self.agent.capabilities().has(capability);
        let role = resource.reservation_role()?;
        if role.is_nested() && lacks(Capability::HierarchicalRole) {
            let kind = format!("reservation for hierarchical role '{role}'");
            Some((kind, "HIERARCHICAL_ROLE"))
        } else if resource.has_refined_reservations() && lacks(Capability::ReservationRefinement) {
            Some((
                "reservation refinement".to_owned(),
                "RESERVATION_REFINEMENT",
            ))
        } else {
            None
        }
    }
}

/// Checks and converts the resources of an operation.
fn read(protos: &[messages::v1::Resource]) -> Result<Resources, String> {
    match resources::validate(protos) {
        Ok(resources) if resources.is_empty() => {
            Err("Invalid resources: Operation contains no resources".to_owned())
        }
        Ok(resources) => Ok(resources),
        Err(error) => Err(format!("Invalid resources: {error}")),
    }
}
