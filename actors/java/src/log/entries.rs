//! The entries of a log by position, and the format in which they are stored.

use std::collections::BTreeMap;

use bytes::Bytes;
use journal::{Contents, LogError, Stamp, Subject};
use prost::Message;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// Version of [`Change`]. The head node has it, so that an older library refuses a newer log.
const FORMAT: u32 = 1;

/// One write, as an entry of the chassis' log. A snapshot is a change that adds all entries.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Change {
    /// Entries before this position are removed.
    #[prost(uint64, tag = "1")]
    beginning: u64,
    /// The position of this write.
    #[prost(uint64, tag = "2")]
    pub(crate) ending: u64,
    #[prost(btree_map = "uint64, bytes", tag = "3")]
    added: BTreeMap<u64, Bytes>,
    /// The position of a single entry to remove.
    #[prost(uint64, optional, tag = "4")]
    removed: Option<u64>,
}

/// A request to change the log. Each takes the next position.
#[derive(Debug)]
pub(crate) enum Write {
    /// Adds an entry, and removes the one that it replaces.
    Append { data: Bytes, replaces: Option<u64> },
    /// Removes the entry at a position.
    Remove(u64),
    /// Removes all entries before a position.
    Truncate(u64),
}

/// Maximum size of an entry.
const MAX_ENTRY_BYTES: usize = 32 << 20;
/// Maximum size of all entries. The chassis reads at most four times as much, including what the next
/// snapshot will drop.
const MAX_LOG_BYTES: usize = 1 << 30;
/// The size that an entry counts for besides its data, so that empty ones are bounded too.
const ENTRY_OVERHEAD_BYTES: usize = 64;

/// The reason why a write is not valid. Nothing was written.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum Refusal {
    #[error("the entry's {0} bytes exceed the limit of {MAX_ENTRY_BYTES}")]
    TooLarge(usize),
    #[error("the log would exceed its limit of {MAX_LOG_BYTES} bytes: truncate it")]
    Full,
    #[error("position {0} is past the end of the log")]
    PastEnd(u64),
}

/// The reason why positions can't be read, in the words of Apache Mesos.
#[derive(Debug, PartialEq, Eq, Error)]
pub(super) enum BadRange {
    #[error("Bad read range (to < from)")]
    Reversed,
    #[error("Bad read range (truncated position)")]
    Truncated,
    #[error("Bad read range (past end of log)")]
    PastEnd,
}

/// The contents of a log. As in Apache Mesos, position 0 and the positions of truncations have no entry.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Entries {
    beginning: u64,
    ending: u64,
    by_position: BTreeMap<u64, Bytes>,
    /// The sum of the entries' sizes.
    bytes: usize,
}

fn size(data: &Bytes) -> usize {
    data.len() + ENTRY_OVERHEAD_BYTES
}

impl Entries {
    /// Rebuilds the contents from the entries of the chassis' log.
    pub(super) fn replay(stored: &[Vec<u8>]) -> Result<Self, LogError> {
        let mut entries = Self::default();
        for change in stored {
            let change = Change::decode(change.as_slice());
            entries.apply(change.map_err(|error| LogError::Storage(error.to_string()))?);
        }
        Ok(entries)
    }

    /// Returns the first position that was not truncated.
    pub(super) const fn beginning(&self) -> u64 {
        self.beginning
    }

    /// Returns the position of the last write.
    pub(super) const fn ending(&self) -> u64 {
        self.ending
    }

