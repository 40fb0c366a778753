//! The masters of a list, as they describe themselves.

use client::cluster::Cluster;
use client::detector::{Standing, Standings};
use futures_util::future::join_all;
use messages::v1::MasterInfo;
use runtime_core::libprocess::Peer;

use crate::release;

/// A master that the user has listed.
#[derive(Debug, Clone)]
pub(crate) struct ListedMaster {
    /// The `host:port` of the list.
    pub(crate) address: String,
    pub(crate) standing: Standing,
    /// Its ID and version are empty if it doesn't tell them.
    pub(crate) info: MasterInfo,
}

impl ListedMaster {
    /// Asks the running masters for their versions. Returns all masters, the leading one first.
    pub(crate) async fn describe_all(cluster: &Cluster, standings: Standings) -> Vec<Self> {
        let answered = standings.0.into_iter();
        let all = answered.filter_map(|(master, it)| Some(Self::describe(cluster, master, it?)));
        let mut masters = join_all(all).await;
        masters.sort_by_key(|it| !matches!(it.standing, Standing::Leads { .. }));
        masters
    }

    async fn describe(cluster: &Cluster, master: Peer, standing: Standing) -> Self {
        let address = master.authority();
        let (id, version) = match &standing {
            Standing::Leads { id } | Standing::Waits { id, .. } => {
                (id.clone(), release::ask(cluster.client(), &address).await)
            }
            Standing::Refuses | Standing::Unknown(_) => (None, None),
        };
        let (hostname, port) = address.rsplit_once(':').unwrap_or_default();
        let info = MasterInfo {
            id: id.unwrap_or_default(),
            port: port.parse().unwrap_or_default(),
            pid: Some(master.to_string()),
            hostname: Some(hostname.to_owned()),
            version,
            ..MasterInfo::default()
        };
        Self {
            address,
            standing,
            info,
        }
    }

    /// Returns the reason why this master's part in the election is unknown.
    pub(crate) fn fault(&self) -> Option<String> {
        matches!(self.standing, Standing::Refuses | Standing::Unknown(_))
            .then(|| self.standing.to_string())
    }
}
