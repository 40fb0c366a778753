//! UPDATE_QUOTA, SET_QUOTA and REMOVE_QUOTA.

use std::collections::{BTreeMap, BTreeSet};

use messages::v1::master::call::UpdateQuota as UpdateQuotaCall;
use messages::v1::quota::{QuotaConfig, QuotaRequest};
use model::resources::check::check_all;
use model::{Quantities, Resource, Role};

use crate::allocator::Quota;
use crate::allocator::messages::{AwaitAgents, UpdateQuota};
use crate::connection::Outcome;
use crate::limits::MAX_CONFIGURED_ROLES;
use crate::master::Master;
use crate::quotas::{self, Quotas};
use crate::registry::{Operation, Registry};
use crate::turn::Turn;

const FORCE: &str = "(use 'force' flag to bypass this check)";

impl Master {
    pub(crate) fn check_update_quota(
        &mut self,
        call: UpdateQuotaCall,
    ) -> Result<Operation, Outcome> {
        let invalid = |why: String| Outcome::BadRequest(format!("Invalid QuotaConfig: {why}"));
        let mut changed = BTreeMap::new();
        for config in &call.quota_configs {
            if !self.allows_role(&config.role) {
                let why = format!("'{}' is not on the roles whitelist", config.role);
                return Err(invalid(why));
            }
            let (role, quota) = quotas::read(config).map_err(invalid)?;
            changed.insert(role, quota);
        }
        if !call.force() {
            self.check_consumption(&changed).map_err(invalid)?;
        }
        let guaranteed = quotas::total_guarantees(&self.quotas_with(&changed)?).map_err(invalid)?;
        let capacity = self.capacity();
        if !call.force() && !capacity.contains(&guaranteed) {
            return Err(invalid(format!(
                "total quota guarantees '{guaranteed}' exceed cluster capacity '{capacity}' {FORCE}"
            )));
        }
        let configs = changed
            .iter()
            .map(|(role, it)| quotas::to_proto(role, it).1);
        Ok(Operation::UpdateQuota {
            configs: configs.collect(),
        })
    }

    /// Checks that no role already consumes more than its new limits.
    fn check_consumption(&self, changed: &BTreeMap<Role, Quota>) -> Result<(), String> {
        let usage = self.snapshot().usage();
        for (role, quota) in changed {
            if let Some(consumed) = usage.get(role).map(|it| it.consumed())
                && quotas::exceeds(&consumed, &quota.limits)
            {
                return Err(format!(
                    "Role '{role}' is already consuming '{consumed}'; this is more than the \
                     requested limits '{}' {FORCE}",
                    quotas::describe(&quota.limits)
                ));
            }
        }
        Ok(())
    }

    pub(crate) fn check_set_quota(&mut self, request: &QuotaRequest) -> Result<Operation, Outcome> {
        let invalid =
            |why| Outcome::BadRequest(format!("Failed to validate set quota request: {why}"));
        check_guarantee(request).map_err(invalid)?;
        let config = quotas::from_guarantee(request.role(), &request.guarantee);
        let (role, quota) = quotas::read(&config).map_err(invalid)?;
        if !self.allows_role(role.as_str()) {
            return Err(invalid(format!("Unknown role '{role}'")));
        }
        if self.quotas.contains_key(&role) {
            let why = format!("Cannot set quota for role '{role}' which already has quota");
            return Err(invalid(why));
        }
        let all = self.quotas_with(&[(role, quota)].into())?;
        let guaranteed = quotas::total_guarantees(&all).map_err(invalid)?;
        let capacity = self.capacity();
        if !request.force() && !capacity.contains(&guaranteed) {
            return Err(Outcome::Conflict(format!(
                "Quota guarantees overcommit the cluster (use 'force' to bypass this check): Total \
                 quota guarantees '{guaranteed}' exceed cluster capacity '{capacity}'"
            )));
        }
        let configs = vec![config];
        Ok(Operation::UpdateQuota { configs })
    }

    pub(crate) fn check_remove_quota(&self, role: String) -> Result<Operation, Outcome> {
        if !self.quotas.contains_key(role.as_str()) {
            let why = format!("Failed to remove quota: Role '{role}' has no quota set");
            return Err(Outcome::BadRequest(why));
        }
        let configs = vec![QuotaConfig {
            role,
            ..QuotaConfig::default()
        }];
        Ok(Operation::UpdateQuota { configs })
    }

    /// Returns all quotas as they would be after a change.
    fn quotas_with(&mut self, changed: &BTreeMap<Role, Quota>) -> Result<Quotas, Outcome> {
        let mut all = self.quotas.clone();
        update(&mut all, changed);
        let limit = MAX_CONFIGURED_ROLES.max(self.quotas.len());
        self.check_count(all.len(), limit, "roles with quota")?;
        Ok(all)
    }

