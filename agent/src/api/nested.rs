//! Calls that run containers within those of executors: `LAUNCH_CONTAINER` and its companions. Executors of
//! task groups use them.

use std::sync::{Arc, Mutex, PoisonError};

use agent_core::Snapshot;
use agent_core::state::ExecutorPhase;
use agent_core::support::{Nesting, Warnings, remove_ignored};
use containerizer::{ContainerConfig, ContainerResources, Containerizer, LaunchError, Termination};
use daemon::v1_api::Media;
use messages::v1::agent::{Call, Response as Message, call, response};
use messages::v1::executor_info;
use messages::v1::{
    CommandInfo, ContainerId as ContainerIdProto, ContainerInfo, TaskResourceLimitation, TaskState,
};
use model::ids::ContainerId;
use model::resources::Resources;
use model::validation::container::shares_cgroups;
use runtime::http::{Responder, Response};
use rustix::process::Signal;

use super::authorization::container;
use super::rights::Owner;
use crate::actor::SharedSnapshot;
use crate::containers;

const MEGABYTE: f64 = (1_u64 << 20) as f64;

/// Runs containers within those of executors.
#[derive(Debug, Clone)]
pub(super) struct Nested {
    published: SharedSnapshot,
    pub(super) containerizer: Arc<dyn Containerizer>,
    warnings: Arc<Mutex<Warnings>>,
}

impl Nested {
    pub(super) fn new(published: &SharedSnapshot, containerizer: &Arc<dyn Containerizer>) -> Self {
        Self {
            published: Arc::clone(published),
            containerizer: Arc::clone(containerizer),
            warnings: Arc::default(),
        }
    }

    /// Serves a call. Returns the responder if the call is of another kind.
    pub(super) fn serve(
        &self,
        call: &Call,
        media: Media,
        responder: Responder,
    ) -> Option<Responder> {
        use call::Type;
        let kind = call.r#type();
        match kind {
            Type::LaunchContainer => {
                if let Some(it) = &call.launch_container {
                    let (command, info) = (it.command.clone(), it.container.clone());
                    match resources(it) {
                        Ok(own) => self.launch(&it.container_id, command, info, own, responder),
                        Err(refusal) => responder.answer(refusal),
                    }
                }
            }
            Type::LaunchNestedContainer => {
                if let Some(it) = &call.launch_nested_container {
                    let (command, info) = (it.command.clone(), it.container.clone());
                    let shared = ContainerResources::default();
                    self.launch(&it.container_id, command, info, shared, responder);
                }
            }
            Type::WaitContainer => {
                if let Some(it) = &call.wait_container {
                    self.wait(&it.container_id, kind, media, responder);
                }
            }
            Type::WaitNestedContainer => {
                if let Some(it) = &call.wait_nested_container {
                    self.wait(&it.container_id, kind, media, responder);
                }
            }
            Type::KillContainer => {
                if let Some(it) = &call.kill_container {
                    self.kill(&it.container_id, it.signal, responder);
                }
            }
            Type::KillNestedContainer => {
                if let Some(it) = &call.kill_nested_container {
                    self.kill(&it.container_id, it.signal, responder);
                }
            }
            Type::RemoveContainer => {
                if let Some(it) = &call.remove_container {
                    self.remove(&it.container_id, responder);
                }
            }
            Type::RemoveNestedContainer => {
                if let Some(it) = &call.remove_nested_container {
                    self.remove(&it.container_id, responder);
                }
            }
            Type::UpdateContainerMemoryLimit => {
                if let Some(it) = &call.update_container_memory_limit {
                    self.limit_memory(&it.container_id, it.memory_limit.value, responder);
                }
            }
            _ => return Some(responder),
        }
        None
    }

    /// Describes a container that is nested in that of an executor. It runs as the user of the task or executor
    /// that it is in, unless the command names another.
    pub(super) fn config(
        &self,
        id: &ContainerIdProto,
        command: Option<CommandInfo>,
        mut container_info: Option<ContainerInfo>,
        nesting: Nesting,
    ) -> Result<ContainerConfig, Response> {
        let container_id = ContainerId::from(id);
        let Some(parent) = container_id.parent() else {
            let text =
                "Containers without a parent are not supported: a task or executor needs one";
            return Err(Response::text(501, text));
        };
        let snapshot = self.published.load();
        let owner = Owner::of(&snapshot, &container_id);
        let owner = owner.filter(|it| it.executor.phase != ExecutorPhase::Terminated);
        let owner = owner.ok_or_else(|| not_found(&parent))?;
        let checked = container_info
            .iter()
            .try_for_each(|it| owner.check_volumes(it));
        checked.map_err(|text| Response::text(400, text))?;
        if let Some(info) = &mut container_info {
            let ignored = remove_ignored(&snapshot.config, info, nesting);
            // The core has warned of the tasks of a group.
            let runs_groups = owner.executor.info.r#type() == executor_info::Type::Default;
            if !runs_groups || nesting == Nesting::Session {
                let mut warnings = self.warnings.lock().unwrap_or_else(PoisonError::into_inner);
                warnings.log(&owner.executor.framework_id, ignored);
            }
        }
        let command = command.unwrap_or_default();
        let user = command.user.as_deref();
        let user = user.unwrap_or_else(|| owner.user_of(&container_id));
        Ok(ContainerConfig {
            user: snapshot.config.switch_user.then(|| user.to_owned()),
            container_id,
            command,
            container_info,
            directory: Default::default(),
            latest_link: None,
            environment: Vec::new(),
            resources: ContainerResources::default(),
        })
    }

