//! The parts of the state that a client may see.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use messages::v1::{CommandInfo, FrameworkInfo};
use model::acls::{Acls, Action, Owner};
use model::operation::Conversion;
use model::resources::Resource;
use model::{ExecutorId, Resources, Role};

use crate::executor::Executor;
use crate::frameworks::Framework;
use crate::maintenance::Machine;
use crate::master::Master;
use crate::operations::Operation;
use crate::snapshot::Snapshot;
use crate::task::Task;

/// A client that reads the state.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Viewer<'a> {
    pub(crate) acls: &'a Acls,
    pub(crate) principal: Option<&'a str>,
}

impl Viewer<'_> {
    pub(crate) fn may(self, action: Action, object: &str) -> bool {
        let authorized = self.acls.authorize(self.principal, action, Some(object));
        authorized.is_ok()
    }

    fn may_see(self, action: Action, owner: Owner<'_>) -> bool {
        self.acls
            .authorize_owned(self.principal, action, owner)
            .is_ok()
    }

    pub(crate) fn sees_framework(self, info: &FrameworkInfo) -> bool {
        Owner::all_of_framework(info).any(|it| self.may_see(Action::ViewFrameworks, it))
    }

    pub(crate) fn sees_task(self, task: &Task, framework: &FrameworkInfo) -> bool {
        self.may_see(Action::ViewTasks, task.owner(framework))
    }

    pub(crate) fn reads_values(self, owner: Owner<'_>) -> bool {
        self.acls.authorize_values(self.principal, owner).is_ok()
    }

    pub(crate) fn sees_role(self, role: &Role) -> bool {
        self.may(Action::ViewRoles, role.as_str())
    }

    pub(crate) fn sees_machine(self, action: Action, machine: &Machine) -> bool {
        self.may(action, machine.name().unwrap_or_default())
    }

    /// Returns whether the client may see all roles that an operation names.
    pub(crate) fn sees_operation(self, operation: &Operation) -> bool {
        let Ok(conversion) = Conversion::of(&operation.info) else {
            return self.acls.allows_all(self.principal, Action::ViewRoles);
        };
        let mut resources = conversion.consumed.iter().chain(&conversion.converted);
        resources.all(|resource| {
            let reserved = resource.reservations().iter().map(|it| &it.role);
            let mut roles = reserved.chain(resource.allocation());
            roles.all(|role| self.sees_role(role))
        })
    }

    fn sees_everything(self) -> bool {
        let kinds = [
            Action::ViewFrameworks,
            Action::ViewTasks,
            Action::ViewExecutors,
            Action::ViewRoles,
        ];
        let mut kinds = kinds.into_iter();
        kinds.all(|kind| self.acls.allows_all(self.principal, kind))
            && self.acls.shows_all_values(self.principal)
    }

    /// Returns the visible part of a framework.
    fn framework(self, framework: &Arc<Framework>) -> Option<Arc<Framework>> {
        let info = framework.info();
        if !self.sees_framework(info) {
            return None;
        }
        let tasks = framework.all_tasks();
        let users = tasks.filter_map(|it| it.executor().zip(it.details().user.as_ref()));
        let (users, mut visible) = (BTreeMap::from_iter(users), Framework::clone(framework));
        visible.retain(
            |task| self.sees_task(task, info),
            |executor| self.may_see(Action::ViewExecutors, executor.owner(&users, info)),
        );
        visible.hide_values(
            |task| task.has_values() && !self.reads_values(task.owner(info)),
            |executor| !self.reads_values(executor.owner(&users, info)),
        );
        Some(Arc::new(visible))
    }
}

/// Returns the resources that are neither reserved for nor allocated to these roles.
pub(crate) fn without_roles(resources: &Resources, roles: &BTreeSet<Role>) -> Resources {
    resources.filter(|resource| !has_role(resource, roles))
}

/// Replaces the resources of these roles by their plain amounts, so that sums stay true.
fn with_anonymous_roles(resources: &Resources, roles: &BTreeSet<Role>) -> Resources {
    let mut shown = without_roles(resources, roles);
    for hidden in resources.iter().filter(|it| has_role(it, roles)) {
        if let Some(amount) = hidden.amount().filter(|_| !hidden.is_revocable()) {
            shown.add_one(Resource::scalar(hidden.name(), amount));
        }
    }
    shown
}

fn has_role(resource: &Resource, roles: &BTreeSet<Role>) -> bool {
    let mut own = resource
        .allocation()
        .into_iter()
        .chain(resource.reservation_role());
    own.any(|role| roles.contains(role))
}

