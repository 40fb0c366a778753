//! Decides when an elected scheduler may migrate the records to its format.
//!
//! Older schedulers refuse migrated records. If the first upgraded server migrated them and then failed, no scheduler
//! could lead. So upgraded schedulers leave the lead to older ones until the last of those is upgraded or lost.

use std::collections::BTreeMap;
use std::time::Duration;

use model::release::{RELEASE, sort_key};
use zookeeper::health::Candidate;

/// Time for a restarting scheduler to stand for election again. After that it counts as lost.
const RESTART_TIMEOUT: Duration = Duration::from_secs(15);

/// The next step of an elected scheduler whose records need a migration.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MigrationStep {
    Migrate,
    /// An older scheduler may be about to stand for election.
    Wait,
    /// The older scheduler at this address should lead.
    YieldTo(String),
}

/// The schedulers of older releases that this process has seen. Times count from its start.
#[derive(Default)]
pub(super) struct OlderSchedulers {
    /// By their addresses.
    known: BTreeMap<String, Presence>,
    /// The time of the first list of candidates.
    watched_since: Option<Duration>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Presence {
    Standing,
    AbsentSince(Duration),
}

impl OlderSchedulers {
    /// Takes the current list of candidates.
    pub(super) fn observe(&mut self, candidates: &[Candidate], now: Duration) {
        self.watched_since.get_or_insert(now);
        self.known.retain(|_, presence| match *presence {
            Presence::Standing => {
                *presence = Presence::AbsentSince(now);
                true
            }
            Presence::AbsentSince(since) => now < since + RESTART_TIMEOUT,
        });
        for Candidate {
            address, version, ..
        } in candidates
        {
            if sort_key(version) < sort_key(RELEASE) {
                self.known.insert(address.clone(), Presence::Standing);
            } else {
                self.known.remove(address);
            }
        }
    }

    pub(super) fn next_step(&self, now: Duration) -> MigrationStep {
        if let Some((address, _)) = self.known.iter().find(|it| *it.1 == Presence::Standing) {
            return MigrationStep::YieldTo(address.clone());
        }
        // After a power cut, this scheduler may only have been the first to start.
        let knows_all = self
            .watched_since
            .is_some_and(|since| now >= since + RESTART_TIMEOUT);
        if knows_all && self.known.is_empty() {
            MigrationStep::Migrate
        } else {
            MigrationStep::Wait
        }
    }
}

#[cfg(test)]
mod tests {
    use super::MigrationStep::{Migrate, Wait, YieldTo};
    use super::*;

    /// Returns the step after a history: seconds, and the other scheduler's release if it stands for election then.
    fn step_after(history: &[(u64, Option<&str>)]) -> MigrationStep {
        let (mut older, mut now) = (OlderSchedulers::default(), Duration::ZERO);
        for (seconds, release) in history {
            let other = release.map(|release| Candidate {
                address: "other".to_owned(),
                version: release.to_owned(),
                ..Candidate::default()
            });
            now = Duration::from_secs(*seconds);
            older.observe(other.as_slice(), now);
        }
        older.next_step(now)
    }

    #[test]
    fn a_migration_waits_until_older_schedulers_are_upgraded_or_lost() {
        let (old, new) = (Some(""), Some(RELEASE));
        let cases: [(&[_], _); 9] = [
            (&[], Wait),
            (&[(60, None), (74, None)], Wait),
            (&[(60, None), (75, None)], Migrate),
            (&[(0, old), (60, old)], YieldTo("other".to_owned())),
            (&[(0, old), (60, None), (74, None)], Wait),
            (&[(0, old), (60, None), (75, None)], Migrate),
            (&[(0, old), (60, None), (61, new)], Migrate),
            (
                &[(0, old), (60, None), (66, old)],
                YieldTo("other".to_owned()),
            ),
            (&[(0, new), (60, Some("99.0.0"))], Migrate),
        ];
        for (history, expected) in cases {
            assert_eq!(step_after(history), expected, "{history:?}");
        }
    }
}
