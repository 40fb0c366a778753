//! Operator calls that only read, or don't involve the master's actor.

use std::sync::Arc;

use daemon::logging;
use daemon::v1_api;
use daemon::{Build, refusal};
use master_core::Snapshot;
use master_core::views::operator::{self as views, Form};
use master_core::views::whole;
use messages::v1::master::response::{
    GetFlags, GetHealth, GetLoggingLevel, GetMetrics, GetVersion, ListFiles, ReadFile, ReadLog,
    Type as Answer,
};
use messages::v1::master::{Call, Response as Message, call, call::Type};
use model::acls::Action;
use runtime::Node;
use runtime::http::{Responder, Response};

use crate::actor::SharedSnapshot;
use crate::api::About;
use crate::api::body::Body;
use crate::api::reads::not_leading;
use crate::media::Media;

/// The data for responses. Clones share it.
#[derive(Clone)]
pub(super) struct Reads {
    published: SharedSnapshot,
    about: Arc<About>,
    node: Node,
}

impl Reads {
    pub(super) fn new(published: &SharedSnapshot, about: &About, node: &Node) -> Self {
        Self {
            published: published.clone(),
            about: Arc::new(about.clone()),
            node: node.clone(),
        }
    }

    pub(super) fn not_leading(&self) -> Option<Response> {
        not_leading(&self.published.load())
    }

    /// Answers a call.
    pub(super) fn answer(
        &self,
        kind: Type,
        call: Call,
        media: Media,
        principal: Option<&str>,
        responder: Responder,
    ) {
        if let Err(refusal) = self.authorize(kind, principal) {
            return responder.answer(refusal);
        }
        let large = match kind {
            Type::GetState => Answer::GetState,
            Type::GetAgents => Answer::GetAgents,
            Type::GetFrameworks => Answer::GetFrameworks,
            Type::GetExecutors => Answer::GetExecutors,
            Type::GetTasks => Answer::GetTasks,
            // Disks may be slow, and must not block other connections of the HTTP thread.
            Type::ListFiles => {
                let (reads, list) = (self.clone(), call.list_files.unwrap_or_default());
                let principal = principal.map(str::to_owned);
                return self.node.run_blocking(move || {
                    let principal = principal.as_deref();
                    responder.answer(reads.list_files(&list.path, principal, media));
                });
            }
            Type::ReadFile => {
                let (reads, read) = (self.clone(), call.read_file.unwrap_or_default());
                let principal = principal.map(str::to_owned);
                return self.node.run_blocking(move || {
                    let principal = principal.as_deref();
                    responder.answer(reads.read_file(&read, principal, media));
                });
            }
            Type::ReadLog => {
                let (reads, read) = (self.clone(), call.read_log.unwrap_or_default());
                let principal = principal.map(str::to_owned);
                return self.node.run_blocking(move || {
                    let principal = principal.as_deref();
                    responder.answer(reads.read_log(&read, principal, media));
                });
            }
            // These responses are small, but visit all agents.
            Type::GetRoles | Type::GetMetrics => {
                let (reads, principal) = (self.clone(), principal.map(str::to_owned));
                return self.node.compute_response(responder, move || {
                    reads.small(kind, call, media, principal.as_deref())
                });
            }
            _ => return responder.answer(self.small(kind, call, media, principal)),
        };
        let (snapshot, principal) = (self.published.load_full(), principal.map(str::to_owned));
        responder.answer(Body::answer(media.name(), |mut out| async move {
            let snapshot = snapshot.visible_to(principal.as_deref());
            views::answer(&snapshot, large, form(media), &mut out).await;
            out
        }));
    }

    /// Decides whether a principal may make a call that the ACLs can refuse entirely.
    fn authorize(&self, kind: Type, principal: Option<&str>) -> Result<(), Response> {
        let (action, object) = match kind {
            Type::GetFlags => (Action::ViewFlags, None),
            Type::GetMetrics => (Action::GetEndpoints, Some("/metrics/snapshot")),
            Type::SetLoggingLevel => (Action::SetLogLevel, None),
            _ => return Ok(()),
        };
        let acls = &self.published.load().acls;
        let authorized = acls.authorize(principal, action, object);
        authorized.map_err(|error| refusal(&error))
    }

