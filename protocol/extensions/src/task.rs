//! The labels by which a task asks its agent for a treatment of its own.

use messages::v1::Labels;

const STOP_BEFORE_LABEL: &str = "mesos.stop_before";
const ONE_OFF_LABEL: &str = "mesos.one_off";

/// Maximum number of tasks that one names for a shutdown.
const MAX_STOP_BEFORE: usize = 64;

/// The path of the command executor in an image.
pub const EXECUTOR_IN_IMAGE: &str = "/.mesos/mesos-executor";

/// The argument with which that program only waits to be killed. A one-off task runs it, since its image may have no `sleep`.
pub const IDLE_ARGUMENT: &str = "idle";

/// Names the tasks of the same framework that a task depends on. At its machine's shutdown, it stops before them.
pub fn mark_stop_before(labels: &mut Option<Labels>, task_names: impl Iterator<Item = String>) {
    let names: Vec<_> = task_names.take(MAX_STOP_BEFORE).collect();
    if !names.is_empty() {
        crate::add(labels, STOP_BEFORE_LABEL, names.join(","));
    }
}

/// Iterates over the names from [`mark_stop_before`].
pub fn stop_before(labels: Option<&Labels>) -> impl Iterator<Item = &str> {
    let names = crate::find(labels, STOP_BEFORE_LABEL).into_iter();
    names.flat_map(|it| it.split(',')).take(MAX_STOP_BEFORE)
}

/// Marks a task in which a person runs a command. An agent starts it on a full disk too, so that she can clean up.
pub fn mark_one_off(labels: &mut Option<Labels>) {
    crate::add(labels, ONE_OFF_LABEL, "true".to_owned());
}

/// Returns whether a task has the mark of [`mark_one_off`].
pub fn is_one_off(labels: Option<&Labels>) -> bool {
    crate::find(labels, ONE_OFF_LABEL).is_some()
}
