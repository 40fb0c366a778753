//! Measures what the settings of `mesos init` cost.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use super::run_batch::{AT_ONCE, COMMANDS, describe, hyperqueue, output};
use super::task_rate;
use crate::Result;
use crate::closed::Closed;
use crate::master::Side;
use crate::report::{Figures, add_peer};

const BATCH_SCRIPT: &str = include_str!("../../script_batch.sh");

/// The script that the batch uploads and runs.
const UPLOAD_NAME: &str = "script.sh";
const UPLOAD: &str = "#!/bin/sh\nexit 0\n";

/// Measures a member's detached batch on a cluster from `mesos init`, beside `mesos-local` and HyperQueue.
pub fn run(side: Side<'_>) -> Result<Figures> {
    if !rustix::process::geteuid().is_root() {
        eprintln!("bench: closed is left out: it needs root");
        return Ok(Figures::new());
    }
    let script = side.folder.join(UPLOAD_NAME);
    fs::write(&script, UPLOAD)?;
    fs::set_permissions(&script, Permissions::from_mode(0o755))?;
    let mut figures = batch(["closed", "detached"], side.folder, &script)?;
    let peer = hyperqueue(side.folder, &script, COMMANDS)?;
    add_peer(&mut figures, "HyperQueue", peer);
    for (name, kind) in [
        ("attached", ["closed", "attached"]),
        ("mesos-local", ["local", "detached"]),
    ] {
        add_peer(&mut figures, name, batch(kind, side.folder, &script)?);
    }
    Ok(figures)
}

/// Measures `task.rate` with TLS, logins and rules, and without.
pub fn run_task_rate(open: Side<'_>) -> Result<Figures> {
    let settings = Arc::new(Closed::create(open.folder)?);
    let closed = Some(&settings);
    let mut figures = task_rate::run(Side { closed, ..open })?;
    add_peer(&mut figures, "open", task_rate::run(open)?);
    Ok(figures)
}

/// Runs the batch on a new cluster. `kind` has the first arguments of the script.
fn batch(kind: [&str; 2], folder: &Path, script: &Path) -> Result<Figures> {
    let folder = tempfile::tempdir_in(folder)?.keep();
    fs::copy(script, folder.join(UPLOAD_NAME))?;
    let mut command = Command::new("unshare");
    command
        .current_dir(folder)
        // The caller's variables could select another cluster.
        .env_clear()
        .args(["--pid", "--kill-child", "--mount-proc", "--net"])
        .args(["bash", "-c", BATCH_SCRIPT, "script_batch.sh"])
        .args(kind)
        .arg(std::env::current_exe()?.with_file_name("."))
        .args([COMMANDS.to_string(), AT_ONCE.to_string()]);
    let printed = output(&mut command)?;
    let numbers: Vec<f64> = printed.split_whitespace().flat_map(str::parse).collect();
    let [seconds, used, calls] = numbers[..] else {
        return Err(format!("expected three numbers, and not '{printed}'").into());
    };
    let mut figures = describe(COMMANDS, seconds, used);
    if calls.is_nan() {
        eprintln!("bench: system calls are not counted: `perf stat` is missing or has failed");
    } else {
        figures.insert("system calls/command".to_owned(), calls / COMMANDS as f64);
    }
    Ok(figures)
}
