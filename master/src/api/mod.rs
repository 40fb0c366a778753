//! The master's HTTP endpoints. HTTP threads answer reads from snapshots without waiting for the
//! master's mailbox. They also decode calls before passing them to the master.

mod agent_files;
mod agent_name;
mod body;
pub(crate) mod election;
mod executor_actors;
pub(crate) mod explain;
mod operator;
pub(crate) mod pages;
mod reads;
pub(crate) mod redirect;
mod scheduler;
mod seen;
mod shell;
mod usage;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;

use daemon::Build;
use daemon::v1_api;
use files::FileRoots;
use master_core::{Snapshot, views};
use runtime::Context;
use runtime::http::Request;

use crate::actor::{Master, SharedSnapshot};
use crate::usage::Usage;

pub(crate) use operator::subscribed;

/// Information that endpoints show in addition to the snapshot.
#[derive(Debug, Clone)]
pub(crate) struct About {
    /// The value of `--cluster`.
    pub(crate) cluster: Option<String>,
    /// Whether anybody can run tasks without credentials.
    pub(crate) is_open: bool,
    /// Whether frameworks need no credentials, neither over HTTP nor over libprocess.
    pub(crate) admits_any_framework: bool,
    /// Whether agents have to log in.
    pub(crate) trusts_agents: bool,
    /// Whether agents have certificates, and only hashes of the clients' secrets.
    pub(crate) certifies_agents: bool,
    /// All flags, without secrets.
    pub(crate) flags: BTreeMap<String, String>,
    /// The files that LIST_FILES and READ_FILE can access.
    pub(crate) files: FileRoots,
}

impl About {
    /// Converts to the type that the core's views use.
    fn views(&self) -> views::About {
        views::About {
            version: v1_api::version(&Build::current()),
            cluster: self.cluster.clone(),
            flags: self.flags.clone(),
        }
    }
}

/// Returns the part of the state that the client of a request may see.
fn visible(published: &SharedSnapshot, request: &Request) -> Arc<Snapshot> {
    published.load().visible_to(request.principal())
}

/// Publishes all endpoints below `/master`.
pub(crate) fn publish(published: &SharedSnapshot, about: &About, context: &Context<'_, Master>) {
    scheduler::publish(published, context);
    operator::publish(published, about, context);
    reads::publish(published, about, context);
    writes::publish(published, context);
    agent_files::publish(published, about, context);
    election::publish(published, about, context);
    executor_actors::publish(published, about, context);
    shell::publish(published, about, context);
    let usage = Usage::start(published, context.node());
    usage::publish(published, about, &usage, context);
    pages::publish(published, about, &usage, context);
}
