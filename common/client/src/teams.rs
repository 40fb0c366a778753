//! The teams of a login, and logins for tasks.

use model::teams::{TaskLogin, login_label};

use crate::cluster::{Cluster, ClusterError};
use crate::settings::KnownCluster;

/// The two values by which a task gets a login of its own.
pub struct TaskCredentials {
    /// The value of the task's label [`model::teams::LOGIN_LABEL`].
    pub label: String,
    /// The secret value of its variable [`crate::settings::LOGIN_VARIABLE`].
    pub variable: String,
}

impl KnownCluster {
    /// Returns a login at this cluster's masters for the tasks of a job. `secret` must be random.
    pub fn for_task(&self, team: Option<&str>, name: &str, secret: &str) -> TaskCredentials {
        let login = TaskLogin { team, name };
        let cluster = Self {
            servers: self.servers.clone(),
            authority: self.authority.clone(),
            principal: login.principal(),
            secret: secret.to_owned(),
            user: login.user(),
        };
        TaskCredentials {
            label: login_label(&cluster.principal, secret),
            variable: cluster.into_variable(None),
        }
    }
}

impl Cluster {
    /// Returns the teams in which the login may run batches. Administrators and the logins of frameworks have none,
    /// and so have all clients of a cluster that is not from `mesos init`.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::call`].
    pub async fn own_teams(&self) -> Result<Vec<String>, ClusterError> {
        if !self.is_from_init() {
            return Ok(Vec::new());
        }
        match self.json("/master/own-teams").await {
            // A master of an earlier release lacks the endpoint.
            Err(ClusterError::Refused { status: 404, .. }) => Ok(Vec::new()),
            result => result,
        }
    }
}
