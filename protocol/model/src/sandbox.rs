//! Paths of sandboxes at an agent's `/files/` endpoints.

use messages::v1::Task;

use crate::ids::ContainerId;

/// The label with which a command task, by the value `true`, asks to share an executor and its sandbox with others.
pub const SHARE_EXECUTOR_LABEL: &str = "share_executor";

/// The folder in a shared executor's sandbox with the uploads for its tasks. The executor removes it if a task has
/// changed them, and then gets no further task.
pub const SHARED_UPLOADS: &str = ".uploads";

/// The files in a sandbox that take the task's output.
pub const OUTPUT_FILES: [&str; 2] = ["stdout", "stderr"];

/// The URI that makes the fetcher write the files in a task's `data` into the sandbox.
pub const TASK_FILES_URI: &str = "task-data:files";

/// Returns the path of a task's sandbox on its agent.
pub fn path(task: &Task) -> String {
    let id = task.task_id.value.as_str();
    let named = task.executor_id.as_ref().map(|it| it.value.as_str());
    let named = named.filter(|it| !it.is_empty());
    // A command task names no executor. Its own has the task's ID, and one that it shares appears in its statuses.
    let mut reporters = task.statuses.iter().flat_map(|it| &it.executor_id);
    let shared = reporters.find(|it| named.is_none() && it.value != id);
    let container = task.statuses.iter().rev().find_map(|status| {
        let container = status.container_status.as_ref()?.container_id.as_ref()?;
        Some(ContainerId::from(container))
    });
    // Tasks of a group or of a shared executor have folders in the sandbox of their executor.
    let is_nested = container.as_ref().and_then(ContainerId::parent).is_some();
    let folder = match is_nested || shared.is_some() {
        true => format!("/tasks/{id}"),
        false => String::new(),
    };
    let container = container.map(|container| container.root());
    format!(
        "/frameworks/{}/executors/{}/runs/{}{folder}",
        task.framework_id.value,
        named.or(shared.map(|it| it.value.as_str())).unwrap_or(id),
        container.as_ref().map_or("latest", ContainerId::as_str),
    )
}
