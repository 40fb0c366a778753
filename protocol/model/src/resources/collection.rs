//! A collection of resources and its arithmetic.

use std::ops::{Add, AddAssign, Sub, SubAssign};

use smallvec::SmallVec;

use super::{Resource, ValueRef};

/// Number of resources stored inline. Most agents, offers and tasks only have cpus, mem, disk and
/// ports.
const INLINE_RESOURCES: usize = 4;

/// Maximum number of resources to insert one by one, which takes quadratic time. Longer lists are
/// appended and sorted.
const MAX_SINGLE_INSERTS: usize = 16;

/// A collection of resources, such as those of an agent, an offer or a task.
///
/// Resources that differ only in their amount are merged, and empty ones are dropped. The
/// collection is sorted by `Resource::order`.
#[derive(Debug, Clone, Default)]
pub struct Resources(pub(super) SmallVec<Resource, INLINE_RESOURCES>);

impl Resources {
    /// Creates an empty collection.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns whether the collection is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of distinct resources.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the total number of amounts, ranges and set items.
    pub fn parts(&self) -> usize {
        let parts = self.0.iter().map(|resource| match resource.value() {
            ValueRef::Scalar(_) => 1,
            ValueRef::Ranges(ranges) => ranges.as_slice().len(),
            ValueRef::Set(set) => set.len(),
        });
        parts.sum()
    }

    /// Iterates over the resources.
    pub fn iter(&self) -> std::slice::Iter<'_, Resource> {
        self.0.iter()
    }

    /// Adds one resource.
    pub fn add_one(&mut self, resource: Resource) {
        if !resource.is_empty()
            && let Err(place) = self.join(&resource)
        {
            self.0.insert(place, resource);
        }
    }

    /// Merges a resource into one of the same kind. Returns the index to insert it at if that is
    /// impossible.
    fn join(&mut self, resource: &Resource) -> Result<(), usize> {
        let place = self.find_kind(resource)?;
        match self.0.get_mut(place) {
            Some(mine) if mine.is_addable() => {
                mine.add(resource);
                Ok(())
            }
            _ => Err(place),
        }
    }

    /// Returns the index of a resource of the same kind, or the index to insert one at.
    fn find_kind(&self, resource: &Resource) -> Result<usize, usize> {
        self.0.binary_search_by(|mine| mine.order(resource))
    }

    /// Sorts the resources and merges those of the same kind.
    fn tidy(&mut self) {
        let is_one = |a: &Resource, b: &Resource| a.order(b).is_eq() && a.is_addable();
        self.0.sort_by(Resource::order);
        if !self.0.is_sorted_by(|a, b| !is_one(a, b)) {
            self.0 = self.0.chunk_by(is_one).filter_map(Resource::sum).collect();
        }
    }

    /// Subtracts one resource. Ignores a missing one, and removes one that has a smaller amount.
    pub fn sub_one(&mut self, resource: &Resource) {
        if let Ok(place) = self.find_kind(resource)
            && let Some(mine) = self.0.get_mut(place)
            && !mine.sub(resource)
        {
            self.0.remove(place);
        }
    }

    /// Returns whether this collection contains all resources in `other`.
    pub fn contains(&self, other: &Resources) -> bool {
        let mut kinds = other.0.chunk_by(|a, b| a.order(b).is_eq());
        kinds.all(|alike| {
            let Some(resource) = alike.first() else {
                return true;
            };
            let first = self.0.partition_point(|mine| mine.order(resource).is_lt());
            // Equal volumes are adjacent, and each one in `other` needs its own match.
            let last = self.0.get(first + alike.len() - 1);
            last.is_some_and(|mine| mine.contains(resource))
        })
    }

    /// Returns whether this collection contains the resource.
    pub fn contains_one(&self, resource: &Resource) -> bool {
        let found = self.find_kind(resource).ok();
        found
            .and_then(|place| self.0.get(place))
            .is_some_and(|mine| mine.is_enough_for(resource))
    }

    /// Returns the resources that satisfy `keep`.
    pub fn filter(&self, mut keep: impl FnMut(&Resource) -> bool) -> Resources {
        Self(
            self.0
                .iter()
                .filter(|resource| keep(resource))
                .cloned()
                .collect(),
        )
    }

    /// Applies `change` to each resource and merges those that have become alike.
    #[must_use]
    pub fn map(&self, mut change: impl FnMut(&mut Resource)) -> Resources {
        let changed = self.0.iter().cloned().map(|mut resource| {
            change(&mut resource);
            resource
        });
        changed.collect()
    }

    /// Returns the revocable resources.
    pub fn revocable(&self) -> Resources {
        self.filter(Resource::is_revocable)
    }

    /// Returns the resources that are not revocable.
    pub fn non_revocable(&self) -> Resources {
        self.filter(|resource| !resource.is_revocable())
    }

    /// Returns the shared resources.
    pub fn shared(&self) -> Resources {
        self.filter(Resource::is_shared)
    }

    /// Returns the resources that are not shared.
    pub fn non_shared(&self) -> Resources {
        self.filter(|resource| !resource.is_shared())
    }

    /// Returns the scalar resources, without ranges and sets.
    pub fn scalars(&self) -> Resources {
        self.filter(|resource| resource.amount().is_some())
    }

    /// Returns whether all resources are scalars, not ranges or sets.
    pub fn are_amounts(&self) -> bool {
        self.iter().all(|resource| resource.amount().is_some())
    }
}

