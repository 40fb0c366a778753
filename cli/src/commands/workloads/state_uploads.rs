//! The uploads of `mesos state export` and `restore`. They are in the folder `uploads` beside the state.

use std::path::{Path, PathBuf};

use ::scheduler::server::uploads::backup::copy;
use ::scheduler::server::uploads::named_by;
use clap::Args;
use scheduler_core::state::State;

use crate::commands::backup::{Export, Restore};
use crate::output::note;

#[derive(Debug, Args)]
pub(crate) struct StateUploads {
    /// With --zk: the work directory of this machine's scheduler, which has the uploads.
    #[arg(long, alias = "scheduler_dir", value_name = "FOLDER")]
    #[arg(default_value = "/var/lib/mesos/scheduler")]
    scheduler_dir: PathBuf,
}

impl StateUploads {
    /// Copies a state's uploads beside its export. Fails if the backup is incomplete.
    pub(super) fn export(&self, command: &Export, state: &State) -> Result<(), String> {
        let Some(output) = &command.output else {
            if !named_by(state).is_empty() {
                note("The state names uploads, which are copied only with --output.");
            }
            return Ok(());
        };
        let from = command
            .source
            .path
            .as_deref()
            .map_or(&*self.scheduler_dir, folder_of);
        copy_all(state, from, folder_of(output)).map_err(|failures| {
            format!("{failures}The state is exported without these. Export on a server that has them; with --zk, check --scheduler-dir")
        })
    }

    /// Copies a state's uploads to this machine's scheduler, from which the others copy them. A state without its
    /// uploads is better than none, so this only warns.
    pub(super) fn restore(&self, command: &Restore, state: &State) {
        let to = command.work_dir.as_ref().unwrap_or(&self.scheduler_dir);
        if let Err(failures) = copy_all(state, folder_of(&command.path), to) {
            note(&format!(
                "{failures}Unless another server has these, their tasks can't start until `mesos deploy` sends them again."
            ));
        }
    }
}

/// Returns a work directory itself, or the folder of a file.
fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|_| !path.is_dir()).unwrap_or(path)
}

/// Copies a state's uploads. The error has a line for each that has failed.
fn copy_all(state: &State, from: &Path, to: &Path) -> Result<(), String> {
    let failures = copy(state, from, to);
    if failures.is_empty() {
        return Ok(());
    }
    let [from, to] = [from, to].map(|it| it.join("uploads"));
    let lines: String = failures
        .iter()
        .map(|(upload, error)| format!("  {upload}: {error}\n"))
        .collect();
    Err(format!(
        "Can't copy these uploads from {} to {}:\n{lines}",
        from.display(),
        to.display()
    ))
}
