//! Launches, updates and ends of containers, carried out by the containerizer.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::ExitStatusExt as _;

use actors::executor_driver::ExecutorEnvironment;
use agent_core::{ContainerLaunch, Input, Termination};
use containerizer::{
    ContainerConfig, ContainerResources, LaunchError, Launched, Limitation, LimitedResource,
};
use messages::v1::{self, TaskState, task_status::Reason};
use model::Role;
use model::ids::ContainerId;
use model::image_rules::{ImageRules, image_user};
use model::resources::Resources;
use runtime::Context;
use tracing::warn;

use crate::actor::Agent;
use crate::daemon::Ended;
use crate::executor_tokens::Claims;
use crate::launch_trace::LAUNCH_NAME;

const MEGABYTE: f64 = (1_u64 << 20) as f64;

/// Variable with the token for `/api/v1/executor/containers`.
const CONTAINERS_TOKEN: &str = "MESOS_EXECUTOR_CONTAINERS_TOKEN";

impl Agent {
    pub(crate) fn launch_container(
        &mut self,
        mut launch: ContainerLaunch,
        context: &mut Context<'_, Self>,
    ) {
        let id = launch.container_id.clone();
        let claims = Claims {
            framework: launch.framework_id.clone(),
            executor: launch.executor_id.clone(),
            container: id.clone(),
        };
        let runs_groups = launch.executor_info.r#type() == v1::executor_info::Type::Default;
        let for_containers = self.ports.checkpoints.container_tokens();
        for (name, tokens) in [
            (ExecutorEnvironment::TOKEN, self.about.tokens.as_ref()),
            (CONTAINERS_TOKEN, for_containers.filter(|_| runs_groups)),
        ] {
            let variable = tokens.map(|it| (name.to_owned(), it.issue(&claims)));
            launch.environment.extend(variable);
        }
        let launching = self.ports.containerizer.launch(config(launch));
        context.run_as(LAUNCH_NAME, launching, move |agent, result, context| {
            agent.container_launched(id, result, context);
        });
    }

    fn container_launched(
        &mut self,
        container_id: ContainerId,
        result: Result<Launched, LaunchError>,
        context: &mut Context<'_, Self>,
    ) {
        if let Err(error) = result {
            self.report_limitation(container_id.clone(), context);
            let input = Input::ContainerLaunchFailed {
                container_id,
                message: error.to_string(),
            };
            return self.input(input, context);
        }
        // If the container has already ended, only its id is known.
        let status = self
            .ports
            .containerizer
            .status(&container_id)
            .unwrap_or_else(|| {
                let container_id = Some(container_id.to_proto());
                v1::ContainerStatus {
                    container_id,
                    ..Default::default()
                }
            });
        self.watch_container(&container_id, context);
        self.input(
            Input::ContainerLaunched {
                container_id,
                status: Box::new(status),
            },
            context,
        );
    }

    /// Reports the end of a container when it occurs.
    fn watch_container(&self, id: &ContainerId, context: &mut Context<'_, Self>) {
        let ending = self.ports.containerizer.wait(id);
        let container_id = id.clone();
        context.run(ending, move |agent, termination, context| {
            agent.report_limitation(container_id.clone(), context);
            agent.report_successes(container_id.clone(), context);
            let status = termination.and_then(|termination| termination.status);
            let termination = Termination {
                status: status.map(std::process::ExitStatus::into_raw),
                ..Termination::default()
            };
            let input = Input::ContainerExited {
                container_id,
                termination: Box::new(termination),
            };
            agent.input(input, context);
        });
    }

    /// Finds the containers of an earlier process of this agent.
    pub(crate) fn recover_containers(
        &mut self,
        known: BTreeSet<ContainerId>,
        context: &mut Context<'_, Self>,
    ) {
        let recovering = self.ports.containerizer.recover(known.clone());
        context.run_as(
            "recover containers",
            recovering,
            move |agent, result, context| {
                let running = match result {
                    Ok(running) => running,
                    // Tasks that may still run must not be reported as lost.
                    Err(error) => {
                        let reason = format!("cannot recover containers: {error}");
                        return agent.stop(
                            Ended {
                                reason,
                                exit_code: 1,
                            },
                            context,
                        );
                    }
                };
                // Executors are about to report the tasks that have failed meanwhile.
                for id in known {
                    agent.report_limitation(id.clone(), context);
                    if !running.contains(&id) {
                        agent.report_successes(id, context);
                    }
                }
                for id in &running {
                    match id.parent() {
                        None => agent.watch_container(id, context),
                        Some(_) => agent.watch_nested(id, context),
                    }
                }
                let statuses = running.into_iter().map(|id| {
                    let status = agent.ports.containerizer.status(&id).unwrap_or_default();
                    (id, status)
                });
                let statuses = statuses.collect();
                agent.input(Input::ContainersRecovered(statuses), context);
            },
        );
    }

    /// Looks at the container if an executor reports a task's end. The agent may not have noticed yet that the kernel
    /// has killed the task, and a shared executor only gets another task if this one has left nothing behind.
    pub(crate) fn inspect_container(
        &mut self,
        framework_id: &v1::FrameworkId,
        executor_id: &v1::ExecutorId,
        state: TaskState,
        context: &mut Context<'_, Self>,
    ) {
        if !matches!(state, TaskState::TaskFailed | TaskState::TaskFinished) {
            return;
        }
        let (framework, executor) = (framework_id.into(), executor_id.into());
        let Some(id) = self.core.container_of(&framework, &executor).cloned() else {
            return;
        };
        if self.core.is_shared(&id) && self.ports.containerizer.is_vacant(&id) {
            self.input(Input::ContainerVacated(id.clone()), context);
        }
        self.report_limitation(id, context);
    }

