//! The scheduler's state as the contents of a log, and as `mesos state export` writes it.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{self, SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use journal::{Contents, LogError, Stamp, Subject};
use redb::{ReadTransaction, WriteTransaction};
use scheduler_batch::host::unfinished_batches;
use scheduler_core::proxy;
use scheduler_core::records::{self, Records, SECRET_PREFIX};
use scheduler_core::state::State;
use serde::{Deserialize, Serialize};

use super::keys::is_encrypted;
use super::{Keys, StoreError, entry, former, rehearsal};

/// An exported state. Each scheduler that uses ZooKeeper keeps a copy of the state in this form.
#[derive(Serialize, Deserialize)]
pub struct Export {
    format: u32,
    cluster: String,
    epoch: u64,
    saved: u64,
    /// The SHA-256 of the records, in Base64.
    checksum: String,
    /// The text of each record. That of a secret is its stored form in Base64.
    records: BTreeMap<String, String>,
}

impl Export {
    /// Returns the state. Its secrets have their stored form in place of their values.
    ///
    /// # Errors
    ///
    /// If the export is damaged, or its records are of a newer version.
    pub fn state(&self) -> Result<State, StoreError> {
        if self.checksum != checksum(&self.records) {
            let reason = "the export is damaged: its records don't match their checksum";
            return Err(LogError::Refused(reason.to_owned()).into());
        }
        Ok(records::load(&self.stored_records())?)
    }

    fn stored_records(&self) -> Records {
        let record = |(key, text): (&String, &String)| (key.clone(), text.clone().into_bytes());
        self.records.iter().map(record).collect()
    }

    /// Returns a sentence that names the batches which go on after a restore, if there are any.
    pub fn revived_batches(&self) -> Option<String> {
        let names = unfinished_batches(&self.stored_records());
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        (!names.is_empty()).then(|| {
            format!(
                "These batches go on, also if they were cancelled or removed later: {}. `mesos kill NAME` cancels one.",
                names.join(", ")
            )
        })
    }

    /// Checks that a scheduler with these keys could take this state over.
    ///
    /// # Errors
    ///
    /// If the records are of a newer version, or the keys don't fit a secret.
    pub fn check(&self, keys: &Keys) -> Result<(), StoreError> {
        self.state()?;
        for (key, text) in self.records.iter().filter(|it| records::is_secret(it.0)) {
            keys.open(key, &to_bytes(key, text)?)?;
        }
        Ok(())
    }

    /// Returns the size of its records in bytes.
    pub fn size(&self) -> usize {
        let sizes = self
            .records
            .iter()
            .map(|(key, text)| key.len() + text.len());
        sizes.sum()
    }

    /// Returns the number of users' secrets that are not encrypted. The proxy's key needs no `--secrets_key`.
    pub fn plain_secrets(&self) -> usize {
        let is_users = |key: &str| {
            records::is_secret(key) && key.strip_prefix(SECRET_PREFIX) != Some(proxy::NAME)
        };
        let secrets = self.records.iter().filter(|it| is_users(it.0));
        let is_plain = |text: &String| STANDARD.decode(text).is_ok_and(|it| !is_encrypted(&it));
        secrets.filter(|(_, text)| is_plain(text)).count()
    }

    /// Removes the secrets that no key decrypts, and returns their names.
    ///
    /// # Errors
    ///
    /// If the export is damaged or newer.
    pub fn drop_lost_secrets(&mut self, keys: &Keys) -> Result<Vec<String>, StoreError> {
        // The new checksum must not hide damage.
        self.state()?;
        let mut lost = Vec::new();
        for (key, text) in &self.records {
            if records::is_secret(key) && keys.open(key, &to_bytes(key, text)?).is_err() {
                lost.push(key.clone());
            }
        }
        self.records
            .retain(|key, _| lost.binary_search(key).is_err());
        self.checksum = checksum(&self.records);
        let name = |key: &String| key.strip_prefix(SECRET_PREFIX).unwrap_or(key).to_owned();
        Ok(lost.iter().map(name).collect())
    }

    /// Returns the export for a rehearsal: its definitions and secrets, with nothing that runs or will start by itself.
    ///
    /// # Errors
    ///
    /// If the export is damaged or newer.
    pub fn for_rehearsal(mut self) -> Result<Self, StoreError> {
        // The secrets of that state have their stored form, which is text like all other records.
        let records = records::dump(&rehearsal::idle(self.state()?));
        self.records.clear();
        for (key, value) in records {
            let text = String::from_utf8(value).map_err(|_| damaged(&key))?;
            self.records.insert(key, text);
        }
        self.checksum = checksum(&self.records);
        Ok(self)
    }

