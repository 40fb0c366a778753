//! The secrets by which a node proves that a connection, or an address without a port, is its own.
//!
//! The address of a node without a port follows from its public key. It signs each address that it dials, so the node
//! there can't show its handshake to a third one.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use chacha20::ChaCha20Rng;
use ed25519_compact::{KeyPair, PublicKey, Seed, Signature};
use rand::{Rng as _, SeedableRng as _};
use runtime_core::libprocess::{Handshake, Proof};

/// The first byte of an address without a port, as of unique local addresses.
const ADDRESS_PREFIX: u128 = 0xfd << 120;
/// The first four bytes of each key.
const KEY_PREFIX: u128 = 0x5349_474e;

/// A node's secrets. They last until the node restarts, and never leave it.
pub(crate) struct Identity {
    secret: u128,
    /// Set on a node without a port.
    keys: Option<KeyPair>,
}

impl Identity {
    /// Creates an identity. `signs` costs a key pair, which only a node without a port needs.
    pub(crate) fn new(secret: u128, signs: bool) -> Self {
        // As IP addresses, these two purposes are multicast ones, which no node dials. So no token has the same input.
        let key_pair = || {
            KeyPair::from_seed(Seed::new(join(
                [1, 2].map(|it| derive(secret, u128::MAX - it)),
            )))
        };
        let keys = signs.then(key_pair);
        Self { secret, keys }
    }

    /// Returns the handshake of a connection to an address.
    pub(super) fn handshake(&self, to: SocketAddr, serial: u64, has_port: bool) -> Handshake {
        let key = (!has_port).then(|| self.key());
        let mut handshake = Handshake::new(for_address(self.secret, to), serial, key);
        handshake.proof = self.keys.as_ref().map(|keys| Proof {
            dialled: to,
            public_key: *keys.pk,
            signature: *keys.sk.sign(signed_text(to), None),
        });
        handshake
    }

    /// Returns the address of a node without a port.
    pub(crate) fn address(&self) -> SocketAddr {
        address_of(self.key())
    }

    fn key(&self) -> u128 {
        match &self.keys {
            Some(keys) => key_of(&keys.pk),
            None => derive(self.secret, u128::MAX),
        }
    }
}

/// Returns whether a handshake proves that a key is its sender's own.
pub(super) fn is_proved(key: u128, proof: Option<&Proof>) -> bool {
    let Some(proof) = proof else {
        return false;
    };
    let (public_key, text) = (PublicKey::new(proof.public_key), signed_text(proof.dialled));
    key == key_of(&public_key)
        && (public_key.verify(text, &Signature::new(proof.signature))).is_ok()
}

fn signed_text(dialled: SocketAddr) -> String {
    format!("libprocess-two-way {dialled}")
}

fn key_of(public_key: &[u8; 32]) -> u128 {
    with_prefix(first_output(*public_key))
}

fn with_prefix(number: u128) -> u128 {
    KEY_PREFIX << 96 | number >> 32
}

/// Returns the key that stands in for a node's own at a forwarded address. Others can compute it, but nobody can prove it.
pub(super) fn alias_key(key: u128, dialled: SocketAddr) -> u128 {
    with_prefix(for_address(key, dialled))
}

/// Derives a secret's token for one address. It reveals no other address's token.
fn for_address(secret: u128, address: SocketAddr) -> u128 {
    let ip = match address.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    derive(derive(secret, ip.to_bits()), address.port().into())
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

fn derive(secret: u128, purpose: u128) -> u128 {
    first_output(join([secret, purpose]))
}

fn join(numbers: [u128; 2]) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(numbers.map(u128::to_le_bytes).as_flattened());
    bytes
}

/// Returns the first output of ChaCha20 under a key. Unlike `StdRng`, it is the same in all releases.
fn first_output(key: [u8; 32]) -> u128 {
    let mut output = [0; 16];
    ChaCha20Rng::from_seed(key).fill_bytes(&mut output);
    u128::from_le_bytes(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_key_nor_its_alias_is_accepted_without_a_proof() {
        let to = ([10, 0, 0, 1], 7000).into();
        let handshake = Identity::new(1, true).handshake(to, 1, false);
        let (key, proof) = (handshake.key.unwrap(), handshake.proof.as_ref());
        assert!(is_proved(key, proof) && !is_proved(key, None) && !is_proved(7, None));
        assert!(!is_proved(alias_key(key, to), proof) && !is_proved(alias_key(key, to), None));
    }

    /// The bytes are those of test vector 1 in RFC 8439, A.1.
    #[test]
    fn all_releases_derive_the_same_address_from_a_key() {
        let address = "[fd28:bd86:53e5:6a5d:4090:3df1:a0ad:e0b8]:0";
        let bytes = 0x76b8_e0ad_a0f1_3d90_405d_6ae5_5386_bd28_u128.to_be_bytes();
        assert_eq!(digest(0).to_le_bytes(), bytes);
        assert_eq!(address_of(0).to_string(), address);
    }
}
