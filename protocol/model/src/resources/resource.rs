//! A single resource.

use std::{cmp::Ordering, sync::Arc};

use messages::v1;

use super::{
    Kind, Reservation, ReservationKind, Scalar, Value, ValueRef, body::Body, details::Details,
};
use crate::Role;

/// A resource: a name, a value and properties such as its reservations.
///
/// Takes four machine words. Most resources have no `details`, and so need no allocation for them.
#[derive(Debug, Clone)]
pub struct Resource {
    pub(super) allocation: Option<Role>,
    /// `None` if all details have their default value.
    pub(super) details: Option<Arc<Details>>,
    pub(super) body: Body,
}

static NO_DETAILS: Details = Details {
    reservations: Vec::new(),
    disk: None,
    provider: None,
    revocable: false,
    copies: 0,
};

impl Resource {
    /// Creates a resource without further properties.
    pub fn new(name: &str, value: Value) -> Self {
        Self {
            allocation: None,
            details: None,
            body: Body::new(name, value),
        }
    }

    /// Creates a scalar resource without further properties.
    pub fn scalar(name: &str, amount: Scalar) -> Self {
        Self::new(name, Value::Scalar(amount))
    }

    /// Returns the name, such as `cpus` or `mem`.
    pub fn name(&self) -> &str {
        self.body.name()
    }

