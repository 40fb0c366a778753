//! Copies the output of each command from its sandbox to a folder.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use client::cluster::{Cluster, ClusterError, DownloadError};
use futures_util::{StreamExt as _, stream};
use messages::v1::Task;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep};
use tracing::warn;

use crate::batch_log::Record;
use crate::program::caution;

/// The files of a sandbox, which are also the extensions of their copies.
const STREAMS: [&str; 2] = ["stdout", "stderr"];

/// Maximum number of commands whose output is copied at the same time.
const MAX_DOWNLOADS: usize = 8;

/// Number of files from which an agent's listing of a sandbox may be incomplete.
const LONG_LISTING: usize = 10_000;

/// Maximum time to wait for an agent or a master that does not respond.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Maximum number of commands whose missing output gets a warning of its own.
const MAX_WARNINGS: usize = 10;

pub(super) struct Folder {
    path: PathBuf,
    /// Minimum number of digits in a file's name.
    pub(super) digits: usize,
    /// Time since when an agent's files can't be read, by its ID.
    outages: RefCell<BTreeMap<String, Instant>>,
}

impl Folder {
    /// Creates the folder, and checks that files can be written in it.
    pub(super) fn open(path: PathBuf) -> Result<Self, String> {
        let probe = path.join(format!(".{}.part", std::process::id()));
        let written = fs::create_dir_all(&path).and_then(|()| fs::write(&probe, "\n"));
        let checked = written.and(fs::remove_file(&probe));
        checked
            .map_err(|error| format!("Can't write in --output '{}': {error}", path.display()))?;
        let outages = RefCell::default();
        Ok(Self {
            path,
            digits: 0,
            outages,
        })
    }

    /// Warns of the output of another batch, or of a resumed one's under other names.
    pub(super) fn warn_of_earlier_files(&self, is_resumed: bool) {
        let is_earlier = |name: &str| {
            let (_, number) = name.strip_suffix(".stdout")?.rsplit_once('-')?;
            Some(
                !is_resumed
                    || number.len() != number.trim_start_matches('0').len().max(self.digits),
            )
        };
        let all = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let count = all
            .filter(|it| is_earlier(&it.file_name().to_string_lossy()) == Some(true))
            .count();
        if count > 0 {
            caution(&format!(
                "--output '{}' has the output of {count} earlier commands. Those with other names stay beside the new ones: \
                 empty the folder, or name another",
                self.path.display()
            ));
        }
    }

    /// Copies the output of each command that the folder lacks.
    pub(super) async fn fetch_all(
        self,
        mut records: UnboundedReceiver<Record>,
        cluster: Cluster,
    ) -> Result<(), String> {
        let (folder, cluster, missing) = (&self, &cluster, &Cell::new(0));
        let may_succeed_later = &Cell::new(false);
        let fetch = |record: Record| async move {
            if let Err(error) = folder.fetch(&record, cluster).await {
                may_succeed_later.set(may_succeed_later.get() || record.run.is_some());
                missing.set(missing.get() + 1);
                if missing.get() <= MAX_WARNINGS {
                    warn!("can't collect the output of {}: {error}", record.name);
                }
            }
        };
        let records = stream::poll_fn(|context| records.poll_recv(context));
        records.for_each_concurrent(MAX_DOWNLOADS, fetch).await;
        let advice = match may_succeed_later.get() {
            true => ". With --state, another run tries again",
            false => "",
        };
        match missing.get() {
            0 => Ok(()),
            count => Err(format!(
                "--output lacks the output of {count} commands{advice}"
            )),
        }
    }

    async fn fetch(&self, record: &Record, cluster: &Cluster) -> Result<(), DownloadError> {
        let Some((task, run)) = record.task().zip(record.run.as_ref()) else {
            return Err(
                io::Error::other("its task was lost, or an earlier release has run it").into(),
            );
        };
        // A copy has the time of its run, which tells it from that of an earlier run.
        let ended = Duration::from_millis(run.start_millis.saturating_add(run.millis));
        let ended = SystemTime::UNIX_EPOCH + ended;
        let copies = STREAMS.map(|stream| self.copy_of(&record.name, stream));
        let time_of = |path| fs::metadata(path).and_then(|it| it.modified()).ok();
        if copies.iter().all(|copy| time_of(copy) == Some(ended)) {
            return Ok(());
        }
        loop {
            match self.copy(record, &task, ended, cluster).await {
                Err(DownloadError::Cluster(error)) if self.may_retry(&run.agent, &error) => {
                    sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(error),
                Ok(()) => {
                    self.outages.borrow_mut().remove(&run.agent);
                    return Ok(());
                }
            }
        }
    }

    fn may_retry(&self, agent: &str, error: &ClusterError) -> bool {
        let mut outages = self.outages.borrow_mut();
        // An agent that has just restarted has yet to find its old sandboxes.
        (error.is_temporary() || error.is_missing_file())
            && outages
                .entry(agent.to_owned())
                .or_insert_with(Instant::now)
                .elapsed()
                < OUTAGE_TIMEOUT
    }

    async fn copy(
        &self,
        record: &Record,
        task: &Task,
        ended: SystemTime,
        cluster: &Cluster,
    ) -> Result<(), DownloadError> {
        // One request spares up to four, since most files are empty or missing.
        let sizes = match cluster.sandbox_sizes(task).await {
            // A command that never started may have no sandbox.
            Err(error) if error.is_missing_file() && record.exit().is_none() => BTreeMap::new(),
            sizes => sizes?,
        };
        let mut removed = Vec::new();
        for stream in STREAMS {
            let part = self.copy_of(&record.name, &format!("{stream}.part"));
            let mut file = File::create(&part)?;
            let mut is_found = record.exit().is_none();
            // An agent keeps one older part of a long output.
            for name in [format!("{stream}.1"), stream.to_owned()] {
                let copied = match sizes.get(&name) {
                    Some(0) => Ok(()),
                    None if sizes.len() < LONG_LISTING => continue,
                    _ => cluster.download(task, &name, &mut file).await,
                };
                match copied {
                    Ok(()) => is_found = true,
                    Err(DownloadError::Cluster(error))
                        if error.is_missing_file() && !sizes.contains_key(&name) => {}
                    Err(error) => return Err(error).inspect_err(|_| drop(fs::remove_file(&part))),
                }
            }
            if is_found {
                file.set_modified(ended)?;
                fs::rename(&part, self.copy_of(&record.name, stream))?;
            } else {
                fs::remove_file(&part)?;
                removed.push(stream);
            }
        }
        match removed.is_empty() {
            true => Ok(()),
            false => {
                let reason = format!("it has removed its {}", removed.join(" and "));
                Err(io::Error::other(reason).into())
            }
        }
    }

    fn copy_of(&self, name: &str, extension: &str) -> PathBuf {
        let (name, digits) = (name.replace('/', "_"), self.digits);
        let (prefix, number) = name.rsplit_once('-').unwrap_or(("", &name));
        self.path
            .join(format!("{prefix}-{number:0>digits$}.{extension}"))
    }
}
