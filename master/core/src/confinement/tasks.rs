//! The tasks that a confined framework may launch. They get no more than the scheduler gives a team's services.

use extensions::hosted::{self, OWNER_LABEL};
use extensions::results;
use extensions::task_names::TaskName;
use messages::v1::container_info::Type as ContainerType;
use messages::v1::volume::source::Type as SourceType;
use messages::v1::{ContainerInfo, ExecutorInfo, Resource, TaskInfo, Volume, executor_info};
use model::acls::{Acls, Action};
use model::host_access::{self, is_in_sandbox, is_remote};
use model::image_rules::{ImageRules, USER_LABEL, image_user};
use model::sandbox::TASK_FILES_URI;
use model::teams::{self, LOGIN_LABEL};
use model::uploads::is_upload;

use super::Confinement;
use crate::checks::{LaunchError, commands_of};

/// The least memory and CPU time that agents allow a container.
const MIN_MEGABYTES: f64 = 32.0;
const MIN_CPUS: f64 = 0.001;

/// The labels that only the tasks of a hosted framework may have.
const HOSTED_LABELS: [&str; 2] = [OWNER_LABEL, results::LABEL];

impl Confinement<'_> {
    /// Checks a single task, or the tasks of a group with their executor. Their resources must be valid.
    pub(crate) fn check_launch(
        self,
        acls: &Acls,
        agent_release: &str,
        tasks: &[TaskInfo],
        of_group: Option<&ExecutorInfo>,
    ) -> Result<(), LaunchError> {
        let mut executors = tasks.iter().flat_map(|it| &it.executor).chain(of_group);
        executors
            .try_for_each(|it| self.check_executor(it))
            .and_then(|()| {
                tasks.iter().try_for_each(|task| {
                    self.check_user(acls, agent_release, task, of_group.is_some())?;
                    self.check_task(acls, task, of_group.is_some())
                })
            })
            .map_err(|forbidden| LaunchError::Forbidden(self.refusal(&forbidden)))
    }

    fn check_executor(self, executor: &ExecutorInfo) -> Result<(), String> {
        // The agent takes an executor's word for the end of a task, and launches nested containers for it.
        if executor.r#type() != executor_info::Type::Default || executor.command.is_some() {
            return Err(
                "a custom executor. Launch commands, or groups of the default executor".to_owned(),
            );
        }
        if executor.labels.is_some() || executor.discovery.is_some() {
            return Err("an executor with labels or discovery".to_owned());
        }
        self.check_requests(&executor.resources)?;
        executor
            .container
            .iter()
            .try_for_each(|it| check_container(it, &executor.resources, false))
    }

    fn check_task(self, acls: &Acls, task: &TaskInfo, is_nested: bool) -> Result<(), String> {
        if TaskName::in_workload("", &task.task_id.value).is_some() || task.discovery.is_some() {
            return Err("a task ID in the form of the scheduler's, or discovery".to_owned());
        }
        let is_refused =
            |key: &str| key == LOGIN_LABEL || HOSTED_LABELS.contains(&key) && !self.is_hosted();
        let mut labels = task.labels.iter().flat_map(|it| &it.labels);
        if let Some(label) = labels.find(|it| is_refused(&it.key)) {
            return Err(format!("the label '{}'", label.key));
        }
        self.check_name(&task.name)?;
        self.check_commands(task)?;
        self.check_requests(&task.resources)?;
        self.check_limits(acls, task)?;
        task.container
            .iter()
            .try_for_each(|it| check_container(it, &task.resources, is_nested))
    }

    /// Checks that a task runs as the framework's user, or as the Unix user of the person who has asked for it.
    fn check_user(
        self,
        acls: &Acls,
        agent_release: &str,
        task: &TaskInfo,
        is_nested: bool,
    ) -> Result<(), String> {
        let own = &self.info.user;
        let Some(user) = named_user(task).filter(|it| *it != own) else {
            return Ok(());
        };
        let principal = self.info.principal();
        let owner = hosted::owner(task.labels.as_ref()).filter(|_| self.is_hosted());
        let person = owner.unwrap_or(principal);
        // A host could name any owner, so it must have the right to that user itself.
        let of_host =
            || acls.authorize(self.info.principal.as_deref(), Action::RunTasks, Some(user));
        let has_image = task.container.iter().any(|it| {
            it.r#type() != ContainerType::Mesos || it.mesos.iter().any(|it| it.image.is_some())
        });
        let reason = if !hosted::may_run_as(acls, person, user) {
            let advice = hosted::run_as_advice(&format!("{person:.100}"), user);
            format!(". Use '{own}'. {advice}")
        } else if let Some(error) = owner.and_then(|_| of_host().err()) {
            format!(". {error}")
        } else if has_image || is_nested {
            // An image has its own users, and the executor of a group may run as the whole team's.
            " with an image, or in a group of tasks".to_owned()
        } else if !extensions::is_supported_by(agent_release) {
            let since = extensions::FIRST_RELEASE;
            format!(" on an agent of a release before {since}. Upgrade that agent")
        } else {
            return Ok(());
        };
        Err(format!("the user '{user:.100}'{reason}"))
    }

    fn check_commands(self, task: &TaskInfo) -> Result<(), String> {
        let (own, labels) = (&self.info.user, task.labels.as_ref());
        for command in commands_of(task) {
            let is_other = |it: &&String| *it != own && Some(*it) != named_user(task);
            if let Some(user) = command.user.as_ref().filter(is_other) {
                return Err(format!("the user '{user:.100}'. Use '{own}'"));
            }
            // The agent would look the name up in the image, which can give it the number of any user of the host.
            if command.user.is_some()
                && ImageRules::of(labels) == ImageRules::Docker
                && image_user(labels).is_none()
            {
                return Err(format!(
                    "'user' with Docker's rules. Name a user of the image in the label '{USER_LABEL}'"
                ));
            }
            let mut uris = command
                .uris
                .iter()
                .filter(|it| !is_upload(it))
                .map(|it| it.value.as_str());
            if let Some(uri) = uris.find(|it| !is_remote(it) && *it != TASK_FILES_URI) {
                return Err(format!("'{uri:.200}', which may be a file of the host"));
            }
        }
        Ok(())
    }

    fn check_requests(self, resources: &[Resource]) -> Result<(), String> {
        if self.team.is_some()
            && (amount(resources, "cpus") < MIN_CPUS || amount(resources, "mem") < MIN_MEGABYTES)
        {
            return Err(format!(
                "so few resources. Request at least {MIN_CPUS} cpus and {MIN_MEGABYTES} MB mem"
            ));
        }
        Ok(())
    }

    fn check_limits(self, acls: &Acls, task: &TaskInfo) -> Result<(), String> {
        let mut limits = task.limits.iter();
        let are_requested = limits.all(|(name, it)| it.value <= amount(&task.resources, name));
        let Some(team) = self
            .team
            .filter(|it| !are_requested && !acls.bounds_limits(it))
        else {
            return Ok(());
        };
        // Only the right of the whole team counts, so a member of two teams can't use one team's right in the other.
        let any_member = teams::role(team) + "/%";
        let allowed = acls.authorize(Some(&any_member), acls.limits_action(), Some(team));
        let allowed = allowed.map_err(|error| error.for_want_of(Action::UseLimits));
        allowed.map_err(|error| format!("limits above its requests{}", error.advice()))
    }
}

