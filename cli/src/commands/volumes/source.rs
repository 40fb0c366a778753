//! The data of an import: an archive in a file or a pipe, or a folder.

use std::error::Error;
use std::fs::File;
use std::io::{self, BufWriter, IsTerminal as _, Write};
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::thread;

use bytes::Bytes;
use client::agent_client::AgentError;
use extensions::transfers::{MAX_RECORD_BYTES, Usage};
use http::StatusCode;
use rustix::process::geteuid;
use tokio::sync::mpsc;

use super::copying::{self, MAX_WAITING, Progress, report_special_files, size};
use super::name::FoundVolume;
use crate::output::note;

/// The file name that stands for standard input or output.
pub(super) const STANDARD_STREAM: &str = "-";

pub(super) struct Source {
    pub(super) path: PathBuf,
    /// The archive, unless it is a folder.
    archive: Option<File>,
    /// The size of the archive, unless it is in a pipe.
    length: Option<u64>,
    pub(super) owners: Owners,
}

/// The users to whom the imported files will belong.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owners {
    /// Those that they had in a volume.
    Exported,
    /// That of the first task. They now belong to the person who imports them, whose ID means nothing there.
    FirstTask,
    /// Those with the same numbers.
    Numbers,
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
            let is_export = archives::volume::is_export(&file);
            return Ok(Self {
                owners: if is_export || length.is_none() {
                    Owners::Exported
                } else {
                    Owners::Numbers
                },
                path,
                archive: Some(file),
                length,
            });
        }
        let contents = archives::volume::measure(&path.join(".")).map_err(unreadable)?;
        // The folder itself is an entry.
        if contents.entries <= 1 {
            return Err(format!("'{}' is empty. Nothing has changed.", path.display()).into());
        }
        report_special_files(contents);
        let is_own = metadata.uid() == geteuid().as_raw();
        Ok(Self {
            owners: if is_own {
                Owners::FirstTask
            } else {
                Owners::Numbers
            },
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
                None if self.owners == Owners::FirstTask => {
                    archives::volume::pack_ownerless(&self.path.join("."), &mut output)
                }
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

impl Owners {
    /// Says who can write to the files, unless they are as they were.
    pub(super) fn explain(self) {
        let owners = match self {
            Self::Exported => return,
            Self::FirstTask => "The files get the user of the first task that mounts them",
            Self::Numbers => "The files keep the numbers of their owners",
        };
        note(&format!(
            "{owners}. If a program runs as another user and can't write there, change the owner with \
             `mesos exec --new --user root SERVICE -- chown -R USER PATH`."
        ));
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