impl PartialEq for Resources {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl Eq for Resources {}

impl AddAssign<&Resources> for Resources {
    fn add_assign(&mut self, other: &Resources) {
        if other.len() > MAX_SINGLE_INSERTS {
            self.0.extend(other.0.iter().cloned());
            self.tidy();
            return;
        }
        for resource in &other.0 {
            if let Err(place) = self.join(resource) {
                self.0.insert(place, resource.clone());
            }
        }
    }
}

impl AddAssign for Resources {
    fn add_assign(&mut self, other: Resources) {
        if self.is_empty() {
            *self = other;
        } else {
            *self += &other;
        }
    }
}

impl SubAssign<&Resources> for Resources {
    fn sub_assign(&mut self, other: &Resources) {
        // In reverse order, so that removing all elements moves none.
        for resource in other.0.iter().rev() {
            self.sub_one(resource);
        }
    }
}

impl SubAssign for Resources {
    fn sub_assign(&mut self, other: Resources) {
        *self -= &other;
    }
}

impl Add<&Resources> for Resources {
    type Output = Resources;

    fn add(mut self, other: &Resources) -> Resources {
        self += other;
        self
    }
}

impl Add for Resources {
    type Output = Resources;

    fn add(mut self, other: Resources) -> Resources {
        self += other;
        self
    }
}

impl Add<&Resources> for &Resources {
    type Output = Resources;

    fn add(self, other: &Resources) -> Resources {
        self.clone() + other
    }
}

impl Sub<&Resources> for Resources {
    type Output = Resources;

    fn sub(mut self, other: &Resources) -> Resources {
        self -= other;
        self
    }
}

impl Sub for Resources {
    type Output = Resources;

    fn sub(mut self, other: Resources) -> Resources {
        self -= &other;
        self
    }
}

impl Sub<&Resources> for &Resources {
    type Output = Resources;

    fn sub(self, other: &Resources) -> Resources {
        self.clone() - other
    }
}

impl FromIterator<Resource> for Resources {
    fn from_iter<I: IntoIterator<Item = Resource>>(iter: I) -> Self {
        let some = iter.into_iter().filter(|resource| !resource.is_empty());
        let mut resources = Self(some.collect());
        resources.tidy();
        resources
    }
}

impl std::iter::Sum for Resources {
    fn sum<I: Iterator<Item = Resources>>(iter: I) -> Self {
        iter.fold(Resources::new(), |sum, next| sum + next)
    }
}

impl<'a> std::iter::Sum<&'a Resources> for Resources {
    fn sum<I: Iterator<Item = &'a Resources>>(iter: I) -> Self {
        iter.fold(Resources::new(), |sum, next| sum + next)
    }
}

impl From<Resource> for Resources {
    fn from(resource: Resource) -> Self {
        std::iter::once(resource).collect()
    }
}

impl<'a> IntoIterator for &'a Resources {
    type Item = &'a Resource;
    type IntoIter = std::slice::Iter<'a, Resource>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl IntoIterator for Resources {
    type Item = Resource;
    type IntoIter = smallvec::IntoIter<Resource, INLINE_RESOURCES>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}