    /// Returns the value.
    pub fn value(&self) -> ValueRef<'_> {
        self.body.value()
    }

    /// Returns the type of the value.
    pub fn kind(&self) -> Kind {
        self.body.kind()
    }

    /// Returns the amount, or `None` for ranges and sets.
    pub fn amount(&self) -> Option<Scalar> {
        match self.value() {
            ValueRef::Scalar(scalar) => Some(scalar),
            ValueRef::Ranges(_) | ValueRef::Set(_) => None,
        }
    }

    /// Returns a scalar resource with the same name and properties, and another amount.
    #[must_use]
    pub fn with_amount(&self, amount: Scalar) -> Resource {
        Self {
            body: Body::new(self.name(), Value::Scalar(amount)),
            ..self.clone()
        }
    }

    /// Returns whether the value is zero or empty.
    pub fn is_empty(&self) -> bool {
        self.body.is_empty()
    }

    /// Returns the role that the resource is allocated to.
    pub fn allocation(&self) -> Option<&Role> {
        self.allocation.as_ref()
    }

    /// Sets the role that the resource is allocated to.
    pub fn set_allocation(&mut self, role: Option<Role>) {
        self.allocation = role;
    }

    pub(super) fn details(&self) -> &Details {
        self.details.as_deref().unwrap_or(&NO_DETAILS)
    }

    pub(super) fn change_details(&mut self, change: impl FnOnce(&mut Details)) {
        let mut details = self.details.take().unwrap_or_default();
        change(Arc::make_mut(&mut details));
        self.details = if details.is_default() {
            None
        } else {
            Some(details)
        };
    }

    /// Returns the first reservation, followed by its refinements.
    pub fn reservations(&self) -> &[Reservation] {
        &self.details().reservations
    }

    /// Returns the role that the resource is reserved to, or `None` if it is unreserved.
    pub fn reservation_role(&self) -> Option<&Role> {
        self.reservations()
            .last()
            .map(|reservation| &reservation.role)
    }

    /// Replaces the stack of reservations.
    pub fn set_reservations(&mut self, reservations: Vec<Reservation>) {
        if self.details.is_some() || !reservations.is_empty() {
            self.change_details(|details| details.reservations = reservations);
        }
    }

    /// Returns whether the resource is unreserved.
    pub fn is_unreserved(&self) -> bool {
        self.reservations().is_empty()
    }

    /// Returns whether the last reservation was made by an operation.
    pub fn is_dynamically_reserved(&self) -> bool {
        self.reservations()
            .last()
            .is_some_and(|reservation| reservation.kind == ReservationKind::Dynamic)
    }

    /// Returns whether its reservation has labels. With those, a framework keeps it for one of its own tasks.
    pub fn has_reservation_labels(&self) -> bool {
        let reservations = self.reservations().iter();
        let mut labels = reservations.filter_map(|reservation| reservation.labels.as_ref());
        labels.any(|labels| !labels.labels.is_empty())
    }

    /// Returns whether the resource has refined reservations.
    pub fn has_refined_reservations(&self) -> bool {
        self.reservations().len() > 1
    }

    /// Returns whether `role` may use the resource: it is unreserved, or reserved to the role or
    /// one of its ancestors.
    pub fn is_allocatable_to(&self, role: &Role) -> bool {
        self.reservation_role()
            .is_none_or(|reserved| role.is_within(reserved))
    }

    /// Returns the disk and volume information.
    pub fn disk(&self) -> Option<&v1::resource::DiskInfo> {
        self.details().disk.as_deref()
    }

    /// Replaces the disk and volume information.
    #[cfg(test)]
    pub(crate) fn set_disk(&mut self, disk: Option<v1::resource::DiskInfo>) {
        if self.details.is_some() || disk.is_some() {
            self.change_details(|details| details.disk = disk.map(Box::new));
        }
    }

    /// Returns the persistence id if the resource is a persistent volume.
    pub fn persistence_id(&self) -> Option<&str> {
        self.disk()?
            .persistence
            .as_ref()
            .map(|persistence| persistence.id.as_str())
    }

    /// Returns whether the resource is a persistent volume.
    pub fn is_persistent_volume(&self) -> bool {
        self.persistence_id().is_some()
    }

    /// Returns whether the resource is revocable: its tasks may be killed at any time.
    pub fn is_revocable(&self) -> bool {
        self.details().revocable
    }

    /// Sets whether the resource is revocable.
    pub fn set_revocable(&mut self, revocable: bool) {
        if self.is_revocable() != revocable {
            self.change_details(|details| details.revocable = revocable);
        }
    }

    /// Returns whether several tasks may use the resource at the same time.
    pub fn is_shared(&self) -> bool {
        self.details().copies > 0
    }

    /// Sets whether several tasks may use the resource at the same time.
    pub fn set_shared(&mut self, shared: bool) {
        if self.is_shared() != shared {
            self.change_details(|details| details.copies = u32::from(shared));
        }
    }

    /// Returns the number of users of a shared resource, or zero if it is not shared.
    pub fn copies(&self) -> u32 {
        self.details().copies
    }

    /// Returns the id of the resource provider, or `None` if the resource is the agent's own.
    pub fn provider_id(&self) -> Option<&str> {
        self.details().provider.as_deref()
    }

    /// Returns the disk that a persistent volume was created from.
    pub fn without_volume(&self) -> Resource {
        let mut stripped = self.clone();
        if stripped.details.is_some() {
            stripped.change_details(|details| {
                details.copies = 0;
                details.disk = details.disk.take().filter(|disk| disk.source.is_some());
                if let Some(disk) = &mut details.disk {
                    disk.persistence = None;
                    disk.volume = None;
                }
            });
        }
        stripped
    }

    /// Returns whether the resource is indivisible: a persistent volume, or a mounted or raw disk.
    pub fn is_exclusive(&self) -> bool {
        self.details
            .as_ref()
            .is_some_and(|details| details.is_exclusive())
    }

    /// Compares everything except the amount: resources of the same kind are equal. Indivisible and
    /// shared resources are also compared by their amount.
    pub(super) fn order(&self, other: &Resource) -> Ordering {
        #[cfg(test)]
        COMPARISONS.with(|count| count.set(count.get() + 1));
        self.body
            .order(&other.body)
            .then_with(|| match (&self.allocation, &other.allocation) {
                (Some(a), Some(b)) if a.same_pointer(b) => Ordering::Equal,
                (a, b) => a.cmp(b),
            })
            .then_with(|| match (&self.details, &other.details) {
                (Some(a), Some(b)) if Arc::ptr_eq(a, b) => Ordering::Equal,
                (Some(a), Some(b)) => a.order(b),
                (a, b) => a.is_some().cmp(&b.is_some()),
            })
            .then_with(|| match self.is_shared() || self.is_exclusive() {
                true => self.value().cmp(&other.value()),
                false => Ordering::Equal,
            })
    }

    /// Returns whether the resource can be merged with others of its kind. Indivisible ones can't:
    /// two equal volumes remain two.
    pub(super) fn is_addable(&self) -> bool {
        self.is_shared() || !self.is_exclusive()
    }

    /// Returns whether `other` is a part of this resource, or equal to it.
    pub fn contains(&self, other: &Resource) -> bool {
        self.order(other).is_eq() && self.is_enough_for(other)
    }

    /// Returns whether there is at least as much as in `other`, which must be of the same kind.
    pub(super) fn is_enough_for(&self, other: &Resource) -> bool {
        if self.is_shared() {
            self.copies() >= other.copies()
        } else {
            self.body.contains(&other.body)
        }
    }

    /// Adds a resource of the same kind.
    pub(super) fn add(&mut self, other: &Resource) {
        let copies = other.copies();
        if copies > 0 {
            self.change_details(|details| details.copies = details.copies.saturating_add(copies));
        } else {
            self.body.add(&other.body);
        }
    }

    /// Returns the sum of resources of the same kind.
    pub(super) fn sum(alike: &[Resource]) -> Option<Resource> {
        // Adds the halves recursively, so that long lists of ranges aren't copied for each element.
        match alike.split_at(alike.len() / 2) {
            ([], rest) => rest.first().cloned(),
            (one, other) => {
                let mut sum = Self::sum(one)?;
                sum.add(&Self::sum(other)?);
                Some(sum)
            }
        }
    }

    /// Subtracts a resource of the same kind. Returns whether anything is left.
    pub(super) fn sub(&mut self, other: &Resource) -> bool {
        let copies = other.copies();
        if copies > 0 {
            let left = self.copies().saturating_sub(copies);
            if left > 0 {
                self.change_details(|details| details.copies = left);
            }
            left > 0
        } else {
            self.body.sub(&other.body);
            !self.body.is_empty() && !self.body.is_negative()
        }
    }
}

impl PartialEq for Resource {
    fn eq(&self, other: &Self) -> bool {
        self.order(other).is_eq() && self.body == other.body && self.copies() == other.copies()
    }
}

#[cfg(test)]
thread_local! {
    /// Number of calls of [`Resource::order`].
    pub(super) static COMPARISONS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_takes_four_words() {
        assert_eq!(size_of::<Resource>(), 4 * size_of::<usize>());
    }

    #[test]
    fn default_values_need_no_details() {
        let mut cpus = Resource::scalar("cpus", Scalar::whole(1));
        cpus.set_revocable(true);
        assert!(cpus.details.is_some());
        cpus.set_revocable(false);
        cpus.set_reservations(Vec::new());
        cpus.set_disk(None);
        cpus.set_shared(false);
        assert!(cpus.details.is_none());
    }
}
