//! The choice of an instance for a connection. Pure.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use scheduler_core::proxy::ConnectFailure;

/// Time for which an instance that has refused a connection is tried only after the sound ones.
const PENALTY: Duration = Duration::from_secs(5);

/// The same for one that has not answered. It is longer, because each attempt delays a client.
const SILENCE_PENALTY: Duration = Duration::from_secs(30);

/// Time for which all attempts must have failed before the scheduler is told. An instance that has ended leaves the
/// list sooner.
const REPORT_DELAY: Duration = Duration::from_secs(5);

/// The `host:port` of an instance.
pub(super) type Address = Rc<str>;

/// The instances behind one port, which get connections in turn.
#[derive(Debug, Default)]
pub(super) struct Balancer {
    addresses: Vec<Address>,
    /// The instances that have failed, and have not accepted a connection since.
    penalties: BTreeMap<Address, Penalty>,
    /// The index after that of the latest choice.
    next: usize,
}

#[derive(Debug)]
struct Penalty {
    /// The latest failure.
    failure: ConnectFailure,
    /// Time of the first failure.
    since: Duration,
    /// Whether a failure has come [`REPORT_DELAY`] after the first.
    is_lasting: bool,
    /// Time until which the instance is tried last.
    end: Duration,
}

impl Balancer {
    pub(super) fn replace(&mut self, addresses: Vec<Address>) {
        self.penalties.retain(|it, _| addresses.contains(it));
        self.addresses = addresses;
    }

    pub(super) fn addresses(&self) -> &[Address] {
        &self.addresses
    }

    /// Returns the next instance for a connection that has `tried` others, or `None` if none is left.
    pub(super) fn choose(&mut self, tried: &[Address], now: Duration) -> Option<Address> {
        let all = self.addresses.iter().enumerate();
        let in_turn = all.clone().skip(self.next).chain(all.take(self.next));
        let untried = in_turn.filter(|(_, it)| !tried.contains(it));
        let penalty =
            |it: &Address| Some(self.penalties.get(it).filter(|it| it.end > now)?.failure);
        let sound = untried.clone().find(|(_, it)| penalty(it).is_none());
        let (index, address) = sound.or_else(|| untried.min_by_key(|(_, it)| penalty(it)))?;
        let address = Rc::clone(address);
        self.next = index + 1;
        // Only this connection waits to find out whether the machine is back.
        if let Some(penalty) = self.penalties.get_mut(&address)
            && penalty.failure == ConnectFailure::Silent
        {
            penalty.end = now + SILENCE_PENALTY;
        }
        Some(address)
    }

    /// Records that an instance has accepted a connection.
    pub(super) fn accepted(&mut self, address: &Address) {
        self.penalties.remove(address);
    }

    /// Records that an instance has not accepted a connection.
    pub(super) fn failed(&mut self, address: &Address, failure: ConnectFailure, now: Duration) {
        let time = match failure {
            ConnectFailure::Refused => PENALTY,
            ConnectFailure::Silent => SILENCE_PENALTY,
        };
        if self.addresses.contains(address) {
            let since = self.penalties.get(address).map_or(now, |it| it.since);
            let penalty = Penalty {
                failure,
                since,
                is_lasting: now >= since + REPORT_DELAY,
                end: now + time,
            };
            self.penalties.insert(Rc::clone(address), penalty);
        }
    }

    /// Forgets the failures whose penalties are over.
    pub(super) fn forget_failures(&mut self, now: Duration) {
        self.penalties.retain(|_, it| it.end > now);
    }

    /// Iterates over the instances whose latest attempt has failed.
    pub(super) fn suspects(&self) -> impl Iterator<Item = &Address> {
        self.penalties.keys()
    }

