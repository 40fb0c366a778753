//! Writes the log of a batch and collects its output, beside the actor.
//!
//! Both follow the stored results, and begin with those of earlier processes. So after a crash at any
//! point, the next process leaves each command once in the log, and its output in the folder.

mod namesake;
mod output;
mod results;
mod table;

use std::error::Error;
use std::fs::File;
use std::io::{self, BufWriter, Read as _, Write as _};
use std::path::{Path, PathBuf};

use client::cluster::Cluster;
use daemon::flags::Flags;
use daemon::interrupted;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{JoinHandle, spawn_local};
use tracing::warn;

pub use self::output::{Folder, Gap};
pub use self::results::Pattern;
pub use self::table::Table;
use crate::batch_log::{HEAD, MARK, Record};

/// The places that `--log` and `--output` name.
#[derive(Default)]
pub(crate) struct Destinations {
    log: Option<Log>,
    folder: Option<Folder>,
    keeps_order: bool,
    /// Whether an earlier process has worked on this batch.
    is_resumed: bool,
}

/// The work that is going on. Each part fails with a text for the user.
#[derive(Default)]
pub(crate) struct Collection {
    log: Option<JoinHandle<Result<(), String>>>,
    output: Option<JoinHandle<Result<(), String>>>,
}

struct Log {
    path: PathBuf,
    file: BufWriter<File>,
}

impl Destinations {
    /// Checks that both can be written. Their content stays as it is.
    pub(crate) fn open(flags: &Flags, is_resumed: bool) -> Result<Self, Box<dyn Error>> {
        let path = |name| match flags.is_given(name) {
            true => flags.get::<Option<PathBuf>>(name),
            false => Ok(None),
        };
        let (log, state) = (path("log")?, path("state")?);
        if log.is_some() && log == state {
            return Err("--log and --state need a file each".into());
        }
        let (output, patterns) = (path("output")?, Pattern::of_flags(flags)?);
        if !patterns.is_empty() && output.is_none() {
            return Err("--collect needs --output=DIR, the folder for the copies".into());
        }
        // First, since the log may be in it.
        let folder = output.map(|it| Folder::open(it, patterns)).transpose()?;
        let keeps_order = flags.is_given("keep_order") && flags.get("keep_order")?;
        if keeps_order && folder.is_none() {
            return Err("--keep-order needs --output".into());
        }
        Ok(Self {
            folder,
            keeps_order,
            is_resumed,
            log: log.map(Log::open).transpose()?,
        })
    }

    /// Starts to write the results that `watch` yields, of a batch with this number of commands.
    pub(crate) fn collect(
        self,
        watch: impl FnOnce() -> UnboundedReceiver<Record>,
        commands: usize,
        cluster: Cluster,
    ) -> Collection {
        let mut collection = Collection::default();
        if self.log.is_none() && self.folder.is_none() {
            return collection;
        }
        let mut records = watch();
        if let Some(log) = self.log {
            // The log does not wait for downloads.
            let (logged, receiver) = unbounded_channel();
            let unlogged = std::mem::replace(&mut records, receiver);
            collection.log = Some(spawn_local(log.write_all(unlogged, logged)));
        }
        if let Some(mut folder) = self.folder {
            if self.keeps_order {
                folder.keep_order(commands);
            }
            folder.warn_of_earlier_files(self.is_resumed);
            collection.output = Some(spawn_local(async move {
                let advice = "With --state, another run tries again";
                folder.fetch_all(records, &cluster, advice).await
            }));
        }
        collection
    }
}

impl Collection {
    /// Waits until the log is complete, and also the output unless the user wants to leave.
    pub(crate) async fn finish(self, was_interrupted: bool) -> Result<(), String> {
        let wait = async |work: Option<JoinHandle<Result<(), String>>>| match work {
            Some(work) => work.await.map_err(|error| error.to_string())?,
            None => Ok(()),
        };
        let logged = wait(self.log).await;
        let Some(output) = self.output.filter(|_| !was_interrupted) else {
            return logged;
        };
        tokio::select! {
            fetched = wait(Some(output)) => logged.and(fetched),
            () = interrupted() => Err("Interrupted before all output was collected".to_owned()),
        }
    }
}

impl Log {
    fn open(path: PathBuf) -> Result<Self, String> {
        let open = || {
            if path.is_file() && !is_log_or_empty(&path)? {
                return Err(io::Error::other("it exists, and is no log of a batch"));
            }
            File::options().append(true).create(true).open(&path)
        };
        let file = BufWriter::new(open().map_err(|error| unwritable(&path, &error))?);
        Ok(Self { path, file })
    }

    /// Replaces the content by a line for each record, and passes the records on.
    async fn write_all(
        mut self,
        mut records: UnboundedReceiver<Record>,
        logged: UnboundedSender<Record>,
    ) -> Result<(), String> {
        let explain = |path: &Path, error| {
            let text = unwritable(path, &error);
            warn!("{text}");
            text
        };
        let mut result = self.begin().map_err(|error| explain(&self.path, error));
        while let Some(record) = records.recv().await {
            if result.is_ok() {
                let written = self.append(&record, records.is_empty());
                result = written.map_err(|error| explain(&self.path, error));
            }
            let _ = logged.send(record);
        }
        result
    }

    fn begin(&mut self) -> io::Result<()> {
        if self.path.is_file() {
            self.file.get_ref().set_len(0)?;
        }
        self.file.write_all(HEAD.as_bytes())?;
        self.file.flush()
    }

    fn append(&mut self, record: &Record, is_last: bool) -> io::Result<()> {
        self.file.write_all(record.to_string().as_bytes())?;
        if is_last { self.file.flush() } else { Ok(()) }
    }
}

fn is_log_or_empty(path: &Path) -> io::Result<bool> {
    let (mut start, length) = (Vec::new(), MARK.len() as u64);
    File::open(path)?.take(length).read_to_end(&mut start)?;
    Ok(start.is_empty() || start == MARK.as_bytes())
}

fn unwritable(path: &Path, error: &io::Error) -> String {
    format!("Can't write --log '{}': {error}", path.display())
}
