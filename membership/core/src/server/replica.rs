//! This server's copy of the keys and the roster.

use std::sync::Arc;
use std::time::Duration;

use model::host_secret::hash;

use super::calls::tokens::has_expired;
use crate::cluster::Cluster;
use crate::protocol::Gossip;
use crate::roster::Roster;

/// The stored state, which notes when it must be written again.
#[derive(Debug)]
pub(super) struct Replica {
    cluster: Arc<Cluster>,
    /// The hash of the roster, once it has been asked for.
    digest: Option<String>,
    is_unwritten: bool,
    /// Counts the changes of the roster in this process.
    generation: u64,
}

impl Replica {
    pub(super) fn new(cluster: Cluster) -> Self {
        Self {
            cluster: cluster.into(),
            digest: None,
            is_unwritten: false,
            generation: 0,
        }
    }

    pub(super) const fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    pub(super) fn roster(&self) -> &Roster {
        &self.cluster.roster
    }

    pub(super) const fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns the hash by which servers compare their rosters.
    pub(super) fn digest(&mut self) -> &str {
        let roster = &self.cluster.roster;
        self.digest
            .get_or_insert_with(|| hash(&serde_json::to_string(roster).unwrap_or_default()))
    }

    /// Returns a request to another server that neither sends nor asks for anything.
    pub(super) fn empty_gossip(&self) -> Gossip {
        Gossip {
            secret: self.cluster.authority.servers_secret(),
            change: Roster::default(),
            digest: None,
            revision: None,
            wants_reports: false,
        }
    }

    pub(super) fn take_write(&mut self) -> Option<Arc<Cluster>> {
        std::mem::take(&mut self.is_unwritten).then(|| Arc::clone(&self.cluster))
    }

    /// Adds a change of this server.
    pub(super) fn merge(&mut self, change: Roster) {
        if change != Roster::default() && Arc::make_mut(&mut self.cluster).merge(change) {
            self.note_change();
        }
    }

    /// Adds the entries of another server, but no tokens that this one has already dropped.
    pub(super) fn merge_remote(&mut self, mut other: Roster, now: Duration) {
        other.tokens.retain(|_, it| !has_expired(it, now));
        self.merge(other);
    }

    pub(super) fn drop_expired_tokens(&mut self, now: Duration) {
        if self.roster().tokens.values().any(|it| has_expired(it, now)) {
            let roster = &mut Arc::make_mut(&mut self.cluster).roster;
            roster.tokens.retain(|_, it| !has_expired(it, now));
            self.note_change();
        }
    }

    /// Returns the highest revision that this server has reserved or stored.
    pub(super) fn promised(&self) -> u64 {
        self.cluster.promised.max(self.roster().revision)
    }

    /// Promises to vote for no lower revision.
    pub(super) fn promise(&mut self, revision: u64) {
        if revision > self.promised() {
            Arc::make_mut(&mut self.cluster).promised = revision;
            self.is_unwritten = true;
        }
    }

    pub(super) fn end_catching_up(&mut self) {
        Arc::make_mut(&mut self.cluster).is_catching_up = false;
        self.is_unwritten = true;
    }

    fn note_change(&mut self) {
        (self.digest, self.is_unwritten) = (None, true);
        self.generation += 1;
    }
}
