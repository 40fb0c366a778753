//! The proxies that a killed cluster has left. If a service publishes a daemon's port, they take it as soon as it is free.

use std::error::Error;
use std::path::Path;
use std::{fs, io, iter};

use scheduler_core::proxy;

use super::Problem;

/// Names those proxies in the error that a port is taken.
pub(super) fn explain(error: Problem, work_dir: &Path) -> Problem {
    let first: &dyn Error = &*error;
    let cause = iter::successors(Some(first), |&error| error.source())
        .find_map(|error| error.downcast_ref::<io::Error>());
    if cause.is_none_or(|cause| cause.kind() != io::ErrorKind::AddrInUse) {
        return error;
    }
    let pids = proxies_in(work_dir).unwrap_or_default().join(" ");
    if pids.is_empty() {
        return error;
    }
    format!(
        "{error}\nThe last cluster in this folder has left its proxy, which may have the port. \
         First end it with `kill {pids}`, and try again."
    )
    .into()
}

/// Returns the process IDs of the proxies whose sandboxes are below a folder.
fn proxies_in(work_dir: &Path) -> io::Result<Vec<String>> {
    let work_dir = work_dir.canonicalize()?;
    let is_proxy = |process: &fs::DirEntry| {
        let command = fs::read_to_string(process.path().join("cmdline")).unwrap_or_default();
        command.trim_end_matches('\0') == proxy::NAME
            && fs::read_link(process.path().join("cwd")).is_ok_and(|cwd| cwd.starts_with(&work_dir))
    };
    let proxies = fs::read_dir("/proc")?.flatten().filter(is_proxy);
    Ok(proxies
        .map(|process| process.file_name().display().to_string())
        .collect())
}
