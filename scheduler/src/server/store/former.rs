//! The stores of releases in which the scheduler had a log of its own.
//!
//! Their writes were encoded as today's entries are. Both stores migrate in one step, after which
//! those releases refuse them.

use journal::FormerHead;
use redb::{ReadTransaction, ReadableTable as _, TableDefinition, TableError, WriteTransaction};
use scheduler_core::records::HEADER_KEY;
use serde::Deserialize;

use super::entry;

/// The table that had the records.
const RECORDS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("records");

/// The only record in that table of today's files. Earlier releases take it for the header of a newer
/// state. It is also the version of the file: a later format must change it.
const MARK: &[u8] = br#"{"format":100,"framework_id":null}"#;

/// Parses the head node, if it has the former format.
pub(super) fn parse_head(data: &[u8]) -> Option<FormerHead> {
    #[derive(Deserialize)]
    struct Head {
        format: u32,
        epoch: u64,
        log_epoch: u64,
        first: u64,
        end: u64,
    }
    let head: Head = serde_json::from_slice(data).ok()?;
    (head.format == 1).then(|| FormerHead {
        epoch: head.epoch,
        prefix: head.log_epoch.to_string(),
        numbers: head.first..head.end,
    })
}

/// Returns the records of a file as one entry, if it has the former format.
pub(super) fn read_file(file: &ReadTransaction) -> Result<Option<Vec<u8>>, redb::Error> {
    let table = match file.open_table(RECORDS) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(None),
        table => table?,
    };
    if table.get(HEADER_KEY)?.is_some_and(|it| it.value() == MARK) {
        return Ok(None);
    }
    let mut all = Vec::new();
    for record in table.iter()? {
        let (key, value) = record?;
        entry::encode(key.value(), Some(value.value()), &mut all);
    }
    Ok(Some(all))
}

/// Makes earlier releases refuse a file.
pub(super) fn mark_file(file: &WriteTransaction) -> Result<(), redb::Error> {
    file.open_table(RECORDS)?.insert(HEADER_KEY, MARK)?;
    Ok(())
}
