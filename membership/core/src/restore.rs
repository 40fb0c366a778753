//! The changes that a restore makes to the keys and the roster of a backup.
//!
//! The former servers may come back, with rosters that have changed after the backup, and with ZooKeepers that have newer
//! data. They can still gossip with the new servers, and so learn that they are removed. But they can't undo the restore:
//!
//! - Its entries have a revision that the former cluster has not reached, so no clock decides a merge.
//! - The new servers' certificates are from a new authority, and their ZooKeepers trust only that one.

use std::net::Ipv4Addr;
use std::time::Duration;

use model::certificate_role::CertificateRole;
use model::host_secret::hash;

use crate::Result;
use crate::authority::{Authority, Member};
use crate::cluster::Cluster;
use crate::roster::{Entry, Login, Roster};
use crate::secret::Secret;

/// Number of revisions that the former cluster may have used after the backup.
const SKIPPED_REVISIONS: u64 = 1_000_000;
/// Number of digits in the ID of a restore.
const ID_DIGITS: usize = 8;

impl Cluster {
    /// Gives the cluster new servers. `member` is the one at `address`, and the others are awaited. All other
    /// certificates of servers are revoked. `now` is the time since 1970.
    ///
    /// # Errors
    ///
    /// If the authority's key can't be used.
    pub fn restore(
        &mut self,
        servers: &[Ipv4Addr],
        address: Ipv4Addr,
        member: Member,
        now: Duration,
    ) -> Result<()> {
        self.authority.replace_servers_authority()?;
        let time = now.as_millis().try_into()?;
        let highest = self.roster.revision.max(self.promised);
        // With the time, a restore also wins over an earlier restore that its backup doesn't know.
        let revision = highest.saturating_add(SKIPPED_REVISIONS).max(time);
        let entry = |value| Entry {
            revision,
            time,
            value,
        };
        let is_server = |it: &Ipv4Addr| {
            (self.roster.machine(*it)).is_some_and(|it| it.role == CertificateRole::Server)
        };
        let certified = self.roster.machines.keys().filter(|it| is_server(it));
        let addresses = certified.chain(self.roster.servers()).chain(servers);
        let mut change = Roster {
            revision,
            servers: Entry {
                revision,
                time,
                value: servers.to_vec(),
            },
            machines: addresses.map(|it| (*it, entry(None))).collect(),
            ..Roster::default()
        };
        change.machines.insert(address, entry(Some(member)));
        self.merge(change);
        // No other server is left from which it could catch up.
        self.is_catching_up = false;
        Ok(())
    }

    /// Returns a name for the cluster's last restore, or `None` if it has had none.
    pub fn restore_id(&self) -> Option<String> {
        let id = hash(&self.authority.servers_certificate);
        (self.roster.servers.revision > 0).then(|| id.chars().take(ID_DIGITS).collect())
    }