    /// Returns the export as a restore stores it, and its state. The scheduler then expects tasks and volumes that it
    /// doesn't know. If there is a current key, all secrets are put under it.
    ///
    /// # Errors
    ///
    /// If the export is damaged or newer, or the keys don't fit.
    pub fn for_restore(mut self, keys: &Keys) -> Result<(Self, State), StoreError> {
        let state = self.state()?;
        let (key, value) = records::restore_mark();
        let text = to_text(&key, &value)?;
        self.records.insert(key, text);
        self.reseal(keys)?;
        Ok((self, state))
    }

    /// Does the same for the last state of a scheduler that has stopped. No later one exists, so nothing is in doubt.
    ///
    /// # Errors
    ///
    /// If the export is damaged or newer, or the keys don't fit.
    pub fn for_move(mut self, keys: &Keys) -> Result<(Self, State), StoreError> {
        let state = self.state()?;
        self.reseal(keys)?;
        Ok((self, state))
    }

    fn reseal(&mut self, keys: &Keys) -> Result<(), StoreError> {
        let all = self.records.iter_mut();
        for (key, text) in all.filter(|it| keys.encrypts() && records::is_secret(it.0)) {
            if let Some(sealed) = keys.reseal(key, &to_bytes(key, text)?)? {
                *text = to_text(key, &sealed)?;
            }
        }
        self.checksum = checksum(&self.records);
        Ok(())
    }
}

impl Contents for Export {
    const SUBJECT: &'static Subject = &Subject {
        name: "state",
        daemon: "scheduler",
        command: "mesos state",
        export_format: 1,
        file: "scheduler.redb",
        allows_readers: true,
        copy: "state_copy",
        compresses_copy: true,
        copier: "state-copier",
        // In the masters' own path, a scheduler's node would count as a master.
        folder: "/scheduler",
        head: "/state",
        node_format: 2,
        former_head: former::parse_head,
        predecessor: None,
    };

    fn replay(stamp: Stamp, entries: &[Vec<u8>]) -> Result<Self, LogError> {
        let mut records = BTreeMap::new();
        for (key, value) in entry::merge(entries)? {
            records.insert(key.to_owned(), to_text(key, value)?);
        }
        Ok(Self {
            format: Self::SUBJECT.export_format,
            cluster: stamp.cluster,
            epoch: stamp.epoch,
            saved: stamp.saved,
            checksum: checksum(&records),
            records,
        })
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            cluster: self.cluster.clone(),
            epoch: self.epoch,
            saved: self.saved,
        }
    }

    fn into_snapshot(self) -> Result<Vec<u8>, LogError> {
        let mut snapshot = Vec::new();
        for (key, text) in self.records {
            entry::encode(&key, Some(&to_bytes(&key, &text)?), &mut snapshot);
        }
        Ok(snapshot)
    }

    fn is_blank(&self) -> bool {
        self.records.is_empty()
    }

    fn read_former_file(file: &ReadTransaction) -> Result<Option<Vec<u8>>, redb::Error> {
        former::read_file(file)
    }

    fn mark_file(file: &WriteTransaction) -> Result<(), redb::Error> {
        former::mark_file(file)
    }
}

fn to_text(key: &str, value: &[u8]) -> Result<String, LogError> {
    match records::is_secret(key) {
        true => Ok(STANDARD.encode(value)),
        false => String::from_utf8(value.to_vec()).map_err(|_| damaged(key)),
    }
}

fn to_bytes(key: &str, text: &str) -> Result<Vec<u8>, LogError> {
    match records::is_secret(key) {
        true => STANDARD.decode(text).map_err(|_| damaged(key)),
        false => Ok(text.as_bytes().to_vec()),
    }
}

fn damaged(key: &str) -> LogError {
    LogError::Storage(format!("the record '{key}' is damaged"))
}

fn checksum(records: &BTreeMap<String, String>) -> String {
    let mut hash = digest::Context::new(&SHA256);
    for text in records.iter().flat_map(|(key, text)| [key, text]) {
        hash.update(&(text.len() as u64).to_be_bytes());
        hash.update(text.as_bytes());
    }
    STANDARD.encode(hash.finish())
}
