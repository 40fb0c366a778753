//! The rights that each request needs.

use model::acls::{Action, PORT_PREFIX};

use super::host::{HostAccess, Identity, host_access};
use super::{Rights, has_scheduler_rules};
use crate::request::{Change, Refusal, Request};
use crate::spec::{Kind, Spec, Task, Trigger};
use crate::{Name, Scheduler, Version};

/// The least memory that agents allow a container.
const MIN_MEGABYTES: f64 = 32.0;

/// The advice in place of `deploy_privileged`, which is always wider than the need.
const WHOLE_MACHINE: &str = ". That right gives the whole machine: change the definition, or let an administrator deploy it";

impl Scheduler {
    /// Checks that a client may make a request. A request for something that doesn't exist passes,
    /// and then fails by itself.
    pub(crate) fn authorize(&self, request: &Request, rights: &Rights) -> Result<(), Refusal> {
        if !has_scheduler_rules(&rights.acls) {
            return rights.check_rules_of_master();
        }
        let state = self.state();
        match request {
            Request::Deploy { changes, .. } => {
                changes.iter().try_for_each(|it| rights.apply(it, self))
            }
            Request::CancelDeployment { id, .. } => {
                let deployment = state.deployments.get(id).into_iter();
                deployment.flat_map(|it| it.actions()).try_for_each(|it| {
                    rights.change(&it.name)?;
                    // Even without `revert`, a cancelled deployment may be undone.
                    (it.before).map_or(Ok(()), |to| rights.restore(&it.name, Some(to), self))
                })
            }
            Request::Kill { ids, .. } => {
                let mut found = ids.iter().filter_map(|id| self.find_instance(id));
                found.try_for_each(|(workload, _)| rights.change(&workload.name))
            }
            Request::DestroyVolume(id) => {
                let mut owners = state.workloads.values().filter(|workload| {
                    (workload.volume_holders()).any(|it| it.volumes.values().any(|own| own == id))
                });
                owners.try_for_each(|it| rights.change(&it.name))
            }
            Request::Trigger {
                name,
                arguments,
                env,
            } => {
                rights.change(name)?;
                // Arguments and variables can make a job run anything.
                let has_inputs = arguments.iter().any(|it| !it.is_empty()) || !env.is_empty();
                let job = state.workload(name).filter(|_| has_inputs);
                job.map_or(Ok(()), |it| {
                    rights.in_team_of(name).run(name, it.spec(), self)
                })
            }
            Request::Abandon(name)
            | Request::Promote(name)
            | Request::ResetDelay(name)
            | Request::MarkSuccess(name)
            | Request::KillRuns(name)
            | Request::PutSecret(name, _)
            | Request::RemoveSecret(name) => rights.change(name),
            // Unknown tasks and volumes may be those of any group.
            Request::Adopt(name, _) => rights.change(name).and_then(|()| rights.operate()),
            _ => rights.operate(),
        }
    }
}

impl Rights {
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

    fn apply(&self, change: &Change, core: &Scheduler) -> Result<(), Refusal> {
        if let Change::Put { name, .. } | Change::Scale(name, _) = change
            && core.is_outside_team_role(name)
        {
            self.change(name)?;
            self.in_team_of(name).exceed_quota(
                name,
                "its volumes from before its team, which the quota doesn't count",
            )?;
        }
        match change {
            Change::Put { name, spec, .. } => {
                self.change(name)?;
                self.define(name, spec, core)
            }
            Change::Rollback(name, to) | Change::Revert(name, to) => {
                self.change(name)?;
                self.restore(name, *to, core)
            }
            Change::PutGroup(name, dependencies) => {
                self.change(name)?;
                self.in_team_of(name)
                    .refer(name, Action::UseServices, dependencies)
            }
            Change::Scale(name, _)
            | Change::Restart(name)
            | Change::Remove(name)
            | Change::Retire(name)
            | Change::RemoveGroup(name) => self.change(name),
        }
    }

    /// Checks the return to a version, or to any if none is given.
    fn restore(&self, name: &Name, to: Option<Version>, core: &Scheduler) -> Result<(), Refusal> {
        let workload = core.state().workloads.get(name).into_iter();
        let all = workload.flat_map(|it| it.revisions.values());
        all.filter(|it| to.is_none_or(|to| it.version == to))
            .try_for_each(|it| self.define(name, &it.spec, core))
    }

