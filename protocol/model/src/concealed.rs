//! The label by which a task keeps its command line out of pages, unless somebody asks for it.

use messages::v1::{Label, Task, TaskInfo};

const KEY: &str = "mesos.concealed";

const COMMAND: &str = "command";

/// Adds the label that conceals a task's program and its arguments.
pub fn conceal_command(task: &mut TaskInfo) {
    task.labels.get_or_insert_default().labels.push(Label {
        key: KEY.to_owned(),
        value: Some(COMMAND.to_owned()),
    });
}

/// Returns whether a task conceals its command.
pub fn is_command_concealed(task: &Task) -> bool {
    let mut labels = task.labels.iter().flat_map(|labels| &labels.labels);
    labels.any(|label| label.key == KEY && label.value() == COMMAND)
}

/// Returns the name of a task's image, in either containerizer.
pub fn image(task: &Task) -> Option<&str> {
    let container = task.container.as_ref()?;
    if let Some(docker) = &container.docker {
        return Some(&docker.image);
    }
    let image = container.mesos.as_ref()?.image.as_ref()?;
    Some(&image.docker.as_ref()?.name)
}
