//! The choice of an instance for a connection. Pure.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// Time for which an instance that has refused a connection is tried only after all others.
const PENALTY: Duration = Duration::from_secs(5);

/// The `host:port` of an instance.
pub(super) type Address = Rc<str>;

/// The instances behind one port, which get connections in turn.
#[derive(Debug, Default)]
pub(super) struct Balancer {
    addresses: Vec<Address>,
    /// The end of the penalty of each instance that has refused a connection.
    penalties: BTreeMap<Address, Duration>,
    /// The index after that of the latest choice.
    next: usize,
}

impl Balancer {
    pub(super) fn replace(&mut self, addresses: Vec<Address>) {
        self.penalties.retain(|it, _| addresses.contains(it));
        self.addresses = addresses;
    }

    pub(super) fn count(&self) -> usize {
        self.addresses.len()
    }

    /// Returns the next instance for a connection that has `tried` others, or `None` if none is left.
    pub(super) fn choose(&mut self, tried: &[Address], now: Duration) -> Option<Address> {
        let all = self.addresses.iter().enumerate();
        let in_turn = all.clone().skip(self.next).chain(all.take(self.next));
        let mut untried = in_turn.filter(|(_, it)| !tried.contains(it));
        let is_sound = |it: &Address| self.penalties.get(it).is_none_or(|end| *end <= now);
        let sound = untried.clone().find(|(_, it)| is_sound(it));
        let (index, address) = sound.or_else(|| untried.next())?;
        let address = Rc::clone(address);
        self.next = index + 1;
        Some(address)
    }

    /// Records that an instance has not accepted a connection.
    pub(super) fn failed(&mut self, address: &Address, now: Duration) {
        if self.addresses.contains(address) {
            self.penalties.insert(Rc::clone(address), now + PENALTY);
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
                refusing.iter().for_each(|it| balancer.failed(it, now));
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
}
