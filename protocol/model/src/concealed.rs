//! The label by which a task keeps its command line out of pages, unless somebody asks for it.

mod released;

use messages::v1::{Label, Task, TaskInfo};

#[doc(hidden)]
pub use self::released::{hide, hide_settings, is_launch_error, shown_status};

const KEY: &str = "mesos.concealed";

/// A setting that can be concealed. Only [`Self::Command`] has an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setting {
    /// The program and its arguments.
    Command,
    /// The name of the image.
    Image,
    /// The Unix user.
    User,
    /// The paths of mounts.
    Volumes,
}

impl Setting {
    const fn name(self) -> &'static str {
        match self {
            Self::Command => "command",
            Self::Image => "image",
            Self::User => "user",
            Self::Volumes => "volumes",
        }
    }

    /// Adds the label that conceals this setting.
    pub fn mark(self, task: &mut TaskInfo) {
        task.labels.get_or_insert_default().labels.push(Label {
            key: KEY.to_owned(),
            value: Some(self.name().to_owned()),
        });
    }

    /// Returns whether a task conceals this setting.
    pub fn is_concealed_in(self, task: &Task) -> bool {
        label_values(task, KEY).any(|it| it == self.name())
    }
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

fn label_values<'a>(task: &'a Task, key: &'a str) -> impl Iterator<Item = &'a str> {
    let labels = task.labels.iter().flat_map(|it| &it.labels);
    labels.filter(move |it| it.key == key).map(Label::value)
}