    /// Checks a new definition. Marathon's clients scale a service by sending all of it, so the parts
    /// that stay need no rights.
    fn define(&self, name: &Name, spec: &Spec, core: &Scheduler) -> Result<(), Refusal> {
        let present = core.state().workload(name).map(|it| it.spec());
        let is_kept = |old: &Spec| {
            spec.has_same_instances(old)
                && used_services(spec) == used_services(old)
                && spec.service().map(|it| &it.jobs) == old.service().map(|it| &it.jobs)
                && spec.job().map(|it| &it.arguments) == old.job().map(|it| &it.arguments)
        };
        if present.is_some_and(is_kept) {
            return Ok(());
        }
        let rights = self.in_team_of(name);
        rights.run(name, spec, core)?;
        // A rollout runs these jobs.
        let mut jobs = spec.service().into_iter().flat_map(|it| &it.jobs);
        jobs.try_for_each(|job| rights.change(job))
    }

    /// Checks that the client may run its own commands with all that a definition gives them.
    fn run(&self, name: &Name, spec: &Spec, core: &Scheduler) -> Result<(), Refusal> {
        self.refer(name, Action::UseSecrets, spec.task.secrets())?;
        self.refer(name, Action::UseServices, used_services(spec))?;
        if core.has_own_role(name) {
            self.keep_to_quota(name, &spec.task, core)?;
        }
        let identity = Identity::of(&spec.task, core.group_user(name));
        for access in host_access(&spec.task, identity, &self.default_user) {
            let (action, object, cause) = match &access {
                HostAccess::User(user) => (Action::DeployAsUsers, *user, "its user"),
                HostAccess::Path(path) => {
                    (Action::UseHostPaths, path.as_str(), "a path of the host")
                }
                HostAccess::Port(number) => {
                    self.publish(name, *number)?;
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
            })?;
        }
        Ok(())
    }

    /// Checks a port below 1024. The right to all privileges includes that to a single port.
    fn publish(&self, name: &Name, number: u16) -> Result<(), Refusal> {
        let (action, port) = (Action::DeployPrivileged, format!("{PORT_PREFIX}{number}"));
        let Err(error) = self.allow(action, name.top_group()) else {
            return Ok(());
        };
        if self.acls.lists(self.principal(), action, &port) {
            return Ok(());
        }
        let error = self.allow(action, &port).err().unwrap_or(error);
        let advice = error.advice();
        Err(Refusal::Forbidden(format!(
            "{error}, which '{name}' needs for publishing a port below 1024{advice}"
        )))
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

    /// Checks the use of more than a task's requests, which are all that quota counts.
    fn keep_to_quota(&self, name: &Name, task: &Task, core: &Scheduler) -> Result<(), Refusal> {
        let exceeds = |task: &Task| {
            let requests = [("cpus", task.resources.cpus), ("mem", task.resources.mem)];
            let is_above = |(name, request)| {
                task.limits
                    .get(name)
                    .is_some_and(|it| it.is_none_or(|it| it > request))
            };
            requests.into_iter().any(is_above)
        };
        let mut tasks = task.containers().iter().map(|it| &it.task).chain([task]);
        if tasks.any(exceeds) {
            self.exceed_quota(name, "limits above its requests")
        } else if core.group_user(name).is_some() && task.total_resources().mem < MIN_MEGABYTES {
            self.exceed_quota(
                name,
                "a 'mem' below the 32 MB that an agent gives it anyway",
            )
        } else {
            Ok(())
        }
    }

    fn exceed_quota(&self, name: &Name, cause: &str) -> Result<(), Refusal> {
        let action = match self.acls.names(Action::UseLimits) {
            true => Action::UseLimits,
            false => Action::DeployPrivileged,
        };
        self.allow(action, name.top_group()).map_err(|error| {
            let error = error.for_want_of(Action::UseLimits);
            let advice = error.advice();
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
        let foreign = |it: &&Name| it.top_group() != user.top_group();
        used.into_iter().filter(foreign).try_for_each(|it| {
            self.allow(self.or_change(action), it.top_group())
                .map_err(|error| {
                    let error = error.for_want_of(action);
                    Refusal::Forbidden(format!(
                        "{error}, so '{user}' can't use '{it}'{}",
                        error.advice()
                    ))
                })
        })
    }
}

/// Returns the services, groups and jobs that a definition uses or waits for.
fn used_services(spec: &Spec) -> Vec<&Name> {
    let awaited = match &spec.kind {
        Kind::Service(service) => &service.dependencies[..],
        Kind::Job(job) => match &job.trigger {
            Trigger::Parents(parents) => &parents[..],
            Trigger::Manual | Trigger::Schedule(_) => &[],
        },
    };
    awaited.iter().chain(spec.uses()).collect()
}
