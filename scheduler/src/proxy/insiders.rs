//! Tells the cluster's machines and this machine's containers from strangers.

use std::cell::RefCell;
use std::net::IpAddr;
use std::time::Duration;

use extensions::machine_addresses::MachineAddresses;
use ipnet::IpNet;
use tokio::time::Instant;

use super::interfaces::local_networks;

/// Minimum time between two readings of the interfaces, which each unknown client would cause.
const READ_INTERVAL: Duration = Duration::from_millis(100);

/// The clients that an internal port answers.
#[derive(Default)]
pub(super) struct Insiders {
    pub(super) machines: RefCell<MachineAddresses>,
    /// This machine's networks, and the time at which they were read.
    local: RefCell<Option<(Vec<IpNet>, Instant)>>,
}

impl Insiders {
    pub(super) fn include(&self, client: IpAddr) -> bool {
        let client = client.to_canonical();
        if client.is_loopback() || self.machines.borrow().contains(client) {
            return true;
        }
        let is_in = |networks: &[IpNet]| networks.iter().any(|network| network.contains(&client));
        let mut local = self.local.borrow_mut();
        // The first container has just created its bridge.
        local.take_if(|(networks, read)| !is_in(networks) && read.elapsed() >= READ_INTERVAL);
        is_in(
            &local
                .get_or_insert_with(|| (local_networks(), Instant::now()))
                .0,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_machines_and_this_one_are_inside() {
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        let insiders = Insiders::default();
        (insiders.machines).replace([address("203.0.113.1")].into_iter().collect());
        for client in ["203.0.113.1", "::ffff:203.0.113.1", "127.0.0.2"] {
            assert!(insiders.include(address(client)), "{client}");
        }
        assert!(!insiders.include(address("203.0.113.2")));
    }
}
