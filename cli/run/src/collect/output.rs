//! Copies the output of each command from its sandbox to a folder.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use client::cluster::{Cluster, ClusterError, DownloadError};
use futures_util::{StreamExt as _, stream};
use messages::v1::Task;
use thiserror::Error;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep};

use super::results::{self, Gaps, Pattern};
use crate::batch_log::{LastRun, Record};
use crate::program::caution;

/// The files of a sandbox, which are also the extensions of their copies.
const STREAMS: [&str; 2] = ["stdout", "stderr"];

/// The extension of the folder with a command's results.
const RESULTS: &str = "files";

/// Maximum number of commands whose output is copied at the same time.
const MAX_DOWNLOADS: usize = 8;

/// Number of files from which an agent's listing of a sandbox may be incomplete.
const LONG_LISTING: usize = 10_000;

/// Maximum time to wait for an agent or a master that does not respond.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Maximum number of warnings about single commands.
const MAX_WARNINGS: usize = 10;

/// The folder of `--output`.
pub struct Folder {
    pub(super) path: PathBuf,
    /// The results to copy besides the output.
    patterns: Vec<Pattern>,
    warnings: Cell<usize>,
    /// Minimum number of digits in a file's name.
    digits: usize,
    /// Time since when an agent's files can't be read, by its ID.
    outages: RefCell<BTreeMap<String, Instant>>,
}

/// The reason why a folder lacks the output of a command.
pub struct Gap {
    /// The ID of the command's last task, unless that was lost.
    pub task: Option<String>,
    /// Whether the agent has answered, and lacks all or a part of the result. Only another run can make it again.
    pub is_lost: bool,
}

/// The reason why a copy has failed.
#[derive(Debug, Error)]
enum CopyError {
    #[error(transparent)]
    Download(#[from] DownloadError),
    #[error("its {0} is missing")]
    Missing(&'static str),
    #[error(
        "its agent has rotated its {0}, so the copy may lack a part. Agents from release 1.15 on keep all of it"
    )]
    Rotated(&'static str),
}

impl CopyError {
    fn is_lost(&self) -> bool {
        match self {
            Self::Download(DownloadError::Cluster(error)) => error.is_missing_file(),
            Self::Download(_) => false,
            Self::Missing(_) | Self::Rotated(_) => true,
        }
    }
}

impl Folder {
    /// Creates the folder, and checks that files can be written in it.
    ///
    /// # Errors
    ///
    /// If they can't.
    pub fn open(path: PathBuf, patterns: Vec<Pattern>) -> Result<Self, String> {
        let probe = path.join(format!(".{}.part", std::process::id()));
        let written = fs::create_dir_all(&path).and_then(|()| fs::write(&probe, "\n"));
        let checked = written.and(fs::remove_file(&probe));
        checked
            .map_err(|error| format!("Can't write in --output '{}': {error}", path.display()))?;
        let outages = RefCell::default();
        Ok(Self {
            path,
            patterns,
            warnings: Cell::new(0),
            digits: 0,
            outages,
        })
    }

    /// Gives the numbers in file names the leading zeros that sort a batch of this size.
    pub fn keep_order(&mut self, commands: usize) {
        self.digits = commands.to_string().len();
    }

