//! Quota: the guarantees and limits of roles, and what each role may still be offered.
//!
//! Quota counts scalar resources that are not revocable. A role consumes its reservations, used or
//! not, and the unreserved resources that are offered or allocated to it. It also consumes all that
//! its descendants do. Offering a role its own reservation therefore consumes nothing more. What it
//! *borrows* of an ancestor's reservation is consumed only by the roles below that ancestor.
//!
//! Unmet guarantees are protected by *headroom*: that much stays free in the cluster, and below the
//! limit of each ancestor, whatever other roles ask for.

use std::collections::BTreeMap;

use model::{Quantities, Resource, Resources, Role, Scalar};

/// Maximum amounts by resource name. Other resources are unlimited. Zero is a limit too.
pub type Limits = BTreeMap<String, Scalar>;

/// The quota of a role, which it shares with its descendants. The default value is no quota.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quota {
    /// Amounts that the role is offered before others, and that are kept free until it takes them.
    pub guarantees: Quantities,
    /// Amounts beyond which the role is offered nothing.
    pub limits: Limits,
}

/// Returns whether an offer of the resource adds to the consumption of a role and all its ancestors.
pub(super) fn is_subject_to_quota(resource: &Resource) -> bool {
    resource.is_unreserved() && !resource.is_revocable() && !resource.is_shared()
}

/// Returns the amounts that an offer of the resources adds to a role's consumption.
pub(crate) fn consumption(resources: &Resources) -> Quantities {
    if resources.iter().all(is_subject_to_quota) {
        resources.scalar_quantities()
    } else {
        resources.filter(is_subject_to_quota).scalar_quantities()
    }
}

/// Returns the ancestor whose reservation a role borrows if it holds the resource.
fn lender<'a>(resource: &'a Resource, role: &Role) -> Option<&'a str> {
    let is_counted = !resource.is_revocable() && !resource.is_shared();
    let owner = resource.reservation_role()?.as_str();
    (is_counted && owner.len() < role.as_str().len()).then_some(owner)
}

/// The amounts of unreserved resources that a role may be offered now.
#[derive(Debug, Clone)]
pub(super) struct Allowance {
    /// The most that its limits and the headroom allow.
    pub(super) maximum: Quantities,
    /// The part of `maximum` that is guaranteed to the role or to one of its ancestors.
    pub(super) guaranteed: Quantities,
}

/// The quota and consumption of a role, with or without frameworks.
#[derive(Debug, Clone, Default, PartialEq)]
struct Account {
    quota: Quota,
    consumed: Quantities,
    /// Sum of the unmet guarantees of the role's children.
    unmet_below: Quantities,
}

impl Account {
    /// Returns the part of the guarantee that is neither consumed nor kept for a child.
    fn unclaimed(&self) -> Quantities {
        self.quota.guarantees.clone() - &self.consumed - &self.unmet_below
    }

    /// Returns the headroom that the role and its descendants need.
    fn unmet(&self) -> Quantities {
        self.unclaimed() + &self.unmet_below
    }

    /// Returns how much a role in this subtree may take of a resource with a limit here.
    /// `guaranteed` is the role's own part of `unmet_below`.
    fn room(&self, name: &str, limit: Scalar, guaranteed: &Quantities) -> Scalar {
        let room = limit.saturating_sub(self.consumed.get(name));
        room.min(guaranteed.get(name) + room.saturating_sub(self.unmet_below.get(name)))
    }
}

/// The accounts of all roles that have a quota or consume something, and of their ancestors.
#[derive(Debug, Clone, Default)]
pub(crate) struct Accounts {
    by_role: BTreeMap<String, Account>,
    /// Number of roles with a quota.
    quotas: usize,
    /// Sum of the unmet guarantees of the top-level roles.
    unmet: Quantities,
}

