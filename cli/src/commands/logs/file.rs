//! Prints one file of a task's sandbox, through rotations and outages. Agents before 1.15 serve output only in this way.

use std::error::Error;

use client::cluster::{Cluster, ClusterError, FilePart};
use extensions::task_names::shown;
use messages::v1::Task;
use tokio::time::sleep;

use super::order::POLL_INTERVAL;
use super::output::Output;
use crate::find::is_active;
use crate::outage::Outage;

/// Number of times that the master must call a task ended, with a read in between. A new master
/// knows no task until its agent has returned, and a read succeeds only after that.
pub(super) const END_CONFIRMATIONS: u8 = 2;

/// Maximum number of bytes to read for the last lines.
const MAX_TAIL_BYTES: u64 = 60_000;

/// A file in the sandbox of a task, and the part of it to print.
pub(super) struct SandboxFile<'a> {
    pub(super) task: &'a Task,
    pub(super) name: &'a str,
    /// Whether agents rotate it. They only rotate the standard output and error.
    pub(super) is_rotated: bool,
    /// Number of lines from its end. `None` for all.
    pub(super) lines: Option<usize>,
    /// Whether to print what is added until the task ends.
    pub(super) follow: bool,
}

impl SandboxFile<'_> {
    pub(super) async fn print(
        &self,
        cluster: &Cluster,
        output: &mut Output,
    ) -> Result<(), Box<dyn Error>> {
        let (task, file) = (self.task, self.name);
        let previous = format!("{file}.1");
        let previous_size = async || match self.is_rotated {
            true => match cluster.read_sandbox(task, &previous, -1).await {
                Err(error) if error.is_temporary() => Err(error),
                found => Ok(found.ok().map(|it| it.offset)),
            },
            false => Ok(None),
        };
        let (mut outage, mut previous_position) = (Outage::default(), 0);
        let mut position = loop {
            let start = async {
                let size = cluster.read_sandbox(task, file, -1).await;
                let size = size.map_err(|error| self.explain(error, file))?.offset;
                let Some(lines) = self.lines else {
                    if previous_size().await?.is_some() {
                        print_rest(cluster, task, &previous, &mut previous_position, output)
                            .await?;
                    }
                    return Ok(0);
                };
                let part = read_end(cluster, task, file, size).await?;
                let (position, mut text) = (part.end(), part.data);
                if size <= MAX_TAIL_BYTES
                    && let Some(size) = previous_size().await?
                {
                    text.insert_str(0, &read_end(cluster, task, &previous, size).await?.data);
                }
                let all: Vec<_> = text.split_inclusive('\n').collect();
                let last = all.get(all.len().saturating_sub(lines)..);
                output.write(last.unwrap_or_default().concat().as_bytes(), None)?;
                Ok::<_, Box<dyn Error>>(position)
            };
            match start.await {
                Ok(position) => break position,
                Err(error) if self.follow && is_active(task) => outage.tolerate(error)?,
                Err(error) => return Err(error),
            }
            sleep(POLL_INTERVAL).await;
        };
        let mut unconfirmed = match self.follow && is_active(task) {
            true => END_CONFIRMATIONS,
            false => 0,
        };
        loop {
            let step = async {
                while print_rest(cluster, task, file, &mut position, output).await? < position {
                    // The file was rotated.
                    if previous_size().await?.is_some() {
                        print_rest(cluster, task, &previous, &mut position, output).await?;
                    }
                    position = 0;
                }
                Ok::<_, Box<dyn Error>>(unconfirmed > 0 && cluster.is_active(task).await?)
            };
            match step.await {
                Ok(_) if unconfirmed == 0 => return Ok(()),
                Ok(is_active) => {
                    outage = Outage::default();
                    unconfirmed = if is_active {
                        END_CONFIRMATIONS
                    } else {
                        unconfirmed - 1
                    };
                    if !is_active {
                        continue;
                    }
                }
                Err(error) if self.follow => outage.tolerate(error)?,
                Err(error) => return Err(error),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn explain(&self, error: ClusterError, file: &str) -> Box<dyn Error> {
        match error {
            ClusterError::Refused { status: 404, text } if text.is_empty() => format!(
                "The sandbox of '{}' has no file '{file}'. Sandboxes are removed some time after \
                 their task (--gc_delay of the agent)",
                shown(self.task)
            )
            .into(),
            error => error.into(),
        }
    }
}

/// Reads the last part of a file of this size.
async fn read_end(
    cluster: &Cluster,
    task: &Task,
    file: &str,
    size: u64,
) -> Result<FilePart, Box<dyn Error>> {
    let offset = i64::try_from(size.saturating_sub(MAX_TAIL_BYTES))?;
    Ok(cluster.read_sandbox(task, file, offset).await?)
}

/// Prints a file from `position` on, and advances that. Returns the file's size, which is smaller if it was rotated.
async fn print_rest(
    cluster: &Cluster,
    task: &Task,
    file: &str,
    position: &mut u64,
    output: &mut Output,
) -> Result<u64, Box<dyn Error>> {
    loop {
        let offset = i64::try_from(*position)?;
        let part = cluster.read_sandbox(task, file, offset).await?;
        output.write(part.data.as_bytes(), None)?;
        if part.end() <= *position {
            return Ok(part.end());
        }
        *position = part.end();
    }
}
