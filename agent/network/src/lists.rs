//! The lists that schedulers have sent, with their versions and the results of applying them. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use extensions::networks::{GroupName, GroupReport, List, MAX_GROUPS, Update};
use model::ids::FrameworkId;
use runtime::Instant;
use serde::{Deserialize, Serialize};

/// Time after which a list is dropped if no container uses it. A pull of an image may come between list and launch.
const UNUSED_LIST_LIFETIME: Duration = Duration::from_secs(3600);
/// Time for a handshake before a machine is reported. WireGuard tries every 5 seconds.
const HANDSHAKE_WAIT: Duration = Duration::from_secs(15);

/// The identity of a network. Groups of one name in two frameworks have nothing in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NetworkId {
    /// The framework that sends its list.
    pub framework: FrameworkId,
    /// The group that owns it.
    pub group: GroupName,
}

impl NetworkId {
    /// Returns a text that no other network has, from which names and keys are derived.
    pub fn text(&self) -> String {
        format!("{}\n{}", self.group, self.framework)
    }
}

#[derive(Debug)]
pub(crate) struct Lists {
    /// The frameworks that have any list.
    frameworks: BTreeMap<FrameworkId, Framework>,
    /// The version of all other frameworks.
    empty_version: u64,
    last_version: u64,
}

#[derive(Debug, Default)]
struct Framework {
    version: u64,
    groups: BTreeMap<GroupName, Known>,
}

#[derive(Debug)]
struct Known {
    list: Arc<List>,
    /// Whether the disk and the members' files have this list.
    is_recorded: bool,
    /// The last time at which it was sent, or had a container here.
    used: Instant,
    failure: Option<String>,
    /// The machines without a handshake, each with the time at which that was first seen.
    unanswered: BTreeMap<IpAddr, Instant>,
}

/// The result of an update that was based on the current version.
#[derive(Debug, Default)]
pub(crate) struct Accepted {
    pub(crate) changed: Vec<NetworkId>,
    /// The groups that keep their former list, each with the reason.
    pub(crate) refused: Vec<(GroupName, String)>,
}