impl Accounts {
    /// Opens the accounts of the roles that have quotas, given what each consumes with its descendants.
    pub(crate) fn of<'a>(
        quotas: impl IntoIterator<Item = (&'a Role, &'a Quota)>,
        consumed: &BTreeMap<Role, Quantities>,
    ) -> Self {
        let mut accounts = Self::default();
        for (role, quota) in quotas {
            accounts.set_quota(role, quota);
            accounts.update(role, |name, account| {
                if name == role.as_str() {
                    account.consumed = consumed.get(role).cloned().unwrap_or_default();
                }
            });
        }
        accounts
    }

    /// Returns whether any role has a quota.
    pub(super) fn has_quota(&self) -> bool {
        self.quotas > 0
    }

    /// Returns whether any role consumes less than its guarantee.
    pub(super) fn has_unmet_guarantees(&self) -> bool {
        !self.unmet.is_empty()
    }

    /// Returns the amounts that all guarantees lack.
    pub(crate) fn unmet(&self) -> &Quantities {
        &self.unmet
    }

    /// Iterates over the roles that have a quota.
    pub(super) fn quotas(&self) -> impl Iterator<Item = (&str, &Quota)> {
        let all = self.by_role.iter();
        all.map(|(role, account)| (role.as_str(), &account.quota))
            .filter(|(_, quota)| **quota != Quota::default())
    }

    pub(super) fn set_quota(&mut self, role: &Role, quota: &Quota) {
        let is_set = |quota: &Quota| usize::from(*quota != Quota::default());
        let old = self.by_role.get(role.as_str());
        self.quotas = self.quotas + is_set(quota) - old.map_or(0, |old| is_set(&old.quota));
        self.update(role, |name, account| {
            if name == role.as_str() {
                account.quota = quota.clone();
            }
        });
    }

    /// Adds resources that a role now holds to its consumption and that of its ancestors.
    pub(super) fn charge(&mut self, role: &Role, resources: &Resources) {
        self.book(role, resources, |consumed, amounts| *consumed += amounts);
    }

    /// Charges a role with unreserved amounts.
    pub(crate) fn charge_amounts(&mut self, role: &Role, amounts: &Quantities) {
        self.update(role, |_, account| account.consumed += amounts);
    }

    /// Undoes [`Accounts::charge_amounts`].
    pub(crate) fn refund_amounts(&mut self, role: &Role, amounts: &Quantities) {
        self.update(role, |_, account| account.consumed -= amounts);
    }

    /// Undoes [`Accounts::charge`].
    pub(super) fn refund(&mut self, role: &Role, resources: &Resources) {
        self.book(role, resources, |consumed, amounts| *consumed -= amounts);
    }

    fn book(
        &mut self,
        role: &Role,
        resources: &Resources,
        apply: fn(&mut Quantities, &Quantities),
    ) {
        let unreserved = consumption(resources);
        self.update(role, |name, account| {
            apply(&mut account.consumed, &unreserved);
            for resource in resources {
                if lender(resource, role).is_some_and(|lender| lender.len() < name.len()) {
                    let amount = resource.amount().map(|it| (resource.name(), it));
                    apply(&mut account.consumed, &amount.into_iter().collect());
                }
            }
        });
    }

    /// Moves the charges for an agent's reservations from its old total to its new one.
    pub(super) fn replace_reservations(&mut self, old: &Resources, new: &Resources) {
        for (role, reserved) in old.reserved() {
            let amounts = reserved.non_revocable().scalar_quantities();
            self.update(&role, |_, account| account.consumed -= &amounts);
        }
        for (role, reserved) in new.reserved() {
            let amounts = reserved.non_revocable().scalar_quantities();
            self.update(&role, |_, account| account.consumed += &amounts);
        }
    }

    /// Changes the accounts of a role and its ancestors, and updates their unmet guarantees.
    fn update(&mut self, role: &Role, change: impl Fn(&str, &mut Account)) {
        let (mut old_unmet, mut new_unmet) = (Quantities::new(), Quantities::new());
        for name in lineage(role) {
            let account = match self.by_role.get_mut(name) {
                Some(account) => account,
                None => self.by_role.entry(name.to_owned()).or_default(),
            };
            let before = account.unmet();
            account.unmet_below -= &old_unmet;
            account.unmet_below += &new_unmet;
            change(name, account);
            (old_unmet, new_unmet) = (before, account.unmet());
            if *account == Account::default() {
                self.by_role.remove(name);
            }
        }
        self.unmet -= &old_unmet;
        self.unmet += &new_unmet;
    }

    /// Returns what a role may be offered. `free` is the sum of all resources in the cluster that
    /// are subject to quota and can be offered.
    pub(super) fn allowance(&self, role: &Role, free: &Quantities) -> Allowance {
        let mut maximum = free.clone();
        let mut guaranteed = Quantities::new();
        for (_, account) in self.accounts(role) {
            for (name, &limit) in &account.quota.limits {
                let room = account.room(name, limit, &guaranteed);
                maximum.sub_amount(name, maximum.get(name).saturating_sub(room));
            }
            guaranteed += &account.unclaimed();
        }
        let maximum = smaller(maximum, &self.beside_headroom(free, &guaranteed));
        Allowance {
            guaranteed: smaller(guaranteed, &maximum),
            maximum,
        }
    }

    /// Returns how much of `free` the guarantees of others leave to a role that is `guaranteed` these amounts.
    pub(crate) fn beside_headroom(&self, free: &Quantities, guaranteed: &Quantities) -> Quantities {
        free.clone() - &self.unmet + guaranteed
    }

    /// Returns the unmet guarantees that a role may use: its own, and those of its ancestors.
    pub(crate) fn guaranteed(&self, role: &Role) -> Quantities {
        let accounts = self.accounts(role);
        accounts.fold(Quantities::new(), |sum, (_, account)| {
            sum + &account.unclaimed()
        })
    }

    /// Returns whether a role and its ancestors keep their guarantees if `amounts` go to the role `gainer`.
    pub(crate) fn can_spare(&self, role: &Role, amounts: &Quantities, gainer: &Role) -> bool {
        let mut losers =
            (self.accounts(role)).filter(|(name, _)| lineage(gainer).all(|own| own != *name));
        losers.all(|(_, account)| {
            let surplus = account.consumed.clone() - &account.quota.guarantees;
            (account.quota.guarantees.iter())
                .all(|(name, _)| surplus.get(name) >= amounts.get(name))
        })
    }

    /// Returns how much of `wanted` fits below a role's limits, if the amounts that `kept` returns for the role and each
    /// ancestor stay free. What is kept for other roles takes nothing of the role's guarantee.
    pub(super) fn fit_beside(
        &self,
        role: &Role,
        mut wanted: Quantities,
        kept: impl Fn(&str) -> Quantities,
    ) -> Quantities {
        let own = self.by_role.get(role.as_str());
        for (owner, account) in self
            .accounts(role)
            .filter(|(_, it)| !it.quota.limits.is_empty())
        {
            let taken = kept(owner) + &account.consumed;
            let guaranteed = own.map(Account::unclaimed).unwrap_or_default() - &kept(role.as_str());
            for (name, limit) in &account.quota.limits {
                let room = limit
                    .saturating_sub(taken.get(name))
                    .max(guaranteed.get(name));
                wanted.sub_amount(name, wanted.get(name).saturating_sub(room));
            }
        }
        wanted
    }

    /// Reduces what a role would borrow with an offer to the room that the offer's unreserved
    /// resources leave below its limits. Returns `None` if the whole offer fits.
    pub(super) fn limit_borrowing(&self, role: &Role, offer: &Resources) -> Option<Resources> {
        offer.iter().find_map(|resource| lender(resource, role))?;
        let unreserved = consumption(offer);
        let (mut rooms, mut guaranteed) = (Vec::new(), Quantities::new());
        for (owner, account) in self.accounts(role) {
            for (name, &limit) in &account.quota.limits {
                let room = account.room(name, limit, &guaranteed);
                rooms.push((owner, name, room.saturating_sub(unreserved.get(name))));
            }
            guaranteed += &account.unclaimed();
        }
        let fit = |resource: &Resource| {
            let Some((lender, amount)) = lender(resource, role).zip(resource.amount()) else {
                return Some(resource.clone());
            };
            let rooms = rooms.iter_mut();
            let rooms = rooms
                .filter(|(owner, name, _)| owner.len() > lender.len() && *name == resource.name());
            let rooms: Vec<_> = rooms.map(|(_, _, room)| room).collect();
            let kept = rooms.iter().fold(amount, |kept, room| kept.min(**room));
            let part = part_of(resource, kept)?;
            for room in rooms {
                *room -= kept;
            }
            Some(part)
        };
        let reduced: Resources = offer.iter().filter_map(fit).collect();
        (reduced != *offer).then_some(reduced)
    }

    /// Returns the nearest limit that leaves a role no more than `left` of a resource, with the role
    /// that has this limit.
    pub(super) fn binding_limit<'a>(
        &'a self,
        role: &'a Role,
        name: &str,
        left: Scalar,
    ) -> Option<(&'a str, Scalar)> {
        self.accounts(role).find_map(|(owner, account)| {
            let limit = *account.quota.limits.get(name)?;
            (limit.saturating_sub(account.consumed.get(name)) <= left).then_some((owner, limit))
        })
    }

    /// Iterates over the accounts of a role and its ancestors, nearest first.
    fn accounts<'a>(&'a self, role: &'a Role) -> impl Iterator<Item = (&'a str, &'a Account)> {
        lineage(role).filter_map(|name| Some((name, self.by_role.get(name)?)))
    }

    pub(crate) fn consumed(&self, role: &str) -> Quantities {
        let account = self.by_role.get(role);
        account.map(|it| it.consumed.clone()).unwrap_or_default()
    }
}

