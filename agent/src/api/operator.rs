//! `/api/v1`: calls from operators. Only those that launch or kill a container are passed to the
//! agent's actor.

use std::sync::Arc;

use agent_core::Viewer;
use agent_core::nested::NestedKind;
use agent_core::views::{self, JsonAnswer};
use daemon::logging;
use daemon::refusal;
use daemon::v1_api::{self, CallError, Media, accepted, body_media};
use files::FileRoots;
use messages::json::JsonError;
use messages::v1::ContainerId as ContainerIdProto;
use messages::v1::agent::{Call, Response as Message, call, response};
use model::ids::ContainerId;
use model::validation::agent_call;
use runtime::http::{Help, Published as Endpoint, Request, Responder, Response};
use runtime::{Context, Node};
use tokio::task::spawn_blocking;
use tracing::info;

use super::About;
use super::authorization::{authorize, authorize_input, container, is_change};
use super::containers::Gauge;
use super::nested::{Nested, check_recovered};
use super::own_containers;
use super::sessions::Sessions;
use super::{images, logs};
use crate::actor::{Agent, SharedSnapshot};
use crate::executor_tokens::Claims;

const RECORDIO: &str = "application/recordio";

/// The sources of the responses.
struct Api {
    published: SharedSnapshot,
    about: About,
    files: FileRoots,
    gauge: Gauge,
    nested: Nested,
    sessions: Sessions,
    node: Node,
}

pub(crate) fn publish(
    published: &SharedSnapshot,
    about: &About,
    files: &FileRoots,
    gauge: &Gauge,
    nested: Nested,
    context: &Context<'_, Agent>,
) {
    let api = Arc::new(Api {
        published: Arc::clone(published),
        about: about.clone(),
        files: files.clone(),
        gauge: gauge.clone(),
        sessions: Sessions::new(&nested, NestedKind::Session),
        nested,
        node: context.node().clone(),
    });
    let help = Help::new(
        "Calls of operators.",
        "POST a mesos.v1.agent.Call as JSON or protobuf; it is answered by a \
         mesos.v1.agent.Response.",
    );
    let endpoint = Endpoint::later(help, move |request, mut responder| {
        if request.upload().is_some() {
            let (admitting, principal) = (Arc::clone(&api), request.principal().map(str::to_owned));
            let executor = api.executor(&request);
            let admit = move |container: &ContainerIdProto| {
                if let Some(executor) = &executor {
                    return own_containers::admit(executor, Some(container));
                }
                let container_id = ContainerId::from(container);
                info!(principal, %container_id, "audit: a client gives input to a container");
                let acls = admitting.about.authorization.acls();
                let snapshot = admitting.published.load();
                let authorized = authorize_input(&acls, &snapshot, principal.as_deref(), container);
                authorized.map_err(|error| refusal(&error))
            };
            return api.sessions.attach_input(&request, responder, admit);
        }
        match read(&request, &mut responder) {
            Ok((call, media)) => match api.authorize(&call, &request) {
                Ok(()) => api.serve(call, &request, media, responder),
                Err(refusal) => responder.answer(refusal),
            },
            Err(response) => responder.answer(response),
        }
    });
    context.publish("api/v1", endpoint);
}