impl Lists {
    pub(crate) const fn new(first_version: u64) -> Self {
        Self {
            frameworks: BTreeMap::new(),
            empty_version: first_version,
            last_version: first_version,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.frameworks.values().map(|it| it.groups.len()).sum()
    }

    pub(crate) fn version(&self, framework: &FrameworkId) -> u64 {
        let known = self.frameworks.get(framework);
        known.map_or(self.empty_version, |it| it.version)
    }

    pub(crate) fn ids(&self) -> Vec<NetworkId> {
        let frameworks = self.frameworks.iter();
        let ids = frameworks.flat_map(|(framework, it)| {
            it.groups.keys().map(|group| NetworkId {
                framework: framework.clone(),
                group: group.clone(),
            })
        });
        ids.collect()
    }

    fn known(&self, id: &NetworkId) -> Option<&Known> {
        self.frameworks.get(&id.framework)?.groups.get(&id.group)
    }

    fn known_mut(&mut self, id: &NetworkId) -> Option<&mut Known> {
        let framework = self.frameworks.get_mut(&id.framework)?;
        framework.groups.get_mut(&id.group)
    }

    pub(crate) fn get(&self, id: &NetworkId) -> Option<Arc<List>> {
        self.known(id).map(|it| Arc::clone(&it.list))
    }

    pub(crate) fn is_recorded(&self, id: &NetworkId) -> bool {
        self.known(id).is_some_and(|it| it.is_recorded)
    }

    /// Notes whether the disk and the members' files are up to date.
    pub(crate) fn set_recorded(&mut self, id: &NetworkId, is_recorded: bool) {
        if let Some(known) = self.known_mut(id) {
            known.is_recorded = is_recorded;
        }
    }

    /// Sets a list, without a check.
    pub(crate) fn set(&mut self, id: NetworkId, list: List, now: Instant) {
        self.last_version += 1;
        let framework = self.frameworks.entry(id.framework).or_default();
        framework.version = self.last_version;
        let former = framework.groups.remove(&id.group);
        let (failure, unanswered) = former
            .map(|it| (it.failure, it.unanswered))
            .unwrap_or_default();
        let known = Known {
            list: Arc::new(list),
            is_recorded: false,
            used: now,
            failure,
            unanswered,
        };
        framework.groups.insert(id.group, known);
    }

    fn remove(&mut self, id: &NetworkId) {
        let Some(framework) = self.frameworks.get_mut(&id.framework) else {
            return;
        };
        self.last_version += 1;
        framework.version = self.last_version;
        framework.groups.remove(&id.group);
        if framework.groups.is_empty() {
            self.frameworks.remove(&id.framework);
            self.empty_version = self.last_version;
        }
    }

    /// Takes the changes out of an update. Returns `None` if they are based on another version.
    pub(crate) fn accept(&mut self, update: &mut Update, now: Instant) -> Option<Accepted> {
        if update.based_on != self.version(&update.framework) {
            return None;
        }
        let mut accepted = Accepted::default();
        for (group, list) in std::mem::take(&mut update.changes) {
            let framework = update.framework.clone();
            let id = NetworkId { framework, group };
            match list.map(|it| self.check(&id, &it).map(|()| it)) {
                None => self.remove(&id),
                Some(Ok(list)) => self.set(id.clone(), list, now),
                Some(Err(reason)) => {
                    accepted.refused.push((id.group, reason));
                    continue;
                }
            }
            accepted.changed.push(id);
        }
        Some(accepted)
    }

    fn check(&self, id: &NetworkId, list: &List) -> Result<(), String> {
        if self.known(id).is_none() && self.len() >= MAX_GROUPS {
            return Err(format!(
                "the agent has the networks of {MAX_GROUPS} groups, which is its limit; use another agent"
            ));
        }
        list.check().map_err(|it| it.to_string())
    }

    /// Drops a list that has had no container for a long time.
    pub(crate) fn expire(&mut self, id: &NetworkId, is_used: bool, now: Instant) {
        match self.known_mut(id) {
            Some(known) if is_used => known.used = now,
            Some(known) if now - known.used >= UNUSED_LIST_LIFETIME => self.remove(id),
            _ => {}
        }
    }

    /// Notes the machines without a handshake, or the failure to apply a list. Returns a failure that is new.
    pub(crate) fn note(
        &mut self,
        id: &NetworkId,
        result: Result<BTreeSet<IpAddr>, String>,
        now: Instant,
    ) -> Option<String> {
        let known = self.known_mut(id)?;
        let since = |it: &IpAddr| (*it, known.unanswered.get(it).copied().unwrap_or(now));
        known.unanswered = result.iter().flatten().map(since).collect();
        let former = std::mem::replace(&mut known.failure, result.err());
        known
            .failure
            .clone()
            .filter(|it| Some(it) != former.as_ref())
    }

    pub(crate) fn reports(
        &self,
        framework: &FrameworkId,
        wants_lists: bool,
        now: Instant,
    ) -> BTreeMap<GroupName, GroupReport> {
        let report = |known: &Known| GroupReport {
            list: wants_lists.then(|| List::clone(&known.list)),
            failure: known.failure.clone(),
            silent: known.silent(now).collect(),
            unanswered: known.unanswered.keys().copied().collect(),
        };
        let groups = self
            .frameworks
            .get(framework)
            .into_iter()
            .flat_map(|it| &it.groups);
        groups
            .map(|(name, it)| (name.clone(), report(it)))
            .collect()
    }

    /// Returns the number of networks with a failure, and that of silent machines in all networks.
    pub(crate) fn faults(&self, now: Instant) -> (usize, usize) {
        let all = || self.frameworks.values().flat_map(|it| it.groups.values());
        let failed = all().filter(|it| it.failure.is_some());
        (failed.count(), all().flat_map(|it| it.silent(now)).count())
    }
}

impl Known {
    fn silent(&self, now: Instant) -> impl Iterator<Item = IpAddr> {
        let unanswered = self.unanswered.iter();
        unanswered.filter_map(move |(it, since)| (now - *since >= HANDSHAKE_WAIT).then_some(*it))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use extensions::networks::Subnet;
    use serde_json::json;

    use super::*;

    /// Returns a list in which `db` has an instance on each of two machines, and `web` none.
    pub(crate) fn list() -> List {
        let key = |digit: &str| format!("{}=", digit.repeat(43));
        let db = json!({"address": "10.232.0.2", "instances": ["10.232.1.1", "10.232.1.2"]});
        let list = json!({
            "subnet": "10.232.0.0/16", "port": 61001,
            "services": {"db": db, "postgres": db, "web": {"address": "10.232.0.3", "instances": []}},
            "machines": {
                "10.0.0.1": {"key": key("A"), "members": {"db.1": "10.232.1.1"}},
                "10.0.0.2": {"key": key("E"), "members": {"db.2": "10.232.1.2", "job": "10.232.1.3"}},
            },
        });
        serde_json::from_value(list).unwrap()
    }

    pub(crate) fn id(framework: &str, group: &str) -> NetworkId {
        NetworkId {
            framework: framework.into(),
            group: group.parse().unwrap(),
        }
    }

    fn send(
        lists: &mut Lists,
        id: &NetworkId,
        based_on: u64,
        list: Option<List>,
    ) -> Option<Accepted> {
        let mut update = Update {
            id: 0,
            framework: id.framework.clone(),
            subnet: Subnet::DEFAULT,
            based_on,
            changes: [(id.group.clone(), list)].into(),
            wants_lists: false,
        };
        lists.accept(&mut update, Instant::now())
    }

    #[test]
    fn a_late_update_changes_nothing_also_after_a_removal() {
        let (mut lists, shop) = (Lists::new(7), id("f", "shop"));
        send(&mut lists, &shop, 7, Some(list())).unwrap();
        assert!(send(&mut lists, &shop, 7, None).is_none());
        assert!(lists.get(&shop).is_some() && lists.get(&id("other", "shop")).is_none());
        let version = lists.version(&shop.framework);
        send(&mut lists, &shop, version, None).unwrap();
        for late in [7, version] {
            assert!(send(&mut lists, &shop, late, Some(list())).is_none());
        }
        assert_eq!(lists.len(), 0);
    }

    #[test]
    fn an_invalid_list_and_one_too_many_are_refused_with_the_reason() {
        let mut lists = Lists::new(0);
        for number in 0..MAX_GROUPS {
            lists.set(id("f", &number.to_string()), list(), Instant::now());
        }
        let mut refused = |group, list| {
            let version = lists.version(&"f".into());
            let mut accepted = send(&mut lists, &id("f", group), version, Some(list)).unwrap();
            accepted.refused.pop().map(|it| it.1)
        };
        assert_eq!(refused("0", list()), None);
        assert!(refused("new", list()).unwrap().contains("limit"));
        assert!(
            refused("0", List { port: 0, ..list() })
                .unwrap()
                .contains("port")
        );
        assert_eq!(*lists.get(&id("f", "0")).unwrap(), list());
    }

    #[test]
    fn only_an_unused_list_expires() {
        let (mut lists, shop, start) = (Lists::new(0), id("f", "shop"), Instant::now());
        lists.set(shop.clone(), list(), start);
        lists.expire(&shop, true, start + UNUSED_LIST_LIFETIME * 2);
        lists.expire(&shop, false, start + UNUSED_LIST_LIFETIME * 2);
        assert_eq!(lists.len(), 1);
        lists.expire(&shop, false, start + UNUSED_LIST_LIFETIME * 3);
        assert_eq!(lists.len(), 0);
    }

    #[test]
    fn a_machine_is_silent_after_its_time_for_a_handshake_whatever_lists_come() {
        let (mut lists, shop, start) = (Lists::new(0), id("f", "shop"), Instant::now());
        let (peer, later) = (IpAddr::from([10, 0, 0, 2]), start + HANDSHAKE_WAIT);
        for (now, silent) in [(start, 0), (later, 1)] {
            lists.set(shop.clone(), list(), now);
            lists.note(&shop, Ok([peer].into()), now);
            assert_eq!(lists.faults(now), (0, silent));
        }
        lists.note(&shop, Ok(BTreeSet::new()), later);
        assert_eq!(lists.faults(later), (0, 0));
    }
}
