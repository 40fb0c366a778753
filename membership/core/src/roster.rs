//! The list of a cluster's machines and logins, of which each server has a copy.
//!
//! A change is a small roster. Merging rosters in any order gives the same result: for each key the latest entry counts,
//! and the certificate of an entry that is replaced is revoked for good. So one server suffices to admit a machine.
//! People's changes also get a *revision* from most servers, which orders them whatever the clocks say.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use model::certificate_role::CertificateRole;
use serde::{Deserialize, Serialize};

use crate::authority::Member;
use crate::defaults::Adopted;
use crate::people::{ListedPerson, Person, Rank, TeamAccess};
use crate::protocol::IssuedToken;
use crate::secret::Secret;
use crate::teams::{Right, Teams};

/// Version of a cluster's file. The earlier ones only lack fields.
pub const FORMAT: u32 = 5;

/// The login that may do everything.
pub const ADMIN: &str = "admin";
/// The login that may look.
pub const READER: &str = "reader";
/// The login that reads metrics, and nothing else. A roster has it on request. No person can have its name.
pub const MONITOR: &str = "monitoring/prometheus";
/// The login of `mesos-scheduler` at the master.
pub const SCHEDULER: &str = "scheduler";
/// The login by which commands on a machine read the metrics of its daemons. The roster doesn't have it.
pub const LOCAL_LOGIN: &str = "machine";

/// A value with the time of its change. Of two entries, the greater one counts.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Entry<T> {
    /// The revision of a person's change. Any other change keeps that of the entry which it replaces.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub revision: u64,
    /// Milliseconds since 1970. Later than those of the entry that it replaces, whatever the clock says.
    pub time: u64,
    /// The value.
    pub value: T,
}

const fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl<T> Entry<T> {
    fn after(former: Option<&Self>, value: T, now: Duration) -> Self {
        let now = now.as_millis().try_into().unwrap_or(u64::MAX);
        let time = former.map_or(now, |it| now.max(it.time.saturating_add(1)));
        let revision = former.map_or(0, |it| it.revision);
        Self {
            revision,
            time,
            value,
        }
    }

    /// Returns the time in seconds since 1970.
    pub const fn seconds(&self) -> u64 {
        self.time / 1000
    }
}

/// Values by name. An entry without a value records a removal.
pub type Table<T> = BTreeMap<String, Entry<Option<T>>>;

/// Returns the value with a name, unless it was removed.
pub fn find<'a, T>(table: &'a Table<T>, name: &str) -> Option<&'a T> {
    table.get(name)?.value.as_ref()
}

/// Returns the change that sets or removes one value of a table.
pub fn change_of<T>(table: &Table<T>, name: &str, value: Option<T>, now: Duration) -> Table<T> {
    [(name.to_owned(), Entry::after(table.get(name), value, now))].into()
}

/// The credentials of a person or a framework.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Login {
    /// The random password.
    pub secret: Secret,
    /// The certificate of a framework whose driver uses libprocess.
    pub member: Option<Member>,
}

/// The machines and logins of a cluster. An entry without a value records a removal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The highest revision of its entries. The roster has all confirmed changes up to that one.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub revision: u64,
    /// The addresses of all servers, also of those that have not joined.
    pub servers: Entry<Vec<Ipv4Addr>>,
    /// The certificates of the machines that have joined.
    pub machines: BTreeMap<Ipv4Addr, Entry<Option<Member>>>,
    /// The credentials, by principal.
    pub logins: Table<Login>,
    /// The common names of the certificates that are no longer valid.
    pub revoked: BTreeMap<String, CertificateRole>,
    /// The teams with their further rights.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub teams: Table<BTreeSet<Right>>,
    /// The owners of the logins with the same names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub people: Table<Person>,
    /// The rights of persons in teams, by `PERSON/TEAM`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub memberships: Table<TeamAccess>,
    /// The hashes of the passwords that logins have chosen for the pages.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub passwords: Table<Secret>,
    /// The host names that were added to the servers' certificates (`true`) or taken out, after `mesos init`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub names: Table<bool>,
    /// The defaults that the cluster has adopted.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub defaults: Adopted,
    /// The tokens by their IDs. An entry without a value records a revocation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tokens: Table<IssuedToken>,
    /// The Unix users as which the commands of logins may run, by principal.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unix_users: Table<String>,
}

impl Roster {
    /// Creates the roster of a new cluster, with new passwords.
    pub fn new(servers: Vec<Ipv4Addr>, now: Duration) -> Self {
        let mut roster = Self::default().with_servers(servers, now);
        for name in [ADMIN, READER, SCHEDULER] {
            let (secret, member) = (Secret::random(), None);
            roster.merge(roster.with_login(name, Some(Login { secret, member }), now));
        }
        roster
    }

    /// Returns the addresses of all servers.
    pub fn servers(&self) -> &[Ipv4Addr] {
        &self.servers.value
    }

