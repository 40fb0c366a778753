//! The teams of a login.

use crate::cluster::{Cluster, ClusterError};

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
        self.json("/master/own-teams").await
    }
}
