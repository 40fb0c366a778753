//! The view that the HTTP API has of a scheduler. Changes go to its actor as messages.

use std::sync::Arc;

use extensions::team_usage::UsageTable;

use crate::access::Rights;
use crate::state::State;

/// The data that a scheduler publishes. No method blocks.
pub trait Backend: Send + Sync + 'static {
    /// Returns the latest stored state.
    fn snapshot(&self) -> Arc<State>;

    /// Returns the table of all teams, without the use of definitions.
    fn teams(&self) -> Arc<UsageTable>;

    /// Returns the scheduler's settings and connections.
    fn info(&self) -> Info;

    /// Returns the present rights of a client.
    fn rights(&self, principal: Option<&str>) -> Rights;
}

/// The settings and connections of a scheduler.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Info {
    /// The framework's name.
    pub name: String,
    /// The framework's role.
    pub role: String,
    /// The default user of tasks.
    pub user: String,
    /// This scheduler's `host:port`.
    pub leader: String,
    /// The value of `--master`, without credentials.
    pub master: String,
    /// The URL of the master that it is subscribed to, while it is.
    pub master_url: Option<String>,
    /// The address of the master's pages for browsers, with a final slash, if that is another one.
    pub master_public_url: Option<String>,
    /// The value of `--zk`, without credentials.
    pub zk: Option<String>,
    /// The failover timeout in seconds.
    pub failover_seconds: u64,
    /// The network of tasks that ask for one without naming it. Empty if there is none.
    pub default_network: String,
}