    /// Returns the servers that have joined and not left.
    pub fn joined_servers(&self) -> impl Iterator<Item = Ipv4Addr> {
        let all = self.servers().iter().copied();
        all.filter(|it| self.machine(*it).is_some())
    }

    /// Returns the number of servers that are more than half of all.
    pub fn majority(&self) -> usize {
        self.servers().len() / 2 + 1
    }

    /// Returns the machine at an address, unless it was removed.
    pub fn machine(&self, address: Ipv4Addr) -> Option<&Member> {
        self.machines.get(&address)?.value.as_ref()
    }

    /// Returns a login, unless it was removed.
    pub fn login(&self, name: &str) -> Option<&Login> {
        find(&self.logins, name)
    }

    /// Returns the logins that have not been removed.
    pub fn logins(&self) -> impl Iterator<Item = (&str, &Login)> {
        let all = self.logins.iter();
        all.filter_map(|(name, entry)| Some((name.as_str(), entry.value.as_ref()?)))
    }

    /// Returns the teams that have not been removed.
    pub fn teams(&self) -> Teams {
        let all = self.teams.iter();
        all.filter_map(|(name, it)| Some((name.clone(), it.value.clone()?)))
            .collect()
    }

    /// Returns the number of entries, including removed and revoked ones.
    pub fn size(&self) -> usize {
        self.machines.len()
            + self.logins.len()
            + self.revoked.len()
            + self.teams.len()
            + self.memberships.len()
            + self.names.len()
            + self.tokens.len()
    }

    /// Returns the persons and programs, with their teams.
    pub fn people(&self) -> BTreeMap<String, ListedPerson> {
        let listed = self.people.iter().filter_map(|(name, entry)| {
            Some((
                name.clone(),
                ListedPerson {
                    person: entry.value?,
                    teams: self.teams_of(name),
                },
            ))
        });
        listed.collect()
    }

    /// Returns the Unix users of the logins that have one.
    pub fn unix_users(&self) -> BTreeMap<String, String> {
        let all = self.unix_users.iter();
        all.filter_map(|(principal, it)| Some((principal.clone(), it.value.clone()?)))
            .collect()
    }

    /// Returns the rights of a login in the whole cluster.
    pub fn rank(&self, principal: &str) -> Rank {
        match principal {
            ADMIN => Rank::Admin,
            READER => Rank::Reader,
            _ => find(&self.people, principal).map_or(Rank::Member, |it| it.rank),
        }
    }

    /// Returns the teams of a person.
    pub fn teams_of(&self, name: &str) -> BTreeMap<String, TeamAccess> {
        let prefix = membership_key(name, "");
        let own = self
            .memberships
            .range(prefix.clone()..)
            .map_while(|(key, entry)| Some((key.strip_prefix(&prefix)?, entry)));
        own.filter_map(|(team, entry)| Some((team.to_owned(), entry.value?)))
            .collect()
    }

    /// Returns the change that gives a person rights in a team, or takes them away.
    pub fn with_membership(
        &self,
        name: &str,
        team: &str,
        access: Option<TeamAccess>,
        now: Duration,
    ) -> Self {
        Self {
            memberships: change_of(&self.memberships, &membership_key(name, team), access, now),
            ..Self::default()
        }
    }

    /// Returns the change that sets the servers.
    pub fn with_servers(&self, servers: Vec<Ipv4Addr>, now: Duration) -> Self {
        Self {
            servers: Entry::after(Some(&self.servers), servers, now),
            ..Self::default()
        }
    }

    /// Returns the change that sets or removes the machine at an address.
    pub fn with_machine(&self, address: Ipv4Addr, member: Option<Member>, now: Duration) -> Self {
        let entry = Entry::after(self.machines.get(&address), member, now);
        Self {
            machines: [(address, entry)].into(),
            ..Self::default()
        }
    }

    /// Returns the change that sets or removes a login. The next login of a removed one's name has no Unix user.
    pub fn with_login(&self, name: &str, login: Option<Login>, now: Duration) -> Self {
        let unix_users = if login.is_none() && self.unix_users.contains_key(name) {
            change_of(&self.unix_users, name, None, now)
        } else {
            Table::new()
        };
        Self {
            unix_users,
            logins: change_of(&self.logins, name, login, now),
            ..Self::default()
        }
    }

    /// Returns the change that adds a team, or replaces its further rights.
    pub fn with_team(&self, name: &str, rights: BTreeSet<Right>, now: Duration) -> Self {
        Self {
            teams: change_of(&self.teams, name, Some(rights), now),
            ..Self::default()
        }
    }

