//! `/volumes/usage`, `/volumes/export` and `/volumes/import`.

use std::sync::Arc;

use daemon::{Authorization, refusal};
use model::acls::{Acls, Action, Unauthorized};
use model::teams;
use runtime::Context;
use runtime::http::{
    Access, Help, Method, Published as Endpoint, Request, Responder, Response, StreamHead,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tracing::{info, warn};
use transfers::{EXPORT_PATH, IMPORT_PATH, Sender, USAGE_PATH};

use crate::actor::{Agent, SharedSnapshot};
use crate::volume_transfers::{Locks, Transfer, TransferError, Volume};

/// Maximum number of requests at the same time. Each has a process.
const MAX_REQUESTS: usize = 16;

/// The actions by which a client can read and change a volume anyway, while its task runs.
const ACTIONS: [Action; 3] = [
    Action::AccessSandboxes,
    Action::LaunchNestedContainerSessionsAsUser,
    Action::LaunchNestedContainerSessionsUnderParentWithUser,
];

struct Api {
    published: SharedSnapshot,
    authorization: Authorization,
    locks: Locks,
    permits: Arc<Semaphore>,
}

/// A request that may go ahead.
struct Admitted {
    volume: Volume,
    sender: Sender,
    _permit: OwnedSemaphorePermit,
}

#[derive(Clone, Copy)]
enum Route {
    Usage,
    Export,
    Import,
}

pub(super) fn publish(
    published: &SharedSnapshot,
    authorization: &Authorization,
    context: &Context<'_, Agent>,
) {
    let permits = Arc::new(Semaphore::new(MAX_REQUESTS));
    let api = Arc::new(Api {
        published: Arc::clone(published),
        authorization: authorization.clone(),
        locks: Locks::default(),
        permits: Arc::clone(&permits),
    });
    let active = move || (MAX_REQUESTS - permits.available_permits()) as f64;
    context
        .node()
        .metrics()
        .pull_gauge("slave/volume_transfers", active);
    for (path, route, summary) in [
        (
            USAGE_PATH,
            Route::Usage,
            "The amount of data in a persistent volume.",
        ),
        (
            EXPORT_PATH,
            Route::Export,
            "The archive of a persistent volume that no task uses.",
        ),
        (
            IMPORT_PATH,
            Route::Import,
            "Fills a persistent volume from an archive.",
        ),
    ] {
        let help = Help::new(
            summary,
            "Takes the parameters 'id' and 'role'. See docs/operate/volumes.md.",
        );
        let api = Arc::clone(&api);
        let endpoint = Endpoint::later(help, move |request, responder| {
            tokio::spawn(Arc::clone(&api).serve(route, request, responder));
        });
        context.publish(path, endpoint.gives(Access::Write));
    }
}

impl Api {
    async fn serve(self: Arc<Self>, route: Route, request: Request, responder: Responder) {
        let admitted = match self.admit(&request) {
            Ok(admitted) => admitted,
            Err(response) => return responder.answer(response),
        };
        match route {
            Route::Usage => {
                let usage = admitted.volume.usage().await;
                responder.answer(usage.map_or_else(|it| failure(&it), |it| Response::json(&it)));
            }
            Route::Export => self.export(&admitted.volume, &request, responder).await,
            Route::Import => responder.answer(self.import(&admitted, &request).await),
        }
    }

    fn admit(&self, request: &Request) -> Result<Admitted, Response> {
        let (id, role) = (request.query("id").zip(request.query("role")))
            .ok_or_else(|| Response::text(400, "the parameters 'id' and 'role' are required"))?;
        let sender = authorize(&self.authorization.acls(), request.principal(), role);
        let sender = sender.map_err(|error| refusal(&error))?;
        if self.published.load().state.recovery_time.is_none() {
            return Err(Response::text(503, "the agent has not found its tasks yet"));
        }
        let volume = Volume::find(&self.published, id, role);
        let volume =
            volume.ok_or_else(|| Response::text(404, "the agent does not have the volume"))?;
        let permit = Arc::clone(&self.permits).try_acquire_owned().map_err(|_| {
            Response::text(
                503,
                format!("the agent copies {MAX_REQUESTS} volumes already"),
            )
        })?;
        Ok(Admitted {
            volume,
            sender,
            _permit: permit,
        })
    }

    async fn export(&self, volume: &Volume, request: &Request, responder: Responder) {
        let begin = async {
            let transfer = Transfer::begin(volume, &self.locks)?;
            transfer.check_whole().await.map(|()| transfer)
        };
        let transfer = match begin.await {
            Ok(transfer) => transfer,
            Err(error) => return responder.answer(failure(&error)),
        };
        info!(principal = request.principal(), %volume, "audit: a client exports a volume");
        let head = StreamHead {
            status: 200,
            headers: vec![("Content-Type", "application/x-tar".to_owned())],
        };
        let (client, client_has_left) = oneshot::channel::<()>();
        let writer = responder.stream(head, Box::new(|| drop(client)));
        let result = tokio::select! {
            result = transfer.export(&writer) => result,
            _ = client_has_left => Err(TransferError::ClientLost),
        };
        // The client may begin the next transfer as soon as the stream ends.
        drop(transfer);
        if let Err(error) = result {
            warn!(%volume, "an export has failed: {error}");
            writer.break_off();
        }
    }

    async fn import(&self, admitted: &Admitted, request: &Request) -> Response {
        let Admitted { volume, sender, .. } = admitted;
        let Some(archive) = request
            .upload()
            .filter(|_| *request.method() == Method::Put)
        else {
            return Response::text(400, "PUT the archive as application/recordio");
        };
        let replaces = request.query("replace") == Some("true");
        info!(principal = request.principal(), %volume, replaces, "audit: a client imports a volume");
        let importing = async {
            let transfer = Transfer::begin(volume, &self.locks)?;
            transfer.import(archive, sender.clone(), replaces).await
        };
        match importing.await {
            Ok(lost) => Response::json(&lost),
            Err(error) => {
                warn!(%volume, "an import has failed: {}", error.to_string().escape_debug());
                failure(&error)
            }
        }
    }
}

/// Decides about the volumes of a role. Those of a team belong to its user, and any other may have any user's files.
fn authorize(acls: &Acls, principal: Option<&str>, role: &str) -> Result<Sender, Unauthorized> {
    let as_anybody = (ACTIONS.into_iter()).try_for_each(|it| acls.authorize_unknown(principal, it));
    match teams::of_role(role).map(teams::user) {
        Some(user) if as_anybody.is_err() => {
            (ACTIONS.into_iter()).try_for_each(|it| acls.authorize(principal, it, Some(&user)))?;
            Ok(Sender::User(user))
        }
        _ => as_anybody.map(|()| Sender::Administrator),
    }
}

fn failure(error: &TransferError) -> Response {
    let status = match error {
        TransferError::Destroyed => 404,
        TransferError::ClientLost => 408,
        TransferError::InUse | TransferError::Busy => 409,
        TransferError::HasData | TransferError::Unfinished | TransferError::Refused(_) => 422,
        TransferError::Io(_) => 500,
    };
    Response::text(status, error.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_member_gets_only_the_volumes_of_her_team_and_a_reader_none() {
        let rule =
            |principal, users| json!({"principals": {"values": [principal]}, "users": users});
        let (any, shop) = (json!({"type": "ANY"}), json!({"values": ["team-shop"]}));
        let rules = json!([rule("admin", &any), rule("ann", &shop)]);
        let mut file = Value::from_iter(ACTIONS.map(|it| (it.to_string(), rules.clone())));
        file["access_sandboxes"] = json!([
            rule("admin", &any),
            rule("ann", &shop),
            rule("reader", &any)
        ]);
        file["permissive"] = false.into();
        let acls: Acls = serde_json::from_value(file).unwrap();
        let decide = |principal, role| authorize(&acls, Some(principal), role).ok();
        assert!(matches!(
            decide("admin", "teams/shop"),
            Some(Sender::Administrator)
        ));
        assert!(matches!(decide("ann", "teams/shop"), Some(Sender::User(it)) if it == "team-shop"));
        for (principal, role) in [
            ("ann", "teams/blog"),
            ("ann", "scheduler"),
            ("reader", "teams/shop"),
        ] {
            assert!(decide(principal, role).is_none(), "{principal} {role}");
        }
    }
}
