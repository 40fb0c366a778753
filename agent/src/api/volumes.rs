//! `/volumes/usage`, `/volumes/compare`, `/volumes/export` and `/volumes/import`.

use daemon::{Authorization, refusal};
use extensions::descriptions::ACTOR;
use extensions::image_settings::{ListedUpload, TriedChange};
use extensions::transfers::{COMPARE_PATH, EXPORT_PATH, IMPORT_PATH, Sender, USAGE_PATH};
use model::acls::{Acls, Action, Unauthorized};
use model::teams;
use runtime::Context;
use runtime::http::{Access, Help, Method, Published as Endpoint, Request, Response};

use crate::actor::Agent;
use crate::volume_copies::{Operation, VolumeRequest};

/// The actions by which a client can read and change a volume anyway, while its task runs.
const ACTIONS: [Action; 3] = [
    Action::AccessSandboxes,
    Action::LaunchNestedContainerSessionsAsUser,
    Action::LaunchNestedContainerSessionsUnderParentWithUser,
];

#[derive(Clone, Copy)]
enum Route {
    Usage,
    Compare,
    Export,
    Import,
}

pub(super) fn publish(authorization: &Authorization, context: &Context<'_, Agent>) {
    for (path, route, summary) in [
        (
            USAGE_PATH,
            Route::Usage,
            "The amount of data in a persistent volume.",
        ),
        (
            COMPARE_PATH,
            Route::Compare,
            "The files in a persistent volume that stand in the way of an upload.",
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
            "Takes the parameters 'id' and 'role'. See docs/run/volumes.md.",
        );
        let (authorization, node) = (authorization.clone(), context.node().clone());
        let endpoint = Endpoint::later(help, move |request, responder| {
            match read(route, &request, &authorization.acls()) {
                Ok((id, role, operation)) => {
                    let (principal, actor) =
                        (request.principal().map(str::to_owned), node.pid(ACTOR));
                    node.send_local(
                        &actor,
                        &actor,
                        VolumeRequest {
                            id,
                            role,
                            operation,
                            principal,
                            responder,
                        },
                    );
                }
                Err(response) => responder.answer(response),
            }
        });
        context.publish(path, endpoint.gives(Access::Write));
    }
}

/// Returns the ID and the role of a request's volume, and what the client may do with it.
fn read(
    route: Route,
    request: &Request,
    acls: &Acls,
) -> Result<(String, String, Operation), Response> {
    let (id, role) = (request.query("id").zip(request.query("role")))
        .ok_or_else(|| Response::text(400, "the parameters 'id' and 'role' are required"))?;
    let sender = authorize(acls, request.principal(), role).map_err(|error| refusal(&error))?;
    let operation = match route {
        Route::Usage => Operation::Measure,
        Route::Compare => Operation::Compare(ListedUpload {
            subpath: request.query("subpath").unwrap_or_default().into(),
            target: request.query("target").unwrap_or_default().into(),
            change: match request.query("undo").map(str::parse) {
                Some(Ok(version)) => TriedChange::Undo(version),
                Some(Err(_)) => return Err(Response::text(400, "'undo' must be a number")),
                None => TriedChange::Upload {
                    list: request.body().to_vec(),
                    replaces: request.query("replace") == Some("true"),
                },
            },
        }),
        Route::Export => Operation::Export,
        Route::Import => Operation::Import {
            archive: (request
                .upload()
                .filter(|_| *request.method() == Method::Put)
                .cloned())
            .ok_or_else(|| Response::text(400, "PUT the archive as application/recordio"))?,
            sender,
            may_replace: request.query("replace") == Some("true"),
        },
    };
    Ok((id.to_owned(), role.to_owned(), operation))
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
