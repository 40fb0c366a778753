//! The addresses of a cluster's machines, by which ports tell them from strangers.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// A set of addresses as sorted ranges, since machines mostly have consecutive ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineAddresses(Vec<(IpAddr, IpAddr)>);

impl MachineAddresses {
    /// Returns the first and the last address of each range.
    pub fn ranges(&self) -> &[(IpAddr, IpAddr)] {
        &self.0
    }

    /// Returns whether a machine has this address.
    pub fn contains(&self, address: IpAddr) -> bool {
        let position = self.0.partition_point(|(_, last)| *last < address);
        (self.0.get(position)).is_some_and(|(first, _)| *first <= address)
    }
}

impl FromIterator<IpAddr> for MachineAddresses {
    fn from_iter<I: IntoIterator<Item = IpAddr>>(addresses: I) -> Self {
        let mut sorted: Vec<_> = addresses.into_iter().collect();
        sorted.sort_unstable();
        let touches = |one: &IpAddr, next: &IpAddr| match (one, next) {
            (IpAddr::V4(one), IpAddr::V4(next)) => next.to_bits() - one.to_bits() <= 1,
            _ => one == next,
        };
        let runs = sorted.chunk_by(touches);
        Self(
            runs.filter_map(|run| Some((*run.first()?, *run.last()?)))
                .collect(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_addresses_form_one_range_and_admit_no_other() {
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        let own = ["10.0.0.2", "10.0.0.1", "10.0.0.2", "10.0.0.4", "fd00::1"].map(address);
        let machines: MachineAddresses = own.into_iter().collect();
        assert_eq!(machines.ranges().len(), 3);
        assert!(own.into_iter().all(|own| machines.contains(own)));
        for stranger in ["10.0.0.0", "10.0.0.3", "10.0.0.5", "fd00::2"] {
            assert!(!machines.contains(address(stranger)), "{stranger}");
        }
    }
}