    /// Returns the amounts that can be guaranteed.
    fn capacity(&self) -> Quantities {
        self.agents.view().total().non_revocable().quantities()
    }

    /// Returns whether `--roles` allows a role.
    pub(crate) fn allows_role(&self, role: &str) -> bool {
        self.allowed_roles
            .as_ref()
            .is_none_or(|it| it.contains(role))
    }

    /// Restores the quotas from the registry.
    pub(crate) fn recover_quotas(&mut self, turn: &mut Turn<'_, '_>, registry: &Registry) {
        if registry.quotas().is_empty() {
            return;
        }
        let count = (self.recovered_agents as f64 * self.config.agent_recovery_factor) as usize;
        if count > 0 {
            let timeout = self.config.allocator_recovery_timeout;
            turn.allocator(AwaitAgents { count, timeout });
        }
        self.set_quotas(turn, registry.quotas().values());
    }

    /// Applies stored quotas, and rescinds the offers that stand in their way.
    pub(crate) fn quota_updated(&mut self, turn: &mut Turn<'_, '_>, configs: &[QuotaConfig]) {
        let changed = self.set_quotas(turn, configs);
        let mut usage = self.snapshot().usage();
        for (role, quota) in &changed {
            let usage = usage.remove(role).unwrap_or_default();
            self.rescind_for_quota(turn, role, quota, usage.consumed() + &usage.offered);
        }
    }

    fn set_quotas<'a>(
        &mut self,
        turn: &mut Turn<'_, '_>,
        configs: impl IntoIterator<Item = &'a QuotaConfig>,
    ) -> BTreeMap<Role, Quota> {
        let read = |config: &QuotaConfig| {
            let role = &config.role;
            let report = |error: &String| tracing::error!(role, error, "ignoring a stored quota");
            quotas::read(config).inspect_err(report).ok()
        };
        let changed: BTreeMap<_, _> = configs.into_iter().filter_map(read).collect();
        update(&mut self.quotas, &changed);
        turn.allocator(UpdateQuota {
            quotas: changed.clone(),
        });
        changed
    }

    /// Rescinds offers to a role until it is within its limits, and offers to other roles until its
    /// guarantees can be met. `held` is what the role consumes or is offered.
    fn rescind_for_quota(
        &mut self,
        turn: &mut Turn<'_, '_>,
        role: &Role,
        quota: &Quota,
        mut held: Quantities,
    ) {
        let offers = self.offers.view();
        for offer in offers.all().values() {
            if !quotas::exceeds(&held, &quota.limits) {
                break;
            }
            if offer.role().is_within(role) {
                held -= &offer.resources().quantities();
                self.rescind(turn, offer.id());
            }
        }
        for offer in offers.all().values() {
            if held.contains(&quota.guarantees) {
                break;
            }
            if !offer.role().is_within(role) {
                held += &offer.resources().unreserved().non_revocable().quantities();
                self.rescind(turn, offer.id());
            }
        }
    }
}

fn update(quotas: &mut Quotas, changed: &BTreeMap<Role, Quota>) {
    for (role, quota) in changed {
        if *quota == Quota::default() {
            quotas.remove(role);
        } else {
            quotas.insert(role.clone(), quota.clone());
        }
    }
}

/// Checks that a request of the old calls names a role and plain amounts.
fn check_guarantee(request: &QuotaRequest) -> Result<(), String> {
    let invalid = |error| format!("QuotaInfo with invalid resource: {error}");
    check_all(&request.guarantee).map_err(invalid)?;
    Role::parse(request.role()).map_err(|error| format!("QuotaInfo with invalid role: {error}"))?;
    if request.guarantee.is_empty() {
        return Err("QuotaInfo with empty 'guarantee'".to_owned());
    }
    let mut names = BTreeSet::new();
    for proto in &request.guarantee {
        let resource = Resource::from_proto(proto).map_err(invalid)?;
        let why = if !resource.is_unreserved() {
            "must not contain any ReservationInfo".to_owned()
        } else if resource.disk().is_some() {
            "must not contain DiskInfo".to_owned()
        } else if resource.is_revocable() {
            "must not contain RevocableInfo".to_owned()
        } else if resource.amount().is_none() {
            "must not include non-scalar resources".to_owned()
        } else if !names.insert(&proto.name) {
            format!("contains duplicate resource name '{}'", proto.name)
        } else {
            continue;
        };
        return Err(format!("QuotaInfo {why}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
