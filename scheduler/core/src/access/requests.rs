//! The rights that each request needs.

use std::collections::BTreeSet;

use model::acls::{Action, PORT_PREFIX};
use model::teams;

use super::host::{HostAccess, Identity, host_access};
use super::{Rights, has_scheduler_rules};
use crate::request::{Change, Refusal, Request};
use crate::scheduler::{Settings, Store};
use crate::spec::{Spec, Task};
use crate::{Name, Version};

/// The least memory that agents allow a container.
const MIN_MEGABYTES: f64 = 32.0;

/// The advice in place of `deploy_privileged`, which is always wider than the need.
const WHOLE_MACHINE: &str = ". That right gives the whole machine: change the definition, or let an administrator deploy it";

const MOUNT_ON_HOST: &str =
    "a volume at a path of the host (without an image, write a relative path, such as 'data')";

/// The parts of the scheduler's state on which rights depend.
#[derive(Clone, Copy)]
struct Facts<'a> {
    store: &'a Store,
    settings: &'a Settings,
}

impl Rights {
    /// Checks that a client may make a request. A request for something that doesn't exist passes,
    /// and then fails by itself.
    pub(crate) fn authorize(
        &self,
        request: &Request,
        store: &Store,
        settings: &Settings,
    ) -> Result<(), Refusal> {
        if !has_scheduler_rules(&self.acls) {
            return self.check_rules_of_master();
        }
        let facts = Facts { store, settings };
        match request {
            Request::Deploy { changes, .. } => {
                changes.iter().try_for_each(|it| self.apply(it, facts))
            }
            Request::CancelDeployment { id, .. } => {
                let deployment = store.deployments.get(id).into_iter();
                deployment.flat_map(|it| it.actions()).try_for_each(|it| {
                    self.change(&it.name)?;
                    // Even without `revert`, a cancelled deployment may be undone.
                    (it.before).map_or(Ok(()), |to| self.restore(&it.name, Some(to), facts))
                })
            }
            Request::Kill { ids, .. } => {
                let mut found = ids.iter().filter_map(|id| store.find_instance(id));
                found.try_for_each(|(workload, _)| self.change(&workload.name))
            }
            Request::DestroyVolume(id) | Request::MoveVolumes(id, _) => {
                let found = store.copy(id.as_str());
                found.map_or(Ok(()), |(volume, _)| self.change(volume.name.owner.name()))
            }
            Request::Trigger {
                name,
                arguments,
                env,
            } => {
                self.change(name)?;
                // Arguments and variables can make a job run anything.
                let has_inputs = arguments.iter().any(|it| !it.is_empty()) || !env.is_empty();
                let job = store.workload(name).filter(|_| has_inputs);
                job.map_or(Ok(()), |it| {
                    self.in_team_of(name).run(name, it.spec(), facts)
                })
            }
            Request::Import(import) => self.change(import.target.owner()),
            Request::Abandon(name)
            | Request::PreviewAbandon(name)
            | Request::AbandonOnly(name, _)
            | Request::Rebalance(name)
            | Request::Promote(name)
            | Request::ResetDelay(name)
            | Request::MarkSuccess(name)
            | Request::KillRuns(name)
            | Request::PutSecret(name, _)
            | Request::RemoveSecret(name) => self.change(name),
            // Unknown tasks and volumes may be those of any group.
            Request::Adopt(name, _) => self.change(name).and_then(|()| self.operate()),
            _ => self.operate(),
        }
    }

    /// Returns whether the client may change a service or job. A change may need further rights.
    pub fn may_change(&self, name: &Name) -> bool {
        match has_scheduler_rules(&self.acls) {
            true => self.change(name).is_ok(),
            false => self.check_rules_of_master().is_ok(),
        }
    }

    fn change(&self, name: &Name) -> Result<(), Refusal> {
        self.allow(Action::ChangeGroups, name.top_group())?;
        Ok(self.allow(Action::ViewGroups, name.top_group())?)
    }

