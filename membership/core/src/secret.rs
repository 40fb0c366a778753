//! Random secrets.

use std::fmt;

use model::host_secret::{derive, hash};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq as _;

/// Number of digits in the name of a certificate.
const ID_DIGITS: usize = 32;

/// A password or a key. `Debug` hides it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// Creates a secret of 160 random bits.
    pub fn random() -> Self {
        Self(hex::encode(rand::random::<[u8; 20]>()))
    }

    /// Returns the text of the secret.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Returns another secret for a purpose, which doesn't reveal this one.
    pub fn derive(&self, purpose: &str) -> Self {
        Self(derive(&self.0, purpose))
    }

    /// Returns a public name for whoever has this secret.
    pub fn id(&self) -> String {
        hash(&self.0).chars().take(ID_DIGITS).collect()
    }

    /// Compares secrets in constant time.
    pub fn matches(&self, other: &Self) -> bool {
        self.0.as_bytes().ct_eq(other.0.as_bytes()).into()
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("****")
    }
}
