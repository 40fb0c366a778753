//! The start on a work directory that an agent of Apache Mesos has used.
//!
//! Its reservations and volumes are read like this agent's own. Its tasks are not recovered, so none may
//! still run: it would count as lost, and keep resources and volumes that this agent gives to others.

use std::fs;
use std::path::{Path, PathBuf};

use thiserror::Error;

use crate::disk::folders;

/// An executor of Apache Mesos still runs in the work directory.
#[derive(Debug, Error)]
#[error(
    "the executor '{executor}' of Apache Mesos still runs as process {pid} and would be lost; drain that agent \
     before you replace it, as docs/apache/migrating.md describes, or end the task with `kill {pid}`"
)]
pub struct TakeoverError {
    executor: String,
    pid: u32,
}

/// Fails if an executor of Apache Mesos runs.
pub(crate) fn check(work_dir: &Path) -> Result<(), TakeoverError> {
    for (_, framework) in folders(&work_dir.join("meta/slaves/latest/frameworks")) {
        for (executor, path) in folders(&framework.join("executors")) {
            if let Some(pid) = folders(&path.join("runs")).iter().find_map(running_process) {
                return Err(TakeoverError { executor, pid });
            }
        }
    }
    Ok(())
}

/// Returns the first process of a container, unless it has ended.
fn running_process((container, run): &(String, PathBuf)) -> Option<u32> {
    let pid = fs::read_to_string(run.join("pids/forked.pid")).ok()?;
    let pid: u32 = pid.trim().parse().ok()?;
    // Another process may have its number by now. The container's own is told where its sandbox is.
    let names_container = |file: &&str| {
        let text = fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
        String::from_utf8_lossy(&text).contains(container)
    };
    ["cmdline", "environ"]
        .iter()
        .any(names_container)
        .then_some(pid)
}
