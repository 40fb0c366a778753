//! `/election`: ZooKeeper as this master sees it, for clients that can't reach its servers.

use std::sync::Arc;

use daemon::refusal;
use model::acls::Action;
use runtime::Context;
use runtime::http::{Help, Published as Endpoint, Responder, Response};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zookeeper::health::EnsembleHealth;

use super::About;
use crate::actor::{Master, SharedSnapshot};

/// Maximum number of requests at the same time. Each connects to all servers.
const MAX_REQUESTS: usize = 4;

pub(super) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Master>) {
    let help = Help::new(
        "Checks the servers of ZooKeeper, and lists the masters that stand for election.",
        "`servers` has each address with its fault. The response is `null` without --zk.",
    );
    let (published, master) = (published.clone(), context.handle());
    let url = about.flags.get("zk").cloned().unwrap_or_default();
    let requests = Arc::new(Semaphore::new(MAX_REQUESTS));
    let endpoint = Endpoint::later(help, move |request, responder| {
        // The addresses are those of a flag.
        let acls = Arc::clone(&published.load().acls);
        if let Err(error) = acls.authorize(request.principal(), Action::ViewFlags, None) {
            return responder.answer(refusal(&error));
        }
        let Ok(permit) = Arc::clone(&requests).try_acquire_owned() else {
            return responder.answer(Response::text(
                503,
                "ZooKeeper is being checked. Try again.\n",
            ));
        };
        let url = url.clone();
        let check = CheckZooKeeper {
            url,
            permit,
            responder,
        };
        master.send_from("operators", "check ZooKeeper", check);
    });
    context.publish("election", endpoint);
}

/// Asks for the health of the ensemble at `url`.
pub(crate) struct CheckZooKeeper {
    url: String,
    permit: OwnedSemaphorePermit,
    responder: Responder,
}

runtime::local_message!(CheckZooKeeper = "master.CheckZooKeeper");

pub(crate) fn check(
    master: &mut Master,
    message: CheckZooKeeper,
    context: &mut Context<'_, Master>,
) {
    let CheckZooKeeper {
        url,
        permit,
        responder,
    } = message;
    let detector = master.election.as_ref().map(|it| it.detector.clone());
    let node = context.node().clone();
    let check = async move {
        let registered = |_| async move { detector?.registered().await.ok() };
        let health = EnsembleHealth::ask(&node, &url, registered).await;
        drop(permit);
        Response::json(&serde_json::json!(health))
    };
    context.run(check, move |_, response, _| responder.answer(response));
}