/// Reads a call, and the media type for its response. In addition to the media types of all APIs,
/// this one has streams of records, which its error messages mention.
pub(super) fn read(
    request: &Request,
    responder: &mut Responder,
) -> Result<(Call, Media), Response> {
    if request.header("message-content-type").is_some() {
        let text = "Expecting 'Message-Content-Type' to be not set for non-streaming requests";
        return Err(Response::text(415, text));
    }
    let refusal = |response: Response| match response.status {
        415 => Response::text(
            415,
            format!(
                "Expecting 'Content-Type' of application/json or application/x-protobuf or {RECORDIO}"
            ),
        ),
        406 => Response::text(
            406,
            format!(
                "Expecting 'Accept' to allow application/json or application/x-protobuf or {RECORDIO}"
            ),
        ),
        _ => response,
    };
    let media = body_media(request).map_err(refusal)?;
    if !request.accepts(RECORDIO) {
        accepted(request).map_err(refusal)?;
    }
    let call: Call = v1_api::decode(media, request, responder).map_err(|error| match error {
        CallError::Json(JsonError::Convert(text)) => Response::text(400, text),
        CallError::Json(error) => Response::text(400, error.refusal("Call")),
        CallError::Protobuf => Response::text(400, "Failed to parse body into a protobuf object"),
        CallError::TooLarge(response) => response,
    })?;
    agent_call::validate(&call)
        .map_err(|error| Response::text(400, format!("Failed to validate agent::Call: {error}")))?;
    let media = accepted(request).or_else(|_| records_only(call.r#type()))?;
    Ok((call, media))
}

/// Refuses a call whose client takes nothing but a stream of records, unless it is one that
/// is answered by such a stream.
fn records_only(kind: call::Type) -> Result<Media, Response> {
    match kind {
        call::Type::AttachContainerOutput | call::Type::LaunchNestedContainerSession => {
            Ok(Media::Json)
        }
        kind => {
            let kind = kind.as_str_name();
            let text = format!("Streaming response is not supported for {kind} call");
            Err(Response::text(406, text))
        }
    }
}

impl Api {
    /// Returns the executor that makes a request, if it shows its token.
    fn executor(&self, request: &Request) -> Option<Claims> {
        self.about.tokens.as_ref()?.executor(request)
    }

    fn authorize(&self, call: &Call, request: &Request) -> Result<(), Response> {
        check_recovered(&self.published.load(), call)?;
        if let Some(executor) = self.executor(request) {
            return own_containers::authorize(&executor, call, &self.published.load());
        }
        let acls = self.about.authorization.acls();
        let principal = request.principal();
        let authorized = authorize(&acls, &self.published.load(), principal, call);
        authorized.map_err(|error| refusal(&error))?;
        if is_change(call.r#type()) {
            let container_id = container(call).map(|id| ContainerId::from(id).to_string());
            let call = call.r#type().as_str_name();
            info!(
                principal,
                call, container_id, "audit: a client makes a change"
            );
        }
        Ok(())
    }

    fn serve(&self, call: Call, request: &Request, media: Media, responder: Responder) {
        let Some(responder) = self.nested.serve(&call, media, responder) else {
            return;
        };
        match call.r#type() {
            call::Type::LaunchNestedContainerSession => {
                self.sessions.launch(call, request, responder);
            }
            call::Type::ReadLog => {
                let containerizer = Arc::clone(&self.nested.containerizer);
                tokio::spawn(async move {
                    responder.answer(match logs::read(&call, &*containerizer).await {
                        Ok(message) => media.answer(&message),
                        Err(response) => response,
                    });
                });
            }
            call::Type::PruneImages => {
                let containerizer = Arc::clone(&self.nested.containerizer);
                tokio::spawn(async move {
                    responder.answer(images::prune(call, &*containerizer).await);
                });
            }
            call::Type::AttachContainerOutput => {
                self.sessions.attach_output(call, request, responder);
            }
            call::Type::GetHealth => responder.answer(media.answer(&Message {
                get_health: Some(response::GetHealth { healthy: true }),
                ..message(response::Type::GetHealth)
            })),
            call::Type::GetFlags => responder.answer(media.answer(&Message {
                get_flags: Some(response::GetFlags {
                    flags: v1_api::flags(&self.about.flags),
                }),
                ..message(response::Type::GetFlags)
            })),
            call::Type::GetVersion => {
                let version_info = v1_api::version(&self.about.build);
                responder.answer(media.answer(&Message {
                    get_version: Some(response::GetVersion { version_info }),
                    ..message(response::Type::GetVersion)
                }));
            }
            call::Type::GetMetrics => {
                let node = self.node.clone();
                self.node.compute_response(responder, move || {
                    let metrics = v1_api::metrics(node.metrics());
                    media.answer(&Message {
                        get_metrics: Some(response::GetMetrics { metrics }),
                        ..message(response::Type::GetMetrics)
                    })
                });
            }
            call::Type::GetLoggingLevel => {
                let level = u32::from(logging::verbosity());
                responder.answer(media.answer(&Message {
                    get_logging_level: Some(response::GetLoggingLevel { level }),
                    ..message(response::Type::GetLoggingLevel)
                }));
            }
            call::Type::SetLoggingLevel => responder.answer(set_logging_level(&call)),
            call::Type::ListFiles | call::Type::ReadFile => {
                let files = self.files.clone();
                let principal = request.principal().map(str::to_owned);
                // Disks can be slow.
                spawn_blocking(move || {
                    let answer = of_files(&files, principal.as_deref(), &call);
                    responder.answer(match answer {
                        Ok(message) => media.answer(&message),
                        Err(response) => response,
                    });
                });
            }
            call::Type::GetContainers => {
                self.gauge
                    .answer(request.principal(), responder, move |snapshot, usages| {
                        media.answer(&views::get_containers(snapshot, usages))
                    });
            }
            kind => self.serve_state(kind, media, request.principal(), responder),
        }
    }

    /// Serves calls that only need the snapshot, and refuses calls for missing features.
    fn serve_state(
        &self,
        kind: call::Type,
        media: Media,
        principal: Option<&str>,
        responder: Responder,
    ) {
        let acls = &self.about.authorization.acls();
        let snapshot = self.published.load().visible_to(Viewer { acls, principal });
        if JsonAnswer::new(&snapshot, kind).is_none() {
            let text = match kind {
                call::Type::Unknown => "501 Not Implemented.".to_owned(),
                kind => format!("{} is not supported yet", kind.as_str_name()),
            };
            return responder.answer(Response::text(501, text));
        }
        // The state can be large.
        spawn_blocking(move || {
            let response = match media {
                Media::Json => {
                    JsonAnswer::new(&snapshot, kind).map(|answer| Response::json(&answer))
                }
                Media::Protobuf => {
                    views::answer(&snapshot, kind).map(|answer| media.answer(&answer))
                }
            };
            responder.answer(response.unwrap_or_else(|| Response::empty(501)));
        });
    }
}

/// Creates a response with only its type set.
fn message(kind: response::Type) -> Message {
    Message {
        r#type: Some(kind.into()),
        ..Message::default()
    }
}

fn set_logging_level(call: &Call) -> Response {
    match &call.set_logging_level {
        Some(set) => v1_api::set_logging_level(set.level, &set.duration),
        None => missing("set_logging_level"),
    }
}

fn of_files(files: &FileRoots, principal: Option<&str>, call: &Call) -> Result<Message, Response> {
    if call.r#type() == call::Type::ListFiles {
        let path = &call
            .list_files
            .as_ref()
            .ok_or_else(|| missing("list_files"))?
            .path;
        let file_infos = files::v1_api::list_files(files, principal, path)?;
        return Ok(Message {
            list_files: Some(response::ListFiles { file_infos }),
            ..message(response::Type::ListFiles)
        });
    }
    let read = call
        .read_file
        .as_ref()
        .ok_or_else(|| missing("read_file"))?;
    let (size, data) =
        files::v1_api::read_file(files, principal, &read.path, read.offset, read.length)?;
    Ok(Message {
        read_file: Some(response::ReadFile {
            size,
            data: data.into(),
        }),
        ..message(response::Type::ReadFile)
    })
}

fn missing(field: &str) -> Response {
    Response::text(
        400,
        format!("Failed to validate agent::Call: Expecting '{field}' to be present"),
    )
}