    /// Returns a cluster with the same people and teams, which shares no key, secret, token or machine with this one.
    ///
    /// # Errors
    ///
    /// If the system has no randomness.
    pub fn into_rehearsal(self, now: Duration) -> Result<Self> {
        let mut roster = Roster {
            servers: Entry::default(),
            machines: Default::default(),
            revoked: Default::default(),
            tokens: Default::default(),
            // Those names lead to the original.
            names: Default::default(),
            ..self.roster
        };
        for entry in roster.logins.values_mut().filter(|it| it.value.is_some()) {
            let (secret, member) = (Secret::random(), None);
            entry.value = Some(Login { secret, member });
            entry.time = now.as_millis().try_into()?;
        }
        let mut copy = Self::new(Authority::new(Vec::new())?, roster);
        copy.subnet = self.subnet;
        Ok(copy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authority::{DAY, new_key};
    use crate::roster::{ADMIN, READER};

    const NOW: Duration = DAY.saturating_mul(21_000);

    fn addresses<const N: usize>(hosts: [u8; N]) -> [Ipv4Addr; N] {
        hosts.map(|it| Ipv4Addr::new(10, 0, 0, it))
    }

    fn member(role: CertificateRole) -> Member {
        let (id, key) = (Secret::random().id(), new_key().unwrap().1);
        Member { role, id, key }
    }

    fn join(cluster: &mut Cluster, host: u8, role: CertificateRole, now: Duration) -> Member {
        let ([address], member) = (addresses([host]), member(role));
        cluster.merge((cluster.roster).with_machine(address, Some(member.clone()), now));
        member
    }

    /// Returns a cluster with the servers 1, 2 and 3 and the agent 4, and their entries.
    fn original() -> (Cluster, [Member; 4]) {
        let roster = Roster::new(addresses([1, 2, 3]).into(), NOW);
        let mut cluster = Cluster::new(Authority::new(Vec::new()).unwrap(), roster);
        let [a, b, c] = [1, 2, 3].map(|it| join(&mut cluster, it, CertificateRole::Server, NOW));
        let agent = join(&mut cluster, 4, CertificateRole::Agent, NOW);
        (cluster, [a, b, c, agent])
    }

    #[test]
    fn a_survivor_and_the_agents_keep_their_keys() {
        let (backup, members) = original();
        let (mut cluster, servers) = (backup.clone(), addresses([2, 3, 7]));
        (cluster.restore(&servers, servers[0], members[1].clone(), NOW)).unwrap();
        let is_revoked = members.map(|it| cluster.roster.revoked.contains_key(&it.id));
        assert_eq!(is_revoked, [true, false, true, false]);
        assert_eq!(cluster.roster.servers(), servers);
        assert!(cluster.roster.joined_servers().eq([servers[0]]));

        let [old, new] = [&backup.authority, &cluster.authority];
        assert_eq!(old.certificate, new.certificate);
        assert_eq!(old.secrets_key(), new.secrets_key());
        assert_ne!(old.servers_certificate, new.servers_certificate);
        new.check().unwrap();
        assert!(backup.restore_id().is_none() && cluster.restore_id().is_some());
    }

    #[test]
    fn a_former_server_with_later_changes_and_a_later_clock_undoes_nothing() {
        let (mut restored, _) = original();
        let (mut former, later) = (restored.clone(), NOW * 2);
        let replacement = join(&mut former, 1, CertificateRole::Server, later);
        let mut removal = former.roster.with_login(READER, None, later);
        removal.set_revision(5000);
        former.merge(removal);
        former.merge((former.roster).with_servers(addresses([1, 2, 9]).into(), later));

        let (servers, own) = (addresses([1]), member(CertificateRole::Server));
        (restored.restore(&servers, servers[0], own.clone(), Duration::ZERO)).unwrap();
        former.merge(restored.roster.clone());
        restored.merge(former.roster.clone());
        assert_eq!(former.roster, restored.roster);
        assert_eq!(restored.roster.servers(), servers);
        assert_eq!(restored.roster.machine(servers[0]), Some(&own));
        assert!(restored.roster.revoked.contains_key(&replacement.id));
        assert_eq!(restored.roster.login(READER), None);
    }

    #[test]
    fn the_second_restore_of_a_backup_wins_over_the_first() {
        let (backup, _) = original();
        let [mut first, second] = [(7, NOW), (6, NOW + DAY)].map(|(host, now)| {
            let (mut cluster, servers) = (backup.clone(), addresses([host]));
            (cluster.restore(&servers, servers[0], member(CertificateRole::Server), now)).unwrap();
            cluster
        });
        assert_ne!(first.restore_id(), second.restore_id());
        first.merge(second.roster);
        assert_eq!(first.roster.servers(), addresses([6]));
    }

    #[test]
    fn a_rehearsal_has_nothing_that_the_original_accepts() {
        let (original, _) = original();
        let copy = original.clone().into_rehearsal(NOW).unwrap();
        assert!(copy.roster.machines.is_empty() && copy.roster.servers().is_empty());
        assert!(copy.roster.login(ADMIN).is_some());
        assert_ne!(copy.roster.login(ADMIN), original.roster.login(ADMIN));
        let [old, new] = [original.authority, copy.authority];
        assert_ne!(old.certificate, new.certificate);
        assert_ne!(old.servers_secret(), new.servers_secret());
    }

    #[test]
    fn keys_that_are_not_those_of_the_certificates_are_refused() {
        let [mut one, other] = [(); 2].map(|()| Authority::new(Vec::new()).unwrap());
        one.certificate = other.certificate;
        assert!(one.check().is_err());
    }
}
