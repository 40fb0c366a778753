//! Encrypts the records of secrets. Nodes in ZooKeeper can be read by all its clients.
//!
//! A secret's value begins with a byte that tells whether it is encrypted. If so, a nonce and the
//! result of AES-256-GCM follow.

use std::error::Error;
use std::path::Path;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::digest::{SHA256, digest};
use scheduler_core::records::{self, Records, Write};

use super::StoreError;
use super::entry::Merged;

const PLAIN: u8 = 0;
const ENCRYPTED: u8 = 1;

/// Minimum length of a key.
const MIN_KEY_BYTES: usize = 32;

/// The key with which secrets are stored, and the one with which they may have been.
#[derive(Clone, Default)]
pub struct Keys {
    current: Option<Vec<u8>>,
    previous: Option<Vec<u8>>,
}

impl Keys {
    /// Derives the keys from texts.
    pub fn new(current: Option<&str>, previous: Option<&str>) -> Self {
        let derive = |text: &str| digest(&SHA256, text.as_bytes()).as_ref().to_vec();
        Self {
            current: current.map(derive),
            previous: previous.map(derive),
        }
    }

    /// Reads the files of `--secrets_key` and `--previous_secrets_key`.
    ///
    /// # Errors
    ///
    /// If a file can't be read, or there is no current key of sufficient length.
    pub fn read(current: Option<&Path>, previous: Option<&Path>) -> Result<Self, Box<dyn Error>> {
        let current = current.map(daemon::read_secret).transpose()?;
        let previous = previous.map(daemon::read_secret).transpose()?;
        match &current {
            Some(key) if key.len() < MIN_KEY_BYTES => Err(
                "--secrets_key is too short: create it with `head -c 32 /dev/urandom | base64`"
                    .into(),
            ),
            None if previous.is_some() => {
                Err("--previous_secrets_key needs the new key as --secrets_key".into())
            }
            _ => Ok(Self::new(current.as_deref(), previous.as_deref())),
        }
    }

    /// Returns whether secrets are stored encrypted.
    pub const fn encrypts(&self) -> bool {
        self.current.is_some()
    }

    /// Returns the stored form of a secret's value.
    pub(super) fn seal(&self, name: &str, value: &[u8]) -> Result<Vec<u8>, StoreError> {
        seal(self.current.as_deref(), name, value).ok_or_else(|| StoreError::Key(name.to_owned()))
    }

    /// Returns a secret's value, and whether it is stored as the current key would store it.
    pub(super) fn open(&self, name: &str, sealed: &[u8]) -> Result<(Vec<u8>, bool), StoreError> {
        if let Some(value) = open(self.current.as_deref(), name, sealed) {
            return Ok((value, is_encrypted(sealed) == self.encrypts()));
        }
        let value = open(self.previous.as_deref(), name, sealed);
        Ok((
            value.ok_or_else(|| StoreError::Key(name.to_owned()))?,
            false,
        ))
    }

    /// Returns the records with the values of their secrets, and the writes that put all secrets under
    /// the current key.
    pub(super) fn open_all(&self, stored: Merged<'_>) -> Result<(Records, Vec<Write>), StoreError> {
        let (mut records, mut writes) = (Records::new(), Vec::new());
        for (key, value) in stored {
            let (value, is_current) = match records::is_secret(key) {
                true => self.open(key, value)?,
                false => (value.to_vec(), true),
            };
            if !is_current {
                let (key, value) = (key.to_owned(), Some(value.clone()));
                writes.push(Write { key, value });
            }
            records.insert(key.to_owned(), value);
        }
        Ok((records, writes))
    }

    /// Returns a secret's stored form under the current key, or `None` if it has that already.
    pub(super) fn reseal(&self, name: &str, sealed: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let (value, is_current) = self.open(name, sealed)?;
        (!is_current).then(|| self.seal(name, &value)).transpose()
    }
}

/// Returns whether the stored form of a secret is encrypted.
pub(super) fn is_encrypted(sealed: &[u8]) -> bool {
    sealed.first() == Some(&ENCRYPTED)
}

fn seal(key: Option<&[u8]>, name: &str, value: &[u8]) -> Option<Vec<u8>> {
    let Some(key) = key else {
        return Some([&[PLAIN], value].concat());
    };
    let (key, mut text) = (
        RandomizedNonceKey::new(&AES_256_GCM, key).ok()?,
        value.to_vec(),
    );
    let nonce = key
        .seal_in_place_append_tag(Aad::from(name), &mut text)
        .ok()?;
    let nonce: &[u8; NONCE_LEN] = nonce.as_ref();
    Some([&[ENCRYPTED][..], nonce, &text].concat())
}

fn open(key: Option<&[u8]>, name: &str, sealed: &[u8]) -> Option<Vec<u8>> {
    match sealed.split_first()? {
        (&PLAIN, value) => Some(value.to_vec()),
        (&ENCRYPTED, rest) => {
            let (nonce, text) = rest.split_first_chunk::<NONCE_LEN>()?;
            let (key, mut text) = (
                RandomizedNonceKey::new(&AES_256_GCM, key?).ok()?,
                text.to_vec(),
            );
            let value = key
                .open_in_place(Nonce::from(nonce), Aad::from(name), &mut text)
                .ok()?;
            Some(value.to_vec())
        }
        _ => None,
    }
}
