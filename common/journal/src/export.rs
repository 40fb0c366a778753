//! Reads the contents of a log without taking it over.

use std::borrow::Cow;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use ::zookeeper::ZooKeeper;
use daemon::flags::ZkUrl;
use daemon::text_file;
use flate2::bufread::GzDecoder;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

use crate::log::MAX_LOG_BYTES;
use crate::zookeeper::Nodes;
use crate::{Contents, LogError, RedbLog, Stamp, Subject};

/// The first bytes of a gzip file.
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

/// The reason why an export can't be parsed.
#[derive(Debug, Error)]
pub(crate) enum ParseError {
    #[error("{0}")]
    Damaged(String),
    #[error(transparent)]
    Newer(#[from] daemon::release::NewerFormat),
}

/// Reads the log of the daemons with `--zk=url`. Returns `None` if there is none. `now` is the time in
/// seconds since 1970.
///
/// # Errors
///
/// If the log can't be read.
pub async fn from_zookeeper<C: Contents>(
    zookeeper: &dyn ZooKeeper,
    url: &ZkUrl,
    now: u64,
) -> Result<Option<C>, LogError> {
    let nodes = Nodes::connect(zookeeper, url, C::SUBJECT).await?;
    let found = nodes.read_log_if(|_| true).await?;
    let replay =
        |(head, entries): (crate::zookeeper::Head, Vec<_>)| C::replay(head.stamp(now), &entries);
    found.map(replay).transpose()
}

/// Reads an export, the file of a daemon without ZooKeeper, or a daemon's work directory. `now` is the
/// time in seconds since 1970.
///
/// # Errors
///
/// If the contents can't be read, or if the directory has both a file and a copy, or neither.
pub fn from_path<C: Contents>(path: &Path, now: u64) -> Result<C, LogError> {
    let path = match path.is_dir() {
        true => &find_in(path, C::SUBJECT)?,
        false => path,
    };
    if path.extension().is_none_or(|extension| extension != "redb") {
        let text = std::fs::read(path).map_err(|error| LogError::open(path, error))?;
        return parse(&text, C::SUBJECT).map_err(|reason| LogError::open(path, reason));
    }
    let entries = RedbLog::<C>::read(path)?;
    let stamp = Stamp {
        cluster: String::new(),
        epoch: 1,
        saved: now,
    };
    let contents = C::replay(stamp, &entries)?;
    if entries.is_empty() || contents.is_blank() {
        let reason = format!("no {} has used it yet", C::SUBJECT.daemon);
        return Err(LogError::open(path, reason));
    }
    Ok(contents)
}

/// Parses an export, or some of its fields. It may be compressed with gzip.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8], subject: &Subject) -> Result<T, ParseError> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let mut text = Cow::Borrowed(bytes);
    if bytes.starts_with(GZIP_MAGIC) {
        let mut plain = Vec::new();
        let read = GzDecoder::new(bytes)
            .take(MAX_LOG_BYTES)
            .read_to_end(&mut plain);
        read.map_err(|error| ParseError::Damaged(format!("it is damaged: {error}")))?;
        text = Cow::Owned(plain);
    }
    let text = text_file::decode(&text);
    let Subject { name, daemon, .. } = subject;
    let foreign = |error| {
        ParseError::Damaged(format!(
            "it is damaged, or not an export of a {daemon}'s {name}: {error}"
        ))
    };
    let Format { format } = serde_json::from_str(&text).map_err(foreign)?;
    daemon::release::check_format(format, subject.export_format)?;
    serde_json::from_str(&text).map_err(foreign)
}

/// Returns the path of the only file or copy in a work directory.
fn find_in(work_dir: &Path, subject: &Subject) -> Result<PathBuf, LogError> {
    let (own, copy) = (work_dir.join(subject.file), work_dir.join(subject.copy));
    let Subject { name, daemon, .. } = subject;
    let reason = match (own.exists(), copy.exists()) {
        (true, false) => return Ok(own),
        (false, true) => return Ok(copy),
        (false, false) => format!("there is no {name} of a {daemon} in this directory"),
        (true, true) => format!(
            "there are two versions of the {name} in this directory. Give the path of the right one: \
             {} if the {daemon} uses ZooKeeper, otherwise {}",
            copy.display(),
            own.display()
        ),
    };
    Err(LogError::open(work_dir, reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example::Notes;

    #[test]
    fn an_export_may_have_a_byte_order_mark() {
        let notes = Notes::new("café", 1);
        let text = format!("\u{feff}{}\r\n", serde_json::to_string(&notes).unwrap());
        let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(parse::<Notes>(bytes, Notes::SUBJECT).unwrap(), notes);
        }
    }

    #[test]
    fn a_work_directory_with_a_file_and_a_copy_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let refusal = || {
            from_path::<Notes>(folder.path(), 0)
                .unwrap_err()
                .to_string()
        };
        assert!(refusal().contains("there is no registry"), "{}", refusal());

        drop(RedbLog::<Notes>::open(folder.path()).unwrap());
        assert!(refusal().contains("no master has used it"), "{}", refusal());
        let (copy, notes) = (folder.path().join("registry_copy"), Notes::new("copied", 1));
        std::fs::write(&copy, serde_json::to_vec(&notes).unwrap()).unwrap();
        assert!(refusal().contains("there are two"), "{}", refusal());
        assert_eq!(from_path(&copy, 0), Ok(notes));
    }
}
