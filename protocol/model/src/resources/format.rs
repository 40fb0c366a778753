//! Conversion of resources from and to protobuf messages.
//!
//! There are two formats for reservations. The old one ("pre-reservation-refinement" in Apache
//! Mesos) has a single reservation in `role` and `reservation`; the `role` of unreserved resources
//! is `*`. The new one ("post-reservation-refinement") has a stack of `reservations` and no `role`.
//! Both are accepted; the one to send depends on the peer's capabilities.

use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

use messages::v1::{
    self,
    resource::{AllocationInfo, ReservationInfo, RevocableInfo, SharedInfo, reservation_info},
};

use super::{
    Ranges, Reservation, ReservationKind, Resource, ResourceError, Resources, Scalar, Value,
    ValueRef, check, describe::Described, details::Details,
};
use crate::{Role, role::RoleError};

/// Maximum number of amounts, ranges and set items in a list of resources. Agents that offer each
/// port separately have hundreds.
pub const MAX_PARTS: usize = 10_000;

impl Resource {
    /// Converts a resource from a message, in either format.
    pub fn from_proto(proto: &v1::Resource) -> Result<Self, ResourceError> {
        read(proto, None)
    }

    /// Converts the resource to a message in the new format.
    pub fn to_proto(&self) -> v1::Resource {
        to_proto(self)
    }
}

impl Resources {
    /// Converts resources from a message, in either format. Returns an error if any of them is
    /// invalid.
    pub fn from_proto(protos: &[v1::Resource]) -> Result<Self, ResourceError> {
        if protos.iter().map(parts).sum::<usize>() > MAX_PARTS {
            return Err(ResourceError::TooMany);
        }
        let mut previous: Option<Resource> = None;
        let resources = protos.iter().map(|proto| {
            let resource =
                read(proto, previous.as_ref()).map_err(|reason| ResourceError::Invalid {
                    resource: Described(proto).to_string(),
                    reason: Box::new(reason),
                })?;
            previous = Some(resource.clone());
            Ok(resource)
        });
        resources.collect()
    }

    /// Converts resources from a peer that has already validated them. Drops invalid ones, and logs
    /// an error for each persistent volume among those.
    ///
    /// Use [`Self::from_proto`] if the result decides which reservations or volumes exist.
    pub fn from_proto_lossy(protos: &[v1::Resource]) -> Self {
        let convert = |proto: &v1::Resource| {
            let resource = Resource::from_proto(proto);
            let persistence = proto.disk.as_ref().and_then(|it| it.persistence.as_ref());
            if let (Err(error), Some(persistence)) = (&resource, persistence) {
                tracing::error!(volume = ?persistence.id, %error, "Ignoring an invalid volume");
            }
            resource.ok()
        };
        protos.iter().filter_map(convert).collect()
    }

    /// Converts the resources to messages in the new format.
    pub fn to_proto(&self) -> Vec<v1::Resource> {
        self.iter().map(to_proto).collect()
    }

    /// Converts the resources to messages in the old format, for frameworks and agents without
    /// RESERVATION_REFINEMENT. Returns an error if there are refined reservations.
    pub fn to_proto_old_form(&self) -> Result<Vec<v1::Resource>, ResourceError> {
        let mut protos = self.to_proto();
        protos.iter_mut().try_for_each(downgrade)?;
        Ok(protos)
    }

    /// Converts the resources to the messages that endpoints show: in the new format, plus the
    /// fields of the old one if it supports the reservations.
    pub fn to_proto_endpoint(&self) -> Vec<v1::Resource> {
        let mut protos = self.to_proto();
        protos.iter_mut().for_each(add_old_form);
        protos
    }
}

/// Returns the number of amounts, ranges and set items in a resource.
fn parts(proto: &v1::Resource) -> usize {
    let ranges = proto.ranges.as_ref().map_or(0, |it| it.range.len());
    let names = proto.set.as_ref().map_or(0, |it| it.item.len());
    (ranges + names).max(1)
}

