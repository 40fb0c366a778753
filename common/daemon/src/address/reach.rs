//! Whether other machines need a daemon that has no `--ip`, and whose `--master` or `--zk` names no other machine.

use std::net::IpAddr;

use super::identity::{EarlierReach, Identity, addresses_of, apaches_address};
use super::{choice, is_here};
use crate::flags::Flags;

/// The machines that can reach a daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// Only this machine needs the daemon.
    Loopback,
    /// Other machines need the daemon. The address is a loopback one while this machine has no network.
    Network(IpAddr),
}

/// The settings that can show that other machines take part.
pub(super) struct Settings<'a> {
    pub(super) flags: &'a Flags,
    /// Whether `--ip` is `auto`, rather than missing.
    pub(super) is_auto: bool,
    pub(super) advertise_ip: Option<IpAddr>,
    pub(super) hostname: Option<&'a str>,
}

impl Settings<'_> {
    /// Decides where to listen. An upgrade changes nothing: it neither cuts a master off from its agents, nor opens a
    /// daemon that was on loopback.
    pub(super) fn reach(&self, identity: Option<&Identity>) -> Reach {
        let routed = choice::default_route();
        match identity.map_or(EarlierReach::Absent, |identity| identity.earlier_reach) {
            EarlierReach::Unrecorded if self.is_auto || routed.is_loopback() => Reach::Loopback,
            EarlierReach::Unrecorded => Reach::Network(routed),
            EarlierReach::Network if !self.is_auto => Reach::Network(routed),
            EarlierReach::Loopback => Reach::Loopback,
            EarlierReach::Absent | EarlierReach::Network => {
                let named = self.named_addresses(identity);
                if named.is_empty() && !self.has_peers() {
                    return Reach::Loopback;
                }
                // Behind NAT, the named address is not one of this machine.
                let own = named.into_iter().find(|ip| choice::is_own(*ip));
                // A private network may have no default route.
                let by_name = || routed.is_loopback().then(apaches_address).flatten();
                Reach::Network(own.or_else(by_name).unwrap_or(routed))
            }
        }
    }

    /// Returns the addresses beyond loopback under which the daemon is to be known. A `--hostname` that doesn't resolve
    /// is only a label.
    fn named_addresses(&self, identity: Option<&Identity>) -> Vec<IpAddr> {
        let mut named: Vec<_> = self.advertise_ip.into_iter().collect();
        if let Some(name) = self.hostname {
            named.extend(addresses_of(name).filter(IpAddr::is_ipv4));
            // DNS may be down.
            if named.is_empty() {
                named.extend(identity.and_then(|identity| identity.first_address(name)));
            }
        }
        named.retain(|ip| !ip.is_loopback());
        named
    }

    /// Returns whether there are further masters or schedulers. Each master may use the ZooKeeper server beside it.
    fn has_peers(&self) -> bool {
        // Not every daemon has these flags.
        let quorum: Option<usize> = self.flags.get("quorum").unwrap_or_default();
        let zk: Option<String> = self.flags.get("zk").unwrap_or_default();
        quorum.is_some_and(|quorum| quorum > 1) || zk.is_some_and(|zk| !is_here(&zk))
    }
}
