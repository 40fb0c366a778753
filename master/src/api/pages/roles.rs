//! The page of roles.

use master_core::RoleView;
use model::{Quantities, Role};
use webui::{Amounts, RoleRow, RolesPage};

use super::Visit;

pub(super) fn render(visit: &Visit<'_>) -> String {
    let snapshot = &visit.seen.snapshot;
    let total = snapshot.agents.total().quantities();
    let mut usage = snapshot.usage();
    let row = |(role, view): (Role, RoleView)| {
        let usage = usage.remove(&role).unwrap_or_default();
        let quota = snapshot.quotas.get(&role).cloned().unwrap_or_default();
        let limits = quota.limits.into_iter();
        RoleRow {
            name: role.to_string(),
            weight: view.weight,
            guarantee: amounts(&quota.guarantees),
            limit: limits.map(|(name, it)| (name, it.to_f64())).collect(),
            reserved: amounts(&usage.reserved),
            used: amounts(&usage.allocated),
            share: usage.allocated.largest_fraction_of(&total),
            frameworks: view.frameworks.len(),
        }
    };
    let page = RolesPage {
        roles: snapshot.roles().into_iter().map(row).collect(),
        cut: 0,
        root: visit.root.clone(),
    };
    page.render_for(&visit.viewer, &visit.query())
}

fn amounts(quantities: &Quantities) -> Amounts {
    let all = quantities.iter();
    all.map(|(name, it)| (name.to_owned(), it.to_f64()))
        .collect()
}