    /// Returns all entries with their positions, in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Bytes)> {
        self.by_position.iter().map(|(at, data)| (*at, data))
    }

    /// Returns the entries between two positions, including both.
    pub(super) fn read(&self, from: u64, to: u64) -> Result<Vec<(u64, Bytes)>, BadRange> {
        if to < from {
            Err(BadRange::Reversed)
        } else if from < self.beginning {
            Err(BadRange::Truncated)
        } else if self.ending < to {
            Err(BadRange::PastEnd)
        } else {
            let entries = self.by_position.range(from..=to);
            Ok(entries.map(|(at, data)| (*at, data.clone())).collect())
        }
    }

    /// Returns the change that carries out a write.
    pub(super) fn prepare(&self, write: Write) -> Result<Change, Refusal> {
        let mut change = Change {
            ending: self.ending.saturating_add(1),
            ..Change::default()
        };
        match write {
            Write::Append { data, .. } if data.len() > MAX_ENTRY_BYTES => {
                return Err(Refusal::TooLarge(data.len()));
            }
            Write::Append { data, replaces } => {
                let replaced = replaces.and_then(|at| self.by_position.get(&at));
                if self.bytes + size(&data) - replaced.map_or(0, size) > MAX_LOG_BYTES {
                    return Err(Refusal::Full);
                }
                change.added.insert(change.ending, data);
                change.removed = replaces;
            }
            Write::Remove(position) => change.removed = Some(position),
            Write::Truncate(to) if to > change.ending => return Err(Refusal::PastEnd(to)),
            Write::Truncate(to) => change.beginning = to,
        }
        Ok(change)
    }

    /// Applies a change. Returns the size of the entries that it has removed.
    pub(super) fn apply(&mut self, change: Change) -> usize {
        let removed = change.removed.and_then(|at| self.by_position.remove(&at));
        let mut freed = removed.as_ref().map_or(0, size);
        self.beginning = self.beginning.max(change.beginning);
        while let Some(first) = self.by_position.first_entry()
            && *first.key() < self.beginning
        {
            freed += size(&first.remove());
        }
        self.bytes += change.added.values().map(size).sum::<usize>();
        self.bytes -= freed;
        self.by_position.extend(change.added);
        self.ending = change.ending;
        freed
    }

    /// Returns the change that turns an empty log into this one.
    pub(super) fn snapshot(&self) -> Change {
        Change {
            beginning: self.beginning,
            ending: self.ending,
            added: self.by_position.clone(),
            removed: None,
        }
    }
}

/// The log as the chassis describes it. No command exports it, since frameworks have their own backups.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Export {
    format: u32,
    cluster: String,
    epoch: u64,
    saved: u64,
    snapshot: Vec<u8>,
}

impl Contents for Export {
    const SUBJECT: &'static Subject = &Subject {
        name: "log",
        daemon: "framework",
        command: "",
        export_format: FORMAT,
        file: "",
        allows_readers: false,
        copy: "",
        compresses_copy: false,
        copier: "",
        folder: "",
        head: "/log",
        node_format: FORMAT,
        former_head: |_| None,
        predecessor: None,
    };

    fn replay(stamp: Stamp, entries: &[Vec<u8>]) -> Result<Self, LogError> {
        Ok(Self {
            format: FORMAT,
            cluster: stamp.cluster,
            epoch: stamp.epoch,
            saved: stamp.saved,
            snapshot: Entries::replay(entries)?.snapshot().encode_to_vec(),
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
        Ok(self.snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(data: impl Into<Bytes>, replaces: Option<u64>) -> Write {
        let data = data.into();
        Write::Append { data, replaces }
    }

    fn write(entries: &mut Entries, write: Write) -> Result<Vec<u8>, Refusal> {
        let change = entries.prepare(write)?;
        entries.apply(change.clone());
        Ok(change.encode_to_vec())
    }

    #[test]
    fn changes_and_snapshots_keep_the_first_format() {
        let mut entries = Entries::default();
        let changes: [(Write, &[u8]); 6] = [
            (append("a", None), b"\x10\x01\x1a\x05\x08\x01\x12\x01a"),
            (append("b", None), b"\x10\x02\x1a\x05\x08\x02\x12\x01b"),
            (append("", None), b"\x10\x03\x1a\x02\x08\x03"),
            (
                append("c", Some(2)),
                b"\x10\x04\x1a\x05\x08\x04\x12\x01c\x20\x02",
            ),
            (Write::Remove(4), b"\x10\x05\x20\x04"),
            (Write::Truncate(2), b"\x08\x02\x10\x06"),
        ];
        let stored = changes.map(|(request, expected)| {
            assert_eq!(write(&mut entries, request).unwrap(), expected);
            expected.to_vec()
        });
        assert_eq!(entries.read(2, 6), Ok(vec![(3, Bytes::new())]));
        assert_eq!(Entries::replay(&stored).unwrap(), entries);
        let snapshot = entries.snapshot().encode_to_vec();
        assert_eq!(snapshot, b"\x08\x02\x10\x06\x1a\x02\x08\x03");
        assert_eq!(Entries::replay(&[snapshot]).unwrap(), entries);
    }

    #[test]
    fn a_full_log_takes_entries_again_after_a_truncation() {
        let mut entries = Entries::default();
        // All entries share this memory.
        let largest = Bytes::from(vec![0; MAX_ENTRY_BYTES]);
        let refusal = loop {
            match entries.prepare(append(largest.clone(), None)) {
                Ok(change) => entries.apply(change),
                Err(refusal) => break refusal,
            };
        };
        assert_eq!((refusal, entries.ending()), (Refusal::Full, 31));
        assert!(entries.prepare(append(largest.clone(), Some(1))).is_ok());
        write(&mut entries, Write::Truncate(2)).unwrap();
        assert!(entries.prepare(append(largest, None)).is_ok());
    }
}
