//! Calls that run containers within those of executors: `LAUNCH_CONTAINER` and its companions. Executors of
//! task groups use them.

use std::sync::Arc;

use agent_core::nested::{
    ContainerAction, ContainerCall, ContainerRefusal, NestedKind, NestedLaunch,
};
use agent_core::{Input, Snapshot};
use containerizer::{ContainerConfig, ContainerResources, Containerizer, LaunchError, Termination};
use daemon::v1_api::Media;
use messages::v1::agent::{Call, Response as Message, call, response};
use messages::v1::{
    CommandInfo, ContainerId as ContainerIdProto, ContainerInfo, TaskResourceLimitation, TaskState,
};
use model::ids::ContainerId;
use model::resources::Resources;
use model::validation::container::shares_cgroups;
use runtime::Handle;
use runtime::http::{Responder, Response};
use rustix::process::Signal;
use tokio::sync::oneshot;

use super::authorization::container;
use crate::actor::{Agent, NestedCall, NestedReport};
use crate::containers;

const MEGABYTE: f64 = (1_u64 << 20) as f64;

/// The name of this API's clients in traces.
const CLIENTS: &str = "clients";

/// Runs containers within those of executors, as far as the agent's core admits them.
#[derive(Clone)]
pub(super) struct Nested {
    agent: Handle<Agent>,
    pub(super) containerizer: Arc<dyn Containerizer>,
}

impl Nested {
    pub(super) fn new(agent: Handle<Agent>, containerizer: &Arc<dyn Containerizer>) -> Self {
        Self {
            agent,
            containerizer: Arc::clone(containerizer),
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

    /// Asks the core about a call.
    async fn decide(
        &self,
        name: &'static str,
        call: ContainerCall,
    ) -> Result<ContainerAction, Response> {
        let (call, (decided, decision)) = (Box::new(call), oneshot::channel());
        self.agent
            .send_from(CLIENTS, name, NestedCall(call, decided));
        match decision.await {
            Ok(decision) => decision.map_err(|refusal| refused(&refusal)),
            Err(_) => Err(Response::text(503, "The agent is shutting down")),
        }
    }

    /// Tells the core what has become of a container.
    pub(super) fn report(&self, input: Input) {
        self.agent
            .send_from(CLIENTS, "nested container", NestedReport(input));
    }

    /// Asks the core about a launch, and returns the container to launch. The caller must report its end.
    pub(super) async fn admit(
        &self,
        container_id: ContainerId,
        kind: NestedKind,
        command: Option<CommandInfo>,
        container_info: Option<ContainerInfo>,
    ) -> Result<ContainerConfig, Response> {
        let call = ContainerCall::Launch {
            container_id,
            kind,
            command: command.unwrap_or_default(),
            container_info,
        };
        match self.decide("LAUNCH_CONTAINER", call).await? {
            ContainerAction::Launch(launch) => Ok(config(*launch)),
            ContainerAction::Destroy(_) | ContainerAction::Signal(..) => Err(Response::empty(500)),
        }
    }

    /// Reports the result of an admitted launch. A failure becomes the response.
    pub(super) fn launched<T>(
        &self,
        id: &ContainerId,
        result: Result<T, LaunchError>,
    ) -> Result<T, Response> {
        self.report(match result {
            Ok(_) => Input::NestedLaunched(id.clone()),
            Err(_) => Input::NestedEnded(id.clone()),
        });
        result.map_err(|error| match error {
            LaunchError::Exists(id) => refused(&ContainerRefusal::Exists(id)),
            LaunchError::NoParent(id) => not_found(&id),
            error => Response::text(400, error.to_string()),
        })
    }

    /// Waits for the end of a launched container, and reports it.
    pub(super) async fn watch(&self, id: ContainerId) {
        self.containerizer.wait(&id).await;
        self.report(Input::NestedEnded(id));
    }

    fn launch(
        &self,
        id: &ContainerIdProto,
        command: Option<CommandInfo>,
        info: Option<ContainerInfo>,
        resources: ContainerResources,
        responder: Responder,
    ) {
        let (nested, id) = (self.clone(), ContainerId::from(id));
        tokio::spawn(async move {
            let launching = async {
                let admitting = nested.admit(id.clone(), NestedKind::Detached, command, info);
                let config = ContainerConfig {
                    resources,
                    ..admitting.await?
                };
                nested.launched(&id, nested.containerizer.launch(config).await)
            };
            match launching.await {
                Ok(_) => responder.answer(Response::empty(200)),
                Err(refusal) => return responder.answer(refusal),
            }
            nested.watch(id).await;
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
        let (nested, id) = (self.clone(), ContainerId::from(id));
        let call = ContainerCall::Kill {
            container_id: id.clone(),
            signal,
        };
        tokio::spawn(async move {
            let containerizer = &nested.containerizer;
            let is_found = match nested.decide("KILL_CONTAINER", call).await {
                Ok(ContainerAction::Destroy(id)) if containerizer.runs(&id) => {
                    // It goes on if nobody waits for it.
                    drop(containerizer.destroy(&id));
                    true
                }
                // It is being launched, or the core has yet to learn of its end.
                Ok(ContainerAction::Destroy(id)) => {
                    containerizer.signal(&id, Signal::KILL.as_raw())
                }
                Ok(ContainerAction::Signal(id, signal)) => containerizer.signal(&id, signal),
                Ok(ContainerAction::Launch(_)) => return responder.answer(Response::empty(500)),
                Err(refusal) => return responder.answer(refusal),
            };
            responder.answer(match is_found {
                true => Response::empty(200),
                false => not_found(&id),
            });
        });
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
        true => Err(refused(&ContainerRefusal::Recovering)),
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

fn config(launch: NestedLaunch) -> ContainerConfig {
    ContainerConfig {
        user: launch.user,
        container_id: launch.container_id,
        command: launch.command,
        container_info: launch.container_info,
        directory: Default::default(),
        latest_link: None,
        rules: Default::default(),
        image_user: None,
        image_settings: None,
        kept_version: Default::default(),
        looks_up_image: false,
        has_result: false,
        task_data: Vec::new(),
        needs_personal_user: false,
        has_framework_user: launch.has_framework_user,
        environment: Vec::new(),
        resources: ContainerResources::default(),
    }
}

/// Returns the response to a call that is not carried out.
fn refused(refusal: &ContainerRefusal) -> Response {
    let status = match refusal {
        ContainerRefusal::Exists(_) => return Response::empty(202),
        ContainerRefusal::Volume(_) => 400,
        ContainerRefusal::NotFound(_) => 404,
        ContainerRefusal::Standalone => 501,
        ContainerRefusal::Recovering | ContainerRefusal::Limit(_) => 503,
    };
    Response::text(status, refusal.to_string())
}

/// Returns the response for an unknown container.
pub(super) fn not_found(id: &ContainerId) -> Response {
    refused(&ContainerRefusal::NotFound(id.clone()))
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