    fn launch(
        &self,
        id: &ContainerIdProto,
        command: Option<CommandInfo>,
        info: Option<ContainerInfo>,
        resources: ContainerResources,
        responder: Responder,
    ) {
        let config = match self.config(id, command, info, Nesting::Nested) {
            Ok(config) => ContainerConfig {
                resources,
                ..config
            },
            Err(refusal) => return responder.answer(refusal),
        };
        let launching = self.containerizer.launch(config);
        tokio::spawn(async {
            responder.answer(match launching.await {
                Ok(_) => Response::empty(200),
                Err(error) => refusal(&error),
            });
        });
    }

    fn wait(&self, id: &ContainerIdProto, kind: call::Type, media: Media, responder: Responder) {
        let id = ContainerId::from(id);
        let waiting = self.containerizer.wait(&id);
        tokio::spawn(async move {
            responder.answer(match waiting.await {
                Some(termination) => media.answer(&ended(&termination, kind)),
                None => not_found(&id),
            });
        });
    }

    fn kill(&self, id: &ContainerIdProto, signal: Option<i32>, responder: Responder) {
        let id = ContainerId::from(id);
        let signal = signal.unwrap_or(Signal::KILL.as_raw());
        if signal == Signal::KILL.as_raw() && self.containerizer.runs(&id) {
            // It goes on if nobody waits for it.
            drop(self.containerizer.destroy(&id));
        } else if !self.containerizer.signal(&id, signal) {
            return responder.answer(not_found(&id));
        }
        responder.answer(Response::empty(200));
    }

    fn limit_memory(&self, id: &ContainerIdProto, megabytes: f64, responder: Responder) {
        let id = ContainerId::from(id);
        if !self.containerizer.runs(&id) {
            return responder.answer(not_found(&id));
        }
        let bytes = (megabytes * MEGABYTE) as u64;
        let limiting = self.containerizer.limit_memory(&id, bytes);
        tokio::spawn(async {
            responder.answer(match limiting.await {
                Ok(()) => Response::empty(200),
                Err(error) => Response::text(409, error),
            });
        });
    }

    fn remove(&self, id: &ContainerIdProto, responder: Responder) {
        let id = ContainerId::from(id);
        if self.containerizer.runs(&id) {
            let text = format!("Container {id} still runs");
            return responder.answer(Response::text(409, text));
        }
        let removing = self.containerizer.remove_sandbox(&id);
        tokio::spawn(async {
            responder.answer(match removing.await {
                Ok(()) => Response::empty(200),
                Err(error) => Response::text(500, error.to_string()),
            });
        });
    }
}

/// Refuses calls about containers until the agent knows those of its predecessor. Executors would take a 404 for the
/// end of a task.
pub(super) fn check_recovered(snapshot: &Snapshot, call: &Call) -> Result<(), Response> {
    match snapshot.state.recovery_time.is_none() && container(call).is_some() {
        true => Err(Response::text(503, "Agent has not finished recovery")),
        false => Ok(()),
    }
}

/// Returns the processors and memory of a nested container. All else that it uses belongs to its executor.
fn resources(launch: &call::LaunchContainer) -> Result<ContainerResources, Response> {
    if !launch.limits.is_empty() && shares_cgroups(launch.container.as_ref()) {
        let text = "'launch_container.limits' need 'linux_info.share_cgroups' set to 'false'";
        return Err(Response::text(400, text));
    }
    let requests = Resources::from_proto_lossy(&launch.resources);
    let requests = requests.filter(|it| matches!(it.name(), "cpus" | "mem"));
    let limits = launch.limits.iter();
    let limits = limits.map(|(name, limit)| (name.clone(), limit.value));
    Ok(containers::resources(&requests, &limits.collect()))
}

/// Returns the response to a launch that has failed.
pub(super) fn refusal(error: &LaunchError) -> Response {
    match error {
        LaunchError::Exists(_) => Response::empty(202),
        LaunchError::NoParent(id) => not_found(id),
        error => Response::text(400, error.to_string()),
    }
}

/// Returns the response for an unknown container. The default executor tells it from a missing endpoint by its text.
pub(super) fn not_found(id: &ContainerId) -> Response {
    Response::text(404, format!("Container {id} cannot be found"))
}

/// Describes the end of a container in the form of the call that waited for it.
fn ended(termination: &Termination, kind: call::Type) -> Message {
    use std::os::unix::process::ExitStatusExt as _;
    let exit_status = termination.status.map(|status| status.into_raw());
    let limited = termination.limitation.as_ref().map(containers::limited);
    let state = limited.as_ref().map(|_| TaskState::TaskFailed.into());
    let limited = limited.unwrap_or_default();
    let (reason, message) = (limited.reason.map(Into::into), limited.message);
    let limitation = limited.reason.map(|_| TaskResourceLimitation {
        resources: limited.limited_resources,
    });
    match kind {
        call::Type::WaitNestedContainer => Message {
            r#type: Some(response::Type::WaitNestedContainer.into()),
            wait_nested_container: Some(response::WaitNestedContainer {
                exit_status,
                state,
                reason,
                limitation,
                message,
            }),
            ..Message::default()
        },
        _ => Message {
            r#type: Some(response::Type::WaitContainer.into()),
            wait_container: Some(response::WaitContainer {
                exit_status,
                state,
                reason,
                limitation,
                message,
            }),
            ..Message::default()
        },
    }
}