    /// Tells the core if a container has exceeded a limit. This is the only way by which a limit reaches a status,
    /// so it comes before each input that can end a task.
    fn report_limitation(&mut self, container_id: ContainerId, context: &mut Context<'_, Self>) {
        if let Some(limitation) = self.ports.containerizer.limitation(&container_id) {
            let termination = Box::new(limited(&limitation));
            let input = Input::ContainerLimited {
                container_id,
                termination,
            };
            self.input(input, context);
        }
    }

    /// Tells the core of the successes that the executor of an ended container has noted.
    fn report_successes(&mut self, container_id: ContainerId, context: &mut Context<'_, Self>) {
        let sandbox = self.core.sandbox_with_successes(&container_id);
        if let Some(notes) = sandbox.and_then(|sandbox| self.ports.disk.successes(sandbox)) {
            self.input(
                Input::SuccessesNoted {
                    container_id,
                    notes,
                },
                context,
            );
        }
    }

    pub(crate) fn update_container(
        &mut self,
        container_id: ContainerId,
        sequence: u64,
        resources: &Resources,
        limits: &BTreeMap<String, f64>,
        context: &mut Context<'_, Self>,
    ) {
        let resources = self::resources(resources, limits);
        let updating = self.ports.containerizer.update(&container_id, resources);
        context.run_as(
            "update container",
            updating,
            move |agent, result, context| {
                let input = Input::ContainerUpdated {
                    container_id,
                    sequence,
                    result: result.map_err(|error| error.to_string()),
                };
                agent.input(input, context);
            },
        );
    }

    pub(crate) fn measure_memory(&self, ids: &[ContainerId], context: &mut Context<'_, Self>) {
        let measuring = self.ports.containerizer.held_memory(ids);
        context.run_as("measure memory", measuring, |agent, held, context| {
            agent.input(Input::MemoryMeasured(held), context);
        });
    }

    pub(crate) fn destroy_container(&mut self, id: &ContainerId, context: &mut Context<'_, Self>) {
        let destroying = self.ports.containerizer.destroy(id);
        // `container_launched` already waits for the container's end.
        context.run_as("destroy container", destroying, |_, result, _| {
            if let Err(error) = result {
                warn!("{error}");
            }
        });
    }
}

fn config(launch: ContainerLaunch) -> ContainerConfig {
    let labels = launch.executor_info.labels.as_ref();
    ContainerConfig {
        resources: resources(&launch.resources, &launch.limits),
        container_id: launch.container_id,
        command: launch.command,
        container_info: launch.container_info,
        directory: launch.directory,
        latest_link: Some(launch.latest_link),
        environment: launch.environment.into_iter().collect(),
        user: launch.user,
        needs_personal_user: launch.needs_personal_user,
        has_framework_user: launch.has_framework_user,
        task_data: launch.task_data,
        has_result: extensions::results::has_result(labels),
        rules: ImageRules::of(labels),
        image_user: image_user(labels).map(str::to_owned),
        looks_up_image: extensions::task::looks_up_image(labels),
        image_settings: extensions::image_settings::label(labels).map(str::to_owned),
        kept_version: extensions::image_settings::KeptVersion::of(labels),
    }
}

/// Converts the resources and limits of a container.
pub(crate) fn resources(
    resources: &Resources,
    limits: &BTreeMap<String, f64>,
) -> ContainerResources {
    ContainerResources {
        requests: resources.clone(),
        cpus_limit: limits.get("cpus").copied(),
        // An infinite number becomes the largest one.
        mem_limit_bytes: limits.get("mem").map(|limit| (limit * MEGABYTE) as u64),
    }
}

/// Describes the end of a container that has exceeded a limit.
pub(crate) fn limited(limitation: &Limitation) -> Termination {
    let hint = Termination {
        message: Some(limitation.message.clone()),
        ..Termination::default()
    };
    let (reason, name) = match limitation.resource {
        LimitedResource::Memory => (Reason::ContainerLimitationMemory, "mem"),
        LimitedResource::Disk => (Reason::ContainerLimitationDisk, "disk"),
        // A task can survive a refused process, and fail for another reason later.
        LimitedResource::Processes => return hint,
    };
    let megabytes = limitation.limit as f64 / MEGABYTE;
    let resources = Resources::parse(&format!("{name}:{megabytes}"), &Role::any());
    Termination {
        state: Some(TaskState::TaskFailed),
        reason: Some(reason),
        limited_resources: resources.map_or(Vec::new(), |resources| resources.to_proto()),
        ..hint
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_given_with_its_resource() {
        let held = Resources::parse("cpus:1.5;mem:2;disk:3", &Role::any()).unwrap();
        let limits = BTreeMap::from([("mem".to_owned(), f64::INFINITY)]);
        let expected = ContainerResources {
            requests: held.clone(),
            cpus_limit: None,
            mem_limit_bytes: Some(u64::MAX),
        };
        assert_eq!(resources(&held, &limits), expected);
        assert_eq!(expected.max_cpus(), Some(1.5));
        assert_eq!(expected.max_mem_bytes(), None);
    }

    #[test]
    fn an_exceeded_limit_is_the_reason_of_the_end() {
        let termination = limited(&Limitation {
            resource: LimitedResource::Memory,
            limit: 64 << 20,
            message: "too much".to_owned(),
        });
        assert_eq!(termination.reason, Some(Reason::ContainerLimitationMemory));
        let resources = Resources::from_proto_lossy(&termination.limited_resources);
        assert_eq!(resources.to_string(), "mem:64");
    }
}