    /// Gives all entries of a change its revision.
    pub(crate) fn set_revision(&mut self, revision: u64) {
        fn set<K, T>(table: &mut BTreeMap<K, Entry<T>>, revision: u64) {
            table.values_mut().for_each(|it| it.revision = revision);
        }
        self.revision = revision;
        set(&mut self.machines, revision);
        set(&mut self.logins, revision);
        set(&mut self.teams, revision);
        set(&mut self.people, revision);
        set(&mut self.memberships, revision);
        set(&mut self.passwords, revision);
        set(&mut self.names, revision);
        set(&mut self.tokens, revision);
        set(&mut self.unix_users, revision);
    }

    /// Adds what another roster knows. Returns whether that has changed this one.
    pub fn merge(&mut self, other: Self) -> bool {
        let revoked = self.revoked.len();
        self.revoked.extend(other.revoked);
        let mut has_changed = other.servers > self.servers;
        if has_changed {
            self.servers = other.servers;
        }
        let Self {
            machines, logins, ..
        } = self;
        has_changed |= merge(machines, other.machines, |it| Some(it), &mut self.revoked);
        has_changed |= merge(
            logins,
            other.logins,
            |it| it.member.as_ref(),
            &mut self.revoked,
        );
        has_changed |= merge(&mut self.teams, other.teams, |_| None, &mut self.revoked);
        has_changed |= merge(&mut self.people, other.people, |_| None, &mut self.revoked);
        has_changed |= merge(
            &mut self.memberships,
            other.memberships,
            |_| None,
            &mut self.revoked,
        );
        has_changed |= merge(
            &mut self.passwords,
            other.passwords,
            |_| None,
            &mut self.revoked,
        );
        has_changed |= merge(&mut self.names, other.names, |_| None, &mut self.revoked);
        has_changed |= merge(&mut self.tokens, other.tokens, |_| None, &mut self.revoked);
        has_changed |= merge(
            &mut self.unix_users,
            other.unix_users,
            |_| None,
            &mut self.revoked,
        );
        has_changed |= other.revision > self.revision;
        self.revision = self.revision.max(other.revision);
        has_changed |= !other.defaults.is_subset(&self.defaults);
        self.defaults.extend(other.defaults);
        has_changed || self.revoked.len() > revoked
    }
}

fn membership_key(person: &str, team: &str) -> String {
    format!("{person}/{team}")
}

/// Keeps the later entry for each key, and revokes the certificate of the earlier one if that differs. Returns whether
/// `own` has changed.
fn merge<K: Ord, T: Ord>(
    own: &mut BTreeMap<K, Entry<Option<T>>>,
    other: BTreeMap<K, Entry<Option<T>>>,
    member: fn(&T) -> Option<&Member>,
    revoked: &mut BTreeMap<String, CertificateRole>,
) -> bool {
    let mut has_changed = false;
    for (key, mut entry) in other {
        let Some(kept) = own.get_mut(&key) else {
            own.insert(key, entry);
            has_changed = true;
            continue;
        };
        if entry > *kept {
            std::mem::swap(kept, &mut entry);
            has_changed = true;
        }
        let [kept, replaced] = [&*kept, &entry].map(|it| it.value.as_ref().and_then(member));
        if let Some(replaced) = replaced.filter(|it| kept.is_none_or(|kept| kept.id != it.id)) {
            revoked.insert(replaced.id.clone(), replaced.role);
        }
    }
    has_changed
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::authority::new_key;

    proptest! {
        /// Three servers with wrong clocks take joins and removals, and their exchanges are lost at random.
        #[test]
        fn servers_agree_and_accept_one_certificate_for_each_address(
            steps in prop::collection::vec((0..3_usize, 0..3_u8, any::<bool>(), 0..9_u64, 0..9_usize), 1..40)
        ) {
            let key = new_key().unwrap().1;
            let mut servers = [(); 3].map(|()| Roster::default());
            let mut issued = Vec::new();
            for (number, (at, host, joins, clock, listener)) in steps.into_iter().enumerate() {
                let (role, id, key) = (CertificateRole::Agent, number.to_string(), key.clone());
                let member = joins.then_some(Member { role, id, key });
                issued.extend(member.clone());
                let (address, now) = ([10, 0, 0, host].into(), Duration::from_millis(clock));
                let change = servers[at].with_machine(address, member.clone(), now);
                servers[at].merge(change.clone());
                prop_assert_eq!(servers[at].machine(address), member.as_ref());
                if let Some(listener) = servers.get_mut(listener) {
                    listener.merge(change);
                }
            }
            for (to, from) in [(0, 1), (0, 2), (1, 0), (2, 1), (0, 2), (1, 0)] {
                let from = servers[from].clone();
                servers[to].merge(from);
            }
            let [first, second, third] = &servers;
            prop_assert!(first == second && second == third);
            for member in issued {
                let is_listed = first.machines.values().any(|it| it.value.as_ref() == Some(&member));
                prop_assert_eq!(is_listed, !first.revoked.contains_key(&member.id));
            }
        }
    }
}
