//! The data of an import: an archive in a file or a pipe, or a folder.

use std::error::Error;
use std::fs::File;
use std::io::{self, BufWriter, IsTerminal as _, Write};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::thread;

use bytes::Bytes;
use client::agent_client::AgentError;
use http::StatusCode;
use tokio::sync::mpsc;
use transfers::{MAX_RECORD_BYTES, Usage};

use super::copying::{self, MAX_WAITING, Progress, report_special_files, size};
use super::name::FoundVolume;

/// The file name that stands for standard input or output.
pub(super) const STANDARD_STREAM: &str = "-";

pub(super) struct Source {
    pub(super) path: PathBuf,
    /// The archive, unless it is a folder.
    archive: Option<File>,
    /// The size of the archive, unless it is in a pipe.
    length: Option<u64>,
}

/// Passes what is written to it on in pieces, no faster than they are taken.
struct Pieces(mpsc::Sender<io::Result<Bytes>>);

impl Source {
    pub(super) fn open(path: &Path) -> Result<Self, Box<dyn Error>> {
        let unreadable = |error| format!("Can't read '{}': {error}", path.display());
        let file = if path != Path::new(STANDARD_STREAM) {
            File::open(path).map_err(unreadable)?
        } else if io::stdin().is_terminal() {
            return Err(
                "An archive is not read from a terminal. Name a file, or use a pipe.".into(),
            );
        } else {
            File::from(io::stdin().as_fd().try_clone_to_owned()?)
        };
        let metadata = file.metadata()?;
        if !metadata.is_dir() {
            let (path, length) = (
                path.to_owned(),
                metadata.is_file().then_some(metadata.len()),
            );
            return Ok(Self {
                path,
                archive: Some(file),
                length,
            });
        }
        let contents = archives::volume::measure(&path.join(".")).map_err(unreadable)?;
        report_special_files(contents);
        Ok(Self {
            path: path.to_owned(),
            archive: None,
            length: Some(contents.archive_bytes),
        })
    }

    /// Fills a volume. `usage` is its state before.
    pub(super) async fn import(
        self,
        volume: &FoundVolume,
        usage: Usage,
        may_replace: bool,
    ) -> Result<(), String> {
        let (file, length) = (self.path.display().to_string(), self.length);
        let (mut pieces, progress) = (self.read_in_background(), Progress::new(length));
        let next = async || Ok(pieces.recv().await.transpose()?);
        let Err(error) = copying::import(&volume.client, may_replace, &progress, next).await else {
            return Ok(());
        };
        let mut message = format!("Can't import '{file}' into {}: {error}.", volume.title);
        if let Some(AgentError::Refused { status, .. }) = error.downcast_ref()
            && [StatusCode::CONFLICT, StatusCode::UNPROCESSABLE_ENTITY].contains(status)
        {
            message += " Nothing has changed.";
        }
        if length.is_some_and(|it| it > usage.room_bytes) {
            let (room, whole) = (size(usage.room_bytes), size(usage.size_bytes));
            message += &if usage.size_bytes == u64::MAX {
                format!(" The volume's disk has room for {room}.")
            } else {
                format!(" The volume's size is {whole}, and its disk has room for {room} of that.")
            };
        }
        Err(message)
    }

    /// Reads the archive, or packs the folder, on another thread.
    fn read_in_background(self) -> mpsc::Receiver<io::Result<Bytes>> {
        let (sender, pieces) = mpsc::channel(MAX_WAITING);
        thread::spawn(move || {
            let mut output = BufWriter::with_capacity(MAX_RECORD_BYTES, Pieces(sender.clone()));
            let written = match self.archive {
                Some(mut archive) => io::copy(&mut archive, &mut output).map(drop),
                None => archives::volume::pack(&self.path.join("."), &mut output),
            };
            if let Err(error) = written.and_then(|()| output.flush()) {
                // The import may have ended already.
                let _ = sender.blocking_send(Err(error));
            }
        });
        pieces
    }
}

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map(|()| bytes.len())
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
