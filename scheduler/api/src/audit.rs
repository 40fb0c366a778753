//! The audit log: a line in the daemon's log for each change and each refusal.
//!
//! Bodies and queries may have secrets, so a line has only the path and the names of what changes.

use std::net::IpAddr;

use runtime::http::Request;
use scheduler_core::request::{self, Accepted, Change};
use tracing::{info, warn};

use crate::error::Error;

/// The header in which a scheduler that doesn't lead names the client of a request that it passes on.
pub const FORWARDED_FOR: &str = "x-forwarded-for";

/// Maximum number of changes in a line, which the log would cut. A larger request takes several.
const CHANGES_PER_LINE: usize = 25;

/// Maximum number of characters of a path or a reason.
const MAX_TEXT_CHARS: usize = 500;

/// A request as the audit log describes it.
pub(crate) struct Entry {
    author: String,
    /// The method and the path.
    call: String,
    changes: Vec<String>,
    is_read: bool,
}

/// Returns the principal of a request, or else its address. Anyone can send [`FORWARDED_FOR`], so that
/// only adds to the address.
pub(crate) fn author(request: &Request) -> String {
    let peer = request.peer().map(|it| it.ip());
    let claimed = request.header(FORWARDED_FOR);
    let claimed = claimed.and_then(|it| it.parse::<IpAddr>().ok());
    match (request.principal(), peer, claimed) {
        (Some(principal), ..) => principal.to_owned(),
        (None, Some(peer), Some(claimed)) if claimed != peer => format!("{claimed} via {peer}"),
        (None, Some(peer), _) => peer.to_string(),
        (None, None, _) => "a local client".to_owned(),
    }
}

impl Entry {
    pub(crate) fn new(request: &Request) -> Self {
        let method = request.method().name();
        Self {
            author: author(request),
            call: shorten(&format!("{method} /{}", request.path())),
            changes: Vec::new(),
            is_read: matches!(method, "GET" | "HEAD"),
        }
    }

    /// Adds the names that a request has in its body.
    pub(crate) fn about(mut self, request: &request::Request) -> Self {
        self.changes = match request {
            request::Request::Deploy { changes, .. } => changes.iter().map(describe).collect(),
            request::Request::Kill { ids, then, .. } => {
                let kill = |id| shorten(&format!("kill {id} ({then:?})"));
                ids.iter().map(kill).collect()
            }
            request::Request::Import(import) => {
                vec![shorten(&format!("import into {:?}", import.target))]
            }
            _ => Vec::new(),
        };
        self
    }

    /// Logs a change that was stored.
    pub(crate) fn accepted(&self, accepted: &Accepted) {
        let (author, call, run) = (&self.author, &self.call, accepted.run);
        let deployment = accepted.deployment.as_ref().map(|it| it.id.as_str());
        let lines = self.changes.chunks(CHANGES_PER_LINE).map(Some);
        for part in lines.chain(self.changes.is_empty().then_some(None)) {
            let changes = part.map(|it| it.join(", "));
            info!(
                author,
                call, changes, deployment, run, "audit: a client makes a change"
            );
        }
    }

    /// Logs a change of a batch that was stored.
    pub(crate) fn batch_changed(&self, name: Option<&scheduler_core::Name>) {
        let (author, call, batch) = (&self.author, &self.call, name.map(|it| it.as_str()));
        if !self.is_read {
            info!(author, call, batch, "audit: a client makes a change");
        }
    }

    /// Logs a refused change, or a read that the rules forbid. Other reasons may quote the body.
    pub(crate) fn refused(&self, error: &Error) {
        let (author, call, status) = (&self.author, &self.call, error.status);
        let reason = (status == 403).then(|| shorten(&error.message));
        if reason.is_some() || !self.is_read {
            let changes = self.changes.chunks(CHANGES_PER_LINE).next();
            let changes = changes.map(|it| it.join(", "));
            warn!(
                author,
                call, status, reason, changes, "audit: refused a request"
            );
        }
    }
}

fn describe(change: &Change) -> String {
    match change {
        Change::Put { name, .. } => format!("define {name}"),
        Change::Scale(name, count) => format!("scale {name} to {count}"),
        Change::Restart(name) => format!("restart {name}"),
        Change::Stop(name) => format!("stop {name}"),
        Change::Start(name) => format!("start {name}"),
        Change::PullImages => "look for newer images".to_owned(),
        Change::PullTag(tag) => format!("look for a newer image {tag}"),
        Change::Rollback(name, _) | Change::Revert(name, _) => format!("roll back {name}"),
        Change::Remove(name) => format!("remove {name} and its volumes"),
        Change::Retire(name) => format!("remove {name}"),
        Change::PutGroup(name, _) => format!("define group {name}"),
        Change::RemoveGroup(name) => format!("remove group {name}"),
        Change::DestroyVolumes(name) => format!("destroy the volumes of group {name}"),
    }
}

fn shorten(text: &str) -> String {
    text.chars().take(MAX_TEXT_CHARS).collect()
}