    fn warn(&self, text: &str) {
        match self.warnings.replace(self.warnings.get() + 1) {
            ..MAX_WARNINGS => caution(text),
            MAX_WARNINGS => caution("further warnings about single commands are left out"),
            _ => {}
        }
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
    ///
    /// # Errors
    ///
    /// If some output is missing. The text ends with `advice` if another try may succeed.
    pub async fn fetch_all(
        self,
        records: UnboundedReceiver<Record>,
        cluster: &Cluster,
        advice: &str,
    ) -> Result<(), String> {
        let gaps = self.fetch_each(records, cluster).await;
        if gaps.is_empty() {
            return Ok(());
        }
        let may_succeed_later = gaps.values().any(|gap| gap.task.is_some() && !gap.is_lost);
        let advice = if may_succeed_later {
            format!(". {advice}")
        } else {
            String::new()
        };
        Err(format!(
            "--output lacks the output of {} commands{advice}",
            gaps.len()
        ))
    }

    /// Copies the output of each command that the folder lacks. Returns the failures, by the names of their commands.
    pub async fn fetch_each(
        &self,
        mut records: UnboundedReceiver<Record>,
        cluster: &Cluster,
    ) -> BTreeMap<String, Gap> {
        let (copying, gaps) = (
            &RefCell::new(BTreeSet::new()),
            &RefCell::new(BTreeMap::new()),
        );
        let fetch = |record: Record| async move {
            let name = record.name();
            // A repeated command has two records, whose copies have the same names.
            while !copying.borrow_mut().insert(name.to_owned()) {
                sleep(RETRY_DELAY).await;
            }
            let fetched = self.fetch(&record, cluster).await;
            copying.borrow_mut().remove(name);
            gaps.borrow_mut().remove(name);
            if let Err(error) = fetched {
                self.warn(&format!("can't collect the output of {name}: {error}"));
                let gap = Gap {
                    task: record.run().map(|it| it.task.clone()),
                    is_lost: error.is_lost(),
                };
                gaps.borrow_mut().insert(name.to_owned(), gap);
            }
        };
        let records = stream::poll_fn(|context| records.poll_recv(context));
        records.for_each_concurrent(MAX_DOWNLOADS, fetch).await;
        gaps.take()
    }

    /// Returns whether it has the output and the results of a command's last run.
    pub fn has(&self, record: &Record) -> bool {
        let time_of = |stream| {
            fs::metadata(self.copy_of(record.name(), stream))
                .and_then(|it| it.modified())
                .ok()
        };
        let has_results = self.patterns.is_empty() || self.copy_of(record.name(), RESULTS).is_dir();
        has_results
            && record.run().is_some_and(|run| {
                STREAMS
                    .into_iter()
                    .all(|it| time_of(it) == Some(end_of(run)))
            })
    }

    /// Returns whether `--collect` has found nothing of a command.
    pub fn has_empty_results(&self, name: &str) -> bool {
        let files = fs::read_dir(self.copy_of(name, RESULTS));
        !self.patterns.is_empty() && files.is_ok_and(|mut it| it.next().is_none())
    }

    /// Returns the name of a command's folder of results, or else of its standard output, if the folder has one.
    pub(super) fn main_copy(&self, name: &str) -> Option<String> {
        let mut copies = [RESULTS, STREAMS[0]]
            .into_iter()
            .map(|it| self.copy_of(name, it));
        Some(
            copies
                .find(|it| it.exists())?
                .file_name()?
                .to_string_lossy()
                .into_owned(),
        )
    }

    async fn fetch(&self, record: &Record, cluster: &Cluster) -> Result<(), CopyError> {
        let Some((task, run)) = record.task().zip(record.run()) else {
            let error = io::Error::other("its task was lost, or an earlier release has run it");
            return Err(DownloadError::from(error).into());
        };
        if self.has(record) {
            return Ok(());
        }
        loop {
            match self.copy(record, &task, end_of(run), cluster).await {
                Err(DownloadError::Cluster(error)) if self.may_retry(&run.agent, &error) => {
                    sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(error.into()),
                Ok(flaw) => {
                    self.outages.borrow_mut().remove(&run.agent);
                    return flaw.map_or(Ok(()), Err);
                }
            }
        }
    }

    fn may_retry(&self, agent: &str, error: &ClusterError) -> bool {
        let mut outages = self.outages.borrow_mut();
        // An agent that has just restarted has yet to find its old sandboxes.
        (error.is_temporary() || error.is_missing_file())
            && !error.is_removed()
            && outages
                .entry(agent.to_owned())
                .or_insert_with(Instant::now)
                .elapsed()
                < OUTAGE_TIMEOUT
    }

    /// Copies all that the agent has. Returns the flaw of a copy that is not whole.
    async fn copy(
        &self,
        record: &Record,
        task: &Task,
        ended: SystemTime,
        cluster: &Cluster,
    ) -> Result<Option<CopyError>, DownloadError> {
        // One request spares up to four, since most files are empty or missing.
        let sizes = match cluster.sandbox_sizes(task).await {
            // A command that never started may have no sandbox.
            Err(error)
                if error.is_missing_file() && !error.is_removed() && record.exit().is_none() =>
            {
                BTreeMap::new()
            }
            sizes => sizes?,
        };
        // The results of an earlier run must not pass for those of this one.
        if !self.patterns.is_empty() {
            remove_folder(&self.copy_of(record.name(), RESULTS))?;
        }
        let mut flaw = None;
        for stream in STREAMS {
            let part = self.copy_of(record.name(), &format!("{stream}.part"));
            let mut file = File::create(&part)?;
            let mut is_found = record.exit().is_none();
            // Apache's agents with logrotate, and ours up to release 1.14, rotate a long output.
            let older_part = format!("{stream}.1");
            let is_rotated = sizes.contains_key(&older_part);
            for name in [older_part, stream.to_owned()] {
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
            if !is_found {
                fs::remove_file(&part)?;
                flaw = Some(CopyError::Missing(stream));
                continue;
            }
            // Only a whole copy gets the time by which `has` knows it.
            if is_rotated {
                flaw = Some(CopyError::Rotated(stream));
            } else {
                file.set_modified(ended)?;
            }
            fs::rename(&part, self.copy_of(record.name(), stream))?;
        }
        if !self.patterns.is_empty() {
            let sandbox = (!sizes.is_empty()).then_some(task);
            self.copy_results(record, sandbox, cluster).await?;
        }
        Ok(flaw)
    }

    /// Creates the folder with a command's results, which gets its name once it is complete. `task` is `None` without a sandbox.
    async fn copy_results(
        &self,
        record: &Record,
        task: Option<&Task>,
        cluster: &Cluster,
    ) -> Result<(), DownloadError> {
        let name = record.name();
        let (part, whole) = (
            self.copy_of(name, &format!("{RESULTS}.part")),
            self.copy_of(name, RESULTS),
        );
        remove_folder(&part)?;
        fs::create_dir(&part)?;
        let gaps = match task {
            Some(task) => results::copy(cluster, task, &self.patterns, &part).await,
            None => Ok(Gaps::default()),
        };
        let gaps = gaps.inspect_err(|_| drop(remove_folder(&part)))?;
        for pattern in gaps.unmatched.iter().filter(|_| !record.has_failed()) {
            self.warn(&format!("{name} has left no '{pattern}' to collect"));
        }
        for path in gaps.skipped {
            self.warn(&format!("{name}: leaving out {path:?}, which is a link or a special file, or has a name that is not UTF-8"));
        }
        Ok(fs::rename(part, whole)?)
    }

    fn copy_of(&self, name: &str, extension: &str) -> PathBuf {
        let (name, digits) = (name.replace('/', "_"), self.digits);
        let (prefix, number) = name.rsplit_once('-').unwrap_or(("", &name));
        self.path
            .join(format!("{prefix}-{number:0>digits$}.{extension}"))
    }
}

/// Returns the time at which a run has ended. Its copies get that time, which tells them from those of an earlier run.
fn end_of(run: &LastRun) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(run.start_millis.saturating_add(run.millis))
}

fn remove_folder(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
