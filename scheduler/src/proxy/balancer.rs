//! The choice of an instance for a connection. Pure.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// Time for which an instance that has refused a connection is tried only after the sound ones.
const PENALTY: Duration = Duration::from_secs(5);

/// The same for one that has not answered. It is longer, because each attempt delays a client.
const SILENCE_PENALTY: Duration = Duration::from_secs(30);

/// The way in which an instance has not accepted a connection. The lower one is tried first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    Refused,
    /// Its machine has not answered, or can't be reached.
    Silent,
}

/// The `host:port` of an instance.
pub(super) type Address = Rc<str>;

/// The instances behind one port, which get connections in turn.
#[derive(Debug, Default)]
pub(super) struct Balancer {
    addresses: Vec<Address>,
    /// The latest failure of each instance that has not accepted since, and the end of its penalty.
    penalties: BTreeMap<Address, (Failure, Duration)>,
    /// The index after that of the latest choice.
    next: usize,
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
        let penalty = |it: &Address| Some(self.penalties.get(it).filter(|it| it.1 > now)?.0);
        let sound = untried.clone().find(|(_, it)| penalty(it).is_none());
        let (index, address) = sound.or_else(|| untried.min_by_key(|(_, it)| penalty(it)))?;
        let address = Rc::clone(address);
        self.next = index + 1;
        // Only this connection waits to find out whether the machine is back.
        if let Some((Failure::Silent, end)) = self.penalties.get_mut(&address) {
            *end = now + SILENCE_PENALTY;
        }
        Some(address)
    }

    /// Records that an instance has accepted a connection.
    pub(super) fn accepted(&mut self, address: &Address) {
        self.penalties.remove(address);
    }

    /// Records that an instance has not accepted a connection.
    pub(super) fn failed(&mut self, address: &Address, failure: Failure, now: Duration) {
        let penalty = match failure {
            Failure::Refused => PENALTY,
            Failure::Silent => SILENCE_PENALTY,
        };
        if self.addresses.contains(address) {
            self.penalties
                .insert(Rc::clone(address), (failure, now + penalty));
        }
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
                    .for_each(|it| balancer.failed(it, Failure::Refused, now));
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
    fn a_silent_instance_is_tried_last_and_then_by_one_connection_until_it_accepts() {
        let [silent, refusing] = ["a:1", "b:1"].map(Address::from);
        let mut balancer = Balancer::default();
        balancer.replace(vec![silent.clone(), refusing.clone()]);
        balancer.failed(&silent, Failure::Silent, Duration::ZERO);
        balancer.failed(&refusing, Failure::Refused, Duration::ZERO);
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
