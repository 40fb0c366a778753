//! `/state` and `/health`.

use std::sync::Arc;

use agent_core::Viewer;
use agent_core::views::StateView;
use runtime::Context;
use runtime::http::{Access, Help, Published as Endpoint, Response};

use super::About;
use crate::actor::{Agent, SharedSnapshot};

pub(crate) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Agent>) {
    context.publish(
        "health",
        Endpoint::new(
            Help::new(
                "Whether the agent is there.",
                "200 without a body while it lives.",
            ),
            |_| Response::empty(200),
        )
        .gives(Access::Open),
    );
    let (published, build) = (Arc::clone(published), about.build.clone());
    let authorization = about.authorization.clone();
    context.publish(
        "state",
        Endpoint::blocking(
            Help::new(
                "All that the agent knows.",
                "A JSON object: resources, attributes, flags, frameworks with their executors \
                 and tasks.",
            ),
            move |request| {
                let (acls, principal) = (&authorization.acls(), request.principal());
                let snapshot = published.load().visible_to(Viewer { acls, principal });
                Response::json(&StateView::new(&snapshot, &build))
            },
        ),
    );
}