fn named_user(task: &TaskInfo) -> Option<&String> {
    task.command.as_ref()?.user.as_ref()
}

/// Returns the amount of a resource as quota counts it, with each part rounded.
pub(super) fn amount(resources: &[Resource], name: &str) -> f64 {
    let parts = resources
        .iter()
        .filter(|it| it.name == name)
        .flat_map(|it| &it.scalar);
    parts.map(|it| (it.value * 1000.0).round()).sum::<f64>() / 1000.0
}

fn check_container(
    container: &ContainerInfo,
    resources: &[Resource],
    is_nested: bool,
) -> Result<(), String> {
    let (docker, networks) = (container.docker.as_ref(), &container.network_infos);
    let in_docker = docker
        .iter()
        .flat_map(|it| &it.port_mappings)
        .map(|it| it.host_port);
    let mut mapped = networks
        .iter()
        .flat_map(|it| &it.port_mappings)
        .map(|it| it.host_port)
        .chain(in_docker);
    let further = [
        (
            !container
                .volumes
                .iter()
                .all(|it| stays_inside(it, container))
                || docker.is_some_and(|it| it.volume_driver.is_some()),
            "a volume that may lead to the host, or cover one of its paths",
        ),
        (container.rlimit_info.is_some(), "rlimits"),
        (
            networks
                .iter()
                .any(|it| it.name().starts_with("container:") || !it.ip_addresses.is_empty()),
            "a chosen address, or the network of another container",
        ),
        (
            !mapped.all(|it| has_port(resources, it)),
            "a port of the host that is not among its resources",
        ),
    ];
    let setting = if is_nested {
        host_access::of_nested(container)
    } else {
        host_access::of(container)
    };
    setting
        .or_else(|| {
            further
                .into_iter()
                .find_map(|(is_set, words)| is_set.then_some(words))
        })
        .map_or(Ok(()), |it| Err(it.to_owned()))
}

fn has_port(resources: &[Resource], port: u32) -> bool {
    let ports = resources
        .iter()
        .filter(|it| it.name == "ports")
        .flat_map(|it| &it.ranges);
    ports
        .flat_map(|it| &it.range)
        .any(|it| (it.begin..=it.end).contains(&port.into()))
}

/// Returns whether a volume puts a secret or a part of the sandbox into the sandbox or an image.
fn stays_inside(volume: &Volume, container: &ContainerInfo) -> bool {
    let is_own = match (&volume.host_path, &volume.source) {
        (Some(path), None) => is_in_sandbox(path),
        (None, Some(source)) => {
            matches!(
                source.r#type(),
                SourceType::Secret | SourceType::SandboxPath
            ) && source.sandbox_path.iter().all(|it| is_in_sandbox(&it.path))
        }
        _ => false,
    };
    let has_image = container.mesos.iter().any(|it| it.image.is_some());
    let target = &volume.container_path;
    // Docker follows links in the sandbox, which a fetched archive may have put there.
    container.r#type() == ContainerType::Mesos
        && is_own
        && volume.image.is_none()
        && (is_in_sandbox(target) || has_image && target.starts_with('/'))
}
