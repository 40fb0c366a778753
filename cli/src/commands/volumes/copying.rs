//! Streams an archive to an agent, and shows the progress of a copy.

use std::cell::Cell;
use std::error::Error;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::volume_client::VolumeClient;
use extensions::transfers::{Contents, Losses};
use futures_util::stream;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::output::note;

/// Number of pieces of an archive that can wait.
pub(super) const MAX_WAITING: usize = 8;
/// Time for which an agent may take no data.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Time for an agent to write the last data through to its disk, and to delete the former files.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// Time between two updates of the progress on a terminal.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(250);
/// Time between two lines of progress in a log.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The progress of a copy, which is shown on standard error.
pub(super) struct Progress {
    /// The expected size, if it is known.
    total: Option<u64>,
    done: Cell<u64>,
    started: Instant,
    shown: Cell<Instant>,
    is_terminal: bool,
}

impl Progress {
    pub(super) fn new(total: Option<u64>) -> Self {
        Self {
            total,
            done: Cell::new(0),
            started: Instant::now(),
            shown: Cell::new(Instant::now()),
            is_terminal: io::stderr().is_terminal(),
        }
    }

    pub(super) fn add(&self, piece: &[u8]) {
        self.done.set(self.done.get() + piece.len() as u64);
        let interval = if self.is_terminal {
            TERMINAL_INTERVAL
        } else {
            LOG_INTERVAL
        };
        if self.shown.get().elapsed() >= interval {
            self.shown.set(Instant::now());
            self.show(if self.is_terminal { "\x1b[K\r" } else { "\n" }, self.total);
        }
    }

    /// Shows the final amount.
    pub(super) fn finish(&self) {
        self.show(
            if self.is_terminal { "\x1b[K\n" } else { "\n" },
            Some(self.done.get()),
        );
    }

    fn show(&self, end: &str, total: Option<u64>) {
        let done = self.done.get();
        let share = total.map(|it| it.max(done).max(1));
        let share = share.map(|it| format!(" of {} ({} %)", size(it), done * 100 / it));
        let rate = done as f64 / self.started.elapsed().as_secs_f64().max(0.001);
        let (done, share, rate) = (size(done), share.unwrap_or_default(), size(rate as u64));
        let _ = write!(io::stderr(), "Copied {done}{share}, {rate}/s{end}");
    }
}

impl Drop for Progress {
    /// Makes room for an error message.
    fn drop(&mut self) {
        if self.is_terminal {
            let _ = write!(io::stderr(), "\x1b[K");
        }
    }
}

pub(super) fn size(bytes: u64) -> String {
    webui::format::bytes(bytes as f64)
}

/// Imports the pieces that `next` returns into a volume. Fails if either side fails.
pub(super) async fn import(
    volume: &VolumeClient,
    may_replace: bool,
    progress: &Progress,
    mut next: impl AsyncFnMut() -> Result<Option<Bytes>, Box<dyn Error>>,
) -> Result<(), Box<dyn Error>> {
    let (pieces, mut waiting) = mpsc::channel(MAX_WAITING);
    let archive = stream::poll_fn(move |context| waiting.poll_recv(context));
    let importing = volume.import(archive, may_replace);
    tokio::pin!(importing);
    let sending = async move {
        while let Some(piece) = next().await? {
            progress.add(&piece);
            let sent = timeout(STALL_TIMEOUT, pieces.send(piece)).await;
            // The agent has closed the connection, and its response says why.
            if sent.map_err(|_| "the agent takes no more data")?.is_err() {
                break;
            }
        }
        Ok::<_, Box<dyn Error>>(())
    };
    let lost = tokio::select! {
        biased;
        sent = sending => {
            sent?;
            let response = timeout(COMPLETION_TIMEOUT, &mut importing).await;
            response.map_err(|_| "the agent has not confirmed the import")??
        }
        refused = &mut importing => refused?,
    };
    progress.finish();
    report_losses(lost);
    Ok(())
}

fn report_losses(lost: Losses) {
    for (count, text) in [
        (
            lost.setuid_bits,
            "Files of other owners than your team's user that have lost their setuid or setgid bit",
        ),
        (
            lost.owners,
            "Files that now belong to the agent's user, since that is not root",
        ),
        (lost.attributes, "Extended attributes that were not set"),
        (lost.devices, "Devices that are left out"),
    ] {
        if count > 0 {
            note(&format!("{text}: {count}"));
        }
    }
}

/// Tells of the files that no archive has.
pub(super) fn report_special_files(contents: Contents) {
    if contents.special_files > 0 {
        note(&format!(
            "Sockets and devices that are left out: {}",
            contents.special_files
        ));
    }
}