/// Iterates over a role and its ancestors. Unlike [`Role::ancestors`], it allocates no memory.
pub(super) fn lineage(role: &Role) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(role.as_str()), |name| Some(name.rsplit_once('/')?.0))
}

/// Returns the smaller amount of each resource.
pub(crate) fn smaller(a: Quantities, b: &Quantities) -> Quantities {
    let excess = a.clone() - b;
    a - &excess
}

/// Returns a part of a scalar resource, unless it is empty. MOUNT disks and volumes have no parts.
fn part_of(resource: &Resource, amount: Scalar) -> Option<Resource> {
    let is_possible = resource.amount() == Some(amount) || !resource.is_exclusive();
    (is_possible && !amount.is_zero()).then(|| resource.with_amount(amount))
}

/// Reduces the resources that are subject to quota to `maximum`.
///
/// Resources are served starting at the index `rotation`. If that were always the same, a role
/// whose limit allows one of several disks would never be offered the others.
pub(super) fn chop(resources: &Resources, mut maximum: Quantities, rotation: usize) -> Resources {
    let first = rotation % resources.len().max(1);
    let rotated = resources.iter().skip(first);
    let rotated = rotated.chain(resources.iter().take(first));
    rotated
        .filter_map(|resource| {
            let Some(amount) = resource.amount().filter(|_| is_subject_to_quota(resource)) else {
                return Some(resource.clone());
            };
            let kept = amount.min(maximum.get(resource.name()));
            let part = part_of(resource, kept)?;
            maximum.sub_amount(resource.name(), kept);
            Some(part)
        })
        .collect()
}