    fn apply(&self, change: &Change, facts: Facts<'_>) -> Result<(), Refusal> {
        let role_after = |name| match change {
            Change::Put { spec, .. } => {
                facts.settings.role_for(facts.store, name, Some(&spec.task))
            }
            _ => facts.settings.role_of(facts.store, name),
        };
        if let Change::Put { name, .. } | Change::Scale(name, _) | Change::Start(name) = change
            && facts.settings.group_user(name).is_some()
            && let Some(role) = facts.settings.group_role(name)
            && *role != role_after(name)
        {
            self.change(name)?;
            self.in_team_of(name).exceed_quota(
                name,
                "its volumes from before its team, which the quota doesn't count",
                Some(". Let an administrator deploy it"),
            )?;
        }
        match change {
            Change::Put { name, spec, .. } => {
                let allowed = self.change(name);
                (allowed.and_then(|()| self.define(name, spec, facts)))
                    .map_err(|it| it.about(name, ""))
            }
            Change::Rollback(name, to) | Change::Revert(name, to) => {
                self.change(name)?;
                self.restore(name, *to, facts)
            }
            Change::PutGroup(name, dependencies) => {
                self.change(name)?;
                self.in_team_of(name)
                    .refer(name, Action::UseServices, dependencies)
            }
            Change::Scale(name, _)
            | Change::Restart(name)
            | Change::Stop(name)
            | Change::Start(name)
            | Change::Remove(name)
            | Change::Retire(name)
            | Change::RemoveGroup(name)
            | Change::DestroyVolumes(name) => self.change(name),
            Change::PullImages | Change::PullTag(_) => Ok(()),
        }
    }

    /// Checks the return to a version, or to any if none is given.
    fn restore(&self, name: &Name, to: Option<Version>, facts: Facts<'_>) -> Result<(), Refusal> {
        let workload = facts.store.workloads.get(name).into_iter();
        let all = workload.flat_map(|it| it.revisions.values());
        all.filter(|it| to.is_none_or(|to| it.version == to))
            .try_for_each(|it| self.define(name, &it.spec, facts))
    }

    /// Checks a new definition. Marathon's clients scale a service by sending all of it, so the parts
    /// that stay need no rights.
    fn define(&self, name: &Name, spec: &Spec, facts: Facts<'_>) -> Result<(), Refusal> {
        let present = facts.store.workload(name).map(|it| it.spec());
        let is_kept = |old: &Spec| {
            spec.as_written().has_same_instances(&old.as_written())
                && used_services(spec) == used_services(old)
                && spec.jobs_before() == old.jobs_before()
                && spec.job().map(|it| &it.arguments) == old.job().map(|it| &it.arguments)
        };
        if present.is_some_and(is_kept) {
            return Ok(());
        }
        let rights = self.in_team_of(name);
        rights.run(name, spec, facts)?;
        // A rollout runs these jobs.
        let mut jobs = spec.jobs_before().iter();
        jobs.try_for_each(|job| rights.change(job))
    }

    /// Checks that the client may run its own commands with all that a definition gives them.
    fn run(&self, name: &Name, spec: &Spec, facts: Facts<'_>) -> Result<(), Refusal> {
        self.refer(name, Action::UseSecrets, spec.task.secrets())?;
        self.refer(name, Action::UseServices, used_services(spec))?;
        (spec.further_networks().iter()).try_for_each(|it| self.join(name, it, facts))?;
        if facts.settings.group_role(name).is_some() {
            self.keep_to_quota(name, &spec.task, facts)?;
        }
        let identity = Identity::of(&spec.task, facts.settings.group_user(name));
        let mut ports = BTreeSet::new();
        for access in host_access(&spec.task, identity, &self.default_user) {
            let (action, object, cause) = match &access {
                HostAccess::User(user) => (Action::DeployAsUsers, *user, "its user"),
                HostAccess::Path(path) if is_mounted_on_host(&spec.task, path) => {
                    (Action::UseHostPaths, path.as_str(), MOUNT_ON_HOST)
                }
                HostAccess::Path(path) => {
                    (Action::UseHostPaths, path.as_str(), "a path of the host")
                }
                HostAccess::Port(number) => {
                    ports.insert(*number);
                    continue;
                }
                HostAccess::Privileged(cause) => {
                    (Action::DeployPrivileged, name.top_group(), *cause)
                }
            };
            self.allow(action, object).map_err(|error| {
                let advice = match action {
                    Action::DeployPrivileged => WHOLE_MACHINE.to_owned(),
                    _ => error.advice(),
                };
                Refusal::Forbidden(format!("{error}, which '{name}' needs for {cause}{advice}"))
                    .about(name, &access.setting(&spec.task))
            })?;
        }
        self.publish(name, &spec.task, ports)
    }

    /// Checks that a network is open to a guest. A guest reaches every port there, while `use_services` is for published
    /// ones. So another team joins only the network of a front.
    fn join(&self, guest: &Name, group: &Name, facts: Facts<'_>) -> Result<(), Refusal> {
        let mut members = facts.store.members_of(group);
        if guest.top_group() == group.top_group()
            || self.change(group).is_ok()
            || members.any(|it| it.spec().direct_ports().next().is_some())
            || facts.store.guests_of(group).any(|it| it.name == *guest)
        {
            return Ok(());
        }
        Err(Refusal::Forbidden(format!(
            "'{guest}' can't join the network of '{group}': another team joins only that of a front, which has a port with \
             `mode: host`. Check the name, or reach a published port with `uses`"
        )))
    }

