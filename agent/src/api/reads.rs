//! `/state`, `/health` and `/open-volumes`.

use std::sync::Arc;

use agent_core::Viewer;
use agent_core::views::StateView;
use runtime::Context;
use runtime::http::{Access, Help, Published as Endpoint, Response};

use super::About;
use crate::actor::{Agent, SharedSnapshot};
use crate::disk::is_volume_open;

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
    publish_open_volumes(published, about, context);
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

fn publish_open_volumes(published: &SharedSnapshot, about: &About, context: &Context<'_, Agent>) {
    let help = Help::new(
        "The persistent volumes that all users of this machine can enter.",
        "A JSON list of their folders.",
    );
    let (published, authorization) = (Arc::clone(published), about.authorization.clone());
    let endpoint = Endpoint::blocking(help, move |request| {
        let (acls, principal) = (&authorization.acls(), request.principal());
        let snapshot = published.load().visible_to(Viewer { acls, principal });
        let resources = snapshot.state.total.iter();
        let folders = resources.filter_map(|it| it.volume_path(&snapshot.config.work_dir));
        Response::json(&Vec::from_iter(folders.filter(|it| is_volume_open(it))))
    });
    context.publish("open-volumes", endpoint);
}