/// Converts a resource. Shares the memory of equal properties with `previous`.
fn read(proto: &v1::Resource, previous: Option<&Resource>) -> Result<Resource, ResourceError> {
    check::check(proto)?;
    let allocation = match proto
        .allocation_info
        .as_ref()
        .and_then(|info| info.role.as_deref())
    {
        None => None,
        Some(text) => match previous.and_then(Resource::allocation) {
            Some(role) if role.as_str() == text => Some(role.clone()),
            _ => Some(Role::parse(text)?),
        },
    };
    let mut resource = Resource::new(&proto.name, read_value(proto)?);
    resource.allocation = allocation;
    let details = read_details(proto)?;
    if !details.is_default() {
        let shared = previous.and_then(|previous| previous.details.as_ref());
        resource.details = match shared {
            Some(shared) if shared.disk.is_none() && shared.order(&details).is_eq() => {
                Some(shared.clone())
            }
            _ => Some(Arc::new(details)),
        };
    }
    Ok(resource)
}

fn read_value(proto: &v1::Resource) -> Result<Value, ResourceError> {
    Ok(match (&proto.scalar, &proto.ranges, &proto.set) {
        (Some(scalar), _, _) => Value::Scalar(Scalar::from_f64(scalar.value)?),
        (_, Some(ranges), _) => {
            let ranges = ranges.range.iter().map(|range| (range.begin, range.end));
            Value::Ranges(ranges.collect::<Ranges>())
        }
        (_, _, Some(set)) => Value::Set(set.item.iter().map(String::as_str).collect()),
        (None, None, None) => return Err(ResourceError::InvalidType),
    })
}

fn read_details(proto: &v1::Resource) -> Result<Details, ResourceError> {
    let reservations = if proto.reservations.is_empty() {
        read_old_form(proto)?.into_iter().collect()
    } else {
        proto
            .reservations
            .iter()
            .map(Reservation::from_proto)
            .collect::<Result<_, _>>()?
    };
    Ok(Details {
        reservations,
        disk: proto.disk.clone(),
        provider: proto
            .provider_id
            .as_ref()
            .map(|id| Arc::from(id.value.as_str())),
        revocable: proto.revocable.is_some(),
        copies: u32::from(proto.shared.is_some()),
    })
}

fn read_old_form(proto: &v1::Resource) -> Result<Option<Reservation>, RoleError> {
    let role = Role::parse(proto.role())?;
    if role.is_any() {
        return Ok(None);
    }
    Ok(Some(match &proto.reservation {
        None => Reservation::new_static(role),
        Some(info) => Reservation {
            kind: ReservationKind::Dynamic,
            role,
            principal: info.principal.as_deref().map(Arc::from),
            labels: info.labels.clone(),
        },
    }))
}

impl Reservation {
    /// Converts a reservation from a message.
    pub fn from_proto(info: &ReservationInfo) -> Result<Self, ResourceError> {
        let kind = match info.r#type() {
            reservation_info::Type::Static => ReservationKind::Static,
            reservation_info::Type::Dynamic => ReservationKind::Dynamic,
            reservation_info::Type::Unknown => return Err(ResourceError::UnsupportedReservation),
        };
        let role = Role::parse(info.role())?;
        if role.is_any() {
            return Err(ResourceError::AnyReserved);
        }
        let principal = info.principal.as_deref().map(Arc::from);
        Ok(Self {
            kind,
            role,
            principal,
            labels: info.labels.clone(),
        })
    }

    /// Converts the reservation to a message.
    pub fn to_proto(&self) -> ReservationInfo {
        let kind = match self.kind {
            ReservationKind::Static => reservation_info::Type::Static,
            ReservationKind::Dynamic => reservation_info::Type::Dynamic,
        };
        ReservationInfo {
            r#type: Some(kind as i32),
            role: Some(self.role.as_str().to_owned()),
            principal: self.principal.as_deref().map(str::to_owned),
            labels: self.labels.clone(),
        }
    }
}