    /// Checks ports below 1024. The right to all privileges includes that to single ports.
    fn publish(&self, name: &Name, task: &Task, mut numbers: BTreeSet<u16>) -> Result<(), Refusal> {
        let action = Action::DeployPrivileged;
        let object = |number: u16| format!("{PORT_PREFIX}{number}");
        numbers.retain(|it| !self.acls.lists(self.principal(), action, &object(*it)));
        let Some(first) = numbers.pop_first() else {
            return Ok(());
        };
        let Err(error) = self.allow(action, name.top_group()) else {
            return Ok(());
        };
        let error = self.allow(action, &object(first)).err().unwrap_or(error);
        let others: Vec<_> = numbers.iter().map(u16::to_string).collect();
        let others = if others.is_empty() {
            String::new()
        } else {
            format!(". It needs the same for {}", others.join(", "))
        };
        let advice = error.advice();
        let text = format!(
            "{error}, which '{name}' needs for publishing a port below 1024{advice}{others}"
        );
        Err(Refusal::Forbidden(text).about(name, &HostAccess::Port(first).setting(task)))
    }

    /// Returns the rights that count for a workload's definition. A person must not lend one team those of another.
    fn in_team_of(&self, name: &Name) -> Self {
        let in_team = self
            .acls
            .principal_in_team(self.principal(), name.top_group());
        Self {
            principal: in_team.or(self.principal()).map(str::to_owned),
            ..self.clone()
        }
    }

    /// Checks the use of more than a task's requests, which are all that quota counts. The limits of a team need no right:
    /// without one, the master holds them to the team's quota.
    fn keep_to_quota(&self, name: &Name, task: &Task, facts: Facts<'_>) -> Result<(), Refusal> {
        let role = facts.settings.role_of(facts.store, name);
        let is_bounded =
            teams::of_role(role.as_str()).is_some_and(|it| self.acls.bounds_limits(it));
        let old = facts.store.workloads.get(name);
        if task.may_exceed_requests() && !is_bounded {
            self.exceed_quota(name, "limits above its requests", None)
        } else if old.is_some_and(|it| it.has_unbounded_limits(task)) && task.may_exceed_requests()
        {
            self.exceed_quota(
                name,
                "its limits from release 1.12, which the quota doesn't bound",
                Some(". Change its 'limits', or let an administrator deploy it"),
            )
        } else if facts.settings.group_user(name).is_some()
            && task.total_resources().mem < MIN_MEGABYTES
        {
            self.exceed_quota(
                name,
                "a 'mem' below the 32 MB that an agent gives it anyway",
                Some(". Request at least 32 MB"),
            )
        } else {
            Ok(())
        }
    }

    /// Checks the right to limits. A `remedy` replaces the advice to grant it, which would lift the bound of the whole team.
    fn exceed_quota(&self, name: &Name, cause: &str, remedy: Option<&str>) -> Result<(), Refusal> {
        let action = self.acls.limits_action();
        self.allow(action, name.top_group()).map_err(|error| {
            let error = error.for_want_of(Action::UseLimits);
            let advice = remedy.map_or_else(|| error.advice(), str::to_owned);
            Refusal::Forbidden(format!("{error}, which '{name}' needs for {cause}{advice}"))
        })
    }

    /// Checks the use of secrets or services by `user`. Those of its own group need no rule.
    fn refer<'a>(
        &self,
        user: &Name,
        action: Action,
        used: impl IntoIterator<Item = &'a Name>,
    ) -> Result<(), Refusal> {
        let group = user.top_group();
        for name in used.into_iter().filter(|name| name.top_group() != group) {
            self.allow(self.action_or_fallback(action), name.top_group())
                .map_err(|error| {
                    let error = error.for_want_of(action);
                    let lacks_group = group != user.as_str() && name.top_group() == name.as_str();
                    let own = if lacks_group {
                        format!(" (if you mean '{group}/{name}', write that)")
                    } else {
                        String::new()
                    };
                    let advice = error.advice();
                    Refusal::Forbidden(format!(
                        "{error}, so '{user}' can't use '{name}'{own}{advice}"
                    ))
                })?;
        }
        Ok(())
    }
}

fn is_mounted_on_host(task: &Task, path: &str) -> bool {
    task.image().is_none() && task.volumes.iter().any(|volume| volume.path == path)
}

/// Returns the services, groups and jobs that a definition uses or waits for, or whose networks it joins.
fn used_services(spec: &Spec) -> Vec<&Name> {
    let awaited = spec.parents().iter().chain(spec.dependencies());
    awaited
        .chain(spec.uses())
        .chain(spec.further_networks())
        .collect()
}
