//! The updates of a machine's files: its certificate, the logins and teams, and the list of masters.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tracing::{info, warn};

use crate::authority::is_due;
use crate::cluster::Cluster;
use crate::machine::Machine;
use crate::protocol::{Grant, Report};

/// Time after which a failed update is tried again.
pub(crate) const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The facts on a machine's disk that decide whether it needs an update. Others can change them, so each tick has them.
#[derive(Debug, Clone, Default)]
pub struct LocalState {
    /// The validity of its certificate, since 1970. `None` if that is missing or damaged.
    pub certificate: Option<Range<Duration>>,
    /// The further names in a server's certificate. `None` while those are the ones from `mesos init`.
    pub names: Option<String>,
    /// The validity of the replaced certificate that its ZooKeeper shows until a restart.
    pub zookeeper_certificate: Option<Range<Duration>>,
    /// The machine's host name.
    pub host_name: Option<String>,
    /// Whether its latest daily backup has failed.
    pub has_failed_backup: bool,
}

impl LocalState {
    pub(crate) fn needs_renewal(&self, now: Duration) -> bool {
        is_due(self.certificate.as_ref(), now)
    }
}

/// The input from which a machine writes its files.
#[derive(Debug, Clone)]
pub struct Update {
    /// The machine, with the servers and defaults that it has had so far.
    pub machine: Machine,
    /// Its part of the roster.
    pub grant: Grant,
    /// The keys and the roster, on a server.
    pub cluster: Option<Arc<Cluster>>,
    /// The new value of [`LocalState::names`].
    pub names: Option<String>,
}

/// A machine, with the progress of its updates. One runs at a time.
#[derive(Debug)]
pub(crate) struct Updater {
    machine: Machine,
    running: Option<Grant>,
    applied: Option<u64>,
    error: Option<String>,
}

impl Updater {
    pub(crate) const fn new(machine: Machine) -> Self {
        Self {
            machine,
            running: None,
            applied: None,
            error: None,
        }
    }

    pub(crate) const fn machine(&self) -> &Machine {
        &self.machine
    }

    pub(crate) const fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) fn begin(&mut self, update: &Update) {
        self.running = Some(update.grant.clone());
    }

    /// Ends the running update, or notes why none could begin. Logs a failure when it begins, changes or ends.
    pub(crate) fn end(&mut self, result: Result<(), String>) {
        if let Some(grant) = self.running.take().filter(|_| result.is_ok()) {
            self.machine.follow(&grant);
            self.applied = Some(grant.receipt.revision);
        }
        let error = result.err();
        match &error {
            Some(reason) if error != self.error => {
                warn!(reason, "can't update this machine's certificate and logins")
            }
            None if self.error.is_some() => {
                info!("this machine's certificate and logins are up to date again")
            }
            _ => {}
        }
        self.error = error;
    }

    pub(crate) const fn applied(&self) -> Option<u64> {
        self.applied
    }

    pub(crate) fn report(&self, local: &LocalState) -> Report {
        Report {
            name: self
                .machine
                .name
                .clone()
                .or_else(|| local.host_name.clone()),
            applied: self.applied,
            error: self.error.clone(),
            has_failed_backup: local.has_failed_backup,
        }
        .shortened()
    }
}