    /// Returns a response that is small enough to create at once.
    fn small(&self, kind: Type, call: Call, media: Media, principal: Option<&str>) -> Response {
        let snapshot = self.published.load();
        let visible = || snapshot.visible_to(principal);
        let message = match kind {
            Type::GetHealth => Message {
                get_health: Some(GetHealth { healthy: true }),
                ..empty(Answer::GetHealth)
            },
            Type::GetFlags => Message {
                get_flags: Some(GetFlags {
                    flags: v1_api::flags(&self.about.flags),
                }),
                ..empty(Answer::GetFlags)
            },
            Type::GetVersion => {
                let version_info = v1_api::version(&Build::current());
                let get_version = Some(GetVersion { version_info });
                Message {
                    get_version,
                    ..empty(Answer::GetVersion)
                }
            }
            Type::GetLoggingLevel => {
                let level = u32::from(logging::verbosity());
                let get_logging_level = Some(GetLoggingLevel { level });
                Message {
                    get_logging_level,
                    ..empty(Answer::GetLoggingLevel)
                }
            }
            Type::SetLoggingLevel => {
                let set = call.set_logging_level.unwrap_or_default();
                return v1_api::set_logging_level(set.level, &set.duration);
            }
            Type::GetWeights => views::get_weights(&visible()),
            Type::GetMaster => views::get_master(&snapshot),
            Type::GetOperations => views::operations_response(&snapshot, principal),
            Type::GetMaintenanceStatus => views::maintenance_status_response(&snapshot, principal),
            Type::GetMaintenanceSchedule => {
                views::maintenance_schedule_response(&snapshot, principal)
            }
            Type::GetQuota => views::quota_response(&snapshot, principal),
            Type::GetRoles => views::get_roles(&visible()),
            Type::GetMetrics => {
                let metrics = v1_api::metrics(self.node.metrics());
                Message {
                    get_metrics: Some(GetMetrics { metrics }),
                    ..empty(Answer::GetMetrics)
                }
            }
            _ => return Response::text(501, "501 Not Implemented."),
        };
        media.answer(&message)
    }

    fn list_files(&self, path: &str, principal: Option<&str>, media: Media) -> Response {
        match files::v1_api::list_files(&self.about.files, principal, path) {
            Ok(file_infos) => {
                let list_files = Some(ListFiles { file_infos });
                media.answer(&Message {
                    list_files,
                    ..empty(Answer::ListFiles)
                })
            }
            Err(response) => response,
        }
    }

    fn read_file(&self, read: &call::ReadFile, principal: Option<&str>, media: Media) -> Response {
        let files = &self.about.files;
        match files::v1_api::read_file(files, principal, &read.path, read.offset, read.length) {
            Ok((size, data)) => {
                let read_file = Some(ReadFile {
                    size,
                    data: data.into(),
                });
                media.answer(&Message {
                    read_file,
                    ..empty(Answer::ReadFile)
                })
            }
            Err(response) => response,
        }
    }

    fn read_log(&self, read: &call::ReadLog, principal: Option<&str>, media: Media) -> Response {
        let files = &self.about.files;
        match files::v1_api::read_file(files, principal, "/master/log", read.offset(), read.length)
        {
            Ok((size, data)) => {
                let data = data.into();
                media.answer(&Message {
                    read_log: Some(ReadLog { size, data }),
                    ..empty(Answer::ReadLog)
                })
            }
            Err(response) if response.status == 404 => Response::text(
                404,
                "This master writes no log file. See its flag --log_dir",
            ),
            Err(response) => response,
        }
    }
}

fn empty(kind: Answer) -> Message {
    Message {
        r#type: Some(kind.into()),
        ..Message::default()
    }
}

/// Encodes the first event of an operator's stream, which contains the current state.
pub(crate) fn subscribed(snapshot: &Snapshot, media: Media) -> Vec<u8> {
    whole(async |out| views::subscribed(snapshot, form(media), out).await)
}

const fn form(media: Media) -> Form {
    match media {
        Media::Json => Form::Json,
        Media::Protobuf => Form::Protobuf,
    }
}
