//! The secrets by which a node proves that a connection, or an address without a port, is its own.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use chacha20::ChaCha20Rng;
use rand::{Rng as _, SeedableRng as _};

/// The first byte of an address without a port, as of unique local addresses.
const ADDRESS_PREFIX: u128 = 0xfd << 120;

/// A node's secret. It lasts until the node restarts, and never leaves it.
#[derive(Clone, Copy)]
pub(crate) struct Identity(pub(crate) u128);

impl Identity {
    /// Returns the token of the connections to an address. It tells nothing about those for other addresses.
    pub(super) fn token(self, to: SocketAddr) -> u128 {
        let ip = match to.ip() {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        derive(derive(self.0, ip.to_bits()), to.port().into())
    }

    /// Returns the key that a node without a port shows to the nodes that it connects to.
    pub(super) fn key(self) -> u128 {
        // As an IP address, these bits are a multicast one. So no token is derived from the same number.
        derive(self.0, u128::MAX)
    }

    /// Returns the address of a node without a port.
    pub(crate) fn address(self) -> SocketAddr {
        address_of(self.key())
    }
}

/// Returns the address of the node that has this key. The key can't be found from the address.
pub(super) fn address_of(key: u128) -> SocketAddr {
    let ip = Ipv6Addr::from_bits(ADDRESS_PREFIX | digest(key) >> 8);
    SocketAddr::new(ip.into(), 0)
}

/// Returns a number by which a secret is recognized, but not disclosed.
pub(super) fn digest(secret: u128) -> u128 {
    derive(secret, 0)
}

/// Returns the first output of ChaCha20 under a key of both numbers. Unlike `StdRng`, it is the same in all releases.
fn derive(secret: u128, purpose: u128) -> u128 {
    let (mut seed, mut output) = ([0; 32], [0; 16]);
    seed.copy_from_slice([secret.to_le_bytes(), purpose.to_le_bytes()].as_flattened());
    ChaCha20Rng::from_seed(seed).fill_bytes(&mut output);
    u128::from_le_bytes(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes are those of test vector 1 in RFC 8439, A.1.
    #[test]
    fn all_releases_derive_the_same_address_from_a_key() {
        let address = "[fd28:bd86:53e5:6a5d:4090:3df1:a0ad:e0b8]:0";
        let bytes = 0x76b8_e0ad_a0f1_3d90_405d_6ae5_5386_bd28_u128.to_be_bytes();
        assert_eq!(digest(0).to_le_bytes(), bytes);
        assert_eq!(address_of(0).to_string(), address);
    }
}
