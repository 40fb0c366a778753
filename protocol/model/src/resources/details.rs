//! Less common properties of a resource: reservations, volumes, revocability.

use std::{cmp::Ordering, sync::Arc};

use messages::v1::{self, resource::disk_info::source::Type as SourceType};
use smallvec::SmallVec;

use crate::Role;

/// The origin of a reservation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ReservationKind {
    /// Made by the agent's flags.
    Static,
    /// Made by an operation or an operator's call.
    Dynamic,
}

/// A reservation of a resource for a role.
#[derive(Debug, Clone)]
pub struct Reservation {
    /// Origin of the reservation.
    pub kind: ReservationKind,
    /// Role that the resource is reserved to; never `*`.
    pub role: Role,
    /// Principal that made the reservation.
    pub principal: Option<Arc<str>>,
    /// Labels set by the principal; their order is irrelevant.
    pub labels: Option<v1::Labels>,
}

impl Reservation {
    /// Creates a reservation made by the agent's flags.
    pub fn new_static(role: Role) -> Self {
        Self {
            kind: ReservationKind::Static,
            role,
            principal: None,
            labels: None,
        }
    }

    /// Creates a reservation made by an operation of `principal`.
    #[cfg(test)]
    pub(crate) fn new_dynamic(role: Role, principal: Option<&str>) -> Self {
        let principal = principal.map(Arc::from);
        Self {
            kind: ReservationKind::Dynamic,
            role,
            principal,
            labels: None,
        }
    }
}

impl PartialEq for Reservation {
    fn eq(&self, other: &Self) -> bool {
        reservation_key(self) == reservation_key(other)
    }
}

/// Returns the key by which reservations are compared.
fn reservation_key(reservation: &Reservation) -> impl Ord + '_ {
    (
        reservation.kind,
        &reservation.role,
        reservation.principal.as_deref(),
        reservation.labels.as_ref().map(sorted_labels),
    )
}

/// Returns the labels in sorted order, because the given order is irrelevant.
pub(crate) fn sorted_labels(labels: &v1::Labels) -> impl Ord + '_ {
    let pairs = labels.labels.iter().map(|label| (&label.key, &label.value));
    let mut pairs: SmallVec<_, 4> = pairs.collect();
    pairs.sort_unstable();
    pairs
}

/// Properties that most resources don't have. Copied on write.
#[derive(Debug, Clone, Default)]
pub(super) struct Details {
    /// The first reservation, followed by its refinements.
    pub(super) reservations: Vec<Reservation>,
    pub(super) disk: Option<Box<v1::resource::DiskInfo>>,
    pub(super) provider: Option<Arc<str>>,
    pub(super) revocable: bool,
    /// Number of users of a shared resource; zero if it is not shared.
    pub(super) copies: u32,
}

impl Details {
    pub(super) fn is_default(&self) -> bool {
        self.reservations.is_empty()
            && self.disk.is_none()
            && self.provider.is_none()
            && !self.revocable
            && self.copies == 0
    }

    /// Compares everything except the number of copies. Unreserved resources come first.
    pub(super) fn order(&self, other: &Details) -> Ordering {
        let reservations = self.reservations.iter().map(reservation_key);
        reservations
            .cmp(other.reservations.iter().map(reservation_key))
            .then_with(|| self.revocable.cmp(&other.revocable))
            .then_with(|| (self.copies > 0).cmp(&(other.copies > 0)))
            .then_with(|| self.provider.cmp(&other.provider))
            .then_with(|| {
                let disk = self.disk.as_deref().map(disk_key);
                disk.cmp(&other.disk.as_deref().map(disk_key))
            })
    }

    /// Returns whether the resource is indivisible: a persistent volume, or a mounted or raw disk.
    pub(super) fn is_exclusive(&self) -> bool {
        let Some(disk) = &self.disk else { return false };
        if disk.persistence.is_some() {
            return true;
        }
        disk.source
            .as_ref()
            .is_some_and(|source| match source.r#type() {
                SourceType::Mount | SourceType::Block => true,
                SourceType::Raw => source.id.is_some(),
                SourceType::Path | SourceType::Unknown => false,
            })
    }
}

/// Returns the key by which disks are compared. The mount point in a task (`volume`) and the
/// principal that created the volume are irrelevant.
fn disk_key(disk: &v1::resource::DiskInfo) -> impl Ord + '_ {
    let source = disk.source.as_ref().map(|source| {
        (
            source.r#type,
            source.path.as_ref().map(|path| path.root.as_deref()),
            source.mount.as_ref().map(|mount| mount.root.as_deref()),
            source.vendor.as_deref(),
            source.id.as_deref(),
            source.metadata.as_ref().map(sorted_labels),
            source.profile.as_deref(),
        )
    });
    let persistence = disk.persistence.as_ref();
    (persistence.map(|it| it.id.as_str()), source)
}
