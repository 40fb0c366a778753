//! `PUT /v1/uploads/[GROUP/]HASH-BYTES?offset=N`. No route reads an upload.

use std::sync::Arc;

use model::uploads::{BadUpload, MAX_PART_BYTES, Upload, UploadProgress};
use runtime::Node;
use runtime::http::{Help, Method, Request, Response};
use scheduler_api::Route;
use scheduler_core::backend::Backend;
use tokio::sync::oneshot;
use tracing::warn;
use uploads::STORE;

use super::{Put, PutError};

const PATH: &str = "v1/uploads";

const NO_STORE: &str = "this scheduler stores no uploads. With --zk, start all schedulers with --work_dir and --upload_servers";

/// An HTTP status with its reason.
type Refusal = (u16, String);

pub(in crate::server) fn route(backend: Arc<dyn Backend>, node: Node) -> Route {
    Route {
        path: PATH,
        help: Help::new(
            "Takes a part of an upload.",
            "See docs/reference/scheduler.md.",
        ),
        is_open: false,
        serve: Arc::new(move |request, responder| {
            let (backend, node) = (Arc::clone(&backend), node.clone());
            tokio::task::spawn_local(async move {
                responder.answer(match put(&request, &*backend, &node).await {
                    Ok(progress) => Response::json(&progress),
                    Err((status, message)) => Response {
                        status,
                        ..Response::json(&serde_json::json!({ "message": message }))
                    },
                });
            });
        }),
    }
}

async fn put(
    request: &Request,
    backend: &dyn Backend,
    node: &Node,
) -> Result<UploadProgress, Refusal> {
    if *request.method() != Method::Put {
        return Err((405, "an upload can only be sent, with PUT".to_owned()));
    }
    let name = request.path().strip_prefix(PATH).unwrap_or_default();
    let upload: Upload = name
        .trim_start_matches('/')
        .parse()
        .map_err(|error: BadUpload| (400, error.to_string()))?;
    if let Err(refusal) = backend.rights(request.principal()).upload(upload.group()) {
        warn!(principal = request.principal(), %upload, "audit: refused an upload");
        return Err((403, refusal.to_string()));
    }
    let offset = request.query("offset").map_or(Ok(0), str::parse);
    let offset = offset.map_err(|_| (400, "'offset' must be a number of bytes".to_owned()))?;
    let part = request.body().clone();
    if part.len() > MAX_PART_BYTES {
        return Err((
            413,
            format!("send parts of at most {MAX_PART_BYTES} bytes, each with its 'offset'"),
        ));
    }
    if node.find(STORE).is_none() {
        return Err((501, NO_STORE.to_owned()));
    }
    let ((reply, response), store) = (oneshot::channel(), node.pid(STORE));
    node.send_local(
        &store,
        &store,
        Put {
            upload,
            offset,
            part,
            reply,
        },
    );
    let result = response
        .await
        .map_err(|_| (503, "the scheduler is stopping".to_owned()))?;
    result.map_err(|error| match error {
        PutError::Mismatch => (422, error.to_string()),
        PutError::GroupFull(_) | PutError::TeamFull(_) | PutError::StoreFull => {
            (403, error.to_string())
        }
        PutError::DiskFull | PutError::Disk(_) => (507, error.to_string()),
    })
}
