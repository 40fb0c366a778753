//! A model of the agents' side of private networks. The agent `aN` has the address 10.0.0.N.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use extensions::networks::{GroupName, GroupReport, List, Obstacle, Report, Update};
use scheduler_core::Input;

#[derive(Default)]
pub(crate) struct Router {
    pub(crate) lists: BTreeMap<GroupName, List>,
    pub(crate) obstacle: Option<Obstacle>,
    pub(crate) lacks_tunnel: bool,
    pub(crate) is_silent: bool,
    /// The machines with which it has no handshake.
    pub(crate) blocked: BTreeSet<IpAddr>,
    /// Number of the updates that it has got, and of the lists in them.
    pub(crate) updates: usize,
    pub(crate) changes: usize,
    version: u64,
}

pub(crate) fn address(agent: &str) -> SocketAddr {
    format!("10.0.0.{}:5051", &agent[1..]).parse().unwrap()
}

impl Router {
    /// Returns its answer to an update, if it gives one.
    pub(crate) fn answer(&mut self, at: SocketAddr, update: Update) -> Option<Input> {
        self.updates += 1;
        if self.is_silent {
            return None;
        }
        if self.obstacle == Some(Obstacle::OldRelease) {
            return Some(Input::NetworksReported(at, None));
        }
        let is_accepted = update.based_on == self.version;
        for (group, list) in update.changes.into_iter().filter(|_| is_accepted) {
            list.iter().for_each(|it| it.check().unwrap());
            self.lists.remove(&group);
            self.lists.extend(list.map(|it| (group, it)));
            self.version += 1;
            self.changes += 1;
        }
        let describe = |list: &List| GroupReport {
            list: update.wants_lists.then(|| list.clone()),
            failure: None,
            silent: self.blocked.clone(),
            unanswered: self.blocked.clone(),
        };
        let key = format!("{}=", "A".repeat(43)).parse().unwrap();
        let report = Report {
            id: update.id,
            is_accepted,
            version: self.version,
            obstacle: self.obstacle.clone(),
            key: (!self.lacks_tunnel)
                .then_some(key)
                .ok_or(Obstacle::Failed("no wg".to_owned())),
            groups: self
                .lists
                .iter()
                .map(|(group, it)| (group.clone(), describe(it)))
                .collect(),
        };
        Some(Input::NetworksReported(at, Some(report)))
    }
}
