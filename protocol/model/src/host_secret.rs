//! Secrets that are valid at one host only.
//!
//! An agent must check logins, but whoever takes its machine over must not learn them. So clients send it a secret
//! that is derived from theirs and the agent's address, and the agent stores only a hash of that.

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::{Digest as _, Sha256};

/// Returns the secret that stands for `secret` at the host with this address.
pub fn derive(secret: &str, host: &str) -> String {
    // HMAC takes keys of any length.
    Hmac::<Sha256>::new_from_slice(secret.as_bytes()).map_or_else(
        |_| String::new(),
        |hmac| hex::encode(hmac.chain_update(host).finalize().into_bytes()),
    )
}

/// Returns the SHA-256 hash of a text. It hides only secrets that are random.
pub fn hash(text: &str) -> String {
    hex::encode(Sha256::digest(text))
}
