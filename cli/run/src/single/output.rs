//! Prints the output of a single command, from its sandbox.

use std::convert::Infallible;
use std::future::pending;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use client::cluster::Cluster;
use extensions::output::{OutputPage, Stream};
use messages::v1::Task;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::{Attempts, SingleError};

/// Interval for asking for more output.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Maximum time to wait for an agent or a master that is away when the command has ended.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The way in which output is printed. A program that reads it must not get that of two attempts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Delivery {
    /// As it comes, of every attempt.
    EveryAttempt,
    /// As it comes. The command doesn't start again once it has written to its standard output.
    OneAttempt,
    /// After the last attempt.
    AtEnd,
}

/// The output of a single command.
pub(super) struct Output {
    delivery: Delivery,
    /// The attempt whose output is being printed.
    task: Option<Task>,
    /// The place after what was printed. `None` until the agent has answered.
    cursor: Option<String>,
    /// Whether that attempt has written to its standard output.
    has_written: bool,
    /// The result of the page that is being written. A slow reader must not block the framework.
    writing: Option<oneshot::Receiver<io::Result<()>>>,
}

impl Output {
    /// `follows` is `--follow`, and `may_repeat` tells whether the user has allowed further attempts or preemption.
    pub(super) fn new(follows: Option<bool>, may_repeat: bool) -> Self {
        let delivery = match follows {
            Some(false) => Delivery::AtEnd,
            _ if io::stdout().is_terminal() => Delivery::EveryAttempt,
            _ if !may_repeat => Delivery::OneAttempt,
            Some(true) => Delivery::EveryAttempt,
            None => Delivery::AtEnd,
        };
        Self {
            delivery,
            task: None,
            cursor: None,
            has_written: false,
            writing: None,
        }
    }

    /// Prints the output as it comes. The future may be dropped at any point.
    pub(super) async fn follow(
        &mut self,
        mut attempts: Attempts<'_>,
    ) -> Result<Infallible, SingleError> {
        if self.delivery == Delivery::AtEnd {
            return pending().await;
        }
        loop {
            let task = attempts.latest().await;
            let commit = || attempts.commit_to(&task);
            match self.print_new(&task, attempts.cluster, commit).await {
                // The next poll tries again, and the last one reports the error.
                Ok(()) | Err(SingleError::Read(_)) => sleep(POLL_INTERVAL).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Prints the rest of the last attempt's output.
    pub(super) async fn finish(
        &mut self,
        task: &Task,
        cluster: &Cluster,
    ) -> Result<(), SingleError> {
        let start = Instant::now();
        loop {
            match self.print_new(task, cluster, || {}).await {
                // An agent before 1.15 has only the files.
                Err(SingleError::Read(_)) if self.cursor.is_none() => {
                    return download(task, cluster).await;
                }
                Err(SingleError::Read(error))
                    if error.is_temporary() && start.elapsed() < OUTAGE_TIMEOUT =>
                {
                    sleep(POLL_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    /// Prints what is new of an attempt. Calls `commit` before output that rules out another attempt.
    async fn print_new(
        &mut self,
        task: &Task,
        cluster: &Cluster,
        commit: impl Fn(),
    ) -> Result<(), SingleError> {
        if let Some(earlier) = self.task.clone().filter(|own| own.task_id != task.task_id) {
            if self.delivery == Delivery::EveryAttempt {
                // Its agent may be gone.
                let _ = self.print_pages(&earlier, cluster, || {}).await;
            } else if self.has_written {
                return Err(SingleError::Repeated);
            }
            self.cursor = None;
        }
        self.task = Some(task.clone());
        self.print_pages(task, cluster, commit).await
    }

    async fn print_pages(
        &mut self,
        task: &Task,
        cluster: &Cluster,
        commit: impl Fn(),
    ) -> Result<(), SingleError> {
        loop {
            let query = (self.cursor.as_ref()).map(|cursor| format!("&cursor={cursor}"));
            let query = query.unwrap_or_default();
            self.wait_for_write().await?;
            let page = cluster.read_output(task, &query).await?;
            if page.dropped_bytes > 0 {
                return Err(SingleError::Rotated);
            }
            let writes = (page.pieces.iter()).any(|piece| piece.stream == Stream::Stdout);
            if writes && !self.has_written && self.delivery == Delivery::OneAttempt {
                commit();
            }
            self.has_written |= writes;
            self.cursor = Some(page.next.clone());
            let has_more = page.has_more;
            if !page.pieces.is_empty() {
                let (written, result) = oneshot::channel();
                self.writing = Some(result);
                std::thread::spawn(move || written.send(write(&page)));
            }
            if !has_more {
                return self.wait_for_write().await;
            }
        }
    }

    async fn wait_for_write(&mut self) -> Result<(), SingleError> {
        let Some(writing) = &mut self.writing else {
            return Ok(());
        };
        let result = writing.await.unwrap_or(Ok(()));
        self.writing = None;
        result.map_err(SingleError::Write)
    }
}

fn write(page: &OutputPage) -> io::Result<()> {
    for piece in &page.pieces {
        match piece.stream {
            Stream::Stdout => {
                io::stdout().write_all(&piece.data)?;
                io::stdout().flush()?;
            }
            Stream::Stderr => drop(io::stderr().write_all(&piece.data)),
        }
    }
    Ok(())
}

/// Prints the two files of a command that has ended.
async fn download(task: &Task, cluster: &Cluster) -> Result<(), SingleError> {
    let sizes = cluster.sandbox_sizes(task).await;
    if sizes.is_ok_and(|sizes| sizes.contains_key("stdout.1")) {
        return Err(SingleError::Rotated);
    }
    cluster.download(task, "stdout", &mut io::stdout()).await?;
    io::stdout().flush().map_err(SingleError::Write)?;
    Ok(cluster.download(task, "stderr", &mut io::stderr()).await?)
}
