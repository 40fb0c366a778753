//! The agent's HTTP endpoints. Reads are served from snapshots on HTTP threads, and never wait for
//! the agent's mailbox. Calls are decoded there before they are passed to the agent.

mod authorization;
mod containers;
mod executor;
mod executor_actors;
mod images;
mod logs;
mod nested;
mod operator;
mod own_containers;
mod page;
mod reads;
mod sessions;
mod tail;
mod volumes;

use std::collections::BTreeMap;

use daemon::{Authorization, Build};
use files::FileRoots;
use model::usage::SAMPLER;
use runtime::{Context, Placement, World};

use crate::actor::{Agent, SharedSnapshot};
use crate::executor_tokens::ExecutorTokens;
use crate::ports::Ports;
use crate::usage::Sampler;

/// Information that endpoints show in addition to the snapshot.
#[derive(Debug, Clone)]
pub(crate) struct About {
    /// Build information of this program.
    pub(crate) build: Build,
    /// All flags, in the form for users.
    pub(crate) flags: BTreeMap<String, String>,
    /// Decides what clients may do.
    pub(crate) authorization: Authorization,
    /// Checks the tokens of executors.
    pub(crate) tokens: Option<ExecutorTokens>,
    /// Whether executors need them.
    pub(crate) needs_tokens: bool,
}

/// Publishes all endpoints of `/slave(1)`.
pub(crate) fn publish(
    published: &SharedSnapshot,
    about: &About,
    files: &FileRoots,
    ports: &Ports,
    context: &Context<'_, Agent>,
) {
    let containerizer = &ports.containerizer;
    let gauge = containers::Gauge::new(published, containerizer, &about.authorization);
    executor::publish(published, about, context);
    executor_actors::publish(published, about, context);
    reads::publish(published, about, context);
    containers::publish(&gauge, context);
    volumes::publish(&about.authorization, context);
    // A simulated agent has no machine to measure.
    let (node, sampler) = (context.node(), Sampler::new(published, containerizer));
    if matches!(node.world(), World::Real)
        && let Ok(sampler) = node.spawn(SAMPLER, sampler, Placement::OwnThread)
    {
        page::publish(published, about, sampler, context);
    }
    let nested = nested::Nested::new(context.handle(), containerizer);
    let tokens = ports.checkpoints.container_tokens().cloned();
    own_containers::publish(published, tokens, nested.clone(), context);
    operator::publish(published, about, files, &gauge, nested, context);
}