    /// Returns the instances that keep failing.
    pub(super) fn lasting_failures(&self) -> BTreeMap<String, ConnectFailure> {
        let lasting = self.penalties.iter().filter(|(_, it)| it.is_lasting);
        lasting
            .map(|(address, it)| (address.to_string(), it.failure))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn some_addresses(random: &mut StdRng) -> Vec<Address> {
        let chosen = (0..8).filter(|_| random.random_bool(0.5));
        chosen.map(|it| format!("host:{it}").into()).collect()
    }

    /// Runs `check` for many seeds, after each of a series of new lists and refusals.
    fn after_any_history(check: impl Fn(&mut Balancer, &[Address], &[Address], Duration)) {
        for seed in 0..200 {
            let random = &mut StdRng::seed_from_u64(seed);
            let (mut balancer, mut now) = (Balancer::default(), Duration::ZERO);
            for _ in 0..20 {
                let (listed, refusing) = (some_addresses(random), some_addresses(random));
                balancer.replace(listed.clone());
                refusing
                    .iter()
                    .for_each(|it| balancer.failed(it, ConnectFailure::Refused, now));
                check(&mut balancer, &listed, &refusing, now);
                assert!(balancer.penalties.len() <= listed.len(), "seed {seed}");
                now += PENALTY;
            }
        }
    }

    #[test]
    fn a_connection_tries_each_listed_instance_once_and_those_that_refused_last() {
        after_any_history(|balancer, listed, refusing, now| {
            let mut tried = Vec::new();
            while let Some(address) = balancer.choose(&tried, now) {
                tried.push(address);
            }
            assert!(tried.is_sorted_by_key(|it| refusing.contains(it)));
            tried.sort();
            assert_eq!(tried, listed);
        });
    }

    #[test]
    fn the_instances_that_accept_get_equal_shares() {
        after_any_history(|balancer, listed, refusing, now| {
            let sound = Vec::from_iter(listed.iter().filter(|it| !refusing.contains(it)));
            let chosen = (0..3 * sound.len()).map(|_| balancer.choose(&[], now).unwrap());
            let chosen = Vec::from_iter(chosen);
            for address in sound {
                assert_eq!(chosen.iter().filter(|it| *it == address).count(), 3);
            }
        });
    }

    #[test]
    fn a_failure_is_reported_once_it_lasts_and_until_the_instance_accepts_or_leaves() {
        let (address, failure) = (Address::from("a:1"), ConnectFailure::Refused);
        let mut balancer = Balancer::default();
        balancer.replace(vec![address.clone()]);
        for start in [Duration::ZERO, 2 * REPORT_DELAY] {
            balancer.accepted(&address);
            balancer.failed(&address, failure, start);
            balancer.failed(&address, failure, start + REPORT_DELAY / 2);
            assert!(balancer.lasting_failures().is_empty());
            balancer.failed(&address, failure, start + REPORT_DELAY);
            assert_eq!(
                balancer.lasting_failures(),
                [("a:1".to_owned(), failure)].into()
            );
        }
        balancer.replace(Vec::new());
        assert!(balancer.lasting_failures().is_empty());
    }

    #[test]
    fn a_silent_instance_is_tried_last_and_then_by_one_connection_until_it_accepts() {
        let [silent, refusing] = ["a:1", "b:1"].map(Address::from);
        let mut balancer = Balancer::default();
        balancer.replace(vec![silent.clone(), refusing.clone()]);
        balancer.failed(&silent, ConnectFailure::Silent, Duration::ZERO);
        balancer.failed(&refusing, ConnectFailure::Refused, Duration::ZERO);
        let attempts = |balancer: &mut Balancer, now| {
            let chosen = (0..10).map(|_| balancer.choose(&[], now).unwrap());
            chosen.filter(|it| *it == silent).count()
        };
        assert_eq!(attempts(&mut balancer, Duration::ZERO), 0);
        assert_eq!(attempts(&mut balancer, 2 * PENALTY), 0);
        assert_eq!(attempts(&mut balancer, SILENCE_PENALTY), 1);
        balancer.accepted(&silent);
        assert_eq!(attempts(&mut balancer, SILENCE_PENALTY), 5);
    }
}
