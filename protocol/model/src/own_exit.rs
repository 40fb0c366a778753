//! The proof that a task has finished by itself.
//!
//! Many servers exit with status 0 on SIGTERM, which a shutdown sends to all processes. `TASK_FINISHED` doesn't tell
//! that from the end of their work. So a task can have a label, which its executor repeats in `TASK_FINISHED` only if
//! nothing has asked the task to end. Executors that can't tell, or don't know the label, never repeat it.

use messages::v1::{Label, Labels};

const KEY: &str = "mesos.own_exit";

/// Adds the label to those of a task or a status.
pub fn mark(labels: &mut Option<Labels>) {
    labels.get_or_insert_default().labels.push(Label {
        key: KEY.to_owned(),
        value: Some("true".to_owned()),
    });
}

/// Returns whether a task or a status has the label.
pub fn is_marked(labels: Option<&Labels>) -> bool {
    labels.is_some_and(|it| it.labels.iter().any(|label| label.key == KEY))
}
