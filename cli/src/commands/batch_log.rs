//! Lets `mesos logs` and `why` find a command in the log of its batch. The master forgets ended tasks.

use std::path::Path;

use messages::v1::Task;
use scheduler_batch::batch_log::{self, Record};

/// Returns the result and the last task of the command with this name or number.
pub(super) fn find(log: &Path, name: &str) -> Result<(Record, Task), String> {
    let shown = log.display();
    let record = batch_log::find(log, name);
    let record = record.map_err(|error| format!("Can't read --log '{shown}': {error}"))?;
    let record = record.ok_or_else(|| {
        format!("'{shown}' has no command '{name}'. For one that has not ended, leave out --log")
    })?;
    match record.task() {
        Some(task) => Ok((record, task)),
        None => Err(format!(
            "The log does not know the sandbox of '{name}'.\n{}",
            record.describe()
        )),
    }
}
