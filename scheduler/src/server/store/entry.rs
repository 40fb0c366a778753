//! Entries of the scheduler's log. Each is a list of writes, and a snapshot writes all records.
//!
//! A write is a key and a value, each after its length in four bytes.

use std::collections::BTreeMap;

use journal::LogError;

/// The length that marks a deleted value.
const DELETED: u32 = u32::MAX;

/// Records that borrow from their entries.
pub(super) type Merged<'a> = BTreeMap<&'a str, &'a [u8]>;

/// Appends a write to an entry.
pub(super) fn encode(key: &str, value: Option<&[u8]>, entry: &mut Vec<u8>) {
    for field in [Some(key.as_bytes()), value] {
        entry.extend(field.map_or(DELETED, |it| it.len() as u32).to_be_bytes());
        entry.extend_from_slice(field.unwrap_or_default());
    }
}

/// Returns the records that entries leave.
pub(super) fn merge<'a>(
    entries: impl IntoIterator<Item = &'a Vec<u8>>,
) -> Result<Merged<'a>, LogError> {
    let mut records = Merged::new();
    for (number, entry) in entries.into_iter().enumerate() {
        let damaged = || LogError::Storage(format!("entry {number} is not a list of records"));
        apply(entry, &mut records).ok_or_else(damaged)?;
    }
    Ok(records)
}

/// Returns the entry with all records.
pub(super) fn snapshot(records: &Merged<'_>) -> Vec<u8> {
    let sizes = records.iter().map(|(key, value)| key.len() + value.len());
    let mut entry = Vec::with_capacity(sizes.sum::<usize>() + 2 * size_of::<u32>() * records.len());
    for (key, value) in records {
        encode(key, Some(value), &mut entry);
    }
    entry
}

fn apply<'a>(mut entry: &'a [u8], records: &mut Merged<'a>) -> Option<()> {
    while !entry.is_empty() {
        let key = str::from_utf8(take_field(&mut entry)??).ok()?;
        match take_field(&mut entry)? {
            Some(value) => records.insert(key, value),
            None => records.remove(key),
        };
    }
    Some(())
}

fn take_field<'a>(entry: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    match u32::from_be_bytes(entry.split_off(..4)?.try_into().ok()?) {
        DELETED => Some(None),
        length => Some(Some(entry.split_off(..length as usize)?)),
    }
}