impl Task {
    /// Returns the user and the role by which rules judge a task of this framework.
    pub fn owner<'a>(&'a self, framework: &'a FrameworkInfo) -> Owner<'a> {
        Owner {
            user: self.details().user.as_ref().unwrap_or(&framework.user),
            role: self
                .resources()
                .iter()
                .find_map(Resource::allocation)
                .map(Role::as_str),
        }
    }
}

impl Executor {
    /// Returns its owner. The default executor has no command, and runs as the user of its tasks.
    fn owner<'a>(
        &'a self,
        users_of_tasks: &BTreeMap<&ExecutorId, &'a String>,
        framework: &'a FrameworkInfo,
    ) -> Owner<'a> {
        let of_tasks = users_of_tasks.get(self.id()).copied();
        let command = self.info().command.as_ref();
        let user = command.map_or(of_tasks, |command: &CommandInfo| command.user.as_ref());
        Owner::of(user.unwrap_or(&framework.user), &self.info().resources)
    }
}

impl Master {
    /// Returns an operator who subscribed to events.
    pub(crate) fn viewer<'a>(&'a self, principal: Option<&'a str>) -> Viewer<'a> {
        let acls = &self.config.acls;
        Viewer { acls, principal }
    }
}

impl Snapshot {
    /// Returns a client that reads this snapshot.
    pub(crate) fn viewer<'a>(&'a self, principal: Option<&'a str>) -> Viewer<'a> {
        let acls = &self.acls;
        Viewer { acls, principal }
    }

    /// Returns the state without the frameworks, tasks, executors and roles that the ACLs hide from a
    /// principal.
    pub fn visible_to(self: &Arc<Self>, principal: Option<&str>) -> Arc<Self> {
        let viewer = self.viewer(principal);
        if viewer.sees_everything() {
            return Arc::clone(self);
        }
        let hidden_roles = self.roles().into_keys();
        let hidden_roles = hidden_roles
            .filter(|role| !viewer.sees_role(role))
            .collect();
        // Rules that were written for Apache Mesos also hide the amounts.
        let hide = if self.acls.is_member(principal) {
            with_anonymous_roles
        } else {
            without_roles
        };
        let mut visible = Self {
            frameworks: self.frameworks.filter_map(|it| viewer.framework(it)),
            agents: self.agents.map_resources(|it| hide(it, &hidden_roles)),
            hidden_roles,
            ..Self::clone(self)
        };
        let weights = visible.weights.into_iter();
        visible.weights = weights.filter(|(role, _)| viewer.sees_role(role)).collect();
        let quotas = visible.quotas.into_iter();
        visible.quotas = quotas.filter(|(role, _)| viewer.sees_role(role)).collect();
        Arc::new(visible)
    }
}

#[cfg(test)]
mod tests {
    use messages::v1::FrameworkInfo;

    use super::*;
    use crate::testing::{World, framework_info};

    #[test]
    fn hidden_frameworks_and_roles_are_absent() {
        let acls = r#"{
            "view_frameworks": [
                {"principals": {"values": ["ops"]}, "users": {"type": "ANY"}},
                {"principals": {"type": "ANY"}, "users": {"values": ["web"]}},
                {"principals": {"type": "NONE"}, "users": {"type": "ANY"}}
            ],
            "view_roles": [{"principals": {"type": "NONE"}, "roles": {"values": ["secret"]}}]
        }"#;
        let mut world = World::with_acls(acls);
        for (user, role) in [("web", "public"), ("root", "secret")] {
            world.framework_with(FrameworkInfo {
                user: user.to_owned(),
                role: Some(role.to_owned()),
                ..framework_info()
            });
        }
        let snapshot = Arc::new(world.master.snapshot());
        let seen = |principal| {
            let visible = snapshot.visible_to(principal);
            let frameworks = visible.frameworks.registered().values();
            let users: Vec<_> = frameworks.map(|it| it.info().user.clone()).collect();
            (users, visible.roles().into_keys().collect::<Vec<_>>())
        };
        let public = vec![Role::parse("public").unwrap()];
        assert_eq!(seen(Some("dev")), (vec!["web".to_owned()], public.clone()));
        assert_eq!(seen(None).0, ["web"]);
        assert_eq!(
            seen(Some("ops")),
            (vec!["web".to_owned(), "root".to_owned()], public)
        );
    }
}