pub(super) fn to_proto(resource: &Resource) -> v1::Resource {
    let details = resource.details();
    let mut proto = v1::Resource {
        name: resource.name().to_owned(),
        provider_id: details
            .provider
            .as_deref()
            .map(|id| v1::ResourceProviderId {
                value: id.to_owned(),
            }),
        allocation_info: resource.allocation().map(|role| AllocationInfo {
            role: Some(role.as_str().to_owned()),
        }),
        reservations: details
            .reservations
            .iter()
            .map(Reservation::to_proto)
            .collect(),
        disk: details.disk.clone(),
        revocable: details.revocable.then_some(RevocableInfo {}),
        shared: (details.copies > 0).then_some(SharedInfo {}),
        ..Default::default()
    };
    match resource.value() {
        ValueRef::Scalar(scalar) => {
            proto.set_type(v1::value::Type::Scalar);
            proto.scalar = Some(v1::value::Scalar {
                value: scalar.to_f64(),
            });
        }
        ValueRef::Ranges(ranges) => {
            proto.set_type(v1::value::Type::Ranges);
            proto.ranges = Some(ranges_to_proto(ranges));
        }
        ValueRef::Set(set) => {
            proto.set_type(v1::value::Type::Set);
            proto.set = Some(v1::value::Set {
                item: set.items().map(str::to_owned).collect(),
            });
        }
    }
    proto
}

pub(crate) fn ranges_to_proto(ranges: &Ranges) -> v1::value::Ranges {
    let range = ranges
        .as_slice()
        .iter()
        .map(|&(begin, end)| v1::value::Range { begin, end })
        .collect();
    v1::value::Ranges { range }
}

/// Sets the allocation role of resources that have none. Frameworks without MULTI_ROLE omit it.
pub fn allocate(resources: &mut [v1::Resource], role: &Role) {
    for resource in resources {
        resource
            .allocation_info
            .get_or_insert_with(|| AllocationInfo {
                role: Some(role.to_string()),
            });
    }
}

/// Converts a resource from the new format to the old one, in place. Returns an error if it has
/// refined reservations.
pub fn downgrade(resource: &mut v1::Resource) -> Result<(), ResourceError> {
    if resource.reservations.len() > 1 {
        return Err(ResourceError::CannotDowngrade);
    }
    add_old_form(resource);
    resource.reservations.clear();
    Ok(())
}

/// Adds the fields of the old format to a resource in the new one, if it has at most one
/// reservation.
fn add_old_form(resource: &mut v1::Resource) {
    match resource.reservations.as_slice() {
        [] => resource.role = Some(resource.role.take().unwrap_or_else(|| "*".to_owned())),
        [reservation] => {
            resource.role = Some(reservation.role().to_owned());
            resource.reservation =
                (reservation.r#type() == reservation_info::Type::Dynamic).then(|| {
                    ReservationInfo {
                        principal: reservation.principal.clone(),
                        labels: reservation.labels.clone(),
                        ..Default::default()
                    }
                });
        }
        _ => {}
    }
}

impl Display for Resource {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.allocation.is_none() && self.details.is_none() {
            return write!(f, "{}:{}", self.name(), self.value());
        }
        Described(&to_proto(self)).fmt(f)
    }
}

/// Maximum number of amounts, ranges and set items to show. Error messages may repeat the text for
/// each task.
const MAX_SHOWN: usize = 1000;

/// Formats resources as `cpus:4; mem:1024`, or `{}` if there are none. Shared resources include
/// their number of users. Shows only total amounts if there are more than `MAX_SHOWN` parts.
impl Display for Resources {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return f.write_str("{}");
        }
        let parts = self.parts();
        if parts > MAX_SHOWN {
            return write!(f, "{} in {parts} parts", self.quantities());
        }
        for (i, resource) in self.iter().enumerate() {
            let separator = if i == 0 { "" } else { "; " };
            write!(f, "{separator}{resource}")?;
            if resource.is_shared() {
                write!(f, "<{}>", resource.copies())?;
            }
        }
        Ok(())
    }
}
